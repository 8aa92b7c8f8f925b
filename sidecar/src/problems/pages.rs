//! Splits the coordinator's problems into pages that fit into a message. The newest critical ones
//! come first, so that a truncated list never lacks a new failure.

use std::cmp::Reverse;

use muster_client::shapes::OpenProblem;
use serde::{Deserialize, Serialize};

/// The position of a problem in that order. It stays valid while others begin and end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rank {
    is_warning: bool,
    since: Reverse<Option<String>>,
    id: String,
    /// An app can be in a crash loop on several members.
    member: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ProblemPage {
    pub(crate) problems: Vec<OpenProblem>,
    /// Where the next page starts, if there is one.
    pub(crate) next: Option<Rank>,
}

#[derive(Debug)]
pub(crate) struct Pages(Vec<OpenProblem>);

fn rank(problem: &OpenProblem) -> Rank {
    Rank {
        is_warning: problem.severity != "critical",
        since: Reverse(problem.since.clone()),
        id: problem.id.clone(),
        member: problem.members.first().cloned(),
    }
}

/// The bytes that a problem takes in a JSON array.
fn encoded_size(problem: &OpenProblem) -> usize {
    serde_json::to_vec(problem).map_or(0, |json| json.len() + 1)
}

impl Pages {
    pub(crate) fn new(mut problems: Vec<OpenProblem>) -> Pages {
        problems.sort_by_cached_key(rank);
        Pages(problems)
    }

    /// As many problems as fit into `room` bytes.
    pub(crate) fn page(&self, from: Option<&Rank>, room: usize) -> ProblemPage {
        let rest = &self.0[self.0.partition_point(|of| Some(&rank(of)) < from)..];
        let mut bytes = 0;
        let fitting = rest.iter().take_while(|of| {
            bytes += encoded_size(of);
            bytes <= room
        });
        let problems: Vec<OpenProblem> = fitting.cloned().collect();
        let next = rest.get(problems.len()).map(rank);
        ProblemPage { problems, next }
    }
}
