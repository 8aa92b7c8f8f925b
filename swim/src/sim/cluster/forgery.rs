//! False messages from a malicious member that has the cluster key.

use std::net::SocketAddr;

use super::Cluster;
use crate::agreed_state::{View, VoterId};
use crate::base::limits;
use crate::members::{Apps, Incarnation, Instance, Name, Record, RecordFields};
use crate::runtime::MemberInfo;
use crate::sim::process::{Input, Pid};
use crate::wire::forgery::{self, Person};
use crate::wire::{self, ClusterNameHash, Header, LineageHash, Message, Update, ViewHeader};

/// A datagram to forge in the name of the member `by`.
struct Forgery<'a> {
    by: &'a MemberInfo,
    /// The source address.
    from: SocketAddr,
    /// How far the claimed view number is ahead of the recipient's.
    views_ahead: u64,
    message: Message,
    updates: Vec<Update>,
}

impl Cluster {
    /// Sends `at` every kind of false claim that `liar` can make about `victim`, both in its own
    /// name and in the victim's. The members must use plaintext and belong to a history.
    pub fn slander(&mut self, liar: Pid, at: Pid, victim: Pid) {
        let (liar, victim) = (self.node(liar).me(), self.node(victim).me());
        let (speaker, subject) = (person(&liar), person(&victim));
        let mark = self
            .node(at)
            .mark()
            .expect("the recipient belongs to a history");
        let views_ahead = self.dice().number(0..1 << 40) as u64;
        for said in forgery::slander(&speaker, &subject, (mark.lineage, mark.view)) {
            let by = if *said.by == subject { &victim } else { &liar };
            let forgery = Forgery {
                by,
                from: liar.addr,
                views_ahead,
                message: said.message,
                updates: said.updates,
            };
            self.send_forgery(at, &forgery);
        }
    }

    /// Sends `at` gossip from `liar` about a nonexistent member `invented-NUMBER`. Its address is
    /// an unused port on the liar's host.
    pub fn invent(&mut self, liar: Pid, at: Pid, number: u16) {
        let liar = self.node(liar).me();
        let mut record = Record {
            name: Name::new(&format!("invented-{number}")).expect("a valid name"),
            addr: liar.addr,
            instance: Instance(liar.instance.0 + u64::from(number)),
            incarnation: Incarnation(0),
            tags: liar.tags.clone(),
            fields: RecordFields::default(),
            voter: VoterId(1 + u64::from(number)),
            returns: 0,
            apps: Apps::default(),
        };
        record.addr.set_port(1 + number);
        let forgery = Forgery {
            by: &liar,
            from: liar.addr,
            views_ahead: 0,
            message: Message::Gossip,
            updates: vec![Update::Record(record)],
        };
        self.send_forgery(at, &forgery);
    }

    fn send_forgery(&mut self, at: Pid, forgery: &Forgery<'_>) {
        let mark = self
            .node(at)
            .mark()
            .expect("the recipient belongs to a history");
        let header = Header {
            cluster: ClusterNameHash::of(&self.launched(at).cluster),
            from: forgery.by.name.as_str(),
            instance: forgery.by.instance,
            incarnation: forgery.by.incarnation,
            digest: self.node(at).digest().to_le_bytes(),
            view_header: ViewHeader {
                lineage: LineageHash::of(mark.lineage),
                view: View(mark.view.0 + forgery.views_ahead),
                quorum_age: 0,
            },
        };
        let mut bytes = Vec::new();
        wire::encode_head(&header, &forgery.message, &mut bytes);
        for update in &forgery.updates {
            wire::encode_update(update, &mut bytes);
        }
        assert!(bytes.len() <= limits::DATAGRAM_BYTES);
        let from = forgery.from;
        self.apply(at, Input::Datagram { from, bytes });
    }
}

fn person(of: &MemberInfo) -> Person {
    Person {
        name: of.name.clone(),
        instance: of.instance,
        incarnation: of.incarnation,
    }
}
