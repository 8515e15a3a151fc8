//! `/v3/admin/muster/events/recent`: the latest events.

use super::api::{Call, bounded};
use super::viewer::Viewer;
use crate::log::MAX_RECENT;
use muster_protocols::http::{HttpResult, reply};
use serde_json::json;

pub(super) fn list(call: &Call<'_>) -> HttpResult {
    let limit = bounded(call, "limit", 50, 1..=MAX_RECENT)?;
    let (viewer, namespace) = (Viewer::new(call), call.params.get("namespaceId"));
    let mut items = call.app.events.recent();
    items.retain(|item| {
        item.first.is_visible_to(&viewer.principal)
            && namespace.zip(item.first.namespace()).is_none_or(|(wanted, actual)| wanted == actual)
    });
    items.truncate(limit);
    reply::data(&json!({ "items": items }))
}
