//! A member without a node or a network, for the unit tests of a feature.

use std::collections::BTreeMap;

use super::FeatureContext;
use crate::agreement::{PersistentState, Replica};
use crate::base::{Config, Lifecycle, Time};
use crate::members::{Instance, Name, Record, Statement, Status, Table};
use crate::runtime::{Local, Shared, Topic};

pub(crate) struct Fixture {
    shared: Shared,
    me: Record,
    members: Table,
    replica: Replica,
}

impl Fixture {
    pub(crate) fn new(name: Name, instance: Instance) -> Fixture {
        let memory = PersistentState::never_votes();
        let me = Record {
            name: name.clone(),
            addr: "10.0.0.1:7946".parse().expect("an address"),
            instance,
            incarnation: Default::default(),
            tags: Default::default(),
            fields: Default::default(),
            voter: memory.id(),
            returns: 0,
            apps: Default::default(),
        };
        let (record, status) = (me.clone().into(), Status::Alive);
        Fixture {
            shared: Shared::new(Config::lan().into(), name, &1.into(), Time::ZERO),
            members: Table::new(Statement { record, status }, 3, Time::ZERO),
            me,
            replica: Replica::new(&memory, Time::ZERO),
        }
    }

    pub(crate) fn at<T>(&mut self, now: Time, act: impl FnOnce(&mut FeatureContext<'_>) -> T) -> T {
        let local = Local {
            lifecycle: Lifecycle::Member,
            health: Default::default(),
            is_isolated: false,
            is_unaddressed: false,
            socket: [true; 2],
        };
        self.shared.now = now;
        let node = self
            .shared
            .context((&self.me, &self.members), &self.replica, local);
        act(&mut FeatureContext::new(
            node,
            Topic("test"),
            &mut BTreeMap::new(),
        ))
    }
}
