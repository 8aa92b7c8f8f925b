//! Ledger routes: how requests become commands, and results become responses.

use muster_swim::{
    Attachment, Instance, LedgerAnswer, LedgerError, LedgerId, LedgerPick, Name, NewLedger,
};
use serde_json::Value;

use crate::agent::{Command, CommandError, LedgerCommand, Outcome};
use crate::api::testing::World;
use crate::api::testing::client::ask;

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
        let written = Outcome::Ledger(LedgerAnswer::Written {
            id: id.clone(),
            version: 9,
            copies: 3,
        });
        let target = "/v1/ledgers/%C3%BC%2Fb?copies=3&instance=7&attachment=2";
        let put = ask(&world.path, "PUT", target, "", &body);
        let (reply, command) = world.answered(put, Ok(written)).await;
        let wanted = NewLedger {
            name: id.name.clone(),
            body: body.clone(),
            copies: 3,
            instance: Some(Instance(7)),
            attachment: Some(Attachment(2)),
        };
        assert_eq!(command, Command::Ledgers(LedgerCommand::Write(wanted)));
        assert_eq!(reply.json::<Value>()["copies"], 3);

        let read = Outcome::Ledger(LedgerAnswer::Read {
            id,
            version: 9,
            body: body.clone(),
        });
        let target = "/v1/members/n%203/ledgers/%C3%BC%2Fb?instance=7";
        let get = ask(&world.path, "GET", target, "", b"");
        let (reply, command) = world.answered(get, Ok(read)).await;
        let pick = LedgerPick {
            member: name("n 3"),
            name: name("ü/b"),
            instance: Some(Instance(7)),
            attachment: None,
        };
        assert_eq!(command, Command::Ledgers(LedgerCommand::Read(pick)));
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
            let (reply, _) = world.answered(get, answer).await;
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
