//! The access and encryption settings of new nodes, and whatever else they take over.

use super::{NewFile, PLUGIN_DIRECTORY};
use crate::Failure;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_base::atomic_file::{DEFAULT_MODE, PRIVATE};
use muster_config::EncryptionKey;
use muster_settings::Takeover;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

pub(super) const KEY_FILE: &str = "config.key";

const ACCESS: &str = r#"[access]
# "login": clients need a user; create one with `muster access user add`.
# "open": anyone who reaches the ports can register services, and read and change configurations.
"#;
const UNCHOSEN: &str = r#"# On loopback, the default is "open". Any other address needs this setting.
# clients = "login"
"#;
const LOGIN_AND_ENCRYPTION: &str = r#"clients = "login"

[config.encryption]
# Encrypts the configurations whose names begin with cipher-. Without the key they are lost,
# and backups do not contain it.
keys = ["secret:config-key"]
"#;

/// What all new nodes have in common.
pub(super) struct Protection {
    /// The TOML of each section, by its name.
    pub(super) sections: BTreeMap<String, String>,
    /// Their lines in `[secrets]`.
    pub(super) secrets: String,
    /// The files that those name.
    pub(super) files: Vec<NewFile>,
    pub(super) origin: Origin,
}

pub(super) enum Origin {
    /// Only this machine reaches the nodes, so there are no logins and no key.
    Loopback,
    /// Logins are required, and there is a new key with this fingerprint.
    Generated { fingerprint: String },
    /// The settings are those of an existing node.
    TakenOver { data_dir: PathBuf, omitted: Vec<String>, has_tls: bool, has_contacts: bool },
}

impl Protection {
    pub(super) fn loopback() -> Self {
        let sections = [("access".into(), format!("{ACCESS}{UNCHOSEN}"))].into();
        Self { sections, secrets: String::new(), files: Vec::new(), origin: Origin::Loopback }
    }

    pub(super) fn generated() -> Result<Self, Failure> {
        let key = STANDARD.encode(rand::random::<[u8; 32]>());
        let fingerprint = EncryptionKey::parse(&key).map_err(Failure::failed)?.fingerprint().to_owned();
        Ok(Self {
            sections: [("access".into(), format!("{ACCESS}{LOGIN_AND_ENCRYPTION}"))].into(),
            secrets: format!("config-key = {{ file = \"{KEY_FILE}\" }}\n"),
            files: vec![NewFile::new(KEY_FILE, format!("{key}\n"), PRIVATE)],
            origin: Origin::Generated { fingerprint },
        })
    }

    /// Adds neither logins nor a key, because the node's applications may be prepared for neither.
    pub(super) fn taken_over(file: &Path) -> Result<Self, Failure> {
        let Takeover { sections, secrets, mut files, omitted, data_dir, plugin_dir, has_tls } =
            Takeover::read(file).map_err(Failure::usage)?;
        // A copy of the settings may lack an empty directory beside them, but not one in another place.
        let is_omitted = |directory: &PathBuf| !directory.exists() && directory.parent() == file.parent();
        if let Some(directory) = plugin_dir.filter(|directory| !is_omitted(directory)) {
            files.extend(plugin_files(&directory).map_err(Failure::file("read", &directory))?);
        }
        let copy = |(name, source): (&String, &PathBuf)| {
            fs::read(source)
                .map(|content| NewFile::new(name, content, PRIVATE))
                .map_err(Failure::file("read", source))
        };
        let files = files.iter().map(copy).collect::<Result<_, _>>()?;
        let has_contacts = sections.contains_key("hook") || sections.contains_key("site");
        let origin = Origin::TakenOver { data_dir, omitted, has_tls, has_contacts };
        Ok(Self { sections, secrets, files, origin })
    }

    /// Returns the rest of a section whose header the new settings file has already.
    pub(super) fn continuation(&self, name: &str) -> &str {
        let text = self.sections.get(name).map_or("", String::as_str);
        text.strip_prefix(&format!("[{name}]\n")).unwrap_or(text)
    }

    /// Returns the mode of the settings file. Those of an existing node may contain literal secrets.
    pub(super) const fn settings_mode(&self) -> u32 {
        match self.origin {
            Origin::Loopback | Origin::Generated { .. } => DEFAULT_MODE,
            Origin::TakenOver { .. } => PRIVATE,
        }
    }
}

/// Returns the files of a plugin directory, by their path in a new node's directory.
fn plugin_files(directory: &Path) -> std::io::Result<BTreeMap<String, PathBuf>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.path().is_file() {
            files.insert(format!("{PLUGIN_DIRECTORY}/{}", entry.file_name().display()), entry.path());
        }
    }
    Ok(files)
}
