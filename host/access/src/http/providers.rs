//! Administration of the identity providers: tests of their settings, the list of logins, and logouts.

use super::extensions::require_administrator;
use super::{AccessControl, Call, user_resource};
use crate::providers::{Person, Steps};
use crate::subject::{describe_ambiguous, list_groups};
use muster_api::access::{EndLogins, EndedLogins, ListLogins, ProviderLogin, ProviderTest, TestProvider};
use muster_core::access::{Action, KnownLogin, Provider};
use muster_protocols::http::{ApiError, HttpRoutes, V3};
use muster_protocols::route;

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    route!(table, V3, ListLogins => logins);
    route!(table, V3, EndLogins => async end_logins);
    route!(table, V3.without_login_params(), untyped TestProvider => async test);
}

fn describe(KnownLogin { account, id, aliases, at, until }: KnownLogin) -> ProviderLogin {
    ProviderLogin { account, id, aliases: aliases.into_iter().collect(), at: at.0, until: until.0 }
}

fn logins(call: &Call<'_>, ListLogins { username }: ListLogins) -> Result<Vec<ProviderLogin>, ApiError> {
    let is_listed = |login: &KnownLogin| {
        !call.app.has_ended(login) && call.principal.allows(Action::Read, &user_resource(&login.account))
    };
    Ok(call.app.known_logins(username.as_deref()).into_iter().filter(is_listed).map(describe).collect())
}

async fn end_logins(
    call: &Call<'_>,
    EndLogins { username, list }: EndLogins,
) -> Result<EndedLogins, ApiError> {
    call.authorize(user_resource(&username))?;
    let ended = call.app.end_logins(&username).await?;
    Ok(match list {
        Some(true) => EndedLogins::Listed(ended.into_iter().map(describe).collect()),
        _ => EndedLogins::Confirmed("ok".into()),
    })
}

async fn test(call: &Call<'_>) -> Result<ProviderTest, ApiError> {
    // It reveals the directory's entries, and tries passwords without the throttle.
    require_administrator(call)?;
    let TestProvider { provider, username, password } = call.parse()?;
    let providers = &call.app.0.options.providers;
    let mut steps = Steps::default();
    // The first step also covers the wait for a turn.
    steps.begin("connect");
    let short_names = call.app.short_group_names();
    let result = match (provider.as_str(), &providers.oidc, &providers.ldap, username) {
        ("oidc", Some(oidc), ..) => oidc.probe(&mut steps).await.map(|()| None),
        ("ldap", _, Some(ldap), None) => {
            ldap.probe(&short_names, &mut steps).await.map(|names| describe_ambiguous(Provider::Ldap, &names))
        }
        ("ldap", _, Some(ldap), Some(name)) => {
            let name = ldap.without_domain(name.strip_prefix("ldap:").unwrap_or(&name));
            let password = password.as_ref().map(|password| &*password.0);
            let person = ldap
                .gate
                .call(ldap.look_up(name, password, &short_names, call.app.0.clock.date(), &mut steps))
                .await;
            person.map(|person| test_roles(call.app, &person, &mut steps).err())
        }
        ("oidc" | "ldap", ..) => {
            return Err(ApiError::illegal(format!("access.{provider} is not configured on this node")));
        }
        _ => return Err(ApiError::illegal("provider must be ldap or oidc")),
    };
    let failure = result.unwrap_or_else(|error| Some(error.to_string()));
    Ok(ProviderTest { steps: steps.finish(failure) })
}

fn test_roles(access: &AccessControl, person: &Person, steps: &mut Steps) -> Result<(), String> {
    steps.pass(list_groups(&person.groups));
    steps.begin("roles");
    let subject = access.admit(person, access.0.clock.date()).map_err(|error| error.to_string())?;
    let roles: Vec<_> = subject.account().roles.iter().map(String::as_str).collect();
    steps.pass(format!("{} has {}", person.account, roles.join(", ")));
    steps.begin("names");
    access.ambiguity(person).map_or(Ok(()), Err)
}
