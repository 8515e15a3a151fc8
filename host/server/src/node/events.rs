//! Connects the event bus to the node's components.

use super::error::StartError;
use super::registry::RunningRegistry;
use super::setup::StartContext;
use crate::survey::unchecked;
use futures_util::future::BoxFuture;
use muster_core::ServiceKey;
use muster_core::naming::ServiceSnapshot;
use muster_events::ObservedServices;
use muster_events::hooks::{HookRunner, Hooks, saved};
use muster_events::http::{EventsApi, stream_slots};
use muster_events::observer::{self, Sources};
use muster_registry::http::survey;
use muster_registry::naming::{NamingHandle, UpdateBatch};
use std::sync::Arc;
use std::time::Duration;

/// Name of the file with the events that were not delivered before a stop.
const SAVED_EVENTS: &str = "undelivered-events.jsonl";
/// Time that a stopping node spends on its hooks: at most this, and at most this share of
/// the shutdown timeout.
const MAX_STOP_TIMEOUT: Duration = Duration::from_secs(4);
const STOP_SHARE: f64 = 0.5;

/// Validates the hooks and starts their delivery.
/// It stops with the listeners, while the members are still connected.
pub(super) async fn start_hooks(
    context: &StartContext<'_>,
    registry: &RunningRegistry,
) -> Result<Hooks, StartError> {
    let hooks = Hooks {
        runner: HookRunner { plugins: registry.plugins.clone(), secrets: context.secrets.clone() },
        trials: registry.rollouts.trials().clone(),
        events: context.events.clone(),
        members: registry.members.clone(),
        links: context.links.clone(),
        failures: context.plugin_failures.clone(),
        clock: context.clock.clone(),
        tasks: context.stages.front.clone(),
        stop_timeout: context.settings.http.shutdown_timeout.mul_f64(STOP_SHARE).min(MAX_STOP_TIMEOUT),
    };
    hooks.runner.validate(&context.settings.hooks).await?;
    saved::restore(&context.stages.work, &context.events, context.data_dir.file(SAVED_EVENTS)).await;
    hooks.start();
    Ok(hooks)
}

/// Starts deriving events, until the node closes its clients' connections.
/// Undelivered ones are saved once the naming loop has stopped.
pub(super) async fn start_observer(context: &StartContext<'_>, registry: &RunningRegistry) {
    let store = context.store.clone();
    let services = registry.services.clone();
    let counted = services.clone();
    let sources = Sources {
        subscribed: Box::new(move |keys| Box::pin(survey::subscribed(counted.clone(), keys))),
        peer_outages: Box::new(move || Box::pin(survey::peer_outages(services.clone()))),
        read_barrier: Box::new(move || {
            let store = store.clone();
            Box::pin(async move { store.read_barrier().await.is_ok() })
        }),
        services: Arc::new(RegistryServices(registry.naming.clone())),
        members: registry.members.clone(),
        desired: registry.binder.desired.clone(),
        rollouts: registry.rollouts.clone(),
        status: context.status.clone(),
        clock: context.clock.clone(),
    };
    let observer = observer::start(&context.stages.last_known, context.events.clone(), sources).await;
    unchecked::start(&context.stages.front, registry.services.clone(), context.events.clone());
    let events = context.events.clone();
    let path = context.data_dir.file(SAVED_EVENTS);
    context.stages.push.spawn("save events", |stop| async move {
        stop.cancelled().await;
        observer.finish().await;
        saved::save(&events, path).await;
        Ok(())
    });
}

pub(super) fn api(context: &StartContext<'_>, registry: &RunningRegistry) -> Arc<EventsApi> {
    Arc::new(EventsApi {
        events: context.events.clone(),
        services: Arc::new(RegistryServices(registry.naming.clone())),
        members: registry.roster.clone(),
        authenticator: Arc::new(context.access.clone()),
        clock: context.clock.clone(),
        stop: context.stages.front.stop_token(),
        streams: stream_slots(),
    })
}

struct RegistryServices(NamingHandle);

impl ObservedServices for RegistryServices {
    fn sync(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { self.0.step(|_, _| ()).await.is_ok() })
    }

    fn get(&self, service: &ServiceKey) -> Option<Arc<ServiceSnapshot>> {
        self.0.published().get_own(service).map(|service| service.snapshot.clone())
    }

    fn all(&self) -> Vec<Arc<ServiceSnapshot>> {
        self.0.published().snapshots(|_| true)
    }

    fn take_updates(&self) -> UpdateBatch {
        self.0.published().updates().take()
    }
}
