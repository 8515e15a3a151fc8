//! Identifies the object of an audit log entry.
//!
//! Entries store the object as text, the same in every release, so the fields are recovered from it.

use serde::Serialize;

/// The values of [`AuditObject::kind`].
pub(crate) const KINDS: [&str; 11] = [
    "config",
    "service",
    "instance",
    "namespace",
    "quota",
    "plugin",
    "user",
    "role",
    "key",
    "settings",
    "other",
];

/// The object of a change.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuditObject<'a> {
    pub(crate) kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) group_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    instance: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plugin_kind: Option<&'a str>,
}

impl<'a> AuditObject<'a> {
    /// Parses a description from `muster_core::persist::audit`.
    pub(crate) fn parse(text: &'a str) -> Self {
        Self::recognize(text).unwrap_or(Self::named("other", text))
    }

    fn named(kind: &'static str, name: &'a str) -> Self {
        Self { kind, name: Some(name), ..Self::default() }
    }

    fn recognize(text: &'a str) -> Option<Self> {
        let setting = match text {
            "switches" => Some("switches"),
            "labels of subscribers" => Some("labels"),
            "who administers" => Some("policy"),
            "what tokens are signed with" => Some("token-key"),
            _ => None,
        };
        if let Some(name) = setting {
            return Some(Self::named("settings", name));
        }
        let (word, rest) = text.strip_prefix("what operators set for ").unwrap_or(text).split_once(' ')?;
        Some(match word {
            "configuration" => {
                let (namespace, rest) = rest.split_once('/')?;
                let (group, name) = rest.split_once('/')?;
                Self { namespace_id: Some(namespace), group_name: Some(group), ..Self::named("config", name) }
            }
            "service" => Self::service(rest)?,
            "instance" => {
                let (instance, service) = rest.split_once(" of ")?;
                Self { kind: "instance", instance: Some(instance), ..Self::service(service)? }
            }
            "namespace" => Self { namespace_id: Some(rest), ..Self::named("namespace", rest) },
            "quota" => {
                let quoted = |prefix| rest.strip_prefix(prefix)?.strip_suffix('\'');
                let (namespace_id, group_name) = (quoted("of namespace '"), quoted("of group '"));
                Self { kind: "quota", namespace_id, group_name, ..Self::default() }
            }
            "user" => Self::named("user", rest),
            "role" => Self::named("role", rest),
            "key" => Self::named("key", rest),
            // All other descriptions of two words are a plugin's kind and name.
            _ if !rest.contains(' ') => Self { plugin_kind: Some(word), ..Self::named("plugin", rest) },
            _ => return None,
        })
    }

    fn service(key: &'a str) -> Option<Self> {
        let (namespace, rest) = key.split_once('#')?;
        let (group, name) = rest.split_once("@@")?;
        Some(Self { namespace_id: Some(namespace), group_name: Some(group), ..Self::named("service", name) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn descriptions_become_fields() {
        let instance = json!({"kind": "instance", "namespaceId": "dev", "groupName": "G", "name": "a of b", "instance": "127.0.0.1:80"});
        for (text, expected) in [
            (
                "configuration dev/G/a.yaml",
                json!({"kind": "config", "namespaceId": "dev", "groupName": "G", "name": "a.yaml"}),
            ),
            ("instance 127.0.0.1:80 of dev#G@@a of b", instance.clone()),
            ("what operators set for instance 127.0.0.1:80 of dev#G@@a of b", instance),
            ("quota of namespace 'dev'", json!({"kind": "quota", "namespaceId": "dev"})),
            ("quota of the cluster", json!({"kind": "quota"})),
            ("health-check redis", json!({"kind": "plugin", "name": "redis", "pluginKind": "health-check"})),
            ("who administers", json!({"kind": "settings", "name": "policy"})),
            ("service x", json!({"kind": "other", "name": "service x"})),
            ("", json!({"kind": "other", "name": ""})),
        ] {
            assert_eq!(json!(AuditObject::parse(text)), expected);
        }
    }
}
