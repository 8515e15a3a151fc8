//! The `fetch` interface: one HTTP/1.1 request, without redirects.
//!
//! A health check may fetch its target, and the URLs in the settings that its manifest names if their
//! addresses are granted. A lookup may fetch the URLs that its manifest names. Headers may reference secrets
//! that are hidden from the guest.

mod destination;
mod request;
mod transport;

use crate::bindings::since_v0_1_4::fetch::{FetchError, Host, Request, Response, SecureError};
use crate::input::sealed_secrets::{self, Unsealed};
use crate::net::tls::{AbortOnDrop, Plan, Wishes};
use crate::policy::call_scope::Reach;
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::{Answer, Move, Reply, Wanted, is_same};
use crate::sanitize::one_line;
use crate::trace::Turn;
use destination::{CHECK_BODY, Destination, LOOKUP_BODY, Peer, endpoint_of, to_target, wrong_url};
use muster_core::plugin::SettingProblem;
use request::{Outgoing, prepare};
use serde_json::json;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use transport::{addresses, exchange, plain, within};
use wasmtime::component::Resource;

impl From<FetchError> for SecureError {
    fn from(error: FetchError) -> Self {
        Self::Failed(error)
    }
}

impl From<SettingProblem> for SecureError {
    fn from(problem: SettingProblem) -> Self {
        Self::Settings(problem.into())
    }
}

/// Converts the error of a request made without TLS options.
fn plainly(error: SecureError) -> FetchError {
    match error {
        SecureError::Failed(error) => error,
        SecureError::Settings(problem) => FetchError::Tls(problem.message),
    }
}

impl Host for GuestState {
    async fn send(
        &mut self,
        endpoint: Option<String>,
        request: Request,
    ) -> wasmtime::Result<Result<Response, FetchError>> {
        let answer = self.answer(endpoint, request, Wanted::All, None).await?;
        Ok(answer.map_err(plainly))
    }

    async fn status(
        &mut self,
        endpoint: Option<String>,
        request: Request,
    ) -> wasmtime::Result<Result<u16, FetchError>> {
        let answer = self.answer(endpoint, request, Wanted::Status, None).await?;
        Ok(answer.map(|response| response.status).map_err(plainly))
    }

    async fn send_secure(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        how: Resource<Wishes>,
    ) -> wasmtime::Result<Answer> {
        let how = Arc::new(self.table.get(&how)?.clone());
        self.answer(endpoint, request, Wanted::All, Some(how)).await
    }

    async fn status_secure(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        how: Resource<Wishes>,
    ) -> wasmtime::Result<Result<u16, SecureError>> {
        let how = Arc::new(self.table.get(&how)?.clone());
        let answer = self.answer(endpoint, request, Wanted::Status, Some(how)).await?;
        Ok(answer.map(|response| response.status))
    }
}

impl GuestState {
    /// Handles all `fetch` functions. Traces record them as `fetch.send`, with `tls` if options were given.
    async fn answer(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        wanted: Wanted,
        how: Option<Arc<Wishes>>,
    ) -> wasmtime::Result<Answer> {
        let began = Instant::now();
        self.call.elsewhere = endpoint.is_some() && self.call.target().is_some();
        let turn = self.call.turn("fetch.send", |sent| {
            let mut input = json!({
                "endpoint": endpoint, "method": request.method, "path": sent.value(request.path.as_str()),
                "headers": sent.value(json!(request.headers)), "body": sent.bytes(&request.body),
                "timeout-ms": request.timeout_ms,
            });
            if let Some(how) = &how {
                input["tls"] = sent.value(how.words());
            }
            input
        })?;
        let pending = match turn {
            Turn::Played(answer) => {
                self.call.elsewhere = false;
                return Ok(answer);
            }
            Turn::Live(pending) => pending,
        };
        let asked = || format!("{} {}", one_line(&request.method, 16), one_line(&request.path, 256));
        let asked = self.call.trace.is_some().then(asked).unwrap_or_default();
        let is_it = |made: &Move| {
            matches!(made, Move::Fetch(known, what, by)
                if *what == wanted && *by == how && is_same(known, &request))
        };
        let answer = match self.call.opening.reply(|made| endpoint.is_none() && is_it(made))? {
            Some(Reply::Fetched(answer)) => *answer,
            _ => self.fetch(endpoint.as_deref(), request, wanted, how).await,
        };
        self.call.elsewhere = false;
        self.call.note("fetch.send", began, || match &answer {
            Ok(response) => format!("{asked}: {}, {} bytes", response.status, response.body.len()),
            Err(SecureError::Failed(error)) => format!("{asked}: {error}"),
            Err(SecureError::Settings(problem)) => {
                format!("{asked}: setting {:?} {}", problem.key, problem.message)
            }
        });
        self.call.done(&pending, began, || answer.clone());
        Ok(answer)
    }
}

struct Sending {
    destination: Destination,
    request: Outgoing,
    /// The guest's own timeout. `None` waits until the call's deadline.
    ends: Option<Instant>,
}

impl CallState {
    /// Sends one request to the target of the current check.
    pub(crate) async fn ask_target(
        &mut self,
        request: Request,
        wanted: Wanted,
        how: Option<&Arc<Wishes>>,
    ) -> Answer {
        let sending = self.prepared(None, request, how)?;
        self.exchange(sending, wanted).await
    }

    fn prepared(
        &mut self,
        endpoint: Option<&str>,
        mut request: Request,
        how: Option<&Arc<Wishes>>,
    ) -> Result<Sending, SecureError> {
        let destination = self.destination(endpoint, &request, how.map(|how| &**how))?;
        self.fill_in(&mut request)?;
        self.take_connection().ok_or(FetchError::Denied)?;
        self.take_traffic(request.body.len() as u64).ok_or(FetchError::Denied)?;
        let limit = request.timeout_ms.map(|ms| Duration::from_millis(ms.into()));
        // The call's deadline is the timeout.
        let ends = limit.filter(|limit| *limit < self.remaining()).map(|limit| Instant::now() + limit);
        let request = prepare(&destination, request)?;
        Ok(Sending { destination, request, ends })
    }

    async fn exchange(&mut self, sending: Sending, wanted: Wanted) -> Answer {
        let Sending { destination, request, ends } = sending;
        let most = destination.most;
        // A status code cannot leak a secret.
        let unsealed = self.unsealed.as_deref().filter(|_| wanted == Wanted::All);
        // Read past the limit so that a secret straddling it is still redacted.
        let longest = unsealed.map_or(0, Unsealed::longest);
        let read = (wanted == Wanted::All).then_some(most + longest);
        let mut answer = match (destination.tls, destination.host) {
            // Hot path for most checks, hundreds of times per second: no separate task. Boxed here and below
            // to avoid copying the future on every request.
            (None, Peer::Addresses(addresses)) => {
                self.wait(within(ends, Box::pin(plain(addresses, request, read)))).await?
            }
            (tls, host) => self.outside(ends, Box::pin(exchange(tls, host, request, read))).await?,
        };
        if let Ok(response) = &mut answer {
            if let Some(unsealed) = self.unsealed.as_deref().filter(|_| wanted == Wanted::All) {
                strike(unsealed, response, most);
            }
            self.traffic = self.traffic.saturating_sub(response.body.len() as u64);
        }
        answer
    }

    /// Awaits a future in a separate task, because TLS and DNS need more stack than a guest's fiber has
    /// (pitfall 9).
    async fn outside<T: Send + 'static>(
        &mut self,
        ends: Option<Instant>,
        what: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, FetchError> {
        #[allow(clippy::disallowed_methods, reason = "aborted with the guest call, which has a deadline")]
        let task = AbortOnDrop(tokio::spawn(what));
        let answer = self.wait(within(ends, task.finish())).await?;
        answer.ok_or_else(|| FetchError::Other("aborted".into()))
    }

    /// Determines the destination of a request, as permitted by the manifest.
    fn destination(
        &mut self,
        endpoint: Option<&str>,
        request: &Request,
        how: Option<&Wishes>,
    ) -> Result<Destination, SecureError> {
        let settings = self.settings.clone().unwrap_or_default();
        let (endpoints, most) = match (&self.reach, endpoint) {
            (Reach::Target(address, _), None) => {
                let plain = to_target(*address, &request.path);
                let Some(how) = how else { return Ok(plain) };
                let name = self.target_name().unwrap_or_default();
                return Ok(plain.over(Plan::for_http(how, &settings, &name)?, how));
            }
            (Reach::Target(_, endpoints), Some(_)) => (endpoints.clone().unwrap_or_default(), CHECK_BODY),
            (Reach::Lookup(_, endpoints, _), Some(_)) => (Arc::clone(endpoints), LOOKUP_BODY),
            _ => return Err(FetchError::Denied.into()),
        };
        let key = endpoint.unwrap_or_default();
        match endpoints.get(key) {
            Some(Some(url)) => {
                let (place, name) = endpoint_of(url, &request.path, most)?;
                match (name, how) {
                    (Some(name), how) => {
                        let wishes = Wishes::default();
                        let tls = Plan::for_http(how.unwrap_or(&wishes), &settings, &name)?;
                        Ok(Destination { tls: Some(tls), ..place })
                    }
                    (None, None) => Ok(place),
                    // Never downgrade a request that asked for TLS.
                    (None, Some(_)) => Err(wrong_url("must begin with https://").into()),
                }
            }
            // Granted, but the setting is empty.
            Some(None) => {
                self.refuse_withheld();
                Err(FetchError::Denied.into())
            }
            None => {
                self.refuse_name("fetch", endpoints.keys().cloned().collect(), key);
                Err(FetchError::Denied.into())
            }
        }
    }

    /// Replaces secret references in the headers with their values.
    fn fill_in(&mut self, request: &mut Request) -> Result<(), FetchError> {
        for (_, value) in &mut request.headers {
            match sealed_secrets::fill(self.unsealed.as_deref(), value) {
                Ok(filled) => *value = filled,
                Err(missing) => {
                    if !missing.is_granted {
                        let granted = self.unsealed.as_ref().map(|unsealed| unsealed.keys());
                        let granted = granted.unwrap_or_default();
                        self.refuse_name("sealed-secrets", granted, &missing.key);
                    }
                    return Err(FetchError::Denied);
                }
            }
        }
        Ok(())
    }
}

impl GuestState {
    /// Performs the request, recording a check's first one as its prefix.
    async fn fetch(
        &mut self,
        endpoint: Option<&str>,
        request: Request,
        wanted: Wanted,
        how: Option<Arc<Wishes>>,
    ) -> Answer {
        let kept = (endpoint.is_none() && self.call.opening.listens()).then(|| request.clone());
        let answer = self.exchange(endpoint, request, wanted, how.as_ref()).await;
        match kept {
            Some(request) => {
                self.call.opening.hear(|| Move::Fetch(Box::new(request), wanted, how), answer.is_ok())
            }
            None => self.call.opening.end(),
        }
        answer
    }

    async fn exchange(
        &mut self,
        endpoint: Option<&str>,
        request: Request,
        wanted: Wanted,
        how: Option<&Arc<Wishes>>,
    ) -> Answer {
        let mut sending = self.call.prepared(endpoint, request, how)?;
        if let (Reach::Target(..), Peer::Name(..)) = (&self.call.reach, &sending.destination.host) {
            let (destination, ends) = (sending.destination, sending.ends);
            sending.destination = Box::pin(self.within_grants(destination, ends)).await?;
        }
        // Otherwise this is the target, or a lookup's endpoint, which comes from the caller and never from a
        // plugin's default.
        self.call.exchange(sending, wanted).await
    }

    /// Resolves a health check's endpoint and drops the addresses that are not granted. The result is dialled
    /// without a second lookup, which prevents DNS rebinding.
    async fn within_grants(
        &mut self,
        destination: Destination,
        ends: Option<Instant>,
    ) -> Result<Destination, FetchError> {
        let Peer::Name(host, port) = &destination.host else { return Ok(destination) };
        let (host, port) = (host.clone(), *port);
        let (name, found) = match host.parse::<IpAddr>() {
            Ok(address) => (None, vec![address]),
            Err(_) => {
                let server = self.reaching.name_server;
                let asked = host.clone();
                let found = self.call.outside(ends, async move { addresses(server, &asked).await }).await??;
                (Some(host), found)
            }
        };
        let judge = |address: &IpAddr| self.reaching.beyond.allows(name.as_deref(), *address, port);
        let granted: Vec<SocketAddr> = found
            .iter()
            .filter(|address| judge(address).is_ok())
            .map(|address| SocketAddr::new(*address, port))
            .collect();
        let refused = found.iter().find_map(|address| Some((*address, judge(address).err()?)));
        match (granted.is_empty(), refused) {
            (false, _) => Ok(Destination { host: Peer::Addresses(granted), ..destination }),
            (true, Some((address, lacking))) => {
                self.refuse_place(lacking, name.as_deref(), SocketAddr::new(address, port));
                Err(FetchError::Denied)
            }
            (true, None) => Err(FetchError::Unreachable),
        }
    }
}

/// Redacts the secrets that were sent from the response.
fn strike(unsealed: &Unsealed, response: &mut Response, most: usize) {
    for (name, value) in &mut response.headers {
        (*name, *value) = (unsealed.strike_text(name), unsealed.strike_text(value));
    }
    response.body = unsealed.strike(&response.body);
    response.cut |= response.body.len() > most;
    response.body.truncate(most);
}

#[cfg(test)]
mod tests;
