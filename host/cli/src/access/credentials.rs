//! Names the credentials that still work after a removal: those of other accounts, and all at absent members.

use super::SINGLE_PAGE;
use super::audit::PAGE_SIZE;
use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::access::{AuditChange, ListAuditEntries, ListKeys, ListUsers};
use muster_api::members::GetMembers;
use muster_core::access::{Provider, is_group};
use muster_core::cluster::MemberState;
use std::collections::BTreeSet;

/// Warns of the API keys and local users that belong to one of `accounts`, or that it has created.
pub(super) async fn warn_of_remaining(server: &NodeClient, accounts: &[&str]) {
    if let Err(reason) = warn_of_keys(server, accounts).await {
        warn(format!("cannot check for API keys that this person has created: {reason}"));
    }
    if let Err(reason) = warn_of_users(server, accounts).await {
        warn(format!("cannot check for local users that this person has created: {reason}"));
    }
}

/// Warns of the members that may have missed a removal. One that is cut off goes on serving its clients.
pub(super) async fn warn_of_absent_members(server: &NodeClient) {
    let members = match server.call(&GetMembers {}).await {
        Ok(response) => response.data.members,
        Err(failure) if failure.error.is_denied() => return,
        Err(failure) => {
            return warn(format!("it is not known whether all members have the change: {failure}"));
        }
    };
    for member in members.iter().filter(|member| member.state == MemberState::Down) {
        warn(format!(
            "member {} does not respond. If it runs, it keeps the previous access until it reaches the \
             others, so stop it",
            member.address
        ));
    }
}

/// A provider's names are the same in any case, unlike those of local users.
fn is_among(name: &str, accounts: &[&str]) -> bool {
    let is_same = |account: &&str| match Provider::of_account(account) {
        Some(_) => account.to_lowercase() == name.to_lowercase(),
        None => *account == name,
    };
    accounts.iter().any(is_same)
}

async fn warn_of_keys(server: &NodeClient, accounts: &[&str]) -> Result<(), Failure> {
    for key in server.call(&ListKeys {}).await?.data {
        if let Some(creator) = key.created_by.filter(|name| is_among(name, accounts)) {
            warn(format!(
                "{creator} has created the API key {}, which stays valid: replace it, and use `muster access \
                 key remove`",
                key.name
            ));
        }
    }
    Ok(())
}

/// Names the local users with the person's name, and those whose password the person has chosen, according to
/// the audit log.
async fn warn_of_users(server: &NodeClient, accounts: &[&str]) -> Result<(), Failure> {
    let users = server.call(&ListUsers { username: None, page: SINGLE_PAGE }).await?.data;
    let names = users.page_items.into_iter().map(|user| user.username);
    let mut untraced: BTreeSet<_> = names.filter(|name| !is_group(name)).collect();
    let own_names: Vec<_> = accounts.iter().filter_map(|account| Provider::of_account(account)).collect();
    for user in untraced.iter().filter(|user| own_names.iter().any(|(_, own)| own.eq_ignore_ascii_case(user)))
    {
        warn(format!(
            "the local user {user} keeps its access. If it is the same person, use `muster access user \
             remove`"
        ));
    }
    let kind = Some("user".into());
    let mut request = ListAuditEntries { kind, size: Some(PAGE_SIZE), ..ListAuditEntries::default() };
    while !untraced.is_empty() {
        let newest_first = server.call(&request).await?.data;
        for entry in &newest_first {
            let actor = entry.by.as_deref().unwrap_or_default();
            for user in entry.altered.iter().filter_map(|change| user_given_password(change, actor)) {
                if untraced.remove(user) && is_among(actor, accounts) {
                    warn(format!(
                        "{actor} has created the local user {user} or set its password, which stays valid: \
                         set a new one, or remove the user (see `muster access user`)"
                    ));
                }
            }
        }
        if newest_first.len() < PAGE_SIZE {
            break;
        }
        request.before = newest_first.last().map(|entry| entry.number);
    }
    if !untraced.is_empty() {
        let names = Vec::from_iter(untraced).join(", ");
        warn(format!("the audit log does not show who created these local users: {names}"));
    }
    Ok(())
}

/// Returns the user to which `actor` gave a password in `change`.
///
/// A user's change of its own password does not count, because its creator could have made that too.
fn user_given_password<'a>(change: &'a AuditChange, actor: &str) -> Option<&'a str> {
    let user = change.object.name.as_deref().filter(|_| change.object.kind == "user" && change.is)?;
    let is_reset = user != actor && change.fields.iter().any(|field| field.name == "password");
    (!change.was || is_reset).then_some(user)
}
