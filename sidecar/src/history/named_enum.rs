//! Macros that define an enum together with the names of its variants in JSON.

/// An enum whose values are all known. Each enum after `includes` becomes a variant.
macro_rules! closed_enum {
    (
        $(#[$doc:meta])*
        $vis:vis enum $name:ident { $($(#[$attr:meta])* $variant:ident = $text:literal,)* }
        $(includes $($inner:ident),+)?
    ) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        $vis enum $name {
            $($(#[$attr])* $variant,)*
            $($($inner($inner),)+)?
        }

        impl $name {
            $vis fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                    $($(Self::$inner(inner) => inner.as_str(),)+)?
                }
            }
        }

        impl std::str::FromStr for $name {
            type Err = ();

            fn from_str(text: &str) -> Result<Self, ()> {
                match text {
                    $($text => Ok(Self::$variant),)*
                    _ => Err(())$($(.or_else(|()| text.parse().map(Self::$inner)))+)?,
                }
            }
        }
    };
}

/// The same with a variant `Other`, which preserves any other name.
macro_rules! open_enum {
    (
        $(#[$doc:meta])*
        $vis:vis enum $name:ident { $($(#[$attr:meta])* $variant:ident = $text:literal,)* }
        $(includes $($inner:ident),+)?
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        $vis enum $name {
            $($(#[$attr])* $variant,)*
            $($($inner($inner),)+)?
            /// A value that this release does not interpret. Only `From<&str>` creates it.
            Other(Box<str>),
        }

        impl $name {
            $vis fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $text,)*
                    $($(Self::$inner(inner) => inner.as_str(),)+)?
                    Self::Other(text) => text,
                }
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                $($(if let Ok(inner) = text.parse() {
                    return Self::$inner(inner);
                })+)?
                match text {
                    $($text => Self::$variant,)*
                    _ => Self::Other(text.into()),
                }
            }
        }

        /// Hashes the name, so that a new variant does not change the IDs of incidents.
        impl $crate::history::fixed_hash::FixedHash for $name {
            fn write_to(&self, hasher: &mut siphasher::sip::SipHasher13) {
                self.as_str().write_to(hasher);
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                String::deserialize(from).map(|text| text.as_str().into())
            }
        }
    };
}

pub(super) use {closed_enum, open_enum};
