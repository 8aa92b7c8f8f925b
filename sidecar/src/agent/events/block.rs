//! Consecutive event frames, compressed.
//!
//! Events about one member differ mostly in numbers that grow slowly, such as cursors and times,
//! which DEFLATE alone handles badly. So a frame is first split into its numbers and its
//! *template*, the text around them. Each template is stored once, and each number as the
//! difference from the same number in the last frame with that template.

use std::collections::HashMap;

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec;

/// In a template, a byte from 1 to this stands for a number with that many digits. Frames have no
/// such bytes, because JSON escapes them. Longer numbers, such as instances, stay in the template.
const MAX_DIGITS: u8 = 9;

/// The compression level, from 1 to 10. Higher ones delay the event loop for little gain.
const LEVEL: u8 = 4;

#[derive(Debug)]
pub(super) struct Block {
    /// The sequence numbers of its first and last event.
    first: u64,
    last: u64,
    /// For each frame: the index of its template, the template if it is new, and the differences.
    deflated: Box<[u8]>,
}

impl Block {
    /// Compresses frames, of which the first has the sequence number `first`.
    pub(super) fn new(first: u64, frames: impl ExactSizeIterator<Item = Box<[u8]>>) -> Block {
        let last = first + frames.len() as u64 - 1;
        let mut known: HashMap<Vec<u8>, (usize, Vec<u32>)> = HashMap::new();
        let (mut encoded, mut previous) = (Vec::new(), Vec::new());
        for frame in frames {
            let (template, numbers) = split(&frame);
            let next = known.len();
            let index = known.get(&template).map_or(next, |(index, _)| *index);
            put(&mut encoded, index as u64);
            if index == next {
                put(&mut encoded, template.len() as u64);
                encoded.extend_from_slice(&template);
            }
            let replaced = known.insert(template, (index, numbers.clone()));
            let mut base = replaced.map_or(previous, |(_, base)| base);
            base.resize(numbers.len(), 0);
            for (number, base) in numbers.iter().zip(base) {
                put(&mut encoded, difference(*number, base).into());
            }
            previous = numbers;
        }
        Block {
            first,
            last,
            deflated: compress_to_vec(&encoded, LEVEL).as_slice().into(),
        }
    }

    /// The sequence number of its last event.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    pub(super) fn size(&self) -> usize {
        size_of::<Block>() + self.deflated.len()
    }

    /// Passes the frames after event `seq` to `visit`, until that returns false.
    pub(super) fn read_after(&self, seq: u64, mut visit: impl FnMut(&[u8]) -> bool) {
        let encoded = decompress_to_vec(&self.deflated).expect("`Block::new` has deflated it");
        let mut rest = encoded.as_slice();
        let mut known: Vec<(&[u8], Vec<u32>)> = Vec::new();
        let (mut frame, mut previous) = (Vec::new(), Vec::new());
        for at in self.first..=self.last {
            let index = take(&mut rest) as usize;
            if index == known.len() {
                let length = take(&mut rest) as usize;
                let template;
                (template, rest) = rest.split_at(length);
                let count = template.iter().filter(|byte| is_slot(**byte)).count();
                previous.resize(count, 0);
                known.push((template, previous.clone()));
            }
            let (template, numbers) = &mut known[index];
            for number in numbers.iter_mut() {
                *number = apply(take(&mut rest) as u32, *number);
            }
            previous.clone_from(numbers);
            if at > seq {
                join(template, numbers, &mut frame);
                if !visit(&frame) {
                    return;
                }
            }
        }
    }
}

fn is_slot(byte: u8) -> bool {
    (1..=MAX_DIGITS).contains(&byte)
}

/// Splits a frame into its template and its numbers.
fn split(frame: &[u8]) -> (Vec<u8>, Vec<u32>) {
    debug_assert!(!frame.iter().copied().any(is_slot));
    let (mut template, mut numbers) = (Vec::with_capacity(frame.len()), Vec::new());
    for run in frame.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit()) {
        match u8::try_from(run.len()) {
            Ok(digits @ ..=MAX_DIGITS) if run[0].is_ascii_digit() => {
                template.push(digits);
                let values = run.iter().map(|digit| u32::from(digit - b'0'));
                numbers.push(values.fold(0, |number, value| number * 10 + value));
            }
            Ok(_) | Err(_) => template.extend_from_slice(run),
        }
    }
    (template, numbers)
}

/// The inverse of [`split`].
fn join(template: &[u8], numbers: &[u32], frame: &mut Vec<u8>) {
    frame.clear();
    let mut numbers = numbers.iter();
    for piece in template.split_inclusive(|byte| is_slot(*byte)) {
        match (piece.split_last(), numbers.next()) {
            (Some((digits, text)), Some(number)) => {
                frame.extend_from_slice(text);
                let powers = (0..*digits).rev().map(|place| 10_u32.pow(place.into()));
                frame.extend(powers.map(|power| b'0' + (number / power % 10) as u8));
            }
            (None, _) | (_, None) => frame.extend_from_slice(piece),
        }
    }
}

/// The distance from `base` to `number`, with the direction in the lowest bit. Both are below 2^30.
fn difference(number: u32, base: u32) -> u32 {
    number.abs_diff(base) << 1 | u32::from(number < base)
}

/// The inverse of [`difference`].
fn apply(difference: u32, base: u32) -> u32 {
    match difference & 1 {
        0 => base + (difference >> 1),
        _ => base - (difference >> 1),
    }
}

/// Appends a number in LEB128.
fn put(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Removes a number in LEB128 from the front.
fn take(bytes: &mut &[u8]) -> u64 {
    let length = bytes.iter().take_while(|byte| **byte >= 0x80).count() + 1;
    let number;
    (number, *bytes) = bytes.split_at(length);
    let groups = number.iter().rev().map(|byte| u64::from(byte & 0x7f));
    groups.fold(0, |number, group| number << 7 | group)
}
