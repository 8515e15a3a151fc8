//! The commands that take access away.
//!
//! Like Nacos, a node confirms a removal that finds nothing. So each command compares the roles before and
//! after its request. It fails if the access that it names remains. With nothing to remove, it only warns,
//! because scripts repeat it.

mod names;

use super::{SINGLE_PAGE, credentials, resources};
use crate::node_api::NodeClient;
use crate::{Failure, print_line, warn};
use muster_api::Route;
use muster_api::access::{
    DeleteKey, DeleteUser, DemoteUser, GetSession, ListKeys, ListPermissions, ListRoles, ListUsers,
    RevokePermission, RolePermission, UnassignRole,
};
use muster_api::reasons::ErrorReason;
use muster_base::escape;
use muster_core::access::{ADMINISTRATOR, Permission, Provider, Role};
use std::collections::{BTreeMap, BTreeSet};

/// The users, groups and roles that the caller may read.
struct Accounts {
    users: BTreeSet<String>,
    roles: BTreeMap<String, Role>,
}

impl Accounts {
    /// Returns `None` if the caller may not read them.
    async fn read(server: &NodeClient) -> Result<Option<Self>, Failure> {
        let users = match server.call(&ListUsers { username: None, page: SINGLE_PAGE }).await {
            Err(failure) if failure.error.is_denied() => return Ok(None),
            users => users?.data.page_items.into_iter().map(|user| user.username).collect(),
        };
        let mut roles = BTreeMap::<String, Role>::new();
        let assignments = server.call(&ListRoles { role: None, username: None, page: SINGLE_PAGE }).await?;
        for assignment in assignments.data.page_items {
            roles.entry(assignment.role).or_default().users.insert(assignment.username);
        }
        for grant in server.call(&ListPermissions { role: None, page: SINGLE_PAGE }).await?.data.page_items {
            let permission = Permission::new(&grant.permission.resource, &grant.permission.action);
            roles.entry(grant.role).or_default().permissions.extend(permission.ok());
        }
        Ok(Some(Self { users, roles }))
    }

    fn role(&self, name: &str) -> Role {
        self.roles.get(name).cloned().unwrap_or_default()
    }

    /// Warns of the ways in which `users` still have some of the `lost` permissions.
    async fn warn_of_other_ways(
        &self,
        server: &NodeClient,
        users: &BTreeSet<String>,
        lost: &BTreeSet<Permission>,
    ) {
        for (name, role) in &self.roles {
            let kept = role.permissions.iter().find(|kept| lost.iter().any(|lost| lost.overlaps(kept)));
            let everything = (name == ADMINISTRATOR && !lost.is_empty()).then(|| "everything".to_owned());
            let holders = list(role.users.intersection(users));
            if let Some(grant) = everything.or(kept.map(ToString::to_string)).filter(|_| !holders.is_empty())
            {
                warn(format!("role {name} still gives {grant} to {holders}"));
            }
        }
        if lost.iter().all(|permission| permission.global_kind().is_some()) {
            return;
        }
        match server.call(&GetSession {}).await {
            Ok(session) if session.data.auth_enabled => {}
            Ok(_) => warn(
                "access.clients is \"open\", so anyone can still read and write services and configurations",
            ),
            Err(failure) => warn(format!("cannot tell whether clients must log in: {failure}")),
        }
    }
}

fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// Returns the failure for access that remains. `text` has names from the node.
fn remains(text: &str) -> Failure {
    Failure::failed(escape::line(text))
}

/// Sends a request, and returns the accounts before and after it, unless the caller may not read them.
async fn compare<R: Route>(server: &NodeClient, request: &R) -> Result<Option<[Accounts; 2]>, Failure> {
    let before = Accounts::read(server).await?;
    server.call(request).await?;
    credentials::warn_of_absent_members(server).await;
    let after = Accounts::read(server).await.map_err(|failure| {
        Failure::failed(format!(
            "{failure}\nThe node has accepted the request; repeat it to check its effect."
        ))
    })?;
    let both = before.zip(after).map(|(before, after)| [before, after]);
    if both.is_none() {
        warn("the node has accepted the request, but you cannot read users to check what access remains");
    }
    Ok(both)
}

/// Fails if `name` still has access as one of `rows`, which have `what`, or through a provider's groups.
async fn ensure_gone(
    server: &NodeClient,
    name: &str,
    had_row: bool,
    rows: &BTreeSet<String>,
    what: &str,
) -> Result<(), Failure> {
    let is_group = Provider::of_group(name).is_some();
    // A local user is not the group or the person of the same name.
    if had_row && !is_group {
        return Ok(());
    }
    let same = list(rows.iter().filter(|row| names::may_be_group(name, row)));
    if !same.is_empty() {
        return Err(remains(&format!(
            "{name} still has {what} as {same}; repeat the command with that name"
        )));
    }
    if is_group {
        return Ok(());
    }
    let Some(account) = names::person(server, name).await else {
        // OIDC cannot be asked for a person, and the directory may not have answered.
        let groups = list(rows.iter().filter(|row| Provider::of_group(row).is_some()));
        if !groups.is_empty() {
            warn(format!(
                "no provider has confirmed a person {name}, but OIDC cannot be asked, and LDAP may be \
                 down. If there is one, these groups may still give {what}: {groups}. Change the person's \
                 groups there, and then use `muster access logout`"
            ));
        }
        return Ok(());
    };
    let provider = Provider::of_account(&account).map(|(provider, _)| provider);
    let is_lent = |row: &&String| match Provider::of_group(row) {
        Some((own, _)) => Some(own) == provider,
        // An imported user of Nacos's LDAP login.
        None => {
            row.strip_prefix("LDAP_").is_some_and(|old| account.eq_ignore_ascii_case(&format!("ldap:{old}")))
        }
    };
    let holders = list(rows.iter().filter(is_lent));
    let holders = if holders.is_empty() { holders } else { format!(" Groups with {what}: {holders}.") };
    let groups = names::groups_of(server, &account).await;
    let groups = groups.map(|groups| format!(" The person's groups: {groups}.")).unwrap_or_default();
    Err(remains(&format!(
        "nothing was changed: {account} gets roles only through groups.{groups}{holders} Change the person's \
         groups or disable the account at the provider, and then run `muster access logout {account}`"
    )))
}

/// Fails if `name` is `key:NAME`, as other commands spell a key, and that key exists.
async fn ensure_no_key(server: &NodeClient, name: &str) -> Result<(), Failure> {
    let Some(key) = name.strip_prefix("key:") else { return Ok(()) };
    if server.call(&ListKeys {}).await?.data.iter().any(|stored| stored.name == key) {
        return Err(remains(&format!(
            "the API key {key} is still valid; use `muster access key remove {key}`"
        )));
    }
    Ok(())
}

/// Warns if a provider has a person with the name of a removed user. In LDAP, that user hid the person.
async fn warn_of_namesake(server: &NodeClient, name: &str) {
    if let Some(account) = names::person(server, name).await {
        let groups = names::groups_of(server, &account).await;
        let groups = groups.map(|groups| format!(" ({groups})")).unwrap_or_default();
        warn(format!(
            "{account} can log in at the provider, and has the roles of their groups{groups}. If it is the \
             same person, disable that account, and then run `muster access logout {account}`"
        ));
    } else if names::is_directory_unavailable(server).await {
        warn(format!("LDAP is unavailable, so it is not known whether a person {name} can log in there"));
    }
}

/// Returns a name as the node reads it. A blank user would stand for all users of a role.
fn non_blank(name: &str) -> Result<&str, Failure> {
    Some(name.trim()).filter(|name| !name.is_empty()).ok_or_else(|| Failure::usage("the name is blank"))
}

pub(super) async fn remove_user(server: &NodeClient, name: &str) -> Result<(), Failure> {
    let name = non_blank(name)?;
    let Some([before, after]) = compare(server, &DeleteUser { username: name.into() }).await? else {
        return Ok(());
    };
    let had_row = before.users.contains(name);
    ensure_no_key(server, name).await?;
    ensure_gone(server, name, had_row, &after.users, "roles").await?;
    if had_row {
        print_line(&format!("Removed user {name}."));
        warn_of_namesake(server, name).await;
    } else {
        warn(format!("there is no user {name}, so nothing was changed; see `muster access user list`"));
    }
    credentials::warn_of_remaining(server, &[name]).await;
    Ok(())
}

pub(super) async fn demote(server: &NodeClient, name: &str) -> Result<(), Failure> {
    let name = non_blank(name)?;
    let Some([before, after]) = compare(server, &DemoteUser { username: name.into() }).await? else {
        return Ok(());
    };
    let had_role = before.role(ADMINISTRATOR).users.contains(name);
    let holders = after.role(ADMINISTRATOR).users;
    ensure_gone(server, name, before.users.contains(name), &holders, "administrator privileges").await?;
    if had_role {
        print_line(&format!("Made {name} an ordinary user."));
    } else {
        warn(format!(
            "no user or group {name} is an administrator, so nothing was changed; see `muster access user \
             list`"
        ));
    }
    credentials::warn_of_remaining(server, &[name]).await;
    Ok(())
}

pub(super) async fn unassign(server: &NodeClient, role: &str, name: &str) -> Result<(), Failure> {
    let role = non_blank(role)?;
    let name = non_blank(name)?;
    let request = UnassignRole { role: role.into(), username: Some(name.into()) };
    let Some([before, after]) = compare(server, &request).await? else { return Ok(()) };
    let Role { users, permissions } = before.role(role);
    let holders = after.role(role).users;
    ensure_no_key(server, name).await?;
    ensure_gone(server, name, before.users.contains(name), &holders, &format!("role {role}")).await?;
    if users.contains(name) {
        print_line(&format!("Removed role {role} from {name}."));
    } else {
        warn(format!(
            "role {role} is not assigned to the name {name}, so nothing was changed; see `muster access \
             user list`"
        ));
    }
    after.warn_of_other_ways(server, &[name.to_owned()].into(), &permissions).await;
    Ok(())
}

pub(super) async fn remove_role(server: &NodeClient, role: &str) -> Result<(), Failure> {
    let role = non_blank(role)?;
    let request = UnassignRole { role: role.into(), username: None };
    let Some([before, after]) = compare(server, &request).await? else { return Ok(()) };
    if let Some(Role { users, permissions }) = before.roles.get(role) {
        print_line(&format!("Removed role {role} with its permissions and assignments."));
        after.warn_of_other_ways(server, users, permissions).await;
    } else {
        warn(format!("there is no role {role}, so nothing was changed; see `muster access role list`"));
    }
    Ok(())
}

pub(super) async fn revoke(server: &NodeClient, grant: RolePermission) -> Result<(), Failure> {
    let role = non_blank(&grant.role)?;
    let Some([before, after]) = compare(server, &RevokePermission { grant: grant.clone() }).await? else {
        return Ok(());
    };
    let named =
        Permission::new(&grant.permission.resource, &grant.permission.action).map_err(Failure::failed)?;
    if role == ADMINISTRATOR {
        return Err(remains("administrators have every permission; use `muster access user demote`"));
    }
    let was_granted = before.role(role).permissions.contains(&named);
    let mut meant = BTreeSet::from([named.clone()]);
    if !was_granted {
        let with_ids = resources::with_ids(server, &named.resource).await?;
        meant.extend(with_ids.into_iter().map(|resource| Permission { resource, action: named.action }));
    }
    let Role { users, permissions } = after.role(role);
    let kept = list(permissions.iter().filter(|kept| meant.iter().any(|one| one.overlaps(kept))));
    if !kept.is_empty() {
        let done = if was_granted { "no longer has the grant" } else { "has no grant" };
        return Err(remains(&format!(
            "role {role} {done} {named}, but keeps some or all of that access through {kept}. Grant what is \
             to stay, and then revoke that as it is written"
        )));
    }
    if was_granted {
        print_line(&format!("Revoked {named} from role {role}."));
    } else {
        warn(format!(
            "role {role} has no grant {named}, so nothing was changed; see `muster access role list`"
        ));
    }
    after.warn_of_other_ways(server, &users, &meant).await;
    Ok(())
}

pub(super) async fn remove_key(server: &NodeClient, name: &str) -> Result<(), Failure> {
    let Err(failure) = server.call(&DeleteKey { name: name.into() }).await else {
        print_line(&format!("Removed key {name}."));
        credentials::warn_of_absent_members(server).await;
        return Ok(());
    };
    if !matches!(failure.error.reason(), Some(ErrorReason::ApiKeyNotFound { .. })) {
        return Err(failure.into());
    }
    ensure_no_key(server, name).await?;
    warn(format!("there is no key {name}, so nothing was changed; see `muster access key list`"));
    Ok(())
}
