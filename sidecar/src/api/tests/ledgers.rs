//! Ledger routes: how requests become commands, and results become responses.

use muster_swim::{
    Attachment, Instance, LedgerAnswer, LedgerError, LedgerId, LedgerPick, LedgerRequest, Name,
    NewLedger,
};
use serde_json::Value;

use crate::agent::CommandError;
use crate::api::testing::World;
use crate::api::testing::client::{Connection, ask};

fn name(text: &str) -> Name {
    Name::new(text).expect("a name")
}

#[test]
fn parameters_and_bodies_reach_the_member_unchanged() {
    let world = World::new(10);
    world.run(async |_| {
        let id = LedgerId {
            member: name("n 3"),
            instance: Instance(7),
            attachment: Attachment(0),
            name: name("ü/b"),
        };
        let body = b"\0jobs\xff".to_vec();
        let written = LedgerAnswer::Written {
            id: id.clone(),
            version: 9,
            copies: 3,
        };
        let target = "/v1/ledgers/%C3%BC%2Fb?copies=3&instance=7&attachment=2";
        let put = ask(&world.path, "PUT", target, "", &body);
        let (reply, command) = world.ledger_holders.answered(put, Ok(written)).await;
        let wanted = NewLedger {
            name: id.name.clone(),
            body: body.clone(),
            copies: 3,
            instance: Some(Instance(7)),
            attachment: Some(Attachment(2)),
        };
        assert_eq!(
            command,
            LedgerRequest::Write {
                ledger: wanted,
                app: None
            }
        );
        assert_eq!(reply.json::<Value>()["copies"], 3);

        let read = LedgerAnswer::Read {
            id,
            version: 9,
            body: body.clone(),
        };
        let target = "/v1/members/n%203/ledgers/%C3%BC%2Fb?instance=7";
        let get = ask(&world.path, "GET", target, "", b"");
        let (reply, command) = world.ledger_holders.answered(get, Ok(read)).await;
        let pick = LedgerPick {
            member: name("n 3"),
            name: name("ü/b"),
            instance: Some(Instance(7)),
            attachment: None,
        };
        assert_eq!(command, LedgerRequest::Read(pick));
        assert_eq!(reply.body, body);
        assert_eq!(reply.header("muster-version"), "9");
    });
}

#[test]
fn each_ledger_error_has_its_own_problem_type() {
    let world = World::new(10);
    let (member, of) = (name("m3"), name("web"));
    let lost = LedgerError::Lost {
        member: member.clone(),
        name: of.clone(),
    };
    let none = LedgerError::None { member, name: of };
    let few = LedgerError::TooFew {
        held: 1,
        wanted: 2,
        why: vec![(name("n2"), "is leaving")],
    };
    world.run(async |_| {
        let read = ("GET", "/v1/members/m3/ledgers/web");
        let write = ("PUT", "/v1/ledgers/web");
        for ((method, target), error, status, problem) in [
            (read, lost, 410, "lost"),
            (read, none, 404, "no-such-ledger"),
            (read, LedgerError::Silent(name("n2")), 504, "holder-silent"),
            (write, few, 503, "too-few-copies"),
            (write, LedgerError::Closed, 409, "closed"),
            (
                write,
                LedgerError::TooManyNames(Vec::new()),
                409,
                "ledgers-full",
            ),
        ] {
            let get = ask(&world.path, method, target, "", b"");
            let answer = Err(CommandError::Ledger(error));
            let (reply, _) = world.ledger_holders.answered(get, answer).await;
            assert_eq!(reply.status, status);
            assert_eq!(reply.problem().0, problem);
        }
        for target in [
            "/v1/ledgers?state=alive",
            "/v1/ledgers?copies=2",
            "/v1/members/m3/ledgers/web?copies=2",
            "/v1/members/m3/ledgers/web?instance=last",
        ] {
            let reply = ask(&world.path, "GET", target, "", b"").await;
            assert_eq!(reply.status, 400, "{target}");
        }
        let long = vec![0; 64 * 1024 + 1];
        let reply = ask(&world.path, "PUT", "/v1/ledgers/web", "", &long).await;
        assert_eq!(reply.status, 413);
    });
}

#[test]
fn only_the_current_attachment_writes_and_passes_the_check() {
    let world = World::with_long_leases();
    let path = &world.path;
    let attach = async |resume: &str| {
        ask(path, "DELETE", "/v1/apps/web", "", b"").await;
        let (mut held, header) = (
            Connection::open(path).await,
            format!("Muster-Resume: {resume}\r\n"),
        );
        held.ask("POST", "/v1/apps/web", &header, b"").await;
        let id = held.read_head().await.header("muster-app-id").to_owned();
        (held, id)
    };
    let statuses = async |id: &str, body: &[u8]| {
        let header = format!("Muster-Owner: app\r\nMuster-App-Id: {id}\r\n");
        let write = ask(path, "PUT", "/v1/ledgers/web", &header, body).await;
        let check = ask(path, "GET", "/v1/apps/web/quorum", &header, b"").await;
        (write.status, check.status)
    };
    world.run_with_timers(async || {
        let (_held, former) = attach("new").await;
        assert_eq!(statuses(&former, b"job").await, (200, 204));
        let (_held, current) = attach("new").await;
        assert_eq!(statuses(&former, b"job").await, (409, 409));
        assert_eq!(statuses(&current, b"job").await, (200, 204));
        assert_eq!(statuses("web", b"job").await, (400, 400));

        let earlier = "member=n0&health=passing&closed=true&id=7.1";
        let (_held, resumed) = attach(&world.secrets.sign_app("web", earlier)).await;
        assert_eq!(resumed, "7.1");
        // Only the app itself can acknowledge its loss.
        assert_eq!(statuses(&former, b"").await, (409, 409));
        assert_eq!(statuses(&resumed, b"job").await, (409, 409));
        assert_eq!(statuses(&resumed, b"").await, (200, 204));
    });
}

#[test]
fn the_check_fails_on_a_member_without_a_quorum() {
    let world = World::new(10);
    world.run(async |_| {
        world
            .call(0, |node, now| node.attach("web", now))
            .expect("the name is free");
        let reply = ask(&world.path, "GET", "/v1/apps/web/quorum", "", b"").await;
        assert_eq!(reply.problem().0, "no-coordinator");
    });
}
