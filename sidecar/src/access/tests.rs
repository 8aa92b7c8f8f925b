use std::os::unix::net::UnixStream;

use super::*;

#[test]
fn names_and_ids_are_resolved() {
    assert_eq!(AccountKind::User.id_of("root"), Ok(0));
    assert_eq!(AccountKind::Group.id_of("4242"), Ok(4242));
    assert_eq!(user_name(0).as_deref(), Some("root"));
    assert!(AccountKind::User.check("ro\0ot").is_err());
    let error = AccountKind::Group
        .id_of("no such group")
        .expect_err("not there");
    assert_eq!(
        error.to_string(),
        "there is no group \"no such group\"; correct the name, or use the numeric id"
    );
}

#[test]
fn peer_credentials_come_from_the_kernel() {
    let (one, _other) = UnixStream::pair().expect("a pair");
    let peer = Peer::of(&one).expect("credentials");
    assert_eq!(peer.pid, rustix::process::getpid().as_raw_nonzero().get());
    assert_eq!(peer.uid, rustix::process::geteuid().as_raw());
    assert_eq!(peer.gid, rustix::process::getegid().as_raw());
    assert!(peer.command().is_some_and(|command| !command.is_empty()));
    assert!(
        peer.to_string()
            .contains(&format!("process {} (", peer.pid))
    );
}

#[test]
fn write_access_follows_the_allow_lists() {
    let own = rustix::process::geteuid().as_raw();
    let (pid, uid, gid) = (0, own + 1000, 4242);
    let groups = vec![17, 4300];
    let peer = Peer {
        pid,
        uid,
        gid,
        groups,
    };
    let allow = |users: &[&str], groups: &[&str]| Access {
        allow_users: users.iter().map(ToString::to_string).collect(),
        allow_groups: groups.iter().map(ToString::to_string).collect(),
        ..Access::default()
    };
    let uid_text = uid.to_string();
    let cases = [
        (uid, allow(&[], &[]), false),
        (0, allow(&[], &[]), true),
        (own, allow(&[], &[]), true),
        (uid, allow(&["root", &uid_text], &[]), true),
        (uid, allow(&["4242"], &[]), false),
        (uid, allow(&[], &["4242"]), true),
        (uid, allow(&[], &["4300"]), true),
        (uid, allow(&[], &[&uid_text]), false),
        (uid, allow(&["gone"], &["gone"]), false),
    ];
    for (uid, access, expected) in cases {
        let peer = Peer {
            uid,
            ..peer.clone()
        };
        assert_eq!(
            Rules::from(access.clone()).grants(&peer, Class::Admin),
            expected,
            "{peer:?} {access:?}"
        );
    }
}

#[test]
fn supplementary_groups_come_from_the_kernel() {
    let peer = Peer::of(&UnixStream::pair().expect("a pair").0).expect("credentials");
    let own = rustix::process::getgroups().expect("groups").into_iter();
    let mut own: Vec<u32> = own.map(|group| group.as_raw()).collect();
    let mut reported = peer.groups;
    own.sort_unstable();
    reported.sort_unstable();
    assert_eq!(reported, own);
}

#[test]
fn groups_from_proc_count_only_if_user_and_group_match() {
    let peer = Peer::of(&UnixStream::pair().expect("a pair").0).expect("credentials");
    assert_eq!(peer.groups_in_proc().as_ref(), Some(&peer.groups));
    let (pid, uid, gid) = (peer.pid, peer.uid, peer.gid);
    // ID 0 stands for a process in another PID namespace.
    for (pid, uid, gid) in [(pid, uid + 1, gid), (pid, uid, gid + 1), (0, uid, gid)] {
        let other = Peer {
            pid,
            uid,
            gid,
            groups: Vec::new(),
        };
        assert_eq!(other.groups_in_proc(), None, "{other:?}");
    }
}

#[test]
fn unknown_names_fail_the_startup_check() {
    assert_eq!(Access::default().check(), Ok(()));
    let unknown = Some("no such".to_owned());
    assert!(
        Access {
            group: unknown.clone(),
            ..Access::default()
        }
        .check()
        .is_err()
    );
    let list: Vec<String> = unknown.into_iter().collect();
    assert!(
        Access {
            allow_users: list.clone(),
            ..Access::default()
        }
        .check()
        .is_err()
    );
    assert!(
        Access {
            allow_groups: list,
            ..Access::default()
        }
        .check()
        .is_err()
    );
}
