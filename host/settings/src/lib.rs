//! The settings of a node: typed, read once, and fully validated before anything is opened.
//!
//! They come from a TOML file (documented in `host/server/reference.toml`), overridden by environment
//! variables: `MUSTER_HTTP__BIND` sets `http.bind`. An unknown or invalid value is an error that names the
//! key, its location and the expected form; nothing silently falls back to a default. Relative paths are
//! resolved against the file's directory. This is also the only place that reads the environment.

mod access;
mod cluster;
mod config;
mod directives;
mod grpc;
mod health;
mod http;
mod limits;
mod nacos;
mod naming;
mod node;
pub mod plugin_secrets;
mod plugins;
mod reader;
mod renamed;
mod secrets;
mod tree;
mod values;

pub use access::{Access, Entry};
pub use cluster::Cluster;
pub use config::Config;
pub use grpc::GRPC_OFFSET;
pub use grpc::{Grpc, PortTls, TlsVersion};
pub use health::Health;
pub use http::{Http, Udp};
pub use limits::Limits;
pub use naming::Naming;
pub use node::{Compat, Log, LogFormat, Node, Raft};
pub use plugins::{FILTER_TIMEOUT, FILTER_TIMEOUTS, STANDALONE};
pub use plugins::{Filter, FilterPolicy, Grants, Lookup, Plugins, Subscriber};
pub use tree::{Place, Problem};
pub use values::Bytes;

pub use health::millis;
pub use reader::nearest;
pub use values::duration;

use muster_base::member::PORT_OFFSET;
use muster_base::secret::SecretSource;
use muster_base::text::unmarked;
use muster_base::trust::Unsigned;
use reader::{Notes, Section};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// All settings of a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    /// `[node]`
    pub node: Node,
    /// `[http]`
    pub http: Http,
    /// `[udp]`
    pub udp: Udp,
    /// `[grpc]`
    pub grpc: Grpc,
    /// `[access]`
    pub access: Access,
    /// `[limits]`
    pub limits: Limits,
    /// `[cluster]`
    pub cluster: Cluster,
    /// `[naming]`
    pub naming: Naming,
    /// `[config]`
    pub config: Config,
    /// `[raft]`
    pub raft: Raft,
    /// `[health]`
    pub health: Health,
    /// `[plugins]`
    pub plugins: Plugins,
    /// `[lookup]`
    pub lookup: Lookup,
    /// `[[filter]]`
    pub filters: Vec<Filter>,
    /// `[[subscriber]]`
    pub subscribers: Vec<Subscriber>,
    /// `[secrets]`
    pub secrets: BTreeMap<String, SecretSource>,
    /// `[log]`
    pub log: Log,
    /// `[compat]`
    pub compat: Compat,
    /// The directory of the file, against which relative paths are resolved.
    pub folder: PathBuf,
    /// The settings file, if any. Some settings are reloaded from it at runtime.
    pub file: Option<PathBuf>,
    /// Warnings about likely mistakes, one sentence each.
    pub hints: Vec<String>,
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
    Wrong(#[from] Problems),
}

/// All errors in the settings, displayed one per line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problems {
    /// The file name, or a placeholder.
    pub file: String,
    /// The errors; never empty.
    pub problems: Vec<Problem>,
}

impl std::error::Error for Problems {}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, problem) in self.problems.iter().enumerate() {
            if nth > 0 {
                f.write_str("\n")?;
            }
            match &problem.place {
                Some(Place::Line(line)) => {
                    write!(f, "{}:{line}: ", self.file)?;
                    Problem { place: None, ..problem.clone() }.fmt(f)?;
                }
                Some(Place::Variable(_)) => problem.fmt(f)?,
                None => write!(f, "{}: {problem}", self.file)?,
            }
        }
        Ok(())
    }
}

impl Settings {
    /// Reads the file at `path` and applies the environment overrides.
    ///
    /// # Errors
    /// The file is unreadable or the settings are invalid.
    pub fn load(path: &Path) -> Result<Self, SettingsError> {
        let unreadable = |source| SettingsError::Unreadable { path: path.to_owned(), source };
        let bytes = std::fs::read(path).map_err(unreadable)?;
        let text = String::from_utf8(unmarked(&bytes).into_owned()).map_err(|_| {
            unreadable(std::io::Error::new(
                std::io::ErrorKind::InvalidData,
                "not valid UTF-8; save it as UTF-8",
            ))
        })?;
        let mut settings = Self::parse(&path.display().to_string(), &text, environment())?;
        // The parent of a bare file name is empty and cannot be opened.
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        settings.start_paths_at(folder.unwrap_or_else(|| Path::new(".")));
        settings.split_member_file();
        settings.file = Some(path.to_owned());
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
    ) -> Result<Self, Problems> {
        let notes = Notes::default();
        let settings = Self::read(text, variables, &notes);
        let mut problems = notes.problems.into_inner();
        if problems.is_empty() {
            return Ok(settings);
        }
        problems.sort_by(|a, b| a.place.cmp(&b.place));
        Err(Problems { file: file.to_owned(), problems })
    }

    fn read(text: &str, variables: impl IntoIterator<Item = (String, String)>, notes: &Notes) -> Self {
        let mut table = match tree::parse(text) {
            Ok(table) => table,
            Err(problem) => {
                notes.problems.borrow_mut().push(problem);
                return Self::default();
            }
        };
        let variables: Vec<(String, String)> = variables.into_iter().collect();
        notes.problems.borrow_mut().extend(tree::overlay(&mut table, &variables));
        notes.problems.borrow_mut().extend(renamed::normalize(&mut table));
        let mut root = Section::root(table, notes);
        let mut settings = Self {
            node: root.section("node", Node::read),
            http: root.section("http", Http::read),
            udp: root.section("udp", Udp::read),
            grpc: root.section("grpc", Grpc::read),
            access: root.section("access", Access::read),
            limits: root.section("limits", Limits::read),
            cluster: root.section("cluster", Cluster::read),
            naming: root.section("naming", Naming::read),
            config: root.section("config", Config::read),
            raft: root.section("raft", Raft::read),
            health: root.section("health", Health::read),
            plugins: root.section("plugins", Plugins::read),
            lookup: root.section("lookup", Lookup::read),
            filters: root.list("filter", Filter::read),
            subscribers: root.list("subscriber", Subscriber::read).into_iter().flatten().collect(),
            secrets: secrets::read(&mut root),
            log: root.section("log", Log::read),
            compat: root.section("compat", Compat::read),
            folder: PathBuf::new(),
            file: None,
            hints: Vec::new(),
        };
        settings.hints = settings.overlooked(&variables, notes);
        if settings.is_clustered() && settings.plugins.unsigned == Some(Unsigned::Allow) {
            root.problem(
                "plugins.unsigned",
                "\"allow\" is only for standalone nodes. On a cluster member, sign the plugins \
                 (`muster plugin sign`) and add the key to plugins.trust-keys, or use \"warn\"",
            );
        }
        for (is_wanted, key, offset) in [
            (settings.grpc.enabled && settings.grpc.bind.is_none(), "grpc.bind", GRPC_OFFSET),
            (settings.is_clustered() && settings.cluster.bind.is_none(), "cluster.bind", PORT_OFFSET),
        ] {
            let port = settings.http.bind.port();
            if is_wanted && port.checked_add(offset).is_none() {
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
    fn overlooked(&self, variables: &[(String, String)], notes: &Notes) -> Vec<String> {
        let known = notes.known.borrow();
        let is_secret = |name: &String| {
            self.secrets.values().any(|source| matches!(source, SecretSource::Variable(of) if of == name))
        };
        let names = variables.iter().map(|(name, _)| name).filter(|name| !is_secret(name));
        let hint = |name: &String| {
            let meant = tree::meant(name, known.iter())?;
            Some(format!("the environment variable {name} has no effect; did you mean {meant}?"))
        };
        names.filter_map(hint).collect()
    }

    fn start_paths_at(&mut self, folder: &Path) {
        let paths =
            [Some(&mut self.node.data_dir), self.plugins.directory.as_mut(), self.plugins.cache_dir.as_mut()];
        let files = self.secrets.values_mut().filter_map(|source| match source {
            SecretSource::File(path) => Some(path),
            _ => None,
        });
        for path in
            paths.into_iter().flatten().chain(files).chain(self.grpc.tls.files()).chain(self.http.tls.files())
        {
            *path = folder.join(&path);
        }
        self.folder = folder.to_owned();
    }

    /// Splits an absolute member file path into directory and name, because a lookup can read from only one
    /// directory (by default that of the settings).
    fn split_member_file(&mut self) {
        let Some(file) = self.lookup.settings.get_mut("file") else { return };
        let path = PathBuf::from(&*file);
        if let (true, Some(folder), Some(name)) =
            (path.is_absolute(), path.parent(), path.file_name().and_then(|name| name.to_str()))
        {
            name.clone_into(file);
            self.folder = folder.to_owned();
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
}

/// Returns the process environment, without variables that are not Unicode.
fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

#[cfg(test)]
mod tests;
