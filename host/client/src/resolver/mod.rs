//! Host name resolution with the system resolver: hosts file, search domains and name servers.
//!
//! `getaddrinfo` blocks, for half a minute if no server responds, and cannot be cancelled. It therefore runs
//! on dedicated threads, and concurrent lookups of a name share one query, so callers that time out leak
//! nothing. Unresponsive names get at most half of the threads.

pub mod dns;
mod search;

use dns::DnsError;
use dns_lookup::{AddrInfoHints, LookupError, LookupErrorKind, SockType, getaddrinfo};
use parking_lot::Mutex;
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;
use tokio::sync::watch;

/// Maximum number of concurrent lookups, each on its own thread.
const MAX_CONCURRENT: usize = 256;
/// Number of running lookups above which previously unresponsive names are not retried.
const MAX_CONCURRENT_UNRESPONSIVE: usize = MAX_CONCURRENT / 2;
/// Maximum number of names tracked. Above it, all unresponsive marks are cleared.
const MAX_TRACKED_NAMES: usize = 16_384;

/// Time after which musl counts as slow. The hosts file and a working name server answer sooner.
/// The search must still fit into the shortest default timeout of a check, which is 500 ms.
const HEAD_START: Duration = Duration::from_millis(150);

/// Error resolving a name.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ResolveError {
    /// The name does not exist or has no address.
    #[error("{0}")]
    Missing(String),
    /// The lookup failed without a definite result.
    #[error("{0}")]
    Unknown(String),
}

type ResolveResult = Result<Arc<[IpAddr]>, ResolveError>;
type ResolveReceiver = watch::Receiver<Option<ResolveResult>>;

/// Process-wide, like the threads.
static LOOKUPS: Mutex<PendingLookups> = Mutex::new(PendingLookups { names: BTreeMap::new(), running: 0 });

struct PendingLookups {
    /// Names being resolved, and names whose last lookup was inconclusive.
    names: BTreeMap<String, NameLookup>,
    /// Number of running lookups.
    running: usize,
}

struct NameLookup {
    result: ResolveReceiver,
    /// The lookup has finished inconclusively.
    unresponsive: bool,
}

/// Resolves `name` to at least one address. Takes as long as the system resolver does, so apply a timeout.
///
/// # Errors
/// Fails if the name has no address or the lookup is inconclusive.
pub async fn resolve(name: &str) -> ResolveResult {
    let mut receiver = start_lookup(name)?;
    let result = receiver.wait_for(Option::is_some).await.ok().and_then(|receiver| receiver.clone());
    result.unwrap_or_else(thread_failed)
}

fn start_lookup(name: &str) -> Result<ResolveReceiver, ResolveError> {
    let (sender, receiver) = match LOOKUPS.lock().begin(name)? {
        LookupStart::Existing(receiver) => return Ok(receiver),
        LookupStart::New(sender, receiver) => (sender, receiver),
    };
    let owned_name = name.to_owned();
    let work = move || {
        let found = look_up(&owned_name, |addresses| drop(sender.send_replace(Some(Ok(addresses.clone())))));
        LOOKUPS.lock().finish(&owned_name, &found);
        sender.send_replace(Some(found));
    };
    if let Err(error) = thread::Builder::new().name("resolver".into()).spawn(work) {
        let error = spawn_error(error);
        LOOKUPS.lock().finish(name, &Err(error.clone()));
        return Err(error);
    }
    Ok(receiver)
}

/// Result of starting a lookup.
enum LookupStart {
    /// A lookup is already running, or the last one was inconclusive and threads are scarce.
    Existing(ResolveReceiver),
    /// The caller must perform the lookup.
    New(watch::Sender<Option<ResolveResult>>, ResolveReceiver),
}

impl PendingLookups {
    fn begin(&mut self, name: &str) -> Result<LookupStart, ResolveError> {
        let existing = self.names.get(name);
        if let Some(existing) =
            existing.filter(|existing| !existing.unresponsive || self.running >= MAX_CONCURRENT_UNRESPONSIVE)
        {
            return Ok(LookupStart::Existing(existing.result.clone()));
        }
        if self.running >= MAX_CONCURRENT {
            return Err(ResolveError::Unknown(format!(
                "too many concurrent name lookups (limit {MAX_CONCURRENT})"
            )));
        }
        let (sender, receiver) = watch::channel(None);
        self.running += 1;
        self.names.insert(name.to_owned(), NameLookup { result: receiver.clone(), unresponsive: false });
        Ok(LookupStart::New(sender, receiver))
    }

    fn finish(&mut self, name: &str, found: &ResolveResult) {
        self.running -= 1;
        if !matches!(found, Err(ResolveError::Unknown(_))) {
            self.names.remove(name);
        } else if let Some(name) = self.names.get_mut(name) {
            name.unresponsive = true;
        }
        if self.names.len() > MAX_TRACKED_NAMES {
            self.names.retain(|_, name| !name.unresponsive);
        }
    }
}

/// Passes addresses to `publish` as soon as they are known, which can be long before it returns.
fn look_up(name: &str, publish: impl Fn(&Arc<[IpAddr]>) + Sync) -> ResolveResult {
    if cfg!(target_env = "musl") {
        with_fallback(|| ask_system(name), || search::find(name), publish)
    } else {
        ask_system(name)
    }
}

/// Asks `system`, and also `search` if that fails or is slow. musl takes 5 s to report a failed name server,
/// which is longer than most callers wait.
fn with_fallback(
    system: impl FnOnce() -> ResolveResult + Send,
    search: impl FnOnce() -> Result<Vec<IpAddr>, DnsError>,
    publish: impl Fn(&Arc<[IpAddr]>) + Sync,
) -> ResolveResult {
    let publish = &publish;
    thread::scope(|scope| {
        let (sender, receiver) = mpsc::sync_channel(1);
        let ask = move || drop(sender.send(system().inspect(publish)));
        thread::Builder::new().name("resolver".into()).spawn_scoped(scope, ask).map_err(spawn_error)?;
        let early = receiver.recv_timeout(HEAD_START).ok();
        if let Some(Ok(addresses)) = early {
            return Ok(addresses);
        }
        let searched = search().map(Arc::<[IpAddr]>::from).inspect(publish);
        match (early.or_else(|| receiver.recv().ok()).unwrap_or_else(thread_failed), searched) {
            (Ok(addresses), _) | (_, Ok(addresses)) => Ok(addresses),
            // If the system has failed, the name may still be in the hosts file.
            (Err(error), Err(DnsError::Missing | DnsError::BadName)) => Err(error),
            (_, Err(DnsError::TimedOut)) => Err(ResolveError::Unknown("no name server responded".into())),
            (_, Err(DnsError::ServerFailure(cause) | DnsError::Other(cause))) => {
                Err(ResolveError::Unknown(cause))
            }
        }
    })
}

fn spawn_error(error: io::Error) -> ResolveError {
    ResolveError::Unknown(format!("failed to spawn a resolver thread: {error}"))
}

fn thread_failed() -> ResolveResult {
    Err(ResolveError::Unknown("the resolver thread failed".into()))
}

fn ask_system(name: &str) -> ResolveResult {
    // Request one socket type, or each address is returned three times.
    let hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    let found = getaddrinfo(Some(name), None, Some(hints)).map_err(|error| {
        // glibc reports a name as missing if it cannot open its own files. The thread is new, so the
        // error number is from this lookup.
        let cause = io::Error::last_os_error();
        match Errno::from_io_error(&cause) {
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => ResolveError::Unknown(cause.to_string()),
            _ => classify(error),
        }
    })?;
    let addresses: Arc<[IpAddr]> = found.filter_map(Result::ok).map(|info| info.sockaddr.ip()).collect();
    if addresses.is_empty() { Err(ResolveError::Missing("no address".into())) } else { Ok(addresses) }
}

fn classify(error: LookupError) -> ResolveError {
    match error.kind() {
        LookupErrorKind::NoName | LookupErrorKind::NoData => ResolveError::Missing(error.to_string()),
        _ => ResolveError::Unknown(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn names_are_resolved_by_the_system_resolver() {
        let found = resolve("localhost").await.unwrap();
        assert!(found.iter().all(IpAddr::is_loopback), "{found:?}");
        assert!(!LOOKUPS.lock().names.contains_key("localhost"), "the lookup has finished");
    }

    #[test]
    fn the_search_follows_every_failure_of_the_system() {
        let address = IpAddr::from([127, 0, 0, 2]);
        let resolve = |system: ResolveResult, search| with_fallback(|| system, || search, |_| {});
        let missing = || Err(ResolveError::Missing(String::new()));
        let unknown = || Err(ResolveError::Unknown(String::new()));
        for system in [missing(), unknown()] {
            assert_eq!(*resolve(system, Ok(vec![address])).unwrap(), [address]);
        }
        assert!(matches!(resolve(missing(), Err(DnsError::Missing)), Err(ResolveError::Missing(_))));
        assert!(matches!(resolve(missing(), Err(DnsError::TimedOut)), Err(ResolveError::Unknown(_))));
        assert!(matches!(resolve(unknown(), Err(DnsError::Missing)), Err(ResolveError::Unknown(_))));
    }

    #[test]
    fn a_slow_system_does_not_delay_the_result() {
        let (sender, published) = mpsc::sync_channel(1);
        let system = move || {
            published
                .recv_timeout(Duration::from_secs(60))
                .expect("a result while the system is still asked");
            Err(ResolveError::Unknown(String::new()))
        };
        let search = || Ok(vec![IpAddr::from([127, 0, 0, 2])]);
        with_fallback(system, search, |_| sender.send(()).unwrap()).unwrap();
    }

    #[test]
    fn unresponsive_names_do_not_starve_others() {
        let mut lookups = PendingLookups { names: BTreeMap::new(), running: 0 };
        let timed_out = Err(ResolveError::Unknown("timed out".into()));
        let name = |index: usize| format!("n{index}.dark");
        let is_started = |lookups: &mut PendingLookups, name: &str| {
            matches!(lookups.begin(name), Ok(LookupStart::New(..)))
        };
        assert!((0..MAX_CONCURRENT).all(|index| is_started(&mut lookups, &name(index))));
        assert!(lookups.begin("another").is_err(), "every thread is taken");
        (0..MAX_CONCURRENT).for_each(|index| lookups.finish(&name(index), &timed_out));
        let restarted = (0..MAX_CONCURRENT).filter(|index| is_started(&mut lookups, &name(*index))).count();
        assert_eq!(restarted, MAX_CONCURRENT_UNRESPONSIVE);
        assert!(
            matches!(lookups.begin(&name(MAX_CONCURRENT - 1)), Ok(LookupStart::Existing(_))),
            "the previous result is reused"
        );
        assert!(is_started(&mut lookups, "another"));
        lookups.finish("another", &Ok([IpAddr::from([10, 0, 0, 1])].into()));
        assert!(!lookups.names.contains_key("another"), "successful results are not cached");
    }

    #[test]
    fn server_failure_is_not_reported_as_a_missing_name() {
        // glibc error codes. Source: netdb.h.
        for (number, is_missing) in [(-2, true), (-5, true), (-3, false), (-4, false), (-10, false)] {
            let error = classify(LookupError::new(number));
            assert_eq!(matches!(error, ResolveError::Missing(_)), is_missing, "{number}: {error}");
        }
    }
}
