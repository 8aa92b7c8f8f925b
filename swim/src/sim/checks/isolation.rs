//! The `closed` property: a process without a cluster's key and the members of that cluster never
//! learn of each other.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use super::{Findings, Property, Violation};
use crate::base::Time;
use crate::members::{Instance, Name};
use crate::node::{KeyChange, Node};
use crate::runtime::Event;
use crate::sim::process::{Launch, Pid};
use crate::wire::encryption::{KeyId, Plaintext};

/// A credential that lets two processes communicate: a cluster name, together with a key or with
/// permission to use plaintext.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Credential {
    cluster: Name,
    /// `None` means plaintext.
    key: Option<KeyId>,
}

/// Groups of processes that may know of each other.
///
/// Gossip is transitive, so a group contains all processes that are connected through credentials
/// that they have ever shared. Only keys given at startup or by an operator count. A keyring
/// received from another process does not, because an intruder that got in without a key would
/// receive it too.
#[derive(Debug, Default)]
pub(in crate::sim) struct KeyGroups {
    /// The group of each credential.
    credentials: BTreeMap<Credential, usize>,
    /// One credential of each process. All its credentials are in the same group.
    credential_of: BTreeMap<Pid, Credential>,
    /// The processes that have run as each instance. Normally there is one.
    instances: HashMap<(Name, Instance), Vec<Pid>>,
    /// Whether there is more than one group.
    several: bool,
}

impl KeyGroups {
    /// Records the credentials of a new process.
    pub(in crate::sim) fn on_launch(&mut self, pid: Pid, launch: &Launch) {
        self.merge(credentials_of(launch).collect());
        self.credential_of.extend(
            credentials_of(launch)
                .next()
                .map(|credential| (pid, credential)),
        );
    }

    /// Records keys that an operator gave to a running process.
    pub(in crate::sim) fn on_keys(&mut self, pid: Pid, launch: &Launch) {
        let own = self.credential_of.get(&pid).cloned();
        self.merge(own.into_iter().chain(credentials_of(launch)).collect());
    }

    /// Records a cluster-wide key change that an operator requested at a process.
    pub(in crate::sim) fn on_change(&mut self, pid: Pid, change: &KeyChange) {
        let own = self.credential_of.get(&pid).cloned();
        match change {
            KeyChange::Add(key) => {
                let added = own.clone().map(|own| Credential {
                    key: Some(key.id()),
                    ..own
                });
                self.merge(own.into_iter().chain(added).collect());
            }
            KeyChange::Look
            | KeyChange::Spread(_)
            | KeyChange::Use(_)
            | KeyChange::Remove { .. } => {}
        }
    }

    /// Merges the groups of these credentials.
    fn merge(&mut self, of_one: Vec<Credential>) {
        let fresh = self.credentials.len();
        let known = of_one
            .iter()
            .filter_map(|credential| self.credentials.get(credential).copied());
        let joined: Vec<usize> = known.collect();
        let first = joined.iter().copied().min().unwrap_or(fresh);
        for group in self.credentials.values_mut() {
            if joined.contains(group) {
                *group = first;
            }
        }
        self.credentials
            .extend(of_one.into_iter().map(|credential| (credential, first)));
        let mut key_groups = self.credentials.values();
        let one = key_groups.next();
        self.several = key_groups.any(|group| Some(group) != one);
    }

    /// Records that a process now runs as this instance.
    pub(in crate::sim) fn on_instance(&mut self, pid: Pid, name: &Name, instance: Instance) {
        let ran_as = self.instances.entry((name.clone(), instance));
        ran_as.or_default().push(pid);
    }

    /// Checks that an event is about a member of the process's own group.
    pub(in crate::sim) fn on_event(
        &self,
        (pid, launch): (Pid, &Launch),
        event: &Event,
        now: Time,
        found: &mut Findings,
    ) {
        let member = &event.member;
        // A node's own new instance is only recorded at the end of the step.
        if member.is_self || !self.is_checked(launch) {
            return;
        }
        if !self.includes(pid, &member.name, member.instance) {
            report(
                launch,
                now,
                format!("emitted an event about an outsider: {event:?}"),
                found,
            );
        }
    }

    /// Checks every member in a node's table and view.
    pub(in crate::sim) fn check(
        &self,
        (pid, launch): (Pid, &Launch),
        node: &Node,
        now: Time,
        found: &mut Findings,
    ) {
        if !self.is_checked(launch) {
            return;
        }
        let outside = |name: &Name, instance| !self.includes(pid, name, instance);
        let members = node.members();
        for member in members.filter(|member| outside(&member.name, member.instance)) {
            report(
                launch,
                now,
                format!("has an outsider in its table: {member:?}"),
                found,
            );
        }
        let entries = node.standings();
        for held in entries.filter(|held| outside(&held.name, held.instance)) {
            let text = format!("has an outsider in its view: {held:?}");
            report(launch, now, text, found);
        }
    }

    /// With a single group, only processes that require encryption are checked: they must never
    /// learn of an instance that did not exist.
    fn is_checked(&self, launch: &Launch) -> bool {
        self.several || launch.keys.is_some() && launch.plaintext == Plaintext::Refuse
    }

    /// Whether an instance has ever run in the same group as `pid`.
    fn includes(&self, pid: Pid, name: &Name, instance: Instance) -> bool {
        let group = |pid| {
            self.credential_of
                .get(pid)
                .and_then(|own| self.credentials.get(own))
        };
        let ran_as = self.instances.get(&(name.clone(), instance));
        ran_as.is_some_and(|pids| pids.iter().any(|of| group(of) == group(&pid)))
    }
}

/// The credentials of a process, including expired keys.
fn credentials_of(launch: &Launch) -> impl Iterator<Item = Credential> + '_ {
    let keys = launch.keys.iter().flat_map(|ring| ring.infos());
    let keys = keys.map(|info| Some(info.id));
    let takes_plaintext = match launch.plaintext {
        Plaintext::Refuse => launch.keys.is_none(),
        Plaintext::Accept | Plaintext::Send => true,
    };
    let credentials = keys.chain(takes_plaintext.then_some(None));
    credentials.map(|key| Credential {
        cluster: launch.cluster.clone(),
        key,
    })
}

fn report(launch: &Launch, at: Time, text: String, found: &mut Findings) {
    found.push(Violation {
        property: Property::Closed,
        at,
        process: launch.name.to_string(),
        text,
    });
}
