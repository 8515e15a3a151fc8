//! A mock Nacos that serves recorded responses, as the source of an import.
//!
//! The responses in `tests/transcripts/*-source.jsonl` were recorded at different times. The routes here
//! combine them into one installation. The test fails if the mock gets a write, or a request without a route.
//! For a migration, a node can keep the mock's services and configurations instead.

use crate::{Http, Request};
use serde_json::Value;
use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The password of every user, including the administrator `nacos`.
pub const PASSWORD: &str = "orchard-lantern-41";
/// The hash of [`PASSWORD`]. Replaces the placeholder in the recordings.
pub const PASSWORD_HASH: &str = "$2a$04$MusterMockNacosSalt01udVfMCDVkAJmzqHWIpx84W.DbHzdrkK.";

/// The ids and bodies of responses that the recordings lack.
const UNRECORDED: [(&str, &str); 3] = [
    ("no-connections", "{}"),
    ("empty-page", r#"{"totalCount":0,"pageNumber":1,"pagesAvailable":0,"pageItems":[]}"#),
    ("switches", r#"{"healthCheckEnabled":true}"#),
];

/// A path, the query parameters that it requires, and the id of its response. The first match counts.
type Route = (&'static str, &'static str, &'static str);

/// `shop.yaml` with a beta release, and the persistent service `billing`. The service `orders`, a history
/// entry and the only configuration of the namespace `dev` are listed, but deleted before they are fetched.
const ROUTES_2: &[Route] = &[
    ("/v1/console/namespaces", "", "user.namespace.list"),
    ("/v1/auth/users", "search=accurate&pageNo=1", "user.list"),
    ("/v1/auth/roles", "search=accurate&pageNo=1", "role.list"),
    ("/v1/auth/permissions", "search=accurate&pageNo=1", "permission.list"),
    ("/v1/cs/configs", "search=accurate&dataId=&group=&tenant=&pageNo=1", "v1.config.search.accurate"),
    ("/v1/cs/configs", "search=accurate&dataId=&group=&tenant=dev&pageNo=1", "v1.config.search.tenant"),
    ("/v1/cs/configs", "search=accurate&dataId=&group=&tenant=public&pageNo=1", "empty-page"),
    ("/v1/cs/configs", "search=blur&dataId=&group=&tenant=*&pageNo=1", "v1.config.search.accurate"),
    ("/v1/ns/operator/switches", "", "switches"),
    ("/v2/core/loader/current", "", "no-connections"),
    ("/v1/cs/configs", "show=all&dataId=shop.yaml&group=DEFAULT_GROUP&tenant=", "v1.config.show-all"),
    ("/v1/cs/configs", "show=all", "v1.config.show-all.missing"),
    ("/v1/cs/configs", "beta=true&dataId=shop.yaml&group=DEFAULT_GROUP&tenant=", "v1.config.beta.query"),
    ("/v1/cs/configs", "beta=true", "v1.config.beta.query.none"),
    ("/v1/cs/history", "search=accurate&dataId=shop.yaml&group=DEFAULT_GROUP&pageNo=1", "v1.history.list"),
    ("/v1/cs/history", "nid=12&dataId=shop.yaml&group=DEFAULT_GROUP&tenant=", "v1.history.detail"),
    ("/v1/cs/history", "dataId=shop.yaml", "v1.history.detail.unknown"),
    ("/v1/ns/service/names", "", "v1.service.names"),
    ("/v1/ns/catalog/services", "withInstances=false&pageNo=1", "v1.catalog.services"),
    // Not a list of instances, so --follow reads each service.
    ("/v1/ns/catalog/services", "withInstances=true", "empty-page"),
    (
        "/v1/ns/catalog/service",
        "namespaceId=public&serviceName=DEFAULT_GROUP%40%40billing",
        "v1.catalog.service",
    ),
    ("/v1/ns/catalog/service", "", "v1.catalog.service.unknown"),
    ("/v1/ns/catalog/instances", "clusterName=DEFAULT&pageNo=1", "v1.catalog.instances"),
];

/// `shop.yaml` with a beta release, the empty persistent service `stock`, and the ephemeral service `orders`.
const ROUTES_3: &[Route] = &[
    ("/v3/admin/core/namespace/list", "", "v3.admin.namespace.list"),
    ("/v3/admin/ns/ops/switches", "", "switches"),
    ("/v3/admin/core/loader/current", "", "no-connections"),
    ("/v3/auth/user/list", "pageNo=1", "user.list"),
    ("/v3/auth/role/list", "pageNo=1", "role.list"),
    ("/v3/auth/permission/list", "pageNo=1", "permission.list"),
    ("/v3/admin/cs/config/list", "dataId=&groupName=&namespaceId=public&pageNo=1", "v3.admin.config.list"),
    ("/v3/admin/cs/config", "dataId=shop.yaml&groupName=DEFAULT_GROUP", "v3.admin.config.get"),
    ("/v3/admin/cs/config", "", "v3.admin.config.get.missing"),
    ("/v3/admin/cs/config/beta", "dataId=shop.yaml&groupName=DEFAULT_GROUP", "v3.admin.config.beta.get"),
    (
        "/v3/admin/cs/history/list",
        "dataId=shop.yaml&groupName=DEFAULT_GROUP&pageNo=1",
        "v3.admin.history.list",
    ),
    ("/v3/admin/cs/history", "nid=2", "v3.admin.history.previous"),
    ("/v3/admin/cs/history", "dataId=shop.yaml", "v3.admin.history"),
    ("/v3/admin/ns/service/list", "namespaceId=public&pageNo=1", "v3.admin.service.list"),
    ("/v3/admin/ns/service", "serviceName=stock", "v3.admin.service.detail"),
    ("/v3/admin/ns/service", "serviceName=orders", "v3.admin.service.detail.instances"),
    ("/v3/admin/ns/instance/list", "serviceName=orders&clusterName=DEFAULT", "v3.admin.instance.list"),
    ("/v3/admin/ns/instance/list", "", "v3.admin.instance.list.unknown"),
];

/// The recorded responses of one version, and the ids of those that need no token.
pub struct Recording {
    lines: &'static str,
    routes: &'static [Route],
    state: (&'static str, &'static str),
    login: &'static str,
    wrong_password: &'static str,
    denied: &'static str,
}

/// Nacos 2.5.1.
pub const NACOS_2: Recording = Recording {
    lines: include_str!("../transcripts/2.5.1-source.jsonl"),
    routes: ROUTES_2,
    state: ("/v1/console/server/state", "state.after-admin"),
    login: "login",
    wrong_password: "login.wrong-password",
    denied: "user.users.list",
};

/// Nacos 3.1.
pub const NACOS_3: Recording = Recording {
    lines: include_str!("../transcripts/3.1.0-source.jsonl"),
    routes: ROUTES_3,
    state: ("/v3/admin/core/state", "state.before-admin"),
    login: "login.v1.users",
    wrong_password: "login.wrong-password",
    denied: "admin.config.get.bad-token",
};

struct State {
    recording: Recording,
    responses: HashMap<String, (u16, String)>,
    /// By path, and the query parameters that they require.
    overrides: HashMap<(String, String), (u16, String)>,
    /// The path at which writes succeed, without any effect.
    writable: Option<String>,
    /// The node that gets the requests without a replaced response.
    backend: Option<Http>,
    /// The status of all responses, during an outage.
    failure: Option<u16>,
    logins: usize,
    /// The path whose next request finds the token expired.
    expires_at: Option<String>,
    is_expired: bool,
    requests: Vec<String>,
    violations: Vec<String>,
}

/// A mock Nacos with authentication, on the loopback address.
pub struct MockNacos {
    address: SocketAddr,
    state: Option<Arc<Mutex<State>>>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MockNacos {
    /// Starts listening.
    pub fn start(recording: Recording) -> Self {
        let response = |line: &str| {
            let line: Value = serde_json::from_str(line).expect("JSON");
            let text =
                |name: &str| line[name].as_str().expect("a string").replace("$2a$10$HASH", PASSWORD_HASH);
            let status = line["status"].as_u64().and_then(|status| status.try_into().ok()).expect("a status");
            (text("id"), (status, text("body")))
        };
        let unrecorded = UNRECORDED.map(|(id, body)| (id.to_owned(), (200, body.to_owned())));
        let state = Arc::new(Mutex::new(State {
            responses: recording.lines.lines().map(response).chain(unrecorded).collect(),
            recording,
            overrides: HashMap::new(),
            writable: None,
            backend: None,
            failure: None,
            logins: 0,
            expires_at: None,
            is_expired: false,
            requests: Vec::new(),
            violations: Vec::new(),
        }));
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address");
        let weak = Arc::downgrade(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().take_while(|_| weak.strong_count() > 0) {
                let weak = weak.clone();
                std::thread::spawn(move || serve(&stream, &weak));
            }
        });
        Self { address, state: Some(state) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(self.state.as_ref().expect("running"))
    }

    /// Returns its port.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Returns `http://IP:PORT`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Replaces the responses for `target`: a path without `/nacos`, and optionally the query parameters that a
    /// request must have. The target with the longest query counts.
    pub fn respond(&self, target: &str, status: u16, body: &str) {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        self.state().overrides.insert((path.to_owned(), query.to_owned()), (status, body.to_owned()));
    }

    /// Undoes [`Self::respond`].
    pub fn restore(&self, target: &str) {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        self.state().overrides.remove(&(path.to_owned(), query.to_owned()));
    }

    /// Lets writes at `path` succeed without any effect. They count as requests `METHOD TARGET BODY`.
    pub fn accept_writes(&self, path: &str) {
        self.state().writable = Some(path.to_owned());
    }

    /// Lets `backend` keep the services and configurations. Like Nacos 3.2, the mock then has no v1 API.
    pub fn forward_to(&self, backend: Http) {
        self.state().backend = Some(backend);
    }

    /// Begins or ends an outage.
    pub fn set_down(&self, is_down: bool) {
        self.state().failure = is_down.then_some(503);
    }

    /// Answers every request with `status` from now on.
    pub fn fail_with(&self, status: u16) {
        self.state().failure = Some(status);
    }

    /// Lets the token expire just before the next request for `path`.
    pub fn expire_token_at(&self, path: &str) {
        self.state().expires_at = Some(path.to_owned());
    }

    /// Returns the number of requests whose path and query contain `text`.
    pub fn requests(&self, text: &str) -> usize {
        self.state().requests.iter().filter(|target| target.contains(text)).count()
    }

    /// Returns the number of successful logins.
    pub fn logins(&self) -> usize {
        self.state().logins
    }
}

impl Drop for MockNacos {
    fn drop(&mut self) {
        let violations = std::mem::take(&mut self.state().violations);
        self.state = None;
        // Wakes the listener, which then stops.
        let _ = TcpStream::connect(self.address);
        assert!(violations.is_empty() || std::thread::panicking(), "unexpected requests: {violations:?}");
    }
}

impl State {
    fn handle(&mut self, method: &str, target: &str, authorization: &str, body: &str) -> (u16, String) {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let recording = &self.recording;
        if let Some(status) = self.failure {
            return (status, String::new());
        }
        let path = match path.strip_prefix("/nacos") {
            Some(path) => path,
            // A probe for the context path. A client gets this far if an outage ends between two probes.
            None if path.ends_with("/state") => return (404, String::new()),
            None => "",
        };
        if (method, path) == ("POST", "/v1/auth/users/login") {
            if body != format!("username=nacos&password={PASSWORD}") {
                return self.responses[recording.wrong_password].clone();
            }
            (self.logins, self.is_expired) = (self.logins + 1, false);
            return self.responses[recording.login].clone();
        }
        self.is_expired |= self.expires_at.take_if(|expires_at| expires_at == path).is_some();
        let login: Value = serde_json::from_str(&self.responses[recording.login].1).expect("JSON");
        let is_valid =
            !self.is_expired && authorization.strip_prefix("Bearer ") == login["accessToken"].as_str();
        if method != "GET" && is_valid && self.writable.as_deref() == Some(path) {
            self.requests.push(format!("{method} {target} {body}"));
            return (200, "true".into());
        }
        let has = |pair: &str| pair.is_empty() || query.split('&').any(|given| given == pair);
        let route = recording.routes.iter().find(|route| route.0 == path && route.1.split('&').all(has));
        let replaced =
            self.overrides.iter().filter(|(target, _)| target.0 == path && target.1.split('&').all(has));
        let replaced =
            replaced.max_by_key(|(target, _)| target.1.len()).map(|(_, response)| response.clone());
        self.requests.push(target.to_owned());
        if let Some(response) =
            replaced.filter(|_| method == "GET" && (is_valid || path == recording.state.0))
        {
            return response;
        }
        let id = match (method, route) {
            ("GET", _) if path == recording.state.0 => recording.state.1,
            // Probes for another version of Nacos, and for Muster.
            ("GET", None) if path.ends_with("/state") || path.contains("/muster/") => {
                return (404, String::new());
            }
            _ if self.backend.is_some() => {
                if path.starts_with("/v1/") {
                    return (410, String::new());
                }
                let reply = self
                    .backend
                    .and_then(|backend| backend.try_send(&Request::new(method, target).form(body)).ok());
                return reply.map_or((503, String::new()), |reply| (reply.status, reply.body));
            }
            // The plan's test of whether Nacos takes exported instances.
            ("PUT", _) if path == "/v1/ns/instance/beat" => return (200, r#"{"code":20404}"#.into()),
            ("GET", Some(_)) if !is_valid => recording.denied,
            ("GET", Some((.., id))) => id,
            _ => {
                self.violations.push(format!("{method} {target}"));
                return (501, String::new());
            }
        };
        self.responses[id].clone()
    }
}

fn serve(mut stream: &TcpStream, state: &Weak<Mutex<State>>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let head: Vec<String> =
            reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let mut words = head.first().map_or("", String::as_str).split(' ');
        let (Some(method), Some(target), Some(state)) = (words.next(), words.next(), state.upgrade()) else {
            return Ok(());
        };
        let header = |name: &str| {
            let mut headers = head.iter().filter_map(|line| line.split_once(": "));
            headers.find(|(key, _)| key.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value)
        };
        let mut body = String::new();
        reader.by_ref().take(header("content-length").parse().unwrap_or(0)).read_to_string(&mut body)?;
        let (status, body) = lock(&state).handle(method, target, header("authorization"), &body);
        stream.write_all(
            format!("HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes(),
        )?;
    }
}
