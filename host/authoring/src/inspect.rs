//! `muster plugin inspect` and `list`: describe plugins without running them.

use super::{Failure, PluginLocation, host, load_component, locate};
use muster_command::output::OutputArgs;
use muster_command::{exit, runtime, warn};
use muster_core::verdicts::plugin::{Descriptor, SettingKind, SettingSpec};
use muster_rollout::PluginSelection;
use muster_rollout::plugins::{self, PluginComponent};
use muster_settings::Settings;
use muster_trust::{Package, PublicKey, Signatures, TrustPolicy};
use muster_wasm::{PluginInfo, PluginManifest};
use serde_json::{Value, json};
use std::fmt::Write;
use std::path::PathBuf;

pub(super) fn inspect(plugin: &str, config: Option<PathBuf>, output: OutputArgs) -> Result<u8, Failure> {
    let trust = TrustPolicy::from_settings(&settings(config)?);
    let (_, component, info) = runtime()?.block_on(load_component(plugin))?;
    let signed = SignatureSummary::read(plugin, &trust)?;
    let mut described = describe_json(&component, &info);
    described["package"] = signed.package.clone().into();
    described["signatures"] = signed.json();
    output.show(&described, &describe(&component, &info, &signed))?;
    Ok(exit::OK)
}

pub(super) fn list(config: Option<PathBuf>, output: OutputArgs) -> Result<u8, Failure> {
    let components = if config.is_some() {
        let selection = PluginSelection::from_settings(&settings(config)?).map_err(Failure::failed)?;
        for skipped in &selection.skipped {
            warn(format!("the node will skip this file: {}", skipped.error));
        }
        selection.notices().for_each(|notice| warn(format!("the node {notice}")));
        selection.components
    } else {
        plugins::bundled().map_err(Failure::failed)?
    };
    let listed: Vec<_> = components.clone();
    let infos = runtime()?.block_on(async {
        plugins::load_deferring_bundled(&host()?, components).await.map_err(Failure::failed)
    })?;
    let json = listed.iter().zip(&infos).map(|(component, info)| describe_json(component, info)).collect();
    let row = |info: &PluginInfo| {
        let Descriptor { name, version, summary, .. } = &*info.descriptor;
        vec![name.clone(), info.kind.world().into(), version.clone(), summary.clone()]
    };
    output.table(&json, &["NAME", "KIND", "VERSION", "SUMMARY"], infos.iter().map(row))?;
    Ok(exit::OK)
}

fn settings(config: Option<PathBuf>) -> Result<Settings, Failure> {
    let load = |file: PathBuf| Settings::load(&file).map_err(Failure::usage);
    config.map_or_else(|| Ok(Settings::default()), load)
}

/// The signatures of a plugin, for display.
struct SignatureSummary {
    /// Digest of the component and manifest. `None` without a manifest.
    package: Option<String>,
    /// Each key, whether its signature is valid, and its name if it is trusted.
    signers: Vec<(PublicKey, bool, Option<String>)>,
    /// Text to show when there are no signatures.
    fallback: String,
}

impl SignatureSummary {
    fn read(plugin: &str, trust: &TrustPolicy) -> Result<Self, Failure> {
        let none =
            |package, fallback: &str| Self { package, signers: Vec::new(), fallback: fallback.to_owned() };
        let path = match locate(plugin)? {
            PluginLocation::Bundled(_) => return Ok(none(None, "not required for a bundled plugin")),
            PluginLocation::File(path) if !Package::has_manifest(&path) => {
                return Ok(none(None, "none: a plugin without a manifest cannot be signed"));
            }
            PluginLocation::File(path) => path,
        };
        let package = Package::read(&path).map_err(Failure::failed)?;
        let statement = package.statement();
        let digest = Some(statement.digest());
        let Some(text) = &package.signature else { return Ok(none(digest, "none")) };
        let signatures = match Signatures::parse(text) {
            Ok(signatures) => signatures,
            Err(error) => return Ok(none(digest, &format!("invalid signature file: {error}"))),
        };
        let signers = signatures.iter();
        let signers = signers.map(|signature| {
            (signature.key, signature.verifies(&statement), trust.name(&signature.key).map(str::to_owned))
        });
        Ok(Self { package: digest, signers: signers.collect(), fallback: String::new() })
    }

    fn lines(&self) -> String {
        let line = |(key, is_valid, name): &(PublicKey, bool, Option<String>)| match (is_valid, name) {
            (false, _) => format!("INVALID, does not match these files: {key}"),
            (true, Some(name)) => format!("{key}  trusted, {name}"),
            (true, None) => format!("{key}"),
        };
        if self.signers.is_empty() {
            return self.fallback.clone();
        }
        self.signers.iter().map(line).collect::<Vec<_>>().join("\n          ")
    }

    fn json(&self) -> Value {
        let to_json = |(key, is_valid, name): &(PublicKey, bool, Option<String>)| {
            json!({
                "key": key.to_string(),
                "good": is_valid,
                "trusted": name.is_some(),
                "name": name,
            })
        };
        self.signers.iter().map(to_json).collect()
    }
}

fn describe(component: &PluginComponent, info: &PluginInfo, signed: &SignatureSummary) -> String {
    let inspection = &info.inspection;
    let Descriptor { name, version, summary, settings } = &*info.descriptor;
    let mut text = format!("{name} {version}: {summary}\n\n");
    let mut line = |key: &str, value: &str| {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{key:<9} {value}");
    };
    line("world", &inspection.world);
    line("api", &inspection.api);
    line("size", &format!("{} bytes", inspection.size));
    line("sha256", &inspection.sha256);
    if let Some(package) = &signed.package {
        line("package", package);
    }
    line("signed by", &signed.lines());
    line("imports", &inspection.imports.join("\n          "));
    line("exports", &inspection.exports.join("\n          "));
    line("grants", &grants(&component.manifest).join("\n          "));
    line("limits", &limits(&component.manifest).join("\n          "));
    if settings.is_empty() {
        line("settings", "none");
    }
    for (nth, spec) in settings.iter().enumerate() {
        line(if nth == 0 { "settings" } else { "" }, &setting(spec));
    }
    text.trim_end().to_owned()
}

fn setting(spec: &SettingSpec) -> String {
    let default = match (&spec.default, spec.required) {
        (Some(default), _) => format!(", default {default:?}"),
        (None, true) => ", required".into(),
        (None, false) => String::new(),
    };
    format!("{} ({}{default}): {}", spec.key, kind(&spec.kind), spec.summary)
}

fn kind(kind: &SettingKind) -> String {
    match kind {
        SettingKind::Text => "text".into(),
        SettingKind::Integer(low, high) => format!("number {low} to {high}"),
        SettingKind::Boolean => "true or false".into(),
        SettingKind::Choice(choices) => choices.join(" | "),
        SettingKind::Secret => "secret".into(),
    }
}

/// Returns the requested grants in manifest syntax.
fn grants(manifest: &PluginManifest) -> Vec<String> {
    let list = |names: &[String]| format!("{names:?}");
    let grants = &manifest.grants;
    let mut lines = Vec::new();
    if grants.dial {
        lines.push("dial = true".to_owned());
    }
    if !grants.fetch.is_empty() {
        lines.push(format!("fetch = {}", list(&grants.fetch)));
    }
    if !grants.hosts.is_empty() {
        let hosts: Vec<String> = grants.hosts.iter().map(ToString::to_string).collect();
        lines.push(format!("hosts = {}", list(&hosts)));
    }
    if !grants.files.is_empty() {
        lines.push(format!("files = {}", list(&grants.files)));
    }
    if !grants.names.is_empty() {
        lines.push(format!("names = {}", list(&grants.names)));
    }
    if grants.wasi_sockets {
        lines.push("wasi-sockets = true".to_owned());
    }
    if !grants.privileged_settings.is_empty() {
        lines.push(format!("privileged-settings = {}", list(&grants.privileged_settings)));
    }
    lines.extend(grants.ports.iter().map(|key| format!("ports = {key:?}")));
    if !grants.sealed_secrets.is_empty() {
        lines.push(format!("sealed-secrets = {}", list(&grants.sealed_secrets)));
    }
    if lines.is_empty() {
        lines.push("none".to_owned());
    }
    lines
}

fn grants_json(manifest: &PluginManifest) -> Value {
    let grants = &manifest.grants;
    json!({
        "dial": grants.dial,
        "fetch": grants.fetch,
        "hosts": grants.hosts,
        "files": grants.files,
        "names": grants.names,
        "wasi-sockets": grants.wasi_sockets,
        "sealed-secrets": grants.sealed_secrets,
        "privileged-settings": grants.privileged_settings,
        "ports": grants.ports,
    })
}

/// Returns the limits, including defaults.
fn limits(manifest: &PluginManifest) -> Vec<String> {
    let limits = limits_json(manifest);
    let set = limits.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    let line = |(key, value): (&String, &Value)| match value.as_u64() {
        Some(bytes) if matches!(key.as_str(), "memory" | "traffic" | "body") => {
            format!("{key} = {}", muster_base::units::size_literal(bytes))
        }
        _ => format!("{key} = {}", value.as_str().map_or_else(|| value.to_string(), str::to_owned)),
    };
    set.map(line).collect()
}

fn limits_json(manifest: &PluginManifest) -> Value {
    let limits = &manifest.limits;
    let millis = |time: Option<std::time::Duration>| time.map(|time| time.as_millis().to_string() + "ms");
    json!({
        "memory": limits.memory, "deadline": millis(limits.deadline), "cpu": millis(limits.cpu),
        "in-flight": limits.in_flight, "connections": limits.connections, "traffic": limits.traffic,
        "body": limits.body,
    })
}

fn describe_json(component: &PluginComponent, info: &PluginInfo) -> Value {
    let settings: Vec<Value> = info
        .descriptor
        .settings
        .iter()
        .map(|spec| {
            json!({
                "key": spec.key, "kind": kind(&spec.kind), "required": spec.required,
                "default": spec.default, "summary": spec.summary,
            })
        })
        .collect();
    json!({
        "name": info.descriptor.name, "version": info.version, "summary": info.descriptor.summary,
        "kind": info.kind.world(), "world": info.inspection.world, "api": info.inspection.api,
        "imports": info.inspection.imports, "exports": info.inspection.exports,
        "size": info.inspection.size, "sha256": info.inspection.sha256, "settings": settings,
        "grants": grants_json(&component.manifest), "limits": limits_json(&component.manifest),
    })
}
