//! The principal of a request and its current permissions.

use super::lockout::{Lockout, MissingPermission};
use super::{
    AccessRequirement, Action, Credential, Identity, Login, Permission, PermissionSet, ResourceKind,
    ResourceRef, account_by_id,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Access allowed without authentication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AnonymousAccess {
    /// Client operations: services, configurations, namespaces, and reading the node and its members.
    pub clients: bool,
    /// Everything but services and configurations.
    pub administration: bool,
    /// Reading the node and its members, which the other two include.
    pub status: bool,
}

impl AnonymousAccess {
    /// Client operations only.
    pub const CLIENTS: Self = Self { clients: true, administration: false, status: false };
    /// Administration only.
    pub const ADMINISTRATION: Self = Self { clients: false, administration: true, status: false };

    /// Returns whether `action` is allowed anonymously on all resources of this kind.
    pub const fn allows(self, action: Action, kind: ResourceKind) -> bool {
        match kind {
            ResourceKind::Services | ResourceKind::Configs => self.clients,
            ResourceKind::Namespaces => self.clients || self.administration,
            ResourceKind::Members | ResourceKind::Node => {
                self.administration || ((self.clients || self.status) && matches!(action, Action::Read))
            }
            ResourceKind::Plugins
            | ResourceKind::Users
            | ResourceKind::Backups
            | ResourceKind::Audit
            | ResourceKind::Migration => self.administration,
        }
    }

    /// Returns the anonymous access that remains once clients have to log in.
    #[must_use]
    pub const fn with_logins_required(self) -> Self {
        Self { clients: false, ..self }
    }

    /// Returns whether anonymous callers meet the requirement.
    pub const fn satisfies(self, requirement: AccessRequirement) -> bool {
        match requirement {
            AccessRequirement::Public => true,
            AccessRequirement::Authenticated => self.administration,
            AccessRequirement::Permission(action, kind) => self.allows(action, kind),
        }
    }
}

/// An authenticated user or API key.
#[derive(Clone, Debug)]
pub struct Account {
    /// User name, `key:NAME` for an API key, or a provider's account such as `oidc:NAME`.
    pub name: Arc<str>,
    /// Whether the account has all permissions.
    pub is_admin: bool,
    /// Permissions of a non-administrator.
    pub permissions: PermissionSet,
    /// The roles of a user.
    pub roles: BTreeSet<String>,
}

/// The caller of a request, authenticated or anonymous.
#[derive(Clone, Debug, Default)]
pub struct Principal {
    /// `None` if no credentials were given or checked.
    pub account: Option<Arc<Account>>,
    /// Access that requires no authentication.
    pub anonymous: AnonymousAccess,
    /// The login behind `account`. A request signed by the command line has none.
    pub login: Option<Arc<Login>>,
}

/// Why an access is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant<'a> {
    /// The caller is an administrator.
    Administrator,
    /// The named role or key has this permission.
    Permission(&'a str, &'a Permission),
    /// No login is required for it.
    Anonymous,
}

impl Principal {
    /// Returns a caller that is not authenticated.
    pub const fn anonymous(anonymous: AnonymousAccess) -> Self {
        Self { account: None, anonymous, login: None }
    }

    /// Returns why the access is allowed, or `None` if it is denied. Requests, lists, pushes and
    /// `muster access check` all use this.
    pub fn decide(&self, action: Action, resource: &ResourceRef<'_>) -> Option<Grant<'_>> {
        let account_grant = self.account.as_ref().and_then(|account| {
            if account.is_admin {
                return Some(Grant::Administrator);
            }
            account
                .permissions
                .find_match(action, resource)
                .map(|(holder, permission)| Grant::Permission(holder, permission))
        });
        account_grant.or_else(|| self.anonymous.allows(action, resource.kind).then_some(Grant::Anonymous))
    }

    /// Returns the permission that an authenticated client lacks for this access, or would lack if it had
    /// to log in.
    pub fn lockout(&self, action: Action, resource: &ResourceRef<'_>) -> Option<Lockout> {
        let account = self.account.as_ref()?;
        let is_missing = match self.decide(action, resource) {
            None => resource.kind.is_namespaced(),
            Some(Grant::Anonymous) => !self.anonymous.with_logins_required().allows(action, resource.kind),
            Some(Grant::Administrator | Grant::Permission(..)) => false,
        };
        is_missing.then(|| {
            Lockout::Forbidden(Box::new(MissingPermission::new(account.name.clone(), action, resource)))
        })
    }

    /// Returns the lockout of an authenticated client that meets `requirement` for no resource at all.
    pub fn unmet(&self, requirement: AccessRequirement) -> Option<Lockout> {
        let AccessRequirement::Permission(action, kind) = requirement else { return None };
        let account =
            self.account.as_ref().filter(|_| kind.is_namespaced() && !self.satisfies(requirement))?;
        Some(Lockout::Forbidden(Box::new(MissingPermission::whole_kind(account.name.clone(), action, kind))))
    }

    /// Returns the account name, or `None` if anonymous.
    pub fn name(&self) -> Option<&str> {
        self.account.as_ref().map(|account| &*account.name)
    }

    /// Returns the person, if the login was at a provider.
    pub fn identity(&self) -> Option<&Identity> {
        match &self.login.as_ref()?.credential {
            Credential::Provider(identity) => Some(identity),
            _ => None,
        }
    }

    /// Returns the identifier and the other names of a provider's person, each written as an account.
    pub fn other_names(&self) -> Vec<String> {
        let Some(Identity { account, id, aliases, .. }) = self.identity() else { return Vec::new() };
        id.iter().chain(aliases).filter_map(|name| account_by_id(account, name)).collect()
    }

    /// Returns the account's roles.
    pub fn roles(&self) -> impl Iterator<Item = &String> {
        self.account.iter().flat_map(|account| &account.roles)
    }

    /// Returns whether the principal has administrative access.
    pub fn is_administrator(&self) -> bool {
        self.anonymous.administration || self.account.as_ref().is_some_and(|account| account.is_admin)
    }

    /// Returns whether `action` is allowed on all resources of this kind, so that no per-resource check is
    /// needed.
    pub fn allows_all(&self, action: Action, kind: ResourceKind) -> bool {
        self.anonymous.allows(action, kind) || self.account.as_ref().is_some_and(|account| account.is_admin)
    }

    /// Returns whether `action` could be allowed on some resource of this kind in the namespace.
    pub fn allows_any_in(&self, action: Action, kind: ResourceKind, namespace: &str) -> bool {
        self.allows_all(action, kind)
            || self.account.as_ref().is_some_and(|one| one.permissions.allows_any_in(action, kind, namespace))
    }

    /// Returns the patterns of the namespaces in which `action` is allowed on all resources of this kind. For
    /// `team-*:*:*` and `prod:*:naming/web`, that is only `team-*`.
    pub fn whole_namespaces(&self, action: Action, kind: ResourceKind) -> Vec<String> {
        let is_whole = |namespace: &str| self.allows(action, &ResourceRef::all_in(kind, namespace));
        if is_whole("*") {
            return vec!["*".into()];
        }
        let all = self.account.iter().flat_map(|account| account.permissions.namespaces());
        all.filter(|namespace| is_whole(namespace))
            .collect::<std::collections::BTreeSet<_>>()
            .into_iter()
            .collect()
    }

    /// Returns whether `action` is allowed on the resource.
    pub fn allows(&self, action: Action, resource: &ResourceRef<'_>) -> bool {
        self.decide(action, resource).is_some()
    }

    /// Returns whether the requirement is met for at least one resource. Any authenticated principal may list
    /// namespaces; the list is filtered.
    pub fn satisfies(&self, requirement: AccessRequirement) -> bool {
        let Some(account) = &self.account else { return self.anonymous.satisfies(requirement) };
        match requirement {
            AccessRequirement::Public
            | AccessRequirement::Authenticated
            | AccessRequirement::Permission(Action::Read, ResourceKind::Namespaces) => true,
            AccessRequirement::Permission(action, kind) => {
                self.allows_all(action, kind) || account.permissions.allows_any(action, kind)
            }
        }
    }

    /// Returns whether the namespace is visible, which takes read or write access to something in it.
    pub fn can_see_namespace(&self, id: &str) -> bool {
        self.allows(Action::Read, &ResourceRef::global(ResourceKind::Namespaces, id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader() -> Principal {
        let permission = Permission::new("dev:*:*", "r").unwrap();
        let permissions = PermissionSet::default().with("readers", [&permission]);
        let account = Account { name: "dana".into(), is_admin: false, permissions, roles: [].into() };
        Principal { account: Some(Arc::new(account)), ..Principal::default() }
    }

    #[test]
    fn client_operations_are_open_unless_login_is_required() {
        let open = Principal::anonymous(AnonymousAccess::CLIENTS);
        let closed = Principal::default();
        for (action, kind, is_client_operation) in [
            (Action::Write, ResourceKind::Services, true),
            (Action::Write, ResourceKind::Configs, true),
            (Action::Write, ResourceKind::Namespaces, true),
            (Action::Read, ResourceKind::Members, true),
            (Action::Read, ResourceKind::Node, true),
            (Action::Write, ResourceKind::Members, false),
            (Action::Write, ResourceKind::Node, false),
            (Action::Read, ResourceKind::Plugins, false),
            (Action::Read, ResourceKind::Users, false),
            (Action::Read, ResourceKind::Backups, false),
            (Action::Read, ResourceKind::Audit, false),
        ] {
            let requirement = AccessRequirement::Permission(action, kind);
            assert_eq!(
                (open.satisfies(requirement), closed.satisfies(requirement)),
                (is_client_operation, false),
                "{requirement}"
            );
        }
        assert!(
            closed.satisfies(AccessRequirement::Public) && !open.satisfies(AccessRequirement::Authenticated)
        );
    }

    #[test]
    fn reader_is_limited_to_the_granted_namespace() {
        let principal = reader();
        assert!(
            principal.satisfies(AccessRequirement::Authenticated)
                && principal.satisfies(AccessRequirement::Permission(Action::Read, ResourceKind::Configs))
        );
        assert!(!principal.satisfies(AccessRequirement::Permission(Action::Write, ResourceKind::Configs)));
        assert!(principal.satisfies(AccessRequirement::Permission(Action::Read, ResourceKind::Namespaces)));
        assert!(principal.can_see_namespace("dev") && !principal.can_see_namespace("prod"));
        assert!(!principal.satisfies(AccessRequirement::Permission(Action::Read, ResourceKind::Users)));
        assert!(principal.allows(Action::Read, &ResourceRef::all_in(ResourceKind::Services, "dev")));
        assert!(!principal.allows(Action::Read, &ResourceRef::all_in(ResourceKind::Services, "prod")));
    }
}
