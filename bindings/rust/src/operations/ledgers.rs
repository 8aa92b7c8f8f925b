//! Selects one of a member's ledgers.

use std::borrow::Cow;

use crate::http::uri::{percent_encoded, query, target};
use crate::shapes::LeftLedger;

/// Identifies a ledger by its member and name, and optionally by its instance and attachment.
///
/// ```
/// use muster_client::LedgerOf;
///
/// let last = LedgerOf::new("m3", "web");
/// let of_instance = LedgerOf::new("m3", "web").in_life(1_767_322_645_123_456);
/// # let left = muster_client::shapes::LeftLedger::default();
/// let orphaned = LedgerOf::from(&left); // from `Client::left_ledgers`
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerOf<'a> {
    member: Cow<'a, str>,
    name: Cow<'a, str>,
    instance: Option<u64>,
    attachment: Option<u64>,
}

impl<'a> LedgerOf<'a> {
    /// The most recently orphaned ledger with this name or, if there is none, the one that the
    /// member is currently writing.
    pub fn new(member: impl Into<Cow<'a, str>>, name: impl Into<Cow<'a, str>>) -> LedgerOf<'a> {
        LedgerOf {
            member: member.into(),
            name: name.into(),
            instance: None,
            attachment: None,
        }
    }

    /// Selects the ledger of this instance of the member.
    #[must_use]
    pub fn in_life(self, instance: u64) -> LedgerOf<'a> {
        let instance = Some(instance);
        LedgerOf { instance, ..self }
    }

    /// Selects the ledger of this attachment of the app. 0 selects the ledger written without an
    /// app.
    #[must_use]
    pub fn of_attachment(self, attachment: u64) -> LedgerOf<'a> {
        let attachment = Some(attachment);
        LedgerOf { attachment, ..self }
    }

    pub(crate) fn target(&self) -> String {
        let (member, name) = (percent_encoded(&self.member), percent_encoded(&self.name));
        let path = format!("/v1/members/{member}/ledgers/{name}");
        target(&path, &numbers(self.instance, self.attachment))
    }
}

/// Selects exactly this orphaned ledger.
impl<'a> From<&'a LeftLedger> for LedgerOf<'a> {
    fn from(left: &'a LeftLedger) -> LedgerOf<'a> {
        LedgerOf {
            member: Cow::from(&left.member),
            name: Cow::from(&left.name),
            instance: Some(left.instance),
            attachment: Some(left.attachment),
        }
    }
}

/// A query string with the numbers that are present.
pub(crate) fn numbers(instance: Option<u64>, attachment: Option<u64>) -> String {
    let text = |number: Option<u64>| number.map(|number| number.to_string());
    let (instance, attachment) = (text(instance), text(attachment));
    let instance = instance
        .iter()
        .map(|instance| ("instance", instance.as_str()));
    let attachment = attachment.iter().map(|one| ("attachment", one.as_str()));
    query(&instance.chain(attachment).collect::<Vec<_>>())
}
