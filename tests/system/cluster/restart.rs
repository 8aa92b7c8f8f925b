//! Restarts and duplicate names: several instances with one name.

use muster_tests::{Cluster, Cut, Exit, Line, Options};
use serde_json::Value;

use crate::{LONG_TIMEOUT, TIMEOUT};

#[test]
fn a_restart_replaces_the_old_instance_immediately() {
    restarted(&Options::default(), false);
}

#[test]
fn a_restart_on_another_address_replaces_the_old_instance_immediately() {
    restarted(&Options::default(), true);
}

#[test]
fn a_restart_without_a_data_directory_replaces_the_old_instance_immediately() {
    let options = Options {
        data_dirs: false,
        ..Options::default()
    };
    restarted(&options, false);
}

/// Kills a voter and restarts it immediately.
fn restarted(options: &Options, elsewhere: bool) {
    // A readmission would outlast the waits below.
    let mut cluster = Cluster::formed(options.clone().with(&["--readmission=10m"]));
    let voters = cluster.wait_voters(5);
    let decides = cluster.coordinator();
    let mut others = voters.into_iter().filter(|&voter| voter != decides);
    let victim = others.next().expect("there are five");
    let name = cluster.host(victim).name().to_owned();
    let old = instance(&cluster, decides, &name).expect("it votes");
    let marks = cluster.marks();
    cluster.host_mut(victim).kill();
    cluster.start_as(victim, &name, elsewhere);
    let address = cluster.address(victim, elsewhere).to_string();
    cluster.wait(TIMEOUT, "all see the new instance", |cluster| {
        cluster.all_see_all()?;
        for host in cluster.running() {
            let view = host.view()?;
            let member = view.member(&name).expect("it was seen alive just now");
            if member.instance <= old || member.addr != address {
                return Err(format!(
                    "{} sees {member:?}, before it was {old}",
                    host.name()
                ));
            }
        }
        Ok(())
    });
    let new = cluster.wait_all_agree().up[&name].0;
    cluster.wait(TIMEOUT, "both verdicts are logged by all", |cluster| {
        cluster.others_logged(&marks, "member-dead", &[victim])?;
        cluster.others_logged(&marks, "member-up", &[victim])
    });
    for number in cluster.running_numbers() {
        let events = cluster.host(number).events(marks[number - 1]);
        let of = |kind: &str| -> Vec<&Line> {
            let about = |line: &&Line| line.kind == kind && line.member == name;
            events.iter().filter(about).collect()
        };
        let instances = |kind| {
            of(kind)
                .iter()
                .map(|line| line.number("instance"))
                .collect()
        };
        let (ups, deaths): (Vec<_>, Vec<_>) = (instances("member-up"), instances("member-dead"));
        let once = ups == [Some(new)] && deaths == [Some(old)];
        if number != victim && !once {
            cluster.fail(&format!(
                "n{number} logged member-dead for {deaths:?} and member-up for {ups:?}; the \
                 instances were {old} and {new}"
            ));
        }
    }
    for accusation in ["member-suspect", "member-unreachable", "member-dead"] {
        if let Err(accused) = cluster.logged_only_for(&marks, accusation, &[victim]) {
            cluster.fail(&accused);
        }
    }
}

#[test]
fn a_duplicate_name_stays_with_the_first_member() {
    let mut cluster = Cluster::new(Options {
        hosts: 13,
        ..Options::default()
    });
    for number in 1..=12 {
        cluster.start(number);
    }
    cluster.wait_all_see_all();
    let first = instance(&cluster, 1, "n5").expect("n5 is known");
    cluster.start_as(13, "n5", false);
    let ended = cluster.host_mut(13).wait_exit(TIMEOUT);
    if ended != Ok(Exit::Code(3)) {
        cluster.fail(&format!("the second n5 must exit with status 3: {ended:?}"));
    }
    let addr = cluster.address(5, false).to_string();
    let error = cluster.host(13).log_tail(3);
    assert!(
        error.contains("n5") && error.contains(&addr),
        "the error must contain the name and its holder, {addr}:\n{error}"
    );
    for host in cluster.running() {
        let view = host.view().expect("it answers");
        let member = view.member("n5").expect("it is a member");
        let found = (member.instance, &*member.addr, &*member.state);
        assert_eq!(found, (first, &*addr, "alive"), "{}", host.name());
    }
    cluster.wait_all_agree();
}

fn instance(cluster: &Cluster, observer: usize, name: &str) -> Option<u64> {
    let view = cluster.host(observer).view().expect("a member answers");
    view.member(name).map(|member| member.instance)
}

#[test]
fn a_member_replaced_during_a_partition_keeps_running_and_waits_for_its_name() {
    let mut cluster = Cluster::new(Options::of(6));
    for number in 1..=5 {
        cluster.start(number);
    }
    cluster.wait_all_agree();
    let others = vec![1, 2, 3, 4, 6];
    cluster
        .network()
        .impose(&[Cut::Between(vec![5], others.clone())]);
    cluster.start_as(6, "n5", false);
    let is_at = |cluster: &Cluster, number: usize| {
        let addr = cluster.address(number, false).to_string();
        for other in &others[..4] {
            let member = cluster.host(*other).get::<Value>("/v1/members/n5")?;
            if member["addr"] != addr || member["state"] != "alive" {
                return Err(format!("n{other} holds {member}"));
            }
        }
        Ok(())
    };
    cluster.wait(LONG_TIMEOUT, "the new member has the name", |cluster| {
        is_at(cluster, 6)
    });
    cluster.network().heal();
    let holder = cluster.address(6, false).to_string();
    cluster.wait(
        LONG_TIMEOUT,
        "the old one says who has its name",
        |cluster| {
            let status = cluster.host(5).status()?;
            let awaits = status["awaits"].as_str().unwrap_or_default();
            let waits = awaits.contains(&holder);
            waits.then_some(()).ok_or_else(|| status.to_string())
        },
    );
    is_at(&cluster, 6).expect("the new member keeps the name");
    cluster.host_mut(6).kill();
    cluster.wait(LONG_TIMEOUT, "the old one has its name again", |cluster| {
        is_at(cluster, 5)
    });
    cluster.host(5).terminate();
    let ended = cluster.host_mut(5).wait_exit(TIMEOUT);
    assert_eq!(ended, Ok(Exit::Code(0)));
}

#[test]
fn a_graceful_restart_of_the_only_voter_is_no_failure_for_a_member_that_missed_it() {
    let mut cluster = Cluster::new(Options {
        non_voting: vec![2],
        expect: Some(1),
        ..Options::of(2)
    });
    let name = "n1";
    cluster.start_with(1, name, false, &[]);
    cluster.start(2);
    cluster.wait_all_agree();
    let old = instance(&cluster, 2, name);
    cluster.network().set_cable(2, false);
    cluster.host(1).terminate();
    cluster.host_mut(1).wait_exit(TIMEOUT).expect("it stops");
    cluster.start_with(1, name, false, &[]);
    cluster.network().set_cable(2, true);
    cluster.wait(LONG_TIMEOUT, "both see the new instance", |cluster| {
        cluster.all_see_all()?;
        cluster.all_agree()?;
        let is_new = instance(cluster, 2, name) > old;
        is_new.then_some(()).ok_or("the old instance".to_owned())
    });
    for host in cluster.running() {
        let all = host.muster(&["history", "--all"]).expect("it answers");
        assert!(all.contains(&format!("{name} left")), "{all}");
        assert!(!all.contains("without leaving"), "{all}");
    }
}

#[test]
fn a_graceful_stop_that_the_voters_have_missed_is_no_death() {
    let mut cluster = Cluster::formed(Options::of(3).with(&["--outage-tolerance=1m"]));
    cluster.wait_voters(3);
    let stopped = cluster.coordinator() % 3 + 1;
    cluster.wait(TIMEOUT, "cluster version 8", |cluster| {
        let status = cluster.host(stopped).status()?;
        (status["cluster_version"] == status["protocol"])
            .then_some(())
            .ok_or(status.to_string())
    });
    let marks = cluster.marks();
    cluster.network().set_cable(stopped, false);
    cluster.host(stopped).terminate();
    cluster
        .host_mut(stopped)
        .wait_exit(LONG_TIMEOUT)
        .expect("it exits");
    cluster.start(stopped);
    cluster.wait(TIMEOUT, "it runs", |cluster| {
        cluster.host(stopped).status().map(drop)
    });
    cluster.network().set_cable(stopped, true);
    cluster.wait(LONG_TIMEOUT, "it has left and returned", |cluster| {
        cluster.others_logged(&marks, "member-left", &[stopped])?;
        cluster.others_logged(&marks, "member-up", &[stopped])
    });
}

#[test]
fn a_member_that_is_absent_after_all_others_have_restarted_is_recorded_as_dead() {
    let mut cluster = Cluster::formed(Options {
        non_voting: vec![4, 5],
        ..Options::of(5)
    });
    cluster.wait_voters(3);
    cluster.network().set_cable(5, false);
    (1..=4).for_each(|number| cluster.host_mut(number).kill());
    (1..=4).for_each(|number| cluster.start(number));
    cluster.wait(LONG_TIMEOUT, "a non-voter lists the death", |cluster| {
        let all = cluster.host(4).muster(&["history"])?;
        all.contains("n5 declared dead").then_some(()).ok_or(all)
    });
    cluster.network().set_cable(5, true);
    cluster.wait(LONG_TIMEOUT, "it is back", |cluster| {
        cluster.all_agree().map(drop)
    });
    for host in cluster.running() {
        let all = host.muster(&["history", "--all", "--member=n5"]);
        let all = all.expect("it answers");
        assert_eq!(all.matches("n5 declared dead").count(), 1, "{all}");
        assert!(!all.contains("tags changed"), "{all}");
    }
}
