//! `muster plugin keygen`, `sign` and `verify`.

use super::{Failure, PluginLocation, load_component, locate};
use muster_base::atomic_file::{self, Fsync};
use muster_base::text::read_text;
use muster_command::output::OutputArgs;
use muster_command::{exit, print_line, runtime};
use muster_settings::Settings;
use muster_trust::{Package, PackageStatement, PublicKey, Signatures, SigningKey, TrustKey, TrustPolicy};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub struct KeygenArgs {
    /// File for the private key; the public key is written next to it, with .pub appended
    file: PathBuf,
    /// Descriptive name, written after the public key [default: the file name]
    #[arg(long)]
    name: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, clap::Args)]
pub struct SignArgs {
    /// Project directory, or component file
    #[arg(value_name = "FILE")]
    plugin: String,
    /// Private key file from `muster plugin keygen` or `openssl genpkey -algorithm ed25519`
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
}

#[derive(Debug, clap::Args)]
pub struct VerifyArgs {
    /// Project directory, or component file
    #[arg(value_name = "FILE")]
    plugin: String,
    #[command(flatten)]
    trust_args: TrustArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Selects the trusted keys.
#[derive(Debug, clap::Args)]
pub(crate) struct TrustArgs {
    /// Trusted key (`ed25519:…`) or a file that contains one; may be repeated
    #[arg(long, value_name = "KEY|FILE")]
    key: Vec<String>,
    /// Settings file whose plugins.trust-keys are also trusted
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl TrustArgs {
    fn keys(&self) -> Result<Vec<TrustKey>, Failure> {
        self.key.iter().map(|text| trust_key(text)).collect()
    }

    /// Returns the policy from the settings plus the given keys. Without settings, requires a signature by
    /// one of the keys, if any.
    pub(super) fn trust(&self) -> Result<TrustPolicy, Failure> {
        let keys = self.keys()?;
        let Some(config) = &self.config else { return Ok(TrustPolicy::requiring(keys)) };
        let mut settings = Settings::load(config).map_err(Failure::usage)?;
        settings.plugins.trust_keys.extend(keys);
        Ok(TrustPolicy::from_settings(&settings))
    }
}

pub(super) fn keygen(keygen: &KeygenArgs) -> Result<u8, Failure> {
    let path = &keygen.file;
    let stem = path.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
    let name = keygen.name.clone().unwrap_or(stem);
    let public_path = with_suffix(path, ".pub");
    if public_path.exists() {
        return Err(Failure::usage(format!("{} already exists; choose another file", public_path.display())));
    }
    let key = SigningKey::create(path).map_err(Failure::failed)?;
    let public = TrustKey { key: key.public(), name };
    // Validate the name by parsing the printed form.
    let Ok(public) = public.to_string().parse::<TrustKey>() else {
        std::fs::remove_file(path).map_err(Failure::failed)?;
        return Err(Failure::usage("--name must have at most 64 characters, and no control characters"));
    };
    write_atomic(&public_path, format!("{public}\n").as_bytes())?;
    let private_file = path.to_string_lossy();
    let public_file = public_path.to_string_lossy();
    let key = json!({"key": public.to_string(), "privateFile": private_file, "publicFile": public_file});
    keygen.output.show(
        &key,
        &format!(
            "private key  {}  (readable only by its owner; anyone who has it can sign)\n\
         public key   {}\n\
         \n\
         # add to the settings of every node that should trust it:\n\
         [plugins]\n\
         trust-keys = [\"{public}\"]",
            path.display(),
            public_path.display(),
        ),
    )?;
    Ok(exit::OK)
}

pub(super) fn sign(sign: &SignArgs) -> Result<u8, Failure> {
    let path = component_file(&sign.plugin)?;
    let key = SigningKey::load(&sign.key).map_err(Failure::usage)?;
    // Only sign what a node would load.
    runtime()?.block_on(load_component(&path.to_string_lossy()))?;
    let package = Package::read(&path).map_err(Failure::failed)?;
    let statement = package.statement();
    // Stale signatures and malformed files are replaced.
    let others = package.signature.as_ref().and_then(|text| Signatures::parse(text).ok());
    let signatures = Signatures::sign(&key, &statement, others);
    let file = path.with_extension("sig");
    write_atomic(&file, signatures.to_string().as_bytes())?;
    print_line(&format!("{}\n{}", file.display(), format_signers(&signatures, &statement, |_| None)));
    Ok(exit::OK)
}

pub(super) fn verify(verify: &VerifyArgs) -> Result<u8, Failure> {
    let path = component_file(&verify.plugin)?;
    let mut keys = verify.trust_args.keys()?;
    if let Some(config) = &verify.trust_args.config {
        keys.extend(Settings::load(config).map_err(Failure::usage)?.plugins.trust_keys);
    }
    let package = Package::read(&path).map_err(Failure::failed)?;
    let name =
        |key: &PublicKey| keys.iter().find(|trusted| trusted.key == *key).map(|trusted| trusted.name.clone());
    let trust = TrustPolicy::requiring(keys.clone());
    let rejected = |error| Failure::failed(format!("{}: {error}", path.display()));
    trust.admit(&package, muster_trust::PluginOrigin::Directory).map_err(rejected)?;
    let Some(Ok(signatures)) = package.signature.as_ref().map(|text| Signatures::parse(text)) else {
        return Err(Failure::failed(format!("{}: it is not signed", path.display())));
    };
    let signer =
        |key: &PublicKey| json!({"key": key.to_string(), "trusted": name(key).is_some(), "name": name(key)});
    let signers: Value = signatures.iter().map(|signature| signer(&signature.key)).collect();
    let json = json!({"package": package.statement().digest(), "signatures": signers});
    verify.output.show(
        &json,
        &format!("{}: valid\n{}", path.display(), format_signers(&signatures, &package.statement(), name)),
    )?;
    Ok(exit::OK)
}

/// Formats the package digest and one line per signer.
fn format_signers(
    signatures: &Signatures,
    statement: &PackageStatement,
    name: impl Fn(&PublicKey) -> Option<String>,
) -> String {
    let mut lines = vec![format!("package    {}", statement.digest())];
    lines.extend(signatures.iter().map(|signature| {
        let trust_note = name(&signature.key).map(|name| format!("  trusted, {name}")).unwrap_or_default();
        format!("signed by  {}{trust_note}", signature.key)
    }));
    lines.join("\n")
}

/// Resolves a plugin argument to its component file.
pub(super) fn component_file(plugin: &str) -> Result<PathBuf, Failure> {
    match locate(plugin)? {
        PluginLocation::File(path) => Ok(path),
        PluginLocation::Bundled(_) => Err(Failure::usage(format!(
            "{plugin} is a bundled plugin; it has no files and needs no signature"
        ))),
    }
}

fn trust_key(text: &str) -> Result<TrustKey, Failure> {
    let read = || read_text(text).map_err(|error| Failure::usage(format!("{text}: {error}")));
    let encoded = if text.starts_with("ed25519:") { text.to_owned() } else { read()? };
    encoded.parse().map_err(|error| Failure::usage(format!("{text}: {error}")))
}

/// Writes a file atomically.
pub(super) fn write_atomic(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    atomic_file::write(path, bytes, 0o644, Fsync::Never)
        .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
