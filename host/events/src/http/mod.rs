//! The routes for events and health history.

mod api;
mod history;
mod recent;
mod stream;
mod viewer;

pub use api::EventsApi;
pub use stream::stream_slots;

use muster_api::events::{
    GetInstanceHistory, GetMemberHistory, GetServiceHistory, ListRecentEvents, StreamEvents,
};
use muster_core::access::ResourceKind;
use muster_protocols::http::{HttpRouteTable, RouteHandler, V3};
use muster_protocols::route;
use std::sync::Arc;

/// Adds the routes.
pub fn routes(table: &mut HttpRouteTable, api: &Arc<EventsApi>) {
    // Everyone who may read anything may read namespaces. Each event is checked against its own resource.
    let mut routes = table.scope(api, ResourceKind::Namespaces);
    routes.route::<StreamEvents>(V3, RouteHandler::LongPoll(stream::open));
    route!(routes, V3, ListRecentEvents => recent::list);
    let mut routes = table.scope(api, ResourceKind::Services);
    route!(routes, V3, GetInstanceHistory => history::instances);
    route!(routes, V3, GetServiceHistory => history::services);
    let mut routes = table.scope(api, ResourceKind::Members);
    route!(routes, V3, GetMemberHistory => history::members);
}
