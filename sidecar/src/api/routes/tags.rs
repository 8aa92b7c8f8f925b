//! The routes for this member's tags.

use hyper::header::HeaderMap;
use hyper::{Response, StatusCode};
use muster_client::shapes::{Tag, TagChanges, TagList};
use muster_swim::limits;

use super::handler::{Handler, RequestBody, Result, json};
use crate::access::RightKind;
use crate::api::body::ResponseBody;
use crate::api::listener::Caller;

/// Room to remove one full set of tags and to set another, with every character escaped.
const CHANGES_BYTES: usize = 16 * limits::TAGS_BYTES;

impl Handler {
    pub(super) fn tags(&self) -> Result<Response<ResponseBody>> {
        let (state, mut list) = (self.features.tags.current(), TagList::default());
        for (key, value) in state.published.iter() {
            let is_configured = state.configured.value(key) == Some(value);
            let mut tag = Tag::default();
            (tag.key, tag.value) = (key.into(), value.into());
            tag.source = if is_configured { "settings" } else { "api" }.into();
            list.tags.push(tag);
        }
        json(StatusCode::OK, &list)
    }

    pub(super) async fn set_tag(
        &self,
        key: String,
        value: String,
    ) -> Result<Response<ResponseBody>> {
        let mut changes = TagChanges::default();
        changes.set.insert(key, value);
        self.apply_tags(changes).await
    }

    pub(super) async fn remove_tag(&self, key: String) -> Result<Response<ResponseBody>> {
        let mut changes = TagChanges::default();
        changes.remove.push(key);
        self.apply_tags(changes).await
    }

    pub(super) async fn change_tags<B: RequestBody>(
        &self,
        caller: &Caller,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let example = r#"{"set":{"role":"db"},"remove":["old"]}"#;
        let changes: TagChanges = self.document(headers, body, CHANGES_BYTES, example).await?;
        for key in changes.set.keys().chain(&changes.remove) {
            self.require_right(caller, RightKind::Tag, key).await?;
        }
        self.apply_tags(changes).await
    }

    async fn apply_tags(&self, changes: TagChanges) -> Result<Response<ResponseBody>> {
        self.features.tags.change(changes).await?;
        Ok(self.published())
    }
}
