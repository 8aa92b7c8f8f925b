//! Users and groups, which the C library resolves as it does for the host's other programs.
//!
//! A lookup may wait for a directory server, so none may run on the event loop.

use std::collections::BTreeMap;
use std::fmt;

use nix::errno::Errno;
use nix::unistd::{Group, Uid, User};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountKind {
    User,
    Group,
}

/// A user or group name that is not numeric, and that the host cannot resolve.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) struct UnknownName {
    kind: AccountKind,
    name: String,
    /// Set if the lookup has failed, so that the name may exist.
    failure: Option<Errno>,
}

impl fmt::Display for UnknownName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, database) = match self.kind {
            AccountKind::User => ("user", "passwd"),
            AccountKind::Group => ("group", "group"),
        };
        let name = &self.name;
        match self.failure {
            None => write!(
                formatter,
                "there is no {kind} {name:?}; correct the name, or use the numeric id"
            ),
            Some(errno) => write!(
                formatter,
                "cannot look up the {kind} {name:?}: {errno}; check `getent {database}`, or use \
                 the numeric id"
            ),
        }
    }
}

impl AccountKind {
    /// Resolves a name or id.
    pub(crate) fn id_of(self, name: &str) -> Result<u32, UnknownName> {
        if let Ok(number) = name.parse() {
            return Ok(number);
        }
        let found = match self {
            AccountKind::User => User::from_name(name).map(|user| Some(user?.uid.as_raw())),
            AccountKind::Group => Group::from_name(name).map(|group| Some(group?.gid.as_raw())),
        };
        let failure = match found {
            Ok(Some(id)) => return Ok(id),
            // getpwnam(3) allows these for a name that does not exist. The first is the result
            // without `/etc/passwd`, as in the image.
            Ok(None) | Err(Errno::ENOENT | Errno::ESRCH) => None,
            Err(errno) => Some(errno),
        };
        Err(UnknownName {
            kind: self,
            name: name.to_owned(),
            failure,
        })
    }

    /// Fails if the name is known not to exist. A failed lookup does not make a setting invalid,
    /// because systemd does not restart an agent whose settings are.
    pub(crate) fn check(self, name: &str) -> Result<(), UnknownName> {
        match self.id_of(name) {
            Err(unknown) if unknown.failure.is_none() => Err(unknown),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// The name of the user with this id.
pub(crate) fn user_name(uid: u32) -> Option<String> {
    Some(User::from_uid(Uid::from_raw(uid)).ok()??.name)
}

/// The last known ids of some names of one kind.
#[derive(Clone, Debug)]
pub(crate) struct KnownIds {
    kind: AccountKind,
    ids: BTreeMap<String, Option<u32>>,
}

impl KnownIds {
    /// Resolves those of the entries that are names. Blocks.
    pub(super) fn new<'a>(
        kind: AccountKind,
        entries: impl IntoIterator<Item = &'a String>,
    ) -> KnownIds {
        let names = entries
            .into_iter()
            .filter(|entry| entry.parse::<u32>().is_err());
        let ids = names.map(|name| (name.clone(), None)).collect();
        KnownIds { kind, ids }.refreshed()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// Resolves the names again. Blocks.
    pub(crate) fn refreshed(mut self) -> KnownIds {
        for (name, id) in &mut self.ids {
            match self.kind.id_of(name) {
                Ok(found) => *id = Some(found),
                Err(UnknownName { failure: None, .. }) => *id = None,
                // An outage of the directory must not lock out the apps.
                Err(UnknownName {
                    failure: Some(_), ..
                }) => {}
            }
        }
        self
    }

    /// Fills in the names that could not be resolved, so that a reload during an outage of the
    /// directory locks nobody out. A name that does not exist has made the settings invalid.
    pub(super) fn inherit(&mut self, earlier: &KnownIds) {
        for (name, id) in &mut self.ids {
            *id = id.or(earlier.get(name));
        }
    }

    /// The id that a name or a number stands for.
    pub(super) fn get(&self, entry: &str) -> Option<u32> {
        entry.parse().ok().or_else(|| *self.ids.get(entry)?)
    }
}
