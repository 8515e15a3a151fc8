//! The principal of a request and its current permissions.

use super::lockout::{Lockout, MissingPermission};
use super::{Action, Login, Permission, Place, Right, Rights, Thing};
use std::sync::Arc;

/// Access allowed without authentication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Anybody {
    /// Client operations: services, configurations, namespaces, and reading the node and its members.
    pub clients: bool,
    /// Everything but services and configurations.
    pub administration: bool,
}

impl Anybody {
    /// Returns whether `action` is allowed anonymously on all resources of this kind.
    pub const fn may(self, action: Action, thing: Thing) -> bool {
        match thing {
            Thing::Services | Thing::Configs => self.clients,
            Thing::Namespaces => self.clients || self.administration,
            Thing::Members | Thing::Node => {
                self.administration || (self.clients && matches!(action, Action::Read))
            }
            Thing::Plugins | Thing::Users | Thing::Backups | Thing::Audit => self.administration,
        }
    }

    /// Returns what everybody may do once clients have to log in.
    #[must_use]
    pub const fn with_logins_required(self) -> Self {
        Self { clients: false, ..self }
    }

    /// Returns whether anonymous callers meet the requirement.
    pub const fn has(self, right: Right) -> bool {
        match right {
            Right::Open => true,
            Right::SignedIn => self.administration,
            Right::To(action, thing) => self.may(action, thing),
        }
    }
}

/// An authenticated user or API key.
#[derive(Clone, Debug)]
pub struct Account {
    /// User name, or `key:NAME` for an API key.
    pub name: Arc<str>,
    /// Whether the account has all permissions.
    pub all: bool,
    /// Permissions of a non-administrator.
    pub rights: Rights,
}

/// The caller of a request, authenticated or anonymous.
#[derive(Clone, Debug, Default)]
pub struct Who {
    /// `None` if no credentials were given or checked.
    pub account: Option<Arc<Account>>,
    /// Access that requires no authentication.
    pub anybody: Anybody,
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
    Everybody,
}

impl Who {
    /// Returns a caller that is not authenticated.
    pub const fn anonymous(anybody: Anybody) -> Self {
        Self { account: None, anybody, login: None }
    }

    /// Decides an access: the one decision behind requests, lists, pushes and `muster access check`.
    pub fn decide(&self, action: Action, place: &Place<'_>) -> Option<Grant<'_>> {
        let personal = self.account.as_ref().and_then(|account| {
            if account.all {
                return Some(Grant::Administrator);
            }
            account.rights.deciding(action, place).map(|(of, permission)| Grant::Permission(of, permission))
        });
        personal.or_else(|| self.anybody.may(action, place.thing).then_some(Grant::Everybody))
    }

    /// Returns the permission that an authenticated caller would lack for this access if clients had to log in.
    pub fn lockout(&self, action: Action, place: &Place<'_>) -> Option<Lockout> {
        let account = self.account.as_ref().filter(|_| self.anybody.clients)?;
        let is_lost = self.decide(action, place) == Some(Grant::Everybody)
            && !self.anybody.with_logins_required().may(action, place.thing);
        is_lost.then(|| {
            Lockout::Forbidden(Box::new(MissingPermission::new(account.name.clone(), action, place)))
        })
    }

    /// Returns the account name, or `None` if anonymous.
    pub fn name(&self) -> Option<&str> {
        self.account.as_ref().map(|account| &*account.name)
    }

    /// Returns whether the principal has administrative access.
    pub fn is_administrator(&self) -> bool {
        self.anybody.administration || self.account.as_ref().is_some_and(|account| account.all)
    }

    /// Returns whether `action` is allowed on all resources of this kind, so that no per-resource check is
    /// needed.
    pub fn may_anywhere(&self, action: Action, thing: Thing) -> bool {
        self.anybody.may(action, thing) || self.account.as_ref().is_some_and(|account| account.all)
    }

    /// Returns whether `action` is allowed on the resource.
    pub fn may(&self, action: Action, place: &Place<'_>) -> bool {
        self.decide(action, place).is_some()
    }

    /// Returns whether the requirement is met for at least one resource. Any authenticated principal may list
    /// namespaces; the list is filtered.
    pub fn has(&self, right: Right) -> bool {
        let Some(account) = &self.account else { return self.anybody.has(right) };
        match right {
            Right::Open | Right::SignedIn | Right::To(Action::Read, Thing::Namespaces) => true,
            Right::To(action, thing) => {
                self.may_anywhere(action, thing) || account.rights.concern(action, thing)
            }
        }
    }

    /// Returns whether the namespace is visible, which takes read or write access to something in it.
    pub fn sees_namespace(&self, id: &str) -> bool {
        self.may(Action::Read, &Place::own(Thing::Namespaces, id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader() -> Who {
        let permission = Permission::new("dev:*:*", "r").unwrap();
        let rights = Rights::default().and("readers", [&permission]);
        let account = Account { name: "dana".into(), all: false, rights };
        Who { account: Some(Arc::new(account)), ..Who::default() }
    }

    #[test]
    fn what_clients_do_is_open_until_a_login_is_wanted() {
        let open = Who::anonymous(Anybody { clients: true, administration: false });
        let closed = Who::default();
        for (action, thing, is_of_clients) in [
            (Action::Write, Thing::Services, true),
            (Action::Write, Thing::Configs, true),
            (Action::Write, Thing::Namespaces, true),
            (Action::Read, Thing::Members, true),
            (Action::Read, Thing::Node, true),
            (Action::Write, Thing::Members, false),
            (Action::Write, Thing::Node, false),
            (Action::Read, Thing::Plugins, false),
            (Action::Read, Thing::Users, false),
            (Action::Read, Thing::Backups, false),
            (Action::Read, Thing::Audit, false),
        ] {
            let right = Right::To(action, thing);
            assert_eq!((open.has(right), closed.has(right)), (is_of_clients, false), "{right}");
        }
        assert!(closed.has(Right::Open) && !open.has(Right::SignedIn));
    }

    #[test]
    fn a_reader_reads_where_he_may_and_sees_no_more() {
        let who = reader();
        assert!(who.has(Right::SignedIn) && who.has(Right::To(Action::Read, Thing::Configs)));
        assert!(!who.has(Right::To(Action::Write, Thing::Configs)));
        assert!(who.has(Right::To(Action::Read, Thing::Namespaces)));
        assert!(who.sees_namespace("dev") && !who.sees_namespace("prod"));
        assert!(!who.has(Right::To(Action::Read, Thing::Users)));
        assert!(who.may(Action::Read, &Place::all_in(Thing::Services, "dev")));
        assert!(!who.may(Action::Read, &Place::all_in(Thing::Services, "prod")));
    }
}
