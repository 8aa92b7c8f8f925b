//! Tests of streams between two hosts, without nodes.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::agenda::Agenda;
use super::dice::Dice;
use super::drive::SimEvent;
use super::network::{Bandwidth, Faults, Network};
use super::process::{Input, Pid};
use super::streams::{Arrival, Connection, Medium, Side, Streams};
use crate::base::Time;

const CALLER: Pid = Pid(1);
const CALLEE: Pid = Pid(2);

/// Two hosts and the streams between them.
struct Wire {
    agenda: Agenda<SimEvent>,
    network: Network,
    dice: Dice,
    streams: Streams,
    listens: bool,
    received: Vec<(Time, Pid, Input)>,
}

fn host(number: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, number])
}

impl Wire {
    fn new(seed: u64) -> Wire {
        Wire {
            agenda: Agenda::new(),
            network: Network::new(Faults::default()),
            dice: Dice::new(seed),
            streams: Streams::default(),
            listens: true,
            received: Vec::new(),
        }
    }

    fn with<T>(&mut self, call: impl FnOnce(&mut Streams, &mut Medium<'_>) -> T) -> T {
        let mut medium = Medium {
            agenda: &mut self.agenda,
            network: &mut self.network,
            dice: &mut self.dice,
        };
        call(&mut self.streams, &mut medium)
    }

    fn connect(&mut self) -> Connection {
        let to = SocketAddr::new(host(2), 7946);
        self.with(|streams, medium| streams.connect(CALLER, host(1), to, medium))
    }

    fn send(&mut self, id: Connection, side: Side, bytes: &[u8]) {
        self.with(|streams, medium| streams.send(id, side, bytes, medium));
    }

    fn run(&mut self, duration: Duration) {
        let end = self.agenda.now() + duration;
        while let Some(event) = self.agenda.next_until(end) {
            let SimEvent::Stream(arrival) = event else {
                panic!("expected only stream events: {event:?}")
            };
            let knocks = matches!(arrival, Arrival::Syn(_));
            let listener = (knocks && self.listens).then_some(CALLEE);
            let inputs = self.with(|streams, medium| streams.arrive(arrival, listener, medium));
            let now = self.agenda.now();
            self.received
                .extend(inputs.into_iter().map(|(pid, input)| (now, pid, input)));
        }
    }

    /// The inputs that a process received, as text, with the data concatenated.
    fn inputs_as_text(&self, of: Pid) -> Vec<String> {
        let mut inputs_as_text = Vec::new();
        let mut joined = Vec::new();
        for (_, _, input) in self.received.iter().filter(|(_, pid, _)| *pid == of) {
            match input {
                Input::Data { bytes, .. } => {
                    joined.extend_from_slice(bytes);
                    continue;
                }
                Input::Opened { .. } => inputs_as_text.push("opened".to_owned()),
                Input::Connected { .. } => inputs_as_text.push("connected".to_owned()),
                Input::Closed { end, .. } => {
                    inputs_as_text.push(String::from_utf8_lossy(&joined).into_owned());
                    inputs_as_text.push(format!("{end:?}"));
                    joined.clear();
                }
                Input::Datagram { .. }
                | Input::Refused { .. }
                | Input::Resolved { .. }
                | Input::KeysSaved { .. }
                | Input::Saved { .. } => {
                    panic!("{input:?}")
                }
            }
        }
        if !joined.is_empty() {
            inputs_as_text.push(String::from_utf8_lossy(&joined).into_owned());
        }
        inputs_as_text
    }

    fn opened(seed: u64) -> (Wire, Connection) {
        let mut wire = Wire::new(seed);
        let id = wire.connect();
        wire.run(Duration::from_secs(1));
        assert_eq!(wire.inputs_as_text(CALLER), ["connected"]);
        assert_eq!(wire.inputs_as_text(CALLEE), ["opened"]);
        (wire, id)
    }
}

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn data_arrives_in_order_in_random_chunks_before_the_close() {
    let mut chunkings = Vec::new();
    for seed in 0..20 {
        let (mut wire, id) = Wire::opened(seed);
        for part in ["one ", "two ", "three ", "four"] {
            wire.send(id, Side::Caller, part.as_bytes());
        }
        wire.with(|streams, medium| streams.close(id, Side::Caller, medium));
        wire.run(SECOND);
        assert_eq!(
            wire.inputs_as_text(CALLEE),
            ["opened", "one two three four", "Closed"]
        );
        chunkings.push(wire.received.len());
    }
    chunkings.sort_unstable();
    chunkings.dedup();
    assert!(
        chunkings.len() > 3,
        "the chunks depend on the seed: {chunkings:?}"
    );
}

#[test]
fn data_sent_during_the_handshake_arrives_after_it() {
    let mut wire = Wire::new(1);
    let id = wire.connect();
    wire.send(id, Side::Caller, b"early");
    wire.run(SECOND);
    assert_eq!(wire.inputs_as_text(CALLEE), ["opened", "early"]);
}

#[test]
fn a_host_without_the_process_refuses() {
    let mut wire = Wire::new(1);
    wire.listens = false;
    wire.connect();
    wire.run(SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["", "Refused"]);
}

#[test]
fn a_dead_process_closes_its_streams_and_a_dead_host_does_not() {
    let (mut wire, _) = Wire::opened(1);
    wire.with(|streams, medium| streams.end_process(CALLEE, medium));
    wire.run(Duration::from_millis(2));
    assert_eq!(wire.inputs_as_text(CALLER), ["connected", "", "Closed"]);

    let (mut wire, id) = Wire::opened(1);
    wire.network.set_down(host(2), true);
    wire.streams.end_host(host(2));
    wire.send(id, Side::Caller, b"hello?");
    wire.run(60 * SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["connected"], "silence");
    // The host restarts, and has forgotten the stream.
    wire.network.set_down(host(2), false);
    wire.run(200 * SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["connected", "", "Closed"]);
    assert_eq!(wire.inputs_as_text(CALLEE), ["opened"]);
}

#[test]
fn a_cut_is_silent_and_data_comes_when_it_heals() {
    for way in [(host(1), host(2)), (host(2), host(1))] {
        let mut wire = Wire::new(1);
        wire.network.cut(way.0, way.1);
        wire.connect();
        wire.run(20 * SECOND);
        assert!(
            wire.received.is_empty(),
            "a handshake needs both directions"
        );
        wire.network.heal();
        wire.run(60 * SECOND);
        assert_eq!(wire.inputs_as_text(CALLER), ["connected"]);
    }
    let (mut wire, id) = Wire::opened(1);
    wire.network.cut_both_ways(host(1), host(2));
    wire.send(id, Side::Callee, b"late");
    wire.run(10 * SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["connected"]);
    wire.network.heal();
    wire.run(20 * SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["connected", "late"]);
}

#[test]
fn kernels_eventually_give_up() {
    let mut wire = Wire::new(1);
    wire.network.cut(host(1), host(2));
    wire.connect();
    wire.run(300 * SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["", "Failed"]);

    let (mut wire, id) = Wire::opened(1);
    wire.network.cut(host(1), host(2));
    wire.send(id, Side::Caller, b"x");
    wire.run(3600 * SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["connected", "", "Reset"]);
}

#[test]
fn simultaneous_events_run_in_scheduling_order() {
    let mut agenda = Agenda::new();
    agenda.after(2 * SECOND, 'c');
    agenda.after(SECOND, 'a');
    agenda.after(SECOND, 'b');
    let end = Time::ZERO + 3 * SECOND;
    let order: Vec<char> = std::iter::from_fn(|| agenda.next_until(end)).collect();
    assert_eq!(order, ['a', 'b', 'c']);
    assert_eq!(agenda.now(), end);
}

#[test]
fn streams_are_segmented_to_fit_the_mtu() {
    let mut wire = Wire::new(1);
    wire.network.faults().mtu = Some(140);
    let id = wire.connect();
    let text = "a hundred bytes and no more ".repeat(50);
    wire.send(id, Side::Caller, text.as_bytes());
    wire.run(SECOND);
    assert_eq!(wire.inputs_as_text(CALLEE), ["opened", &text]);
    let longest = wire
        .received
        .iter()
        .filter_map(|(_, _, input)| match input {
            Input::Data { bytes, .. } => Some(bytes.len()),
            Input::Datagram { .. }
            | Input::Refused { .. }
            | Input::Opened { .. }
            | Input::Connected { .. }
            | Input::Closed { .. }
            | Input::Resolved { .. }
            | Input::KeysSaved { .. }
            | Input::Saved { .. } => None,
        });
    assert_eq!(longest.max(), Some(100));
}

#[test]
fn bandwidth_limits_a_stream() {
    for seed in 0..20 {
        let (mut wire, id) = Wire::opened(seed);
        wire.network.faults().bandwidth = Some(Bandwidth {
            bytes_per_s: 100_000,
            queue_bytes: 10_000,
        });
        let began = wire.agenda.now();
        let text = "x".repeat(50_000);
        wire.send(id, Side::Caller, text.as_bytes());
        wire.run(5 * SECOND);
        assert_eq!(wire.inputs_as_text(CALLEE), ["opened", &text]);
        let took = wire.received.last().expect("the data arrived").0 - began;
        // The time includes the segment headers.
        let expected = Duration::from_millis(500)..Duration::from_millis(530);
        assert!(expected.contains(&took), "{took:?}");
    }
}

#[test]
fn a_middlebox_resets_streams_at_both_ends() {
    let (mut wire, id) = Wire::opened(1);
    wire.send(id, Side::Caller, b"lost on the way");
    let notified = wire.streams.reset(CALLEE);
    let notified: Vec<(Pid, bool)> = notified
        .into_iter()
        .map(|(pid, input)| (pid, matches!(input, Input::Closed { .. })))
        .collect();
    assert_eq!(notified, [(CALLER, true), (CALLEE, true)]);
    wire.run(SECOND);
    assert_eq!(
        wire.inputs_as_text(CALLEE),
        ["opened"],
        "no data arrives after the reset"
    );
    assert_eq!(wire.streams.reset(CALLEE).len(), 0);
    // A connection that is not established yet is not reset.
    wire.connect();
    assert_eq!(wire.streams.reset(CALLER).len(), 0);
    wire.run(SECOND);
    assert_eq!(wire.inputs_as_text(CALLER), ["connected", "connected"]);
}

#[test]
fn bandwidth_also_limits_many_small_writes() {
    for seed in 0..20 {
        let (mut wire, id) = Wire::opened(seed);
        wire.network.faults().bandwidth = Some(Bandwidth {
            bytes_per_s: 100_000,
            queue_bytes: 10_000,
        });
        let began = wire.agenda.now();
        for _ in 0..500 {
            wire.send(id, Side::Caller, &[b'x'; 100]);
        }
        wire.run(10 * SECOND);
        let took = wire.received.last().expect("the data arrived").0 - began;
        assert!(took >= Duration::from_millis(500), "{took:?}");
    }
}

#[test]
fn a_lost_handshake_packet_costs_at_least_a_second() {
    let mut slow = 0;
    for seed in 0..50 {
        let mut wire = Wire::new(seed);
        wire.network.faults().loss = 0.3;
        wire.connect();
        wire.run(20 * SECOND);
        let (at, _, input) = &wire.received[0];
        assert!(matches!(input, Input::Connected { .. }), "{input:?}");
        let took = at.since(Time::ZERO);
        assert!(took < SECOND / 100 || took >= SECOND, "{took:?}");
        slow += usize::from(took >= SECOND);
    }
    assert!((10..40).contains(&slow), "{slow} of 50");
}

#[test]
fn the_kernel_of_a_dead_process_gives_up_within_a_minute() {
    for (cut_for, arrives) in [(20, true), (60, false)] {
        let (mut wire, id) = Wire::opened(1);
        wire.network.cut(host(1), host(2));
        wire.send(id, Side::Caller, b"last words");
        wire.with(|streams, medium| streams.end_process(CALLER, medium));
        wire.run(cut_for * SECOND);
        wire.network.heal();
        wire.run(600 * SECOND);
        let received = wire.inputs_as_text(CALLEE).concat().contains("last words");
        assert_eq!(received, arrives, "cut for {cut_for} s");
    }
}
