use std::collections::BTreeMap;

use super::super::precedence;
use super::*;
use crate::base::limits;

type Held = (BTreeMap<String, Statement>, u64, Vec<u64>);

/// The contents of a table, independent of the order of insertion.
fn held(table: &Table) -> Held {
    let by_name = |member: &super::super::table::Member| {
        (
            member.statement.record.name.to_string(),
            member.statement.clone(),
        )
    };
    let members = table.iter().map(by_name).collect();
    (members, table.digest().total(), table.digest().fold(16))
}

fn merged(statements: &[Statement]) -> Held {
    let mut table = table();
    for statement in statements {
        merge(&mut table, statement.clone());
    }
    table.check_invariants();
    held(&table)
}

fn better(one: &Statement, other: &Statement) -> Statement {
    if precedence(one, other).is_ge() {
        one.clone()
    } else {
        other.clone()
    }
}

proptest! {
    #[test]
    fn merging_two_statements_is_commutative_associative_and_idempotent(
        a in any_statement("a"), b in any_statement("a"), c in any_statement("a"),
    ) {
        prop_assert_eq!(better(&a, &b), better(&b, &a));
        prop_assert_eq!(better(&better(&a, &b), &c), better(&a, &better(&b, &c)));
        prop_assert_eq!(better(&a, &a), a);
    }

    /// Any order and repetition of the same statements produces the same table and digest.
    #[test]
    fn a_table_does_not_depend_on_the_order_of_statements(
        statements in prop::collection::vec(any_statement("[a-e]"), 0..30),
        again in prop::collection::vec(any::<prop::sample::Index>(), 0..30),
        seed in any::<u64>(),
    ) {
        let once = merged(&statements);
        let mut shuffled = statements.clone();
        if !statements.is_empty() {
            shuffled.extend(again.iter().map(|index| index.get(&statements).clone()));
        }
        let mut rng = crate::base::rng::Rng::new(seed);
        for last in (1..shuffled.len()).rev() {
            shuffled.swap(last, rng.below(last + 1));
        }
        prop_assert_eq!(merged(&shuffled), once);
    }

    /// After a member is forgotten, the table is as if it had never been added.
    #[test]
    fn forgetting_leaves_no_trace(
        kept in prop::collection::vec(any_statement("[a-e]"), 0..20),
        gone in prop::collection::vec(any_statement("[v-z]"), 0..20),
    ) {
        let mut table = table();
        for statement in kept.iter().chain(&gone) {
            merge(&mut table, statement.clone());
        }
        for statement in &gone {
            table.forget(&statement.record.name, Time::ZERO);
            table.check_invariants();
        }
        prop_assert_eq!(held(&table), merged(&kept));
    }
}

#[test]
fn this_node_is_never_forgotten() {
    let mut table = table();
    assert!(table.forget(&name("me"), Time::ZERO).is_none());
    assert!(table.get("me").is_some());
}

#[test]
fn a_full_table_refuses_new_members_but_accepts_updates() {
    let mut table = table();
    for n in 1..limits::MEMBERS {
        let mut one = statement(&n.to_string(), 1, 0, Status::Alive);
        Arc::make_mut(&mut one.record).addr = at(n);
        assert!(matches!(table.merge(one, Time::ZERO), Merge::New(_)));
    }
    let refused = table.merge(statement("one more", 1, 0, Status::Alive), Time::ZERO);
    assert!(matches!(refused, Merge::Full));
    let changed = table.merge(statement("7", 1, 1, Status::Alive), Time::ZERO);
    assert!(matches!(changed, Merge::Changed(..)));
    table.forget(&name("7"), Time::ZERO);
    table.check_invariants();
    let taken = table.merge(statement("one more", 1, 0, Status::Alive), Time::ZERO);
    assert!(matches!(taken, Merge::New(_)));
}

/// A confirmation of the same state does not reset `since`.
#[test]
fn since_is_when_the_state_or_the_instance_began() {
    let at = |seconds: u64| Time::from_nanos(seconds * 1_000_000_000);
    let mut table = table();
    let steps = [
        (1, statement("a", 1, 0, Status::Alive), 1),
        (2, statement("a", 1, 1, Status::Alive), 1),
        (3, statement("a", 1, 1, Status::Unreachable), 3),
        (4, statement("a", 1, 2, Status::Alive), 4),
        (5, statement("a", 2, 0, Status::Alive), 5),
        (6, statement("a", 1, 9, Status::Left), 5),
    ];
    for (now, statement, since) in steps {
        table.merge(statement, at(now));
        assert_eq!(
            table.get("a").expect("it was merged").since,
            at(since),
            "after {now} s"
        );
    }
}

/// A new instance may run on another host, so earlier measurements do not apply.
#[test]
fn a_new_instance_resets_the_round_trip_estimate() {
    let mut table = table();
    table.merge(statement("a", 1, 0, Status::Alive), Time::ZERO);
    let measured = std::time::Duration::from_millis(3);
    table
        .get_mut("a")
        .expect("it was merged")
        .round_trip
        .sample(measured, crate::base::Time::ZERO);
    table.merge(statement("a", 1, 1, Status::Alive), Time::ZERO);
    assert_eq!(
        table.get("a").expect("it is there").round_trip.estimate(),
        Some(measured)
    );
    table.merge(statement("a", 2, 0, Status::Alive), Time::ZERO);
    assert_eq!(
        table.get("a").expect("it is there").round_trip.estimate(),
        None
    );
}

/// A distinct address for each number.
fn at(number: usize) -> std::net::SocketAddr {
    let host = std::net::Ipv4Addr::from_bits(0x0a00_0000 + number as u32);
    (host, 7946).into()
}

/// A whole cluster may run behind one address.
#[test]
fn an_address_may_have_one_present_member_per_port() {
    let mut table = table();
    let here = |n: usize, status| {
        let mut one = statement(&format!("n{n}"), 1, 0, status);
        let port = u16::try_from(1 + n % 60_000).expect("it is below 60,000");
        Arc::make_mut(&mut one.record).addr.set_port(port);
        one
    };
    let addr = here(0, Status::Alive).record.addr.ip();
    for n in 0..limits::MEMBERS_AT_ADDRESS {
        let one = here(n, Status::Alive);
        assert!(matches!(table.merge(one, Time::ZERO), Merge::New(_)));
    }
    assert!(!table.has_room_for(&name("another"), addr));
    assert!(table.has_room_for(&name("n0"), addr), "it is known");
    assert!(
        table.eviction_candidate(|_| true).is_none(),
        "all are there"
    );
    // A departed member no longer counts at its address, and is evicted first.
    for (at, n) in [(2, 7), (1, 9)] {
        let now = Time::ZERO + std::time::Duration::from_secs(at);
        table.merge(here(n, Status::Left), now);
    }
    let gone = table.eviction_candidate(|_| true);
    assert_eq!(gone, Some(name("n9")));
    assert_eq!(
        table.eviction_candidate(|held| held.record.name != name("n9")),
        Some(name("n7"))
    );
    table.forget(&name("n9"), Time::ZERO);
    let newcomer = here(70_000, Status::Alive);
    assert!(matches!(table.merge(newcomer, Time::ZERO), Merge::New(_)));
    table.check_invariants();
}
