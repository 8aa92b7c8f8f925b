//! A hash of everything that happens in a simulation, and the last entries as text.

use std::collections::VecDeque;
use std::fmt::Display;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::process::Pid;
use crate::base::{Time, limits};
use crate::runtime::Event;

/// Covers every input, output and event of every process.
#[derive(Debug)]
pub(super) struct Trace {
    hash: u64,
    entries: u64,
    keep: usize,
    last: VecDeque<String>,
}

impl Trace {
    /// Keeps the last `keep` entries as text.
    pub(super) fn new(keep: usize) -> Trace {
        Trace {
            hash: 0,
            entries: 0,
            keep,
            last: VecDeque::new(),
        }
    }

    pub(super) fn hash(&self) -> u64 {
        self.hash
    }

    /// The number of entries so far.
    pub(super) fn entries(&self) -> u64 {
        self.entries
    }

    pub(super) fn last(&self) -> impl Iterator<Item = &str> {
        self.last.iter().map(String::as_str)
    }

    /// Adds an entry for `pid`. Its text is only formatted if lines are kept.
    pub(super) fn note<W: Display>(
        &mut self,
        now: Time,
        pid: Pid,
        what: &'static str,
        bytes: &[u8],
        text: impl FnOnce() -> W,
    ) {
        self.entries += 1;
        // Hash the payload separately, because the seeded hash is slow for long inputs.
        let mut input: HashInput<64> = HashInput::new();
        input.add(&now.as_nanos().to_le_bytes());
        input.add(&pid.0.to_le_bytes());
        input.add(&xxh3_64(bytes).to_le_bytes());
        input.add(what.as_bytes());
        self.hash = xxh3_64_with_seed(input.bytes(), self.hash);
        if self.keep == 0 {
            return;
        }
        if self.last.len() == self.keep {
            self.last.pop_front();
        }
        self.last
            .push_back(format!("{now:?} #{} {what} {}", pid.0, text()));
    }

    /// Adds an entry for an event.
    pub(super) fn event(&mut self, now: Time, pid: Pid, event: &Event) {
        let member = &event.member;
        let mut input: HashInput<{ 64 + limits::NAME_BYTES }> = HashInput::new();
        input.add(&member.instance.0.to_le_bytes());
        input.add(&member.incarnation.0.to_le_bytes());
        input.add(event.kind.as_str().as_bytes());
        input.add(member.name.as_str().as_bytes());
        self.note(now, pid, "event", input.bytes(), || {
            format!("{} {event:?}", event.kind.as_str())
        });
    }
}

/// A byte buffer with a fixed capacity.
struct HashInput<const MOST: usize> {
    bytes: [u8; MOST],
    length: usize,
}

impl<const MOST: usize> HashInput<MOST> {
    fn new() -> HashInput<MOST> {
        HashInput {
            bytes: [0; MOST],
            length: 0,
        }
    }

    fn add(&mut self, more: &[u8]) {
        let end = self.length + more.len();
        self.bytes[self.length..end].copy_from_slice(more);
        self.length = end;
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}
