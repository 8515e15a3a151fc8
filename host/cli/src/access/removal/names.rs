//! Finds the people and groups that a name without a row of its own may mean.

use crate::node_api::NodeClient;
use muster_access::providers::normalize_dn;
use muster_api::access::{ListLogins, TestProvider};
use muster_core::access::Provider;

/// Returns a group's short name, and its DN or path if `name` is one. Both are in lower case.
fn group_names(name: &str) -> (String, Option<String>) {
    let name = name.trim().to_lowercase();
    if let Some(dn) = normalize_dn(&name) {
        let first = name.split(',').next().and_then(|part| part.split_once('='));
        return (first.map_or("", |(_, value)| value).trim().to_owned(), Some(dn));
    }
    match name.rsplit_once('/') {
        Some((_, short)) => (short.to_owned(), Some(name.trim_start_matches('/').to_owned())),
        None => (name, None),
    }
}

/// Returns whether `name` may be another spelling of the group `row`.
pub(super) fn may_be_group(name: &str, row: &str) -> bool {
    let Some((provider, stored)) = Provider::of_group(row) else { return false };
    let typed = match Provider::of_group(name) {
        Some((other, _)) if other != provider => return false,
        Some((_, typed)) => typed,
        None => name,
    };
    match (group_names(typed), group_names(stored)) {
        ((_, Some(one)), (_, Some(other))) => one == other,
        ((one, _), (other, _)) => one == other,
    }
}

/// Returns the account of the person at a provider whom `name` means, if there is one.
pub(super) async fn person(server: &NodeClient, name: &str) -> Option<String> {
    if Provider::of_account(name).is_some() {
        return Some(name.to_owned());
    }
    let logins = server.call(&ListLogins { username: Some(name.into()) }).await.ok();
    if let Some(login) = logins.and_then(|logins| logins.data.into_iter().next()) {
        return Some(login.account);
    }
    // Someone who has left usually has no login, and may still be in the directory.
    let account = format!("ldap:{name}");
    groups_of(server, &account).await.map(|_| account)
}

/// Asks the directory for a person's groups, which only an administrator may do. OIDC has no such query.
pub(super) async fn groups_of(server: &NodeClient, account: &str) -> Option<String> {
    let (provider, _) = Provider::of_account(account).filter(|(provider, _)| *provider == Provider::Ldap)?;
    let request =
        TestProvider { provider: provider.as_str().into(), username: Some(account.into()), password: None };
    let steps = server.call(&request).await.ok()?.data.steps;
    steps.into_iter().find(|step| step.name == "groups" && step.ok).map(|step| step.detail)
}

/// Returns whether there may be a directory that cannot be searched now.
pub(super) async fn is_directory_unavailable(server: &NodeClient) -> bool {
    let request = TestProvider { provider: Provider::Ldap.as_str().into(), username: None, password: None };
    match server.call(&request).await {
        Ok(test) => {
            test.data.steps.iter().any(|step| !step.ok && ["connect", "bind"].contains(&step.name.as_str()))
        }
        Err(failure) => failure.error.is_unanswered(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_recognized_by_its_short_name_and_in_any_spelling_of_its_full_name() {
        let dn = "ldap-group:cn=dev,ou=groups,dc=example";
        for (name, row, expected) in [
            ("ldap-group:dev", dn, true),
            ("dev", dn, true),
            ("ldap-group:CN=Dev, OU=groups, DC=example", dn, true),
            (dn, "ldap-group:dev", true),
            ("ldap-group:cn=dev,ou=sales,dc=example", dn, false),
            ("oidc-group:dev", dn, false),
            ("oidc-group:dev", "oidc-group:/dev", true),
            ("oidc-group:/sales/dev", "oidc-group:/dev", false),
            ("dev", "dev", false),
        ] {
            assert_eq!(may_be_group(name, row), expected, "{name}, {row}");
        }
    }
}
