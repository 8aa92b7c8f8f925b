//! Apps on this node and on others: what is published, and which events are reported.

use std::sync::Arc;

use super::harness::TestNode;
use super::peers::{Peer, peer};
use super::{claim, ms, name, secs};
use crate::agreed_state::{Change, Cut, Evidence, Reason};
use crate::base::limits;
use crate::members::{
    AppError, AppHealth, Apps, Attachment, Ending, Instance, Record, Status, some_apps,
};
use crate::wire::{Message, Update};

impl TestNode {
    fn attach(&mut self, app: &str) -> Result<Attachment, AppError> {
        self.call(|node, now| node.attach(app, now))
    }

    fn end(&mut self, app: &str, of: Option<Attachment>, ending: Ending) -> Result<(), AppError> {
        self.call(|node, now| node.end_app(app, of, ending, now))
    }

    fn report(&mut self, app: &str, health: AppHealth, note: &str) -> Result<(), AppError> {
        self.call(|node, now| node.report_app(app, health, note, now))
    }

    /// Receives the peer's own record with these apps.
    fn receive_apps(&mut self, peer: &Peer, apps: Apps) {
        let record = Record {
            apps,
            ..peer.record()
        };
        self.receive(peer, Message::Gossip, &[Update::Record(record)]);
    }

    /// Takes the events, and returns those about apps.
    fn app_events(&mut self) -> Vec<String> {
        let mut events = self.events();
        events.retain(|event| event.contains(" app "));
        events
    }
}

fn evidence() -> Arc<Evidence> {
    Arc::new(Evidence {
        reason: Reason::Unreached,
        testimonies: vec![],
        took_ms: 1,
    })
}

const EXITED: Ending = Ending::Exited { status: 3 };

#[test]
fn each_change_of_a_local_app_is_reported_and_published() {
    let mut node = TestNode::new();
    node.meet(&[&peer("a", 11)]);
    let incarnation = |node: &TestNode| node.node.me().incarnation.0;
    assert_eq!(node.attach("web"), Ok(Attachment(1)));
    assert_eq!(
        (incarnation(&node), node.app_events()),
        (1, vec!["me app web up".to_owned()])
    );
    assert_eq!(node.report("web", AppHealth::Warning, "queue long"), Ok(()));
    assert_eq!(incarnation(&node), 2);
    let app_events = node.app_events().concat();
    assert!(
        app_events.contains("Warning") && app_events.contains("queue long"),
        "{app_events}"
    );
    assert_eq!(node.report("web", AppHealth::Warning, "queue long"), Ok(()));
    assert_eq!(
        (incarnation(&node), node.app_events().len()),
        (2, 0),
        "nothing has changed"
    );
    assert_eq!(node.end("web", Some(Attachment(1)), EXITED), Ok(()));
    assert_eq!(incarnation(&node), 3);
    assert_eq!(
        node.app_events(),
        ["me app web down, Ended(Exited { status: 3 })"]
    );
    assert_eq!(node.attach("web"), Ok(Attachment(2)));
    let sent = |node: &mut TestNode| {
        node.wait(ms(1));
        let updates = node.sent().into_iter().flat_map(|sent| sent.updates);
        let records = updates.filter_map(|update| match update {
            Update::Record(record) if record.name == name("me") => Some(record.apps),
            Update::Record(_) | Update::Claim { .. } => None,
        });
        records.last()
    };
    assert_eq!(sent(&mut node).as_ref(), Some(node.node.apps()));
}

#[test]
fn an_invalid_request_is_refused_and_changes_nothing() {
    let mut node = TestNode::new();
    node.attach("web").expect("it fits");
    let before = node.node.me();
    node.events();
    let web = || "web".to_owned();
    assert_eq!(node.attach("web"), Err(AppError::Attached(web())));
    assert_eq!(node.attach("a=b"), Err(AppError::Name));
    let other = Some(Attachment(7));
    assert_eq!(
        node.end("web", other, EXITED),
        Err(AppError::NotAttached(web()))
    );
    let db = || AppError::NotAttached("db".to_owned());
    assert_eq!(node.end("db", None, EXITED), Err(db()));
    assert_eq!(node.report("db", AppHealth::Failing, ""), Err(db()));
    assert_eq!(
        node.report("web", AppHealth::Failing, "\n"),
        Err(AppError::Note)
    );
    assert_eq!((node.node.me(), node.events()), (before, vec![]));
    node.end("web", None, EXITED).expect("it runs");
    assert_eq!(
        node.end("web", None, EXITED),
        Err(AppError::NotAttached(web()))
    );
    assert_eq!(
        node.report("web", AppHealth::Failing, ""),
        Err(AppError::NotAttached(web()))
    );
}

#[test]
fn ended_apps_are_evicted_oldest_first_and_running_ones_never() {
    let mut node = TestNode::new();
    let names: Vec<String> = (0..limits::APPS).map(|n| format!("app{n}")).collect();
    for name in &names {
        node.attach(name).expect("there is room");
    }
    node.end("app5", None, EXITED).expect("it runs");
    node.end("app2", None, Ending::Lost).expect("it runs");
    node.events();
    let has = |node: &TestNode, app: &str| node.node.apps().get(app).is_some();
    node.attach("new").expect("there is room");
    assert!(!has(&node, "app5") && has(&node, "app2"));
    assert_eq!(
        node.app_events(),
        ["me app new up"],
        "the end of the evicted app was already reported"
    );
    // The app is running again, so there is no ended app left to evict.
    node.attach("app2").expect("it ended");
    node.attach("one-more").expect("the manifest has room");
    assert_eq!(node.node.apps().len(), limits::APPS + 1);
}

#[test]
fn leaving_ends_all_apps_and_refuses_new_ones() {
    let mut node = TestNode::new();
    node.meet(&[&peer("a", 11)]);
    node.attach("web").expect("it fits");
    node.attach("db").expect("it fits");
    node.events();
    node.wait(ms(100));
    node.call(|node, now| node.leave(now));
    assert_eq!(
        node.app_events(),
        ["me app db down, MemberLeft", "me app web down, MemberLeft"]
    );
    assert_eq!(node.attach("late"), Err(AppError::Leaving));
    assert_eq!(
        node.end("web", None, Ending::Lost),
        Ok(()),
        "its record is final"
    );
    assert_eq!(node.app_events(), Vec::<String>::new());
}

#[test]
fn the_leave_message_waits_until_the_end_of_an_app_is_sent() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    node.meet(&[&a]);
    node.attach("web").expect("it fits");
    node.wait(secs(1));
    node.sent();
    node.end("web", None, EXITED).expect("it runs");
    node.call(|node, now| node.leave(now));
    let announced = |node: &mut TestNode| {
        let updates = node.sent().into_iter().flat_map(|sent| sent.updates);
        let mine = updates.filter_map(|update| match update {
            Update::Record(record) => record.apps.get("web")?.ending().map(|_| "ended"),
            Update::Claim { status, .. } => (status == Status::Left).then_some("left"),
        });
        mine.collect::<Vec<_>>()
    };
    node.wait(ms(99));
    let early = announced(&mut node);
    assert!(!early.is_empty() && !early.contains(&"left"), "{early:?}");
    assert_eq!(node.attach("late"), Err(AppError::Leaving));
    node.wait(ms(2));
    assert!(announced(&mut node).contains(&"left"));
    assert_eq!(node.stop, None, "it waits for its buddy's ack");
}

#[test]
fn only_the_running_apps_of_a_new_member_are_reported() {
    let mut node = TestNode::new();
    let mut a = peer("a", 11);
    node.receive_apps(&a, some_apps(3));
    assert_eq!(node.app_events(), ["a app web up"]);
    a.incarnation += 1;
    node.receive_apps(&a, some_apps(5));
    let app_events = node.app_events();
    assert!(
        app_events.contains(&"a app new up".to_owned()),
        "{app_events:?}"
    );
    assert!(
        app_events.contains(&"a app gone down, Ended(Lost)".to_owned()),
        "{app_events:?}"
    );
    assert_eq!(
        app_events.len(),
        3,
        "the ended app is also reported as up: {app_events:?}"
    );
}

#[test]
fn a_newer_instance_or_a_leave_message_ends_the_apps() {
    let mut node = TestNode::new();
    let mut a = peer("a", 11);
    let b = peer("b", 12);
    node.meet(&[&b]);
    node.receive_apps(&a, some_apps(2));
    node.events();
    a.instance += 1;
    node.receive_apps(&a, Apps::default());
    let replaced = |by| format!("a app web down, MemberReplaced {{ instance: Instance({by}) }}");
    assert_eq!(node.app_events(), [replaced(a.instance)]);
    a.instance += 1;
    node.receive_apps(&a, some_apps(2));
    a.instance += 1;
    node.receive_apps(&a, some_apps(2));
    assert_eq!(
        node.app_events(),
        ["a app web up", &replaced(a.instance), "a app web up"]
    );
    let leave = claim("a", a.instance, a.incarnation, Status::Left, "b");
    node.receive(&b, Message::Gossip, &[leave]);
    assert_eq!(node.app_events(), ["a app web down, MemberLeft"]);
    a.instance += 1;
    node.receive_apps(&a, Apps::default());
    assert_eq!(
        node.app_events(),
        Vec::<String>::new(),
        "it was already reported"
    );
}

#[test]
fn a_verdict_ends_the_apps_once() {
    let mut node = super::views::founder();
    let (a, b) = (peer("a", 11), peer("b", 12));
    node.receive_apps(&a, some_apps(2));
    node.receive_apps(&b, some_apps(1));
    node.wait(ms(300));
    node.events();
    let dead = Change::Dead {
        name: name("a"),
        instance: Instance(a.instance),
        removals: 1,
        evidence: evidence(),
    };
    let left = Change::Left {
        name: name("b"),
        instance: Instance(b.instance),
    };
    let leave = claim("b", b.instance, b.incarnation, Status::Left, "a");
    node.receive(&a, Message::Gossip, &[leave]);
    assert_eq!(
        node.app_events(),
        ["b app web down, MemberLeft"],
        "from its leave message"
    );
    node.decide(Cut {
        changes: vec![dead, left],
        ..Cut::default()
    });
    assert_eq!(node.app_events(), ["a app web down, MemberDead"]);
}

#[test]
fn a_cut_that_names_a_member_twice_ends_its_apps_once() {
    let mut node = super::views::founder();
    let a = peer("a", 11);
    node.receive_apps(&a, some_apps(2));
    node.wait(ms(300));
    node.events();
    let dead = Change::Dead {
        name: name("a"),
        instance: Instance(a.instance),
        removals: 1,
        evidence: evidence(),
    };
    let up = Change::Up {
        name: name("a"),
        instance: Instance(a.instance + 1),
        removals: 1,
    };
    node.decide(Cut {
        changes: vec![dead, up],
        ..Cut::default()
    });
    let app_events = node.app_events();
    assert_eq!(app_events.len(), 1, "{app_events:?}");
    assert!(
        app_events[0].starts_with("a app web down, MemberReplaced"),
        "{app_events:?}"
    );
}

#[test]
fn local_apps_end_with_a_removed_instance_and_run_in_the_next() {
    let mut node = super::views::founder();
    node.meet(&[&peer("a", 11)]);
    node.attach("web").expect("it fits");
    node.events();
    let dead = Change::Dead {
        name: name("me"),
        instance: Instance(100),
        removals: 1,
        evidence: evidence(),
    };
    let cut = Cut {
        changes: vec![dead],
        ..Cut::default()
    };
    node.with_replica(|replica, cx| replica.apply_unsigned(cut, cx));
    assert!(node.node.me().instance > Instance(100));
    assert_eq!(
        node.app_events(),
        ["me app web down, MemberDead", "me app web up"]
    );
}

/// Changes an app once per millisecond, and returns how many of the changes were pushed.
fn pushes(node: &mut TestNode, changes: usize) -> usize {
    let mut pushes = 0;
    for _ in 0..changes {
        node.attach("web").expect("it does not run");
        node.end("web", None, Ending::Lost).expect("it runs");
        node.sent();
        node.wait(ms(1));
        pushes += usize::from(!node.sent().is_empty());
    }
    pushes
}

#[test]
fn app_changes_are_pushed_immediately_up_to_a_rate_limit() {
    let mut node = TestNode::new();
    node.meet(&[&peer("a", 11)]);
    node.wait(secs(2));
    node.call(|node, now| node.set_tag("k", "v", now))
        .expect("a tag");
    node.wait(ms(1));
    node.sent();
    let burst = limits::HURRIED_PUSHES as usize;
    assert_eq!(pushes(&mut node, burst), burst, "right after another push");
    let throttled = pushes(&mut node, 200);
    assert!(
        throttled <= 6,
        "{throttled} in 200 ms, with a gossip interval of 50 ms"
    );
    node.wait(secs(1));
    node.sent();
    assert_eq!(pushes(&mut node, 5), 5, "a second later");
}
