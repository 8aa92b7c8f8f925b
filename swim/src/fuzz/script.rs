//! Reads a fuzz input as a script. It is consumed from the front, so inserting or deleting a piece
//! leaves the meaning of the rest unchanged.

use std::time::Duration;

/// The unread part of an input. Reading past the end returns zeros.
#[derive(Debug)]
pub(super) struct Script<'a>(pub(super) &'a [u8]);

impl<'a> Script<'a> {
    pub(super) fn is_over(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn byte(&mut self) -> u8 {
        let Some((&byte, rest)) = self.0.split_first() else {
            return 0;
        };
        self.0 = rest;
        byte
    }

    /// A number below `end`, which must not be zero.
    pub(super) fn below(&mut self, end: usize) -> usize {
        usize::from(self.byte()) % end
    }

    pub(super) fn flag(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    pub(super) fn choose<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }

    /// A byte string with a one-byte length. The value 255 means that a two-byte length follows.
    pub(super) fn bytes(&mut self) -> &'a [u8] {
        let length = match self.byte() {
            u8::MAX => usize::from(self.byte()) << 8 | usize::from(self.byte()),
            length => usize::from(length),
        };
        let (bytes, rest) = self.0.split_at(length.min(self.0.len()));
        self.0 = rest;
        bytes
    }

    pub(super) fn text(&mut self) -> String {
        String::from_utf8_lossy(self.bytes()).into_owned()
    }

    pub(super) fn duration(&mut self) -> Duration {
        let millis = [0, 1, 5, 20, 60, 150, 400, 1000, 2500, 6000];
        Duration::from_millis(self.choose(&millis))
    }
}
