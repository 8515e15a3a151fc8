//! Interprets Nacos's values in the same way for both readers.

use crate::source::notice::{NoticeKind, Notices};
use crate::source::record::{Config, Namespace, Password, User};
use md5::Digest;
use muster_base::secret::Secret;
use muster_core::base::ids::DEFAULT_GROUP;
use muster_core::config::{ConfigKey, ConfigType, GrayRule, HistoryOp, Md5};
use serde_json::Value;

/// The author of the copies that Nacos 3 keeps of the default namespace.
pub(crate) const MIGRATION_USER: &str = "nacos_namespace_migrate";

pub(crate) fn md5(content: &str) -> Md5 {
    Md5(md5::Md5::digest(content).into())
}

pub(crate) fn config_key(namespace: &str, group: &str, data_id: &str) -> ConfigKey {
    ConfigKey::new(namespace, if group.trim().is_empty() { DEFAULT_GROUP } else { group }, data_id)
}

pub(crate) fn config_type(stored: &str, data_id: &str) -> ConfigType {
    ConfigType::from_name(&stored.trim().to_ascii_lowercase())
        .or_else(|| ConfigType::from_extension(data_id))
        .unwrap_or_default()
}

/// Clears metadata fields that hold the text `null`, which Nacos's console submits for absent values.
/// Returns whether there were any.
pub(crate) fn clear_null_text(config: &mut Config) -> bool {
    let Config { version, description, usage, effect, schema, .. } = config;
    let mut found = false;
    for field in [&mut version.app, description, usage, effect, schema] {
        if field == "null" {
            field.clear();
            found = true;
        }
    }
    found
}

/// Parses a rule in Nacos's JSON format.
pub(crate) fn gray_rule(json: &str) -> Option<GrayRule> {
    let rule: Value = serde_json::from_str(json).ok()?;
    let expression = rule["expr"].as_str()?;
    match rule["type"].as_str()? {
        "beta" => GrayRule::beta(expression),
        "tag" => tag_rule(expression),
        "labels" => GrayRule::labels(expression),
        _ => None,
    }
}

pub(crate) fn tag_rule(tag: &str) -> Option<GrayRule> {
    (!tag.trim().is_empty()).then(|| GrayRule::Tag(tag.trim().into()))
}

pub(crate) fn operation(op_type: &str) -> Option<HistoryOp> {
    match op_type.trim() {
        "I" => Some(HistoryOp::Insert),
        "U" => Some(HistoryOp::Update),
        "D" => Some(HistoryOp::Delete),
        _ => None,
    }
}

pub(crate) fn user(name: &str, hash: &str, enabled: bool, notices: &mut Notices) -> User {
    let password = if name.starts_with("LDAP_") {
        notices.add(NoticeKind::LdapUser, name);
        Password::Ldap
    } else if is_bcrypt(hash.trim()) {
        Password::Bcrypt(Secret::new(hash.trim()))
    } else {
        notices.add(NoticeKind::UnusablePassword, format_args!("of {name}"));
        Password::Unusable
    };
    User { name: name.to_owned(), password, enabled }
}

fn is_bcrypt(hash: &str) -> bool {
    let is_digit = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'/');
    matches!(
        hash.as_bytes(),
        [b'$', b'2', b'a' | b'b' | b'y', b'$', b'0'..=b'3', b'0'..=b'9', b'$', rest @ ..]
            if rest.len() == 53 && rest.iter().all(is_digit)
    )
}

pub(crate) fn undeclared_namespace(id: &str) -> Namespace {
    Namespace { id: id.into(), name: id.into(), description: String::new(), declared: false }
}
