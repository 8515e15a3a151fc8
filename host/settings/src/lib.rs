//! The settings of a node: typed, and fully validated before anything is opened.
//!
//! They come from a TOML file (documented in `host/server/reference.toml`), overridden by environment
//! variables: `MUSTER_HTTP__BIND` sets `http.bind`. An unknown or invalid value is an error that names the
//! key, its location and the expected form; nothing silently falls back to a default. Relative paths are
//! resolved against the file's directory. This is also the only place that reads the environment.

mod access;
mod cluster;
mod config;
mod container;
pub mod declaration;
mod directives;
mod dns;
mod grpc;
mod health;
mod hooks;
mod http;
mod limits;
mod metadata_keys;
mod nacos;
mod naming;
mod node;
pub mod plugin_secrets;
mod plugins;
mod providers;
mod reader;
mod reload;
mod scope;
mod secrets;
mod shared;
mod sites;
mod takeover;
mod tree;
pub mod trust;
mod validators;
mod values;

pub use access::{AccessMode, AccessNotChosen, AccessSettings, MAX_TOKEN_TTL, is_loopback};
pub use cluster::{ClusterColor, MembershipSettings};
pub use config::{ConfigSettings, EncryptionSettings};
pub use dns::DnsSettings;
pub use grpc::GRPC_OFFSET;
pub use grpc::{GrpcSettings, PortTls, TlsVersion};
pub use health::HealthSettings;
pub use hooks::{HookSettings, MAX_HOOK_RETRY_DELAY};
pub use http::{HttpSettings, UdpSettings};
pub use limits::RateLimitSettings;
pub use naming::NamingSettings;
pub use node::{CompatSettings, LogFormat, LogSettings, NodeSettings, RaftSettings, parse_member};
pub use plugins::{FILTER_TIMEOUT, FILTER_TIMEOUT_RANGE, STANDALONE};
pub use plugins::{
    FilterPolicy, FilterSettings, GrantSettings, LookupSettings, PluginSettings, SubscriberSettings,
};
pub use providers::{LdapSettings, OidcSettings};
pub use reload::{CurrentSettings, SettingsChanges, WrittenValues};
pub use sites::SiteSettings;
pub use takeover::{Takeover, TakeoverError};
pub use tree::{InvalidSetting, SettingLocation};
pub use values::ByteSize;

pub use health::millis;
pub use metadata_keys::MetadataOwner;
pub use reader::nearest;
pub use values::parse_duration;

use crate::trust::UnsignedPolicy;
use muster_base::secret::SecretSource;
use muster_core::cluster::PORT_OFFSET;
use reader::{ReadDiagnostics, SectionReader};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// The settings file that is read if it exists and no other is named.
const SYSTEM_FILE: &str = "/etc/muster/muster.toml";

/// All settings of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// `[node]`
    pub node: NodeSettings,
    /// `[http]`
    pub http: HttpSettings,
    /// `[udp]`
    pub udp: UdpSettings,
    /// `[grpc]`
    pub grpc: GrpcSettings,
    /// `[dns]`
    pub dns: DnsSettings,
    /// `[access]`
    pub access: AccessSettings,
    /// `[limits]`
    pub limits: RateLimitSettings,
    /// `[cluster]`
    pub cluster: MembershipSettings,
    /// `[naming]`
    pub naming: NamingSettings,
    /// `[config]`
    pub config: ConfigSettings,
    /// `[raft]`
    pub raft: RaftSettings,
    /// `[health]`
    pub health: HealthSettings,
    /// `[plugins]`
    pub plugins: PluginSettings,
    /// `[lookup]`
    pub lookup: LookupSettings,
    /// `[[filter]]`
    pub filters: Vec<FilterSettings>,
    /// `[[subscriber]]`
    pub subscribers: Vec<SubscriberSettings>,
    /// `[[hook]]`
    pub hooks: Vec<HookSettings>,
    /// `[[site]]`
    pub sites: Vec<SiteSettings>,
    /// `[[validator]]`.
    pub validators: std::sync::Arc<[muster_core::config::ValidatorBinding]>,
    /// The scopes of all rules above.
    pub scopes: Vec<muster_core::base::scope::RuleScope>,
    /// `[secrets]`
    pub secrets: BTreeMap<String, SecretSource>,
    /// `[log]`
    pub log: LogSettings,
    /// `[compat]`
    pub compat: CompatSettings,
    /// The directory of the file, against which relative paths are resolved.
    pub directory: PathBuf,
    /// The settings file, if any. Some settings are reloaded from it at runtime.
    pub file: Option<PathBuf>,
    /// The values in that file, from which a reload tells what has changed.
    pub written: WrittenValues,
    /// Warnings about likely mistakes, one sentence each.
    pub hints: Vec<String>,
}

impl Default for Settings {
    /// Returns the settings of an empty file.
    fn default() -> Self {
        Self::read("", [], &ReadDiagnostics::default())
    }
}

/// Error returned when the settings cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The file or the environment contains invalid settings.
    #[error(transparent)]
    Invalid(#[from] SettingsProblems),
}

/// All errors in the settings, displayed one per line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsProblems {
    /// The file name, or a placeholder.
    pub file: String,
    /// The errors; never empty.
    pub problems: Vec<InvalidSetting>,
}

impl std::error::Error for SettingsProblems {}

impl fmt::Display for SettingsProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, problem) in self.problems.iter().enumerate() {
            if nth > 0 {
                f.write_str("\n")?;
            }
            match &problem.location {
                Some(SettingLocation::Line(line)) => {
                    write!(f, "{}:{line}: ", self.file)?;
                    InvalidSetting { location: None, ..problem.clone() }.fmt(f)?;
                }
                Some(SettingLocation::Variable(_)) => problem.fmt(f)?,
                None => write!(f, "{}: {problem}", self.file)?,
            }
        }
        Ok(())
    }
}

/// Reads a file in UTF-8, or in UTF-16 with a byte-order mark.
fn read_text(path: &Path) -> Result<String, SettingsError> {
    let text = muster_base::text::read_text(path);
    text.map_err(|source| SettingsError::Unreadable { path: path.to_owned(), source })
}

/// Returns the settings file to use if no argument names one: `MUSTER_CONFIG`, or the system's if it exists.
pub fn default_file() -> Option<PathBuf> {
    let named = std::env::var_os("MUSTER_CONFIG").filter(|path| !path.is_empty()).map(PathBuf::from);
    // A file that may exist but is inaccessible must be reported, not skipped.
    named.or_else(|| Path::new(SYSTEM_FILE).try_exists().unwrap_or(true).then(|| SYSTEM_FILE.into()))
}

/// Returns whether the process runs in the container image.
pub fn is_container() -> bool {
    container::is_enabled(&environment().collect::<Vec<_>>())
}

/// Returns the data directory of a node without a settings file. It does not depend on the working directory.
fn user_data_dir(variables: &[(String, String)]) -> Option<PathBuf> {
    let directory = |name: &str| {
        let (_, path) = variables.iter().find(|(found, _)| found == name)?;
        Some(Path::new(path)).filter(|path| path.is_absolute())
    };
    let in_home =
        || directory("HOME").filter(|home| home.parent().is_some()).map(|home| home.join(".local/share"));
    Some(directory("XDG_DATA_HOME").map(Path::to_owned).or_else(in_home)?.join("muster"))
}

/// Returns the process environment, with the default data directory of a node without a settings file.
fn environment_without_file() -> Vec<(String, String)> {
    const DATA_DIR: &str = "MUSTER_NODE__DATA_DIR";
    let mut variables: Vec<_> = environment().collect();
    if !container::is_enabled(&variables)
        && !variables.iter().any(|(name, _)| name == DATA_DIR)
        && let Some(directory) = user_data_dir(&variables)
    {
        variables.push((DATA_DIR.to_owned(), directory.display().to_string()));
    }
    variables
}

/// Returns the data directory that [`Settings::discover`] would, but disregards invalid settings and
/// everything from a syntax error on. Returns `None` if the file is unreadable.
pub fn discover_data_dir(file: Option<&Path>) -> Option<PathBuf> {
    let ignored = ReadDiagnostics::default();
    let Some(file) = file.map(Path::to_owned).or_else(default_file) else {
        return Some(Settings::read("", environment_without_file(), &ignored).node.data_dir);
    };
    let text = read_text(&file).ok()?;
    let settings = Settings::read(tree::valid_prefix(&text), environment(), &ignored);
    Some(file.parent()?.join(settings.node.data_dir))
}

impl Settings {
    /// Reads `file`, or else [`default_file`], or else only the environment.
    ///
    /// # Errors
    /// The file is unreadable or the settings are invalid.
    pub fn discover(file: Option<&Path>) -> Result<Self, SettingsError> {
        file.map(Path::to_owned)
            .or_else(default_file)
            .map_or_else(Self::from_environment, |file| Self::load(&file))
    }

    /// Returns the settings of a node without a file.
    ///
    /// # Errors
    /// The settings are invalid.
    pub fn from_environment() -> Result<Self, SettingsError> {
        let mut settings = Self::parse("environment", "", environment_without_file())?;
        settings.resolve_paths(Path::new("."));
        settings.split_member_file();
        Ok(settings)
    }

    /// Reads the file at `path` and applies the environment overrides.
    ///
    /// # Errors
    /// The file is unreadable or the settings are invalid.
    pub fn load(path: &Path) -> Result<Self, SettingsError> {
        let text = read_text(path)?;
        let mut settings = Self::parse(&path.display().to_string(), &text, environment())?;
        // The parent of a bare file name is empty and cannot be opened.
        let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
        settings.resolve_paths(directory.unwrap_or_else(|| Path::new(".")));
        settings.split_member_file();
        settings.file = Some(path.to_owned());
        if let Ok(table) = tree::parse(&text) {
            settings.written = WrittenValues::new(&table);
        }
        Ok(settings)
    }

    /// Parses `text` and applies `variables` as overrides. `file` is used only in errors.
    ///
    /// # Errors
    /// Returns all errors found.
    pub fn parse(
        file: &str,
        text: &str,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, SettingsProblems> {
        let diagnostics = ReadDiagnostics::default();
        let settings = Self::read(text, variables, &diagnostics);
        let mut problems = diagnostics.problems.into_inner();
        if problems.is_empty() {
            return Ok(settings);
        }
        problems.sort_by(|a, b| a.location.cmp(&b.location));
        Err(SettingsProblems { file: file.to_owned(), problems })
    }

    fn read(
        text: &str,
        variables: impl IntoIterator<Item = (String, String)>,
        diagnostics: &ReadDiagnostics,
    ) -> Self {
        let mut table = match tree::parse(text) {
            Ok(table) => table,
            Err(problem) => {
                diagnostics.problems.borrow_mut().push(problem);
                return Self::default();
            }
        };
        let variables: Vec<(String, String)> = variables.into_iter().collect();
        diagnostics.problems.borrow_mut().extend(tree::overlay(&mut table, &variables));
        let (problems, hints) = container::apply(&mut table, &variables, &container::Machine::LOCAL);
        diagnostics.problems.borrow_mut().extend(problems);
        let mut root = SectionReader::root(table, diagnostics);
        let access = root.section("access", AccessSettings::read);
        let mut settings = Self {
            node: root.section("node", NodeSettings::read),
            http: root.section("http", HttpSettings::read),
            udp: root.section("udp", UdpSettings::read),
            grpc: root.section("grpc", GrpcSettings::read),
            dns: root.section("dns", |section| DnsSettings::read(section, access.clients)),
            access,
            limits: root.section("limits", RateLimitSettings::read),
            cluster: root.section("cluster", MembershipSettings::read),
            naming: root.section("naming", NamingSettings::read),
            config: root.section("config", ConfigSettings::read),
            raft: root.section("raft", RaftSettings::read),
            health: root.section("health", HealthSettings::read),
            plugins: root.section("plugins", PluginSettings::read),
            lookup: root.section("lookup", LookupSettings::read),
            filters: root.list("filter", FilterSettings::read),
            subscribers: root.list("subscriber", SubscriberSettings::read).into_iter().flatten().collect(),
            hooks: hooks::read(&mut root),
            sites: sites::read(&mut root),
            validators: validators::read(&mut root),
            scopes: diagnostics.scopes.take(),
            secrets: secrets::read(&mut root),
            log: root.section("log", LogSettings::read),
            compat: root.section("compat", CompatSettings::read),
            directory: PathBuf::new(),
            file: None,
            written: WrittenValues::default(),
            hints,
        };
        settings.hints.extend(settings.misspelled_variables(&variables, diagnostics));
        for (name, check) in settings.health.rules.checks() {
            let warnings = check.settings.checker.warnings();
            settings.hints.extend(warnings.iter().map(|warning| format!("health.checks.{name}: {warning}")));
        }
        if settings.is_clustered() && settings.cluster.previous_secret.is_some() {
            let hint = "cluster.previous-secret admits any node that has the old secret; remove it once all \
                        members have the new one";
            settings.hints.push(hint.to_owned());
        }
        if settings.is_clustered() && settings.plugins.unsigned == Some(UnsignedPolicy::Allow) {
            root.problem(
                "plugins.unsigned",
                "\"allow\" is only for standalone nodes. On a cluster member, sign the plugins \
                 (`muster plugin sign`) and add the key to plugins.trust-keys, or use \"warn\"",
            );
        }
        for (is_needed, key, offset) in [
            (settings.grpc.enabled && settings.grpc.bind.is_none(), "grpc.bind", GRPC_OFFSET),
            (settings.is_clustered() && settings.cluster.bind.is_none(), "cluster.bind", PORT_OFFSET),
        ] {
            let port = settings.http.bind.port();
            if is_needed && port.checked_add(offset).is_none() {
                let message =
                    format!("port {port} plus {offset} is out of range; choose a lower port, or set {key}");
                root.problem("http.bind", message);
            }
        }
        root.finish();
        settings
    }

    /// Returns hints for variables that lack a double underscore. Ignores other variables with our prefix and
    /// those that hold a secret.
    fn misspelled_variables(
        &self,
        variables: &[(String, String)],
        diagnostics: &ReadDiagnostics,
    ) -> Vec<String> {
        let known = diagnostics.known.borrow();
        let is_secret = |name: &String| {
            self.secrets
                .values()
                .any(|source| matches!(source, SecretSource::Variable(variable) if variable == name))
        };
        let names = variables.iter().map(|(name, _)| name).filter(|name| !is_secret(name));
        let hint = |name: &String| {
            let intended = tree::intended_variable(name, known.iter())?;
            Some(format!("the environment variable {name} has no effect; did you mean {intended}?"))
        };
        names.filter_map(hint).collect()
    }

    fn resolve_paths(&mut self, directory: &Path) {
        let paths =
            [Some(&mut self.node.data_dir), self.plugins.directory.as_mut(), self.plugins.cache_dir.as_mut()];
        let files = self.secrets.values_mut().filter_map(|source| match source {
            SecretSource::File(path) => Some(path),
            _ => None,
        });
        let files = files.chain(self.access.files());
        let files = files.chain(self.sites.iter_mut().filter_map(|site| site.tls_ca.as_mut()));
        for path in
            paths.into_iter().flatten().chain(files).chain(self.grpc.tls.files()).chain(self.http.tls.files())
        {
            *path = directory.join(&path);
        }
        self.directory = directory.to_owned();
    }

    /// Splits an absolute member file path into directory and name, because a lookup can read from only one
    /// directory (by default that of the settings).
    fn split_member_file(&mut self) {
        let Some(file) = self.lookup.settings.get_mut("file") else { return };
        let path = PathBuf::from(&*file);
        if let (true, Some(directory), Some(name)) =
            (path.is_absolute(), path.parent(), path.file_name().and_then(|name| name.to_str()))
        {
            name.clone_into(file);
            self.directory = directory.to_owned();
        }
    }

    /// Returns whether the node can have other members.
    pub fn is_clustered(&self) -> bool {
        self.lookup.kind != STANDALONE && self.cluster.secret.is_some()
    }

    /// Returns the cache directory for compiled plugins.
    pub fn plugin_cache(&self) -> PathBuf {
        self.plugins.cache_dir.clone().unwrap_or_else(|| self.node.data_dir.join("plugin-cache"))
    }

    /// Returns the limits on concurrent health checks.
    pub fn probe_limits(&self) -> muster_core::naming::ProbeLimits {
        self.health.limits(self.plugins.threads(), self.plugins.max_in_flight.get())
    }
}

/// Returns the process environment, without variables that are not Unicode.
fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

#[cfg(test)]
mod tests;
