//! The recent samples of this member's connections, and the figures that follow from them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::base::{Role, StreamId, Time};
use crate::members::{Loss, Name};

/// The number of samples in a full window.
pub(super) const SAMPLES: u32 = 120;

/// The number of samples that show whether a loss goes on.
const RECENT: usize = 12;

/// So many failed samples in a row are an outage.
const OUTAGE: usize = 4;

/// A link flaps if it has this many outages within so many windows.
const OUTAGES: usize = 5;
const REMEMBERED: u32 = 6;

/// It also flaps if it has two that exceed the tolerance within so many windows.
const REMEMBERED_LONG: u32 = 3;

/// The number of answers that a baseline needs before half of the window is filled.
const ANSWERS: usize = 3;

/// One new connection to a peer.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) peer: Name,
    /// Whether the peer has the same `zone` tag as this member.
    pub(super) is_same_zone: bool,
    pub(super) sent: Time,
    pub(super) stream: StreamId,
    /// The number of the query that was sent with it.
    pub(super) query: Option<u32>,
    pub(super) has_passed: bool,
    /// The loss that the peer has answered with.
    pub(super) peer_loss: Option<u8>,
}

impl Sample {
    fn is_settled(&self, now: Time) -> bool {
        now.since(self.sent) >= Role::FIRST_SYN
    }
}

/// Shares of failed connections, in percent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    pub(super) overall: u8,
    /// Without the worst peer, which may be the faulty one.
    pub(super) general: u8,
    /// Also without the longest outage, unless the link flaps. Missing samples count as passed.
    pub(super) sustained: u8,
    /// Whether connections still fail.
    pub(super) is_ongoing: bool,
    /// Whether an outage is in progress, and is one too many.
    pub(super) is_flapping: bool,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    ended: Time,
    /// Whether it exceeded the tolerance.
    is_long: bool,
}

#[derive(Debug, Default)]
pub(super) struct Window {
    /// Oldest first.
    samples: VecDeque<Sample>,
    /// The recent outages that have ended, oldest first.
    outages: Vec<Outage>,
    /// The samples up to this time are part of no further outage.
    counted: Time,
    is_flapping: bool,
}

impl Window {
    pub(super) fn push(&mut self, sample: Sample) {
        self.samples.push_back(sample);
    }

    pub(super) fn find(&mut self, fits: impl Fn(&Sample) -> bool) -> Option<&mut Sample> {
        self.samples.iter_mut().rev().find(|sample| fits(sample))
    }

    pub(super) fn expire(&mut self, length: Duration, now: Time) {
        let kept = length + Role::FIRST_SYN;
        self.samples.retain(|sample| now.since(sample.sent) < kept);
        if self.samples.is_empty() {
            self.samples.shrink_to_fit();
        }
    }

    /// A few outages are accidents. More of them show a flapping link, even if no window holds
    /// enough of them for a sustained loss.
    pub(super) fn note_outages(&mut self, tolerance: Duration, length: Duration, now: Time) {
        let mut outages = std::mem::take(&mut self.outages);
        let (mut start, mut failed, mut is_long) = (None, 0, false);
        for sample in self
            .settled(now)
            .filter(|sample| sample.sent > self.counted)
        {
            if sample.has_passed {
                let ended = sample.sent;
                outages.extend((failed >= OUTAGE).then_some(Outage { ended, is_long }));
                (start, failed, is_long) = (None, 0, false);
            } else {
                failed += 1;
                is_long = sample.sent.since(*start.get_or_insert(sample.sent)) > tolerance;
            }
        }
        let last_end = outages.last().map_or(Time::ZERO, |last| last.ended);
        self.counted = self.counted.max(last_end);
        outages.retain(|outage| now.since(outage.ended) < length * REMEMBERED);
        let had_long = outages
            .iter()
            .any(|outage| outage.is_long && now.since(outage.ended) < length * REMEMBERED_LONG);
        self.is_flapping =
            failed >= OUTAGE && (outages.len() + 1 >= OUTAGES || is_long && had_long);
        self.outages = outages;
    }

    /// On a slow link, all samples look failed until their late answers arrive.
    pub(super) fn forget_outages(&mut self, now: Time) {
        self.outages.clear();
        self.counted = now;
    }

    /// Discards the samples that were still open at this time.
    pub(super) fn discard_open(&mut self, at: Time) {
        self.samples.retain(|sample| sample.is_settled(at));
    }

    pub(super) fn len(&self) -> usize {
        self.samples.len()
    }

    pub(super) fn has_only_passes(&self) -> bool {
        self.samples.iter().all(|sample| sample.has_passed)
    }

    pub(super) fn has_open(&self, now: Time) -> bool {
        self.samples
            .back()
            .is_some_and(|last| !last.is_settled(now))
    }

    /// A sample passes sooner than it fails, so the latest ones would bias the figures.
    fn settled(&self, now: Time) -> impl DoubleEndedIterator<Item = &Sample> + Clone {
        self.samples
            .iter()
            .filter(move |sample| sample.is_settled(now))
    }

    pub(super) fn figures(&self, now: Time) -> Figures {
        let worst = self.worst_peers(now).into_iter().next();
        let all = self.settled(now);
        let others = all.clone().filter(|it| Some(&it.peer) != worst.as_ref());
        let (mut run, mut outage) = (0, 0);
        for sample in others.clone() {
            run = if sample.has_passed { 0 } else { run + 1 };
            outage = outage.max(run);
        }
        let outage = if self.is_flapping { 0 } else { outage };
        let ((failed, count), (failed_others, count_others)) = (tally(all), tally(others));
        let unobserved = SAMPLES.saturating_sub(count);
        Figures {
            overall: percent(failed, count),
            general: percent(failed_others, count_others),
            sustained: percent(failed_others - outage, count_others - outage + unobserved),
            is_ongoing: self.is_ongoing(now),
            is_flapping: self.is_flapping,
        }
    }

    /// The peers with the most failures, the worst first.
    pub(super) fn worst_peers(&self, now: Time) -> Vec<Name> {
        let mut failures: BTreeMap<&Name, u32> = BTreeMap::new();
        for sample in self.settled(now).filter(|sample| !sample.has_passed) {
            *failures.entry(&sample.peer).or_default() += 1;
        }
        let mut ranked = Vec::from_iter(failures);
        ranked.sort_by_key(|(_, count)| Reverse(*count));
        let worst = ranked.into_iter().take(Loss::PEERS);
        worst.map(|(peer, _)| peer.clone()).collect()
    }

    /// The loss that this member shares with others: that in a third of the answers, or in two
    /// thirds of those from its zone. The median would blame one side of a cut for the members
    /// that reach both sides.
    pub(super) fn baseline(&self, now: Time) -> Option<u8> {
        let answered = self
            .settled(now)
            .filter(|sample| sample.peer_loss.is_some());
        let losses = |samples: &mut dyn Iterator<Item = &Sample>| {
            let mut losses: Vec<u8> = samples.filter_map(|sample| sample.peer_loss).collect();
            losses.sort_unstable();
            losses
        };
        let all = losses(&mut answered.clone());
        let in_zone = losses(&mut answered.filter(|sample| sample.is_same_zone));
        // A member that loses almost everything may never get more than one answer in a window.
        // Its window need not fill up either, because it skips the peers that seem unreachable.
        let has_tried = self.samples.len() >= SAMPLES as usize / 2;
        if all.len() < if has_tried { 1 } else { ANSWERS } {
            return None;
        }
        let zone = in_zone.get(in_zone.len() / 3).copied();
        Some(all[all.len() - 1 - all.len() / 3].max(zone.unwrap_or(0)))
    }

    /// Whether the latest sample has failed, and so have a third of the recent ones.
    fn is_ongoing(&self, now: Time) -> bool {
        let mut recent = self.settled(now).rev().take(RECENT).peekable();
        let has_just_failed = recent.peek().is_some_and(|last| !last.has_passed);
        let (failed, count) = tally(recent);
        has_just_failed && failed * 3 >= count
    }
}

/// The number of failed samples, and of all.
fn tally<'a>(samples: impl Iterator<Item = &'a Sample>) -> (u32, u32) {
    samples.fold((0, 0), |(failed, all), sample| {
        (failed + u32::from(!sample.has_passed), all + 1)
    })
}

fn percent(part: u32, whole: u32) -> u8 {
    u8::try_from(part * 100 / whole.max(1)).unwrap_or(100)
}
