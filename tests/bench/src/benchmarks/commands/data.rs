//! Generates a company from a seed: its providers, users, configurations and servers.

use crate::check_target::{self, ADDRESSES, Listener, Protocol};
use crate::http1::fetch;
use crate::load::{self, Load};
use crate::process::Server;
use crate::requests::{encode, lasting_metadata, request};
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
    /// The address of the first provider.
    pub(super) instance: SocketAddr,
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
        let send = async |paths: Vec<String>, expected| {
            let requests = paths.iter().map(|path| with_token("POST", path, &token)).collect();
            Load::new(node, load::Protocol::Http, 1 + paths.len() / 400, requests, expected).send_all().await
        };
        send(self.registrations(&providers), "ok").await?;
        let mut tokens = BTreeMap::new();
        for (user, rules) in [("few", FEW_RULES), ("many", self.services / 10)] {
            send(vec![format!("/v1/auth/users?username={user}&password={PASSWORD}")], "ok").await?;
            send(self.grants(user, rules), "ok").await?;
            tokens.insert(user, log_in(node, user).await?);
        }
        tokens.insert(ADMINISTRATOR, token);
        Ok(Started { tokens, instance: providers[0], targets })
    }

    /// Each provider registers ten services, and the service `large`. A fifth is outside `prod`.
    fn registrations(self, providers: &[SocketAddr]) -> Vec<String> {
        let mut paths = Vec::new();
        let applications = self.services / SERVICES_PER_PROVIDER;
        for (index, address) in providers.iter().enumerate() {
            let application =
                if index < applications { index } else { self.draw(("provider", index), applications) };
            let namespace = match self.draw(("namespace", application), 45) {
                team @ 0..9 if application > 0 => format!("team-{team}"),
                _ => "prod".into(),
            };
            let first = application * SERVICES_PER_PROVIDER;
            let own = (first..first + SERVICES_PER_PROVIDER)
                .map(|service| (&*namespace, format!("service-{service}")));
            let metadata = encode(&lasting_metadata(&format!("1.{}", self.draw(("version", index), 4))));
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
        let grants = resources
            .map(|one| format!("/v1/auth/permissions?role={user}&resource={}&action=r", encode(&one)));
        [format!("/v1/auth/roles?role={user}&username={user}")].into_iter().chain(grants).collect()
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
