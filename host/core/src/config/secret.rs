//! Secrets: configurations that the node encrypts before it stores them.
//!
//! The stored content of a secret is cipher text, and so are its stored MD5 and size. Commands are therefore applied,
//! and data is verified and restored, without a key.

use super::{Config, ConfigKey, ConfigVersion, WildcardPattern, canonical_namespace};

/// Maximum size of the plain text of a secret.
pub const MAX_SECRET_BYTES: usize = 1 << 20;
/// Nacos's encryption plugins act on data ids with this prefix, so users take such a configuration for encrypted.
pub const CIPHER_PREFIX: &str = "cipher-";

impl ConfigVersion {
    /// Returns whether it is encrypted, and this node could not decrypt its MD5.
    pub fn is_locked(&self) -> bool {
        self.seal.as_ref().is_some_and(|seal| !seal.is_open)
    }

    /// Returns whether it is the publication `before`, stored under another key.
    pub fn is_reencryption_of(&self, before: &Self) -> bool {
        let [key, old_key] = [self, before].map(|version| version.seal.as_ref().map(|seal| &seal.key));
        self.modified == before.modified && key != old_key
    }
}

impl Config {
    /// Returns all versions with their gray names, which is empty for the formal one.
    pub fn versions(&self) -> impl Iterator<Item = (&str, &ConfigVersion)> {
        let gray = self.gray.iter().map(|(name, gray)| (&**name, &gray.version));
        self.formal.iter().map(|formal| ("", formal)).chain(gray)
    }

    /// Returns whether the node has encrypted any version. All later versions are then encrypted too.
    pub fn is_secret(&self) -> bool {
        self.versions().any(|(_, version)| version.seal.is_some())
    }
}

/// Selects configurations to encrypt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretRule {
    /// Pattern for the id of the namespace.
    pub namespace: WildcardPattern,
    group: WildcardPattern,
    data_id: WildcardPattern,
}

impl SecretRule {
    /// Parses `NAMESPACE:GROUP:config/DATA_ID` or `NAMESPACE:GROUP:*`, the form of a permission's resource.
    pub fn parse(text: &str) -> Option<Self> {
        let (namespace, rest) = text.split_once(':')?;
        let (group, data_id) =
            rest.split_once(":config/").or_else(|| Some((rest.strip_suffix(":*")?, "*")))?;
        let namespace = canonical_namespace(namespace);
        let is_plain = |part: &str| !part.is_empty() && part.trim() == part;
        let is_valid = is_plain(group)
            && is_plain(data_id)
            && crate::validate::namespace(&namespace.replace('*', "x")).is_ok();
        let [namespace, group, data_id] = [namespace, group, data_id].map(WildcardPattern::wildcard);
        is_valid.then_some(Self { namespace, group, data_id })
    }

    /// Returns the rule for the names that begin with [`CIPHER_PREFIX`].
    pub fn cipher_names() -> Self {
        let (any, data_id) =
            (WildcardPattern::default(), WildcardPattern::wildcard(&format!("{CIPHER_PREFIX}*")));
        Self { namespace: any.clone(), group: any, data_id }
    }

    /// Returns whether the rule selects `key`.
    pub fn matches(&self, key: &ConfigKey) -> bool {
        self.namespace.matches(key.namespace())
            && self.group.matches(key.group())
            && self.data_id.matches(key.data_id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_select_by_namespace_group_and_name() {
        let matches = |rule: &str, [namespace, group, name]: [&str; 3]| {
            SecretRule::parse(rule).unwrap().matches(&ConfigKey::new(namespace, group, name))
        };
        assert!(matches("*:*:config/cipher-*", ["", "G", "cipher-db"]));
        assert!(!matches("*:*:config/cipher-*", ["", "G", "db"]));
        assert!(matches("prod:SECRETS:*", ["prod", "SECRETS", "db"]));
        assert!(!matches("prod:SECRETS:*", ["dev", "SECRETS", "db"]));
        assert!(matches(":a:b:config/c:*", ["public", "a:b", "c:d"]));
    }

    #[test]
    fn a_rule_that_could_match_nothing_is_refused() {
        for text in [
            "",
            "cipher-*",
            "*:*",
            "*:*:cipher-*",
            "*:*:naming/*",
            "*::*",
            "*:*:config/",
            "a b:*:*",
            "*: G:*",
        ] {
            assert_eq!(SecretRule::parse(text), None, "{text}");
        }
    }
}
