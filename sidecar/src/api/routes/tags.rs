//! The routes for this member's tags.

use hyper::{Response, StatusCode};
use muster_client::shapes::{Tag, TagList};

use super::handler::{Handler, Result, json};
use crate::agent::Command;
use crate::api::body::ResponseBody;

impl Handler {
    pub(super) fn tags(&self) -> Result<Response<ResponseBody>> {
        let (state, mut list) = (self.handle.tags(), TagList::default());
        for (key, value) in state.published.iter() {
            let is_configured = state.configured.value(key) == Some(value);
            let mut tag = Tag::default();
            (tag.key, tag.value) = (key.into(), value.into());
            tag.source = if is_configured { "settings" } else { "api" }.into();
            list.tags.push(tag);
        }
        json(StatusCode::OK, &list)
    }

    pub(super) async fn change_tag(&self, command: Command) -> Result<Response<ResponseBody>> {
        self.command(command).await?;
        let response = self.published();
        self.handle.tags_stored().await;
        Ok(response)
    }
}
