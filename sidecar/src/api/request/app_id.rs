//! The header `Muster-App-Id`, which ties a request to the attachment of its process.

use hyper::header::{HeaderMap, HeaderName};
use muster_swim::{AppId, Attachment, Instance, Token};

use crate::api::error::ApiError;

pub(crate) const HEADER: HeaderName = HeaderName::from_static("muster-app-id");

pub(crate) fn encode(id: AppId) -> String {
    format!("{}.{}", id.instance.0, id.attachment.0)
}

pub(crate) fn decode(text: &str) -> Option<AppId> {
    let (instance, attachment) = text.split_once('.')?;
    Some(AppId {
        instance: Instance(instance.parse().ok()?),
        attachment: Attachment(attachment.parse().ok()?),
    })
}

/// The app to which a process belongs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OwnApp {
    Attached(AppId),
    /// The endpoint of a lock's holder. It is attached after the holder's command has started, so
    /// that command knows only the token.
    OfHolder(Token),
}

pub(crate) fn of(headers: &HeaderMap) -> Result<Option<OwnApp>, ApiError> {
    let Some(value) = headers.get(HEADER) else {
        return Ok(None);
    };
    let text = value.to_str().unwrap_or_default();
    let id = match text.strip_prefix("lock.") {
        Some(token) => token.parse().ok().map(Token).map(OwnApp::OfHolder),
        None => decode(text).map(OwnApp::Attached),
    };
    id.map(Some).ok_or_else(|| {
        ApiError::invalid(format!(
            "Muster-App-Id must be the value that attaching the app returned, not {value:?}"
        ))
    })
}
