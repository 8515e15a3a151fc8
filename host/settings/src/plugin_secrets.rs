//! Named secrets. Their values are passed only to the plugin that is called with them.

use arc_swap::ArcSwap;
use muster_base::secret::{Secret, SecretSource, env_var};
use muster_base::text::read_text;
use muster_core::verdicts::plugin::{Descriptor, Settings};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Error returned when a secret is unavailable.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// Its file cannot be read.
    #[error("secrets.{name}: cannot read {}: {source}", path.display())]
    File {
        /// Secret name.
        name: String,
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// Its environment variable is not set.
    #[error("secrets.{name}: the environment variable {variable} is not set")]
    Variable {
        /// Secret name.
        name: String,
        /// The variable.
        variable: String,
    },
    /// Several secrets are unavailable.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Several(Vec<Self>),
    /// The secret is not defined.
    #[error("there is no secret named {name:?}; add it to [secrets]")]
    Unknown {
        /// The referenced name.
        name: String,
    },
    /// The secret is not granted to the plugin. Does not reveal whether it exists.
    #[error(
        "{plugin} is not granted the secret {name:?}; to grant it, add to [plugins.grants.{plugin}] \
         in the node's settings: secrets = [{name:?}]{}",
        grant_command_hint(plugin, name)
    )]
    NotGranted {
        /// Plugin name.
        plugin: String,
        /// The referenced name.
        name: String,
    },
}

/// The secrets of this node.
#[derive(Clone, Debug, Default)]
pub struct SecretStore {
    /// The values last loaded.
    all: Arc<ArcSwap<BTreeMap<String, LoadedSecret>>>,
    granted: Arc<ArcSwap<SecretGrants>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct LoadedSecret {
    value: Secret,
    /// The file that it was read from, if any.
    file: Option<PathBuf>,
}

/// Applies changes of secret files to a [`SecretStore`].
///
/// Contents are compared, so it does not matter whether a file is rewritten, renamed into place or reached
/// through a symbolic link that changes.
#[derive(Debug)]
pub struct SecretFileWatcher {
    store: SecretStore,
    /// The result of the previous poll for each secret that differed from its loaded value; `None` if the
    /// file was unreadable.
    differing: BTreeMap<String, Option<Secret>>,
}

impl SecretFileWatcher {
    /// Creates a watcher for the files of `store`.
    pub fn new(store: SecretStore) -> Self {
        Self { store, differing: BTreeMap::new() }
    }

    /// Reads the files. Returns the names of the reloaded secrets, and an error for each file that has become
    /// unusable and so keeps its value. Blocks on the disk.
    ///
    /// A new value is used once two consecutive polls have read it, since the file may be partly written.
    pub fn poll(&mut self) -> Vec<Result<String, SecretError>> {
        let previous = std::mem::take(&mut self.differing);
        let mut events = Vec::new();
        for (name, loaded) in self.store.all.load_full().iter() {
            // A pipe can be read only once.
            let is_special = |path: &&Path| path.metadata().is_ok_and(|metadata| !metadata.is_file());
            let Some(path) = loaded.file.as_deref().filter(|path| !is_special(path)) else { continue };
            let read = read_secret_file(name, path).and_then(|value| {
                if value.reveal().is_empty() && value != loaded.value {
                    let source = io::Error::new(io::ErrorKind::UnexpectedEof, "the file is empty");
                    return Err(SecretError::File { name: name.clone(), path: path.to_owned(), source });
                }
                Ok(value)
            });
            let is_repeated = previous.get(name).map(Option::as_ref) == Some(read.as_ref().ok());
            match read {
                Ok(value) if value == loaded.value => {}
                Ok(value) if is_repeated => {
                    self.store.update(|all| {
                        // A concurrent reload may have redefined the secret.
                        if let Some(current) = all.get_mut(name).filter(|current| **current == *loaded) {
                            current.value = value.clone();
                        }
                    });
                    events.push(Ok(name.clone()));
                }
                Ok(value) => drop(self.differing.insert(name.clone(), Some(value))),
                Err(error) => {
                    self.differing.insert(name.clone(), None);
                    events.extend((!is_repeated).then_some(Err(error)));
                }
            }
        }
        events
    }
}

/// The secrets granted to each health check, by check name.
pub type SecretGrants = BTreeMap<String, BTreeSet<String>>;

/// Returns a hint with the `plugin grant` command. The names come from whoever registers a service, so the
/// hint is omitted if they are unsafe to paste into a shell.
fn grant_command_hint(plugin: &str, name: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_plain =
        |text: &str| text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(plain);
    if is_plain(plugin) && is_plain(name) {
        format!(", or with plugins.cluster-grants = true run: muster plugin grant {plugin} --secrets {name}")
    } else {
        String::new()
    }
}

impl SecretStore {
    /// Loads the secrets from their sources.
    ///
    /// # Errors
    /// Reports all unavailable secrets.
    pub fn load(sources: &BTreeMap<String, SecretSource>) -> Result<Self, SecretError> {
        let mut all = BTreeMap::new();
        let mut missing = Vec::new();
        for (name, source) in sources {
            let file = match source {
                SecretSource::File(path) => Some(path.clone()),
                SecretSource::Value(_) | SecretSource::Variable(_) => None,
            };
            match load_secret(name, source) {
                Ok(value) => drop(all.insert(name.clone(), LoadedSecret { value, file })),
                Err(error) => missing.push(error),
            }
        }
        match missing.pop() {
            None => Ok(Self { all: Arc::new(ArcSwap::from_pointee(all)), granted: Arc::default() }),
            Some(only) if missing.is_empty() => Err(only),
            Some(last) => {
                missing.push(last);
                Err(SecretError::Several(missing))
            }
        }
    }

    /// Replaces the secrets with those of `other`, for all clones.
    /// Subsequent plugin calls use the new values.
    pub fn copy_all(&self, other: &Self) {
        let loaded = other.all.load_full();
        self.update(|all| all.clone_from(&loaded));
    }

    /// Copies the secrets that `settings` reference from `other`, for all clones.
    pub fn copy_referenced(&self, other: &Self, settings: &Settings) {
        let loaded = other.all.load_full();
        let referenced = settings.values().filter_map(|text| loaded.get_key_value(parse_reference(text)?));
        self.update(|all| {
            all.extend(referenced.clone().map(|(name, secret)| (name.clone(), secret.clone())))
        });
    }

    fn update(&self, change: impl Fn(&mut BTreeMap<String, LoadedSecret>)) {
        self.all.rcu(|all| {
            let mut all = BTreeMap::clone(all);
            change(&mut all);
            all
        });
        // A new `Arc` invalidates the cached resolved settings.
        self.granted.rcu(|granted| SecretGrants::clone(granted));
    }

    /// Sets the secrets granted to health checks.
    #[must_use]
    pub fn with_grants(self, granted: BTreeMap<String, BTreeSet<String>>) -> Self {
        Self { granted: Arc::new(ArcSwap::from_pointee(granted)), ..self }
    }

    /// Replaces the secrets granted to `check`, for all clones.
    pub fn grant(&self, check: &str, names: BTreeSet<String>) {
        self.granted.rcu(|granted| {
            let mut granted = BTreeMap::clone(granted);
            granted.insert(check.to_owned(), names.clone());
            granted
        });
    }

    /// Returns the current grants. The `Arc` changes whenever the grants or the secrets do.
    pub fn granted(&self) -> Arc<SecretGrants> {
        self.granted.load_full()
    }

    /// Returns the secret `name`, if it exists.
    pub fn get(&self, name: &str) -> Option<Secret> {
        self.all.load().get(name).map(|loaded| loaded.value.clone())
    }

    /// Replaces the references in settings of kind `secret` with their values. Any other text is the password
    /// itself, as in Nacos.
    ///
    /// Grants are not checked, so use this only for settings that the operator wrote.
    ///
    /// # Errors
    /// [`SecretError::Unknown`].
    pub fn resolve(&self, descriptor: &Descriptor, settings: &Settings) -> Result<Settings, SecretError> {
        self.replace(descriptor, settings, |_| Ok(()))
    }

    /// Like [`SecretStore::resolve`], but checks grants. Health check settings come from anyone who can
    /// register a service, who could otherwise send any secret to their own server.
    ///
    /// # Errors
    /// [`SecretError::NotGranted`], [`SecretError::Unknown`].
    pub fn resolve_granted(
        &self,
        descriptor: &Descriptor,
        settings: &Settings,
    ) -> Result<Settings, SecretError> {
        let granted = self.granted.load();
        let granted = granted.get(&descriptor.name);
        self.replace(descriptor, settings, |name| match granted.is_some_and(|names| names.contains(name)) {
            true => Ok(()),
            false => Err(SecretError::NotGranted { plugin: descriptor.name.clone(), name: name.to_owned() }),
        })
    }

    fn replace(
        &self,
        descriptor: &Descriptor,
        settings: &Settings,
        authorize: impl Fn(&str) -> Result<(), SecretError>,
    ) -> Result<Settings, SecretError> {
        let mut resolved = settings.clone();
        for key in descriptor.secrets() {
            if let Some(text) = resolved.get_mut(key)
                && let Some(name) = parse_reference(text)
            {
                authorize(name)?;
                let secret = self.get(name).ok_or_else(|| SecretError::Unknown { name: name.to_owned() })?;
                *text = secret.reveal().to_owned();
            }
        }
        Ok(resolved)
    }
}

impl SecretStore {
    /// Returns the value of a setting that may reference a secret.
    ///
    /// # Errors
    /// [`SecretError::Unknown`].
    pub fn resolve_reference(&self, setting: &Secret) -> Result<Secret, SecretError> {
        match parse_reference(setting.reveal()) {
            None => Ok(setting.clone()),
            Some(name) => self.get(name).ok_or_else(|| SecretError::Unknown { name: name.to_owned() }),
        }
    }
}

/// Returns the `NAME` in `secret:NAME` or `${secret.NAME}`, or `None` for any other text.
pub fn parse_reference(text: &str) -> Option<&str> {
    let braced = || text.strip_prefix("${secret.").and_then(|rest| rest.strip_suffix('}'));
    text.strip_prefix("secret:").or_else(braced)
}

fn load_secret(name: &str, source: &SecretSource) -> Result<Secret, SecretError> {
    match source {
        SecretSource::Value(secret) => Ok(secret.clone()),
        SecretSource::File(path) => read_secret_file(name, path),
        SecretSource::Variable(variable_name) => match env_var(variable_name) {
            Some(text) => Ok(Secret::new(&text)),
            None => Err(SecretError::Variable { name: name.to_owned(), variable: variable_name.clone() }),
        },
    }
}

fn read_secret_file(name: &str, path: &Path) -> Result<Secret, SecretError> {
    let unreadable = |source| SecretError::File { name: name.to_owned(), path: path.to_owned(), source };
    let text = read_text(path).map_err(unreadable)?;
    let line = text.strip_suffix('\n').unwrap_or(&text);
    Ok(Secret::new(line.strip_suffix('\r').unwrap_or(line)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::verdicts::plugin::{SettingKind, SettingSpec};

    fn descriptor() -> Descriptor {
        let spec = |key: &str, kind| SettingSpec {
            key: key.into(),
            kind,
            required: false,
            default: None,
            summary: String::new(),
        };
        Descriptor {
            name: "MYSQL".into(),
            version: "0.1.0".into(),
            summary: String::new(),
            settings: vec![spec("user", SettingKind::Text), spec("pwd", SettingKind::Secret)],
        }
    }

    fn resolve(secrets: &SecretStore, pwd: &str) -> Result<String, String> {
        let settings = Settings::from([("user".into(), "secret:db".into()), ("pwd".into(), pwd.into())]);
        let resolved = secrets.resolve(&descriptor(), &settings).map_err(|error| error.to_string())?;
        assert_eq!(resolved["user"], "secret:db", "only settings of kind secret are resolved");
        Ok(resolved["pwd"].clone())
    }

    #[test]
    fn references_are_resolved_and_other_text_is_the_password() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("password");
        std::fs::write(&path, "\u{feff}from file\r\n").unwrap();
        let sources = BTreeMap::from([
            ("db".to_owned(), SecretSource::Value(Secret::new("hunter2"))),
            ("file".to_owned(), SecretSource::File(path)),
        ]);
        let secrets = SecretStore::load(&sources).unwrap();
        assert_eq!(resolve(&secrets, "secret:db").unwrap(), "hunter2");
        assert_eq!(resolve(&secrets, "${secret.file}").unwrap(), "from file");
        assert_eq!(resolve(&secrets, "literal").unwrap(), "literal");
        assert_eq!(
            resolve(&secrets, "secret:other").unwrap_err(),
            "there is no secret named \"other\"; add it to [secrets]"
        );
        assert!(!format!("{secrets:?} {}", secrets.get("db").unwrap()).contains("hunter2"));
    }

    #[test]
    fn copied_secrets_reach_all_clones() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("password");
        let write = |text: &str| std::fs::write(&path, text).unwrap();
        let sources = BTreeMap::from([("db".to_owned(), SecretSource::File(path.clone()))]);
        write("old");
        let secrets = SecretStore::load(&sources).unwrap();
        let (other, granted) = (secrets.clone(), secrets.granted());
        write("new");
        secrets.copy_all(&SecretStore::load(&sources).unwrap());
        assert_eq!(resolve(&other, "secret:db").unwrap(), "new");
        assert!(!Arc::ptr_eq(&granted, &other.granted()), "resolved settings are invalidated");
    }

    #[test]
    fn watcher_follows_a_symlink_swap_and_ignores_partial_writes() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let swap = |version: &str, text: &str| {
            std::fs::create_dir(path(version)).unwrap();
            std::fs::write(path(version).join("token"), text).unwrap();
            std::os::unix::fs::symlink(version, path("..data_tmp")).unwrap();
            std::fs::rename(path("..data_tmp"), path("..data")).unwrap();
        };
        swap("v1", "old");
        std::os::unix::fs::symlink("..data/token", path("token")).unwrap();
        let sources = BTreeMap::from([("db".to_owned(), SecretSource::File(path("token")))]);
        let secrets = SecretStore::load(&sources).unwrap();
        let (mut watcher, granted) = (SecretFileWatcher::new(secrets.clone()), secrets.granted());
        let mut poll = || {
            let events: Vec<bool> = watcher.poll().iter().map(Result::is_ok).collect();
            (events, resolve(&secrets, "secret:db").unwrap())
        };
        assert_eq!(poll(), (vec![], "old".into()));
        swap("v2", "ne");
        assert_eq!(poll(), (vec![], "old".into()));
        std::fs::write(path("token"), "new\n").unwrap();
        assert_eq!([poll(), poll()], [(vec![], "old".into()), (vec![true], "new".into())]);
        assert!(!Arc::ptr_eq(&granted, &secrets.granted()), "resolved settings are invalidated");
        std::fs::write(path("token"), "").unwrap();
        assert_eq!([poll(), poll()], [(vec![false], "new".into()), (vec![], "new".into())]);
        std::fs::remove_file(path("..data")).unwrap();
        assert_eq!(poll(), (vec![], "new".into()));
    }

    #[test]
    fn checks_resolve_only_granted_secrets() {
        let sources = ["db", "members"].map(|name| (name.to_owned(), SecretSource::Value(Secret::new(name))));
        let grants = BTreeMap::from([("MYSQL".to_owned(), BTreeSet::from(["db".to_owned()]))]);
        let secrets = SecretStore::load(&BTreeMap::from(sources)).unwrap().with_grants(grants);
        let with = |pwd: &str| {
            let settings = Settings::from([("pwd".into(), pwd.into())]);
            let resolved = secrets.resolve_granted(&descriptor(), &settings);
            resolved.map(|resolved| resolved["pwd"].clone()).map_err(|error| error.to_string())
        };
        assert_eq!(with("secret:db").unwrap(), "db");
        assert_eq!(with("literal").unwrap(), "literal");
        assert_eq!(
            with("${secret.members}").unwrap_err(),
            "MYSQL is not granted the secret \"members\"; to grant it, add to [plugins.grants.MYSQL] in the node's \
             settings: secrets = [\"members\"], or with plugins.cluster-grants = true run: muster plugin grant MYSQL --secrets members"
        );
        let shell = with("secret:$(reboot)").unwrap_err();
        assert!(shell.ends_with("secrets = [\"$(reboot)\"]"), "{shell}");
        let absent = with("secret:absent").unwrap_err();
        assert_eq!(absent, with("secret:members").unwrap_err().replace("members", "absent"), "no hint");
    }

    #[test]
    fn missing_secret_prevents_startup() {
        let missing = |source| SecretStore::load(&BTreeMap::from([("db".to_owned(), source)])).unwrap_err();
        let error = missing(SecretSource::File("/nowhere/secret".into())).to_string();
        assert!(error.starts_with("secrets.db: cannot read /nowhere/secret: "), "{error}");
        let error = missing(SecretSource::Variable("MUSTER_TEST_UNSET".into())).to_string();
        assert_eq!(error, "secrets.db: the environment variable MUSTER_TEST_UNSET is not set");
        let sources =
            ["a", "b"].map(|name| (name.to_owned(), SecretSource::Variable("MUSTER_TEST_UNSET".into())));
        let error = SecretStore::load(&BTreeMap::from(sources)).unwrap_err().to_string();
        assert_eq!(error.lines().map(|line| &line[..10]).collect::<Vec<_>>(), ["secrets.a:", "secrets.b:"]);
    }
}
