//! Host name resolution with the system resolver: hosts file, search domains and name servers.
//!
//! `getaddrinfo` blocks, for half a minute if no server responds, and cannot be cancelled. It therefore runs
//! on dedicated threads, and concurrent lookups of a name share one query, so callers that time out leak
//! nothing. Unresponsive names get at most half of the threads.

use dns_lookup::{AddrInfoHints, LookupError, LookupErrorKind, SockType, getaddrinfo};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use tokio::sync::watch;

/// Maximum number of concurrent lookups, each on its own thread.
const MOST: usize = 256;
/// Number of running lookups above which previously unresponsive names are not retried.
const MOST_SILENT: usize = MOST / 2;
/// Maximum number of names tracked. Above it, all unresponsive marks are cleared.
const REMEMBERED: usize = 16_384;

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

type Answer = Result<Arc<[IpAddr]>, ResolveError>;
type Answers = watch::Receiver<Option<Answer>>;

/// Process-wide, like the threads.
static ASKED: Mutex<Asked> = Mutex::new(Asked { names: BTreeMap::new(), running: 0 });

struct Asked {
    /// Names being resolved, and names whose last lookup was inconclusive.
    names: BTreeMap<String, Name>,
    /// Number of running lookups.
    running: usize,
}

struct Name {
    answer: Answers,
    /// The lookup has finished inconclusively.
    silent: bool,
}

/// Resolves `name` to at least one address. Takes as long as the system resolver does, so apply a timeout.
///
/// # Errors
/// Fails if the name has no address or the lookup is inconclusive.
pub async fn resolve(name: &str) -> Answer {
    let mut answer = ask(name)?;
    let given = answer.wait_for(Option::is_some).await.ok().and_then(|answer| answer.clone());
    given.unwrap_or_else(|| Err(ResolveError::Unknown("the resolver thread failed".into())))
}

fn ask(name: &str) -> Result<Answers, ResolveError> {
    let (say, answer) = match asked().begin(name)? {
        Begun::Before(answer) => return Ok(answer),
        Begun::Now(say, answer) => (say, answer),
    };
    let own = name.to_owned();
    let work = move || {
        let found = look_up(&own);
        asked().ended(&own, &found);
        say.send_replace(Some(found));
    };
    if let Err(error) = thread::Builder::new().name("resolver".into()).spawn(work) {
        let error = ResolveError::Unknown(format!("failed to spawn a resolver thread: {error}"));
        asked().ended(name, &Err(error.clone()));
        return Err(error);
    }
    Ok(answer)
}

/// Result of starting a lookup.
enum Begun {
    /// A lookup is already running, or the last one was inconclusive and threads are scarce.
    Before(Answers),
    /// The caller must perform the lookup.
    Now(watch::Sender<Option<Answer>>, Answers),
}

impl Asked {
    fn begin(&mut self, name: &str) -> Result<Begun, ResolveError> {
        let known = self.names.get(name);
        if let Some(known) = known.filter(|known| !known.silent || self.running >= MOST_SILENT) {
            return Ok(Begun::Before(known.answer.clone()));
        }
        if self.running >= MOST {
            return Err(ResolveError::Unknown(format!("too many concurrent name lookups (limit {MOST})")));
        }
        let (say, answer) = watch::channel(None);
        self.running += 1;
        self.names.insert(name.to_owned(), Name { answer: answer.clone(), silent: false });
        Ok(Begun::Now(say, answer))
    }

    fn ended(&mut self, name: &str, found: &Answer) {
        self.running -= 1;
        if !matches!(found, Err(ResolveError::Unknown(_))) {
            self.names.remove(name);
        } else if let Some(name) = self.names.get_mut(name) {
            name.silent = true;
        }
        if self.names.len() > REMEMBERED {
            self.names.retain(|_, name| !name.silent);
        }
    }
}

fn asked() -> MutexGuard<'static, Asked> {
    ASKED.lock().unwrap_or_else(PoisonError::into_inner)
}

fn look_up(name: &str) -> Answer {
    // Request one socket type, or each address is returned three times.
    let hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    let found = getaddrinfo(Some(name), None, Some(hints)).map_err(judge)?;
    let addresses: Arc<[IpAddr]> = found.filter_map(Result::ok).map(|one| one.sockaddr.ip()).collect();
    if addresses.is_empty() { Err(ResolveError::Missing("no address".into())) } else { Ok(addresses) }
}

fn judge(error: LookupError) -> ResolveError {
    match error.kind() {
        LookupErrorKind::NoName | LookupErrorKind::NoData => ResolveError::Missing(error.to_string()),
        _ => ResolveError::Unknown(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn names_are_resolved_as_the_machine_does() {
        let found = resolve("localhost").await.unwrap();
        assert!(found.iter().all(IpAddr::is_loopback), "{found:?}");
        assert!(!asked().names.contains_key("localhost"), "the lookup has finished");
    }

    #[test]
    fn names_without_an_answer_leave_room_for_others() {
        let mut asked = Asked { names: BTreeMap::new(), running: 0 };
        let silent = Err(ResolveError::Unknown("timed out".into()));
        let name = |index: usize| format!("n{index}.dark");
        let is_asked = |asked: &mut Asked, name: &str| matches!(asked.begin(name), Ok(Begun::Now(..)));
        assert!((0..MOST).all(|index| is_asked(&mut asked, &name(index))));
        assert!(asked.begin("another").is_err(), "every thread is taken");
        (0..MOST).for_each(|index| asked.ended(&name(index), &silent));
        let again = (0..MOST).filter(|index| is_asked(&mut asked, &name(*index))).count();
        assert_eq!(again, MOST_SILENT);
        assert!(matches!(asked.begin(&name(MOST - 1)), Ok(Begun::Before(_))), "the previous result is reused");
        assert!(is_asked(&mut asked, "another"));
        asked.ended("another", &Ok([IpAddr::from([10, 0, 0, 1])].into()));
        assert!(!asked.names.contains_key("another"), "successful results are not cached");
    }

    #[test]
    fn a_server_that_does_not_answer_is_no_word_on_the_name() {
        // glibc error codes. Source: netdb.h.
        for (number, is_missing) in [(-2, true), (-5, true), (-3, false), (-4, false), (-10, false)] {
            let judged = judge(LookupError::new(number));
            assert_eq!(matches!(judged, ResolveError::Missing(_)), is_missing, "{number}: {judged}");
        }
    }
}
