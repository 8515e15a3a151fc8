//! Builds the components of a node from its settings.

use super::data_dir::{DATA_FILE, DataDir, LAST_KNOWN_FILE};
use super::error::StartError;
use super::file_limit::FileLimit;
use super::{REQUESTS_SHARE, ShutdownStages};
use crate::http::METRICS;
use muster_access::providers::Providers;
use muster_access::{AccessControl, AccountIndex};
use muster_base::clock::Clock;
use muster_base::secret::Secret;
use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use muster_cluster::{MemberLinks, MemberList, Psk};
use muster_core::cluster::NodeId;
use muster_core::cluster::fitness::Fitness;
use muster_core::model::name_rules::NameRules;
use muster_core::naming::{Naming, NamingOptions};
use muster_lookup::{
    LookupHandle, LookupNode, LookupOptions, LookupSchedule, LookupTask, PluginSource, PluginSourceFactory,
};
use muster_protocols::http::{ApiCompatibility, HttpLimits};
use muster_protocols::rate_limit::RateLimits;
use muster_protocols::tls::{ReloadableTls, TlsConfig, TlsTerminator};
use muster_protocols::{grpc, http};
use muster_raft::{InitialRows, OpenError, RaftOptions, Store};
use muster_registry::http::ParamLimits;
use muster_registry::last_known;
use muster_registry::naming::{self, EffectExecutors, NamingHandle, NamingInbox};
use muster_registry::udp::{UdpOptions, UdpPush};
use muster_rollout::plugin_failures::PluginFailures;
use muster_rollout::plugins::{self, PluginsError};
use muster_rollout::{PluginPackage, PluginSelection, PluginStore, RolloutHandle};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{AccessMode, PortTls, Settings};
use muster_wasm::PluginHost;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU64;
use std::sync::Arc;

/// Returns the keys shared by the members; `None` on a standalone node.
pub fn member_key(settings: &Settings, secrets: &SecretStore) -> Result<Option<Psk>, StartError> {
    let cluster = &settings.cluster;
    let Some(secret) = cluster.secret.as_ref().filter(|_| settings.is_clustered()) else { return Ok(None) };
    let previous = cluster.previous_secret.as_ref().map(|previous| secrets.resolve_reference(previous));
    Ok(Some(Psk::new(&secrets.resolve_reference(secret)?, previous.transpose()?.as_ref())?))
}

/// Loads the keys for encrypted configurations.
///
/// # Errors
/// Fails if a key is missing or invalid.
pub fn keyring(settings: &Settings, secrets: &SecretStore) -> Result<muster_config::Keyring, StartError> {
    let muster_settings::EncryptionSettings { keys, rules } = &settings.config.encryption;
    let mut keyring = muster_config::Keyring { keys: Vec::new(), rules: rules.clone() };
    for (key, position) in keys.iter().zip(1..) {
        let key = muster_config::EncryptionKey::parse(secrets.resolve_reference(key)?.reveal());
        keyring.keys.push(key.map_err(|source| StartError::EncryptionKey { position, source })?);
    }
    Ok(keyring)
}

/// Shared inputs of the startup steps.
pub(super) struct StartContext<'a> {
    pub(super) settings: &'a Settings,
    /// The same settings, for components that follow a reload.
    pub(super) current_settings: muster_settings::CurrentSettings,
    pub(super) stages: &'a ShutdownStages,
    pub(super) data_dir: &'a DataDir,
    pub(super) clock: Clock,
    pub(super) status: Arc<NodeStatus>,
    pub(super) plugin_failures: PluginFailures,
    pub(super) store: Store,
    pub(super) secrets: SecretStore,
    pub(super) access: AccessControl,
    pub(super) events: muster_events::Events,
    pub(super) rate_limits: RateLimits,
    /// Connections to the other members; `None` on a standalone node.
    pub(super) links: Option<MemberLinks>,
    /// The advertised host.
    pub(super) host: String,
    pub(super) port: u16,
    /// All bound ports, for operators.
    pub(super) ports: muster_api::members::MemberPorts,
}

/// Loads the TLS configuration of the gRPC port, if enabled.
pub fn grpc_tls(settings: &Settings) -> Result<Option<TlsTerminator>, StartError> {
    port_tls("grpc.tls", &settings.grpc.tls, &["h2"])
}

/// Loads the TLS configuration of the HTTP port, if enabled.
pub fn http_tls(settings: &Settings) -> Result<Option<TlsTerminator>, StartError> {
    port_tls("http.tls", &settings.http.tls, &["h2", "http/1.1"])
}

/// An expired certificate does not prevent the start: the node may also serve plaintext, or its clock
/// may be wrong.
pub(super) fn initial_tls(tls: Option<TlsTerminator>) -> ReloadableTls {
    if let Some(Err(expired)) = tls.as_ref().map(|tls| tls.check_expiry(Clock::system().date())) {
        tracing::warn!("{expired}");
    }
    ReloadableTls::new(tls)
}

fn port_tls(
    section: &'static str,
    tls: &PortTls,
    protocols: &'static [&'static str],
) -> Result<Option<TlsTerminator>, StartError> {
    let config = TlsConfig {
        section,
        certificate: tls.certificate.clone(),
        key: tls.key.clone(),
        client_ca: tls.client_ca.clone(),
        mutual: tls.mutual,
        plaintext: tls.plaintext,
        versions: tls.min_version.versions(),
        protocols,
    };
    Ok(tls.enabled.then(|| TlsTerminator::load(&config)).transpose()?)
}

pub(super) fn access(
    settings: &Settings,
    secrets: &SecretStore,
    accounts: Arc<AccountIndex>,
    store: Store,
    clock: Clock,
) -> Result<AccessControl, StartError> {
    let directory = settings.node.data_dir.clone();
    let options = muster_access::AccessOptions {
        require_client_login: settings.access.clients == AccessMode::Login,
        is_open_by_default: !settings.access.is_clients_set,
        open_administration: settings.access.administration == AccessMode::Open,
        token_ttl: settings.access.token_ttl,
        bootstrap_password: bootstrap_password(settings, secrets)?,
        nacos_tokens: nacos_tokens(settings, secrets)?
            .map(|tokens| tokens.begin(&directory, clock.date()))
            .transpose()?,
        directory: directory.clone(),
        cluster: cluster_label(settings),
        providers: identity_providers(settings, secrets)?,
    };
    let access = AccessControl::new(accounts, store, clock, options);
    access.map_err(|source| StartError::File {
        path: directory.join(muster_api::signature::CLI_KEY_FILE),
        source,
    })
}

fn cluster_label(settings: &Settings) -> Option<muster_api::access::ClusterLabel> {
    use muster_settings::ClusterColor;
    let color = match settings.cluster.color {
        ClusterColor::Gray => "gray",
        ClusterColor::Red => "red",
        ClusterColor::Orange => "orange",
        ClusterColor::Green => "green",
        ClusterColor::Blue => "blue",
        ClusterColor::Purple => "purple",
    };
    Some(muster_api::access::ClusterLabel { name: settings.cluster.name.clone()?, color: color.into() })
}

/// Returns the validated password of the initial administrator, if one is configured.
pub fn bootstrap_password(settings: &Settings, secrets: &SecretStore) -> Result<Option<Secret>, StartError> {
    let Some(password) = &settings.access.bootstrap_password else { return Ok(None) };
    let password = secrets.resolve_reference(password)?;
    muster_access::check_password(muster_access::DEFAULT_ADMIN, password.reveal())?;
    Ok(Some(password))
}

/// Returns the verifier of Nacos's tokens, if its secret is configured. Writes nothing.
pub fn nacos_tokens(
    settings: &Settings,
    secrets: &SecretStore,
) -> Result<Option<muster_access::NacosTokens>, StartError> {
    let Some(secret) = &settings.access.nacos_token_secret else { return Ok(None) };
    let secret = secrets.resolve_reference(secret)?;
    let window = settings.access.nacos_token_window;
    Ok(Some(muster_access::NacosTokens::load(&secret, window, &settings.node.data_dir)?))
}

/// Returns the clients of the OIDC provider and the LDAP directory. Contacts neither.
pub fn identity_providers(settings: &Settings, secrets: &SecretStore) -> Result<Providers, StartError> {
    Ok(Providers::load(&settings.access, secrets)?)
}

/// Returns `cluster.secret` if it is strong enough to protect the token signing key in backups.
pub(super) fn backup_secret(settings: &Settings, secrets: &SecretStore) -> Option<Secret> {
    let secret = secrets.resolve_reference(settings.cluster.secret.as_ref()?).ok();
    // Only a standalone node starts with an unusable secret.
    secret.filter(|secret| Psk::new(secret, None).is_ok())
}

/// Capabilities announced to clients. An SDK names a missing feature in its error only if the feature is
/// listed as `false`. Source: Nacos `AbilityKey`.
const ABILITIES: &[(&str, bool)] = &[
    ("supportPersistentInstanceByGrpc", true),
    ("fuzzyWatch", true),
    ("lock", false),
    ("mcp", false),
    ("agent", false),
];

pub(super) fn grpc_options(settings: &Settings) -> grpc::GrpcOptions {
    grpc::GrpcOptions {
        max_connections: settings.grpc.max_connections.get(),
        shutdown_timeout: settings.http.shutdown_timeout.mul_f64(REQUESTS_SHARE),
        max_connections_per_client: settings.grpc.max_connections_per_client.get(),
        max_message_bytes: settings.grpc.max_message.len(),
        max_buffered_bytes: settings.grpc.max_buffered.len(),
        abilities: ABILITIES,
        proxies: settings.http.proxies.clone(),
        push_compression: settings.naming.push_compression,
    }
}

pub(super) fn param_limits(settings: &Settings) -> ParamLimits {
    let naming = &settings.naming;
    ParamLimits {
        check: naming.param_check,
        names: NameRules::new(settings.compat.relaxed_names),
        metadata_length: naming.metadata_limit,
        quotas: naming.quotas,
    }
}

pub(super) fn push_options(settings: &Settings) -> muster_registry::grpc::GrpcNamingOptions {
    let naming = settings.naming.options();
    muster_registry::grpc::GrpcNamingOptions {
        restart_hold: naming.restart_hold,
        limits: param_limits(settings),
        strict_clients: settings.grpc.strict_clients.clone(),
    }
}

pub(super) fn config_options(settings: &Settings) -> muster_config::ConfigOptions {
    muster_config::ConfigOptions {
        history_retention: settings.config.history,
        history_bytes: settings.config.history_size.len() as u64,
        cache_bytes: settings.config.cache.len() as u64,
        max_listeners_per_client: settings.config.max_listeners_per_client,
        names: NameRules::new(settings.compat.relaxed_names),
    }
}

pub(super) fn config_rules(Settings { config, .. }: &Settings) -> muster_config::ConfigRules {
    muster_config::ConfigRules { syntax: config.syntax.clone(), approval: config.approval.clone() }
}

pub(super) async fn bind_udp(settings: &Settings, options: UdpOptions) -> Result<UdpPush, StartError> {
    let address = settings.udp.bind.unwrap_or_else(|| SocketAddr::new(settings.http.bind.ip(), 0));
    let bound = UdpPush::bind(address, options).await;
    bound.map_err(|source| StartError::Bind { key: "udp.bind", address, source })
}

/// Returns the address to advertise for a node that listens on `bind`.
pub(super) fn advertised_address(bind: IpAddr) -> IpAddr {
    reachable_address(bind, source_address_for)
}

/// Returns `bind`, or for a wildcard the source address of the default route, preferring IPv4.
fn reachable_address(bind: IpAddr, source_address_for: impl Fn(IpAddr) -> io::Result<IpAddr>) -> IpAddr {
    // Documentation addresses, which take the default route.
    let v4 = Ipv4Addr::new(192, 0, 2, 1).into();
    let v6 = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into();
    let found = match bind {
        address if !address.is_unspecified() => return address,
        IpAddr::V4(_) => source_address_for(v4),
        IpAddr::V6(_) => source_address_for(v4).or_else(|_| source_address_for(v6)),
    };
    found.unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// Sends no packet: connecting a UDP socket only selects a route.
fn source_address_for(destination: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if destination.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = std::net::UdpSocket::bind((any, 0))?;
    socket.connect((destination, 9))?;
    Ok(socket.local_addr()?.ip())
}

pub(super) fn raft_options(settings: &Settings, data_dir: &DataDir, host: &str, port: u16) -> RaftOptions {
    let clustered = settings.is_clustered();
    // A member's id is generated once, or is the one that it had standalone. A standalone node uses the
    // configured id, else the stored one, which need not be 1 after a restore or recovery.
    let standalone_id = || settings.node.id.map(NonZeroU64::get).or_else(|| data_dir.is_new().then_some(1));
    RaftOptions {
        path: data_dir.file(DATA_FILE),
        node_id: if clustered { None } else { standalone_id() },
        // Members bootstrap their group together.
        bootstrap: !clustered,
        address: muster_cluster::raft_address(host, port),
        snapshot_after: settings.raft.snapshot_after.get(),
        ..RaftOptions::default()
    }
}

/// Starts the plugin host and loads the bundled, directory and installed plugins.
pub(super) async fn load_plugins(settings: &Settings) -> Result<LoadedPlugins, StartError> {
    let host = PluginHost::new(plugins::host_options(settings)).map_err(PluginsError::from)?;
    let mut selection = PluginSelection::from_settings(settings)?;
    let granted = muster_lookup::LookupGrants::from_components(&selection.components, &settings.lookup.kind);
    let lookup_file = selection.lookup_file.take();
    let installed = selection.load(&host).await?;
    Ok(LoadedPlugins { host, granted, lookup_file, installed })
}

pub(super) struct LoadedPlugins {
    pub(super) host: PluginHost,
    /// The files and endpoints granted to the configured lookup.
    pub(super) granted: muster_lookup::LookupGrants,
    /// Another version of that lookup, in case the selected one fails.
    pub(super) lookup_file: Option<PluginPackage>,
    /// The selected versions.
    pub(super) installed: PluginStore,
}

pub(super) struct NamingInputs {
    pub(super) rows: InitialRows,
    pub(super) inbox: NamingInbox,
    pub(super) executors: EffectExecutors,
    /// This node's id, in a cluster.
    pub(super) member: Option<NodeId>,
    pub(super) fitness: Fitness,
}

pub(super) async fn start_naming(
    settings: &Settings,
    stages: &ShutdownStages,
    clock: &Clock,
    inputs: NamingInputs,
) -> Result<(), OpenError> {
    // The tests of this crate share a process, and so cannot set the key first.
    assert!(
        cfg!(test) || muster_core::base::hash::has_key(),
        "call `hash::set_key` before anything is hashed"
    );
    let NamingInputs { rows, inbox, executors, member, fitness } = inputs;
    let options = NamingOptions {
        probe_limits: settings.probe_limits(),
        rules: settings.health.rules.clone(),
        targets: settings.health.targets.clone(),
        started: clock.now(),
        seed: rand::random(),
        ..settings.naming.options()
    };
    let mut naming = Naming::new(options);
    naming.set_wall_time(clock.now(), clock.gradual_date());
    if let Some(id) = member {
        naming.join(id);
    }
    // The first probes are due before the first observation, and must propose nothing from old data.
    naming.set_fitness(clock.now(), fitness);
    naming::start(&stages.naming, clock.clone(), naming, rows, inbox, executors).await
}

/// Restores the last-known instances if they are needed, and starts storing them.
pub(super) async fn start_last_known(
    context: &StartContext<'_>,
    naming: &NamingHandle,
) -> Result<(), StartError> {
    if context.settings.naming.restart_hold.is_zero() {
        return Ok(());
    }
    let file = context.data_dir.file(LAST_KNOWN_FILE);
    let history = context.events.shared_history();
    let started =
        last_known::start(&context.stages.last_known, file, naming, history, context.clock.clone()).await;
    started.map_err(StartError::LastKnown)
}

pub(super) fn lookup_node(context: &StartContext<'_>, plugins: &PluginHost) -> LookupNode {
    let file = context.settings.file.clone();
    let address = context.host.clone();
    LookupNode {
        host: plugins.clone(),
        file,
        address,
        port: context.port,
        clustered: context.links.is_some(),
    }
}

/// Runs the first member lookup and spawns the periodic one.
pub(super) async fn start_lookup(
    context: &StartContext<'_>,
    plugins: &PluginHost,
    granted: muster_lookup::LookupGrants,
    rollouts: RolloutHandle,
    members: MemberList,
    active: muster_lookup::ActiveLookup,
) -> Result<LookupHandle, StartError> {
    let StartContext { settings, stages, data_dir, secrets, host, port, links, .. } = context;
    let port = *port;
    let clustered = links.is_some();
    let source = PluginSource::new(plugins, secrets, settings, granted, host, port).await?;
    let factory = PluginSourceFactory::new(
        lookup_node(context, plugins),
        rollouts,
        active.clone(),
        &source,
        secrets.clone(),
    );
    let schedule = LookupSchedule::from(&settings.lookup);
    let cache_path = data_dir.file(muster_lookup::MEMBER_LIST_FILE);
    let plugin_failures = context.plugin_failures.clone();
    let clock = context.clock.clone();
    let options = LookupOptions { schedule, cache_path, clustered, plugin_failures, clock };
    let mut lookup = LookupTask::new(source, factory, options, members.clone()).with_rollouts(&active);
    let next = lookup.initial_lookup().await.map_err(muster_lookup::LookupError::from)?;
    if !clustered && members.list().load().len() > 1 {
        return Err(StartError::NoClusterSecret { lookup: settings.lookup.kind.clone() });
    }
    Ok(lookup.start(&stages.work, next))
}

/// Stops the node if the store fails permanently.
pub(super) fn watch_store(tasks: &Tasks, store: Store) {
    tasks.spawn("store", |stop| async move {
        tokio::select! {
            failure = store.failed() => Err(failure.into()),
            () = stop.cancelled() => Ok(()),
        }
    });
}

pub(super) fn http_settings(settings: &Settings) -> http::FrontendSettings {
    let front = &settings.http;
    let compat = settings.compat;
    http::FrontendSettings {
        context_path: front.context_path.clone(),
        // Nacos 3 serves its console, with these probes, without a context path.
        root_paths: &[METRICS, "/v3/console/health/liveness", "/v3/console/health/readiness"],
        proxies: front.proxies.clone(),
        allows_foreign_origins: front.allows_foreign_origins,
        limits: HttpLimits {
            max_body_bytes: front.max_body.len(),
            max_connections: front.max_connections.get(),
            reserve_connections: FileLimit::current().http_reserve(),
            head_timeout: front.header_timeout,
            request_timeout: front.request_timeout,
            shutdown_timeout: front.shutdown_timeout.mul_f64(REQUESTS_SHARE),
            ..HttpLimits::default()
        },
        compatibility: ApiCompatibility {
            client: compat.client,
            admin: compat.admin,
            console: compat.console,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_bind_gets_a_concrete_address() {
        assert!(!advertised_address(Ipv4Addr::UNSPECIFIED.into()).is_unspecified());
        let address = IpAddr::from([10, 0, 0, 1]);
        assert_eq!(advertised_address(address), address);
    }

    /// A host without IPv4 must not advertise 127.0.0.1.
    #[test]
    fn advertised_address_uses_an_available_family() {
        let (v4, v6) = (IpAddr::from([198, 51, 100, 7]), IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 7]));
        let advertised = |bind: &str, available: &[IpAddr]| {
            let source_address_for = |destination: IpAddr| {
                let local = available.iter().find(|local| local.is_ipv4() == destination.is_ipv4());
                local.copied().ok_or_else(|| io::Error::from(io::ErrorKind::NetworkUnreachable))
            };
            reachable_address(bind.parse().unwrap(), source_address_for)
        };
        assert_eq!(advertised("::", &[v6]), v6);
        assert_eq!(advertised("::", &[v4, v6]), v4);
        // A node that listens only on IPv4 is not reachable over IPv6.
        assert_eq!(advertised("0.0.0.0", &[v6]), IpAddr::from([127, 0, 0, 1]));
        assert_eq!(advertised("::", &[]), IpAddr::from([127, 0, 0, 1]));
    }

    #[test]
    fn the_raft_port_is_a_thousand_below_the_main_port() {
        let directory = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(directory.path()).unwrap();
        let address = |port| raft_options(&Settings::default(), &data_dir, "h", port).address;
        assert_eq!((address(8848), address(500)), ("h:7848".into(), "h:500".into()));
    }
}
