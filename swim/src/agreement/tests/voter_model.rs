//! Checks the rules for voters in every order of events, with the real [`choose_voters`] (design:
//! Voter slots).
//!
//! A state has what is true of each host, and what the coordinator believes, which lags behind.
//! Only what happens to the hosts counts towards the limit on events, and not the coordinator's
//! steps.

mod previous_release;

use stateright::{Checker, Model, Property};

use super::*;
use crate::agreement::coordinator::{
    Candidate, Choice, Presence, Slot, Slots, VotersSetting, choose_voters,
};

const RULE_1: &str = "failures alone leave three voters";
const RULE_2: &str = "a majority of the voters is in the view";
const RULE_3: &str = "tolerated failures leave a majority up";
const RULE_4: &str = "the fault tolerance is as high as the hosts allow";

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// What is true of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Process {
    /// There is no such host, or it has departed.
    Absent,
    Up,
    /// It has answered for less than 3 s.
    Recovering,
    /// It has sent its leave message, and still votes.
    Stopping,
    /// It has crashed, is cut off, or has exited.
    Down,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Host {
    process: Process,
    /// What the coordinator believes.
    presence: Presence,
    slot: Slot,
    /// Whether its slot belongs to a disk that it has lost.
    is_wiped: bool,
    is_coordinator: bool,
    /// Whether it was already down when the promise began, and has not answered since.
    is_written_off: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    /// Sorted, so that states which differ only in the names count once.
    hosts: [Host; NAMES.len()],
    /// How many hosts may be down at once, or 0 if more than that have been.
    promise: usize,
    has_shrunk_for_failures: bool,
    /// `None` if there is no limit.
    events_left: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    /// A crash or a cut. They differ only in the wait for readmission, which may end at any time.
    Fail(usize),
    /// A return, a start, or a new host.
    Answer(usize),
    StartWiped(usize),
    Stop(usize),
    Depart(usize),
    Exit(usize),
    /// Three seconds have passed since it answered, in which the coordinator did its prompt work.
    Recover(usize),
    Elect(usize),
    /// The coordinator learns something about a host, or a timer expires.
    Believe(usize, Presence),
    /// Seniority breaks ties, so the choice is made for both directions of it.
    Choose {
        is_reversed: bool,
    },
}

struct Cluster {
    hosts: usize,
    events: Option<u8>,
    /// Whether there are stops, departures, wiped disks and new hosts besides the failures.
    has_operator: bool,
    choose: fn(&[Candidate], VotersSetting) -> Choice,
}

impl Host {
    const ABSENT: Host = Host {
        process: Process::Absent,
        presence: Presence::Retired,
        slot: Slot::None,
        is_wiped: false,
        is_coordinator: false,
        is_written_off: false,
    };

    fn answers(&self) -> bool {
        matches!(self.process, Process::Up | Process::Recovering)
    }

    fn runs(&self) -> bool {
        self.answers() || self.process == Process::Stopping
    }

    fn votes(&self) -> bool {
        self.runs() && self.slot == Slot::Held && !self.is_wiped
    }
}

impl State {
    fn count(&self, counts: impl Fn(&Host) -> bool) -> usize {
        self.hosts.iter().filter(|host| counts(host)).count()
    }

    fn slots(&self) -> usize {
        self.count(|host| host.slot == Slot::Held)
    }

    fn has_majority(&self) -> bool {
        2 * self.count(Host::votes) > self.slots()
    }

    fn is_decided(&self) -> bool {
        self.has_majority() && self.count(|host| host.is_coordinator) == 1
    }

    fn candidates(&self, is_reversed: bool) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for (at, host) in self.hosts.iter().enumerate() {
            let candidate = Candidate {
                voter: voter(NAMES[at], 1),
                slot: host.slot,
                presence: host.presence,
                zone: None,
                since: View(if is_reversed { NAMES.len() - at } else { at } as u64),
                is_degraded: false,
                is_coordinator: host.is_coordinator,
            };
            if host.is_wiped && host.slot == Slot::Held {
                candidates.push(Candidate {
                    presence: host.presence.max(Presence::Failed),
                    ..candidate.clone()
                });
            }
            if host.is_wiped && host.presence <= Presence::Returning {
                let (voter, slot) = (voter(NAMES[at], 2), Slot::None);
                candidates.push(Candidate {
                    voter,
                    slot,
                    ..candidate
                });
            } else if !host.is_wiped
                && (host.slot != Slot::None || host.presence <= Presence::Returning)
            {
                candidates.push(candidate);
            }
        }
        candidates
    }

    /// The state with these voters, unless they are the present ones or fail the roll call.
    fn with_voters(&self, next: &Slots) -> Option<State> {
        let mut state = self.clone();
        for (host, name) in state.hosts.iter_mut().zip(NAMES) {
            let is_owner = |owner: &&Voter| owner.name.as_str() == name;
            let held = next.voters.iter().find(is_owner);
            host.slot = match (held, next.reserved.iter().find(is_owner)) {
                (Some(_), _) => Slot::Held,
                (None, Some(_)) => Slot::Reserved,
                (None, None) => Slot::None,
            };
            host.is_wiped &= host.slot != Slot::None && held != Some(&voter(name, 2));
            host.is_coordinator = held.is_some() && held == next.voters.last();
        }
        let voting = |host: &Host| (host.slot == Slot::Held, host.is_wiped, host.is_coordinator);
        let is_same = state.hosts.each_ref().map(voting) == self.hosts.each_ref().map(voting);
        let has_stopped = |host: &Host| {
            use Presence::{Restarting, Retired, Stopped};
            host.slot == Slot::Held && matches!(host.presence, Restarting | Stopped | Retired)
        };
        state.has_shrunk_for_failures =
            state.slots() < 3 && self.slots() >= 3 && self.count(has_stopped) == 0;
        (!is_same && state.has_majority()).then_some(state)
    }
}

impl Cluster {
    fn choice(&self, state: &State, is_reversed: bool) -> Choice {
        let setting = VotersSetting {
            fixed: 0,
            is_automatic: true,
        };
        (self.choose)(&state.candidates(is_reversed), setting)
    }

    /// What the voters do within a second or two.
    fn prompt_events(&self, state: &State) -> Vec<Event> {
        let hosts = state.hosts.iter().enumerate();
        if !state.is_decided() {
            let voters = hosts.filter(|(_, host)| host.votes() && state.has_majority());
            return voters.map(|(at, _)| Event::Elect(at)).collect();
        }
        let (choice, mut events) = (self.choice(state, false), Vec::new());
        for (at, host) in hosts {
            let is_needed = choice.needed.iter().any(|name| name.as_str() == NAMES[at]);
            let next = match host.presence {
                Presence::Restarting if host.process == Process::Down => Presence::Stopped,
                _ if !host.answers() => continue,
                Presence::Unsteady => Presence::Steady,
                Presence::Returning if is_needed || host.is_coordinator => Presence::Unsteady,
                Presence::Steady | Presence::Returning => continue,
                Presence::Restarting
                | Presence::Stopped
                | Presence::Failed
                | Presence::Abandoned
                | Presence::Retired => Presence::Returning,
            };
            events.push(Event::Believe(at, next));
        }
        if choice
            .slots
            .is_some_and(|next| state.with_voters(&next).is_some())
        {
            events.extend([false, true].map(|is_reversed| Event::Choose { is_reversed }));
        }
        events
    }

    /// Whether the coordinator knows the truth, and has nothing left to do but to let removed
    /// members wait.
    fn is_settled(&self, state: &State) -> bool {
        let is_changing = |host: &Host| {
            host.process == Process::Stopping
                || host.process == Process::Down && host.presence <= Presence::Returning
        };
        state.is_decided() && state.count(is_changing) == 0 && self.prompt_events(state).is_empty()
    }

    /// Ends the promise when too many hosts are down, and begins one when all voters are up.
    fn review_promise(&self, state: &mut State) {
        let is_down = |host: &Host| {
            !matches!(host.process, Process::Up | Process::Absent) && !host.is_written_off
        };
        if state.count(is_down) > state.promise {
            state.promise = 0;
        }
        let slots = state.slots();
        let is_whole = state.count(|host| host.votes() && host.process == Process::Up) == slots;
        let begins = slots / 2 > state.promise && is_whole && self.is_settled(state);
        if begins {
            state.promise = slots / 2;
        }
        for host in &mut state.hosts {
            // Without a promise, it does not matter for how long a host has answered.
            if state.promise == 0 && host.process == Process::Recovering {
                host.process = Process::Up;
            }
            host.is_written_off = (begins || host.is_written_off)
                && state.promise > 0
                && host.process == Process::Down;
        }
    }
}

impl Model for Cluster {
    type State = State;
    type Action = Event;

    fn init_states(&self) -> Vec<State> {
        let slots = if self.hosts < 5 { 3 } else { 5 };
        let host = |at| Host {
            process: Process::Up,
            presence: Presence::Steady,
            slot: if at < slots { Slot::Held } else { Slot::None },
            is_coordinator: at == 0,
            ..Host::ABSENT
        };
        vec![State {
            hosts: std::array::from_fn(|at| {
                if at < self.hosts {
                    host(at)
                } else {
                    Host::ABSENT
                }
            }),
            promise: slots / 2,
            has_shrunk_for_failures: false,
            events_left: self.events,
        }]
    }

    fn actions(&self, state: &State, events: &mut Vec<Event>) {
        events.extend(self.prompt_events(state));
        let (is_idle, is_decided) = (events.is_empty(), state.is_decided());
        let has_room = state.count(|host| *host != Host::ABSENT) < self.hosts;
        for (at, host) in state.hosts.iter().enumerate() {
            // The same events on an equal host lead to the same states.
            if state.hosts[..at].last() == Some(host) {
                continue;
            }
            let is_down = host.process == Process::Down;
            let is_expected = matches!(host.presence, Presence::Stopped | Presence::Failed);
            let is_waiting = host.answers() && host.presence == Presence::Returning;
            let is_misjudged = is_down && host.presence <= Presence::Returning;
            let may_stop =
                self.has_operator && host.answers() && host.presence <= Presence::Unsteady;
            let possible = [
                (host.answers(), Event::Fail(at)),
                (
                    is_down || *host == Host::ABSENT && has_room,
                    Event::Answer(at),
                ),
                (self.has_operator && is_down, Event::StartWiped(at)),
                (may_stop, Event::Stop(at)),
                (may_stop, Event::Depart(at)),
                (host.process == Process::Stopping, Event::Exit(at)),
                (
                    is_idle && host.process == Process::Recovering,
                    Event::Recover(at),
                ),
                (
                    is_decided && is_waiting,
                    Event::Believe(at, Presence::Unsteady),
                ),
                (
                    is_decided && is_misjudged,
                    Event::Believe(at, Presence::Failed),
                ),
                (
                    self.has_operator && is_decided && is_down && is_expected,
                    Event::Believe(at, Presence::Abandoned),
                ),
            ];
            events.extend(possible.iter().filter(|it| it.0).map(|it| it.1));
        }
    }

    fn next_state(&self, before: &State, event: Event) -> Option<State> {
        let mut state = before.clone();
        let is_external = matches!(
            event,
            Event::Fail(_)
                | Event::Answer(_)
                | Event::StartWiped(_)
                | Event::Stop(_)
                | Event::Depart(_)
        );
        if is_external && let Some(left) = state.events_left {
            state.events_left = Some(left.checked_sub(1)?);
        }
        let hosts = &mut state.hosts;
        match event {
            Event::Fail(at) => hosts[at].process = Process::Down,
            Event::Answer(at) => hosts[at].process = Process::Recovering,
            Event::StartWiped(at) => {
                (hosts[at].process, hosts[at].presence) =
                    (Process::Recovering, Presence::Returning);
                hosts[at].is_wiped = hosts[at].slot != Slot::None;
            }
            Event::Stop(at) => {
                (hosts[at].process, hosts[at].presence) = (Process::Stopping, Presence::Restarting)
            }
            Event::Depart(at) => {
                (hosts[at].process, hosts[at].presence) = (Process::Stopping, Presence::Retired);
                state.promise = 0;
            }
            Event::Exit(at) if hosts[at].presence == Presence::Retired => {
                hosts[at].process = Process::Absent
            }
            Event::Exit(at) => hosts[at].process = Process::Down,
            Event::Recover(at) => hosts[at].process = Process::Up,
            Event::Elect(at) => hosts[at].is_coordinator = true,
            Event::Believe(at, presence) => hosts[at].presence = presence,
            Event::Choose { is_reversed } => {
                state = before.with_voters(&self.choice(before, is_reversed).slots?)?
            }
        }
        for host in &mut state.hosts {
            host.is_coordinator &= host.runs();
            // Without a slot, it does not matter why a host is away.
            let is_away = host.process == Process::Down && host.presence > Presence::Returning;
            if host.slot == Slot::None && is_away {
                host.presence = Presence::Abandoned;
            }
        }
        self.review_promise(&mut state);
        state.hosts.sort();
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(RULE_1, |_, state: &State| !state.has_shrunk_for_failures),
            Property::always(RULE_2, |cluster: &Cluster, state: &State| {
                let is_in_view = |host: &Host| host.votes() && host.presence == Presence::Steady;
                2 * state.count(is_in_view) > state.slots() || !cluster.is_settled(state)
            }),
            Property::always(RULE_3, |_, state: &State| {
                state.promise == 0 || state.has_majority()
            }),
            Property::always(RULE_4, |cluster: &Cluster, state: &State| {
                let best = state.count(Host::answers).saturating_sub(1).min(4) / 2;
                state.count(Host::votes) > state.slots() / 2 + best || !cluster.is_settled(state)
            }),
        ]
    }
}

fn check(hosts: usize, events: Option<u8>) {
    let cluster = Cluster {
        hosts,
        events,
        has_operator: true,
        choose: choose_voters,
    };
    let checker = cluster.checker().spawn_bfs().join();
    println!("{hosts} hosts have {} states", checker.unique_state_count());
    checker.assert_properties();
}

#[test]
fn the_rules_hold_for_three_hosts_after_any_number_of_events() {
    check(3, None);
}

#[test]
fn the_rules_hold_for_four_hosts_after_six_events() {
    check(4, Some(6));
}

#[test]
fn the_rules_hold_for_five_hosts_after_six_events() {
    check(5, Some(6));
}

#[test]
fn the_rules_hold_for_six_hosts_after_six_events() {
    check(6, Some(6));
}

#[test]
fn the_search_finds_the_faults_of_the_previous_release() {
    for (hosts, rules) in [(3, &[RULE_1][..]), (5, &[RULE_1, RULE_3])] {
        let cluster = Cluster {
            hosts,
            events: Some(6),
            has_operator: false,
            choose: previous_release::choose_voters,
        };
        let checker = cluster.checker().spawn_bfs().join();
        for rule in rules {
            let events = checker.assert_any_discovery(rule).into_actions();
            println!("{hosts} hosts break \"{rule}\": {events:?}");
        }
    }
}
