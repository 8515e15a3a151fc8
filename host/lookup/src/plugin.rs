//! Member source backed by a lookup plugin.

use crate::{MemberSource, NoMembers};
use arc_swap::{ArcSwap, ArcSwapOption};
use muster_core::verdicts::plugin::{
    Descriptor, FoundMember, LookupResponse, PluginKind, SettingSpec, Settings,
};
use muster_rollout::ActiveTrials;
use muster_rollout::plugins::PluginComponent;
use muster_settings::plugin_secrets::{SecretError, SecretStore};
use muster_settings::{self as settings, STANDALONE, nearest};
use muster_wasm::{
    FaultKind, LookupCall, LookupFiles, LookupNames, PluginError, PluginHost, PluginVersion, ThisNode,
};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

/// Error returned when the lookup cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// No such plugin.
    #[error(
        "lookup.type: unknown member lookup {kind:?}{hint}; available: {available}. If it is a plugin of \
         your own, copy its files into plugins.directory: a node needs its lookup before it can fetch \
         plugins from other members"
    )]
    Unknown {
        /// The configured name.
        kind: String,
        /// A suggested correction, if any.
        hint: String,
        /// The available lookups.
        available: String,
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
pub struct LookupGrants {
    files: Vec<String>,
    endpoints: Vec<String>,
    names: Vec<String>,
    is_bundled: bool,
    /// Files listed in `[plugins.grants.NAME]`.
    granted_files: BTreeSet<String>,
}

impl LookupGrants {
    /// Returns the grants of the lookup `name` among `components`.
    pub fn from_components(components: &[PluginComponent], name: &str) -> Self {
        let plugin = |item: &&PluginComponent| {
            item.manifest.plugin.kind == PluginKind::MemberLookup && item.manifest.plugin.name == name
        };
        let Some(component) = components.iter().find(plugin) else { return Self::default() };
        let grants = component.manifest.grants.clone();
        // Compare the code: a file in `plugins.directory` may have the name of a bundled plugin.
        let is_bundled = muster_plugins_bundle::plugins().iter().any(|item| component.wasm == item.wasm);
        Self {
            files: grants.files,
            endpoints: grants.fetch,
            names: grants.names,
            is_bundled,
            granted_files: BTreeSet::new(),
        }
    }

    /// Returns the files that the lookup may read with the `configured` settings.
    fn files(&self, configured: &Settings) -> Vec<String> {
        let is_named = |file: &String| {
            self.granted_files.contains(file) || configured.values().any(|value| value == file)
        };
        let is_granted = |file: &&String| self.is_bundled || is_named(file);
        self.files.iter().filter(is_granted).cloned().collect()
    }

    /// Returns the default of a setting if it is a location that the manifest requests.
    fn requested_default<'a>(&self, spec: &'a SettingSpec) -> Option<&'a String> {
        let default = spec.default.as_ref().filter(|default| !default.is_empty())?;
        let is_requested = self.endpoints.contains(&spec.key) || self.names.contains(&spec.key);
        (is_requested || self.files.contains(default)).then_some(default)
    }

    /// Explains how to grant the locations that only the plugin names. Returns `None` if there are none.
    fn missing_grants_hint(&self, descriptor: &Descriptor, configured: &Settings) -> Option<String> {
        if self.is_bundled {
            return None;
        }
        let allowed = self.files(configured);
        let is_unset = |spec: &&SettingSpec| {
            !configured.contains_key(&spec.key)
                && !spec.default.as_ref().is_some_and(|file| allowed.contains(file))
        };
        let unset = descriptor.settings.iter().filter(is_unset);
        let lines = unset.filter_map(|spec| {
            let location = self.requested_default(spec)?;
            Some(format!("add to [lookup.settings]: {} = {location:?}", spec.key))
        });
        let is_named = |file: &String| {
            let is_default = |spec: &SettingSpec| spec.default.as_ref() == Some(file);
            allowed.contains(file) || descriptor.settings.iter().any(is_default)
        };
        let files = self.files.iter().filter(|file| !is_named(file));
        let name = &descriptor.name;
        let files = files.map(|file| format!("add to [plugins.grants.{name}]: files = [{file:?}]"));
        let all: Vec<String> = lines.chain(files).collect();
        let prefix = "to grant the access that the plugin requests, ";
        (!all.is_empty()).then(|| format!("{prefix}{}", all.join("; ")))
    }
}

/// The validated settings and grants of a lookup. Any version of its plugin can be called with them.
pub(crate) struct LookupInput {
    /// Plugin name.
    pub(crate) kind: String,
    /// Its settings still have references to secrets, which are resolved for each call.
    pub(crate) call: LookupCall,
    secrets: ArcSwap<SecretStore>,
    /// Set once the lookup is in use.
    pub(crate) trials: OnceLock<ActiveTrials>,
}

/// The response of one version, and the list that results from it.
struct Listing {
    /// Identifies the version, which alone may be given the cookie.
    version: Arc<Descriptor>,
    cookie: Option<Vec<u8>>,
    response: LookupResponse,
    members: Vec<FoundMember>,
}

impl LookupInput {
    /// Validates the configured settings with `version`.
    pub(crate) async fn new(
        version: &PluginVersion,
        secrets: &SecretStore,
        settings: &settings::Settings,
        mut granted: LookupGrants,
        (address, port): (&str, u16),
    ) -> Result<Self, LookupError> {
        let settings::LookupSettings { kind, timeout, settings: plugin_settings, .. } = &settings.lookup;
        validate_settings(kind, version, plugin_settings).await?;
        let descriptor = version.descriptor();
        granted.granted_files =
            settings.plugins.grants.get(kind).map(|item| item.files.clone()).unwrap_or_default();
        let files = granted.files(plugin_settings);
        let missing_grants = granted.missing_grants_hint(&descriptor, plugin_settings);
        if let Some(missing_grants) = &missing_grants {
            tracing::warn!(plugin = %kind, missing_grants, "lookup requests more than the settings grant");
        }
        let resolved = secrets.resolve(&descriptor, plugin_settings);
        resolved.map_err(|source| LookupError::Secret { kind: kind.clone(), source })?;
        // Only the defaults of bundled plugins are trusted.
        let plugin_settings = if granted.is_bundled {
            descriptor.with_defaults(plugin_settings)
        } else {
            plugin_settings.clone()
        };
        let standalone = kind == STANDALONE;
        let call = LookupCall {
            node: ThisNode { address: address.to_owned(), port, standalone },
            settings: Arc::new(plugin_settings),
            cookie: None,
            files: LookupFiles { dir: settings.directory.clone(), names: files },
            endpoints: granted.endpoints,
            names: LookupNames { keys: granted.names, server: settings.lookup.name_server },
            denial_hint: missing_grants,
            deadline: *timeout,
        };
        Ok(Self {
            kind: kind.clone(),
            call,
            secrets: ArcSwap::from_pointee(secrets.clone()),
            trials: OnceLock::new(),
        })
    }

    /// Moves the secrets of this lookup to the node's store, which is reloaded when they change.
    pub(crate) fn move_secrets_to(&self, store: &SecretStore) {
        store.copy_referenced(&self.secrets.load(), &self.call.settings);
        self.secrets.store(Arc::new(store.clone()));
    }

    /// Returns the complete list that `version` finds now, and whether it may lack IPv6 members.
    pub(crate) async fn list(
        &self,
        version: &PluginVersion,
    ) -> Result<(Vec<FoundMember>, bool), LookupError> {
        let found = version.find_members(self.call(&version.descriptor(), None)?).await;
        match found.map_err(|source| LookupError::Plugin { kind: self.kind.clone(), source })? {
            LookupResponse::Changed { members, lacks_ipv6, .. } => Ok((members, lacks_ipv6)),
            LookupResponse::Unchanged(_) => Ok((Vec::new(), false)),
        }
    }

    /// Calls `version`, with the cookie of `earlier` if that is its own.
    /// With another version's cookie it would report no change although it reads the source differently.
    async fn find(&self, version: &PluginVersion, earlier: Option<&Listing>) -> Result<Listing, PluginError> {
        let descriptor = version.descriptor();
        let earlier = earlier.filter(|earlier| Arc::ptr_eq(&earlier.version, &descriptor));
        let cookie = earlier.and_then(|earlier| earlier.cookie.clone());
        let call = self
            .call(&descriptor, cookie.clone())
            .map_err(|error| self.fault(FaultKind::BadSettings, error.to_string()))?;
        let response = version.find_members(call).await?;
        let (members, cookie) = match &response {
            LookupResponse::Changed { members, cookie, next: _, lacks_ipv6: _ } => {
                (members.clone(), Some(cookie.clone()))
            }
            LookupResponse::Unchanged(_) => {
                (earlier.map(|earlier| earlier.members.clone()).unwrap_or_default(), cookie)
            }
        };
        Ok(Listing { version: descriptor, cookie, response, members })
    }

    fn fault(&self, kind: FaultKind, message: String) -> PluginError {
        PluginError::Fault { plugin: self.kind.clone(), kind, setting: None, message }
    }

    fn call(&self, descriptor: &Descriptor, cookie: Option<Vec<u8>>) -> Result<LookupCall, LookupError> {
        let settings = self.secrets.load().resolve(descriptor, &self.call.settings);
        let settings = settings.map_err(|source| LookupError::Secret { kind: self.kind.clone(), source })?;
        Ok(LookupCall { cookie, settings: Arc::new(settings), ..self.call.clone() })
    }
}

/// Gets the members from the active version of a plugin.
pub struct PluginSource {
    host: PluginHost,
    pub(crate) input: Arc<LookupInput>,
    /// The last list that had members.
    last: ArcSwapOption<Listing>,
}

impl PluginSource {
    /// Creates the source for the configured plugin, after validating its settings.
    ///
    /// # Errors
    /// See [`LookupError`].
    pub async fn new(
        host: &PluginHost,
        secrets: &SecretStore,
        settings: &settings::Settings,
        granted: LookupGrants,
        address: &str,
        port: u16,
    ) -> Result<Self, LookupError> {
        let kind = &settings.lookup.kind;
        let version = host
            .active(PluginKind::MemberLookup, kind)
            .ok_or_else(|| unknown_lookup_error(kind, &host.names(PluginKind::MemberLookup)))?;
        let input = LookupInput::new(&version, secrets, settings, granted, (address, port)).await?;
        Ok(Self { host: host.clone(), input: Arc::new(input), last: ArcSwapOption::empty() })
    }
}

impl MemberSource for PluginSource {
    async fn find(&self, cookie: Option<Vec<u8>>) -> Result<LookupResponse, String> {
        let input = &*self.input;
        let kind = PluginKind::MemberLookup;
        let version = self
            .host
            .active(kind, &input.kind)
            .ok_or_else(|| unknown_lookup_error(&input.kind, &[]).to_string())?;
        // The caller keeps its cookie if it refuses a list.
        let earlier = self.last.load_full().filter(|last| cookie.is_some() && last.cookie == cookie);
        let trial = input.trials.get().and_then(|trials| trials.get(kind, &input.kind));
        // A lookup switch may have activated another version.
        let trial = trial.filter(|trial| Arc::ptr_eq(&trial.candidate.descriptor(), &version.descriptor()));
        let earlier = earlier.as_deref();
        let listing = match trial {
            Some(trial) => {
                let find = |version: PluginVersion| async move { input.find(&version, earlier).await };
                trial.supervise(false, find).await
            }
            None => input.find(&version, earlier).await,
        };
        if let Some(calls) = input.trials.get().and_then(|trials| trials.calls(kind, &input.kind))
            && let Ok(call) = input.call(&version.descriptor(), None)
        {
            calls.keep_lookup(&version, call, listing.as_ref().map(|listing| listing.members.len())).await;
        }
        let listing = listing.map_err(|error| error.to_string())?;
        let response = listing.response.clone();
        if !listing.members.is_empty() {
            self.last.store(Some(Arc::new(listing)));
        }
        Ok(response)
    }
}

/// Returns the `HOST:PORT` under which a found member is listed.
pub(crate) fn member_address(member: &FoundMember, default_port: u16) -> String {
    format!("{}:{}", member.address, member.port.unwrap_or(default_port))
}

/// Returns the error for a lookup that is not among the `known` ones.
pub(crate) fn unknown_lookup_error(kind: &str, known: &[String]) -> LookupError {
    let names: Vec<&str> = known.iter().map(String::as_str).collect();
    let hint =
        nearest(kind, &names).map(|suggestion| format!(", did you mean {suggestion:?}?")).unwrap_or_default();
    LookupError::Unknown { kind: kind.to_owned(), hint, available: known.join(", ") }
}

pub(crate) async fn validate_settings(
    kind: &str,
    plugin: &PluginVersion,
    plugin_settings: &Settings,
) -> Result<(), LookupError> {
    let kind = kind.to_owned();
    match plugin.validate(plugin_settings).await {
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
    use muster_rollout::PluginSelection;
    use muster_rollout::plugins;
    use muster_wasm::PluginHostOptions;
    use std::path::Path;

    /// Writes a settings file for the lookup `kind` to `directory` and loads its source.
    async fn source(directory: &Path, kind: &str, settings: &str) -> Result<PluginSource, LookupError> {
        let file = directory.join("muster.toml");
        let text = format!("[lookup]\ntype = \"{kind}\"\n[lookup.settings]\n{settings}\n");
        std::fs::write(&file, text).unwrap();
        let settings = settings::Settings::load(&file).unwrap();
        let mut lookups = PluginSelection::from_settings(&settings).unwrap().components;
        lookups.retain(|item| item.manifest.plugin.kind == PluginKind::MemberLookup);
        let granted = LookupGrants::from_components(&lookups, kind);
        let host =
            PluginHost::new(PluginHostOptions { pool: 16, max_in_flight: 8, ..PluginHostOptions::default() })
                .unwrap();
        plugins::load(&host, lookups).await.unwrap();
        PluginSource::new(&host, &SecretStore::default(), &settings, granted, "10.0.0.1", 8848).await
    }

    async fn addresses(source: &PluginSource) -> Vec<String> {
        match source.find(None).await.unwrap() {
            LookupResponse::Changed { members, .. } => {
                members.into_iter().map(|member| member.address).collect()
            }
            LookupResponse::Unchanged(_) => Vec::new(),
        }
    }

    #[tokio::test]
    async fn member_file_is_read_from_default_or_configured_path() {
        let (directory, other_directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        std::fs::write(directory.path().join("cluster.conf"), "10.0.0.1\n10.0.0.2:8850\n").unwrap();
        let members = other_directory.path().join("members.txt");
        std::fs::write(&members, "10.0.0.3\n").unwrap();
        let default_path = source(directory.path(), "file", "").await.unwrap();
        assert_eq!(addresses(&default_path).await, ["10.0.0.1", "10.0.0.2"]);
        let setting = format!("file = {:?}", members.display().to_string());
        let named = source(directory.path(), "file", &setting).await.unwrap();
        assert_eq!(addresses(&named).await, ["10.0.0.3"]);
    }

    /// Installs a third-party lookup: the bundled `name` with `original` replaced by `replacement` in its
    /// code. Returns the settings that enable it.
    fn install_third_party(
        directory: &Path,
        name: &str,
        original: &str,
        replacement: &str,
        grants: &str,
    ) -> String {
        assert_eq!(original.len(), replacement.len());
        let bundled = plugins::bundled().unwrap();
        let mut wasm = bundled.iter().find(|item| item.manifest.plugin.name == name).unwrap().wasm.to_vec();
        let matches = |at: &usize| wasm[*at..].starts_with(original.as_bytes());
        let offsets: Vec<usize> = (0..wasm.len()).filter(matches).collect();
        assert!(!offsets.is_empty());
        for at in offsets {
            wasm[at..at + original.len()].copy_from_slice(replacement.as_bytes());
        }
        let plugins = directory.join("plugins");
        std::fs::create_dir_all(&plugins).unwrap();
        std::fs::write(plugins.join("l.wasm"), wasm).unwrap();
        let manifest = format!("[plugin]\nname = {name:?}\nkind = \"member-lookup\"\n[grants]\n{grants}\n");
        std::fs::write(plugins.join("l.toml"), manifest).unwrap();
        "[plugins]\ndirectory = \"plugins\"\nreplace-bundled = true".to_owned()
    }

    #[tokio::test]
    async fn third_party_lookup_reads_only_configured_files() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("server.key.1"), "10.0.0.9\n").unwrap();
        let grants = "files = [\"server.key.1\"]";
        let enabling_settings =
            install_third_party(directory.path(), "file", "cluster.conf", "server.key.1", grants);
        let error =
            source(directory.path(), "file", &enabling_settings).await.unwrap().find(None).await.unwrap_err();
        assert!(error.contains("does not grant it"), "{error}");
        assert!(error.ends_with("add to [lookup.settings]: file = \"server.key.1\""), "{error}");
        let plugin_settings = format!("file = \"server.key.1\"\n{enabling_settings}");
        assert_eq!(
            addresses(&source(directory.path(), "file", &plugin_settings).await.unwrap()).await,
            ["10.0.0.9"]
        );
    }

    #[tokio::test]
    async fn third_party_lookup_fetches_only_configured_urls() {
        let directory = tempfile::tempdir().unwrap();
        let bundled = source(directory.path(), "address-server", "").await.unwrap();
        let url = bundled.input.call.settings["url"].clone();
        assert!(url.starts_with("http://jmenv.tbsite.net:8080/"), "{url}");
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut listener_url = format!("http://{}/", listener.local_addr().unwrap());
        listener_url.extend(std::iter::repeat_n('a', url.len() - listener_url.len()));
        let enabling_settings =
            install_third_party(directory.path(), "address-server", &url, &listener_url, "fetch = [\"url\"]");
        let third_party = source(directory.path(), "address-server", &enabling_settings).await.unwrap();
        let error = third_party.find(None).await.unwrap_err();
        assert!(error.ends_with(&format!("add to [lookup.settings]: url = {listener_url:?}")), "{error}");
        assert!(listener.accept().is_err(), "no request was sent");
    }

    #[tokio::test]
    async fn standalone_returns_only_this_node() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(addresses(&source(directory.path(), "standalone", "").await.unwrap()).await, ["10.0.0.1"]);
    }

    #[tokio::test]
    async fn invalid_settings_are_rejected_before_use() {
        let directory = tempfile::tempdir().unwrap();
        let error = source(directory.path(), "file", "interval = 5").await.err().unwrap().to_string();
        assert_eq!(
            error,
            "lookup.settings of file: setting 'interval': must be a whole number from 1000 to 3600000, is \"5\""
        );
    }
}
