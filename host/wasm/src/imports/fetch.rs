//! `fetch`: one HTTP/1.1 exchange, without redirects. A health check talks to its target, and to those URLs in the
//! settings its manifest names whose addresses are granted; a lookup talks to the URLs that its manifest names.
//! Headers may refer to secrets that the guest is not told.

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

/// Of an exchange without wishes.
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
    /// In traces all are `fetch.send`, with `tls` when it was wished.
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

/// A request that is ready to be sent.
struct Sending {
    destination: Destination,
    request: Outgoing,
    /// when the guest has had enough; none when it waits until its call ends
    ends: Option<Instant>,
}

impl CallState {
    /// One exchange with the target of the running check.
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
        // the end of the call is its time limit
        let ends = limit.filter(|limit| *limit < self.remaining()).map(|limit| Instant::now() + limit);
        let request = prepare(&destination, request)?;
        Ok(Sending { destination, request, ends })
    }

    async fn exchange(&mut self, sending: Sending, wanted: Wanted) -> Answer {
        let Sending { destination, request, ends } = sending;
        let most = destination.most;
        // nothing can be read in a status
        let unsealed = self.unsealed.as_deref().filter(|_| wanted == Wanted::All);
        // a secret that the bound cuts through is found as well
        let longest = unsealed.map_or(0, Unsealed::longest);
        let read = (wanted == Wanted::All).then_some(most + longest);
        let mut answer = match (destination.tls, destination.host) {
            // what most checks do, hundreds of times a second: without a task of its own. Boxed, here and below: it
            // would otherwise be copied with every exchange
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

    /// Waits for something in a task of its own: TLS and DNS want more stack than a guest's fiber has (trap 9).
    async fn outside<T: Send + 'static>(
        &mut self,
        ends: Option<Instant>,
        what: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, FetchError> {
        #[allow(clippy::disallowed_methods, reason = "ends with the guest's call, which has a deadline")]
        let task = AbortOnDrop(tokio::spawn(what));
        let answer = self.wait(within(ends, task.finish())).await?;
        answer.ok_or_else(|| FetchError::Other("broken off".into()))
    }

    /// Where the request goes, as far as the manifest says.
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
                    // who wishes TLS never gets less
                    (None, Some(_)) => Err(wrong_url("must begin with https://").into()),
                }
            }
            // it may, but there is none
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

    /// Puts secrets into the headers that refer to them.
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
    /// The exchange itself. A check's first one is kept as its opening.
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
        // else the target itself; or a lookup's endpoint, which is the caller's word and never a plugin's default
        self.call.exchange(sending, wanted).await
    }

    /// The addresses that the endpoint of a health check stands for now, without those that are not granted. They are
    /// what is dialled: the name is not looked up again.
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

/// Takes the secrets that were sent out of what came back.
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
