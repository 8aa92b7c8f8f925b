//! The setting `app_rights`: which names the clients of the class `App` may use.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use strum::{EnumString, IntoStaticStr, VariantNames};

use super::Peer;
use super::accounts::{AccountKind, KnownIds};

/// The subject that stands for writes through Consul's API.
pub(crate) const CONSUL_HTTP: &str = "consul-http";

/// The tag that places voters and copies. A wildcard does not cover it.
const ZONE: &str = "zone";

/// What kind of name a right is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum RightKind {
    Lock,
    Shard,
    Service,
    Ledger,
    Call,
    Answer,
    Tag,
}

/// Who uses a name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Requester<'a> {
    Local(&'a Peer),
    ConsulHttp,
}

/// All entries of the setting.
#[derive(Clone, Debug)]
pub(crate) struct Rights {
    grants: Vec<Grant>,
    user_ids: KnownIds,
    group_ids: KnownIds,
}

/// One entry, such as `@web service:web lock:web-*`.
#[derive(Clone, Debug)]
pub(crate) struct Grant {
    subject: Subject,
    rights: Vec<Right>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Subject {
    User(String),
    Group(String),
    ConsulHttp,
}

/// A kind and a name, which may end with `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Right {
    kind: RightKind,
    name: String,
}

impl RightKind {
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Default for Rights {
    fn default() -> Rights {
        Rights::new(Vec::new())
    }
}

impl Rights {
    /// Resolves the names of the subjects. Blocks.
    pub(crate) fn new(grants: Vec<Grant>) -> Rights {
        let (mut users, mut groups) = (Vec::new(), Vec::new());
        for grant in &grants {
            match &grant.subject {
                Subject::User(name) => users.push(name),
                Subject::Group(name) => groups.push(name),
                Subject::ConsulHttp => {}
            }
        }
        Rights {
            user_ids: KnownIds::new(AccountKind::User, users),
            group_ids: KnownIds::new(AccountKind::Group, groups),
            grants,
        }
    }

    /// Whether the setting has any entry. Otherwise no name is restricted.
    pub(crate) fn is_set(&self) -> bool {
        !self.grants.is_empty()
    }

    /// Whether a subject is given by name, so that its ID can change.
    pub(crate) fn has_names(&self) -> bool {
        !(self.user_ids.is_empty() && self.group_ids.is_empty())
    }

    /// Resolves the names again. Blocks.
    pub(crate) fn refreshed(self) -> Rights {
        Rights {
            grants: self.grants,
            user_ids: self.user_ids.refreshed(),
            group_ids: self.group_ids.refreshed(),
        }
    }

    pub(super) fn inherit_ids(&mut self, earlier: &Rights) {
        self.user_ids.inherit(&earlier.user_ids);
        self.group_ids.inherit(&earlier.group_ids);
    }

    pub(crate) fn allows(&self, requester: Requester<'_>, kind: RightKind, name: &str) -> bool {
        let mut granted = self.granted_to(requester);
        !self.is_set() || granted.any(|right| right.covers(kind, name))
    }

    /// Whether the requester may use every name of this kind.
    pub(crate) fn allows_all(&self, requester: Requester<'_>, kind: RightKind) -> bool {
        self.allows(requester, kind, "")
    }

    /// The rights of each subject, from all of its entries.
    pub(crate) fn by_subject(&self) -> BTreeMap<String, Vec<String>> {
        let mut subjects: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for grant in &self.grants {
            let rights = subjects.entry(grant.subject.to_string()).or_default();
            for right in grant.rights.iter().map(Right::to_string) {
                if !rights.contains(&right) {
                    rights.push(right);
                }
            }
        }
        subjects
    }

    fn granted_to(&self, requester: Requester<'_>) -> impl Iterator<Item = &Right> {
        let applies = move |grant: &&Grant| match (&grant.subject, requester) {
            (Subject::User(user), Requester::Local(peer)) => {
                self.user_ids.get(user) == Some(peer.uid)
            }
            (Subject::Group(group), Requester::Local(peer)) => self
                .group_ids
                .get(group)
                .is_some_and(|gid| peer.is_in_group(gid)),
            (Subject::ConsulHttp, Requester::ConsulHttp) => true,
            (Subject::ConsulHttp, Requester::Local(_))
            | (Subject::User(_) | Subject::Group(_), Requester::ConsulHttp) => false,
        };
        self.grants
            .iter()
            .filter(applies)
            .flat_map(|grant| &grant.rights)
    }
}

impl Right {
    fn covers(&self, kind: RightKind, name: &str) -> bool {
        self.kind == kind
            && match self.name.strip_suffix('*') {
                Some(_) if (kind, name) == (RightKind::Tag, ZONE) => false,
                Some(prefix) => name.starts_with(prefix),
                None => self.name == name,
            }
    }
}

/// Looks up the subject, so it blocks. The error says what is wrong with the entry.
impl FromStr for Grant {
    type Err = String;

    fn from_str(entry: &str) -> Result<Grant, String> {
        let mut words = entry.split_whitespace();
        let subject = words.next().unwrap_or_default();
        if subject.is_empty() || subject.contains(':') {
            return Err(
                "it must begin with a user, an @group or consul-http, followed by all of \
                        its rights with spaces between them"
                    .to_owned(),
            );
        }
        let rights: Vec<Right> = words.map(str::parse).collect::<Result<_, _>>()?;
        if rights.is_empty() {
            return Err("it grants nothing; add a right such as lock:db".to_owned());
        }
        let subject: Subject = subject.parse()?;
        let is_not_service = |right: &&Right| right.kind != RightKind::Service;
        if let (Subject::ConsulHttp, Some(right)) = (&subject, rights.iter().find(is_not_service)) {
            return Err(format!("Consul's API writes only services; remove {right}"));
        }
        Ok(Grant { subject, rights })
    }
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(word: &str) -> Result<Subject, String> {
        let (kind, name, subject) = match word.strip_prefix('@') {
            None if word == CONSUL_HTTP => return Ok(Subject::ConsulHttp),
            None => (AccountKind::User, word, Subject::User(word.to_owned())),
            Some(group) => (AccountKind::Group, group, Subject::Group(group.to_owned())),
        };
        kind.check(name).map_err(|unknown| unknown.to_string())?;
        Ok(subject)
    }
}

impl FromStr for Right {
    type Err = String;

    fn from_str(word: &str) -> Result<Right, String> {
        let (kind, name) = word.split_once(':').unwrap_or((word, ""));
        let Ok(kind) = kind.parse() else {
            let kinds = RightKind::VARIANTS.join(", ");
            return Err(format!(
                "{word:?} is not a right; write KIND:NAME, with one of {kinds}"
            ));
        };
        let advice = if name.is_empty() {
            "has no name; add one after a colon, or * for all"
        } else if name.contains(',') || name.ends_with(';') {
            "contains a comma or ends with a semicolon; separate rights with spaces"
        } else if name.strip_suffix('*').unwrap_or(name).contains('*') {
            "has a * before its end; only a prefix can be matched"
        } else {
            let name = name.to_owned();
            return Ok(Right { kind, name });
        };
        Err(format!("{word:?} {advice}"))
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::User(name) => formatter.write_str(name),
            Subject::Group(name) => write!(formatter, "@{name}"),
            Subject::ConsulHttp => formatter.write_str(CONSUL_HTTP),
        }
    }
}

impl fmt::Display for Right {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.kind.as_str(), self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::RightKind::{Lock, Service, Tag};
    use super::*;

    fn rights(entries: &[&str]) -> Rights {
        Rights::new(entries.iter().map(|entry| entry.parse().unwrap()).collect())
    }

    #[test]
    fn a_name_is_allowed_by_an_entry_of_the_user_or_of_any_of_its_groups() {
        let rights = rights(&[
            "root lock:root",
            " 7\tlock:db  lock:a:b ",
            "@8 lock:web-* tag:*",
            "@9 tag:z*",
            "10 tag:zone",
            "consul-http service:legacy",
        ]);
        for ((uid, gid, other_group), kind, name, is_allowed) in [
            ((0, 1, 1), Lock, "root", true),
            ((7, 1, 1), Lock, "db", true),
            ((7, 1, 1), Lock, "a:b", true),
            ((7, 1, 1), Lock, "db2", false),
            ((7, 1, 1), Service, "db", false),
            ((1, 7, 7), Lock, "db", false),
            ((8, 1, 1), Lock, "web-1", false),
            ((1, 8, 1), Lock, "web-1", true),
            ((1, 1, 8), Lock, "web-", true),
            ((1, 8, 1), Lock, "web", false),
            ((1, 8, 9), Tag, "zones", true),
            ((1, 8, 9), Tag, "zone", false),
            ((10, 1, 1), Tag, "zone", true),
            ((7, 8, 9), Service, "legacy", false),
        ] {
            let peer = Peer {
                pid: 0,
                uid,
                gid,
                groups: vec![other_group],
            };
            let allows = rights.allows(Requester::Local(&peer), kind, name);
            assert_eq!(allows, is_allowed, "{peer:?} {kind:?} {name}");
        }
        assert!(rights.allows(Requester::ConsulHttp, Service, "legacy"));
        assert!(!rights.allows_all(Requester::ConsulHttp, Service));
        assert!(Rights::default().allows_all(Requester::ConsulHttp, Service));
    }

    #[test]
    fn the_error_of_a_malformed_entry_names_its_fault() {
        for (entry, expected) in [
            ("", "must begin with a user"),
            ("lock:db", "must begin with a user"),
            ("7: lock:db", "must begin with a user"),
            ("7", "grants nothing"),
            ("7 locks:db", "\"locks:db\" is not a right"),
            ("7 *", "\"*\" is not a right"),
            ("7 lock", "\"lock\" has no name"),
            ("7 lock: db", "\"lock:\" has no name"),
            ("7 lock:db, service:db", "\"lock:db,\" contains a comma"),
            ("7 lock:db; service:db", "ends with a semicolon"),
            ("7 lock:*-db", "only a prefix"),
            ("no-such-user lock:db", "no user \"no-such-user\""),
            ("@no-such-group lock:db", "no group \"no-such-group\""),
            ("consul-http lock:db", "remove lock:db"),
        ] {
            let error = entry.parse::<Grant>().unwrap_err();
            assert!(error.contains(expected), "{entry}: {error}");
        }
    }
}
