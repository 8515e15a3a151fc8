//! The routes for events and health history.

mod api;
mod history;
mod recent;
mod slots;
mod stream;
mod viewer;

pub use api::EventsApi;
pub use slots::StreamSlots;

use muster_core::access::ResourceKind;
use muster_protocols::http::error::ErrorFormat;
use muster_protocols::http::router::{ApiVersion, GET, RouteFamily};
use muster_protocols::http::{HttpRouteTable, RouteHandler};
use std::sync::Arc;

const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

/// Adds the routes.
pub fn routes(table: &mut HttpRouteTable, api: &Arc<EventsApi>) {
    // Everyone who may read anything may read namespaces. Each event is checked against its own resource.
    let mut events = table.scope(api, ResourceKind::Namespaces);
    events.read(V3, GET, "/v3/admin/muster/events", RouteHandler::LongPoll(stream::open));
    events.read(V3, GET, "/v3/admin/muster/events/recent", RouteHandler::Immediate(recent::list));
    let mut services = table.scope(api, ResourceKind::Services);
    services.read(V3, GET, "/v3/admin/muster/history/instances", RouteHandler::Immediate(history::instances));
    services.read(V3, GET, "/v3/admin/muster/history/services", RouteHandler::Immediate(history::services));
    let mut members = table.scope(api, ResourceKind::Members);
    members.read(V3, GET, "/v3/admin/muster/history/members", RouteHandler::Immediate(history::members));
}
