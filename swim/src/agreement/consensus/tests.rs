//! A test harness: one configuration of voters with simulated disks and a scripted network. Each
//! test controls which messages arrive, and when each voter is up.

mod changing;
mod electing;
mod leasing;
mod messages;
mod random;
mod storing;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::message::ConsensusMessage;
use super::{Consensus, ConsensusSettings, Output, VoterNumber};
use crate::agreement::{Cut, Epoch, Leader, MessageId, Voter, VoterId, Voters};
use crate::members::{Instance, Name};
use crate::node::Write;
use crate::time::Time;
use random::Weather;

const LEASE: Duration = Duration::from_millis(2400);

/// The one-way latency of a message.
const WAY: Duration = Duration::from_millis(1);

/// Selects messages by sender, recipient and content.
type Censor = Box<dyn Fn(u64, u64, &ConsensusMessage) -> bool>;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn voter(number: u64) -> Voter {
    Voter {
        name: Name::new(&format!("v{number}")).expect("a valid name"),
        id: VoterId(number),
    }
}

fn voters(configuration: u32, count: u64) -> Voters {
    Voters {
        configuration,
        voters: (1..=count).map(voter).collect(),
    }
}

fn leader(epoch: u64, number: u64) -> Leader {
    Leader {
        epoch: Epoch(epoch),
        coordinator: voter(number).name,
        instance: Instance(1),
    }
}

/// A cut that its epoch distinguishes from others.
fn cut(epoch: u64) -> Cut {
    Cut {
        leader: Some(leader(epoch, 1)),
        ..Cut::default()
    }
}

/// The last cut of a configuration.
fn last_cut(configuration: u32, count: u64) -> Cut {
    Cut {
        voters: Some(voters(configuration, count)),
        ..Cut::default()
    }
}

fn place(number: u64) -> usize {
    usize::try_from(number - 1).expect("a small number")
}

/// A voter, its disk, and the cuts that it has committed.
struct Seat {
    consensus: Option<Consensus>,
    disk: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The number of starts, and the number of its last message.
    life: u64,
    written: u64,
    lease: Duration,
    /// The rate of its clock, in thousandths of real time.
    rate: u64,
    committed: Vec<Cut>,
    /// Whether its disk hangs, so that saves never complete.
    hangs: bool,
    /// Pending saves in order, each with its completion time.
    saving: VecDeque<(Time, u64, Vec<Write>)>,
}

impl Seat {
    fn store(&mut self, writes: Vec<Write>) {
        for write in writes {
            match write.value {
                Some(value) => self.disk.insert(write.key, value),
                None => self.disk.remove(&write.key),
            };
        }
    }
}

struct Post {
    at: Time,
    from: u64,
    to: u64,
    message_id: MessageId,
    message: Vec<u8>,
}

/// All voters of one configuration.
struct Table {
    voters: Voters,
    now: Time,
    seats: Vec<Seat>,
    posts: Vec<Post>,
    /// The (sender, recipient) pairs between which all messages are lost.
    apart: BTreeSet<(u64, u64)>,
    /// Selects messages to drop.
    loses: Censor,
    /// Selects messages to hold back until [`Table::let_go`].
    delays: Censor,
    late: Vec<Post>,
    /// Random delays and losses for messages and saves, if enabled.
    weather: Option<Weather>,
    /// Every cut that any voter has ever reported as committed.
    agreed: Vec<Cut>,
    /// When the lock leases of each voter expire.
    lent: BTreeMap<u64, Time>,
}

impl Table {
    fn new(count: u64) -> Table {
        Table::with(voters(1, count))
    }

    fn with(voters: Voters) -> Table {
        let seats = voters.voters.iter().map(|_| Seat {
            consensus: None,
            disk: BTreeMap::new(),
            life: 0,
            written: MessageId::FIRST,
            lease: LEASE,
            rate: 1000,
            committed: Vec::new(),
            hangs: false,
            saving: VecDeque::new(),
        });
        let mut table = Table {
            seats: seats.collect(),
            voters,
            now: Time::from_nanos(1_000_000_000),
            posts: Vec::new(),
            apart: BTreeSet::new(),
            loses: Box::new(|_, _, _| false),
            delays: Box::new(|_, _, _| false),
            late: Vec::new(),
            weather: None,
            agreed: Vec::new(),
            lent: BTreeMap::new(),
        };
        for number in table.numbers() {
            table.start(number, false);
        }
        table
    }

    fn numbers(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.voters.voters.len() as u64
    }

    /// The time on a voter's own clock.
    fn clock(&self, number: u64) -> Time {
        let rate = self.seats[place(number)].rate;
        Time::from_nanos(self.now.as_nanos() / 1000 * rate)
    }

    fn seat(&mut self, number: u64) -> &mut Seat {
        &mut self.seats[place(number)]
    }

    fn consensus(&mut self, number: u64) -> &mut Consensus {
        let consensus = self.seat(number).consensus.as_mut();
        consensus.expect("the voter is running")
    }

    /// Starts a new instance of a voter from its disk.
    fn start(&mut self, number: u64, restarted: bool) {
        let (voters, now) = (self.voters.clone(), self.clock(number));
        let seat = self.seat(number);
        let stored: Vec<_> = seat.disk.clone().into_iter().collect();
        let settings = ConsensusSettings {
            lease: seat.lease,
            durable: true,
        };
        let me = voter(number);
        let consensus = Consensus::new(&voters, &me, &stored, restarted, settings, now);
        seat.committed.clear();
        seat.life += 1;
        seat.consensus = Some(consensus.expect("the stored state is readable"));
        self.drain(number);
    }

    fn crash(&mut self, number: u64) {
        let seat = self.seat(number);
        seat.consensus = None;
        seat.saving.clear();
        self.posts.retain(|post| post.to != number);
    }

    fn restart(&mut self, number: u64) {
        self.crash(number);
        self.start(number, true);
    }

    fn separate(&mut self, one: &[u64], others: &[u64]) {
        for from in one {
            for to in others {
                self.apart.extend([(*from, *to), (*to, *from)]);
            }
        }
    }

    /// Performs a voter's outputs, and checks the invariants.
    fn drain(&mut self, number: u64) {
        let now = self.clock(number);
        while let Some(consensus) = &mut self.seat(number).consensus {
            let Some(output) = consensus.poll_output() else {
                break;
            };
            match output {
                Output::Save { ticket, writes } => {
                    if self.seat(number).hangs {
                        continue;
                    }
                    if let Some(weather) = &mut self.weather {
                        let at = self.now + weather.save(number);
                        let saving = &mut self.seats[place(number)].saving;
                        let at = saving.back().map_or(at, |(last, _, _)| at.max(*last));
                        saving.push_back((at, ticket, writes));
                        continue;
                    }
                    self.seat(number).store(writes);
                    self.consensus(number).handle_saved(ticket, now);
                }
                Output::Send(message) => self.post(number, message.to.0, message.bytes),
                Output::Committed(cut) => self.seat(number).committed.push(cut),
            }
        }
        self.check();
    }

    fn post(&mut self, from: u64, to: u64, message: Vec<u8>) {
        let seat = self.seat(from);
        seat.written += 1;
        let message_id = MessageId {
            instance: Instance(seat.life),
            number: seat.written,
            by_stream: false,
        };
        let post = Post {
            at: self.now + WAY,
            from,
            to,
            message_id,
            message,
        };
        if self.apart.contains(&(from, to)) {
            return;
        }
        if let Some(weather) = &mut self.weather {
            let at = self.now + weather.travel(from, to);
            if !weather.is_lost(from, to) {
                self.posts.push(Post { at, ..post });
            }
            return;
        }
        let read = postcard::from_bytes(&post.message).expect("a voter's message decodes");
        if (self.loses)(from, to, &read) {
            return;
        }
        if (self.delays)(from, to, &read) {
            self.late.push(post);
        } else {
            self.posts.push(post);
        }
    }

    /// Notifies the voter `to` that an instance of another voter has exited.
    fn tell_gone(&mut self, to: u64, (number, life): (u64, Instance)) {
        let now = self.clock(to);
        self.consensus(to).on_gone(VoterNumber(number), life, now);
        self.drain(to);
    }

    /// Releases the messages that were held back.
    fn let_go(&mut self) {
        self.delays = Box::new(|_, _, _| false);
        let at = self.now + WAY;
        let late = std::mem::take(&mut self.late).into_iter();
        self.posts.extend(late.map(|post| Post { at, ..post }));
    }

    /// The time of the next event.
    fn next(&self) -> Option<Time> {
        let posts = self.posts.iter().map(|post| post.at);
        let seats = self.seats.iter();
        let timers = seats.filter_map(|seat| {
            let at = seat.consensus.as_ref()?.poll_timeout()?;
            Some(Time::from_nanos(at.as_nanos().div_ceil(seat.rate) * 1000))
        });
        let saving = self.seats.iter().filter_map(|seat| seat.saving.front());
        let saving = saving.map(|(at, _, _)| *at);
        posts.chain(timers).chain(saving).min()
    }

    fn step(&mut self) {
        let now = self.next().map_or(self.now, |at| at.max(self.now));
        self.now = now;
        for number in self.numbers() {
            let clock = self.clock(number);
            self.save_what_is_due(number);
            let seat = self.seat(number).consensus.as_mut();
            if let Some(consensus) = seat
                && consensus.poll_timeout().is_some_and(|at| at <= clock)
            {
                consensus.handle_timeout(clock);
                self.drain(number);
            }
        }
        let (due, rest) = std::mem::take(&mut self.posts)
            .into_iter()
            .partition(|post| post.at <= now);
        self.posts = rest;
        for post in due {
            self.deliver(&post);
        }
    }

    fn save_what_is_due(&mut self, number: u64) {
        let (now, clock) = (self.now, self.clock(number));
        loop {
            let saving = &mut self.seat(number).saving;
            let is_due = saving.front().is_some_and(|(at, _, _)| *at <= now);
            if !is_due {
                return;
            }
            let (_, ticket, writes) = saving.pop_front().expect("a save is due");
            self.seat(number).store(writes);
            self.consensus(number).handle_saved(ticket, clock);
            self.drain(number);
        }
    }

    fn deliver(&mut self, post: &Post) {
        let now = self.clock(post.to);
        if let Some(consensus) = &mut self.seat(post.to).consensus {
            let number = VoterNumber(post.from);
            let heard = consensus.handle_message(number, post.message_id, &post.message, now);
            let read: Result<ConsensusMessage, _> = postcard::from_bytes(&post.message);
            assert_eq!(heard, Ok(()), "a valid message was rejected: {read:?}");
            self.drain(post.to);
        }
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.next().is_some_and(|at| at <= end) {
            self.step();
        }
        self.now = end;
        self.check();
    }

    /// Runs until a condition holds, and panics if that takes longer than `time`.
    fn until(&mut self, time: Duration, holds: impl Fn(&Table) -> bool) {
        let end = self.now + time;
        while !holds(self) {
            assert!(self.now <= end, "not within {time:?}");
            self.step();
        }
    }

    /// The voter that may decide. Panics if there are two.
    fn leader(&self) -> Option<u64> {
        let mut leads = self.numbers().filter(|number| self.leads(*number));
        let first = leads.next();
        assert_eq!(leads.next(), None, "a second leader besides {first:?}");
        first
    }

    fn leads(&self, number: u64) -> bool {
        let consensus = self.seats[place(number)].consensus.as_ref();
        consensus.is_some_and(|consensus| consensus.leads(self.clock(number)))
    }

    /// Runs until there is a leader.
    fn elect(&mut self) -> u64 {
        self.until(ms(20_000), |table| table.leader().is_some());
        self.leader().expect("there is a leader")
    }

    /// Makes a voter try to become the leader, if it is allowed to.
    fn campaign(&mut self, number: u64) {
        let now = self.clock(number);
        if let Some(consensus) = &mut self.seat(number).consensus {
            consensus.campaign(now);
        }
        self.drain(number);
    }

    fn propose(&mut self, number: u64, cut: Cut) {
        let now = self.clock(number);
        let proposed = self.consensus(number).propose(cut, now);
        proposed.expect("it leads and has no proposal in flight");
        self.drain(number);
    }

    fn committed(&self, number: u64) -> &[Cut] {
        &self.seats[place(number)].committed
    }

    /// Proposes a cut, and runs until the voters `at` have committed it.
    fn commit(&mut self, number: u64, cut: Cut, at: &[u64]) {
        self.propose(number, cut.clone());
        let know = |table: &Table| {
            let mut at = at.iter();
            at.all(|number| table.committed(*number).last() == Some(&cut))
        };
        self.until(ms(10_000), know);
    }

    /// The time by which lock leases that a voter grants now must expire, if it may grant any.
    fn loans_end(&self, number: u64) -> Option<Time> {
        let now = self.clock(number);
        let consensus = self.seats[place(number)].consensus.as_ref();
        let ends = consensus.filter(|_| self.leads(number))?.loans_end(now)?;
        Some(self.now + ends.since(now))
    }

    /// Checks that the leader knows when the lock leases of other voters expire.
    fn check_loans(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        if let Some(ends) = self.loans_end(leader) {
            let lent = self.lent.entry(leader).or_insert(ends);
            *lent = ends.max(*lent);
        }
        let now = self.clock(leader);
        let known = self.now + self.consensus(leader).former_loans_end().since(now);
        let others = self.lent.iter().filter(|(of, _)| **of != leader);
        let latest = others.map(|(_, ends)| *ends).max();
        assert!(
            latest.is_none_or(|ends| ends <= known || ends <= self.now),
            "{leader} is unaware of an earlier lock lease"
        );
    }

    /// Checks that there is at most one leader, and that all voters commit the same cuts, across
    /// restarts too.
    fn check(&mut self) {
        self.check_loans();
        for seat in &self.seats {
            if let Some(news) = seat.committed.get(self.agreed.len()..) {
                self.agreed.extend_from_slice(news);
            }
            assert!(
                self.agreed.starts_with(&seat.committed),
                "voters committed different cuts"
            );
            if let Some(consensus) = &seat.consensus {
                consensus.check_invariants();
            }
        }
    }
}
