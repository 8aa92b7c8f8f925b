//! Optional fields, with which a later release extends a form (design: Releases).
//!
//! The encoding is a byte string. It has a number and a byte string for each field, in ascending
//! order of the numbers. The type of a released field never changes, and its number is not reused.

use std::marker::PhantomData;

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;

use super::limits;

/// The number and the type of a field. Each form has its own numbers.
pub(crate) struct Field<T> {
    pub(crate) number: u8,
    value: PhantomData<T>,
}

impl<T> Field<T> {
    pub(crate) const fn new(number: u8) -> Field<T> {
        Field {
            number,
            value: PhantomData,
        }
    }
}

/// The encoded fields of one value, whether this release knows them or not.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fields(SmallVec<[u8; 24]>);

impl Fields {
    /// A field that cannot be decoded counts as absent.
    pub(crate) fn get<T: DeserializeOwned>(&self, field: Field<T>) -> Option<T> {
        let (_, bytes) = self.iter().find(|(number, _)| *number == field.number)?;
        postcard::from_bytes(bytes).ok()
    }

    /// Sets a field, or removes it.
    #[must_use]
    pub(crate) fn with<T: Serialize>(&self, field: Field<T>, value: Option<&T>) -> Fields {
        self.with_bytes(field.number, value.map(encode).as_deref())
    }

    #[must_use]
    pub(crate) fn with_bytes(&self, number: u8, bytes: Option<&[u8]>) -> Fields {
        let before = self.iter().filter(|of| of.0 < number);
        let after = self.iter().filter(|of| of.0 > number);
        let all = before
            .chain(bytes.map(|bytes| (number, bytes)))
            .chain(after);
        Fields(all.flat_map(|field| encode(&field)).collect())
    }

    /// The number and the encoded value of each field.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u8, &[u8])> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let field;
            (field, rest) = postcard::take_from_bytes(rest).ok()?;
            Some(field)
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.len()
    }

    /// The bytes to append to a message. Without fields there are none.
    pub(crate) fn trailer(&self) -> Vec<u8> {
        match self.is_empty() {
            true => Vec::new(),
            false => encode(self),
        }
    }

    /// Decodes exactly one message, and its [trailer](Fields::trailer).
    pub(crate) fn after<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<(T, Fields)> {
        match postcard::take_from_bytes(bytes).ok()? {
            (message, []) => Some((message, Fields::default())),
            (message, trailer) => {
                let (fields, rest) = postcard::take_from_bytes(trailer).ok()?;
                rest.is_empty().then_some((message, fields))
            }
        }
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("fields serialize into memory")
}

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        debug_assert!((1..=limits::FIELDS_BYTES).contains(&self.bytes()));
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Fields {
    /// A form without fields omits the list, so an empty one is invalid.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Fields, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        if !(1..=limits::FIELDS_BYTES).contains(&bytes.len()) {
            return Err(D::Error::custom("the fields are empty or too long"));
        }
        let (mut rest, mut last) = (bytes, None);
        while !rest.is_empty() {
            let number;
            ((number, _), rest) =
                postcard::take_from_bytes::<(u8, &[u8])>(rest).map_err(D::Error::custom)?;
            if last.replace(number) >= Some(number) {
                return Err(D::Error::custom("the fields are not in ascending order"));
            }
        }
        Ok(Fields(bytes.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_field_changes_without_touching_the_others() {
        let (message, fields) = Fields::after::<u8>(&[42, 7, 1, 1, 5, 9, 2, 7, 7]).unwrap();
        assert_eq!((message, fields.get(Field::new(1))), (42, Some(5u8)));
        let fields = fields
            .with::<u8>(Field::new(1), None)
            .with(Field::new(3), Some(&true));
        assert_eq!(fields.trailer(), [7, 3, 1, 1, 9, 2, 7, 7]);
    }

    #[test]
    fn invalid_fields_are_refused() {
        let sized = |bytes: usize| encode(&encode(&(1u8, vec![0u8; bytes - 3])));
        assert!(Fields::after::<()>(&sized(limits::FIELDS_BYTES)).is_some());
        for (what, bytes) in [
            ("too long", sized(limits::FIELDS_BYTES + 1)),
            ("empty", vec![0]),
            ("repeated", vec![4, 1, 0, 1, 0]),
            ("descending", vec![4, 2, 0, 1, 0]),
            ("truncated", vec![3, 1, 2, 0]),
            ("followed by more", vec![2, 1, 0, 0]),
        ] {
            assert_eq!(Fields::after::<()>(&bytes), None, "{what}");
        }
    }
}
