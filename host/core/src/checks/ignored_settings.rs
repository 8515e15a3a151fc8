//! Warns of the settings that a bundled check accepts and ignores.
//!
//! For example, `HTTP` with `expectedResponseCode=204` still passes only status 200, unless it also has
//! `rule=expected`. Nacos or an earlier release accepts such settings (N030, N293), so they cannot be
//! refused. Instead, whoever sets the check through the API or in the settings file gets a warning.
//!
//! This file only describes what the bundled plugins do. To change how a check treats a setting, edit its
//! plugin in `plugins/`, and then the warning here. Other plugins get no warnings.

use crate::model::service::CheckerSettings;

/// The bundled checks that have the TLS settings of the plugin SDK.
const TLS_CHECKS: [&str; 6] = ["GRPC", "HTTP", "POSTGRES", "REDIS", "SCRIPT", "TCP"];
/// The settings that have no effect without `tls=true`, each with its default. A setting at its default
/// causes no warning.
const TLS_SETTINGS: [(&str, &str); 6] = [
    ("tls-ca", ""),
    ("tls-certificate", ""),
    ("tls-key", ""),
    ("tls-server-name", ""),
    ("tls-verify", "true"),
    ("certificate-warning-days", "14"),
];
/// Marks the place where `HTTP` sends its setting `token`.
const TOKEN_PLACEHOLDER: &str = "${secret.token}";

impl CheckerSettings {
    /// Returns warnings for the author of a check that is valid, but does not do what it says.
    ///
    /// The warnings quote no value, because any value may be a secret.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.is_none() && !self.settings.is_empty() {
            warnings.push("NONE checks nothing, and ignores all settings".to_owned());
        }
        if self.kind == "HTTP" {
            warnings.extend(self.header_warnings());
            if self.text("rule") != "expected" && self.differs("expectedResponseCode", "200") {
                warnings
                    .push(self.ignores("expectedResponseCode", "without rule=expected, and passes only 200"));
            }
            let uses_token = self.settings.values().any(|value| value.contains(TOKEN_PLACEHOLDER));
            if self.is_set("token") && !uses_token {
                warnings
                    .push(self.ignores("token", &format!("unless a header contains {TOKEN_PLACEHOLDER}")));
            }
        }
        if TLS_CHECKS.contains(&self.kind.as_str()) {
            warnings.extend(self.tls_warnings());
        }
        warnings
    }

    /// Warns of the entries in `headers` that `HTTP` does not send.
    ///
    /// The format is Nacos's `name:value|name:value`, which skips an entry unless it has exactly one colon
    /// (N030). For example, `Host:example.com:8080` is skipped, and must be written as
    /// `Host:example.com\:8080`.
    fn header_warnings(&self) -> Vec<String> {
        let mut entries = self.text("headers").split('|').map(str::trim).filter(|entry| !entry.is_empty());
        let pairs = entries.clone().filter_map(|entry| entry.split_once(':'));
        let has_bare_colon = |value: &str| value.replace(r"\:", "").contains(':');
        let skipped: Vec<_> =
            pairs.filter(|(_, value)| has_bare_colon(value)).map(|(name, _)| name.trim()).collect();
        let mut warnings = Vec::new();
        if !skipped.is_empty() {
            warnings.push(format!(
                "HTTP does not send a header whose value has a colon: {}. Write each colon of the \
                 value as \\:, as in 'Host:example.com\\:8080'",
                skipped.join(", ")
            ));
        }
        if entries.any(|entry| matches!(entry.find(':'), None | Some(0))) {
            warnings.push(self.ignores("a header", "that is not written as name:value"));
        }
        warnings
    }

    /// Warns of the TLS settings that have no effect, because TLS is off or because of another TLS setting.
    fn tls_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.differs("tls", "false") {
            if self.is_set("tls-key") && !self.is_set("tls-certificate") {
                warnings.push(self.ignores("tls-key", "without tls-certificate"));
            }
            if self.is_set("tls-ca") && self.text("tls-verify") == "false" {
                warnings.push(self.ignores("tls-ca", "with tls-verify=false"));
            }
        } else {
            let chosen = TLS_SETTINGS.into_iter().filter(|(key, default)| self.differs(key, default));
            let keys: Vec<_> = chosen.map(|(key, _)| key).collect();
            if !keys.is_empty() {
                warnings.push(self.ignores(&keys.join(", "), "without tls=true, and connects in plain text"));
            }
        }
        warnings
    }

    /// Returns the warning that this check ignores `setting` under `condition`.
    fn ignores(&self, setting: &str, condition: &str) -> String {
        format!("{} ignores {setting} {condition}", self.kind)
    }

    fn text(&self, key: &str) -> &str {
        self.settings.get(key).map_or("", String::as_str)
    }

    fn is_set(&self, key: &str) -> bool {
        !self.text(key).is_empty()
    }

    /// Returns whether `key` is set to a value other than `default`. An empty value counts as not set.
    fn differs(&self, key: &str, default: &str) -> bool {
        self.is_set(key) && self.text(key) != default
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(check: &str) -> Vec<String> {
        let (kind, pairs) = check.split_once(' ').unwrap();
        let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
        let settings = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        CheckerSettings { kind: kind.into(), settings }.warnings()
    }

    #[test]
    fn ignored_settings_are_named_without_their_values() {
        for (check, expected) in [
            ("HTTP expectedResponseCode=204", "without rule=expected"),
            ("HTTP token=sesame", "ignores token"),
            ("HTTP headers=A:1|Key=sesame", "name:value"),
            ("HTTP headers=Host:sesame:80", "has a colon: Host."),
            ("REDIS tls-ca=sesame tls-verify=chain", "REDIS ignores tls-ca, tls-verify without tls=true"),
            ("TCP tls=true tls-key=sesame", "without tls-certificate"),
            ("GRPC tls=true tls-ca=sesame tls-verify=false", "with tls-verify=false"),
            ("NONE path=sesame", "ignores all settings"),
        ] {
            let found = warnings(check);
            assert_eq!(found.len(), 1, "{check}");
            assert!(found[0].contains(expected) && !found[0].contains("sesame"), "{found:?}");
        }
    }

    #[test]
    fn defaults_and_effective_settings_cause_no_warning() {
        for check in [
            "HTTP headers= expectedResponseCode=200 tls=false tls-verify=true certificate-warning-days=14",
            "HTTP expectedResponseCode=204 rule=expected token=a headers=Key:${secret.token}|",
            "TCP tls=true tls-ca=a tls-certificate=b tls-key=c",
            r"HTTP headers=Host:a\:80",
            "MYSQL tls-verify=false",
            "OWN tls-ca=a expectedResponseCode=204",
        ] {
            assert!(warnings(check).is_empty(), "{check}");
        }
    }
}
