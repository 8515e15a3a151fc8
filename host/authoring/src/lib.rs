//! The subcommands of `muster plugin` for authors: create, build, test, sign and distribute a plugin.
//! None needs a node.

mod backtrace;
mod bench;
mod build;
mod call;
mod causes;
mod check;
mod debug_info;
mod diff;
mod embed;
mod embedded;
mod events;
mod faults;
mod first_manifest;
mod fuzz;
mod inspect;
mod languages;
mod list;
mod load;
mod new;
mod oci;
mod probe;
mod project;
mod run;
mod sdk_copy;
mod ship;
mod sign;
mod sources;
mod watch;
mod wit;

pub use probe::{ProbeRunArgs, probe};
pub use project::user_cache;
pub use run::PluginRunArgs;
pub use sources::check_build;

use load::{PluginLocation, host, load_component, load_one, load_with_grants, locate};
use muster_command::Failure;
use muster_command::output::OutputArgs;
use std::path::PathBuf;

#[derive(Debug, clap::Subcommand)]
#[expect(missing_docs, reason = "clap would show it as the description of `muster plugin`")]
pub enum Command {
    /// Create a plugin project with passing tests
    ///
    /// A Rust project needs only cargo: the SDK is included and has no dependencies. For other languages, the
    /// project's README lists the prerequisites.
    /// JavaScript does not support push filters, and only Rust has a template for event hooks and validators.
    New(new::NewProjectArgs),
    /// Build a project into dist/NAME.wasm, which contains its manifest
    ///
    /// Uses cargo if there is a Cargo.toml, and otherwise the project's `build` script, which must write
    /// target/component.wasm. Generated projects with the same MUSTER_TOOLCHAINS=DIR share the tools that
    /// their scripts install.
    /// If the project has no plugin.toml, one is written from the component's name, kind and imports.
    Build(build::BuildArgs),
    /// Embed a manifest in a component that cargo or another toolchain has built, so that it is one file
    Embed(embed::EmbedArgs),
    /// Write the WIT interfaces of plugins to a directory, for generating bindings in any language
    Wit(wit::WitArgs),
    /// Show a plugin's world, interface version, imports, grants, size, digest, signatures and settings
    Inspect {
        /// Bundled plugin name, project directory, or component file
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
    /// Suitable for CI. Exits with 0 if all checks pass, and 1 otherwise. Required settings that you omit are
    /// generated.
    Check(check::PluginCheckArgs),
    /// Fuzz a health check with mutations of a trace, looking for faults and wrong verdicts
    Fuzz(fuzz::FuzzArgs),
    /// Measure load time and call latency
    ///
    /// Required settings that you omit are generated.
    Bench(bench::BenchArgs),
    /// Replay traces; fails at the first step where the plugin diverges
    Replay(run::ReplayArgs),
}

/// Runs the command, and returns its exit code.
pub fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::New(new) => new::run(&new),
        Command::Build(build) => build::run(&build),
        Command::Embed(embed) => embed::run(&embed),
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
        Command::Run(run) => watch::run(&run, || run::run(&run)),
        Command::Record(record) => run::record(&record),
        Command::Replay(replay) => run::replay(&replay),
        Command::Check(check) => check::run(&check),
        Command::Fuzz(fuzz) => fuzz::run(&fuzz),
        Command::Bench(bench) => bench::run(&bench),
    }
}
