//! Connects the event bus to the node's components.

use super::error::StartError;
use super::registry::RunningRegistry;
use super::setup::StartContext;
use muster_events::hooks::HookRunner;
use muster_events::http::{EventsApi, StreamSlots};
use muster_events::observer::{self, Sources};
use std::sync::Arc;

/// Validates the hooks and starts their delivery.
pub(super) async fn start_hooks(
    context: &StartContext<'_>,
    registry: &RunningRegistry,
) -> Result<(), StartError> {
    let runner = HookRunner { plugins: registry.plugins.clone(), secrets: context.secrets.clone() };
    runner.validate(&context.settings.hooks).await?;
    runner.start(&context.stages.work, &context.events, &context.status.plugin_failures);
    Ok(())
}

/// Starts deriving events. It stops with the listeners, before the node closes its clients' connections.
pub(super) async fn start_observer(context: &StartContext<'_>, registry: &RunningRegistry) {
    let sources = Sources {
        naming: registry.naming.clone(),
        members: registry.members.clone(),
        desired: registry.binder.desired.clone(),
        rollouts: registry.rollouts.clone(),
        status: context.status.clone(),
        clock: context.clock.clone(),
    };
    observer::start(&context.stages.front, context.events.clone(), sources).await;
}

pub(super) fn api(context: &StartContext<'_>, registry: &RunningRegistry) -> Arc<EventsApi> {
    Arc::new(EventsApi {
        events: context.events.clone(),
        services: registry.naming.published().clone(),
        members: registry.roster.clone(),
        authenticator: Arc::new(context.access.clone()),
        clock: context.clock.clone(),
        stop: context.stages.front.stop_token(),
        streams: StreamSlots::default(),
    })
}
