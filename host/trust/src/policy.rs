//! Trust policy: trusted keys and the handling of plugins that none of them signed.

use super::package::Package;
use super::signature::{SignatureError, Signatures};
use muster_settings::Settings;
use muster_settings::trust::{PublicKey, TrustKey, UnsignedPolicy};

/// Where a plugin comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PluginOrigin {
    /// The configured plugin directory.
    Directory,
    /// Installed at runtime by an operator or another member.
    Installed,
}

/// Why a plugin is rejected. The caller adds the plugin's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// The signature file is malformed.
    #[error("invalid signature file: {0}; sign the plugin again: muster plugin sign FILE --key KEY")]
    Malformed(#[from] SignatureError),
    /// A signature does not match the files. Rejected under every policy.
    #[error(
        "the signature by {key} does not match these files: the component, manifest or signature was \
         modified after signing. Get all three from the signer, or review and sign them yourself: \
         muster plugin sign FILE --key KEY"
    )]
    InvalidSignature {
        /// The claimed signer.
        key: PublicKey,
    },
    /// The plugin is not signed.
    #[error(
        "it is not signed, and this node rejects unsigned plugins. Sign it: muster plugin sign FILE \
         --key KEY; or allow unsigned plugins in [plugins]: unsigned = \"warn\""
    )]
    Unsigned,
    /// The plugin is not signed, which is accepted only for a file in the plugin directory.
    #[error(
        "it is not signed, and this node takes unsigned plugins only from plugins.directory. Copy its files \
         there; or sign it with a trusted key: muster plugin sign FILE --key KEY; or allow unsigned \
         installations in [plugins]: unsigned = \"warn\""
    )]
    UnsignedInstallation,
    /// No signer is trusted.
    #[error(
        "it is signed by {}, which is not in plugins.trust-keys. If you trust this key, add it to \
         [plugins]: trust-keys = [\"{}\"]",
        signers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        signers.first().map(ToString::to_string).unwrap_or_default()
    )]
    UntrustedSigner {
        /// The untrusted signers.
        signers: Vec<PublicKey>,
    },
}

/// Trust status of an admitted plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustStatus {
    /// Signed by these trusted keys.
    Trusted(Vec<TrustKey>),
    /// Has no trusted signature, but the policy allows it.
    Tolerated {
        /// The untrusted signers, if any.
        signers: Vec<PublicKey>,
        /// Whether to log a warning.
        warn: bool,
    },
}

/// Decides which plugins a node accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustPolicy {
    keys: Vec<TrustKey>,
    /// Policy for the plugin directory.
    unsigned: UnsignedPolicy,
    /// Policy for plugins installed at runtime.
    installed: UnsignedPolicy,
}

impl TrustPolicy {
    /// Creates a policy.
    ///
    /// `unsigned` defaults to `deny` if there is a trust key, otherwise to `warn` in a cluster and `allow` on
    /// a standalone node. Anyone who can reach the API might install a plugin, so unsigned installs are
    /// denied unless `warn` is set explicitly.
    pub fn new(keys: Vec<TrustKey>, unsigned: Option<UnsignedPolicy>, is_clustered: bool) -> Self {
        let default_policy = match (keys.is_empty(), is_clustered) {
            (false, _) => UnsignedPolicy::Deny,
            (true, true) => UnsignedPolicy::Warn,
            (true, false) => UnsignedPolicy::Allow,
        };
        let installed =
            if unsigned == Some(UnsignedPolicy::Warn) { UnsignedPolicy::Warn } else { UnsignedPolicy::Deny };
        Self { keys, unsigned: unsigned.unwrap_or(default_policy), installed }
    }

    /// Returns the policy of a node with these settings.
    pub fn from_settings(settings: &Settings) -> Self {
        Self::new(settings.plugins.trust_keys.clone(), settings.plugins.unsigned, settings.is_clustered())
    }

    /// Returns a policy that requires a signature by one of `keys`. With no keys, it rejects only invalid
    /// signatures.
    pub fn requiring(keys: Vec<TrustKey>) -> Self {
        let unsigned = if keys.is_empty() { UnsignedPolicy::Warn } else { UnsignedPolicy::Deny };
        Self { keys, unsigned, installed: unsigned }
    }

    /// Checks a plugin against the policy. Call this before compiling any plugin that is not bundled.
    ///
    /// # Errors
    /// See [`TrustError`]. An invalid signature is rejected under every policy.
    pub fn admit(&self, package: &Package, origin: PluginOrigin) -> Result<TrustStatus, TrustError> {
        let signers = signers(package)?;
        let trusted: Vec<_> =
            self.keys.iter().filter(|trust_key| signers.contains(&trust_key.key)).cloned().collect();
        if !trusted.is_empty() {
            return Ok(TrustStatus::Trusted(trusted));
        }
        let policy = match origin {
            PluginOrigin::Directory => self.unsigned,
            PluginOrigin::Installed => self.installed,
        };
        match policy {
            UnsignedPolicy::Deny if signers.is_empty() && self.accepts_unsigned_files() => {
                Err(TrustError::UnsignedInstallation)
            }
            UnsignedPolicy::Deny if signers.is_empty() => Err(TrustError::Unsigned),
            UnsignedPolicy::Deny => Err(TrustError::UntrustedSigner { signers }),
            UnsignedPolicy::Warn => Ok(TrustStatus::Tolerated { signers, warn: true }),
            UnsignedPolicy::Allow => Ok(TrustStatus::Tolerated { signers, warn: false }),
        }
    }

    /// Returns whether any plugin can be installed over the API, or taken from another member.
    pub fn accepts_installations(&self) -> bool {
        !self.keys.is_empty() || self.installed != UnsignedPolicy::Deny
    }

    /// Returns whether such a plugin needs no signature.
    pub fn accepts_unsigned_installations(&self) -> bool {
        self.installed != UnsignedPolicy::Deny
    }

    /// Returns whether a file of the plugin directory needs no signature.
    pub fn accepts_unsigned_files(&self) -> bool {
        self.unsigned != UnsignedPolicy::Deny
    }

    /// Returns the configured name of a key, or `None` if it is not trusted.
    pub fn name(&self, key: &PublicKey) -> Option<&str> {
        self.keys.iter().find(|trust_key| trust_key.key == *key).map(|trust_key| trust_key.name.as_str())
    }
}

/// Verifies every signature and returns the signers.
///
/// # Errors
/// Returns [`TrustError::Malformed`] or [`TrustError::InvalidSignature`].
pub(crate) fn signers(package: &Package) -> Result<Vec<PublicKey>, TrustError> {
    let Some(text) = &package.signature else { return Ok(Vec::new()) };
    let statement = package.statement();
    let signatures = Signatures::parse(text)?;
    let check = |signature: &super::Signature| {
        if signature.verifies(&statement) {
            Ok(signature.key)
        } else {
            Err(TrustError::InvalidSignature { key: signature.key })
        }
    };
    signatures.iter().map(check).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SigningKey;

    fn key() -> SigningKey {
        let directory = tempfile::tempdir().unwrap();
        SigningKey::create(&directory.path().join("key")).unwrap()
    }

    fn signed(keys: &[&SigningKey]) -> Package {
        let mut package = Package { wasm: "w".into(), manifest: "m".into(), signature: None };
        let statement = package.statement();
        let add = |others, key: &&SigningKey| Some(Signatures::sign(key, &statement, others));
        package.signature = keys.iter().fold(None, add).map(|all| all.to_string().into());
        package
    }

    fn trust(keys: &[&SigningKey], unsigned: UnsignedPolicy) -> TrustPolicy {
        let named = |key: &&SigningKey| TrustKey { key: key.public(), name: "team".into() };
        TrustPolicy { keys: keys.iter().map(named).collect(), unsigned, installed: unsigned }
    }

    #[test]
    fn one_trusted_signature_is_required_and_sufficient() {
        let (team, untrusted) = (key(), key());
        let deny = trust(&[&team], UnsignedPolicy::Deny);
        let admit = |package: &Package| deny.admit(package, PluginOrigin::Directory);
        let Ok(TrustStatus::Trusted(signers)) = admit(&signed(&[&untrusted, &team])) else {
            panic!("not trusted")
        };
        assert_eq!(signers, [TrustKey { key: team.public(), name: "team".into() }]);
        assert_eq!(admit(&signed(&[])), Err(TrustError::Unsigned));
        let error = admit(&signed(&[&untrusted])).unwrap_err();
        assert_eq!(error, TrustError::UntrustedSigner { signers: vec![untrusted.public()] });
        assert!(
            error.to_string().ends_with(&format!("trust-keys = [\"{}\"]", untrusted.public())),
            "{error}"
        );
    }

    #[test]
    fn invalid_signature_is_rejected_under_every_policy() {
        let (team, untrusted) = (key(), key());
        for unsigned in [UnsignedPolicy::Deny, UnsignedPolicy::Warn, UnsignedPolicy::Allow] {
            for keys in [&[][..], &[&team]] {
                let trust = trust(keys, unsigned);
                for change in
                    [(|package: &mut Package| package.wasm = "x".into()) as fn(&mut Package), |package| {
                        package.manifest = "m ".into()
                    }]
                {
                    let mut package = signed(&[&team, &untrusted]);
                    change(&mut package);
                    let error = trust.admit(&package, PluginOrigin::Directory).unwrap_err();
                    assert_eq!(error, TrustError::InvalidSignature { key: team.public() });
                }
                let mut package = signed(&[&team]);
                package.signature = Some("none".into());
                let error = trust.admit(&package, PluginOrigin::Installed).unwrap_err();
                assert_eq!(error, TrustError::Malformed(SignatureError::Version));
            }
        }
        // One invalid signature rejects the package even if another is valid.
        let mut package = signed(&[&team]);
        let other =
            Signatures::sign(&untrusted, &super::super::PackageStatement::new(b"", b""), None).to_string();
        let text = format!(
            "{}{}\n",
            std::str::from_utf8(package.signature.as_ref().unwrap()).unwrap(),
            other.lines().nth(1).unwrap()
        );
        package.signature = Some(text.into());
        let error =
            trust(&[&team], UnsignedPolicy::Allow).admit(&package, PluginOrigin::Directory).unwrap_err();
        assert_eq!(error, TrustError::InvalidSignature { key: untrusted.public() });
    }

    #[test]
    fn unsigned_plugins_follow_the_policy() {
        let warned = |unsigned, origin| match trust(&[], unsigned).admit(&signed(&[]), origin) {
            Ok(TrustStatus::Tolerated { warn, .. }) => Some(warn),
            _ => None,
        };
        assert_eq!(warned(UnsignedPolicy::Warn, PluginOrigin::Directory), Some(true));
        assert_eq!(warned(UnsignedPolicy::Allow, PluginOrigin::Directory), Some(false));
        assert_eq!(warned(UnsignedPolicy::Deny, PluginOrigin::Directory), None);
    }

    #[test]
    fn without_settings_only_the_directory_supplies_plugins() {
        for is_clustered in [false, true] {
            let trust = TrustPolicy::new(Vec::new(), None, is_clustered);
            assert!(!trust.accepts_installations());
            assert!(trust.admit(&signed(&[]), PluginOrigin::Directory).is_ok());
            assert_eq!(
                trust.admit(&signed(&[]), PluginOrigin::Installed),
                Err(TrustError::UnsignedInstallation)
            );
        }
        assert!(trust(&[&key()], UnsignedPolicy::Deny).accepts_installations());
        assert!(trust(&[], UnsignedPolicy::Warn).accepts_installations());
    }

    #[test]
    fn default_policy_is_deny_once_a_key_is_trusted() {
        let keys = || vec![TrustKey { key: key().public(), name: "team".into() }];
        let effective =
            |keys, unsigned, is_clustered| TrustPolicy::new(keys, unsigned, is_clustered).unsigned;
        assert_eq!(effective(Vec::new(), None, false), UnsignedPolicy::Allow);
        assert_eq!(effective(Vec::new(), None, true), UnsignedPolicy::Warn);
        assert_eq!(effective(keys(), None, false), UnsignedPolicy::Deny);
        assert_eq!(effective(keys(), None, true), UnsignedPolicy::Deny);
        assert_eq!(effective(keys(), Some(UnsignedPolicy::Warn), false), UnsignedPolicy::Warn);
        assert_eq!(effective(Vec::new(), Some(UnsignedPolicy::Deny), false), UnsignedPolicy::Deny);
        for (unsigned, is_clustered) in [(None, false), (None, true), (Some(UnsignedPolicy::Allow), false)] {
            let installed = TrustPolicy::new(Vec::new(), unsigned, is_clustered).installed;
            assert_eq!(installed, UnsignedPolicy::Deny, "installed plugins must be signed");
        }
        assert_eq!(
            TrustPolicy::new(Vec::new(), Some(UnsignedPolicy::Warn), false).installed,
            UnsignedPolicy::Warn
        );
    }
}
