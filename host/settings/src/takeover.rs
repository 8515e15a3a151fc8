//! Extracts the settings that do not depend on a node's machine, for the settings of further nodes.

use super::plugin_secrets::parse_reference;
use super::{Settings, SettingsError, read_text};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The keys that every new node gets a value of its own for.
const OWN_KEYS: [&str; 5] =
    ["node.data-dir", "node.address", "cluster.secret", "lookup.type", "plugins.directory"];
/// The keys that describe one machine or one list of members. A name without a dot is a whole section.
const LOCAL_KEYS: [&str; 13] = [
    "node",
    "lookup",
    "http.bind",
    "grpc.bind",
    "grpc.cluster-bind",
    "udp.bind",
    "dns.bind",
    "cluster.bind",
    "cluster.secret",
    "cluster.previous-secret",
    "cluster.bootstrap-expect",
    "plugins.directory",
    "plugins.cache-dir",
];
/// The keys whose values are paths, apart from those in `[secrets]` and `[[site]]`.
const FILE_KEYS: [&str; 8] = [
    "access.ldap.ca",
    "access.oidc.ca",
    "http.tls.certificate",
    "http.tls.key",
    "http.tls.client-ca",
    "grpc.tls.certificate",
    "grpc.tls.key",
    "grpc.tls.client-ca",
];

/// The settings of a file that hold for any machine, with the secrets and files that they refer to.
///
/// It has no `Debug`, because the texts may contain literal keys and passwords.
pub struct Takeover {
    /// The TOML of each section, by its name. Only `[secrets]` is missing.
    pub sections: BTreeMap<String, String>,
    /// The lines for `[secrets]`.
    pub secrets: String,
    /// The files to copy, by the name that the texts give them.
    pub files: BTreeMap<String, PathBuf>,
    /// The keys of the file that are not taken over.
    pub omitted: Vec<String>,
    /// The data directory of the node.
    pub data_dir: PathBuf,
    /// The directory of its own plugins, which the rules may name.
    pub plugin_dir: Option<PathBuf>,
    /// Whether a port offers TLS.
    pub has_tls: bool,
}

/// Why settings cannot be taken over.
#[derive(Debug, thiserror::Error)]
pub enum TakeoverError {
    /// The file is unreadable or invalid.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The file leaves the access to a variable, or to the default.
    #[error(
        "{} does not set access.clients. Put what the node uses into its section [access]: \
         clients = \"login\", or clients = \"open\" if no variable requires logins",
        .0.display()
    )]
    AccessUnknown(PathBuf),
    /// A reference has no entry in `[secrets]`.
    #[error("the secret {0:?} is not in the file's section [secrets]; add it there")]
    SecretUnknown(String),
    /// Another secret has the name that the new settings give the cluster secret.
    #[error("the new settings need the name `cluster` in [secrets]; rename the existing secret")]
    ReservedName,
    /// A path has no file name.
    #[error("{} is not the name of a file", .0.display())]
    FileName(PathBuf),
    /// The parser's own message could quote a secret.
    #[error("{} cannot be converted; copy its settings by hand", .0.display())]
    Conversion(PathBuf),
}

impl Takeover {
    /// Reads the file at `path`. Variables do not count, because this process may not have the node's.
    ///
    /// # Errors
    /// See [`TakeoverError`].
    pub fn read(path: &Path) -> Result<Self, TakeoverError> {
        let text = read_text(path)?;
        let settings =
            Settings::parse(&path.display().to_string(), &text, []).map_err(SettingsError::from)?;
        if !settings.access.is_clients_set {
            return Err(TakeoverError::AccessUnknown(path.to_owned()));
        }
        let directory = path.parent().unwrap_or(Path::new(""));
        let unconvertible = || TakeoverError::Conversion(path.to_owned());
        let mut table: Table = text.parse().map_err(|_| unconvertible())?;
        let omitted = remove_local_keys(&mut table, &settings);
        let mut files = BTreeMap::new();
        for key in FILE_KEYS {
            relocate(value_at(&mut table, key), directory, &mut files)?;
        }
        for site in table.get_mut("site").and_then(Value::as_array_mut).into_iter().flatten() {
            relocate(site.get_mut("tls-ca"), directory, &mut files)?;
        }
        if let Some(name) = secret_names(&settings).find(|name| !settings.secrets.contains_key(*name)) {
            return Err(TakeoverError::SecretUnknown(name.to_owned()));
        }
        let mut secrets = String::new();
        if let Some(Value::Table(all)) = table.remove("secrets") {
            for (name, mut source) in all.into_iter().filter(|(name, _)| is_shared_secret(&settings, name)) {
                if name == "cluster" {
                    return Err(TakeoverError::ReservedName);
                }
                relocate(source.get_mut("file"), directory, &mut files)?;
                secrets += &format!("{} = {source}\n", Value::from(name));
            }
        }
        let section = |(name, value): (String, Value)| {
            let text = toml::to_string(&Table::from_iter([(name.clone(), value)]));
            Ok((name, text.map_err(|_| unconvertible())?))
        };
        Ok(Self {
            sections: table.into_iter().map(section).collect::<Result<_, TakeoverError>>()?,
            secrets,
            files,
            omitted,
            data_dir: directory.join(&settings.node.data_dir),
            plugin_dir: settings.plugins.directory.as_ref().map(|plugins| directory.join(plugins)),
            has_tls: settings.http.tls.enabled || settings.grpc.tls.enabled,
        })
    }
}

/// Returns the value of a dotted key.
fn value_at<'a>(table: &'a mut Table, key: &str) -> Option<&'a mut Value> {
    let mut names = key.split('.');
    let section = table.get_mut(names.next()?)?;
    names.try_fold(section, |value, name| value.get_mut(name))
}

/// Returns false for the secret of the existing members, unless another setting needs it too.
fn is_shared_secret(settings: &Settings, name: &str) -> bool {
    let mut of_members = settings.cluster.secret.iter().chain(&settings.cluster.previous_secret);
    !of_members.any(|secret| parse_reference(secret.reveal()) == Some(name))
        || secret_names(settings).any(|needed| needed == name)
}

/// Returns the secrets without which the clients cannot log in, or the data cannot be read.
fn secret_names(Settings { access, config, .. }: &Settings) -> impl Iterator<Item = &str> {
    let values = [
        access.bootstrap_password.as_ref(),
        access.nacos_token_secret.as_ref(),
        access.oidc.as_ref().and_then(|oidc| oidc.client_secret.as_ref()),
        access.ldap.as_ref().and_then(|ldap| ldap.bind.as_ref()).map(|(_, password)| password),
    ];
    let values = values.into_iter().flatten().chain(&config.encryption.keys);
    values.filter_map(|value| parse_reference(value.reveal()))
}

/// Replaces a path by its file name, and records the file in `files`. A second `key` becomes `2-key`.
fn relocate(
    value: Option<&mut Value>,
    directory: &Path,
    files: &mut BTreeMap<String, PathBuf>,
) -> Result<(), TakeoverError> {
    let Some(Value::String(written)) = value else { return Ok(()) };
    let source = directory.join(&*written);
    let name = source
        .file_name()
        .and_then(|name| name.to_str())
        .ok_or_else(|| TakeoverError::FileName(source.clone()))?;
    *written = name.to_owned();
    let mut number = 1;
    while files.get(written).is_some_and(|other| *other != source) {
        number += 1;
        *written = format!("{number}-{name}");
    }
    files.insert(written.clone(), source);
    Ok(())
}

/// Removes [`LOCAL_KEYS`], and returns those that the new nodes have no equivalent of.
fn remove_local_keys(table: &mut Table, settings: &Settings) -> Vec<String> {
    let mut removed = Vec::new();
    for (section, value) in table.iter_mut() {
        let Some(values) = value.as_table_mut() else { continue };
        values.retain(|name, _| {
            let key = format!("{section}.{name}");
            let is_local = LOCAL_KEYS.contains(&section.as_str()) || LOCAL_KEYS.contains(&key.as_str());
            removed.extend(is_local.then_some(key));
            !is_local
        });
    }
    table.retain(|_, value| value.as_table().is_none_or(|values| !values.is_empty()));
    table.retain(|_, value| value.as_array().is_none_or(|entries| !entries.is_empty()));
    let bind = settings.http.bind.ip();
    let is_replaced = |key: &str| {
        OWN_KEYS.contains(&key) || (key == "http.bind" && (bind.is_loopback() || bind.is_unspecified()))
    };
    removed.retain(|key| !is_replaced(key));
    removed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take_over(text: &str) -> Result<Takeover, TakeoverError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        Takeover::read(file.path())
    }

    #[test]
    fn sections_keep_their_meaning_and_the_local_keys_are_named() {
        let text = r#"
            node.id = 7
            cluster = { name = "Production", secret = "secret:members", bind = "0.0.0.0:2" }
            http = { bind = "0.0.0.0:1", proxies = ["private"] }
            grpc.tls = { enabled = true, certificate = "/pki/server.pem", key = "/keys/server.key" }
            hook = [{ plugin = "webhook", settings = { url = "secret:hook" } }]
            site = [{ name = "east", urls = ["https://e"], tls-ca = "/pki/ca.pem", namespace = "a", service = "*" }]
            config.approval = [{ namespace = "prod", approvers = "owners" }]
            config.encryption = { keys = "secret:new key, ${secret.old}, literal", match = ["prod:*:*"] }
            [access]
            clients = "open"
            token-ttl = "1h"
            [access.ldap]
            urls = ["ldaps://a"]
            base = "dc=example"
            ca = "/pki/ca.pem"
            bind-dn = "cn=muster"
            bind-password = "secret:ldap"
            [secrets]
            "new key" = { file = "/keys/new.key" }
            old = "a literal"
            ldap = { env = "LDAP" }
            hook = { env = "HOOK" }
            members = { file = "/keys/members" }
        "#;
        let Takeover { sections, secrets, files, omitted, has_tls, .. } = take_over(text).unwrap();
        let sections: String = sections.into_values().collect();
        let new = Settings::parse("new", &format!("{sections}\n[secrets]\n{secrets}"), []).unwrap();
        let mut old = Settings::parse("old", &text.replace("/pki/", "").replace("/keys/", ""), []).unwrap();
        old.secrets.remove("members");
        assert_eq!((new.access, new.config, new.secrets), (old.access, old.config, old.secrets));
        assert_eq!((new.grpc.tls, new.hooks, new.sites), (old.grpc.tls, old.hooks, old.sites));
        assert_eq!((new.http.proxies, new.cluster.secret), (old.http.proxies, None));
        assert_eq!(Vec::from_iter(files.keys()), ["ca.pem", "new.key", "server.key", "server.pem"]);
        assert_eq!(files["server.key"], Path::new("/keys/server.key"));
        assert!(has_tls);
        assert_eq!(omitted, ["cluster.bind", "node.id"]);
    }

    #[test]
    fn nothing_is_guessed() {
        let keys = "access.clients = 'login'\nconfig.encryption.keys = ['secret:a', 'secret:b']\n";
        for (text, expected) in [
            (String::new(), "does not set access.clients"),
            (format!("{keys}secrets.a = 'a'"), "the secret \"b\" is not in"),
            (format!("{keys}secrets = {{ a = 'a', b = 'b', cluster = 'c' }}"), "rename the existing secret"),
        ] {
            let error = take_over(&text).err().unwrap().to_string();
            assert!(error.contains(expected), "{error}");
        }
        let same_names =
            take_over(&format!("{keys}secrets = {{ a.file = '/a/key', b.file = '/b/key' }}")).unwrap();
        assert_eq!(
            same_names.files,
            [("key".into(), "/a/key".into()), ("2-key".into(), "/b/key".into())].into()
        );
    }
}
