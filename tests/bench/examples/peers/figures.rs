//! The measurements, and Muster's targets for them.

use std::collections::BTreeMap;

use crate::peer::Peer;

/// One line of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Figure {
    Joining,
    Agreed,
    Packets,
    Bytes,
    Cpu,
    Resident,
    Proportional,
    Requests,
    KillHint,
    KillDead,
    CutPackets,
    CutHint,
    CutDead,
    LossHint,
    LossDead,
    StoppedHint,
    StoppedDead,
    IncomingWell,
    IncomingSick,
    OutgoingWell,
    OutgoingSick,
    OutgoingLacking,
    SaturatedDead,
    SaturatedSuspect,
    SaturatedCoordinator,
    SaturatedLock,
}

/// Muster's target for one line.
#[derive(Clone, Copy, Debug)]
enum Mark {
    /// No target: the line only gives context.
    None,
    /// At most Serf's in the same run.
    Serf,
    /// At most Serf's in the same run, plus this allowance for all voters together.
    SerfAnd(f64),
    /// At most Serf's in the same run, above 10 members. The voters' traffic is constant, and
    /// dominates in a smaller cluster.
    SerfOfMany,
    /// At least Serf's in the same run.
    AboveSerf,
    /// Upper limits for the median and for the worst value.
    Below(f64, f64),
}

impl Figure {
    pub(crate) fn title(self) -> &'static str {
        match self {
            Figure::Joining => "all know all, from first start (s)",
            Figure::Agreed => "the same, as agreed by all: `member-up` (s)",
            Figure::Packets => "quiet: packets/s per member",
            Figure::Bytes => "quiet: bytes/s per member",
            Figure::Cpu => "quiet: CPU ms/s per member",
            Figure::Resident => "resident memory (MB)",
            Figure::Proportional => "proportional memory (MB)",
            Figure::Requests => "lists of all members/s, one client",
            Figure::KillHint => {
                "`kill -9` of 3 (below 10 members: 1): the last survivor knows, hint (s)"
            }
            Figure::KillDead => "the same, verdict (s)",
            Figure::CutPackets => "before 3 are cut off: packets/s per member",
            Figure::CutHint => "3 cut off (below 10: 1): the last survivor knows, hint (s)",
            Figure::CutDead => "the same, verdict (s)",
            Figure::LossHint => "25 % of UDP lost: false `unreachable`",
            Figure::LossDead => "the same: false deaths",
            Figure::StoppedHint => "10 % stopped 2 s of every 2.5 s: false `unreachable`",
            Figure::StoppedDead => "the same: false deaths",
            Figure::IncomingWell => "10 % lose all incoming, 3 times: deaths of healthy by healthy",
            Figure::IncomingSick => "the same: deaths of each sick one by each healthy one",
            Figure::OutgoingWell => "10 % lose 80 % of outgoing: deaths of healthy by healthy",
            Figure::OutgoingSick => "the same: deaths of each sick one by each healthy one",
            Figure::OutgoingLacking => {
                "the same: healthy members that lack a verdict, in its view, that another one reported"
            }
            Figure::SaturatedDead => "all cores saturated: false deaths",
            Figure::SaturatedSuspect => "the same: suspicions",
            Figure::SaturatedCoordinator => "the same: changes of coordinator",
            Figure::SaturatedLock => "the same: lost locks",
        }
    }

    fn mark(self) -> Mark {
        match self {
            Figure::Joining => Mark::Serf,
            Figure::Packets => Mark::SerfAnd(30.0),
            Figure::Bytes => Mark::SerfOfMany,
            Figure::Cpu => Mark::Below(0.25, f64::INFINITY),
            Figure::Resident => Mark::Below(5.0, f64::INFINITY),
            Figure::Proportional => Mark::Below(1.5, f64::INFINITY),
            Figure::Requests => Mark::AboveSerf,
            Figure::KillHint => Mark::Below(0.1, 0.25),
            Figure::CutHint => Mark::Below(0.6, 1.2),
            Figure::LossDead
            | Figure::StoppedDead
            | Figure::IncomingWell
            | Figure::OutgoingWell
            | Figure::OutgoingLacking
            | Figure::SaturatedDead
            | Figure::SaturatedLock => Mark::Below(0.0, 0.0),
            Figure::IncomingSick => Mark::Below(2.0, f64::INFINITY),
            Figure::OutgoingSick => Mark::Below(1.0, f64::INFINITY),
            Figure::Agreed
            | Figure::KillDead
            | Figure::CutDead
            | Figure::LossHint
            | Figure::CutPackets
            | Figure::SaturatedSuspect
            | Figure::SaturatedCoordinator
            | Figure::StoppedHint => Mark::None,
        }
    }
}

/// Values of one figure at one peer and size, one for each repetition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Values(Vec<f64>);

impl Values {
    pub(crate) fn median(&self) -> f64 {
        let middle = self.0.len() / 2;
        match self.0.len() % 2 {
            1 => self.0[middle],
            _ => f64::midpoint(self.0[middle - 1], self.0[middle]),
        }
    }

    fn worst(&self) -> f64 {
        self.0.last().copied().unwrap_or(f64::NAN)
    }

    /// The median, with the range if the values differ.
    pub(crate) fn shown(&self) -> String {
        match self.0.as_slice() {
            [only] => number(*only),
            [first, .., last] if first == last => number(*first),
            [first, .., last] => {
                let (first, last) = (number(*first), number(*last));
                format!("{} ({first}-{last})", number(self.median()))
            }
            [] => "-".to_owned(),
        }
    }
}

pub(crate) fn number(value: f64) -> String {
    if !value.is_finite() {
        "never".to_owned()
    } else if value >= 100.0 || value == 0.0 {
        format!("{value:.0}")
    } else if value >= 10.0 {
        format!("{value:.1}")
    } else {
        format!("{value:.2}")
    }
}

/// All values.
#[derive(Debug, Default)]
pub(crate) struct Figures(BTreeMap<(Figure, usize), BTreeMap<Peer, Values>>);

impl Figures {
    pub(crate) fn add(&mut self, figure: Figure, size: usize, peer: Peer, value: f64) {
        let at = self.0.entry((figure, size)).or_default();
        let values = at.entry(peer).or_default();
        values.0.push(value);
        values.0.sort_by(f64::total_cmp);
    }

    /// The lines in order: figure, members, values by peer.
    pub(crate) fn lines(&self) -> impl Iterator<Item = (Figure, usize, &BTreeMap<Peer, Values>)> {
        self.0
            .iter()
            .map(|(&(figure, size), values)| (figure, size, values))
    }

    /// Muster's median divided by Serf's.
    pub(crate) fn ratio(values: &BTreeMap<Peer, Values>) -> Option<f64> {
        let ours = values.get(&Peer::MUSTER)?.median();
        let theirs = values.get(&Peer::SERF)?.median();
        (theirs != 0.0 && theirs.is_finite() && ours.is_finite()).then_some(ours / theirs)
    }

    /// Describes the target, and returns whether it was reached, if that is known.
    pub(crate) fn judged(
        figure: Figure,
        size: usize,
        values: &BTreeMap<Peer, Values>,
    ) -> (String, Option<bool>) {
        let ours = values.get(&Peer::MUSTER);
        let median = ours.map(Values::median);
        // There is no comparison if Serf timed out.
        let serf = values.get(&Peer::SERF).map(Values::median);
        let serf = serf.filter(|serf| serf.is_finite());
        let within_serf = |more: f64| Some(median? <= serf? + more);
        match figure.mark() {
            Mark::None => ("-".to_owned(), None),
            Mark::SerfOfMany if size <= 10 => ("-".to_owned(), None),
            Mark::SerfAnd(more) => (
                format!("at most Serf's, and {more} for all together"),
                within_serf(more / size as f64),
            ),
            Mark::Serf | Mark::SerfOfMany => ("at most Serf's".to_owned(), within_serf(0.0)),
            Mark::AboveSerf => (
                "at least Serf's".to_owned(),
                median.zip(serf).map(|(ours, theirs)| ours >= theirs),
            ),
            Mark::Below(middle, worst) => {
                let reached = ours.map(|ours| ours.median() <= middle && ours.worst() <= worst);
                let words = match worst.is_finite() && worst != middle {
                    true => format!("{middle} median, {worst} worst"),
                    false => format!("at most {middle}"),
                };
                (words, reached)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Figure, Figures};
    use crate::peer::Peer;

    #[test]
    fn targets_are_absolute_or_relative_to_serf() {
        let mut figures = Figures::default();
        for value in [0.05, 0.3, 0.02] {
            figures.add(Figure::KillHint, 10, Peer::MUSTER, value);
        }
        figures.add(Figure::Packets, 10, Peer::MUSTER, 3.0);
        figures.add(Figure::Packets, 10, Peer::SERF, 2.0);
        figures.add(Figure::Packets, 60, Peer::MUSTER, 3.0);
        figures.add(Figure::Packets, 60, Peer::SERF, 2.0);
        for size in [10, 60] {
            figures.add(Figure::Bytes, size, Peer::MUSTER, 300.0);
            figures.add(Figure::Bytes, size, Peer::SERF, 280.0);
        }
        figures.add(Figure::Joining, 60, Peer::MUSTER, f64::INFINITY);
        figures.add(Figure::Joining, 150, Peer::MUSTER, 2.0);
        figures.add(Figure::Joining, 150, Peer::SERF, f64::INFINITY);
        let reported: Vec<_> = figures
            .lines()
            .map(|(figure, size, values)| (size, Figures::judged(figure, size, values).1))
            .collect();
        let expected = [
            (60, None),
            (150, None),
            (10, Some(true)),
            (60, Some(false)),
            (10, None),
            (60, Some(false)),
            (10, Some(false)),
        ];
        assert_eq!(reported, expected);
    }
}
