//! `/v3/admin/muster/events/recent`: the latest events.

use super::api::{Call, bounded};
use super::viewer::Viewer;
use crate::log::MAX_RECENT;
use muster_api::events::{ListRecentEvents, RecentEvents};
use muster_protocols::http::ApiError;

pub(super) fn list(call: &Call<'_>, request: ListRecentEvents) -> Result<RecentEvents, ApiError> {
    let limit = bounded("limit", request.limit.unwrap_or(50), 1..=MAX_RECENT)?;
    let viewer = Viewer::new(call);
    let namespace = request.namespace_id.as_deref();
    let mut items = call.app.events.recent();
    items.retain(|item| {
        item.first.is_visible_to(&viewer.principal)
            && namespace.zip(item.first.namespace()).is_none_or(|(wanted, actual)| wanted == actual)
    });
    let total = Some(items.len());
    items.truncate(limit);
    // Events are merged and filtered by the names of their fields, so their JSON is the common form.
    let items = serde_json::to_value(items).and_then(serde_json::from_value);
    Ok(RecentEvents { items: items.map_err(|error| ApiError::server_error(&error))?, total })
}
