//! Member lookup: polls the lookup plugin at the interval it requests and publishes the member list.
//!
//! A failed lookup leaves the list unchanged. The last good list is cached on disk, so that a node can start
//! while the source is unavailable. One task owns the source; operators switch it by command.

mod kept;
mod maker;
mod plugin;
mod progress;
mod switch;

pub use maker::PluginMaker;
pub use maker::{Made, Maker};
use muster_cluster::Members;
pub use plugin::{Granted, LookupError, PluginSource};
pub use progress::LookupProgress;
pub use switch::{LookupHandle, SwitchError};

use kept::KeptList;
use muster_base::tasks::Tasks;
use muster_core::plugin::{FoundMember, LookupAnswer};
use muster_settings::{self as settings, millis};
use std::future::Future;
use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use switch::Commands;

/// Lookup attempts at startup when there is no cached list. Source: Nacos `nacos.core.address-server.retry`
/// (5).
const TRIES: u32 = 5;
/// Maximum delay after a failure.
const RETRY_MOST: Duration = Duration::from_secs(30);

/// A source of member lists: a plugin, or a script in tests.
pub trait Source: Send + 'static {
    /// Looks up the members once. `cookie` is the one returned with the last list.
    ///
    /// # Errors
    /// Returns a message for the log.
    fn find(&self, cookie: Option<Vec<u8>>) -> impl Future<Output = Result<LookupAnswer, String>> + Send;
}

/// Limits on how often a source is polled.
#[derive(Clone, Debug)]
pub struct Pace {
    /// `lookup.type`, for messages.
    pub name: String,
    /// Minimum interval between lookups.
    pub min_interval: Duration,
    /// Maximum interval between lookups.
    pub max_interval: Duration,
}

impl From<&settings::Lookup> for Pace {
    fn from(settings: &settings::Lookup) -> Self {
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
    pub pace: Pace,
    /// File for the last good list.
    pub kept: PathBuf,
    /// Whether this node can have other members.
    pub clustered: bool,
}

/// Error returned when a node cannot get a member list at startup.
#[derive(Debug, thiserror::Error)]
#[error("lookup {name}: {reason}; no cached member list at {}", kept.display())]
pub struct NoMembers {
    /// `lookup.type`.
    pub name: String,
    /// The source's error.
    pub reason: String,
    /// Expected location of the last good list.
    pub kept: PathBuf,
}

/// Keeps this node's member list up to date.
pub struct Lookup<M: Maker> {
    source: M::Source,
    maker: M,
    pace: Pace,
    kept: KeptList,
    clustered: bool,
    members: Members,
    cookie: Option<Vec<u8>>,
    /// The last list, from the source or the cache.
    last: Option<Vec<FoundMember>>,
    failures: u32,
    complained: bool,
    /// Whether startup has finished.
    serving: bool,
    /// Whether to accept a list that may lack IPv6 members even if no earlier list is known.
    believes_half: bool,
    progress: Arc<LookupProgress>,
}

impl<M: Maker> Lookup<M> {
    /// Creates a lookup that publishes to `members` and gets replacement sources from `factory`.
    pub fn new(source: M::Source, maker: M, options: LookupOptions, members: Members) -> Self {
        let LookupOptions { pace, kept, clustered } = options;
        let progress = Arc::new(LookupProgress::new(&pace.name));
        members.tell("lookup", pace.name.clone().into());
        Self {
            source,
            maker,
            pace,
            kept: KeptList::new(kept),
            clustered,
            members,
            cookie: None,
            last: None,
            failures: 0,
            complained: false,
            serving: false,
            believes_half: false,
            progress,
        }
    }

    /// Performs the initial lookup. Returns the delay until the next one.
    ///
    /// # Errors
    /// Returns [`NoMembers`] if every attempt fails and no list is cached.
    pub async fn first(&mut self) -> Result<Duration, NoMembers> {
        let mut reason = String::new();
        for attempt in 1..=TRIES {
            self.believes_half = attempt == TRIES;
            match self.once().await {
                Ok(next) => return Ok(next),
                Err(error) => reason = error,
            }
            if attempt == 1 && self.start_from_kept(&reason) {
                return Ok(self.retry());
            }
            if attempt < TRIES {
                tokio::time::sleep(self.pace.min_interval).await;
            }
        }
        Err(NoMembers { name: self.pace.name.clone(), reason, kept: self.kept.path().to_owned() })
    }

    /// Spawns the task that polls the source and handles switch commands.
    pub fn start(mut self, tasks: &Tasks, mut next: Duration) -> LookupHandle {
        let (handle, mut commands) = switch::channel(Arc::clone(&self.progress));
        (self.serving, self.believes_half) = (true, true);
        tasks.spawn("lookup", |stop| async move {
            loop {
                tokio::select! {
                    waited = self.turn(next, &mut commands) => next = waited,
                    () = stop.cancelled() => return Ok(()),
                }
            }
        });
        handle
    }

    /// Waits for the next lookup or command and runs it. Returns the delay until the next lookup.
    async fn turn(&mut self, next: Duration, commands: &mut Commands) -> Duration {
        let due = tokio::time::Instant::now() + next;
        tokio::select! {
            () = tokio::time::sleep_until(due) => self.again().await,
            command = commands.next() => {
                let switched = self.switch(command.kind()).await;
                let left = due.saturating_duration_since(tokio::time::Instant::now());
                let next = *switched.as_ref().unwrap_or(&left);
                command.answer(switched.map(|_| ()));
                next
            }
        }
    }

    /// Polls the source. A failure is logged and only affects the returned delay.
    async fn again(&mut self) -> Duration {
        self.once().await.unwrap_or_else(|error| {
            let lookup = &self.pace.name;
            tracing::warn!(lookup, failures = self.failures, %error, "member lookup failed; keeping the last list");
            self.retry()
        })
    }

    /// Polls the source once and publishes any change.
    async fn once(&mut self) -> Result<Duration, String> {
        let answer = self.ask().await.inspect_err(|_| {
            self.failures += 1;
            self.progress.failed();
        })?;
        if self.failures > 0 {
            tracing::info!(
                lookup = self.pace.name,
                failures = self.failures,
                "member lookup recovered"
            );
        }
        self.failures = 0;
        self.progress.answered();
        let next = match answer {
            LookupAnswer::Unchanged(next) => next,
            LookupAnswer::Changed { members, cookie, next, .. } => {
                self.adopt(members, cookie);
                next
            }
        };
        Ok(self.pace.within(next))
    }

    async fn ask(&mut self) -> Result<LookupAnswer, String> {
        let answer = self.source.find(self.cookie.clone()).await?;
        let answer = self.completed(answer)?;
        let knows_some = self.last.as_ref().is_some_and(|last| !last.is_empty());
        match &answer {
            // An empty list is an error: a node that is to be alone must be listed alone.
            LookupAnswer::Changed { members, .. } if members.is_empty() && knows_some => {
                Err(SwitchError::Nobody { kind: self.pace.name.clone() }.to_string())
            }
            // At startup the node refuses to start instead; later it stays standalone.
            LookupAnswer::Changed { members, .. } if self.serving && self.is_too_much(members) => {
                Err(SwitchError::Alone { kind: self.pace.name.clone() }.to_string())
            }
            LookupAnswer::Changed { .. } | LookupAnswer::Unchanged(_) => Ok(answer),
        }
    }

    /// Returns whether the list names other members although this node is standalone.
    fn is_too_much(&self, members: &[FoundMember]) -> bool {
        !self.clustered && self.members.others_in(members) > 0
    }

    /// Adds the previously known IPv6 members to a list whose name server returned no answer for IPv6. They
    /// are not known to be gone.
    ///
    /// # Errors
    /// No earlier list is known, and the next response may be complete.
    fn completed(&mut self, answer: LookupAnswer) -> Result<LookupAnswer, String> {
        let LookupAnswer::Changed { mut members, cookie, next, lacks_ipv6: true } = answer else {
            return Ok(answer);
        };
        if self.last.is_none() {
            self.last = self.kept.read().ok().flatten();
        }
        let known = match &self.last {
            Some(last) => last.as_slice(),
            None if self.believes_half => {
                let lookup = &self.pace.name;
                tracing::warn!(
                    lookup,
                    "no name server answered for IPv6 addresses; IPv6-only members are missing"
                );
                &[]
            }
            None => return Err("no name server answered the query for IPv6 addresses".to_owned()),
        };
        let is_ipv6 = |one: &&FoundMember| one.address.parse::<Ipv6Addr>().is_ok();
        let missing: Vec<_> =
            known.iter().filter(is_ipv6).filter(|one| !members.contains(one)).cloned().collect();
        members.extend(missing);
        Ok(LookupAnswer::Changed { members, cookie, next, lacks_ipv6: true })
    }

    /// Publishes and caches a list from the source.
    fn adopt(&mut self, members: Vec<FoundMember>, cookie: Vec<u8>) {
        self.publish(&members);
        self.keep(&members);
        (self.last, self.cookie) = (Some(members), Some(cookie));
    }

    fn publish(&mut self, members: &[FoundMember]) {
        let named = self.members.found(members);
        if !named && !self.complained {
            let this = self.members.list().load()[0].address.clone();
            tracing::warn!(node = this, "member list does not include this node; adding it");
        }
        self.complained = !named;
        let count = self.members.list().load().len();
        tracing::info!(lookup = self.pace.name, members = count, "member list");
    }

    fn keep(&self, members: &[FoundMember]) {
        if let Err(error) = self.kept.write(members) {
            let file = self.kept.path().display();
            tracing::warn!(%file, %error, "failed to cache the member list");
        }
    }

    fn start_from_kept(&mut self, reason: &str) -> bool {
        match self.kept.read() {
            Ok(Some(members)) => {
                let lookup = &self.pace.name;
                tracing::warn!(
                    lookup,
                    error = reason,
                    "member lookup failed; starting with the last list"
                );
                self.publish(&members);
                self.progress.started_from_kept();
                true
            }
            Ok(None) => false,
            Err(error) => {
                let file = self.kept.path().display();
                tracing::warn!(%file, %error, "failed to read the cached member list");
                false
            }
        }
    }

    /// Returns the retry delay, which doubles with every consecutive failure.
    fn retry(&self) -> Duration {
        let doubled = self.pace.min_interval * 2_u32.saturating_pow(self.failures.clamp(1, 10) - 1);
        doubled.min(RETRY_MOST).min(self.pace.max_interval)
    }

    /// Switches to the requested source if it responds. Returns the delay until the next lookup.
    ///
    /// # Errors
    /// Returns a [`SwitchError`] and leaves the source and the list unchanged.
    async fn switch(&mut self, kind: &str) -> Result<Duration, SwitchError> {
        let running = self.pace.name.clone();
        let trying = async {
            let made = self.maker.make(kind).await?;
            let found = made.source.find(None).await;
            let found = found.map_err(|reason| SwitchError::NoAnswer {
                kind: kind.to_owned(),
                reason,
                running: running.clone(),
            })?;
            Ok::<_, SwitchError>((made, found))
        };
        let tried = tokio::time::timeout(switch::MOST, trying).await;
        let tried = tried.unwrap_or(Err(SwitchError::TimedOut { after: switch::MOST }));
        let checked = tried.and_then(|(made, found)| {
            let found = self.completed(found).map_err(|reason| SwitchError::NoAnswer {
                kind: kind.to_owned(),
                reason,
                running: running.clone(),
            })?;
            Ok((made, self.usable(kind, found)?))
        });
        self.maker.settle(checked.is_ok()).await;
        let (Made { source, pace }, (members, cookie, next)) = checked.inspect_err(|error| {
            tracing::warn!(asked = kind, running, %error, "failed to switch the lookup");
        })?;
        (self.source, self.pace, self.failures) = (source, pace, 0);
        self.members.tell("lookup", self.pace.name.clone().into());
        self.progress.switched(&self.pace.name);
        self.adopt(members, cookie);
        tracing::info!(from = running, to = kind, "operator switched the lookup");
        Ok(self.pace.within(next))
    }

    /// Checks that a new source's first response can replace the current list.
    fn usable(&self, kind: &str, answer: LookupAnswer) -> Result<FirstList, SwitchError> {
        let kind = || kind.to_owned();
        let (members, cookie, next) = match answer {
            LookupAnswer::Changed { members, cookie, next, .. } if !members.is_empty() => {
                (members, cookie, next)
            }
            LookupAnswer::Changed { .. } | LookupAnswer::Unchanged(_) => {
                return Err(SwitchError::Nobody { kind: kind() });
            }
        };
        if self.is_too_much(&members) {
            return Err(SwitchError::Alone { kind: kind() });
        }
        Ok((members, cookie, next))
    }
}

/// Members, cookie and the delay until the next lookup.
type FirstList = (Vec<FoundMember>, Vec<u8>, muster_core::Millis);

impl Pace {
    /// Clamps the interval requested by the source.
    fn within(&self, next: muster_core::Millis) -> Duration {
        let (low, high) = (millis(self.min_interval), millis(self.max_interval));
        Duration::from_millis(next.clamp(low, high.max(low)).0)
    }
}

#[cfg(test)]
mod tests;
