//! Looks up people in an LDAP directory: search for the entry, bind as it, and search for its groups (RFC 4511, 4513).

use super::gate::ProviderGate;
use super::outcome::ProviderError::{self, Refused, Unavailable};
use super::outcome::{Person, Steps, quote};
use futures_util::FutureExt;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, Scope, SearchEntry, ldap_escape};
use muster_client::Tls;
use muster_core::access::Provider;
use muster_settings::LdapSettings;
use muster_settings::plugin_secrets::SecretStore;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Maximum number of groups of one person. Active Directory allows about 1,015.
const MAX_GROUPS: usize = 2_000;
const MAX_PASSWORD_BYTES: usize = 1_024;
/// Result codes of a bind that concern the account: constraintViolation, noSuchObject, inappropriateAuthentication,
/// invalidCredentials, insufficientAccessRights and unwillingToPerform. Servers differ in which means "locked".
const REFUSALS: [u32; 6] = [19, 32, 48, 49, 50, 53];

pub(crate) struct LdapClient {
    pub(crate) gate: ProviderGate,
    settings: LdapSettings,
    tls: Tls,
    secrets: SecretStore,
    /// Index of the URL to try first.
    preferred: AtomicUsize,
}

impl LdapClient {
    pub(super) fn new(settings: LdapSettings, tls: Tls, secrets: SecretStore) -> Self {
        let gate = ProviderGate::new(Provider::Ldap, settings.timeout);
        Self { gate, settings, tls, secrets, preferred: AtomicUsize::new(0) }
    }

    /// Connects, and binds as the account that searches.
    pub(crate) async fn probe(&self, steps: &mut Steps) -> Result<(), ProviderError> {
        self.converse(None, steps).await.map(drop)
    }

    /// Returns the person `name`. Only with a `password` is that a login.
    pub(crate) async fn look_up(
        &self,
        name: &str,
        password: Option<&str>,
        steps: &mut Steps,
    ) -> Result<Person, ProviderError> {
        self.converse(Some((name, password)), steps).await?.ok_or_else(|| Refused("no entry".into()))
    }

    async fn converse(
        &self,
        user: Option<(&str, Option<&str>)>,
        steps: &mut Steps,
    ) -> Result<Option<Person>, ProviderError> {
        let conversation = async {
            let (index, connection, mut ldap) = self.connect(steps).await?;
            let requests = async move {
                steps.begin("bind");
                let bound = self.bind_searcher(ldap.with_timeout(self.time_per_server())).await;
                // A server may accept connections but not work. The next login then starts with another.
                self.preferred.store(
                    (index + usize::from(bound.is_err())) % self.settings.urls.len(),
                    Ordering::Relaxed,
                );
                bound?;
                steps.pass(
                    self.settings.bind.as_ref().map_or("anonymously".into(), |(dn, _)| format!("as {dn}")),
                );
                let person = match user {
                    Some((name, password)) => Some(self.find_person(&mut ldap, name, password, steps).await?),
                    None => None,
                };
                // The result is known, whether or not the server takes the farewell.
                let _ = ldap.unbind().await;
                Ok(person)
            };
            // The connection ends when `ldap` is dropped. If it fails first, so does the request.
            tokio::join!(requests, connection.drive()).0
        };
        // ldap3 panics on some malformed responses.
        let malformed = |_| Err(Unavailable("the server's response is malformed".into()));
        AssertUnwindSafe(Box::pin(conversation)).catch_unwind().await.unwrap_or_else(malformed)
    }

    /// A server that is silent must leave time for the others, and fail before the login does.
    fn time_per_server(&self) -> Duration {
        self.settings.timeout.mul_f64(0.9 / self.settings.urls.len().max(1) as f64)
    }

    /// Returns a connection, and the index of its URL.
    async fn connect(&self, steps: &mut Steps) -> Result<(usize, LdapConnAsync, Ldap), ProviderError> {
        steps.begin("connect");
        let LdapSettings { urls, start_tls, .. } = &self.settings;
        let mut failures = Vec::new();
        let first = self.preferred.load(Ordering::Relaxed);
        for (index, url) in urls.iter().enumerate().cycle().skip(first).take(urls.len()) {
            let settings = LdapConnSettings::new().set_config(self.tls.config()).set_starttls(*start_tls);
            match LdapConnAsync::with_settings(settings.set_conn_timeout(self.time_per_server()), url).await {
                Ok((connection, ldap)) => {
                    steps.pass(url);
                    return Ok((index, connection, ldap));
                }
                Err(error) => failures.push(format!("{url}: {}", describe(&error))),
            }
        }
        Err(Unavailable(format!("cannot connect to {}", failures.join("; "))))
    }

    async fn bind_searcher(&self, ldap: &mut Ldap) -> Result<(), ProviderError> {
        let bound = match &self.settings.bind {
            None => ldap.simple_bind("", "").await,
            Some((dn, password)) => {
                let password = self
                    .secrets
                    .resolve_reference(password)
                    .map_err(|error| Unavailable(error.to_string()))?;
                ldap.simple_bind(dn, password.reveal()).await
            }
        };
        bound
            .and_then(|result| result.success())
            .map(drop)
            .map_err(failed("the bind", "bind-dn and bind-password"))
    }

    async fn find_person(
        &self,
        ldap: &mut Ldap,
        name: &str,
        password: Option<&str>,
        steps: &mut Steps,
    ) -> Result<Person, ProviderError> {
        let LdapSettings { base, user_filter, name_attribute, group_base, group_filter, .. } = &self.settings;
        steps.begin("search");
        let filter = fill(user_filter, name, "");
        let found = search(ldap, base, &filter, name_attribute, 1)
            .await
            .map_err(failed("the search for the user", "base"))?;
        let entry = match found.as_deref() {
            // A bind without a DN is anonymous.
            Some([entry]) if !entry.dn.is_empty() => entry,
            Some(_) => return Err(Refused("no entry matches; check the name, base and user-filter".into())),
            None => return Err(Refused("several entries match; narrow base or user-filter".into())),
        };
        // The same of several values each time, whichever was typed.
        let name = values(entry, name_attribute).min().filter(|name| Provider::Ldap.account(name).is_some());
        let no_name =
            || Unavailable(format!("the user's entry has no usable {name_attribute}; check name-attribute"));
        let name = name.ok_or_else(no_name)?;
        steps.pass(quote(&entry.dn));
        if let Some(password) = password {
            steps.begin("password");
            bind_user(ldap, &entry.dn, password).await?;
            steps.pass("accepted");
        }
        steps.begin("groups");
        if password.is_some() {
            self.bind_searcher(ldap).await?;
        }
        let groups = search(ldap, group_base, &fill(group_filter, name, &entry.dn), "cn", MAX_GROUPS).await;
        let groups = groups.map_err(failed("the search for groups", "group-base"))?;
        let groups = groups.ok_or_else(|| {
            Unavailable(format!("a user has more than {MAX_GROUPS} groups; narrow group-filter"))
        })?;
        let groups = groups.iter().flat_map(|group| values(group, "cn")).cloned().collect();
        Person::new(Provider::Ldap, &name.to_lowercase(), groups).ok_or_else(no_name)
    }
}

async fn bind_user(ldap: &mut Ldap, dn: &str, password: &str) -> Result<(), ProviderError> {
    // A bind without a password succeeds as anonymous (RFC 4513, 5.1.2), and some servers end a password at a NUL.
    if password.trim().is_empty() || password.contains('\0') || password.len() > MAX_PASSWORD_BYTES {
        return Err(Refused("the password is blank or invalid".into()));
    }
    match ldap.simple_bind(dn, password).await.and_then(|result| result.success()) {
        Ok(_) => Ok(()),
        Err(LdapError::LdapResult { result }) if REFUSALS.contains(&result.rc) => {
            Err(Refused(format!("the password is wrong, or the account is locked: {}", quote(&result))))
        }
        Err(error) => Err(Unavailable(format!("the user's bind failed: {}", describe(&error)))),
    }
}

/// Returns the entries that match, or `None` if there are more than `max`. Referrals are not followed.
async fn search(
    ldap: &mut Ldap,
    base: &str,
    filter: &str,
    attribute: &str,
    max: usize,
) -> Result<Option<Vec<SearchEntry>>, LdapError> {
    let mut stream = ldap.streaming_search(base, Scope::Subtree, filter, [attribute]).await?;
    let mut entries = Vec::new();
    while let Some(entry) = stream.next().await? {
        if entry.is_ref() || entry.is_intermediate() {
            continue;
        }
        if entries.len() == max {
            return Ok(None);
        }
        entries.push(SearchEntry::construct(entry));
    }
    stream.finish().await.success()?;
    Ok(Some(entries))
}

fn values<'e>(entry: &'e SearchEntry, attribute: &'e str) -> impl Iterator<Item = &'e String> {
    entry
        .attrs
        .iter()
        .filter(move |(name, _)| name.eq_ignore_ascii_case(attribute))
        .flat_map(|(_, values)| values)
}

/// Replaces `{name}` and `{dn}` in a filter with escaped values, which are not searched for placeholders in turn.
fn fill(filter: &str, name: &str, dn: &str) -> String {
    let parts = filter.split("{name}").map(|part| part.replace("{dn}", &ldap_escape(dn)));
    parts.collect::<Vec<_>>().join(&ldap_escape(name))
}

fn describe(error: &LdapError) -> String {
    match error {
        LdapError::LdapResult { result } => quote(result),
        LdapError::Io { source } => quote(source),
        LdapError::Timeout { .. } => "no answer in time".into(),
        LdapError::OpSend { .. } | LdapError::ResultRecv { .. } | LdapError::EndOfStream => {
            "the connection was lost".into()
        }
        error => quote(error),
    }
}

fn failed(action: &'static str, settings: &'static str) -> impl Fn(LdapError) -> ProviderError {
    move |error| match error {
        LdapError::LdapResult { .. } => {
            Unavailable(format!("{action} failed: {}; check {settings}", describe(&error)))
        }
        _ => Unavailable(format!("{action} failed: {}", describe(&error))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_change_a_filter() {
        assert_eq!(fill("(uid={name})", "a)(uid=*\\\0", ""), r"(uid=a\29\28uid=\2a\5c\00)");
        assert_eq!(fill("(|(a={dn})(b={name}))", "{dn}", "cn={name}*"), r"(|(a=cn={name}\2a)(b={dn}))");
    }
}
