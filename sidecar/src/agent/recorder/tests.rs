use muster_swim::sim::{Cluster, Launch, Options};
use serde_json::{Value, json};

use super::*;

/// Restarts an agent that has these records, and returns the times of the deaths that it has
/// after a fetch. The voter has recorded one at 100 s. Times are in seconds, an hour ago.
fn deaths_after_restart(own: &[(u64, Value)]) -> Vec<u64> {
    let base = history::millis_of(SystemTime::now()) - 3_600_000;
    let record = |second: u64, mut fields: Value| -> Record {
        fields["time"] = history::format_time(base + second * 1000).into();
        serde_json::from_value(fields).expect("the fields of a record")
    };
    let (dir, me) = (
        tempfile::tempdir().expect("a temporary directory"),
        Name::new("n1").expect("a valid name"),
    );
    let mut store = Store::new(Limits::DEFAULT);
    let mut file = HistoryFile::open(dir.path(), &mut store).expect("a new file");
    let run = [(0, of_n1("agent-started")), (300, of_n1("agent-stopped"))];
    let records = own.iter().chain(&run).cloned();
    let lines = records.filter_map(|(second, fields)| store.add(&record(second, fields)));
    let lines = lines.collect();
    file.resume(&store, lines);
    smol::block_on(file.finish(&store));

    let mut restarted = Recorder::new(Instance(2));
    restarted.start(Limits::DEFAULT, Some(dir.path()), &me);
    let mut voter = Store::new(Limits::DEFAULT);
    voter.add(&record(100, death()));
    let coverage = restarted.witnessed(&muster_swim::Config::default().into());
    restarted.import(&voter.export(("n1", &coverage), 0, 10_000), None);
    let lines = restarted.store.lines();
    smol::block_on(restarted.stop(&me).expect("it has a file"));
    let all = (lines.iter()).map(|line| serde_json::from_str::<Record>(line).expect("a record"));
    all.filter(|record| record.kind == Kind::MemberDead)
        .map(|record| (history::parse_time(&record.time).expect("a valid time") - base) / 1000)
        .collect()
}

fn of_n1(kind: &str) -> Value {
    json!({"type": kind, "member": "n1"})
}

fn death() -> Value {
    json!({"type": "member-dead", "member": "n2", "instance": 1})
}

#[test]
fn a_restarted_agent_fetches_what_it_missed_while_it_was_cut_off() {
    let (lost, regained) = (of_n1("quorum-lost"), of_n1("quorum-regained"));
    let between = |from, to| [(from, lost.clone()), (to, regained.clone())];
    assert_eq!(deaths_after_restart(&between(50, 200)), [100]);
    assert_eq!(deaths_after_restart(&between(112, 200)), [100]);
    assert_eq!(deaths_after_restart(&[(50, lost.clone())]), [100]);
    assert_eq!(deaths_after_restart(&[(112, of_n1("self-removed"))]), [100]);
}

#[test]
fn a_restarted_agent_corrects_a_time_that_it_recorded_after_a_pause() {
    let mut lost = of_n1("quorum-lost");
    let paused = history::millis_of(SystemTime::now()) - 3_600_000 + 50_000;
    lost["since"] = history::format_time(paused).into();
    let own = [(200, lost), (200, of_n1("quorum-regained")), (200, death())];
    assert_eq!(deaths_after_restart(&own), [100]);
}

#[test]
fn a_restarted_agent_fetches_nothing_for_a_time_in_which_it_had_a_quorum() {
    let own = [
        (20, of_n1("quorum-lost")),
        (30, of_n1("quorum-regained")),
        (50, json!({"type": "quorum-lost", "member": "n3"})),
    ];
    assert_eq!(deaths_after_restart(&own), [0_u64; 0]);
}

#[test]
fn marks_that_are_replayed_before_the_admission_are_not_recorded() {
    let mut cluster = Cluster::new(1, Options::default());
    let pid = cluster.launch(Launch::numbered(0));
    let me = cluster.node(pid).me();
    let event = |kind: &EventKind| muster_swim::Event {
        time: Time::ZERO,
        member: me.clone(),
        kind: kind.clone(),
        view: muster_swim::View(1),
        epoch: muster_swim::Epoch(1),
    };
    let unreachable = |cause| EventKind::Unreachable { cause };
    let marks = [
        EventKind::Degraded { evidence: None },
        unreachable(UnreachableCause::Verdict),
    ];
    let mut recorder = Recorder::new(me.instance);
    assert!(
        !marks
            .iter()
            .any(|mark| recorder.is_worth_keeping(&event(mark)))
    );
    assert!(recorder.is_worth_keeping(&event(&EventKind::Up)));
    assert!(
        marks
            .iter()
            .all(|mark| recorder.is_worth_keeping(&event(mark)))
    );
}

#[test]
fn a_change_of_a_member_that_a_starting_agent_has_just_found_is_recorded() {
    let mut cluster = Cluster::new(1, Options::default());
    let pid = cluster.launch(Launch::numbered(0));
    let other = cluster.node(pid).me();
    let mut recorder = Recorder::new(Instance(other.instance.0 + 1));
    let mut keeps = |kind: EventKind, incarnation| {
        recorder.is_worth_keeping(&muster_swim::Event {
            time: other.since,
            member: MemberInfo {
                is_self: false,
                incarnation: Incarnation(incarnation),
                ..other.clone()
            },
            kind,
            view: muster_swim::View(1),
            epoch: muster_swim::Epoch(1),
        })
    };
    assert!(!keeps(EventKind::Reachable, 2));
    assert!(!keeps(EventKind::Updated, 2));
    assert!(keeps(EventKind::Updated, 3));
}
