//! Permissions and resource matching. Source: Nacos `PermissionInfo`, `AbstractCheckedRoleService`.

use super::place::{CONFIG, NAMING, Place};
use super::resource::Resource;
use super::{Action, Thing};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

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
    const fn has(self, action: Action) -> bool {
        matches!((self, action), (Self::Both, _) | (Self::Read, Action::Read) | (Self::Write, Action::Write))
    }

    /// Returns Nacos's notation: `r`, `w` or `rw`.
    pub const fn letters(self) -> &'static str {
        match self {
            Self::Read => "r",
            Self::Write => "w",
            Self::Both => "rw",
        }
    }
}

/// Error for a malformed permission.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPermission {
    /// Unknown action.
    #[error("action must be r, w or rw, not '{0}'")]
    Action(String),
    /// The pattern cannot match any resource.
    #[error(
        "invalid resource '{0}': use NAMESPACE:GROUP:config/NAME or NAMESPACE:GROUP:naming/NAME with \
         * as a wildcard, such as dev:*:*; or one of plugins/*, members/*, users/*, namespaces/*, \
         node/*, backups/*, audit/*"
    )]
    Resource(String),
    /// The resource pattern is too long.
    #[error("resource must be at most 512 characters")]
    TooLong,
}

impl FromStr for Actions {
    type Err = NoPermission;

    fn from_str(text: &str) -> Result<Self, NoPermission> {
        match text.trim() {
            "r" => Ok(Self::Read),
            "w" => Ok(Self::Write),
            "rw" | "wr" => Ok(Self::Both),
            other => Err(NoPermission::Action(other.to_owned())),
        }
    }
}

/// Source: Nacos, column `resource` of `permissions`.
const LONGEST: usize = 512;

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
        write!(f, "{} {}", self.resource, self.action.letters())
    }
}

impl Permission {
    /// Parses a permission in the syntax of the Nacos API.
    ///
    /// # Errors
    /// Returns [`InvalidPermission`] if the resource or action is malformed.
    pub fn new(resource: &str, action: &str) -> Result<Self, NoPermission> {
        let resource = resource.trim();
        if resource.chars().count() > LONGEST {
            return Err(NoPermission::TooLong);
        }
        let permission = Self { resource: resource.to_owned(), action: action.parse()? };
        let is_known = match permission.own() {
            Some(_) => true,
            None => is_of_namespaces(resource),
        };
        if is_known { Ok(permission) } else { Err(NoPermission::Resource(resource.to_owned())) }
    }

    /// Checks that a permission about to be granted matches some object. Stored ones that do not can still be revoked.
    ///
    /// # Errors
    /// [`NoPermission::Resource`]
    pub fn check_grantable(&self) -> Result<(), NoPermission> {
        Resource::parse(&self.resource).map(drop).ok_or_else(|| NoPermission::Resource(self.resource.clone()))
    }

    /// Returns the resource kind if this permission is for a global resource.
    fn own(&self) -> Option<Thing> {
        let (word, _) = self.resource.split_once('/').filter(|(word, _)| !word.contains([':', '*']))?;
        Thing::ALL.into_iter().find(|thing| !thing.is_in_namespaces() && thing.word() == word)
    }
}

/// Returns whether the pattern could match a service or configuration.
fn is_of_namespaces(text: &str) -> bool {
    let kind = |part: &str| part == "*" || part.contains('*') || part == NAMING || part == CONFIG;
    match text.split_once('/') {
        Some((before, _)) => {
            before.rsplit_once(':').map_or_else(|| before.contains('*'), |(_, word)| kind(word))
        }
        None => text.ends_with('*') && (text == "*" || text.contains(':')),
    }
}

/// A compiled permission with its holder.
#[derive(Clone, Debug)]
struct Rule {
    of: Arc<str>,
    permission: Permission,
    resource: Resource,
}

/// All permissions of a principal.
#[derive(Clone, Debug, Default)]
pub struct Rights(Vec<Rule>);

impl Rights {
    /// Adds the permissions of `holder`.
    #[must_use]
    pub fn and<'p>(mut self, of: &str, permissions: impl IntoIterator<Item = &'p Permission>) -> Self {
        let of: Arc<str> = of.into();
        self.0.extend(permissions.into_iter().filter_map(|permission| {
            let resource = Resource::parse(&permission.resource)?;
            Some(Rule { of: of.clone(), permission: permission.clone(), resource })
        }));
        self
    }

    /// Returns the first permission that allows the access, and the role or key that has it.
    ///
    /// Any permission on a namespace or on something in it allows seeing that the namespace exists.
    pub fn deciding(&self, action: Action, place: &Place<'_>) -> Option<(&str, &Permission)> {
        let allows = |rule: &&Rule| match (action, place.thing) {
            (Action::Read, Thing::Namespaces) => rule.resource.reaches(place.name),
            _ => rule.permission.action.has(action) && rule.resource.matches(place),
        };
        self.0.iter().find(allows).map(|rule| (&*rule.of, &rule.permission))
    }

    /// Returns whether any permission allows `action` on the resource.
    pub fn allow(&self, action: Action, place: &Place<'_>) -> bool {
        self.deciding(action, place).is_some()
    }

    /// Returns whether `action` could be allowed on some resource of this kind.
    pub fn concern(&self, action: Action, thing: Thing) -> bool {
        self.0.iter().any(|rule| rule.permission.action.has(action) && rule.resource.covers(thing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConfigKey;
    use crate::ids::{PUBLIC, ServiceKey};

    fn rights(permissions: &[(&str, &str)]) -> Rights {
        let permissions: Vec<_> =
            permissions.iter().map(|(resource, action)| Permission::new(resource, action).unwrap()).collect();
        Rights::default().and("readers", &permissions)
    }

    fn config(namespace: &str, group: &str, name: &str) -> ConfigKey {
        ConfigKey::new(namespace, group, name)
    }

    #[test]
    fn a023_a024_an_action_is_allowed_where_its_letter_is() {
        let (reads, both) = (rights(&[("dev:*:*", "r")]), rights(&[("dev:*:*", "rw")]));
        let (dev, public) = (config("dev", "G", "a"), config("", "G", "a"));
        assert!(reads.allow(Action::Read, &(&dev).into()) && !reads.allow(Action::Write, &(&dev).into()));
        assert!(!reads.allow(Action::Read, &(&public).into()));
        assert!(both.allow(Action::Read, &(&dev).into()) && both.allow(Action::Write, &(&dev).into()));
        let service = ServiceKey::new("dev", "", "orders");
        assert!(reads.allow(Action::Read, &(&service).into()));
    }

    #[test]
    fn a025_a026_a_star_stands_for_anything_and_all_else_for_itself() {
        let rights = rights(&[("dev:G:config/a*", "r"), ("dev:G:naming/o.ders", "r")]);
        let may = |group: &str, name: &str| rights.allow(Action::Read, &(&config("dev", group, name)).into());
        assert!(may("G", "ab") && !may("H", "ab") && !may("G", "ba"));
        let service = |name: &str| ServiceKey::new("dev", "G", name);
        assert!(rights.allow(Action::Read, &(&service("o.ders")).into()));
        assert!(!rights.allow(Action::Read, &(&service("orders")).into()));
    }

    #[test]
    fn a027_both_spellings_of_the_default_namespace_are_read() {
        for text in [":*:*", "public:*:*"] {
            let rights = rights(&[(text, "r")]);
            assert!(rights.allow(Action::Read, &(&config("", "G", "a")).into()), "{text}");
            assert!(!rights.allow(Action::Read, &(&config("dev", "G", "a")).into()), "{text}");
        }
    }

    #[test]
    fn a028_no_text_of_nacos_leads_to_administration() {
        for text in ["*:*:*", "*", "*/*"] {
            let rights = rights(&[(text, "rw")]);
            for thing in Thing::ALL {
                let place = if thing.is_in_namespaces() {
                    Place::all_in(thing, "dev")
                } else {
                    Place::own(thing, "x")
                };
                assert_eq!(rights.allow(Action::Write, &place), thing.is_in_namespaces(), "{text} {thing:?}");
                assert_eq!(
                    rights.concern(Action::Write, thing),
                    thing.is_in_namespaces(),
                    "{text} {thing:?}"
                );
            }
        }
        let rights = rights(&[("plugins/tcp-*", "rw")]);
        assert!(rights.allow(Action::Write, &Place::own(Thing::Plugins, "tcp-check")));
        assert!(!rights.allow(Action::Write, &Place::own(Thing::Plugins, "http-check")));
        assert!(!rights.allow(Action::Write, &Place::own(Thing::Users, "tcp-check")));
    }

    #[test]
    fn a_resource_that_names_nothing_is_refused() {
        for text in ["", "dev", "dev:*", "console/users", "plugin/*", "dev:G:cofnig/a", "services/*"] {
            let is_known = Permission::new(text, "r").is_ok();
            assert_eq!(is_known, text == "dev:*", "{text}");
        }
        assert_eq!(Permission::new("dev:*:*", "x"), Err(NoPermission::Action("x".into())));
        assert_eq!(Permission::new(&"a".repeat(513), "r"), Err(NoPermission::TooLong));
    }

    #[test]
    fn a_place_is_read_as_permissions_name_it() {
        let key = config("dev", "G", "a:b/c");
        assert_eq!(Place::parse("dev:G:config/a:b/c"), Some((&key).into()));
        assert_eq!(Place::parse("plugins/tcp-check"), Some(Place::own(Thing::Plugins, "tcp-check")));
        assert_eq!(Place::parse("users"), Some(Place::own(Thing::Users, "*")));
        assert_eq!(Place::parse(":G:naming/x").map(|place| place.namespace), Some(PUBLIC));
        for wrong in ["", "dev", "dev:G:x/a", "services/x", "dev:config/a"] {
            assert_eq!(Place::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn the_permission_that_decides_is_named() {
        let rights = rights(&[("dev:*:config/*", "r"), ("dev:*:*", "rw")]);
        let key = config("dev", "G", "a");
        let (role, permission) = rights.deciding(Action::Write, &(&key).into()).unwrap();
        assert_eq!((role, permission.to_string()), ("readers", "dev:*:* rw".into()));
    }
}
