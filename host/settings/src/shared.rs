//! The settings that must be equal on all members, as digests that they can compare.

use super::Settings;
use muster_core::cluster::owner::hash;
use std::collections::BTreeMap;
use std::fmt::Debug;

impl Settings {
    /// Returns a digest of each setting that changes what a client gets from a member.
    ///
    /// No secret is an input, since a digest of a weak one can be reversed by guessing. Checks and hooks may
    /// have literal credentials among their plugin's settings, so only the names of those count.
    ///
    /// Members compare the keys that they have in common.
    /// If a release changes how a value is formatted, it must change the key too.
    pub fn shared_digests(&self) -> BTreeMap<String, u64> {
        let Self { access, naming, config, health, plugins, .. } = self;
        let checks = health.rules.checks().iter().map(|(name, check)| {
            let mut check = check.clone();
            check.settings.checker.settings.values_mut().for_each(String::clear);
            (name, check)
        });
        let hooks = self
            .hooks
            .iter()
            .map(|hook| (&hook.name, (&hook.plugin, &hook.filter, hook.settings.keys().collect::<Vec<_>>())));
        let mut trust_keys: Vec<_> = plugins.trust_keys.iter().map(|key| format!("{key:?}")).collect();
        trust_keys.sort();
        // Members may reach a provider in different ways.
        let oidc = access.oidc.as_ref().map(|oidc| {
            (
                &oidc.issuer,
                &oidc.client_id,
                &oidc.console_url,
                &oidc.scopes,
                &oidc.name_claim,
                &oidc.groups_claim,
            )
        });
        let ldap = access.ldap.as_ref().map(|ldap| {
            [&ldap.base, &ldap.user_filter, &ldap.name_attribute, &ldap.group_base, &ldap.group_filter]
        });
        // Likewise for another site.
        let sites: BTreeMap<_, _> =
            self.sites.iter().map(|site| (&site.name, (&site.scope, &site.mapping))).collect();
        let values: &[(&str, &dyn Debug)] = &[
            ("access.clients", &access.clients),
            ("access.administration", &access.administration),
            ("access.token-ttl", &access.token_ttl),
            ("access.nacos-token-secret", &access.nacos_token_secret.is_some()),
            ("access.oidc", &oidc),
            ("access.ldap", &ldap),
            // Members compare by key, so this irregular one must stay.
            ("[naming] reconnect-grace", &naming.reconnect_grace),
            ("naming.isolation-grace", &naming.isolation_grace),
            ("naming.source-grace", &naming.source_grace),
            ("naming.empty-service-expiry", &naming.empty_service_expiry),
            ("naming.metadata-expiry", &naming.metadata_expiry),
            ("naming.expire-instance", &naming.expire_instance),
            ("naming.param-check", &naming.param_check),
            ("naming.metadata-limit", &naming.metadata_limit),
            ("naming.protection", &naming.protection),
            ("naming.max-*", &naming.quotas),
            ("config.history", &config.history),
            ("config.history-size", &config.history_size.len()),
            ("config.syntax", &config.syntax.fallback),
            ("[[config.rule]]", &config.syntax.rules),
            ("[[config.approval]]", &config.approval),
            ("[config.encryption] match", &config.encryption.rules),
            ("[health] or [[health.rule]]", &health.rules.clone().with_checks(BTreeMap::new())),
            ("health.checks", &checks.collect::<Vec<_>>()),
            ("health.targets", &health.targets),
            ("plugins.trust-keys", &trust_keys),
            ("plugins.unsigned", &plugins.unsigned),
            ("plugins.cluster-grants", &plugins.cluster_grants),
            ("[[filter]]", &self.filters),
            ("subscriber", &self.subscribers),
            ("[[hook]]", &hooks.collect::<BTreeMap<_, _>>()),
            ("[[validator]]", &self.validators),
            ("[[site]]", &sites),
            ("compat.client", &self.compat.client),
            ("compat.admin", &self.compat.admin),
            ("compat.console", &self.compat.console),
            ("compat.relaxed-names", &self.compat.relaxed_names),
        ];
        values.iter().map(|(key, value)| ((*key).to_owned(), hash(format!("{value:?}").as_bytes()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn differing(one: &str, other: &str) -> Vec<String> {
        let [one, other] =
            [one, other].map(|text| Settings::parse("test", text, []).unwrap().shared_digests());
        one.into_iter().filter(|(key, digest)| other[key] != *digest).map(|(key, _)| key).collect()
    }

    #[test]
    fn only_effective_values_of_shared_settings_count() {
        let local = "[node]\ndata-dir = 'other'\n[http]\nbind = '127.0.0.1:1'\n[access]\ntoken-ttl = '300m'";
        assert_eq!(differing("", local), [""; 0]);
        let shared = "[access]\nclients = 'login'\n[naming]\nprotection = 'off'";
        assert_eq!(differing("", shared), ["access.clients", "naming.protection"]);
        let ldap = |rest: &str| format!("[access.ldap]\nbase = 'dc=example'\n{rest}");
        let first = ldap("urls = ['ldaps://a']");
        assert_eq!(
            differing(&first, &ldap("urls = ['ldaps://b']\nbind-dn = 'b'\nbind-password = 'b'")),
            [""; 0]
        );
        assert_eq!(differing(&first, &ldap("urls = ['ldaps://a']\ngroup-base = 'ou=a'")), ["access.ldap"]);
        let validator = "[[validator]]\nplugin = 'json-schema'\n";
        assert_eq!(differing("", validator), ["[[validator]]"]);
        assert_eq!(differing(validator, &format!("{validator}mode = 'refuse'")), ["[[validator]]"]);
        let site = |url: &str, service: &str| {
            format!("[[site]]\nname = 'east'\nurls = ['{url}']\nnamespace = 'prod'\nservice = '{service}'")
        };
        let first = site("https://a/nacos", "pay-*");
        assert_eq!(differing(&first, &site("https://b/nacos", "pay-*")), [""; 0]);
        assert_eq!(differing(&first, &site("https://a/nacos", "*")), ["[[site]]"]);
        assert_eq!(differing(&first, ""), ["[[site]]"]);
    }

    #[test]
    fn digests_do_not_depend_on_secrets() {
        let with = |secret: &str| {
            format!(
                "[cluster]\nsecret = '{secret}'\n\
                 [access]\nbootstrap-password = '{secret}'\nnacos-token-secret = '{secret}'\n\
                 [health.checks.db]\ntype = 'MYSQL'\nsettings = {{ password = '{secret}' }}\n\
                 [[hook]]\nplugin = 'webhook'\nsettings = {{ url = 'http://127.0.0.1/{secret}' }}"
            )
        };
        assert_eq!(differing(&with("the-first-long-secret"), &with("the-second-long-secret")), [""; 0]);
        assert_eq!(
            differing("", &with("the-first-long-secret")),
            ["[[hook]]", "access.nacos-token-secret", "health.checks"]
        );
    }
}
