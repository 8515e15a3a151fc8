//! A migration with random changes on both sides, during restarts and outages. The link is the guide's, with its API key.
//!
//! The mock has the accounts of Nacos, and a second node behind it the rest. The oracle knows only what clients see,
//! who can log in, and what `muster migration status` names. `SEEDS=3,9` selects other seeds.

use super::DEADLINE;
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, cli, log_in, run_cli, start_with_auth, token_of};
use muster_tests::nacos::{MockNacos, NACOS_3, PASSWORD, PASSWORD_HASH};
use muster_tests::process::{Process, wait_for_line};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Reply, eventually};
use serde_json::{Value, json};

const GUIDE: &str = include_str!("../../../host/docs/operations/migrating-from-nacos.md");
/// This one has a drained provider that moves, a persistent instance that moves, and removals on both sides of a restart.
const SEEDS: &str = "1579";
/// The number of providers, of persistent instances and of users.
const COUNT: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Side {
    Nacos,
    Muster,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    LinkStops,
    Outage,
    Restart(Side),
}

/// The state of a persistent instance or a user.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Item {
    Absent,
    Copied,
    RemovedOnMuster,
    /// The instance has moved to Muster, or the user has lost its permission there.
    ChangedOnMuster,
}

#[derive(Default)]
struct Provider {
    connection: Option<(Side, Grpc)>,
    /// `None` once a drained provider has restarted: it may have kept the override.
    is_drained: Option<bool>,
}

struct World {
    random: u64,
    nacos: Node,
    mock: MockNacos,
    muster: Node,
    token: String,
    key: String,
    providers: [Provider; COUNT],
    instances: [Item; COUNT],
    users: [Item; COUNT],
    /// Whether a user's permission was ever revoked on Muster. Nothing in Nacos brings that back.
    is_revoked: [bool; COUNT],
    content: u64,
}

/// Returns the words that follow `start` in a command of the guide.
fn from_guide(start: &str) -> Vec<String> {
    let text = GUIDE.replace("\\\n", "").replace('\'', "");
    let line = text.split_once(start).and_then(|(_, rest)| rest.lines().next()).expect("a command");
    line.split_whitespace().map(str::to_owned).collect()
}

impl World {
    fn new(seed: u64) -> Self {
        let settings = || Config::new().text("naming", "restart-hold", "0s");
        let (nacos, mock, muster) =
            (Node::with(settings()), MockNacos::start(NACOS_3), start_with_auth(settings()));
        mock.forward_to(nacos.http());
        let mut arguments = vec!["access", "key", "add"];
        let words = from_guide("muster access key add");
        arguments.extend(words.iter().map(String::as_str));
        let output = run_cli(&muster, &arguments);
        let key = output.lines().find(|line| !line.contains(' ')).expect("a key").to_owned();
        let (token, providers) = (UserSession::admin(&muster).token, Default::default());
        let [instances, users] = [[Item::Absent; COUNT]; 2];
        let is_revoked = [false; COUNT];
        Self {
            random: seed,
            nacos,
            mock,
            muster,
            token,
            key,
            providers,
            instances,
            users,
            is_revoked,
            content: 0,
        }
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % limit
    }

    fn start_link(&self) -> Process {
        let mut words = from_guide("ExecStart=/usr/bin/muster");
        words[1] = self.mock.url();
        let server = words.iter().position(|word| word == "--server").expect("--server");
        words.drain(server..server + 2);
        let mut command = cli(&self.muster, &Vec::from_iter(words.iter().map(String::as_str)));
        command.args(["--interval", "100ms", "--refill-time", "1s"]);
        let link = Process::start(
            command.env("MUSTER_TOKEN", &self.key).env("MUSTER_SOURCE_PASSWORD", PASSWORD),
            None,
        );
        wait_for_line(&link.log, "caught up", DEADLINE);
        link
    }

    fn send(&self, side: Side, method: &str, target: &str) -> Reply {
        let node = if side == Side::Nacos { &self.nacos } else { &self.muster };
        UserSession { node, token: self.token.clone() }.send(method, &format!("/nacos{target}"))
    }

    fn provider_request(&self, client: &Grpc, kind: &str, index: usize) {
        let instance = json!({"ip": "127.0.0.1", "port": index + 1, "weight": index + 1, "healthy": true,
            "enabled": true, "ephemeral": true, "clusterName": "DEFAULT", "metadata": {}});
        let body = json!({"namespace": "public", "groupName": "DEFAULT_GROUP",
            "serviceName": "web", "type": kind, "instance": instance});
        client.call_with_token(&self.token, "InstanceRequest", &body.to_string()).ok("InstanceResponse");
    }

    /// Restarts a provider on `side`, or stops it.
    fn place(&mut self, index: usize, side: Option<Side>) {
        if let Some((_, client)) = self.providers[index].connection.take() {
            self.provider_request(&client, "deregisterInstance", index);
        }
        self.providers[index].is_drained.take_if(|is_drained| *is_drained);
        let Some(side) = side else { return };
        let node = if side == Side::Nacos { &self.nacos } else { &self.muster };
        let client = Grpc::connect(node.grpc()).set_up(SETUP);
        self.provider_request(&client, "registerInstance", index);
        self.providers[index].connection = Some((side, client));
    }

    fn side_of(&self, index: usize) -> Option<Side> {
        self.providers[index].connection.as_ref().map(|(side, _)| *side)
    }

    fn change_provider(&mut self, index: usize) {
        match (self.side_of(index), self.below(5)) {
            (Some(side), 0 | 1) => {
                let enabled = self.providers[index].is_drained != Some(false);
                let instance = format!("serviceName=web&ip=127.0.0.1&port={}", index + 1);
                self.send(
                    side,
                    "PUT",
                    &format!("/v3/admin/ns/instance/partial?{instance}&enabled={enabled}"),
                )
                .data();
                self.providers[index].is_drained = Some(!enabled);
            }
            (Some(_), 2) => self.place(index, None),
            (Some(Side::Nacos), _) | (None, 0) => self.place(index, Some(Side::Muster)),
            (Some(Side::Muster) | None, _) => self.place(index, Some(Side::Nacos)),
        }
    }

    fn next_state(&mut self, item: Item) -> Item {
        match (item, self.below(4)) {
            (Item::Absent, _) => Item::Copied,
            (Item::Copied, 0) => Item::RemovedOnMuster,
            (Item::Copied, 1) => Item::ChangedOnMuster,
            (_, 2) => Item::Absent,
            _ => item,
        }
    }

    fn change_instance(&mut self, index: usize) {
        let (before, after) = (self.instances[index], self.next_state(self.instances[index]));
        let requests: &[_] = match (before, after) {
            _ if before == after => &[],
            (_, Item::Copied) => &[(Side::Nacos, "POST")],
            (_, Item::ChangedOnMuster) => &[(Side::Nacos, "DELETE"), (Side::Muster, "POST")],
            (_, Item::RemovedOnMuster) | (Item::ChangedOnMuster, _) => &[(Side::Muster, "DELETE")],
            (_, Item::Absent) => &[(Side::Nacos, "DELETE")],
        };
        let target =
            format!("/v1/ns/instance?serviceName=db&ephemeral=false&ip=127.0.0.1&port={}", index + 1);
        for (side, method) in requests {
            self.send(*side, method, &target).ok();
        }
        self.instances[index] = after;
    }

    fn change_user(&mut self, index: usize) {
        let before = self.users[index];
        self.users[index] = self.next_state(before);
        if before == Item::Absent && self.is_revoked[index] {
            self.users[index] = Item::ChangedOnMuster;
        }
        let target = match (before, self.users[index]) {
            (Item::Copied, Item::RemovedOnMuster) => format!("/v1/auth/users?username=u{index}"),
            (Item::Copied, Item::ChangedOnMuster) => {
                format!("/v1/auth/permissions?role=r{index}&resource=:*:*&action=r")
            }
            _ => return,
        };
        self.send(Side::Muster, "DELETE", &target).has(200, "ok");
        self.is_revoked[index] |= self.users[index] == Item::ChangedOnMuster;
    }

    /// Gives Nacos its users. Like a real one, it keeps the roles and permissions of removed users.
    fn serve_accounts(&self, users: [Item; COUNT]) {
        let respond = |kind: &str, item: &dyn Fn(usize) -> Option<Value>| {
            let items: Vec<_> = (0..COUNT).filter_map(item).collect();
            let page = json!({"code": 0, "data": {"totalCount": items.len(), "pageItems": items}});
            self.mock.respond(&format!("/v3/auth/{kind}/list"), 200, &page.to_string());
        };
        let user = |index| json!({"username": format!("u{index}"), "password": PASSWORD_HASH});
        respond("user", &|index| (users[index] != Item::Absent).then(|| user(index)));
        respond("role", &|index| Some(json!({"username": format!("u{index}"), "role": format!("r{index}")})));
        respond("permission", &|index| {
            Some(json!({"role": format!("r{index}"), "resource": ":*:*", "action": "r"}))
        });
    }

    fn publish(&mut self, side: Side) {
        self.content += 1;
        self.send(side, "POST", &format!("/v1/cs/configs?group=G&dataId=a&content={}", self.content))
            .is(200, "true");
    }

    fn change_everything(&mut self) {
        for index in 0..COUNT {
            self.change_provider(index);
            self.change_instance(index);
            self.change_user(index);
        }
        self.serve_accounts(self.users);
        self.publish(Side::Nacos);
    }

    fn restart(&mut self, side: Side) {
        let node = if side == Side::Nacos { &mut self.nacos } else { &mut self.muster };
        node.kill();
        node.start_again();
        for index in 0..COUNT {
            if self.providers[index].connection.take_if(|(at, _)| *at == side).is_some() {
                self.place(index, Some(side));
            }
        }
    }

    /// Returns the port and weight of each instance that a consumer gets.
    fn listed(&self, side: Side, service: &str) -> Vec<(u64, String)> {
        let list = self.send(side, "GET", &format!("/v1/ns/instance/list?serviceName={service}")).json();
        let hosts = list["hosts"].as_array().into_iter().flatten();
        hosts.map(|host| (host["port"].as_u64().expect("a port"), host["weight"].to_string())).collect()
    }

    fn check(&self) -> Result<(), String> {
        let status = run_cli(&self.muster, &["migration", "status"]);
        let seeds = (0..COUNT).filter(|index| self.side_of(*index) == Some(Side::Nacos)).count();
        ensure(status.contains(&format!("Providers in Nacos: {seeds}")), || {
            format!("{seeds} seeds: {status}")
        })?;
        let [there, here] = [Side::Nacos, Side::Muster].map(|side| self.listed(side, "web"));
        ensure(there == here, || format!("providers in Nacos: {there:?}; on Muster: {here:?}"))?;
        let persistent = self.listed(Side::Muster, "db");
        for (index, port) in (0..COUNT).zip(1..) {
            let count = |all: &[(u64, String)]| all.iter().filter(|(listed, _)| *listed == port).count();
            let is_hidden =
                if self.side_of(index).is_some() { self.providers[index].is_drained } else { Some(true) };
            ensure(is_hidden.is_none_or(|is_hidden| count(&here) == usize::from(!is_hidden)), || {
                format!("provider {port}: {here:?}")
            })?;

            let (instance, user) = (self.instances[index], self.users[index]);
            let exists = |item| matches!(item, Item::Copied | Item::ChangedOnMuster);
            let differs = |item| matches!(item, Item::RemovedOnMuster | Item::ChangedOnMuster);
            let is_named = status.contains(&format!(":{port} of public/DEFAULT_GROUP/db"));
            let is_right =
                count(&persistent) == usize::from(exists(instance)) && is_named == differs(instance);
            ensure(is_right, || format!("instance {port} is {instance:?}: {persistent:?}\n{status}"))?;
            let is_named =
                status.contains(&format!("user u{index}")) || status.contains(&format!("of r{index}"));
            let is_listed = self
                .send(Side::Muster, "GET", "/v3/auth/user/list?pageNo=1&pageSize=9")
                .body
                .contains(&format!("u{index}"));
            ensure(is_listed == exists(user) && is_named == differs(user), || {
                format!("user {index} is {user:?}: {status}")
            })?;
            // Failed logins would be throttled.
            if is_listed {
                let token = token_of(&log_in(&self.muster, &format!("u{index}"), PASSWORD));
                let read = UserSession { node: &self.muster, token }
                    .send("GET", "/nacos/v1/cs/configs?group=G&dataId=a");
                ensure((read.status == 200) == (user == Item::Copied), || {
                    format!("user {index} is {user:?}: {}", read.body)
                })?;
            }
        }
        let contents = [Side::Nacos, Side::Muster]
            .map(|side| self.send(side, "GET", "/v1/cs/configs?group=G&dataId=a").body);
        ensure(contents.iter().all(|content| *content == self.content.to_string()), || {
            format!("{contents:?}")
        })
    }

    fn converge(&self, link: &Process, step: &str) {
        eventually(DEADLINE, || {
            self.check().map_err(|error| format!("{step}: {error}\n{}", link.log.text()))
        });
    }

    /// Gives both sides a user `u0` of their own, and removes Muster's. Nacos's must not take its place.
    fn remove_namesake(&self) {
        let wait_for = |text: &str| {
            eventually(DEADLINE, || {
                let status = run_cli(&self.muster, &["migration", "status"]);
                ensure(status.contains(text), || status)
            });
        };
        self.send(Side::Muster, "POST", "/v1/auth/users?username=u0&password=Marked-Secret-other")
            .has(200, "ok");
        let mut users = self.users;
        users[0] = Item::Copied;
        self.serve_accounts(users);
        wait_for("user u0 is not copied");
        self.send(Side::Muster, "DELETE", "/v1/auth/users?username=u0").has(200, "ok");
        wait_for("user u0 is in Nacos, but was removed on Muster");
        self.serve_accounts(self.users);
    }

    /// Asserts that a command prints `text` and exits with `code`.
    fn expect(&self, arguments: &[&str], code: i32, text: &str) {
        let mut command = cli(&self.muster, arguments);
        let (status, output) =
            Process::start(command.env("MUSTER_SOURCE_PASSWORD", PASSWORD), None).finish(DEADLINE);
        assert!(status.code() == Some(code) && output.contains(text), "{arguments:?}: {status} {output}");
    }
}

fn run(seed: u64) {
    let mut world = World::new(seed);
    world.providers.iter_mut().for_each(|provider| provider.is_drained = Some(false));
    world.change_everything();
    let mut link = world.start_link();
    world.converge(&link, &format!("seed {seed}, start"));
    let mut faults = [Fault::Outage, Fault::Restart(Side::Nacos), Fault::Restart(Side::Muster)];
    faults.rotate_left(usize::try_from(world.below(3)).expect("small"));
    for fault in [faults[0], Fault::LinkStops, faults[1], faults[2]] {
        match fault {
            Fault::LinkStops => {
                link.terminate();
                link.wait(DEADLINE);
                world.change_everything();
                link = world.start_link();
            }
            Fault::Outage => {
                world.mock.set_down(true);
                world.change_everything();
                eventually(DEADLINE, || ensure(link.log.text().contains("HTTP 503"), || link.log.text()));
                world.mock.set_down(false);
            }
            Fault::Restart(side) => {
                world.change_everything();
                world.restart(side);
            }
        }
        world.converge(&link, &format!("seed {seed}, {fault:?}"));
    }

    world.place(0, Some(Side::Nacos));
    world.users[0] = Item::Absent;
    world.serve_accounts(world.users);
    world.converge(&link, &format!("seed {seed}, before the switch"));
    world.remove_namesake();
    world.converge(&link, &format!("seed {seed}, after the namesake"));
    world.expect(&["import", &world.mock.url(), "--source-user", "nacos", "--clients"], 0, "127.0.0.1:1 ");
    world.expect(&["migration", "end"], 1, "providers in Nacos: ");
    world.expect(&["migration", "switch", "muster"], 0, "writable in Muster");
    let mut users = world.users;
    users[0] = Item::Copied;
    world.serve_accounts(users);
    eventually(DEADLINE, || {
        ensure(link.log.text().contains("user u0 differs: accounts do not follow"), || link.log.text())
    });
    assert_ne!(log_in(&world.muster, "u0", PASSWORD).status, 200);

    world.expect(&["access", "role", "grant", "ROLE_ADMIN", "migration/*", "rw"], 1, "only an API key");
    let reader = run_cli(&world.muster, &["access", "key", "add", "reader", "--allow", "migration/*=r"]);
    let reader = reader.lines().find(|line| !line.contains(' ')).expect("a key");
    let bases =
        |key| world.muster.get(format!("/nacos/v3/admin/muster/migration/items?accessToken={key}")).status;
    assert_eq!([bases(reader), bases(&world.key)], [403, 200]);
    run_cli(&world.muster, &["access", "key", "remove", "link"]);
    assert_eq!(link.wait(DEADLINE).code(), Some(1), "{}", link.log.text());
}

#[test]
#[allow(clippy::disallowed_methods, reason = "selects the seeds")]
fn clients_of_both_sides_see_the_same_or_the_status_names_the_difference() {
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| SEEDS.to_owned());
    seeds.split(',').for_each(|seed| run(seed.parse().expect("SEEDS has numbers, separated by commas")));
}
