//! Permissions and resource matching. Source: Nacos `PermissionInfo`, `AbstractCheckedRoleService`.

use super::resource_pattern::ResourcePattern;
use super::resource_ref::{CONFIG, NAMING, ResourceRef};
use super::rule_index::RuleIndex;
use super::{Action, ResourceKind};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

/// The actions that a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Actions {
    /// Reading.
    #[serde(rename = "r")]
    Read,
    /// Writing.
    #[serde(rename = "w")]
    Write,
    /// Both.
    #[serde(rename = "rw")]
    Both,
}

impl Actions {
    const fn includes(self, action: Action) -> bool {
        matches!((self, action), (Self::Both, _) | (Self::Read, Action::Read) | (Self::Write, Action::Write))
    }

    /// Returns Nacos's notation: `r`, `w` or `rw`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "r",
            Self::Write => "w",
            Self::Both => "rw",
        }
    }
}

/// Error for a malformed permission.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPermission {
    /// Unknown action.
    #[error("action must be r, w or rw, not '{0}'")]
    Action(String),
    /// The pattern cannot match any resource.
    #[error(
        "invalid resource '{0}': use NAMESPACE:GROUP:config/NAME or NAMESPACE:GROUP:naming/NAME with \
         * as a wildcard, such as dev:*:*; or one of plugins/*, members/*, users/*, namespaces/*, \
         node/*, backups/*, audit/*, migration/*"
    )]
    Resource(String),
    /// The resource pattern is too long.
    #[error("resource must be at most 512 characters")]
    TooLong,
}

impl FromStr for Actions {
    type Err = InvalidPermission;

    fn from_str(text: &str) -> Result<Self, InvalidPermission> {
        match text.trim() {
            "r" => Ok(Self::Read),
            "w" => Ok(Self::Write),
            "rw" | "wr" => Ok(Self::Both),
            other => Err(InvalidPermission::Action(other.to_owned())),
        }
    }
}

/// Source: Nacos, column `resource` of `permissions`.
const MAX_RESOURCE_CHARS: usize = 512;

/// Allows actions on the resources that match a pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Permission {
    /// Resource pattern, such as `NAMESPACE:GROUP:config/NAME`, with `*` as a wildcard.
    pub resource: String,
    /// Allowed actions.
    pub action: Actions,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.resource, self.action.as_str())
    }
}

impl Permission {
    /// Parses a permission in the syntax of the Nacos API.
    ///
    /// # Errors
    /// Returns [`InvalidPermission`] if the resource or action is malformed.
    pub fn new(resource: &str, action: &str) -> Result<Self, InvalidPermission> {
        let resource = resource.trim();
        if resource.chars().count() > MAX_RESOURCE_CHARS {
            return Err(InvalidPermission::TooLong);
        }
        let permission = Self { resource: resource.to_owned(), action: action.parse()? };
        let is_valid = match permission.global_kind() {
            Some(_) => true,
            None => is_namespaced_pattern(resource),
        };
        if is_valid { Ok(permission) } else { Err(InvalidPermission::Resource(resource.to_owned())) }
    }

    /// Checks that a permission about to be granted can match some resource. Stored ones that cannot can
    /// still be revoked.
    ///
    /// # Errors
    /// Returns [`InvalidPermission::Resource`] if it can match none.
    pub fn check_grantable(&self) -> Result<(), InvalidPermission> {
        ResourcePattern::parse(&self.resource)
            .map(drop)
            .ok_or_else(|| InvalidPermission::Resource(self.resource.clone()))
    }

    /// Returns whether some access is allowed by both permissions.
    pub fn overlaps(&self, other: &Self) -> bool {
        let is_shared = |action| self.action.includes(action) && other.action.includes(action);
        let patterns = ResourcePattern::parse(&self.resource).zip(ResourcePattern::parse(&other.resource));
        (is_shared(Action::Read) || is_shared(Action::Write))
            && patterns.is_some_and(|(own, other)| own.overlaps(&other))
    }

    /// Returns the resource kind if this permission is for a global resource.
    pub fn global_kind(&self) -> Option<ResourceKind> {
        let (kind_name, _) =
            self.resource.split_once('/').filter(|(kind_name, _)| !kind_name.contains([':', '*']))?;
        ResourceKind::ALL.iter().copied().find(|kind| !kind.is_namespaced() && kind.as_str() == kind_name)
    }
}

/// Returns whether the pattern could match a service or configuration.
fn is_namespaced_pattern(text: &str) -> bool {
    let kind = |part: &str| part == "*" || part.contains('*') || part == NAMING || part == CONFIG;
    match text.split_once('/') {
        Some((before, _)) => {
            before.rsplit_once(':').map_or_else(|| before.contains('*'), |(_, kind_name)| kind(kind_name))
        }
        None => text.ends_with('*') && (text == "*" || text.contains(':')),
    }
}

/// A compiled permission with its holder.
#[derive(Clone, Debug)]
struct PermissionRule {
    holder: Arc<str>,
    permission: Permission,
    resource: ResourcePattern,
}

/// All permissions of a principal.
#[derive(Clone, Debug, Default)]
pub struct PermissionSet {
    rules: Vec<PermissionRule>,
    /// Built by the first decision, because accounts are rebuilt at every change of a role.
    index: OnceLock<RuleIndex>,
}

impl PermissionSet {
    /// Adds the permissions of `holder`.
    #[must_use]
    pub fn with<'p>(mut self, holder: &str, permissions: impl IntoIterator<Item = &'p Permission>) -> Self {
        let holder: Arc<str> = holder.into();
        self.index.take();
        self.rules.extend(permissions.into_iter().filter_map(|permission| {
            let resource = ResourcePattern::parse(&permission.resource)?;
            Some(PermissionRule { holder: holder.clone(), permission: permission.clone(), resource })
        }));
        self
    }

    /// Returns the first permission that allows the access, and the role or key that has it.
    ///
    /// Any permission on a namespace or on something in it allows seeing that the namespace exists.
    pub fn find_match(&self, action: Action, resource: &ResourceRef<'_>) -> Option<(&str, &Permission)> {
        let rule = if (action, resource.kind) == (Action::Read, ResourceKind::Namespaces) {
            self.rules.iter().find(|rule| rule.resource.matches_namespace(resource.name))?
        } else {
            let build = || RuleIndex::new(self.rules.iter().map(|rule| rule.resource.prefixes()));
            let allows = |at: usize| {
                let rule = &self.rules[at];
                rule.permission.action.includes(action) && rule.resource.matches(resource)
            };
            &self.rules[self.index.get_or_init(build).first(resource, allows)?]
        };
        Some((&rule.holder, &rule.permission))
    }

    /// Returns whether any permission allows `action` on the resource.
    pub fn allows(&self, action: Action, resource: &ResourceRef<'_>) -> bool {
        self.find_match(action, resource).is_some()
    }

    /// Returns whether `action` could be allowed on some resource of this kind.
    pub fn allows_any(&self, action: Action, kind: ResourceKind) -> bool {
        self.rules
            .iter()
            .any(|rule| rule.permission.action.includes(action) && rule.resource.matches_kind(kind))
    }

    /// Returns the namespace pattern of each permission.
    pub(super) fn namespaces(&self) -> impl Iterator<Item = String> {
        self.rules.iter().map(|rule| rule.resource.namespace())
    }

    pub(super) fn allows_any_in(&self, action: Action, kind: ResourceKind, namespace: &str) -> bool {
        self.rules.iter().any(|rule| {
            rule.permission.action.includes(action) && rule.resource.matches_kind_in(kind, namespace)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::{PUBLIC, ServiceKey};
    use crate::config::ConfigKey;

    fn permission_set(permissions: &[(&str, &str)]) -> PermissionSet {
        let permissions: Vec<_> =
            permissions.iter().map(|(resource, action)| Permission::new(resource, action).unwrap()).collect();
        PermissionSet::default().with("readers", &permissions)
    }

    fn config(namespace: &str, group: &str, name: &str) -> ConfigKey {
        ConfigKey::new(namespace, group, name)
    }

    #[test]
    fn a023_a024_action_is_allowed_if_the_permission_includes_it() {
        let (reads, both) = (permission_set(&[("dev:*:*", "r")]), permission_set(&[("dev:*:*", "rw")]));
        let (dev, public) = (config("dev", "G", "a"), config("", "G", "a"));
        assert!(reads.allows(Action::Read, &(&dev).into()) && !reads.allows(Action::Write, &(&dev).into()));
        assert!(!reads.allows(Action::Read, &(&public).into()));
        assert!(both.allows(Action::Read, &(&dev).into()) && both.allows(Action::Write, &(&dev).into()));
        let service = ServiceKey::new("dev", "", "orders");
        assert!(reads.allows(Action::Read, &(&service).into()));
    }

    #[test]
    fn a025_a026_only_star_is_a_wildcard() {
        let permissions = permission_set(&[("dev:G:config/a*", "r"), ("dev:G:naming/o.ders", "r")]);
        let allows =
            |group: &str, name: &str| permissions.allows(Action::Read, &(&config("dev", group, name)).into());
        assert!(allows("G", "ab") && !allows("H", "ab") && !allows("G", "ba"));
        let service = |name: &str| ServiceKey::new("dev", "G", name);
        assert!(permissions.allows(Action::Read, &(&service("o.ders")).into()));
        assert!(!permissions.allows(Action::Read, &(&service("orders")).into()));
    }

    #[test]
    fn a027_both_spellings_of_the_default_namespace_are_read() {
        for text in [":*:*", "public:*:*"] {
            let permissions = permission_set(&[(text, "r")]);
            assert!(permissions.allows(Action::Read, &(&config("", "G", "a")).into()), "{text}");
            assert!(!permissions.allows(Action::Read, &(&config("dev", "G", "a")).into()), "{text}");
        }
    }

    #[test]
    fn a028_nacos_wildcards_do_not_grant_administration() {
        for text in ["*:*:*", "*", "*/*"] {
            let permissions = permission_set(&[(text, "rw")]);
            for &kind in ResourceKind::ALL {
                let resource = if kind.is_namespaced() {
                    ResourceRef::all_in(kind, "dev")
                } else {
                    ResourceRef::global(kind, "x")
                };
                assert_eq!(
                    permissions.allows(Action::Write, &resource),
                    kind.is_namespaced(),
                    "{text} {kind:?}"
                );
                assert_eq!(
                    permissions.allows_any(Action::Write, kind),
                    kind.is_namespaced(),
                    "{text} {kind:?}"
                );
            }
        }
        let permissions = permission_set(&[("plugins/tcp-*", "rw")]);
        assert!(permissions.allows(Action::Write, &ResourceRef::global(ResourceKind::Plugins, "tcp-check")));
        assert!(
            !permissions.allows(Action::Write, &ResourceRef::global(ResourceKind::Plugins, "http-check"))
        );
        assert!(!permissions.allows(Action::Write, &ResourceRef::global(ResourceKind::Users, "tcp-check")));
    }

    #[test]
    fn permissions_overlap_if_both_allow_some_access() {
        for (one, other, expected) in [
            (("prod:*:*", "w"), ("prod:*:*", "rw"), true),
            (("prod:*:*", "w"), ("prod:*:*", "r"), false),
            (("prod:*:config/*", "r"), ("prod:*", "r"), true),
            (("prod:*:config/*", "r"), ("prod:*:naming/*", "r"), false),
            (("prod:*:config/a*", "r"), ("*:G:config/*.yaml", "r"), true),
            (("prod:*:config/a*", "r"), ("prod:*:config/b*", "r"), false),
            (("prod:*:config/*.json", "r"), ("prod:*:config/*.yaml", "r"), false),
            ((":*:*", "r"), ("public:G:naming/a", "r"), true),
            (("*", "rw"), ("users/*", "rw"), false),
        ] {
            let [one, other] = [one, other].map(|(text, action)| Permission::new(text, action).unwrap());
            assert_eq!([one.overlaps(&other), other.overlaps(&one)], [expected; 2], "{one}, {other}");
        }
    }

    #[test]
    fn invalid_resources_are_rejected() {
        for text in ["", "dev", "dev:*", "console/users", "plugin/*", "dev:G:cofnig/a", "services/*"] {
            let is_valid = Permission::new(text, "r").is_ok();
            assert_eq!(is_valid, text == "dev:*", "{text}");
        }
        assert_eq!(Permission::new("dev:*:*", "x"), Err(InvalidPermission::Action("x".into())));
        assert_eq!(Permission::new(&"a".repeat(513), "r"), Err(InvalidPermission::TooLong));
    }

    #[test]
    fn resources_parse_from_permission_syntax() {
        let key = config("dev", "G", "a:b/c");
        assert_eq!(ResourceRef::parse("dev:G:config/a:b/c"), Some((&key).into()));
        assert_eq!(
            ResourceRef::parse("plugins/tcp-check"),
            Some(ResourceRef::global(ResourceKind::Plugins, "tcp-check"))
        );
        assert_eq!(ResourceRef::parse("users"), Some(ResourceRef::global(ResourceKind::Users, "*")));
        assert_eq!(ResourceRef::parse(":G:naming/x").map(|resource| resource.namespace), Some(PUBLIC));
        for invalid in ["", "dev", "dev:G:x/a", "services/x", "dev:config/a"] {
            assert_eq!(ResourceRef::parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn find_match_returns_the_granting_permission() {
        let permissions = permission_set(&[("dev:*:config/*", "r"), ("dev:*:*", "rw")]);
        let key = config("dev", "G", "a");
        let (role, permission) = permissions.find_match(Action::Write, &(&key).into()).unwrap();
        assert_eq!((role, permission.to_string()), ("readers", "dev:*:* rw".into()));
    }
}
