//! Splits the body of an urgent call into datagrams, and joins them again.

use std::collections::VecDeque;

use xxhash_rust::xxh3::xxh3_64;

use crate::members::{Instance, Name};
use crate::wire::{CallPart, PartKind, Route};

/// The most bodies that are being joined at a time. The oldest one makes room.
const INCOMPLETE: usize = 256;

/// The parts of a body, or none if it is too long.
pub(super) fn split(
    kind: &PartKind,
    (session, number): (Instance, u64),
    body: &[u8],
) -> Vec<CallPart> {
    let count = body.len().div_ceil(CallPart::BYTES);
    let Some(count) = u8::try_from(count).ok().filter(|_| count <= CallPart::MOST) else {
        return Vec::new();
    };
    let hash = xxh3_64(body).to_le_bytes();
    let part = |(index, bytes): (u8, &[u8])| CallPart {
        route: Route::Direct,
        kind: kind.clone(),
        session,
        number,
        hash,
        index,
        count,
        bytes: bytes.to_vec(),
    };
    (0..count)
        .zip(body.chunks(CallPart::BYTES))
        .map(part)
        .collect()
}

/// Bodies of which some parts have arrived. The parts of several attempts add up.
#[derive(Debug, Default)]
pub(super) struct Incomplete(VecDeque<Body>);

#[derive(Debug)]
struct Body {
    from: Name,
    hash: [u8; 8],
    parts: Vec<Option<Vec<u8>>>,
}

impl Incomplete {
    /// Adds a part, and returns the body if that is now whole.
    pub(super) fn add(&mut self, from: &Name, part: &CallPart) -> Option<Vec<u8>> {
        let is_same = |body: &Body| body.hash == part.hash && body.from == *from;
        let known = self.0.iter().position(is_same);
        let mut body = known
            .and_then(|at| self.0.remove(at))
            .unwrap_or_else(|| Body {
                from: from.clone(),
                hash: part.hash,
                parts: vec![None; part.count.into()],
            });
        *body.parts.get_mut(usize::from(part.index))? = Some(part.bytes.clone());
        if body.parts.contains(&None) {
            if self.0.len() == INCOMPLETE {
                self.0.pop_front();
            }
            self.0.push_back(body);
            return None;
        }
        let whole: Vec<u8> = body.parts.into_iter().flatten().flatten().collect();
        (xxh3_64(&whole).to_le_bytes() == part.hash).then_some(whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(body: &[u8]) -> Vec<CallPart> {
        split(&PartKind::Answer, (Instance(1), 1), body)
    }

    #[test]
    fn parts_of_different_bodies_are_never_mixed() {
        let from = Name::new("anna").unwrap();
        let (one, other) = (parts(&[1; 1_000]), parts(&[2; 1_000]));
        let mut incomplete = Incomplete::default();
        assert_eq!(incomplete.add(&from, &one[1]), None);
        assert_eq!(incomplete.add(&from, &other[0]), None);
        assert_eq!(incomplete.add(&from, &one[1]), None);
        assert_eq!(incomplete.add(&from, &one[0]), Some(vec![1; 1_000]));
    }

    #[test]
    fn a_body_beyond_the_limit_has_no_parts() {
        let most = CallPart::BYTES * CallPart::MOST;
        assert_eq!(parts(&vec![0; most]).len(), CallPart::MOST);
        assert_eq!(parts(&vec![0; most + 1]), []);
    }
}
