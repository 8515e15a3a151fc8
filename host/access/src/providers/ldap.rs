//! Looks up people in an LDAP directory: search for the entry, bind as it, and search for its groups
//! (RFC 4511, 4513).

use super::gate::ProviderGate;
use super::ldap_syntax::{
    LOCK_ATTRIBUTES, any_group, any_name, by_uuid, disables, enclose, fill, format_guid, is_reset,
    primary_group,
};
use super::outcome::ProviderError::{self, Refused, Unavailable};
use super::outcome::{Person, Steps, identifier, quote};
use arc_swap::ArcSwap;
use futures_util::FutureExt;
use http::Uri;
use ldap3::controls::{Control, RawControl};
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, Scope, SearchEntry, StdStream};
use muster_client::{Tls, connect_tcp};
use muster_core::Millis;
use muster_core::access::Provider;
use muster_settings::LdapSettings;
use muster_settings::plugin_secrets::SecretStore;
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// Maximum number of groups of one person. Active Directory allows about 1,015.
const MAX_GROUPS: usize = 2_000;
const MAX_PASSWORD_BYTES: usize = 1_024;
/// Result codes of a bind that concern the account: constraintViolation, noSuchObject,
/// inappropriateAuthentication, invalidCredentials, insufficientAccessRights and unwillingToPerform. Servers
/// differ in which means "locked".
const REFUSALS: [u32; 6] = [19, 32, 48, 49, 50, 53];
const SIZE_LIMIT_EXCEEDED: u32 = 4;
/// The control that asks a bind for the state of the password.
const PASSWORD_POLICY: &str = "1.3.6.1.4.1.42.2.27.8.5.1";
/// Maximum number of group names in one filter.
const MAX_FILTER_NAMES: usize = 100;
const SEVERAL_ENTRIES: &str = "several entries match; narrow base or user-filter";

/// What the directory says of a person who has logged in before.
pub(crate) enum Presence {
    Present(Box<Person>),
    /// The account is disabled, or has expired.
    Disabled,
    /// The entry was deleted, or `base` and `user-filter` no longer cover it.
    Gone,
}

pub(crate) struct LdapClient {
    pub(crate) gate: ProviderGate,
    pub(super) settings: LdapSettings,
    /// Replaced when the CA file is reloaded.
    pub(super) tls: ArcSwap<Tls>,
    secrets: SecretStore,
    /// Index of the URL to try first.
    preferred: AtomicUsize,
}

impl LdapClient {
    pub(super) fn new(settings: LdapSettings, tls: Tls, secrets: SecretStore) -> Self {
        let gate = ProviderGate::new(Provider::Ldap, settings.timeout);
        Self { gate, settings, tls: ArcSwap::from_pointee(tls), secrets, preferred: AtomicUsize::new(0) }
    }

    /// Tries what can be tried without a person, and sets the status.
    /// Returns those of `short_names` that several groups have.
    pub(crate) async fn probe(
        &self,
        short_names: &[String],
        steps: &mut Steps,
    ) -> Result<Vec<String>, ProviderError> {
        let requests = async |ldap: &mut Ldap, steps: &mut Steps| {
            self.read_bases(ldap, steps).await?;
            steps.begin("names");
            self.find_ambiguous(ldap, short_names, &[]).await
        };
        self.gate.probe(self.converse(steps, requests)).await
    }

    /// Removes the `CORP\` that people type before a name of Active Directory, which has no backslash itself.
    pub(crate) fn without_domain<'n>(&self, name: &'n str) -> &'n str {
        let has_domains = || self.settings.user_filter.to_ascii_lowercase().contains("samaccountname={name}");
        name.split_once('\\').filter(|_| has_domains()).map_or(name, |(_, name)| name)
    }

    /// Returns the person `name`. Only with a `password` is that a login.
    /// `short_names` are the groups' `cn` that have a role.
    pub(crate) async fn look_up(
        &self,
        name: &str,
        password: Option<&str>,
        short_names: &[String],
        date: Millis,
        steps: &mut Steps,
    ) -> Result<Person, ProviderError> {
        let requests = async |ldap: &mut Ldap, steps: &mut Steps| {
            self.find_person(ldap, name, password, short_names, date, steps).await
        };
        self.converse(steps, requests).await
    }

    /// Searches for the person with the identifier `id`, who had these `names` at a login.
    ///
    /// # Errors
    /// Fails unless the answer is clear, so that a fault of the directory ends no login.
    pub(crate) async fn find_again(
        &self,
        id: &str,
        names: &[&str],
        short_names: &[String],
        date: Millis,
    ) -> Result<Presence, ProviderError> {
        let LdapSettings { base, group_base, .. } = &self.settings;
        let requests = async |ldap: &mut Ldap, _: &mut Steps| {
            let Some(entry) = self.find_by_id(ldap, id, names).await? else {
                return ensure_readable(ldap, base, "base").await.map(|()| Presence::Gone);
            };
            if is_disabled(&entry, date) {
                return Ok(Presence::Disabled);
            }
            let person = self.with_groups(ldap, &entry, None, short_names).await?;
            if person.groups.is_empty() {
                ensure_readable(ldap, group_base, "group-base").await?;
            }
            Ok(Presence::Present(Box::new(person)))
        };
        self.converse(&mut Steps::default(), requests).await
    }

    /// Connects, binds as the searching account, and makes the `requests`.
    async fn converse<T>(
        &self,
        steps: &mut Steps,
        requests: impl AsyncFnOnce(&mut Ldap, &mut Steps) -> Result<T, ProviderError>,
    ) -> Result<T, ProviderError> {
        let conversation = async {
            let (index, connection, mut ldap) = self.connect(steps).await?;
            let exchange = async move {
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
                let found = requests(&mut ldap, steps).await?;
                // The result is known, whether or not the server takes the farewell.
                let _ = ldap.unbind().await;
                Ok(found)
            };
            // The connection ends when `ldap` is dropped. If it fails first, so does the request.
            tokio::join!(exchange, connection.drive()).0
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
        let urls = &self.settings.urls;
        let mut failures = Vec::new();
        let first = self.preferred.load(Ordering::Relaxed);
        for (index, url) in urls.iter().enumerate().cycle().skip(first).take(urls.len()) {
            match timeout(self.time_per_server(), self.open(url))
                .await
                .unwrap_or_else(|elapsed| Err(elapsed.into()))
            {
                Ok((connection, ldap)) => {
                    steps.pass(url);
                    return Ok((index, connection, ldap));
                }
                Err(error) => failures.push(format!("{url}: {}", describe(&error))),
            }
        }
        Err(Unavailable(format!("cannot connect to {}", failures.join("; "))))
    }

    async fn open(&self, url: &str) -> Result<(LdapConnAsync, Ldap), LdapError> {
        let parsed: Uri = url.parse().map_err(io::Error::other)?;
        let port = parsed.port_u16().unwrap_or(if parsed.scheme_str() == Some("ldaps") { 636 } else { 389 });
        let stream = connect_tcp((parsed.host().unwrap_or_default().trim_matches(['[', ']']), port)).await?;
        let settings = LdapConnSettings::new()
            .set_config(self.tls.load().config())
            .set_starttls(self.settings.start_tls);
        LdapConnAsync::with_settings(settings.set_std_stream(StdStream::Tcp(stream.into_std()?)), url).await
    }

    async fn read_bases(&self, ldap: &mut Ldap, steps: &mut Steps) -> Result<(), ProviderError> {
        for (setting, base) in [("base", &self.settings.base), ("group-base", &self.settings.group_base)] {
            steps.begin(setting);
            read_base(ldap, base, setting).await?;
            steps.pass(base);
        }
        Ok(())
    }

    async fn find_groups(&self, ldap: &mut Ldap, filter: &str) -> Result<Vec<SearchEntry>, ProviderError> {
        let groups = search(ldap, &self.settings.group_base, filter, &["cn"], MAX_GROUPS).await;
        groups.map_err(failed("the search for groups", "group-base"))?.ok_or_else(|| {
            Unavailable(format!(
                "a search finds more groups than {MAX_GROUPS}, or than the server returns; narrow group-base \
                 or group-filter"
            ))
        })
    }

    /// Returns those of `names` that are the `cn` of several groups, of the directory's and the `known` ones.
    async fn find_ambiguous(
        &self,
        ldap: &mut Ldap,
        names: &[String],
        known: &[SearchEntry],
    ) -> Result<Vec<String>, ProviderError> {
        let mut ambiguous = Vec::new();
        for names in names.chunks(MAX_FILTER_NAMES) {
            let named: String = names.iter().map(|name| fill("(cn={name})", name, "")).collect();
            let filter = format!("(&(|{named}){})", any_group(&self.settings.group_filter));
            let found = self.find_groups(ldap, &filter).await?;
            for name in names {
                let mut groups = found.iter().chain(known).filter(|group| has_name(group, name));
                if groups.next().is_some_and(|first| groups.any(|other| other.dn != first.dn)) {
                    ambiguous.push(name.clone());
                }
            }
        }
        Ok(ambiguous)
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

    /// Returns the entries of people that match, or `None` if there are more than `max`.
    async fn find_entries(
        &self,
        ldap: &mut Ldap,
        filter: &str,
        max: usize,
    ) -> Result<Option<Vec<SearchEntry>>, ProviderError> {
        let name = self.settings.name_attribute.as_str();
        let mut attributes = vec![name, "entryUUID", "objectGUID", "objectSid", "primaryGroupID"];
        attributes.extend(LOCK_ATTRIBUTES);
        let found = search(ldap, &self.settings.base, filter, &attributes, max).await;
        found.map_err(failed("the search for the user", "base"))
    }

    async fn find_by_id(
        &self,
        ldap: &mut Ldap,
        id: &str,
        names: &[&str],
    ) -> Result<Option<SearchEntry>, ProviderError> {
        let user_filter = &self.settings.user_filter;
        // Not every identifier is a UUID, and not every server lets the searching account filter by one.
        let filters = by_uuid(user_filter, id, names).into_iter().chain([any_name(user_filter, names)]);
        for filter in filters {
            let several = || Unavailable(SEVERAL_ENTRIES.into());
            let mut found = self.find_entries(ldap, &filter, names.len()).await?.ok_or_else(several)?;
            found.retain(|entry| identifier(Provider::Ldap, &id_of(entry)) == id);
            match found.len() {
                0 => {}
                1 => return Ok(found.pop()),
                _ => return Err(several()),
            }
        }
        Ok(None)
    }

    async fn find_person(
        &self,
        ldap: &mut Ldap,
        typed: &str,
        password: Option<&str>,
        short_names: &[String],
        date: Millis,
        steps: &mut Steps,
    ) -> Result<Person, ProviderError> {
        steps.begin("search");
        let found = self.find_entries(ldap, &fill(&self.settings.user_filter, typed, ""), 1).await?;
        let entry = match found.as_deref() {
            // A bind without a DN is anonymous.
            Some([entry]) if !entry.dn.is_empty() => entry,
            Some(_) => return Err(Refused("no entry matches; check the name, base and user-filter".into())),
            None => return Err(Refused(SEVERAL_ENTRIES.into())),
        };
        self.name_of(entry)?;
        // Not every server refuses the bind of such an account.
        if is_disabled(entry, date) {
            return Err(Refused(format!("{} is disabled or has expired", quote(&entry.dn))));
        }
        steps.pass(format!("{}, with the identifier {}", quote(&entry.dn), quote(&id_of(entry))));
        if let Some(password) = password {
            steps.begin("password");
            bind_user(ldap, &entry.dn, password).await?;
            steps.pass("accepted");
        }
        steps.begin("groups");
        if password.is_some() {
            self.bind_searcher(ldap).await?;
        }
        self.with_groups(ldap, entry, Some(typed), short_names).await
    }

    /// Returns the same of several values each time, whichever was typed.
    fn name_of<'e>(&'e self, entry: &'e SearchEntry) -> Result<&'e String, ProviderError> {
        let name = values(entry, &self.settings.name_attribute).min();
        name.filter(|name| Provider::Ldap.account(name).is_some()).ok_or_else(|| self.no_name())
    }

    fn no_name(&self) -> ProviderError {
        let attribute = &self.settings.name_attribute;
        Unavailable(format!("the user's entry has no usable {attribute}; check name-attribute"))
    }

    /// Searches for the groups of `entry`, and returns its person.
    async fn with_groups(
        &self,
        ldap: &mut Ldap,
        entry: &SearchEntry,
        typed: Option<&str>,
        short_names: &[String],
    ) -> Result<Person, ProviderError> {
        let LdapSettings { name_attribute, group_filter, .. } = &self.settings;
        let name = self.name_of(entry)?;
        let mut filter = enclose(&fill(group_filter, name, &entry.dn));
        let rid = values(entry, "primaryGroupID").next().and_then(|rid| rid.parse().ok());
        if let Some(primary) = rid.and_then(|rid| primary_group(bytes(entry, "objectSid")?, rid)) {
            filter = format!("(|{filter}(&{primary}{}))", any_group(group_filter));
        }
        let groups = self.find_groups(ldap, &filter).await?;
        let mut short_names = short_names.to_vec();
        short_names.retain(|name| groups.iter().any(|group| has_name(group, name)));
        let ambiguous = self.find_ambiguous(ldap, &short_names, &groups).await?;
        short_names.retain(|name| !ambiguous.contains(name));
        let name = name.to_lowercase();
        let names = values(entry, name_attribute).map(String::as_str);
        let mut aliases: Vec<_> = typed.into_iter().chain(names).map(str::to_lowercase).collect();
        aliases.retain(|alias| *alias != name && Provider::Ldap.account(alias).is_some());
        let dns = groups.into_iter().map(|group| group.dn).collect();
        let person = Person::new(Provider::Ldap, &name, &id_of(entry), dns).ok_or_else(|| self.no_name())?;
        Ok(Person { aliases, short_names, ambiguous, ..person })
    }
}

fn id_of(entry: &SearchEntry) -> String {
    let uuid = values(entry, "entryUUID").next().cloned();
    uuid.or_else(|| format_guid(bytes(entry, "objectGUID")?)).unwrap_or_else(|| entry.dn.clone())
}

fn is_disabled(entry: &SearchEntry, date: Millis) -> bool {
    LOCK_ATTRIBUTES.iter().any(|name| values(entry, name).any(|value| disables(name, value, date)))
}

/// Fails unless the server returns the entry `base`. Otherwise it may also hide what is below.
async fn ensure_readable(ldap: &mut Ldap, base: &str, setting: &'static str) -> Result<(), ProviderError> {
    if read_base(ldap, base, setting).await? {
        return Ok(());
    }
    Err(Unavailable(format!("{} is not readable; check {setting}, and the rights of bind-dn", quote(&base))))
}

/// Returns whether the server shows the entry `base`.
async fn read_base(ldap: &mut Ldap, base: &str, setting: &'static str) -> Result<bool, ProviderError> {
    let read = ldap.search(base, Scope::Base, "(objectClass=*)", ["1.1"]).await;
    let (entries, _) = read.and_then(|read| read.success()).map_err(failed("reading the entry", setting))?;
    Ok(!entries.is_empty())
}

fn has_name(group: &SearchEntry, name: &str) -> bool {
    values(group, "cn").any(|cn| cn == name)
}

async fn bind_user(ldap: &mut Ldap, dn: &str, password: &str) -> Result<(), ProviderError> {
    // A bind without a password succeeds as anonymous (RFC 4513, 5.1.2), and some servers end a password
    // at a NUL.
    if password.trim().is_empty() || password.contains('\0') || password.len() > MAX_PASSWORD_BYTES {
        return Err(Refused("the password is blank or invalid".into()));
    }
    let policy = RawControl { ctype: PASSWORD_POLICY.into(), crit: false, val: None };
    let must_change =
        |Control(_, raw): &Control| raw.ctype == PASSWORD_POLICY && raw.val.as_deref().is_some_and(is_reset);
    match ldap.with_controls(policy).simple_bind(dn, password).await.and_then(|result| result.success()) {
        Ok(bound) if bound.ctrls.iter().any(must_change) => {
            Err(Refused("the password was reset, and must be changed in the directory first".into()))
        }
        Ok(_) => Ok(()),
        Err(LdapError::LdapResult { result }) if REFUSALS.contains(&result.rc) => {
            Err(Refused(format!("the password is wrong, or the account is locked: {}", quote(&result))))
        }
        Err(error) => Err(Unavailable(format!("the user's bind failed: {}", describe(&error)))),
    }
}

/// Returns the entries that match, or `None` if there are more than `max` or than the server returns.
/// Referrals are not followed.
async fn search(
    ldap: &mut Ldap,
    base: &str,
    filter: &str,
    attributes: &[&str],
    max: usize,
) -> Result<Option<Vec<SearchEntry>>, LdapError> {
    let mut stream = ldap.streaming_search(base, Scope::Subtree, filter, attributes).await?;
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
    match stream.finish().await {
        result if result.rc == SIZE_LIMIT_EXCEEDED => Ok(None),
        result => result.success().map(|_| Some(entries)),
    }
}

fn values<'e>(entry: &'e SearchEntry, attribute: &'e str) -> impl Iterator<Item = &'e String> {
    entry
        .attrs
        .iter()
        .filter(move |(name, _)| name.eq_ignore_ascii_case(attribute))
        .flat_map(|(_, values)| values)
}

/// Returns the value of a binary attribute, which ldap3 takes for text if it is valid UTF-8.
fn bytes<'e>(entry: &'e SearchEntry, attribute: &'e str) -> Option<&'e [u8]> {
    let binary = entry.bin_attrs.get(attribute).and_then(|values| values.first()).map(Vec::as_slice);
    binary.or_else(|| values(entry, attribute).next().map(String::as_bytes))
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
