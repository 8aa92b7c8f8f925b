//! The failures and moves that ended earlier holders.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::Token;
use super::message::{ENDINGS, Response, decode};

use crate::features::leases::Failure;

/// How many endings a member remembers.
const KEPT: usize = 8 * ENDINGS;

/// Why a holder gave up its lock; see [`LockView::ending`](crate::LockView::ending).
///
/// ```
/// assert_eq!(muster_swim::LockEnding::Moved.as_str(), "moved");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LockEnding {
    /// It reported that its work had failed.
    Failed(Failure),
    /// An operator moved the lock, or drained its member.
    Moved,
}

impl LockEnding {
    /// The value used in listings and JSON.
    pub fn as_str(&self) -> &'static str {
        match self {
            LockEnding::Failed(failure) => failure.kind.as_str(),
            LockEnding::Moved => "moved",
        }
    }
}

/// The endings that a member has received lately.
#[derive(Debug, Default)]
pub(super) struct Endings(VecDeque<(Token, LockEnding)>);

impl Endings {
    pub(super) fn get(&self, token: Token) -> Option<&LockEnding> {
        let found = self.0.iter().rfind(|(of, _)| *of == token);
        found.map(|(_, ending)| ending)
    }

    /// Keeps the endings of a response, and returns the rest of it.
    pub(super) fn take_from(&mut self, response: Response) -> Option<Response> {
        let Response::Explained { endings, response } = response else {
            return Some(response);
        };
        self.0.extend(endings);
        self.0.drain(..self.0.len().saturating_sub(KEPT));
        decode(&response).filter(|inner| !matches!(inner, Response::Explained { .. }))
    }
}
