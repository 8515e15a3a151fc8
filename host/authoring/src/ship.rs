//! `muster plugin pack`, `unpack`, `push` and `pull`: plugin distribution.

use super::sign::{TrustArgs, component_file, write_atomic};
use super::{Failure, load_component};
use crate::oci::{
    self, NamedPackage, OciArtifact, OciReference, RegistryClient, RegistryCredentials, RegistryOptions,
};
use crate::project::remove_if_exists;
use muster_base::secret::Secret;
use muster_base::text::read_text;
use muster_command::{exit, print_line, runtime};
use muster_trust::{Package, PluginOrigin, TrustPolicy, TrustStatus};
use muster_wasm::ComponentInfo;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub struct PackArgs {
    /// Project directories, or component files next to their manifests and any signatures
    #[arg(value_name = "FILE", required = true)]
    plugins: Vec<String>,
    /// Bundle to write; overwritten if it exists
    #[arg(long, short, value_name = "FILE")]
    out: PathBuf,
}

#[derive(Debug, clap::Args)]
pub struct UnpackArgs {
    /// Bundle from `pack`, or another OCI image layout tar file that contains plugins
    bundle: PathBuf,
    #[command(flatten)]
    destination: DestinationArgs,
}

#[derive(Debug, clap::Args)]
pub struct PushArgs {
    /// Project directory, or component file
    #[arg(value_name = "FILE")]
    plugin: String,
    /// Destination: HOST[:PORT]/REPOSITORY[:TAG]
    reference: OciReference,
    #[command(flatten)]
    access: RegistryAccessArgs,
}

#[derive(Debug, clap::Args)]
pub struct PullArgs {
    /// Reference printed by `push`: HOST[:PORT]/REPOSITORY[:TAG]@sha256:HEX
    reference: OciReference,
    #[command(flatten)]
    access: RegistryAccessArgs,
    #[command(flatten)]
    destination: DestinationArgs,
}

/// Where plugins are written.
#[derive(Debug, clap::Args)]
struct DestinationArgs {
    /// Directory for NAME.wasm, NAME.toml and NAME.sig, such as a node's plugins.directory
    #[arg(long, short, value_name = "DIR", default_value = ".")]
    directory: PathBuf,
    /// Overwrite a different version with the same name
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    trust_args: TrustArgs,
}

/// Connection options for a registry.
#[derive(Debug, clap::Args)]
struct RegistryAccessArgs {
    /// Connect without TLS, for a local registry
    #[arg(long)]
    plain_http: bool,
    /// PEM file with additional CA certificates
    #[arg(long, value_name = "FILE", conflicts_with = "plain_http")]
    ca: Option<PathBuf>,
    /// Registry user name
    #[arg(long, requires = "password_file")]
    user: Option<String>,
    /// File with the password or token
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
}

impl RegistryAccessArgs {
    fn registry(&self, reference: &OciReference) -> Result<RegistryClient, Failure> {
        let password = self.password_file.as_ref().map(|path| {
            let text = read_text(path);
            text.map_err(|error| Failure::usage(format!("--password-file {}: {error}", path.display())))
        });
        let credentials = match (self.user.clone(), password.transpose()?) {
            (Some(user), Some(text)) => {
                Some(RegistryCredentials { user, password: Secret::new(text.trim_end()) })
            }
            _ => None,
        };
        let options = RegistryOptions { plain_http: self.plain_http, ca_file: self.ca.clone(), credentials };
        RegistryClient::new(reference, options).map_err(Failure::usage)
    }
}

pub(super) fn pack(pack: &PackArgs) -> Result<u8, Failure> {
    let plugins = pack.plugins.iter().map(|plugin| load_package(plugin)).collect::<Result<Vec<_>, _>>()?;
    let mut bytes = Vec::new();
    let digests = oci::write(&plugins, &mut bytes).map_err(Failure::failed)?;
    write_atomic(&pack.out, &bytes)?;
    for ((plugin, _), digest) in plugins.iter().zip(digests) {
        print_line(&format!("{}  {digest}", plugin.name));
    }
    print_line(&format!("{}  {} bytes", pack.out.display(), bytes.len()));
    Ok(exit::OK)
}

pub(super) fn unpack(unpack: &UnpackArgs) -> Result<u8, Failure> {
    let bundle_error =
        |error: &dyn std::fmt::Display| Failure::failed(format!("{}: {error}", unpack.bundle.display()));
    let file = File::open(&unpack.bundle).map_err(|error| bundle_error(&error))?;
    let plugins = oci::read(BufReader::new(file)).map_err(|error| bundle_error(&error))?;
    unpack.destination.write_all(&plugins)
}

pub(super) fn push(push: &PushArgs) -> Result<u8, Failure> {
    let OciReference { tag, digest, .. } = &push.reference;
    if digest.is_some() {
        return Err(Failure::usage(
            "the reference must not contain a digest: push computes it from the files",
        ));
    }
    let (plugin, inspection) = load_package(&push.plugin)?;
    let artifact = OciArtifact::new(&plugin, &inspection).map_err(Failure::failed)?;
    let mut registry = push.access.registry(&push.reference)?;
    let pushed = runtime()?.block_on(registry.push(&artifact, tag.as_deref())).map_err(Failure::failed)?;
    print_line(&OciReference { digest: Some(pushed), ..push.reference.clone() }.to_string());
    Ok(exit::OK)
}

pub(super) fn pull(pull: &PullArgs) -> Result<u8, Failure> {
    let reference = &pull.reference;
    let not_pinned = || Failure::usage(oci::RegistryError::NotPinned(reference.to_string()));
    let digest = reference.digest.as_ref().ok_or_else(not_pinned)?;
    let mut registry = pull.access.registry(reference)?;
    let plugin = runtime()?.block_on(registry.pull(digest)).map_err(Failure::failed)?;
    pull.destination.write_all(&[plugin])
}

/// Loads a plugin as a node would, so that an invalid one is not distributed.
fn load_package(plugin: &str) -> Result<(NamedPackage, ComponentInfo), Failure> {
    let path = component_file(plugin)?;
    let (_, _, info) = runtime()?.block_on(load_component(&path.to_string_lossy()))?;
    let package = Package::read(&path).map_err(Failure::failed)?;
    let named = NamedPackage::new(package)
        .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))?;
    // Catch an invalid signature here rather than at the recipient.
    verify_signers(&TrustPolicy::requiring(Vec::new()), &named)?;
    Ok((named, info.inspection))
}

/// Applies the trust policy and describes the signers.
fn verify_signers(trust: &TrustPolicy, plugin: &NamedPackage) -> Result<String, Failure> {
    let trust_status = trust.admit(&plugin.package, PluginOrigin::Installed);
    let rejected = |error| Failure::failed(format!("{}: {error}", plugin.name));
    let list = |signers: Vec<String>| signers.join(", ");
    Ok(match trust_status.map_err(rejected)? {
        TrustStatus::Trusted(keys) => {
            format!("signed by {}", list(keys.iter().map(ToString::to_string).collect()))
        }
        TrustStatus::Tolerated { signers, .. } if signers.is_empty() => "not signed".into(),
        TrustStatus::Tolerated { signers, .. } => {
            let signers = signers.iter().map(ToString::to_string).collect();
            format!("signed by {} (not trusted)", list(signers))
        }
    })
}

impl DestinationArgs {
    /// Writes all plugins, or none if any is rejected.
    fn write_all(&self, plugins: &[NamedPackage]) -> Result<u8, Failure> {
        let trust = self.trust_args.trust()?;
        let trust_statuses =
            plugins.iter().map(|plugin| verify_signers(&trust, plugin)).collect::<Result<Vec<_>, _>>()?;
        let mut names = BTreeSet::new();
        for plugin in plugins {
            if !names.insert(&plugin.name) {
                return Err(Failure::failed(format!(
                    "two plugins are named {}; their files would collide",
                    plugin.name
                )));
            }
            self.check_overwrite(plugin)?;
        }
        fs::create_dir_all(&self.directory)
            .map_err(|error| Failure::failed(format!("{}: {error}", self.directory.display())))?;
        for (plugin, trust_status) in plugins.iter().zip(trust_statuses) {
            let component = self.write(plugin)?;
            let digest = plugin.package.statement().digest();
            print_line(&format!("{}\n  package {digest}\n  {trust_status}", component.display()));
        }
        Ok(exit::OK)
    }

    fn path(&self, plugin: &NamedPackage, extension: &str) -> PathBuf {
        self.directory.join(format!("{}.{extension}", plugin.name))
    }

    /// Fails if a different version exists and `--replace` was not given.
    fn check_overwrite(&self, plugin: &NamedPackage) -> Result<(), Failure> {
        let component = self.path(plugin, "wasm");
        let exists = ["wasm", "toml", "sig"].iter().any(|extension| self.path(plugin, extension).exists());
        let same = || Package::read(&component).is_ok_and(|package| package == plugin.package);
        if self.replace || !exists || same() {
            return Ok(());
        }
        let path = component.display();
        Err(Failure::usage(format!(
            "a different version of {} already exists. Review the new version's capabilities (unpack \
             it elsewhere, then run muster plugin diff {path} NEW), and overwrite it with --replace",
            component.display()
        )))
    }

    /// Writes the component last, because directory scans look for components.
    fn write(&self, plugin: &NamedPackage) -> Result<PathBuf, Failure> {
        let Package { wasm, manifest, signature } = &plugin.package;
        let file = self.path(plugin, "sig");
        match signature {
            Some(signature) => write_atomic(&file, signature)?,
            None => remove_if_exists(&file)?,
        }
        write_atomic(&self.path(plugin, "toml"), manifest)?;
        let component = self.path(plugin, "wasm");
        write_atomic(&component, wasm)?;
        Ok(component)
    }
}
