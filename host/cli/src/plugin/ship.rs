//! `muster plugin pack`, `unpack`, `push` and `pull`: plugin distribution.

use super::sign::{Trusting, file_of, put};
use super::{Failure, failed, load_component, usage};
use crate::{exit, print_line, runtime};
use muster_base::secret::Secret;
use muster_trust::ship::{self, Artifact, Credentials, Named, Reference, Registry, RegistryOptions};
use muster_trust::{Package, Source, Standing, Trust};
use muster_wasm::Inspection;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(crate) struct Pack {
    /// Project directories, or component files next to their manifests and any signatures
    #[arg(value_name = "FILE", required = true)]
    plugins: Vec<String>,
    /// Bundle to write; overwritten if it exists
    #[arg(long, short, value_name = "FILE")]
    out: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Unpack {
    /// Bundle from `pack`, or another OCI image layout tar file that contains plugins
    bundle: PathBuf,
    #[command(flatten)]
    place: Place,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Push {
    /// Project directory, or component file next to its manifest and any signatures
    #[arg(value_name = "FILE")]
    plugin: String,
    /// Destination: HOST[:PORT]/REPOSITORY[:TAG]
    reference: Reference,
    #[command(flatten)]
    access: Access,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Pull {
    /// Reference printed by `push`: HOST[:PORT]/REPOSITORY[:TAG]@sha256:HEX
    reference: Reference,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    place: Place,
}

/// Where plugins are written.
#[derive(Debug, clap::Args)]
struct Place {
    /// Directory for NAME.wasm, NAME.toml and NAME.sig, such as a node's plugins.directory
    #[arg(long, short, value_name = "DIR", default_value = ".")]
    directory: PathBuf,
    /// Overwrite a different version with the same name
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    trusting: Trusting,
}

/// Connection options for a registry.
#[derive(Debug, clap::Args)]
struct Access {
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

impl Access {
    fn registry(&self, reference: &Reference) -> Result<Registry, Failure> {
        let password = self.password_file.as_ref().map(|path| {
            let text = fs::read_to_string(path);
            text.map_err(|error| usage(format!("--password-file {}: {error}", path.display())))
        });
        let credentials = match (self.user.clone(), password.transpose()?) {
            (Some(user), Some(text)) => Some(Credentials { user, password: Secret::new(text.trim_end()) }),
            _ => None,
        };
        let options =
            RegistryOptions { plain_http: self.plain_http, authorities: self.ca.clone(), credentials };
        Registry::new(reference, options).map_err(usage)
    }
}

pub(super) fn pack(pack: &Pack) -> Result<u8, Failure> {
    let plugins = pack.plugins.iter().map(|plugin| ready(plugin)).collect::<Result<Vec<_>, _>>()?;
    let mut bytes = Vec::new();
    let digests = ship::write(&plugins, &mut bytes).map_err(failed)?;
    put(&pack.out, &bytes)?;
    for ((plugin, _), digest) in plugins.iter().zip(digests) {
        print_line(&format!("{}  {digest}", plugin.name));
    }
    print_line(&format!("{}  {} bytes", pack.out.display(), bytes.len()));
    Ok(exit::OK)
}

pub(super) fn unpack(unpack: &Unpack) -> Result<u8, Failure> {
    let wrong = |error: &dyn std::fmt::Display| failed(format!("{}: {error}", unpack.bundle.display()));
    let file = File::open(&unpack.bundle).map_err(|error| wrong(&error))?;
    let plugins = ship::read(BufReader::new(file)).map_err(|error| wrong(&error))?;
    unpack.place.keep_all(&plugins)
}

pub(super) fn push(push: &Push) -> Result<u8, Failure> {
    let Reference { tag, digest, .. } = &push.reference;
    if digest.is_some() {
        return Err(usage("the reference must not contain a digest: push computes it from the files"));
    }
    let (plugin, inspection) = ready(&push.plugin)?;
    let artifact = Artifact::of(&plugin, &inspection).map_err(failed)?;
    let mut registry = push.access.registry(&push.reference)?;
    let pushed = runtime()?.block_on(registry.push(&artifact, tag.as_deref())).map_err(failed)?;
    print_line(&Reference { digest: Some(pushed), ..push.reference.clone() }.to_string());
    Ok(exit::OK)
}

pub(super) fn pull(pull: &Pull) -> Result<u8, Failure> {
    let reference = &pull.reference;
    let not_pinned = || usage(ship::RegistryError::NotPinned(reference.to_string()));
    let digest = reference.digest.as_ref().ok_or_else(not_pinned)?;
    let mut registry = pull.access.registry(reference)?;
    let plugin = runtime()?.block_on(registry.pull(digest)).map_err(failed)?;
    pull.place.keep_all(&[plugin])
}

/// Loads a plugin as a node would, so that an invalid one is not distributed.
fn ready(plugin: &str) -> Result<(Named, Inspection), Failure> {
    let path = file_of(plugin)?;
    let (_, _, info) = runtime()?.block_on(load_component(&path.to_string_lossy()))?;
    let package = Package::read(&path).map_err(failed)?;
    let named = Named::new(package).map_err(|error| failed(format!("{}: {error}", path.display())))?;
    // Catch an invalid signature here rather than at the recipient.
    judged(&Trust::requiring(Vec::new()), &named)?;
    Ok((named, info.inspection))
}

/// Applies the trust policy and describes the signers.
fn judged(trust: &Trust, plugin: &Named) -> Result<String, Failure> {
    let standing = trust.admit(&plugin.package, Source::Installed);
    let refused = |error| failed(format!("{}: {error}", plugin.name));
    let list = |signers: Vec<String>| signers.join(", ");
    Ok(match standing.map_err(refused)? {
        Standing::Trusted(keys) => {
            format!("signed by {}", list(keys.iter().map(ToString::to_string).collect()))
        }
        Standing::Tolerated { signers, .. } if signers.is_empty() => "not signed".into(),
        Standing::Tolerated { signers, .. } => {
            let signers = signers.iter().map(ToString::to_string).collect();
            format!("signed by {} (not trusted)", list(signers))
        }
    })
}

impl Place {
    /// Writes all plugins, or none if any is rejected.
    fn keep_all(&self, plugins: &[Named]) -> Result<u8, Failure> {
        let trust = self.trusting.trust()?;
        let standings = plugins.iter().map(|plugin| judged(&trust, plugin)).collect::<Result<Vec<_>, _>>()?;
        let mut names = BTreeSet::new();
        for plugin in plugins {
            if !names.insert(&plugin.name) {
                return Err(failed(format!(
                    "two plugins are named {}; their files would collide",
                    plugin.name
                )));
            }
            self.may_keep(plugin)?;
        }
        fs::create_dir_all(&self.directory)
            .map_err(|error| failed(format!("{}: {error}", self.directory.display())))?;
        for (plugin, standing) in plugins.iter().zip(standings) {
            let component = self.keep(plugin)?;
            let digest = plugin.package.statement().digest();
            print_line(&format!("{}\n  package {digest}\n  {standing}", component.display()));
        }
        Ok(exit::OK)
    }

    fn path(&self, plugin: &Named, extension: &str) -> PathBuf {
        self.directory.join(format!("{}.{extension}", plugin.name))
    }

    /// Fails if a different version exists and `--replace` was not given.
    fn may_keep(&self, plugin: &Named) -> Result<(), Failure> {
        let component = self.path(plugin, "wasm");
        let there = ["wasm", "toml", "sig"].iter().any(|extension| self.path(plugin, extension).exists());
        let same = || Package::read(&component).is_ok_and(|package| package == plugin.package);
        if self.replace || !there || same() {
            return Ok(());
        }
        let path = component.display();
        Err(usage(format!(
            "a different version of {} already exists. Review the new version's capabilities (unpack \
             it elsewhere, then run muster plugin diff {path} NEW), and overwrite it with --replace",
            component.display()
        )))
    }

    /// Writes the component last, because directory scans look for components.
    fn keep(&self, plugin: &Named) -> Result<PathBuf, Failure> {
        let Package { wasm, manifest, signature } = &plugin.package;
        let file = self.path(plugin, "sig");
        match signature {
            Some(signature) => put(&file, signature)?,
            None => absent(&file)?,
        }
        put(&self.path(plugin, "toml"), manifest)?;
        let component = self.path(plugin, "wasm");
        put(&component, wasm)?;
        Ok(component)
    }
}

fn absent(path: &Path) -> Result<(), Failure> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(failed(format!("{}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}
