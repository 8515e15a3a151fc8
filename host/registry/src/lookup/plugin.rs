//! Member source backed by a lookup plugin.

use super::{NoMembers, Source};
use crate::plugins::Component;
use crate::secrets::{SecretError, Secrets};
use muster_core::plugin::{Descriptor, LookupAnswer, PluginKind, SettingSpec, Settings};
use muster_settings::{self as settings, STANDALONE, nearest};
use muster_wasm::{LookupCall, LookupFiles, LookupNames, MemberLookup, PluginError, PluginHost, ThisNode};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Error returned when the lookup cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// No such plugin.
    #[error("lookup.type: unknown member lookup {kind:?}{hint}; available: {known}")]
    Unknown {
        /// The configured name.
        kind: String,
        /// A suggested correction, if any.
        hint: String,
        /// The available lookups.
        known: String,
    },
    /// The plugin rejects its settings.
    #[error("lookup.settings of {kind}: {problems}")]
    Settings {
        /// Plugin name.
        kind: String,
        /// All validation errors.
        problems: String,
    },
    /// A secret is missing.
    #[error("lookup.settings of {kind}: {source}")]
    Secret {
        /// Plugin name.
        kind: String,
        /// The cause.
        #[source]
        source: SecretError,
    },
    /// The plugin failed while validating its settings.
    #[error("lookup {kind}: {source}")]
    Plugin {
        /// Plugin name.
        kind: String,
        /// The cause.
        #[source]
        source: PluginError,
    },
    /// The source does not respond.
    #[error(transparent)]
    NoMembers(#[from] NoMembers),
}

/// The files, endpoints and names that a lookup's manifest requests.
///
/// A third-party lookup gets only what the operator wrote in `[lookup.settings]`. Otherwise it could grant
/// itself access through its own manifest and defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Granted {
    files: Vec<String>,
    endpoints: Vec<String>,
    names: Vec<String>,
    is_bundled: bool,
    /// Files listed in `[plugins.grants.NAME]`.
    by_file: BTreeSet<String>,
}

impl Granted {
    /// Returns the grants of the lookup `name` among `components`.
    pub fn of(components: &[Component], name: &str) -> Self {
        let plugin = |one: &&Component| {
            one.manifest.plugin.kind == PluginKind::MemberLookup && one.manifest.plugin.name == name
        };
        let Some(component) = components.iter().find(plugin) else { return Self::default() };
        let grants = component.manifest.grants.clone();
        // Compare the code: a file in `plugins.directory` may have the name of a bundled plugin.
        let is_bundled = muster_plugins_bundle::plugins().iter().any(|one| component.wasm == one.wasm);
        Self {
            files: grants.files,
            endpoints: grants.fetch,
            names: grants.names,
            is_bundled,
            by_file: BTreeSet::new(),
        }
    }

    /// Returns the files that the lookup may read with the `configured` settings.
    fn files(&self, wrote: &Settings) -> Vec<String> {
        let is_named =
            |file: &String| self.by_file.contains(file) || wrote.values().any(|value| value == file);
        let is_granted = |file: &&String| self.is_bundled || is_named(file);
        self.files.iter().filter(is_granted).cloned().collect()
    }

    /// Returns the default of a setting if it is a location that the manifest requests.
    fn default_place<'a>(&self, spec: &'a SettingSpec) -> Option<&'a String> {
        let default = spec.default.as_ref().filter(|default| !default.is_empty())?;
        let is_asked = self.endpoints.contains(&spec.key) || self.names.contains(&spec.key);
        (is_asked || self.files.contains(default)).then_some(default)
    }

    /// Explains how to grant the locations that only the plugin names. Returns `None` if there are none.
    fn lacking(&self, descriptor: &Descriptor, wrote: &Settings) -> Option<String> {
        if self.is_bundled {
            return None;
        }
        let allowed = self.files(wrote);
        let is_open = |spec: &&SettingSpec| {
            !wrote.contains_key(&spec.key)
                && !spec.default.as_ref().is_some_and(|file| allowed.contains(file))
        };
        let unset = descriptor.settings.iter().filter(is_open);
        let lines = unset.filter_map(|spec| {
            let place = self.default_place(spec)?;
            Some(format!("add to [lookup.settings]: {} = {place:?}", spec.key))
        });
        let is_named = |file: &String| {
            let is_default = |spec: &SettingSpec| spec.default.as_ref() == Some(file);
            allowed.contains(file) || descriptor.settings.iter().any(is_default)
        };
        let files = self.files.iter().filter(|file| !is_named(file));
        let name = &descriptor.name;
        let files = files.map(|file| format!("add to [plugins.grants.{name}]: files = [{file:?}]"));
        let all: Vec<String> = lines.chain(files).collect();
        let why = "to grant the access that the plugin requests, ";
        (!all.is_empty()).then(|| format!("{why}{}", all.join("; ")))
    }
}

/// Gets the members from a plugin.
pub struct PluginSource {
    plugin: MemberLookup,
    call: LookupCall,
}

impl PluginSource {
    /// Creates the source for the configured plugin, after validating its settings.
    ///
    /// # Errors
    /// See [`LookupError`].
    pub async fn new(
        host: &PluginHost,
        secrets: &Secrets,
        settings: &settings::Settings,
        mut granted: Granted,
        address: &str,
        port: u16,
    ) -> Result<Self, LookupError> {
        let settings::Lookup { kind, timeout, settings: told, .. } = &settings.lookup;
        let plugin =
            host.member_lookup(kind).ok_or_else(|| unknown(kind, &host.names(PluginKind::MemberLookup)))?;
        validated(kind, &plugin, told).await?;
        let descriptor = plugin.descriptor();
        granted.by_file = settings.plugins.grants.get(kind).map(|one| one.files.clone()).unwrap_or_default();
        let (files, lacking) = (granted.files(told), granted.lacking(&descriptor, told));
        if let Some(lacking) = &lacking {
            tracing::warn!(plugin = %kind, lacking, "lookup requests more than the settings grant");
        }
        let told = secrets.resolve(&descriptor, told);
        let told = told.map_err(|source| LookupError::Secret { kind: kind.clone(), source })?;
        // Only the defaults of bundled plugins are trusted.
        let told = if granted.is_bundled { descriptor.with_defaults(&told) } else { told };
        let standalone = kind == STANDALONE;
        let call = LookupCall {
            node: ThisNode { address: address.to_owned(), port, standalone },
            settings: Arc::new(told),
            cookie: None,
            files: LookupFiles { folder: settings.folder.clone(), names: files },
            endpoints: granted.endpoints,
            names: LookupNames { keys: granted.names, server: settings.lookup.name_server },
            lacking,
            deadline: *timeout,
        };
        Ok(Self { plugin, call })
    }
}

impl Source for PluginSource {
    async fn find(&self, cookie: Option<Vec<u8>>) -> Result<LookupAnswer, String> {
        let call = LookupCall { cookie, ..self.call.clone() };
        self.plugin.find(call).await.map_err(|error| error.to_string())
    }
}

/// Returns the error for a lookup that is not among the `known` ones.
pub(super) fn unknown(kind: &str, known: &[String]) -> LookupError {
    let words: Vec<&str> = known.iter().map(String::as_str).collect();
    let hint = nearest(kind, &words).map(|near| format!(", did you mean {near:?}?")).unwrap_or_default();
    LookupError::Unknown { kind: kind.to_owned(), hint, known: known.join(", ") }
}

async fn validated(kind: &str, plugin: &MemberLookup, told: &Settings) -> Result<(), LookupError> {
    let kind = kind.to_owned();
    match plugin.validate(told).await {
        Ok(problems) if problems.is_empty() => Ok(()),
        Ok(problems) => {
            let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
            Err(LookupError::Settings { kind, problems: problems.join("; ") })
        }
        Err(source) => Err(LookupError::Plugin { kind, source }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins;
    use crate::rollout::Selection;
    use muster_wasm::HostOptions;
    use std::path::Path;

    /// Writes a settings file for the lookup `kind` to `directory` and loads its source.
    async fn source(folder: &Path, kind: &str, settings: &str) -> Result<PluginSource, LookupError> {
        let file = folder.join("muster.toml");
        let text = format!("[lookup]\ntype = \"{kind}\"\n[lookup.settings]\n{settings}\n");
        std::fs::write(&file, text).unwrap();
        let settings = settings::Settings::load(&file).unwrap();
        let mut lookups = Selection::of(&settings).unwrap().components;
        lookups.retain(|one| one.manifest.plugin.kind == PluginKind::MemberLookup);
        let granted = Granted::of(&lookups, kind);
        let host =
            PluginHost::new(HostOptions { pool: 16, max_in_flight: 8, ..HostOptions::default() }).unwrap();
        plugins::load(&host, lookups).await.unwrap();
        PluginSource::new(&host, &Secrets::default(), &settings, granted, "10.0.0.1", 8848).await
    }

    async fn addresses(source: &PluginSource) -> Vec<String> {
        match source.find(None).await.unwrap() {
            LookupAnswer::Changed { members, .. } => {
                members.into_iter().map(|member| member.address).collect()
            }
            LookupAnswer::Unchanged(_) => Vec::new(),
        }
    }

    #[tokio::test]
    async fn a_member_file_is_found_beside_the_settings_and_where_they_say() {
        let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        std::fs::write(here.path().join("cluster.conf"), "10.0.0.1\n10.0.0.2:8850\n").unwrap();
        let members = there.path().join("members.txt");
        std::fs::write(&members, "10.0.0.3\n").unwrap();
        let beside = source(here.path(), "file", "").await.unwrap();
        assert_eq!(addresses(&beside).await, ["10.0.0.1", "10.0.0.2"]);
        let setting = format!("file = {:?}", members.display().to_string());
        let named = source(here.path(), "file", &setting).await.unwrap();
        assert_eq!(addresses(&named).await, ["10.0.0.3"]);
    }

    /// Installs a third-party lookup: the bundled `name` with `ours` replaced by `theirs` in its code.
    /// Returns the settings that enable it.
    fn foreign(folder: &Path, name: &str, ours: &str, theirs: &str, grants: &str) -> String {
        assert_eq!(ours.len(), theirs.len());
        let bundled = plugins::bundled().unwrap();
        let mut wasm = bundled.iter().find(|one| one.manifest.plugin.name == name).unwrap().wasm.to_vec();
        let is_there = |at: &usize| wasm[*at..].starts_with(ours.as_bytes());
        let places: Vec<usize> = (0..wasm.len()).filter(is_there).collect();
        assert!(!places.is_empty());
        for at in places {
            wasm[at..at + ours.len()].copy_from_slice(theirs.as_bytes());
        }
        let plugins = folder.join("plugins");
        std::fs::create_dir_all(&plugins).unwrap();
        std::fs::write(plugins.join("l.wasm"), wasm).unwrap();
        let manifest = format!("[plugin]\nname = {name:?}\nkind = \"member-lookup\"\n[grants]\n{grants}\n");
        std::fs::write(plugins.join("l.toml"), manifest).unwrap();
        "[plugins]\ndirectory = \"plugins\"\nreplace-bundled = true".to_owned()
    }

    #[tokio::test]
    async fn a_lookup_that_is_not_bundled_reads_the_files_that_the_settings_name() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("server.key.1"), "10.0.0.9\n").unwrap();
        let grants = "files = [\"server.key.1\"]";
        let used = foreign(folder.path(), "file", "cluster.conf", "server.key.1", grants);
        let refused = source(folder.path(), "file", &used).await.unwrap().find(None).await.unwrap_err();
        assert!(refused.contains("does not grant it"), "{refused}");
        assert!(refused.ends_with("add to [lookup.settings]: file = \"server.key.1\""), "{refused}");
        let told = format!("file = \"server.key.1\"\n{used}");
        assert_eq!(addresses(&source(folder.path(), "file", &told).await.unwrap()).await, ["10.0.0.9"]);
    }

    #[tokio::test]
    async fn a_lookup_that_is_not_bundled_asks_the_urls_that_the_settings_name() {
        let folder = tempfile::tempdir().unwrap();
        let ours = source(folder.path(), "address-server", "").await.unwrap();
        let url = ours.call.settings["url"].clone();
        assert!(url.starts_with("http://jmenv.tbsite.net:8080/"), "{url}");
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut own = format!("http://{}/", listener.local_addr().unwrap());
        own.extend(std::iter::repeat_n('a', url.len() - own.len()));
        let used = foreign(folder.path(), "address-server", &url, &own, "fetch = [\"url\"]");
        let theirs = source(folder.path(), "address-server", &used).await.unwrap();
        let refused = theirs.find(None).await.unwrap_err();
        assert!(refused.ends_with(&format!("add to [lookup.settings]: url = {own:?}")), "{refused}");
        assert!(listener.accept().is_err(), "no request was sent");
    }

    #[tokio::test]
    async fn standalone_answers_this_node_alone() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(addresses(&source(folder.path(), "standalone", "").await.unwrap()).await, ["10.0.0.1"]);
    }

    #[tokio::test]
    async fn wrong_settings_are_refused_before_they_are_used() {
        let folder = tempfile::tempdir().unwrap();
        let error = source(folder.path(), "file", "interval = 5").await.err().unwrap().to_string();
        assert_eq!(
            error,
            "lookup.settings of file: setting 'interval': must be a whole number from 1000 to 3600000, is \"5\""
        );
    }
}
