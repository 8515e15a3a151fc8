//! Builds the HTTP front end from the node's components.

use super::registry::RunningRegistry;
use super::service_inventory::RegistryInventory;
use super::setup::{self, StartContext};
use crate::http::{
    self, BackupApi, CoreApi, DailyCounts, MetricsApi, OpenApi, OverviewApi, RouteStates, WebConsole,
};
use crate::status::StatusCollector;
use crate::survey::agreement::AgreementMonitor;
use crate::survey::changes::RecentChanges;
use crate::survey::cluster::Surveyor;
use crate::survey::settings_rules::RuleChecker;
use muster_access::AccessControl;
use muster_config::ConfigService;
use muster_config::http::ConfigHttpState;
use muster_protocols::http::{BodyReader, HttpFrontend};
use muster_registry::http::NamingGate;
use muster_rollout::http::PluginApi;
use std::sync::Arc;

pub(super) fn frontend(
    context: &StartContext<'_>,
    registry: &RunningRegistry,
    configs: &ConfigService,
    collector: StatusCollector,
    agreement: Arc<AgreementMonitor>,
    console: Option<WebConsole>,
) -> HttpFrontend {
    let states = route_states(context, registry, configs, collector, agreement);
    let limits = setup::param_limits(context.settings);
    let gate = NamingGate { naming: registry.naming.clone(), status: context.status.clone(), limits };
    let settings = setup::http_settings(context.settings);
    HttpFrontend {
        body_reader: BodyReader::new(settings.limits),
        settings,
        router: http::router(&states, &context.rate_limits),
        status: context.status.clone(),
        clock: context.clock.clone(),
        filters: vec![Arc::new(gate)],
        authenticator: Arc::new(context.access.clone()),
        fallback: http::fallback(console),
    }
}

fn route_states(
    context: &StartContext<'_>,
    registry: &RunningRegistry,
    configs: &ConfigService,
    collector: StatusCollector,
    agreement: Arc<AgreementMonitor>,
) -> RouteStates {
    let StartContext { clock, status, store, links, port, access, .. } = context;
    let RunningRegistry { naming, binder, rollouts, plugin_status, roster, .. } = registry;
    let accounts = AccessControl::clone(access);
    let backup = Arc::new(BackupApi {
        store: store.clone(),
        files: registry.files.clone(),
        secret: setup::backup_secret(context.settings, &context.secrets),
        clock: clock.clone(),
        last_completed: Arc::default(),
    });
    let events = super::events::api(context, registry);
    RouteStates {
        events: events.clone(),
        services: registry.services.clone(),
        binder: Arc::new(binder.clone()),
        plugins: Arc::new(PluginApi {
            context: registry.rollout_context.clone(),
            grants: registry.services.grants.clone(),
            rollouts: rollouts.clone(),
            plugin_status: plugin_status.clone(),
            members: roster.clone(),
        }),
        lookup: registry.lookup.clone(),
        configs: ConfigHttpState::new(
            configs.clone(),
            status.clone(),
            RegistryInventory { naming: naming.clone(), events: events.events.clone() },
            move |name, since| muster_config::http::AuthorStatus {
                is_removed: accounts.is_removed(name),
                is_logged_out: accounts.is_logged_out_since(name, since),
            },
            registry.services.peers.clone(),
        ),
        access: Arc::new(AccessControl::clone(access)),
        core: Arc::new(CoreApi {
            members: roster.clone(),
            status: status.clone(),
            port: *port,
            access: access.clone(),
            configs: configs.clone(),
            history_days: context.settings.config.history.as_secs() / (24 * 3600),
        }),
        loader: registry.loader.clone(),
        openapi: Arc::new(OpenApi::new(&context.settings.http.context_path)),
        store: Arc::new(store.clone()),
        overview: Arc::new(OverviewApi {
            surveyor: Arc::new(Surveyor {
                peers: registry.services.peers.clone(),
                links: links.clone(),
                roster: roster.clone(),
                collector: collector.clone(),
                activity: registry.activity.clone(),
                agreement: agreement.clone(),
                clock: clock.clone(),
            }),
            services: registry.services.clone(),
            configs: configs.index().clone(),
            changes: RecentChanges::new(store.clone()),
            rules: RuleChecker {
                settings: context.current_settings.clone(),
                configs: configs.clone(),
                binder: binder.clone(),
                access: access.clone(),
            },
            events: context.events.clone(),
            status: status.clone(),
            rollouts: rollouts.clone(),
        }),
        backup: backup.clone(),
        metrics: Arc::new(MetricsApi {
            access: AccessControl::clone(access),
            backup,
            events,
            registry: registry.services.clone(),
            collector,
            agreement,
            store: store.clone(),
            configs: configs.clone(),
            lookup: registry.lookup.handle.clone(),
            links: links.clone(),
            dns: registry.dns.clone(),
            rollouts: rollouts.clone(),
            machine: Arc::default(),
            daily: DailyCounts::new(jiff::tz::TimeZone::system()).into(),
            is_public: context.settings.access.anonymous_metrics,
        }),
    }
}
