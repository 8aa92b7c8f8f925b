//! Replay protection for datagrams and for the messages of voters.

use std::collections::BTreeMap;

use crate::base::limits;
use crate::members::{Instance, NameHash};

/// Identifies a sending process. It is chosen at random when the process starts.
pub(super) type ProcessId = [u8; 8];

/// The size of the window: how far a datagram may lag behind the newest one from its sender.
const WIDTH: u64 = 128;

/// The replay window of one process (RFC 4303, section 3.4.3).
#[derive(Clone, Copy, Debug)]
struct Window {
    process: ProcessId,
    instance: Instance,
    top: u64,
    /// Bit `n` is set if the counter `top - n` was received.
    heard: u128,
}

/// The replay windows of all senders. Each name has two, because two processes may share a name
/// until the older one finds out.
#[derive(Debug, Default)]
pub(crate) struct Windows {
    of: BTreeMap<NameHash, [Option<Window>; 2]>,
}

impl Window {
    fn is_new(&self, counter: u64) -> bool {
        match self.top.checked_sub(counter) {
            None => true,
            Some(back) => back < WIDTH && self.heard & (1 << back) == 0,
        }
    }

    fn hear(&mut self, counter: u64) {
        match counter.checked_sub(self.top) {
            Some(ahead) => {
                self.heard = if ahead < WIDTH {
                    self.heard << ahead | 1
                } else {
                    1
                };
                self.top = counter;
            }
            None => self.heard |= 1 << (self.top - counter).min(WIDTH - 1),
        }
    }
}

impl Windows {
    /// A cheap check before decryption. Returns false if the datagram is certainly a replay.
    pub(super) fn may_be_new(&self, sender: NameHash, process: ProcessId, counter: u64) -> bool {
        let windows = self.of.get(&sender).into_iter().flatten().flatten();
        let mut same = windows.filter(|window| window.process == process);
        same.next().is_none_or(|window| window.is_new(counter))
    }

    /// Records an authenticated datagram, and returns whether to accept it. `current` is the
    /// sender's instance, if it is known from another source.
    ///
    /// A datagram is rejected if it is a duplicate, is older than the window, or is the first from
    /// a process with an earlier instance than the known one. In the last case it is either a
    /// replay, or its sender has been replaced and will learn so from members that knew it, or on a
    /// stream. The windows supply the known instance only if `current` is `None`, because they
    /// never forget one, and other key holders could fill them with false instances.
    pub(crate) fn hear(
        &mut self,
        sender: NameHash,
        process: ProcessId,
        (instance, current): (Instance, Option<Instance>),
        counter: u64,
    ) -> bool {
        if self.of.len() >= limits::SENDERS && !self.of.contains_key(&sender) {
            self.forget_one(sender);
        }
        let windows = self.of.entry(sender).or_default();
        let known = windows
            .iter_mut()
            .flatten()
            .find(|window| window.process == process);
        if let Some(window) = known {
            let is_new = window.is_new(counter);
            if is_new {
                window.instance = window.instance.max(instance);
                window.hear(counter);
            }
            return is_new;
        }
        let lives = windows.iter().flatten().map(|window| window.instance);
        if current
            .or(lives.max())
            .is_some_and(|known| known > instance)
        {
            return false;
        }
        // Replace the older window, but never that of the known instance.
        let is_known = |window: &Window| Some(window.instance) == current;
        windows.sort_by_key(|window| window.map(|window| (is_known(&window), window.instance)));
        windows[0] = Some(Window {
            process,
            instance,
            top: counter,
            heard: 1,
        });
        true
    }

    /// Evicts a sender to make room. Only a key holder can invent this many senders, and it has no
    /// need to replay anything. Rejecting the new sender instead would lock out all new members.
    fn forget_one(&mut self, sender: NameHash) {
        let next = self
            .of
            .range(sender..)
            .next()
            .or_else(|| self.of.iter().next());
        if let Some(next) = next.map(|(next, _)| *next) {
            self.of.remove(&next);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    use super::*;

    fn heard(windows: &mut Windows, process: u8, instance: u64, counter: u64) -> bool {
        let (process, instance) = ([process; 8], Instance(instance));
        let one = NameHash::of("n1");
        let may_be_new = windows.may_be_new(one, process, counter);
        let heard = windows.hear(one, process, (instance, None), counter);
        assert!(may_be_new || !heard, "what is said before holds");
        heard
    }

    #[test]
    fn each_counter_is_accepted_once_in_any_order() {
        let mut windows = Windows::default();
        for counter in [5, 7, 6, 1, 200, 199, 73] {
            assert!(heard(&mut windows, 1, 1, counter), "{counter}");
            assert!(!heard(&mut windows, 1, 1, counter), "{counter} again");
        }
        assert!(!heard(&mut windows, 1, 1, 72), "too old to tell");
    }

    /// Once a newer instance is known, the first datagram from an older one must be a replay.
    #[test]
    fn an_instance_older_than_the_known_one_is_a_replay() {
        let mut windows = Windows::default();
        assert!(heard(&mut windows, 2, 20, 1));
        assert!(!heard(&mut windows, 1, 10, 100));
        assert!(!heard(&mut windows, 1, 19, 101));
        assert!(heard(&mut windows, 3, 20, 1), "two began at one instant");
        // The sender's instance is known, but no datagram from it has been received yet.
        let mut hear = |process: u8, current| {
            let lives = (Instance(10), Some(Instance(current)));
            windows.hear(NameHash::of("n2"), [process; 8], lives, 1)
        };
        assert!(!hear(1, 11));
        assert!(hear(1, 10));
        assert!(hear(2, 9), "a restart that is not known yet");
    }

    /// A key holder can claim any instance for a sender. That must not lock out the known one.
    #[test]
    fn false_instances_do_not_lock_out_the_known_one() {
        let mut windows = Windows::default();
        let name = NameHash::of("n1");
        let mut hear = |process: u8, instance: u64, counter: u64| {
            let lives = (Instance(instance), Some(Instance(10)));
            windows.hear(name, [process; 8], lives, counter)
        };
        assert!(hear(1, 10, 1));
        for (process, instance) in [(2, 1 << 52), (3, 1 << 53), (4, 11)] {
            assert!(hear(process, instance, 1));
        }
        assert!(hear(1, 10, 2), "its window is kept");
        assert!(!hear(1, 10, 1), "with what was heard");
        assert!(hear(5, 10, 1), "its next process is heard");
    }

    #[test]
    fn two_processes_are_tracked_and_older_ones_are_replays() {
        let mut windows = Windows::default();
        assert!(heard(&mut windows, 1, 10, 100));
        assert!(heard(&mut windows, 2, 20, 1), "a restart counts from anew");
        assert!(
            heard(&mut windows, 1, 10, 101),
            "the older one still speaks"
        );
        assert!(heard(&mut windows, 3, 30, 1));
        assert!(!heard(&mut windows, 1, 10, 102), "two newer ones spoke");
        assert!(heard(&mut windows, 2, 20, 2));
    }

    /// A key holder can invent senders. They must use bounded memory, and must not lock out others.
    #[test]
    fn a_new_sender_is_accepted_at_the_sender_limit() {
        let mut windows = Windows::default();
        let (process, instance) = ([1; 8], Instance(1));
        for number in 0..limits::SENDERS as u64 + 1000 {
            let sender = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes();
            let (sender, lives) = (NameHash::from(sender), (instance, None));
            assert!(windows.hear(sender, process, lives, 1), "{number}");
            assert!(!windows.hear(sender, process, lives, 1), "{number} again");
            assert!(windows.of.len() <= limits::SENDERS);
        }
    }

    proptest! {
        #[test]
        fn a_window_is_a_set(counters in prop::collection::vec(0u64..600, 1..200)) {
            let mut windows = Windows::default();
            let mut known = BTreeSet::new();
            for counter in counters {
                let top = known.last().copied().unwrap_or(0);
                let new = !known.contains(&counter) && (counter + WIDTH > top);
                prop_assert_eq!(heard(&mut windows, 1, 1, counter), new);
                if new {
                    known.insert(counter);
                }
            }
        }
    }
}
