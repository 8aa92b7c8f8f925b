//! Access control for the local API, based on the peer credentials of a connection.

mod accounts;
mod current;
mod rights;

use std::fmt;
use std::fs;
use std::io;
use std::os::fd::AsFd;

use ipnet::IpNet;
use nix::sys::socket::{getsockopt, sockopt};
use strum::IntoStaticStr;

pub(crate) use self::accounts::UnknownName;
pub(crate) use self::accounts::{AccountKind, KnownIds, user_name};
pub(crate) use self::current::CurrentRules;
pub(crate) use self::rights::{CONSUL_HTTP, Grant, Requester, RightKind, Rights};
use crate::proc_status::StatusFile;

/// The access rules of the local socket.
///
/// Every client needs permission to open the socket file. Write access is granted to root, the
/// agent's user, and the `allow_*` lists. Read access is granted to clients with write access and
/// to the `read_*` lists, or to everyone if both `read_*` lists are empty. The settings `app_users`
/// and `app_groups` add a class between the two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Access {
    /// The permission bits of the socket file, such as `0o660`.
    pub(crate) mode: u32,
    /// The group of the socket file, by name or id. `None` keeps the default group of new files.
    pub(crate) group: Option<String>,
    /// The users with read access, by name or id.
    pub(crate) read_users: Vec<String>,
    /// The groups with read access, by name or id.
    pub(crate) read_groups: Vec<String>,
    /// The users with write access, in addition to root and the agent's user, by name or id.
    pub(crate) allow_users: Vec<String>,
    /// The groups with write access, by name or id.
    pub(crate) allow_groups: Vec<String>,
}

impl Default for Access {
    fn default() -> Access {
        Access {
            mode: 0o660,
            group: None,
            read_users: Vec::new(),
            read_groups: Vec::new(),
            allow_users: Vec::new(),
            allow_groups: Vec::new(),
        }
    }
}

impl Access {
    /// Checks that all names exist, so that a typo is reported at startup.
    pub(crate) fn check(&self) -> Result<(), UnknownName> {
        self.allow_users
            .iter()
            .chain(&self.read_users)
            .try_for_each(|user| AccountKind::User.id_of(user).map(drop))?;
        self.allow_groups
            .iter()
            .chain(&self.read_groups)
            .chain(&self.group)
            .try_for_each(|group| AccountKind::Group.id_of(group).map(drop))
    }
}

/// What a client may do. Each class includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Class {
    Read,
    /// Locks, shards, apps, services, calls and ledgers.
    App,
    /// Also what administers the agent or the cluster, or takes something from another program.
    Admin,
}

impl Class {
    /// The name in the API.
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The settings that grant access to any listener.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lists {
    pub(crate) access: Access,
    pub(crate) app_users: Vec<String>,
    pub(crate) app_groups: Vec<String>,
    pub(crate) rights: Rights,
    pub(crate) http_hosts: Vec<String>,
    pub(crate) consul_write_from: Vec<IpNet>,
}

/// Who may do what.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) lists: Lists,
    /// The ids of the users and the groups that the lists name. No request waits for a lookup.
    user_ids: KnownIds,
    group_ids: KnownIds,
}

impl From<Access> for Rules {
    fn from(access: Access) -> Rules {
        Rules::new(Lists {
            access,
            ..Lists::default()
        })
    }
}

impl Rules {
    /// Resolves the names in the lists. Blocks.
    pub(crate) fn new(lists: Lists) -> Rules {
        let access = &lists.access;
        let users = [&access.read_users, &lists.app_users, &access.allow_users];
        let groups = [&access.read_groups, &lists.app_groups, &access.allow_groups];
        let users = users.into_iter().flatten();
        let groups = groups.into_iter().flatten();
        Rules {
            user_ids: KnownIds::new(AccountKind::User, users),
            group_ids: KnownIds::new(AccountKind::Group, groups),
            lists,
        }
    }

    /// Whether a user or a group is given by name, so that its ID can change.
    pub(crate) fn has_names(&self) -> bool {
        !(self.user_ids.is_empty() && self.group_ids.is_empty()) || self.lists.rights.has_names()
    }

    /// Resolves the names again. Blocks.
    pub(crate) fn refreshed(mut self) -> Rules {
        self.lists.rights = self.lists.rights.refreshed();
        Rules {
            lists: self.lists,
            user_ids: self.user_ids.refreshed(),
            group_ids: self.group_ids.refreshed(),
        }
    }

    /// Keeps the last ID of each name whose lookup has failed.
    fn inherit_ids(&mut self, earlier: &Rules) {
        self.user_ids.inherit(&earlier.user_ids);
        self.group_ids.inherit(&earlier.group_ids);
        self.lists.rights.inherit_ids(&earlier.lists.rights);
    }

    /// Whether opening the socket is not enough for read access.
    pub(crate) fn restricts_reading(&self) -> bool {
        let access = &self.lists.access;
        !(access.read_users.is_empty() && access.read_groups.is_empty())
    }

    /// Whether the peer is in this class or a higher one.
    pub(crate) fn grants(&self, peer: &Peer, class: Class) -> bool {
        let access = &self.lists.access;
        match class {
            Class::Read => {
                !self.restricts_reading()
                    || self.grants(peer, Class::App)
                    || self.is_among(peer, &access.read_users, &access.read_groups)
            }
            Class::App => {
                self.grants(peer, Class::Admin)
                    || self.is_among(peer, &self.lists.app_users, &self.lists.app_groups)
            }
            Class::Admin => {
                peer.is_always_admin()
                    || self.is_among(peer, &access.allow_users, &access.allow_groups)
            }
        }
    }

    /// Whether the peer is one of these users or in one of these groups.
    fn is_among(&self, peer: &Peer, users: &[String], groups: &[String]) -> bool {
        let (user_ids, group_ids) = (&self.user_ids, &self.group_ids);
        users
            .iter()
            .any(|user| user_ids.get(user) == Some(peer.uid))
            || groups
                .iter()
                .filter_map(|group| group_ids.get(group))
                .any(|group| peer.is_in_group(group))
    }
}

/// The credentials of a client process at the time it connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Peer {
    /// 0 if the process is in another PID namespace.
    pub(crate) pid: i32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    /// Its supplementary groups.
    pub(crate) groups: Vec<u32>,
}

impl Peer {
    /// Reads `SO_PEERCRED`. This uses `nix`, because `rustix` assumes a non-zero pid and fails for
    /// a peer in another container.
    pub(crate) fn of(socket: &impl AsFd) -> io::Result<Peer> {
        let credentials = getsockopt(&socket.as_fd(), sockopt::PeerCredentials)?;
        let mut peer = Peer {
            pid: credentials.pid(),
            uid: credentials.uid(),
            gid: credentials.gid(),
            groups: Vec::new(),
        };
        peer.groups = muster_peer::groups(socket)
            .ok()
            .or_else(|| peer.groups_in_proc())
            .unwrap_or_default();
        Ok(peer)
    }

    /// The supplementary groups according to `/proc`, for kernels without `SO_PEERGROUPS`.
    ///
    /// Since it connected, the process may have changed its credentials, or exited and left its ID
    /// to another process. The groups therefore count only if user and group are still the same.
    fn groups_in_proc(&self) -> Option<Vec<u32>> {
        let mut file = StatusFile::open(u32::try_from(self.pid).ok()?).ok()?;
        let status = file.read().ok()?;
        (status.uid == self.uid && status.gid == self.gid).then_some(status.groups)
    }

    /// Whether it is root or the agent's user, whose access no setting restricts.
    pub(crate) fn is_always_admin(&self) -> bool {
        [0, rustix::process::geteuid().as_raw()].contains(&self.uid)
    }

    fn is_in_group(&self, gid: u32) -> bool {
        self.gid == gid || self.groups.contains(&gid)
    }

    /// The process name, if the process is still running and visible from here.
    pub(crate) fn command(&self) -> Option<String> {
        let name = fs::read_to_string(format!("/proc/{}/comm", self.pid)).ok()?;
        (self.pid > 0).then(|| name.trim_end().to_owned())
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "user {}, group {}", self.uid, self.gid)?;
        match self.command() {
            Some(command) => write!(formatter, ", process {} ({command:?})", self.pid),
            None if self.pid > 0 => write!(formatter, ", process {}", self.pid),
            None => formatter.write_str(", a process in another PID namespace"),
        }
    }
}

#[cfg(test)]
mod tests;
