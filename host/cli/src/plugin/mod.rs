//! `muster plugin`: plugin development tools, and management of plugins on a running node.

mod bench;
mod build;
mod call;
mod carried_traces;
mod check;
mod diff;
mod embedded;
mod events;
mod filters;
mod first_manifest;
mod fuzz;
mod grants;
mod inspect;
mod labels;
mod languages;
mod list;
mod new;
mod project;
mod run;
mod ship;
mod sign;
mod version_text;
mod versions;
mod wit;

use super::Failure;
use crate::output::OutputArgs;
use muster_core::plugin::PluginKind;
use muster_rollout::plugins::{self, PluginComponent};
use muster_settings::Settings;
use muster_wasm::{PluginHost, PluginHostOptions, PluginInfo, PluginManifest};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Create a plugin project with passing tests
    ///
    /// A Rust project needs only cargo: the SDK is included and has no dependencies. For other languages, the
    /// project's README lists the prerequisites. JavaScript does not support push filters, and only Rust has a
    /// template for event hooks and validators.
    New(new::NewProjectArgs),
    /// Build a project into dist/NAME.wasm and its manifest dist/NAME.toml
    ///
    /// Uses cargo if there is a Cargo.toml, and otherwise the project's `build` script, which must write
    /// target/component.wasm. Generated projects with the same MUSTER_TOOLCHAINS=DIR share the tools that
    /// their scripts install. If the project has no plugin.toml, one is written from the component's name, kind
    /// and imports.
    Build(build::BuildArgs),
    /// Write the WIT interfaces of plugins to a directory, for generating bindings in any language
    Wit(wit::WitArgs),
    /// Show a plugin's world, interface version, imports, grants, size, digest, signatures and settings
    Inspect {
        /// Bundled plugin name, project directory, or component file next to its manifest (same name, .toml)
        #[arg(value_name = "FILE|NAME")]
        plugin: String,
        /// Settings file whose plugins.trust-keys identify trusted signers
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Generate a signing key
    ///
    /// Prints the public key in the form needed for the settings of the nodes that should trust it.
    Keygen(sign::KeygenArgs),
    /// Sign a plugin's component and manifest, writing NAME.sig
    ///
    /// Signatures by other keys are kept if they match the same files.
    Sign(sign::SignArgs),
    /// Verify a plugin's signatures; accepts any signer if no key is given
    ///
    /// Exits with 1 if the plugin is unsigned, is signed by none of the keys, or was modified after signing.
    Verify(sign::VerifyArgs),
    /// Compare the grants, imports, limits and settings of two versions
    ///
    /// `+` marks an added capability, `-` a removed one and `~` any other change. Exits with 1 if the new
    /// version requests additional capabilities.
    Diff(diff::PluginDiffArgs),
    /// Pack plugins with their manifests and signatures into a bundle for offline transfer
    ///
    /// The bundle is an OCI image layout, which registry tools can read. The output is reproducible.
    Pack(ship::PackArgs),
    /// Extract plugins from a bundle
    ///
    /// Rejects plugins that were modified after signing. With --key or --config, also rejects plugins without
    /// a trusted signature.
    Unpack(ship::UnpackArgs),
    /// Push a plugin to an OCI registry and print the reference to pull
    Push(ship::PushArgs),
    /// Pull a plugin from an OCI registry by digest and verify it like unpack
    Pull(ship::PullArgs),
    /// List the bundled plugins and, with --config, those in the plugin directory
    List {
        /// Settings file whose plugins.directory is also listed
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Call a plugin once and show its host calls, duration and resource use
    Run(run::PluginRunArgs),
    /// Call a plugin once and save the call as a trace
    Record(run::RecordArgs),
    /// Run the conformance checks: deadlines, memory, settings and secrets
    ///
    /// Suitable for CI. Exits with 0 if all checks pass, and 1 otherwise.
    Check(check::PluginCheckArgs),
    /// Fuzz a health check with mutations of a trace, looking for faults and wrong verdicts
    Fuzz(fuzz::FuzzArgs),
    /// Measure load time and call latency
    Bench(bench::BenchArgs),
    /// Install a new version on a running node and start its rollout
    Install(versions::InstallArgs),
    /// Accept the differences of a paused candidate, so that its rollout continues
    Accept(versions::PluginNameArgs),
    /// Promote the candidate to its next stage, or directly to active
    Rollout(versions::PromoteArgs),
    /// Abort the rollout, or revert to the previous version
    Rollback(versions::PluginNameArgs),
    /// Stop calling a plugin until --release; its instances keep their current health
    Quarantine(versions::QuarantineArgs),
    /// Grant a health check access to hosts and secrets, on all members
    ///
    /// A grant takes effect immediately, but only as far as the plugin's manifest requests it. Prints the
    /// requested, granted and effective access.
    Grant(grants::GrantArgs),
    /// Revoke cluster-wide grants; [plugins.grants.NAME] in a node's settings is unaffected
    Revoke(grants::RevokeArgs),
    /// Show the requested, granted and effective access of health checks
    Grants(grants::GrantListArgs),
    /// Bind a push filter to services, on all members
    ///
    /// Takes effect immediately. Only the most specific binding that matches a service applies. Prints the
    /// effective bindings.
    Bind(filters::FilterBindArgs),
    /// Remove the binding with exactly this scope; [[filter]] in a node's settings is unaffected
    Unbind(filters::FilterUnbindArgs),
    /// List push filter bindings
    Filters(filters::FilterListArgs),
    /// Set the labels that push filters see for subscribers in a network, on all members
    Label(labels::LabelArgs),
    /// Remove the subscriber labels of a network
    Unlabel(labels::UnlabelArgs),
    /// List subscriber labels
    Labels(labels::LabelListArgs),
    /// Show plugin versions, rollouts and call statistics of a running node
    Status(versions::PluginStatusArgs),
    /// Replay traces; fails at the first step where the plugin diverges
    Replay(run::ReplayArgs),
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::New(new) => new::run(&new),
        Command::Build(build) => build::run(&build),
        Command::Wit(wit) => wit::run(&wit),
        Command::Inspect { plugin, config, output } => inspect::inspect(&plugin, config, output),
        Command::Pack(pack) => ship::pack(&pack),
        Command::Unpack(unpack) => ship::unpack(&unpack),
        Command::Push(push) => ship::push(&push),
        Command::Pull(pull) => ship::pull(&pull),
        Command::Diff(diff) => diff::run(&diff),
        Command::Keygen(keygen) => sign::keygen(&keygen),
        Command::Sign(sign) => sign::sign(&sign),
        Command::Verify(verify) => sign::verify(&verify),
        Command::List { config, output } => inspect::list(config, output),
        Command::Run(run) => run::run(&run),
        Command::Record(record) => run::record(&record),
        Command::Replay(replay) => run::replay(&replay),
        Command::Check(check) => check::run(&check),
        Command::Fuzz(fuzz) => fuzz::run(&fuzz),
        Command::Bench(bench) => bench::run(&bench),
        Command::Install(install) => versions::install(&install),
        Command::Accept(plugin) => versions::accept(&plugin),
        Command::Rollout(promote) => versions::promote(&promote),
        Command::Rollback(plugin) => versions::rollback(&plugin),
        Command::Quarantine(quarantine) => versions::quarantine(&quarantine),
        Command::Grant(grant) => grants::grant(&grant),
        Command::Revoke(revoke) => grants::revoke(&revoke),
        Command::Grants(show) => grants::show(&show),
        Command::Bind(bind) => filters::bind(&bind),
        Command::Unbind(unbind) => filters::unbind(&unbind),
        Command::Filters(show) => filters::show(&show),
        Command::Label(label) => labels::label(&label),
        Command::Unlabel(unlabel) => labels::unlabel(&unlabel),
        Command::Labels(show) => labels::show(&show),
        Command::Status(status) => versions::status(&status),
    }
}

/// Loads a bundled plugin, a project's component or a component file.
pub(super) async fn load(plugin: &str) -> Result<(PluginHost, PluginInfo), Failure> {
    let (host, _, info) = load_component(plugin).await?;
    Ok((host, info))
}

/// Like [`load`], but also returns the component.
async fn load_component(plugin: &str) -> Result<(PluginHost, PluginComponent, PluginInfo), Failure> {
    load_with_grants(plugin, &Settings::default()).await
}

/// Loads a plugin into a host with the grants, limits and name server from `settings`.
async fn load_with_grants(
    plugin: &str,
    settings: &Settings,
) -> Result<(PluginHost, PluginComponent, PluginInfo), Failure> {
    let mut component = find(plugin)?;
    let host = host_with(settings, project::compile_cache_dir(&component.origin))?;
    let mut info = load_one(&host, component.clone()).await?;
    if component.manifest.plugin.name.is_empty() {
        // Without a manifest only the component itself knows its name.
        component.manifest.plugin.name.clone_from(&info.descriptor.name);
        info = load_one(&host, component.clone()).await?;
    }
    Ok((host, component, info))
}

async fn load_one(host: &PluginHost, component: PluginComponent) -> Result<PluginInfo, Failure> {
    let mut infos = plugins::load(host, vec![component]).await.map_err(Failure::failed)?;
    infos.pop().ok_or_else(|| Failure::failed("no plugin was loaded"))
}

fn host() -> Result<PluginHost, Failure> {
    host_with(&Settings::default(), None)
}

fn host_with(settings: &Settings, cache_dir: Option<PathBuf>) -> Result<PluginHost, Failure> {
    let (hosts, bounds) = (settings.plugins.granted_hosts(), settings.plugins.bounds());
    let name_server = settings.lookup.name_server;
    let defaults =
        PluginHostOptions { pool: 64, max_in_flight: 32, name_server, ..PluginHostOptions::default() };
    PluginHost::new(PluginHostOptions { hosts, limit_caps: bounds, cache_dir, ..defaults })
        .map_err(Failure::failed)
}

/// Where a plugin argument resolves to.
enum PluginLocation {
    /// Bundled with this binary.
    Bundled(Box<PluginComponent>),
    /// A component file.
    File(PathBuf),
}

/// Resolves a plugin argument: first as a bundled name, then as a project, then as a file.
fn locate(plugin: &str) -> Result<PluginLocation, Failure> {
    let mut bundled = plugins::bundled().map_err(Failure::failed)?;
    if let Some(index) = bundled.iter().position(|component| component.manifest.plugin.name == plugin) {
        return Ok(PluginLocation::Bundled(Box::new(bundled.swap_remove(index))));
    }
    let mut path = PathBuf::from(plugin);
    if path.join(project::MANIFEST).is_file() {
        path = project::component_path(&path)?;
    }
    if !path.is_file() {
        let names: Vec<_> = bundled.iter().map(|component| component.manifest.plugin.name.as_str()).collect();
        let text = format!(
            "{plugin:?} is neither a file nor a bundled plugin; the bundled plugins are: {}",
            names.join(", ")
        );
        return Err(Failure::usage(text));
    }
    Ok(PluginLocation::File(path))
}

fn find(plugin: &str) -> Result<PluginComponent, Failure> {
    match locate(plugin)? {
        PluginLocation::Bundled(component) => Ok(*component),
        PluginLocation::File(path) if path.with_extension("toml").is_file() => {
            plugins::read_plugin(&path).map_err(Failure::failed)
        }
        PluginLocation::File(path) => without_manifest(&path),
    }
}

/// Reads a component without a manifest, giving it the default grants of its kind.
fn without_manifest(path: &Path) -> Result<PluginComponent, Failure> {
    let wasm = plugins::read_component(path).map_err(Failure::failed)?;
    let load_error = |error| Failure::failed(format!("{}: {error}", path.display()));
    let inspection = muster_wasm::inspect(&wasm).map_err(load_error)?;
    let mut manifest = PluginManifest::bundled("", inspection.kind);
    if matches!(inspection.kind, PluginKind::MemberLookup | PluginKind::EventHook) {
        manifest.grants.fetch = vec!["url".into()];
    }
    if inspection.kind == PluginKind::MemberLookup {
        manifest.grants.files = vec!["cluster.conf".into()];
        manifest.grants.names = vec!["name".into()];
    }
    Ok(PluginComponent { origin: path.to_owned(), wasm, manifest })
}
