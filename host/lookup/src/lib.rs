//! Member lookup: polls the lookup plugin at the interval it requests and publishes the member list.
//!
//! A failed or empty lookup leaves the list unchanged. The list is cached on disk, so that a node can start
//! while the source is unavailable. One task owns the source; operators switch it by command.

mod active;
mod admin;
mod cache;
mod change;
mod factory;
pub mod http;
mod plugin;
mod preview;
mod progress;
mod switch;

pub use active::ActiveLookup;
pub use admin::LookupAdmin;
pub use cache::{MEMBER_LIST_FILE, MemberListCache};
pub use factory::{LookupNode, NewSource, PluginSourceFactory, SourceFactory, load_file};
use muster_cluster::MemberList;
pub use plugin::{LookupError, LookupGrants, PluginSource};
pub use preview::LookupPreviewer;
pub use progress::LookupProgress;
pub use switch::{LookupHandle, SwitchError};

use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_core::verdicts::plugin::{FoundMember, LookupResponse};
use muster_rollout::plugin_failures::{FailureKind, FailureSubject, PluginFailures};
use muster_settings::{self as settings, millis};
use std::future::Future;
use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use switch::SwitchCommands;
use tokio::sync::Notify;

/// Lookup attempts at startup when there is no cached list. Source: Nacos `nacos.core.address-server.retry`
/// (5).
const STARTUP_ATTEMPTS: u32 = 5;
/// Maximum delay after a failure.
const MAX_RETRY_BACKOFF: Duration = Duration::from_secs(30);

/// A source of member lists: a plugin, or a script in tests.
pub trait MemberSource: Send + 'static {
    /// Looks up the members once. `cookie` is the one returned with the last list.
    ///
    /// # Errors
    /// Returns a message for the log.
    fn find(&self, cookie: Option<Vec<u8>>) -> impl Future<Output = Result<LookupResponse, String>> + Send;
}

/// Limits on how often a source is polled.
#[derive(Clone, Debug)]
pub struct LookupSchedule {
    /// `lookup.type`, for messages.
    pub name: String,
    /// Minimum interval between lookups.
    pub min_interval: Duration,
    /// Maximum interval between lookups.
    pub max_interval: Duration,
}

impl From<&settings::LookupSettings> for LookupSchedule {
    fn from(settings: &settings::LookupSettings) -> Self {
        Self {
            name: settings.kind.clone(),
            min_interval: settings.min_interval,
            max_interval: settings.max_interval,
        }
    }
}

/// Options for a [`LookupTask`].
#[derive(Clone, Debug)]
pub struct LookupOptions {
    /// Schedule of the initial source.
    pub schedule: LookupSchedule,
    /// File for the last good list.
    pub cache_path: PathBuf,
    /// Whether this node can have other members.
    pub clustered: bool,
    /// Records failed lookups.
    pub plugin_failures: PluginFailures,
    /// Dates them.
    pub clock: Clock,
}

/// Error returned when a node cannot get a member list at startup.
#[derive(Debug, thiserror::Error)]
#[error(
    "lookup {name}: {reason}; no cached member list at {}. Repair the source, or start this member with the \
     lookup `file` until then",
    cache_path.display()
)]
pub struct NoMembers {
    /// `lookup.type`.
    pub name: String,
    /// The source's error.
    pub reason: String,
    /// Expected location of the last good list.
    pub cache_path: PathBuf,
}

/// Error returned when a poll yields no list.
#[derive(Debug, thiserror::Error)]
enum PollError {
    #[error("{0}")]
    Failed(String),
    /// The source works, and is polled again after `next`. Even a sole member must be listed.
    #[error("it returned no members")]
    Empty { next: Duration },
}

/// Keeps this node's member list up to date.
pub struct LookupTask<M: SourceFactory> {
    source: M::Source,
    factory: M,
    schedule: LookupSchedule,
    cache: MemberListCache,
    clustered: bool,
    members: MemberList,
    cookie: Option<Vec<u8>>,
    /// The list in use, from the source or the cache.
    last: Option<Vec<FoundMember>>,
    failures: u32,
    warned_self_missing: bool,
    /// Whether startup has finished.
    serving: bool,
    /// Whether to accept a list that may lack IPv6 members even if no earlier list is known.
    accept_partial: bool,
    progress: Arc<LookupProgress>,
    plugin_failures: PluginFailures,
    clock: Clock,
    version_changed: Arc<Notify>,
}

impl<M: SourceFactory> LookupTask<M> {
    /// Creates a lookup that publishes to `members` and gets replacement sources from `factory`.
    pub fn new(source: M::Source, factory: M, options: LookupOptions, members: MemberList) -> Self {
        let LookupOptions { schedule, cache_path, clustered, plugin_failures, clock } = options;
        let progress = Arc::new(LookupProgress::new(&schedule.name));
        members.set_info("lookup", schedule.name.clone().into());
        Self {
            source,
            factory,
            schedule,
            cache: MemberListCache::new(cache_path),
            clustered,
            members,
            cookie: None,
            last: None,
            failures: 0,
            warned_self_missing: false,
            serving: false,
            accept_partial: false,
            progress,
            plugin_failures,
            clock,
            version_changed: Arc::default(),
        }
    }

    /// Performs the initial lookup. Returns the delay until the next one.
    ///
    /// # Errors
    /// Returns [`NoMembers`] if every attempt fails and no list is cached. An empty result is no error.
    pub async fn initial_lookup(&mut self) -> Result<Duration, NoMembers> {
        let mut reason = String::new();
        for attempt in 1..=STARTUP_ATTEMPTS {
            self.accept_partial = attempt == STARTUP_ATTEMPTS;
            match self.poll().await {
                Ok(next) => return Ok(next),
                Err(error @ PollError::Empty { next }) => {
                    if !(self.clustered && self.start_from_cache(&error.to_string())) {
                        let lookup = &self.schedule.name;
                        tracing::warn!(lookup, %error, "member lookup failed; starting without a list");
                    }
                    return Ok(next);
                }
                Err(PollError::Failed(error)) => reason = error,
            }
            if attempt == 1 && self.start_from_cache(&reason) {
                return Ok(self.retry_delay());
            }
            if attempt < STARTUP_ATTEMPTS {
                tokio::time::sleep(self.schedule.min_interval).await;
            }
        }
        Err(NoMembers { name: self.schedule.name.clone(), reason, cache_path: self.cache.path().to_owned() })
    }

    /// Makes the task poll at once when the plugin's active version changes.
    #[must_use]
    pub fn with_rollouts(self, active: &ActiveLookup) -> Self {
        Self { version_changed: active.version_changed.clone(), ..self }
    }

    /// Spawns the task that polls the source and handles switch commands.
    pub fn start(mut self, tasks: &Tasks, mut next: Duration) -> LookupHandle {
        let (handle, mut commands) = switch::channel(Arc::clone(&self.progress));
        self.serving = true;
        self.accept_partial = true;
        tasks.spawn("lookup", |stop| async move {
            loop {
                tokio::select! {
                    delay = self.run_iteration(next, &mut commands) => next = delay,
                    () = stop.cancelled() => return Ok(()),
                }
            }
        });
        handle
    }

    /// Waits for the next lookup or command and runs it. Returns the delay until the next lookup.
    async fn run_iteration(&mut self, next: Duration, commands: &mut SwitchCommands) -> Duration {
        let due = tokio::time::Instant::now() + next;
        let version_changed = self.version_changed.clone();
        tokio::select! {
            () = tokio::time::sleep_until(due) => self.poll_or_back_off().await,
            () = version_changed.notified() => self.poll_or_back_off().await,
            command = commands.next() => {
                let switched = self.switch(command.kind()).await;
                let remaining = due.saturating_duration_since(tokio::time::Instant::now());
                let next = *switched.as_ref().unwrap_or(&remaining);
                command.respond(switched.map(|_| ()));
                next
            }
        }
    }

    /// Polls the source. A failure is logged and only affects the returned delay.
    async fn poll_or_back_off(&mut self) -> Duration {
        self.poll().await.unwrap_or_else(|error| {
            let lookup = &self.schedule.name;
            tracing::warn!(
                lookup,
                failures = self.failures,
                %error,
                "member lookup failed; keeping the last list"
            );
            match error {
                PollError::Failed(_) => self.retry_delay(),
                PollError::Empty { next } => next,
            }
        })
    }

    /// Polls the source once and publishes any change.
    async fn poll(&mut self) -> Result<Duration, PollError> {
        let response = self.query_source().await.inspect_err(|error| {
            self.failures += 1;
            let subject = failure_subject(&self.schedule.name);
            self.plugin_failures.record_failure(
                self.clock.date(),
                &subject,
                "lookup.failed",
                &error.to_string(),
            );
            self.progress.record_failure();
        })?;
        if self.failures > 0 {
            tracing::info!(lookup = self.schedule.name, failures = self.failures, "member lookup recovered");
        }
        self.failures = 0;
        self.progress.record_success();
        self.plugin_failures.record_success(&failure_subject(&self.schedule.name));
        let next = match response {
            LookupResponse::Unchanged(next) => next,
            LookupResponse::Changed { members, cookie, next, .. } => {
                self.cookie = Some(cookie);
                self.adopt(members);
                next
            }
        };
        Ok(self.schedule.clamp_interval(next))
    }

    async fn query_source(&mut self) -> Result<LookupResponse, PollError> {
        let response = self.source.find(self.cookie.clone()).await.map_err(PollError::Failed)?;
        let response = self.restore_ipv6_members(response).map_err(PollError::Failed)?;
        let empty = |next| Err(PollError::Empty { next: self.schedule.clamp_interval(next) });
        match &response {
            LookupResponse::Changed { members, next, .. } if members.is_empty() => empty(*next),
            LookupResponse::Unchanged(next) if self.cookie.is_none() => empty(*next),
            // At startup the node refuses to start instead; later it stays standalone.
            LookupResponse::Changed { members, .. } if self.serving && self.exceeds_standalone(members) => {
                Err(PollError::Failed(
                    SwitchError::NotClustered { kind: self.schedule.name.clone() }.to_string(),
                ))
            }
            LookupResponse::Changed { .. } | LookupResponse::Unchanged(_) => Ok(response),
        }
    }

    /// Returns whether the list names other members although this node is standalone.
    fn exceeds_standalone(&self, members: &[FoundMember]) -> bool {
        !self.clustered && self.members.count_others(members) > 0
    }

    /// Adds the previously known IPv6 members to a list whose name server returned no answer for IPv6. They
    /// are not known to be gone.
    ///
    /// # Errors
    /// No earlier list is known, and the next response may be complete.
    fn restore_ipv6_members(&mut self, response: LookupResponse) -> Result<LookupResponse, String> {
        let LookupResponse::Changed { mut members, cookie, next, lacks_ipv6: true } = response else {
            return Ok(response);
        };
        if self.last.is_none() {
            self.last = self.cache.read().ok().flatten();
        }
        let known = match &self.last {
            Some(last) => last.as_slice(),
            None if self.accept_partial => {
                let lookup = &self.schedule.name;
                tracing::warn!(
                    lookup,
                    "no name server answered for IPv6 addresses; IPv6-only members are missing"
                );
                &[]
            }
            None => return Err("no name server answered the query for IPv6 addresses".to_owned()),
        };
        let is_ipv6 = |item: &&FoundMember| item.address.parse::<Ipv6Addr>().is_ok();
        let missing: Vec<_> =
            known.iter().filter(is_ipv6).filter(|item| !members.contains(item)).cloned().collect();
        members.extend(missing);
        Ok(LookupResponse::Changed { members, cookie, next, lacks_ipv6: true })
    }

    /// Publishes and caches a result of the source.
    fn adopt(&mut self, members: Vec<FoundMember>) {
        self.publish(&members);
        self.save(&members);
        self.last = Some(members);
    }

    fn publish(&mut self, members: &[FoundMember]) {
        let includes_self = self.members.replace_from_lookup(members);
        if !includes_self && !self.warned_self_missing {
            let own_address = self.members.list().load()[0].address.clone();
            tracing::warn!(node = own_address, "member list does not include this node; adding it");
        }
        self.warned_self_missing = !includes_self;
        // A source without cookies returns its whole list at every poll, in any order.
        let is_same = |last: &Vec<FoundMember>| {
            last.len() == members.len() && members.iter().all(|member| last.contains(member))
        };
        if !self.serving || !self.last.as_ref().is_some_and(is_same) {
            let count = self.members.count_others(members) + 1;
            tracing::info!(lookup = self.schedule.name, members = count, "member list");
        }
    }

    fn save(&self, members: &[FoundMember]) {
        if let Err(error) = self.cache.write(members) {
            let file = self.cache.path().display();
            tracing::warn!(%file, %error, "failed to cache the member list");
        }
    }

    fn start_from_cache(&mut self, reason: &str) -> bool {
        match self.cache.read() {
            Ok(Some(members)) => {
                let lookup = &self.schedule.name;
                tracing::warn!(lookup, error = reason, "member lookup failed; starting with the last list");
                self.publish(&members);
                self.last = Some(members);
                self.progress.record_cached_start();
                true
            }
            Ok(None) => false,
            Err(error) => {
                let file = self.cache.path().display();
                tracing::warn!(%file, %error, "failed to read the cached member list");
                false
            }
        }
    }

    /// Returns the retry delay, which doubles with every consecutive failure.
    fn retry_delay(&self) -> Duration {
        let doubled = self.schedule.min_interval * 2_u32.saturating_pow(self.failures.clamp(1, 10) - 1);
        doubled.min(MAX_RETRY_BACKOFF).min(self.schedule.max_interval)
    }

    /// Switches to the requested source if it responds. Returns the delay until the next lookup.
    ///
    /// # Errors
    /// Returns a [`SwitchError`] and leaves the source and the list unchanged.
    async fn switch(&mut self, kind: &str) -> Result<Duration, SwitchError> {
        let running = self.schedule.name.clone();
        let attempt = async {
            let created = self.factory.create(kind).await?;
            let found = created.source.find(None).await;
            let found = found.map_err(|reason| SwitchError::SourceFailed {
                kind: kind.to_owned(),
                reason,
                running: running.clone(),
            })?;
            Ok::<_, SwitchError>((created, found))
        };
        let result = tokio::time::timeout(switch::SWITCH_TIMEOUT, attempt).await;
        let result = result.unwrap_or(Err(SwitchError::TimedOut { after: switch::SWITCH_TIMEOUT }));
        let checked = result.and_then(|(created, found)| {
            let found = self.restore_ipv6_members(found).map_err(|reason| SwitchError::SourceFailed {
                kind: kind.to_owned(),
                reason,
                running: running.clone(),
            })?;
            Ok((created, self.validate_first_list(kind, found)?))
        });
        self.factory.finish_switch(checked.is_ok()).await;
        let (NewSource { source, schedule }, (members, cookie, next)) = checked.inspect_err(|error| {
            tracing::warn!(requested = kind, running, %error, "failed to switch the lookup");
        })?;
        self.plugin_failures.forget(&failure_subject(&running));
        self.source = source;
        self.schedule = schedule;
        self.failures = 0;
        self.members.set_info("lookup", self.schedule.name.clone().into());
        self.progress.record_switch(&self.schedule.name);
        self.cookie = Some(cookie);
        self.adopt(members);
        tracing::info!(from = running, to = kind, "operator switched the lookup");
        Ok(self.schedule.clamp_interval(next))
    }

    /// Checks that a new source's first response can replace the current list.
    fn validate_first_list(&self, kind: &str, response: LookupResponse) -> Result<FirstList, SwitchError> {
        let kind = || kind.to_owned();
        let (members, cookie, next) = match response {
            LookupResponse::Changed { members, cookie, next, .. } if !members.is_empty() => {
                (members, cookie, next)
            }
            LookupResponse::Changed { .. } | LookupResponse::Unchanged(_) => {
                return Err(SwitchError::EmptyList { kind: kind() });
            }
        };
        if self.exceeds_standalone(&members) {
            return Err(SwitchError::NotClustered { kind: kind() });
        }
        Ok((members, cookie, next))
    }
}

const fn failure_subject(kind: &str) -> FailureSubject<'_> {
    FailureSubject::new(FailureKind::Lookup, kind)
}

/// Members, cookie and the delay until the next lookup.
type FirstList = (Vec<FoundMember>, Vec<u8>, muster_core::Millis);

impl LookupSchedule {
    /// Clamps the interval requested by the source.
    fn clamp_interval(&self, next: muster_core::Millis) -> Duration {
        let low = millis(self.min_interval);
        let high = millis(self.max_interval);
        Duration::from_millis(next.clamp(low, high.max(low)).0)
    }
}

#[cfg(test)]
mod tests;
