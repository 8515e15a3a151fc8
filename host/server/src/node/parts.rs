//! Builds the components of a node from its settings.

use super::data_dir::{DATA, DataDir};
use super::error::StartError;
use super::{REQUESTS_SHARE, Stages};
use crate::http::METRICS;
use muster_access::{Access, Known};
use muster_base::clock::{Clock, KEEP_EVERY};
use muster_base::secret::Secret;
use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use muster_cluster::{Links, Members, Psk};
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::naming::{Naming, Options};
use muster_protocols::http::{Compatibility, Limits};
use muster_protocols::pace::Paces;
use muster_protocols::tls::{Files, Tls};
use muster_protocols::{grpc, http};
use muster_raft::{InitialRows, OpenError, RaftOptions, Store};
use muster_registry::http::Limits as ParamLimits;
use muster_registry::lookup::{self, Lookup, LookupHandle, LookupOptions, Pace, PluginMaker, PluginSource};
use muster_registry::naming::{self, Executors, Inbox};
use muster_registry::plugins::{self, PluginsError};
use muster_registry::remembered;
use muster_registry::rollout::{Kept, Rollouts, Selection};
use muster_registry::secrets::Secrets;
use muster_registry::udp::{UdpOptions, UdpPush};
use muster_settings::{Entry, PortTls, Settings};
use muster_wasm::PluginHost;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU64;
use std::sync::Arc;

pub(super) fn is_clustered(settings: &Settings) -> bool {
    settings.is_clustered()
}

/// Returns the key shared by the members; `None` on a standalone node.
pub fn member_key(settings: &Settings, secrets: &Secrets) -> Result<Option<Psk>, StartError> {
    let secret = settings.cluster.secret.as_ref().filter(|_| is_clustered(settings));
    secret.map(|secret| Ok(Psk::new(&secrets.follow(secret)?)?)).transpose()
}

/// Shared inputs of the startup steps.
pub(super) struct Common<'a> {
    pub(super) settings: &'a Settings,
    pub(super) stages: &'a Stages,
    pub(super) data_dir: &'a DataDir,
    pub(super) clock: Clock,
    pub(super) status: Arc<NodeStatus>,
    pub(super) store: Store,
    pub(super) secrets: Secrets,
    pub(super) access: Access,
    pub(super) paces: Paces,
    /// Connections to the other members; `None` on a standalone node.
    pub(super) links: Option<Links>,
    /// The advertised host.
    pub(super) host: String,
    pub(super) port: u16,
}

/// Loads the TLS configuration of the gRPC port, if enabled.
pub fn grpc_tls(settings: &Settings) -> Result<Option<Tls>, StartError> {
    port_tls("grpc.tls", &settings.grpc.tls, &["h2"])
}

/// Loads the TLS configuration of the HTTP port, if enabled.
pub fn http_tls(settings: &Settings) -> Result<Option<Tls>, StartError> {
    port_tls("http.tls", &settings.http.tls, &["h2", "http/1.1"])
}

fn port_tls(
    section: &'static str,
    tls: &PortTls,
    protocols: &'static [&'static str],
) -> Result<Option<Tls>, StartError> {
    let files = Files {
        section,
        certificate: tls.certificate.clone(),
        key: tls.key.clone(),
        client_ca: tls.client_ca.clone(),
        mutual: tls.mutual,
        plaintext: tls.plaintext,
        versions: tls.min_version.versions(),
        protocols,
    };
    Ok(tls.enabled.then(|| Tls::load(&files)).transpose()?)
}

pub(super) fn access(
    settings: &Settings,
    secrets: &Secrets,
    known: Arc<Known>,
    store: Store,
    clock: Clock,
) -> Result<Access, StartError> {
    let folder = settings.node.data_dir.clone();
    let options = muster_access::Options {
        clients_log_in: settings.access.clients == Entry::Login,
        open_administration: settings.access.administration == Entry::Open,
        token_life: settings.access.token_life,
        first_password: first_password(settings, secrets)?,
        folder: folder.clone(),
    };
    let access = Access::new(known, store, clock, options);
    access
        .map_err(|source| StartError::File { path: folder.join(muster_access::files::COMMAND_LINE), source })
}

/// Returns the validated password of the initial administrator, if one is configured.
pub fn first_password(settings: &Settings, secrets: &Secrets) -> Result<Option<Secret>, StartError> {
    let Some(password) = &settings.access.first_password else { return Ok(None) };
    let password = secrets.follow(password)?;
    muster_access::check_password(muster_access::FIRST, password.reveal())?;
    Ok(Some(password))
}

/// Capabilities announced to clients. Source: Nacos `AbilityKey`.
const ABILITIES: &[&str] = &["supportPersistentInstanceByGrpc", "fuzzyWatch"];

pub(super) fn grpc_options(settings: &Settings) -> grpc::Options {
    grpc::Options {
        connections: settings.grpc.max_connections.get(),
        grace: settings.http.grace.mul_f64(REQUESTS_SHARE),
        connections_per_client: settings.grpc.max_connections_per_client.get(),
        message: settings.grpc.max_message.len(),
        held: settings.grpc.max_held.len(),
        abilities: ABILITIES,
    }
}

pub(super) fn param_limits(settings: &Settings) -> ParamLimits {
    let naming = &settings.naming;
    ParamLimits { check: naming.param_check, metadata_length: naming.metadata_limit, quotas: naming.quotas }
}

pub(super) fn push_options(settings: &Settings) -> muster_registry::grpc::Options {
    let naming = settings.naming.options();
    muster_registry::grpc::Options { restart_hold: naming.restart_hold, limits: param_limits(settings) }
}

pub(super) fn config_options(settings: &Settings) -> muster_config::Options {
    muster_config::Options {
        past: settings.config.history,
        past_bytes: settings.config.history_size.len() as u64,
        cache: settings.config.cache.len() as u64,
        max_listeners_per_client: settings.config.max_listeners_per_client,
        syntax: settings.config.syntax.clone(),
    }
}

pub(super) async fn bind_udp(settings: &Settings, options: UdpOptions) -> Result<UdpPush, StartError> {
    let address = settings.udp.bind.unwrap_or_else(|| SocketAddr::new(settings.http.bind.ip(), 0));
    let bound = UdpPush::bind(address, options).await;
    bound.map_err(|source| StartError::Bind { key: "udp.bind", address, source })
}

/// Returns the address to advertise for a node that listens on `bind`.
pub(super) fn own_address(bind: IpAddr) -> IpAddr {
    reachable_address(bind, outward)
}

/// Returns `bind`, or for a wildcard the source address of the default route, preferring IPv4.
fn reachable_address(bind: IpAddr, outward: impl Fn(IpAddr) -> io::Result<IpAddr>) -> IpAddr {
    // Documentation addresses, which take the default route.
    let v4 = Ipv4Addr::new(192, 0, 2, 1).into();
    let v6 = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into();
    let found = match bind {
        given if !given.is_unspecified() => return given,
        IpAddr::V4(_) => outward(v4),
        IpAddr::V6(_) => outward(v4).or_else(|_| outward(v6)),
    };
    found.unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// Sends no packet: connecting a UDP socket only selects a route.
fn outward(place: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if place.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = std::net::UdpSocket::bind((any, 0))?;
    socket.connect((place, 9))?;
    Ok(socket.local_addr()?.ip())
}

pub(super) fn raft_options(settings: &Settings, data_dir: &DataDir, host: &str, port: u16) -> RaftOptions {
    let clustered = is_clustered(settings);
    // A member's id is generated once, or is the one that it had standalone. A standalone node uses the
    // configured id, else the stored one, which need not be 1 after a restore or recovery.
    let alone = || settings.node.id.map(NonZeroU64::get).or_else(|| data_dir.is_new().then_some(1));
    RaftOptions {
        path: data_dir.file(DATA),
        node_id: if clustered { None } else { alone() },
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
    let selection = Selection::of(settings)?;
    let granted = lookup::Granted::of(&selection.components, &settings.lookup.kind);
    let kept = selection.load(&host).await?;
    Ok(LoadedPlugins { host, granted, kept })
}

pub(super) struct LoadedPlugins {
    pub(super) host: PluginHost,
    /// What the configured lookup may read and fetch.
    pub(super) granted: lookup::Granted,
    /// The selected versions.
    pub(super) kept: Kept,
}

pub(super) struct NamingLoop {
    pub(super) rows: InitialRows,
    pub(super) inbox: Inbox,
    pub(super) executors: Executors,
    /// This node's id, in a cluster.
    pub(super) member: Option<NodeId>,
}

pub(super) async fn start_naming(
    settings: &Settings,
    stages: &Stages,
    data_dir: &DataDir,
    clock: &Clock,
    loop_of: NamingLoop,
) -> Result<(), OpenError> {
    let NamingLoop { rows, inbox, executors, member } = loop_of;
    let options = Options {
        probe_limits: settings.health.limits(),
        rules: settings.health.rules.clone(),
        targets: settings.health.targets.clone(),
        started: clock.now(),
        seed: rand::random(),
        ..settings.naming.options()
    };
    let now = options.started;
    let mut naming = Naming::new(options);
    if let Some(id) = member {
        naming.join(id);
    }
    if !settings.naming.restart_hold.is_zero() {
        let file = data_dir.file("remembered.jsonl");
        naming.remember(now, remembered::load(file.clone(), now).await);
        remembered::start(&stages.remember, file, executors.published.clone(), clock.clone());
    }
    naming::start(&stages.naming, clock.clone(), naming, rows, inbox, executors).await
}

/// Runs the first member lookup and spawns the periodic one.
pub(super) async fn start_lookup(
    node: &Common<'_>,
    plugins: &PluginHost,
    granted: lookup::Granted,
    rollouts: Rollouts,
    members: Members,
) -> Result<LookupHandle, StartError> {
    let Common { settings, stages, data_dir, secrets, host, port, links, .. } = node;
    let (port, clustered) = (*port, links.is_some());
    let source = PluginSource::new(plugins, secrets, settings, granted, host, port).await?;
    let maker = PluginMaker::new(plugins.clone(), rollouts, settings, (host, port), clustered);
    let (pace, kept) = (Pace::from(&settings.lookup), data_dir.file("members.json"));
    let mut lookup = Lookup::new(source, maker, LookupOptions { pace, kept, clustered }, members.clone());
    let next = lookup.first().await.map_err(lookup::LookupError::from)?;
    if !clustered && members.list().load().len() > 1 {
        return Err(StartError::NoClusterSecret { lookup: settings.lookup.kind.clone() });
    }
    Ok(lookup.start(&stages.work, next))
}

/// Spawns the task that maintains the clock and logs clock jumps and stalls.
pub(super) fn keep_time(tasks: &Tasks, clock: Clock) {
    tasks.spawn("clock", |stop| async move {
        clock.keep(); // Startup time is not a stall.
        let (mut follows, mut still) = (false, clock.stood_still());
        loop {
            tokio::select! {
                () = tokio::time::sleep(KEEP_EVERY) => {}
                () = stop.cancelled() => return Ok(()),
            }
            let apart = clock.keep();
            let followed = std::mem::replace(&mut follows, apart.unsigned_abs() >= 1_000);
            if follows && !followed {
                tracing::warn!(apart_ms = apart, "the system clock jumped; slewing towards it");
            }
            let paused = clock.stood_still().since(still);
            if paused > Millis(0) {
                still = clock.stood_still();
                tracing::warn!(
                    paused_ms = paused.0,
                    "this node was stalled; the time does not count towards client timeouts"
                );
            }
        }
    });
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

pub(super) fn http_settings(settings: &Settings) -> http::Settings {
    let (front, compat) = (&settings.http, settings.compat);
    http::Settings {
        context_path: front.context_path.clone(),
        bare: &[METRICS],
        proxies: front.proxies.clone(),
        limits: Limits {
            body: front.max_body.len(),
            connections: front.max_connections.get(),
            head: front.header_timeout,
            request: front.request_timeout,
            grace: front.grace.mul_f64(REQUESTS_SHARE),
            ..Limits::default()
        },
        compatibility: Compatibility { client: compat.client, admin: compat.admin, console: compat.console },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_on_all_interfaces_has_an_address_of_its_own() {
        assert!(!own_address(Ipv4Addr::UNSPECIFIED.into()).is_unspecified());
        let given = IpAddr::from([10, 0, 0, 1]);
        assert_eq!(own_address(given), given);
    }

    /// A host without IPv4 must not advertise 127.0.0.1.
    #[test]
    fn a_host_says_the_address_family_that_it_has() {
        let (v4, v6) = (IpAddr::from([198, 51, 100, 7]), IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 7]));
        let found = |bind: &str, has: &[IpAddr]| {
            let outward = |place: IpAddr| {
                let own = has.iter().find(|own| own.is_ipv4() == place.is_ipv4());
                own.copied().ok_or_else(|| io::Error::from(io::ErrorKind::NetworkUnreachable))
            };
            reachable_address(bind.parse().unwrap(), outward)
        };
        assert_eq!(found("::", &[v6]), v6);
        assert_eq!(found("::", &[v4, v6]), v4);
        // A node that listens only on IPv4 is not reachable over IPv6.
        assert_eq!(found("0.0.0.0", &[v6]), IpAddr::from([127, 0, 0, 1]));
        assert_eq!(found("::", &[]), IpAddr::from([127, 0, 0, 1]));
    }

    #[test]
    fn the_raft_port_is_a_thousand_below_the_main_port() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(folder.path()).unwrap();
        let address = |port| raft_options(&Settings::default(), &data_dir, "h", port).address;
        assert_eq!((address(8848), address(500)), ("h:7848".into(), "h:500".into()));
    }
}
