//! Extracts the settings that a node's data and clients depend on, for the settings of further members.

use super::plugin_secrets::parse_reference;
use super::{Settings, SettingsError, read_text};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The keys that every new member gets a value of its own for.
const OWN_KEYS: [&str; 4] = ["node.data-dir", "node.address", "cluster.secret", "lookup.type"];

/// `[access]` and `[config.encryption]` of a settings file, with the secrets and files that they refer to.
///
/// It has no `Debug`, because the texts may contain literal keys and passwords.
pub struct Takeover {
    /// The two sections, as TOML.
    pub sections: String,
    /// The lines for `[secrets]`.
    pub secrets: String,
    /// The files to copy, by the name that the texts give them.
    pub files: BTreeMap<String, PathBuf>,
    /// The keys of the file that are not taken over.
    pub omitted: Vec<String>,
    /// The data directory of the node.
    pub data_dir: PathBuf,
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
    /// Two files would get one name, or a path has none.
    #[error("{} needs a file name that no other secret or certificate has; rename it", .0.display())]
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
        let mut rest: Table = text.parse().map_err(|_| TakeoverError::Conversion(path.to_owned()))?;
        let mut taken: Table = rest.remove_entry("access").into_iter().collect();
        let config = rest.get_mut("config").and_then(Value::as_table_mut);
        if let Some(encryption) = config.and_then(|config| config.remove_entry("encryption")) {
            taken.insert("config".into(), Value::Table([encryption].into_iter().collect()));
        }
        let mut files = BTreeMap::new();
        for provider in ["ldap", "oidc"] {
            let ca = taken.get_mut("access").and_then(|access| access.get_mut(provider)?.get_mut("ca"));
            relocate(ca, directory, &mut files)?;
        }
        let mut secrets = String::new();
        for name in secret_names(&settings) {
            let source = rest.get_mut("secrets").and_then(|all| all.as_table_mut()?.remove(name));
            let mut source = source.ok_or_else(|| TakeoverError::SecretUnknown(name.to_owned()))?;
            relocate(source.get_mut("file"), directory, &mut files)?;
            secrets += &format!("{} = {source}\n", Value::from(name));
        }
        Ok(Self {
            sections: toml::to_string(&taken).map_err(|_| TakeoverError::Conversion(path.to_owned()))?,
            secrets,
            files,
            omitted: omitted_keys(&rest, &settings),
            data_dir: directory.join(&settings.node.data_dir),
        })
    }
}

/// Returns the secrets that the two sections refer to, each once.
fn secret_names(Settings { access, config, .. }: &Settings) -> std::collections::BTreeSet<&str> {
    let values = [
        access.bootstrap_password.as_ref(),
        access.nacos_token_secret.as_ref(),
        access.oidc.as_ref().and_then(|oidc| oidc.client_secret.as_ref()),
        access.ldap.as_ref().and_then(|ldap| ldap.bind.as_ref()).map(|(_, password)| password),
    ];
    let values = values.into_iter().flatten().chain(&config.encryption.keys);
    values.filter_map(|value| parse_reference(value.reveal())).collect()
}

/// Replaces a path by its file name, and records the file in `files`.
fn relocate(
    value: Option<&mut Value>,
    directory: &Path,
    files: &mut BTreeMap<String, PathBuf>,
) -> Result<(), TakeoverError> {
    let Some(Value::String(written)) = value else { return Ok(()) };
    let source = directory.join(&*written);
    let name = source.file_name().and_then(|name| name.to_str());
    let name = name.filter(|name| files.get(*name).is_none_or(|other| *other == source));
    *written = name.ok_or_else(|| TakeoverError::FileName(source.clone()))?.to_owned();
    files.insert(written.clone(), source);
    Ok(())
}

fn omitted_keys(rest: &Table, settings: &Settings) -> Vec<String> {
    let keys = rest.iter().flat_map(|(section, value)| match value {
        Value::Table(table) => table.keys().map(|key| format!("{section}.{key}")).collect(),
        _ => vec![format!("[[{section}]]")],
    });
    let cluster_secret = settings.cluster.secret.as_ref().and_then(|secret| parse_reference(secret.reveal()));
    let bind = settings.http.bind.ip();
    let is_replaced = |key: &String| {
        OWN_KEYS.contains(&key.as_str())
            || (key == "http.bind" && (bind.is_loopback() || bind.is_unspecified()))
            || cluster_secret.is_some_and(|name| key.strip_prefix("secrets.") == Some(name))
            || (key == "plugins.directory" && settings.plugins.directory == Some("plugins".into()))
    };
    keys.filter(|key| !is_replaced(key)).collect()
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
    fn sections_keep_their_meaning_and_the_other_keys_are_named() {
        let text = r#"
            http = { bind = "0.0.0.0:1", proxies = ["loopback"] }
            hook = [{ plugin = "webhook" }]
            config.syntax = "refuse"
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
            probe = { file = "probe.token" }
        "#;
        let Takeover { sections, secrets, files, omitted, .. } = take_over(text).unwrap();
        let new = Settings::parse("new", &format!("{sections}\n[secrets]\n{secrets}"), []).unwrap();
        let mut old = Settings::parse("old", &text.replace("/pki/", "").replace("/keys/", ""), []).unwrap();
        old.secrets.remove("probe");
        assert_eq!(
            (new.access, new.config.encryption, new.secrets),
            (old.access, old.config.encryption, old.secrets)
        );
        let expected = [("ca.pem".into(), "/pki/ca.pem".into()), ("new.key".into(), "/keys/new.key".into())];
        assert_eq!(files, expected.into());
        assert_eq!(omitted, ["config.syntax", "[[hook]]", "http.proxies", "secrets.probe"]);
    }

    #[test]
    fn nothing_is_guessed() {
        let keys = "access.clients = 'login'\nconfig.encryption.keys = ['secret:a', 'secret:b']\n";
        for (text, expected) in [
            (String::new(), "does not set access.clients"),
            (format!("{keys}secrets.a = 'a'"), "the secret \"b\" is not in"),
            (
                format!("{keys}secrets = {{ a.file = '/a/key', b.file = '/b/key' }}"),
                "/b/key needs a file name",
            ),
        ] {
            let error = take_over(&text).err().unwrap().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
