//! The access and encryption settings of new nodes.

use super::NewFile;
use crate::Failure;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_base::atomic_file::{DEFAULT_MODE, PRIVATE};
use muster_config::EncryptionKey;
use muster_settings::Takeover;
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
    /// `[access]` and `[config.encryption]`.
    pub(super) sections: String,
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
    TakenOver { data_dir: PathBuf, omitted: Vec<String> },
}

impl Protection {
    pub(super) fn loopback() -> Self {
        let sections = format!("{ACCESS}{UNCHOSEN}");
        Self { sections, secrets: String::new(), files: Vec::new(), origin: Origin::Loopback }
    }

    pub(super) fn generated() -> Result<Self, Failure> {
        let key = STANDARD.encode(rand::random::<[u8; 32]>());
        let fingerprint = EncryptionKey::parse(&key).map_err(Failure::failed)?.fingerprint().to_owned();
        Ok(Self {
            sections: format!("{ACCESS}{LOGIN_AND_ENCRYPTION}"),
            secrets: format!("config-key = {{ file = \"{KEY_FILE}\" }}\n"),
            files: vec![NewFile::new(KEY_FILE, format!("{key}\n"), PRIVATE)],
            origin: Origin::Generated { fingerprint },
        })
    }

    /// Adds neither logins nor a key, because the node's applications may be prepared for neither.
    pub(super) fn taken_over(file: &Path) -> Result<Self, Failure> {
        let Takeover { sections, secrets, files, omitted, data_dir } =
            Takeover::read(file).map_err(Failure::usage)?;
        let copy = |(name, source): (&String, &PathBuf)| {
            fs::read(source)
                .map(|content| NewFile::new(name, content, PRIVATE))
                .map_err(Failure::file("read", source))
        };
        let files = files.iter().map(copy).collect::<Result<_, _>>()?;
        Ok(Self { sections, secrets, files, origin: Origin::TakenOver { data_dir, omitted } })
    }

    /// Returns the mode of the settings file. Those of an existing node may contain literal secrets.
    pub(super) const fn settings_mode(&self) -> u32 {
        match self.origin {
            Origin::Loopback | Origin::Generated { .. } => DEFAULT_MODE,
            Origin::TakenOver { .. } => PRIVATE,
        }
    }
}
