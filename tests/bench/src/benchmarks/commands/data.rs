//! Generates a company from a seed: its providers, users, configurations and servers.

use crate::check_target::{self, ADDRESSES, Listener, Protocol};
use crate::http1::fetch;
use crate::load::{self, Load};
use crate::metrics::Metrics;
use crate::process::Server;
use crate::requests::{encode, lasting_metadata, request};
use crate::wait::eventually;
use anyhow::Context;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::path::Path;
use tokio::task::JoinSet;

pub(super) const ADMINISTRATOR: &str = "nacos";
pub(super) const PASSWORD: &str = "only-for-the-benchmark";
const SERVICES_PER_PROVIDER: usize = 10;
const GROUPS: usize = 20;
const FEW_RULES: usize = 5;
/// One of this many providers fails in an outage.
const FAILING_SHARE: usize = 5;
/// Makes an instance unhealthy after a second without heartbeats, and keeps it listed.
const SHORT_LIVED_METADATA: &str = r#"{"version":"2.0","zone":"az-1","preserved.heart.beat.interval":"500",
    "preserved.heart.beat.timeout":"1000","preserved.ip.delete.timeout":"7200000"}"#;

/// A company of `services` services, and twice as many configurations.
#[derive(Clone, Copy)]
pub(super) struct Company {
    pub(super) seed: u64,
    pub(super) services: usize,
}

/// What the rows need to know of a company.
pub(super) struct Started {
    /// By user.
    pub(super) tokens: BTreeMap<&'static str, String>,
    pub(super) providers: Vec<SocketAddr>,
    pub(super) targets: Vec<Listener>,
}

pub(super) fn with_token(method: &str, path: &str, token: &str) -> Bytes {
    let separator = if path.contains('?') { '&' } else { '?' };
    request(method, &format!("/nacos{path}{separator}accessToken={token}"))
}

async fn log_in(node: &Server, user: &str) -> anyhow::Result<String> {
    let login = request("POST", &format!("/nacos/v1/auth/login?username={user}&password={PASSWORD}"));
    let response: serde_json::Value = serde_json::from_slice(&fetch(node.http, &login).await?)?;
    Ok(response["accessToken"].as_str().context("a login has returned no token")?.to_owned())
}

async fn post_all(node: &Server, token: &str, paths: &[String]) -> anyhow::Result<()> {
    let requests = paths.iter().map(|path| with_token("POST", path, token)).collect();
    Load::new(node, load::Protocol::Http, 1 + paths.len() / 400, requests, "ok").send_all().await.map(drop)
}

impl Company {
    /// Returns a number below `limit`, which depends only on the seed and on `what`.
    fn draw(self, what: impl Hash, limit: usize) -> usize {
        let mut hasher = DefaultHasher::new();
        (self.seed, what).hash(&mut hasher);
        (hasher.finish() % limit as u64) as usize
    }

    /// Starts the providers in `tasks`, registers them, and creates the users.
    pub(super) async fn start(
        self,
        node: &Server,
        tasks: &mut JoinSet<anyhow::Result<()>>,
    ) -> anyhow::Result<Started> {
        let token = log_in(node, ADMINISTRATOR).await?;
        let mut targets = Vec::new();
        for _ in 0..(self.services / 2).div_ceil(ADDRESSES.into()) {
            targets.push(check_target::listen(Protocol::Http, tasks).await?);
        }
        let providers = targets.iter().flat_map(|target| check_target::addresses(target.address.port()));
        let providers: Vec<_> = providers.take(self.services / 2).collect();
        let metadata = |index| Some(lasting_metadata(&format!("1.{}", self.draw(("version", index), 4))));
        post_all(node, &token, &self.registrations(&providers, metadata)).await?;
        let mut tokens = BTreeMap::new();
        for (user, rules) in [("few", FEW_RULES), ("many", self.services / 10)] {
            post_all(node, &token, &[format!("/v1/auth/users?username={user}&password={PASSWORD}")]).await?;
            post_all(node, &token, &[format!("/v1/auth/roles?role={user}&username={user}")]).await?;
            post_all(node, &token, &self.grants(user, rules)).await?;
            tokens.insert(user, log_in(node, user).await?);
        }
        tokens.insert(ADMINISTRATOR, token);
        Ok(Started { tokens, providers, targets })
    }

    /// Sends one heartbeat for each provider. A node removes a client that is silent for three minutes,
    /// whatever the timeouts of its instances.
    pub(super) async fn renew(node: &Server, started: &Started) -> anyhow::Result<()> {
        let beats = started.providers.iter().map(|address| {
            let instance = format!("serviceName=large&ip={}&port={}", address.ip(), address.port());
            let path = format!("/v1/ns/instance/beat?namespaceId=prod&{instance}");
            with_token("PUT", &path, &started.tokens[ADMINISTRATOR])
        });
        Load::new(node, load::Protocol::Http, 8, beats.collect(), "10200").send_all().await.map(drop)
    }

    /// Lets a fifth of the providers miss their heartbeats, and waits until their instances are unhealthy.
    pub(super) async fn cause_outage(self, node: &Server, started: &Started) -> anyhow::Result<()> {
        let fails = |index| self.draw(("outage", index), FAILING_SHARE) == 0;
        let metadata = |index| fails(index).then(|| SHORT_LIVED_METADATA.to_owned());
        let paths = self.registrations(&started.providers, metadata);
        post_all(node, &started.tokens[ADMINISTRATOR], &paths).await?;
        eventually("the outage", async || {
            Ok(Metrics::scrape(node).await?.get("muster_unhealthy_instances")? >= paths.len() as f64)
        })
        .await
    }

    /// Each provider that has `metadata` registers ten services, and the service `large`. A fifth is outside
    /// `prod`.
    fn registrations(
        self,
        providers: &[SocketAddr],
        metadata: impl Fn(usize) -> Option<String>,
    ) -> Vec<String> {
        let mut paths = Vec::new();
        let applications = self.services / SERVICES_PER_PROVIDER;
        for (index, address) in providers.iter().enumerate() {
            let Some(metadata) = metadata(index).as_deref().map(encode) else { continue };
            let application =
                if index < applications { index } else { self.draw(("provider", index), applications) };
            let namespace = match self.draw(("namespace", application), 45) {
                team @ 0..9 if application > 0 => format!("team-{team}"),
                _ => "prod".into(),
            };
            let first = application * SERVICES_PER_PROVIDER;
            let own = (first..first + SERVICES_PER_PROVIDER)
                .map(|service| (&*namespace, format!("service-{service}")));
            let ip = address.ip();
            let port = address.port();
            paths.extend(own.chain([("prod", "large".into())]).map(|(namespace, service)| {
                format!("/v1/ns/instance?namespaceId={namespace}&serviceName={service}&ip={ip}&port={port}&metadata={metadata}")
            }));
        }
        paths
    }

    /// Both users may read the same objects: the further rules are for other applications' names.
    fn grants(self, user: &str, rules: usize) -> Vec<String> {
        let further = (2..rules).map(|rule| {
            let kind = if rule % 2 == 0 { "config/app" } else { "naming/service" };
            format!("prod:*:{kind}-{}-{rule}*", self.draw(("rule", rule), self.services))
        });
        let resources = further.chain(["prod:*:config/app-1*".into(), "prod:*:naming/service-1*".into()]);
        resources
            .map(|one| format!("/v1/auth/permissions?role={user}&resource={}&action=r", encode(&one)))
            .collect()
    }

    fn content(self, name: &str, version: usize, keys: usize) -> String {
        let mut text = format!("{name}-url: jdbc:mysql://db/{name}\ntimeout: {version}\n");
        for key in 0..keys {
            let value = self.draw(("value", name, key), usize::MAX);
            let _ = write!(text, "section-{key}:\n  name: value-{value:x}\n  size: {}\n", value % 1_000);
        }
        text
    }

    /// Writes the directories `configs` and `changed`, `large.yaml` and `services.toml`.
    pub(super) fn write_files(self, directory: &Path) -> anyhow::Result<()> {
        let write = |path: &str, text: &str| {
            let path = directory.join(path);
            std::fs::create_dir_all(path.parent().unwrap_or(directory))?;
            std::fs::write(path, text)
        };
        for index in 0..self.services * 2 {
            let name = format!("app-{index}");
            let keys = 20 + self.draw(("keys", index), 100);
            let path = format!("APP{}/{name}.yaml", index % GROUPS);
            write(&format!("configs/{path}"), &self.content(&name, 1, keys))?;
            write(&format!("changed/{path}"), &self.content(&name, 2, keys))?;
        }
        write("configs/APP0/large.yaml", &self.content("large", 1, self.services * 3 / 2))?;
        write("large.yaml", &self.content("large", 2, self.services * 3 / 2))?;
        let mut text = "namespace = 'prod'\n".to_owned();
        for server in 0..self.services / 10 {
            write!(text, "[[service]]\nname = 'server-{server}'\n[[service.check]]\ntype = 'NONE'\n")?;
            for host in 1..=3 + self.draw(("servers", server), 5) {
                writeln!(text, "[[service.instance]]\naddress = '127.1.0.{host}:{}'", 1 + server)?;
            }
        }
        Ok(write("services.toml", &text)?)
    }
}
