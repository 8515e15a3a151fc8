//! Administration of the identity providers: tests of their settings, and logouts.

use super::extensions::require_administrator;
use super::{AccessControl, Call, user_resource};
use crate::providers::{Person, Steps};
use crate::subject::list_groups;
use muster_api::access::{EndLogins, ProviderTest, TestProvider};
use muster_protocols::http::{ApiError, HttpRoutes, V3};
use muster_protocols::route;

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    route!(table, V3, EndLogins => async end_logins);
    route!(table, V3.without_login_params(), untyped TestProvider => async test);
}

async fn end_logins(call: &Call<'_>, EndLogins { username }: EndLogins) -> Result<String, ApiError> {
    call.authorize(user_resource(&username))?;
    call.app.end_logins(&username).await?;
    Ok("ok".into())
}

async fn test(call: &Call<'_>) -> Result<ProviderTest, ApiError> {
    // It reveals the directory's entries, and tries passwords without the throttle.
    require_administrator(call)?;
    let TestProvider { provider, username, password } = call.parse()?;
    let (providers, mut steps) = (&call.app.0.options.providers, Steps::default());
    // The first step also covers the wait for a turn.
    steps.begin("connect");
    let result = match (provider.as_str(), &providers.oidc, &providers.ldap, username) {
        ("oidc", Some(oidc), ..) => oidc.gate.call(oidc.test(&mut steps)).await.map(|()| None),
        ("ldap", _, Some(ldap), None) => ldap.gate.call(ldap.probe(&mut steps)).await.map(|()| None),
        ("ldap", _, Some(ldap), Some(name)) => {
            let (name, password) =
                (name.strip_prefix("ldap:").unwrap_or(&name), password.as_ref().map(|password| &*password.0));
            ldap.gate.call(ldap.look_up(name, password, &mut steps)).await.map(Some)
        }
        ("oidc" | "ldap", ..) => {
            return Err(ApiError::illegal(format!("access.{provider} is not configured on this node")));
        }
        _ => return Err(ApiError::illegal("provider must be ldap or oidc")),
    };
    let failure = match result {
        Ok(person) => person.and_then(|person| test_roles(call.app, &person, &mut steps).err()),
        Err(error) => Some(error.to_string()),
    };
    Ok(ProviderTest { steps: steps.finish(failure) })
}

fn test_roles(access: &AccessControl, person: &Person, steps: &mut Steps) -> Result<(), String> {
    steps.pass(list_groups(&person.groups));
    steps.begin("roles");
    let subject = access.admit(person, access.0.clock.date()).map_err(|error| error.to_string())?;
    let roles: Vec<_> = subject.account().roles.iter().map(String::as_str).collect();
    steps.pass(format!("{} has {}", person.account, roles.join(", ")));
    Ok(())
}
