//! The hash in the IDs of incidents, which must be the same in all releases and on all machines.
//!
//! It is SipHash-1-3 with a key of zeros, over the bytes that this module defines. The standard
//! library promises neither the algorithm of its hasher nor the bytes that `Hash` writes.

use std::hash::Hasher;

use siphasher::sip::SipHasher13;

pub(super) fn hash(value: impl FixedHash) -> u64 {
    let mut hasher = SipHasher13::new_with_keys(0, 0);
    value.write_to(&mut hasher);
    hasher.finish()
}

/// A value with an encoding that never changes.
pub(super) trait FixedHash {
    fn write_to(&self, hasher: &mut SipHasher13);
}

impl FixedHash for bool {
    fn write_to(&self, hasher: &mut SipHasher13) {
        hasher.write(&[u8::from(*self)]);
    }
}

impl FixedHash for u32 {
    fn write_to(&self, hasher: &mut SipHasher13) {
        hasher.write(&self.to_le_bytes());
    }
}

impl FixedHash for u64 {
    fn write_to(&self, hasher: &mut SipHasher13) {
        hasher.write(&self.to_le_bytes());
    }
}

impl FixedHash for usize {
    fn write_to(&self, hasher: &mut SipHasher13) {
        (*self as u64).write_to(hasher);
    }
}

impl FixedHash for str {
    fn write_to(&self, hasher: &mut SipHasher13) {
        hasher.write(self.as_bytes());
        // UTF-8 never has this byte, so it separates adjacent strings.
        hasher.write(&[0xff]);
    }
}

impl FixedHash for String {
    fn write_to(&self, hasher: &mut SipHasher13) {
        self.as_str().write_to(hasher);
    }
}

impl<T: FixedHash> FixedHash for Option<T> {
    fn write_to(&self, hasher: &mut SipHasher13) {
        u64::from(self.is_some()).write_to(hasher);
        if let Some(value) = self {
            value.write_to(hasher);
        }
    }
}

impl<T: FixedHash> FixedHash for Vec<T> {
    fn write_to(&self, hasher: &mut SipHasher13) {
        self.len().write_to(hasher);
        self.iter().for_each(|item| item.write_to(hasher));
    }
}

impl<T: FixedHash + ?Sized> FixedHash for &T {
    fn write_to(&self, hasher: &mut SipHasher13) {
        T::write_to(self, hasher);
    }
}

/// A tuple is its fields in order.
macro_rules! tuple {
    ($($field:tt: $type:ident),+) => {
        impl<$($type: FixedHash),+> FixedHash for ($($type,)+) {
            fn write_to(&self, hasher: &mut SipHasher13) {
                $(self.$field.write_to(hasher);)+
            }
        }
    };
}

tuple!(0: A, 1: B);
tuple!(0: A, 1: B, 2: C);
tuple!(0: A, 1: B, 2: C, 3: D);
tuple!(0: A, 1: B, 2: C, 3: D, 4: E, 5: F);
