//! The fields of the API responses that the tests use.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

/// One member, as one agent sees it.
#[derive(Clone, Debug, Deserialize)]
pub struct MemberView {
    /// Its name.
    pub name: String,
    /// `ip:port` that it advertises.
    pub addr: String,
    /// The id of its current instance.
    pub instance: u64,
    /// `alive`, `suspect`, `degraded`, `unreachable`, `left` or `dead`.
    pub state: String,
    /// The verdict on this instance: `up`, `dead` or `left`, if there is one yet.
    pub verdict: Option<String>,
    /// The view in which the verdict was committed.
    pub view: u64,
    /// Whether it votes.
    pub voter: bool,
    /// Whether this is the agent that responded.
    #[serde(rename = "self")]
    pub is_self: bool,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}

/// The response to `GET /v1/members`.
#[derive(Clone, Debug, Deserialize)]
pub struct View {
    /// The number of the agent's latest view.
    pub view: u64,
    /// The coordinator's term in that view.
    pub epoch: u64,
    /// The members, sorted by name.
    pub members: Vec<MemberView>,
}

/// The part of a member list that consensus has committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agreed {
    /// The number of the view.
    pub view: u64,
    /// The coordinator's term.
    pub epoch: u64,
    /// The instance of each member, and the view in which it was admitted.
    pub up: BTreeMap<String, (u64, u64)>,
}

/// The response to `GET /v1/coordinator`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct CoordinatorView {
    /// The coordinator's name.
    pub name: String,
    /// Its term.
    pub epoch: u64,
    /// Whether this is the agent that responded.
    #[serde(rename = "self")]
    pub is_self: bool,
}

impl View {
    /// The member of that name, if it is known.
    pub fn member(&self, name: &str) -> Option<&MemberView> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The state of a member, or `unknown`.
    pub fn state(&self, name: &str) -> &str {
        self.member(name).map_or("unknown", |member| &member.state)
    }

    /// The verdict on a member's current instance, or `none`.
    pub fn verdict(&self, name: &str) -> &str {
        let verdict = self
            .member(name)
            .and_then(|member| member.verdict.as_deref());
        verdict.unwrap_or("none")
    }

    /// Extracts the committed part.
    pub fn agreed(&self) -> Agreed {
        let up = self.members.iter();
        let up = up.filter(|member| member.verdict.as_deref() == Some("up"));
        Agreed {
            view: self.view,
            epoch: self.epoch,
            up: up
                .map(|member| (member.name.clone(), (member.instance, member.view)))
                .collect(),
        }
    }
}

/// `view 7, epoch 2: 30 alive, 2 left (n3 n4)`: counts by state, with names unless alive.
impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "view {}, epoch {}: ", self.view, self.epoch)?;
        let mut states: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for member in &self.members {
            let state = match (&*member.state, member.verdict.as_deref()) {
                ("alive", Some("up")) => "alive",
                ("alive", _) => "alive but not agreed",
                (state, _) => state,
            };
            states.entry(state).or_default().push(&member.name);
        }
        if states.is_empty() {
            return write!(f, "no members");
        }
        let mut separator = "";
        for (state, names) in states {
            if state == "alive" {
                write!(f, "{separator}{} alive", names.len())?;
            } else {
                write!(
                    f,
                    "{separator}{} {state} ({})",
                    names.len(),
                    names.join(" ")
                )?;
            }
            separator = ", ";
        }
        Ok(())
    }
}
