//! Identifies the object of an audit log entry.
//!
//! Entries store the object as text, the same in every release, so the fields are recovered from it.

use muster_api::access::AuditObject;

/// Parses a description from `muster_core::persist::audit`.
pub fn parse(text: &str) -> AuditObject {
    recognize(text).unwrap_or_else(|| named("other", text))
}

fn recognize(text: &str) -> Option<AuditObject> {
    let setting = match text {
        "switches" => Some("switches"),
        "labels of subscribers" => Some("labels"),
        "who administers" => Some("policy"),
        "what tokens are signed with" => Some("token-key"),
        _ => None,
    };
    if let Some(name) = setting {
        return Some(named("settings", name));
    }
    if let Some(instance) =
        text.strip_prefix("what operators set for ").filter(|rest| rest.starts_with("instance "))
    {
        return Some(AuditObject { overrides: true, ..recognize(instance)? });
    }
    let (word, rest) = text.split_once(' ')?;
    Some(match word {
        "configuration" => grouped("config", rest, "/", "/")?,
        "proposal" => grouped("config", rest.strip_prefix("for configuration ")?, "/", "/")?,
        "service" => grouped("service", rest, "#", "@@")?,
        "instance" => {
            let (instance, service) = rest.split_once(" of ")?;
            AuditObject { instance: Some(instance.into()), ..grouped("instance", service, "#", "@@")? }
        }
        "namespace" => AuditObject { namespace_id: Some(rest.into()), ..named("namespace", rest) },
        "quota" => {
            let quoted = |prefix| rest.strip_prefix(prefix)?.strip_suffix('\'').map(Into::into);
            let namespace_id = quoted("of namespace '");
            let group_name = quoted("of group '");
            AuditObject { kind: "quota".into(), namespace_id, group_name, ..AuditObject::default() }
        }
        "user" | "role" | "key" => named(word, rest),
        // All other descriptions of two words are a plugin's kind and name.
        _ if !rest.contains(' ') => AuditObject { plugin_kind: Some(word.into()), ..named("plugin", rest) },
        _ => return None,
    })
}

fn named(kind: &str, name: &str) -> AuditObject {
    AuditObject { kind: kind.into(), name: Some(name.into()), ..AuditObject::default() }
}

/// Splits `key` into namespace, group and name.
fn grouped(kind: &str, key: &str, after_namespace: &str, after_group: &str) -> Option<AuditObject> {
    let (namespace, rest) = key.split_once(after_namespace)?;
    let (group, name) = rest.split_once(after_group)?;
    Some(AuditObject {
        namespace_id: Some(namespace.into()),
        group_name: Some(group.into()),
        ..named(kind, name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn descriptions_become_fields() {
        let instance = json!({"kind": "instance", "namespaceId": "dev", "groupName": "G", "name": "a of b", "instance": "127.0.0.1:80"});
        let mut overrides = instance.clone();
        overrides["overrides"] = true.into();
        for (text, expected) in [
            (
                "configuration dev/G/a.yaml",
                json!({"kind": "config", "namespaceId": "dev", "groupName": "G", "name": "a.yaml"}),
            ),
            ("instance 127.0.0.1:80 of dev#G@@a of b", instance),
            ("what operators set for instance 127.0.0.1:80 of dev#G@@a of b", overrides),
            ("quota of namespace 'dev'", json!({"kind": "quota", "namespaceId": "dev"})),
            (
                "proposal for configuration dev/G/a",
                json!({"kind": "config", "namespaceId": "dev", "groupName": "G", "name": "a"}),
            ),
            ("quota of the cluster", json!({"kind": "quota"})),
            ("health-check redis", json!({"kind": "plugin", "name": "redis", "pluginKind": "health-check"})),
            ("who administers", json!({"kind": "settings", "name": "policy"})),
            ("service x", json!({"kind": "other", "name": "service x"})),
            ("", json!({"kind": "other", "name": ""})),
        ] {
            assert_eq!(json!(parse(text)), expected);
        }
    }
}
