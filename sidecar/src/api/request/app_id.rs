//! The header `Muster-App-Id`, which ties a request to the attachment of its process.

use hyper::header::{HeaderMap, HeaderName};
use muster_swim::{AppId, Attachment, Instance};

use crate::api::problem::Problem;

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

pub(crate) fn of(headers: &HeaderMap) -> Result<Option<AppId>, Problem> {
    let Some(value) = headers.get(HEADER) else {
        return Ok(None);
    };
    let id = value.to_str().ok().and_then(decode);
    id.map(Some).ok_or_else(|| {
        Problem::invalid(format!(
            "Muster-App-Id must be the value that attaching the app returned, not {value:?}"
        ))
    })
}
