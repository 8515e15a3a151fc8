//! Login throttling, revoked sessions, and enabling authentication.

use crate::common::{LONG_LIVED, instance_body, secs, service_body};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, admin_password, bootstrap_admin, log_in, start_with_auth, token_of};
use muster_tests::nacos::{PASSWORD, PASSWORD_HASH};
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::secrets::MARKER;
use muster_tests::udp::{self, hosts};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Reply, Request, encode, eventually, name};
use serde_json::{Value, json};
use std::io::Write;
use std::process::Command;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const CONFIG: &str = "/nacos/v1/cs/configs?dataId=a&group=G";

/// Logs in through a proxy on this machine, for a client at `address`.
fn log_in_from(node: &Node, address: &str, user: &str, password: &str) -> Reply {
    let form = format!("username={user}&password={}", encode(password));
    node.send(&Request::new("POST", "/nacos/v1/auth/login").header("X-Forwarded-For", address).form(form))
}

#[test]
fn login_throttling_applies_to_cached_passwords() {
    let node = start_with_auth(Config::new());
    let (neighbour, guesser) = ("127.1.0.1", "127.1.0.2");
    let log_in_correctly = |address| log_in_from(&node, address, "nacos", &admin_password()).status;
    assert_eq!(log_in_correctly(neighbour), 200);
    // Too long to be hashed, so that these are rejected faster than the budget refills.
    let mut guesses = (0..).map(|number| format!("{number:0100}"));
    let mut guess = |address| log_in_from(&node, address, "nacos", &guesses.next().unwrap()).status;
    let mut responses = Vec::new();
    for address in [guesser, neighbour] {
        assert!((0..100).any(|_| guess(address) == 429));
        let in_request =
            Request::new("GET", format!("{CONFIG}&username=nacos&password={}", admin_password()));
        let statuses =
            [log_in_correctly(address), node.send(&in_request.header("X-Forwarded-For", address)).status];
        responses.push((statuses, guess(address)));
    }
    // The budget allows another guess every 3 s. If that happened meanwhile, the wrong password was verified too.
    assert!(matches!(responses[0], ([429, 429], _) | (_, 403)), "{responses:?}");
    assert_eq!(
        responses[1].0,
        [200, 404],
        "an address that already logged in with this password is not throttled"
    );
}

#[test]
fn a_guesser_does_not_keep_others_from_logging_in() {
    let node = start_with_auth(Config::new());
    let mut guesses = (0..).map(|number| format!("{number:0100}"));
    let mut exhaust = |address: &str, user| {
        assert!((0..200).any(|_| log_in_from(&node, address, user, &guesses.next().unwrap()).status == 429));
    };
    exhaust("127.3.0.1", "nobody");
    assert_eq!(log_in_from(&node, "127.3.0.1", "nacos", &admin_password()).status, 200);
    (2..6).for_each(|host| exhaust(&format!("127.3.0.{host}"), "nacos"));
    assert_eq!(log_in_from(&node, "127.3.0.9", "nacos", &admin_password()).status, 200);
}

#[test]
fn clients_with_an_outdated_password_do_not_throttle_their_neighbours() {
    let node = start_with_auth(Config::new());
    for _ in 0..100 {
        assert_eq!(log_in(&node, "nacos", "outdated").status, 403);
    }
    assert_eq!(log_in(&node, "nacos", &admin_password()).status, 200);
}

#[test]
fn failed_logins_are_audited_in_aggregate_and_long_names_are_not_kept() {
    let node = start_with_auth(Config::new());
    let (admin, long) = (UserSession::admin(&node), "n".repeat(1 << 20));
    let before = node.resident_bytes();
    for number in 0..64 {
        // A password that is too long is rejected without being hashed.
        let reply =
            log_in_from(&node, &format!("127.2.0.{number}"), &format!("{number}{long}"), &"p".repeat(99));
        assert_eq!(reply.status, 403);
    }
    let growth = node.resident_bytes().saturating_sub(before);
    assert!(growth < 48 << 20, "{growth} bytes more");
    let summary = format!("1 as \"0{}\" from 127.2.0.0", &long[..49]);
    let entries = eventually(DEADLINE, || {
        let entries = admin.data("/nacos/v3/admin/muster/audit");
        let notes = entries.as_array().unwrap().iter().filter_map(|entry| entry["note"].as_str());
        let notes: Vec<String> =
            notes.filter(|note| note.starts_with("failed logins")).map(Into::into).collect();
        ensure(notes.iter().any(|note| note.contains(&summary)), || entries.to_string()).map(|()| notes)
    });
    assert!(entries.len() <= 10 && entries.iter().all(|note| note.len() < 4_096), "{entries:?}");
    assert!(node.log().contains("from 127.2.0.0") && node.log().len() < 1 << 20);
}

/// A client that subscribes over gRPC and UDP, and can long-poll.
struct Subscriber {
    grpc: Grpc,
    udp: udp::Subscriber,
    token: String,
}

impl Subscriber {
    fn new(node: &Node, token: String, service: &str) -> Self {
        let (grpc, udp) = (Grpc::connect(node.grpc()).set_up(SETUP), udp::Subscriber::new());
        let subscribe = service_body(service, r#","subscribe":true,"clusters":"""#);
        grpc.call_with_token(&token, "SubscribeServiceRequest", &subscribe).ok("SubscribeServiceResponse");
        let listen =
            json!({"listen": true, "configListenContexts": [{"dataId": service, "group": "G", "md5": ""}]});
        grpc.call_with_token(&token, "ConfigBatchListenRequest", &listen.to_string())
            .ok("ConfigChangeBatchListenResponse");
        let list =
            format!("serviceName={service}&udpPort={}&clientIP=127.0.0.1&accessToken={token}", udp.port());
        node.send(
            &Request::new("GET", format!("/nacos/v1/ns/instance/list?{list}"))
                .agent("Nacos-Java-Client:v1.4.8"),
        )
        .json();
        Self { grpc, udp, token }
    }

    fn poll(&self, node: &Node, config: &str) -> String {
        let request =
            Request::new("POST", format!("/nacos/v1/cs/configs/listener?accessToken={}", self.token));
        let request = request.form(format!("Listening-Configs={config}%02G%02%01"));
        node.send(&request.header("Long-Pulling-Timeout", "90000").long_poll()).body
    }
}

#[test]
fn nothing_is_sent_to_a_login_that_has_ended() {
    let node = start_with_auth(Config::new());
    let (admin, service) = (UserSession::admin(&node), name("orders"));
    let permissions = [("public:*:*", "rw")];
    let create_key = || {
        let created =
            admin.send("POST", "/nacos/v3/admin/muster/access/key?name=ci&permissions=public:*:*%3Drw");
        created.data()["key"].as_str().unwrap().to_owned()
    };
    let users =
        ["stays", "password", "recreated", "denied"].map(|user| admin.create_user(user, &permissions).token);
    let tokens = users.into_iter().chain([create_key()]);
    let subscribers: Vec<_> = tokens.map(|token| Subscriber::new(&node, token, &service)).collect();
    let register = instance_body("registerInstance", "provided", "127.3.0.9", "");
    subscribers[1]
        .grpc
        .call_with_token(&subscribers[1].token, "InstanceRequest", &register)
        .ok("InstanceResponse");

    let polled: Vec<String> = std::thread::scope(|scope| {
        let polls = subscribers.iter().enumerate().map(|(index, subscriber)| {
            let (node, config) = (&node, format!("{service}-{index}"));
            scope.spawn(move || subscriber.poll(node, &config))
        });
        let polls: Vec<_> = polls.collect();
        for index in 0..polls.len() {
            let target = format!("/nacos/v1/cs/configs/listener?dataId={service}-{index}&group=G");
            eventually(DEADLINE, || {
                ensure(admin.send("GET", &target).body.contains("127.0.0.1"), || target.clone())
            });
        }
        admin.send("PUT", &format!("/nacos/v1/auth/users?username=password&newPassword={MARKER}-new")).json();
        admin.send("DELETE", "/nacos/v1/auth/users?username=recreated").json();
        admin.create_user("recreated", &permissions);
        admin.send("DELETE", "/nacos/v1/auth/roles?role=role-of-denied").json();
        admin.send("DELETE", "/nacos/v3/admin/muster/access/key?name=ci").data();
        create_key();
        for config in (0..polls.len()).map(|index| format!("{service}-{index}")).chain([service.clone()]) {
            admin
                .send("POST", &format!("/nacos/v1/cs/configs?dataId={config}&group=G&content=x"))
                .is(200, "true");
        }
        polls.into_iter().map(|poll| poll.join().unwrap()).collect()
    });
    admin
        .send(
            "POST",
            &format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.3.0.1&port=80{LONG_LIVED}"),
        )
        .ok();

    let active_subscriber = &subscribers[0];
    active_subscriber.grpc.wait_push(DEADLINE, &service, &["127.3.0.1:80=true"]);
    active_subscriber.grpc.wait_for(DEADLINE, |message| message.kind == "ConfigChangeNotifyRequest");
    active_subscriber.udp.wait_for(DEADLINE, |packet| !packet.hosts().is_empty());
    assert!(polled[0].contains(&service), "{polled:?}");
    for (index, ended) in subscribers.iter().enumerate().skip(1) {
        while let Some(packet) = ended.udp.receive(secs(0.3)) {
            assert_eq!(packet.hosts(), [""; 0], "subscriber {index}");
        }
        let received = ended.grpc.received();
        let leaked = ["127.3.0.1", "dataId", "connectionId"];
        assert!(
            !received.iter().any(|message| leaked.iter().any(|text| message.text.contains(text))),
            "{index}: {received:?}"
        );
        assert_eq!(polled[index], "", "subscriber {index}");
    }
    // Instances stay as long as their connection.
    let instances = admin.send("GET", "/nacos/v1/ns/instance/list?serviceName=provided").json();
    assert_eq!(hosts(&instances), ["127.3.0.9:8080=true"]);

    // After logging in again, the client is asked to reconnect, so it receives what it missed.
    let token = token_of(&log_in(&node, "password", &format!("{MARKER}-new")));
    let grpc = &subscribers[1].grpc;
    grpc.call_with_token(&token, "InstanceRequest", &register).ok("InstanceResponse");
    grpc.wait_for(DEADLINE, |message| message.kind == "ConnectResetRequest");
}

/// Runs a CLI command against the node and returns its output.
fn muster(node: &Node, args: &[&str]) -> String {
    let mut command = Command::new(binary());
    command.args(args).args(["--server", &format!("http://127.0.0.1:{}/nacos", node.port())]);
    let mut process = Process::start_with_input(&mut command, node.directory());
    // A command that asks for no password may have exited already.
    let _ = writeln!(process.input().expect("a pipe"), "{}", admin_password());
    process.finish(DEADLINE).1
}

#[test]
fn the_first_administrator_is_warned_of_earlier_keys_and_users() {
    let node = Node::start();
    node.post("/nacos/v3/admin/muster/access/key?name=planted-key&permissions=users/*%3Drw").data();
    node.post(format!("/nacos/v1/auth/users?username=planted-user&password={MARKER}")).json();
    eventually(DEADLINE, || ensure(node.data().join("first-administrator.token").exists(), || node.log()));
    let output = muster(&node, &["access", "bootstrap"]);
    assert!(
        ["is now the administrator", "planted-key", "planted-user"].iter().all(|text| output.contains(text)),
        "{output}"
    );
}

#[test]
fn adding_a_user_is_not_a_failed_login() {
    let node = start_with_auth(Config::new());
    let output = muster(&node, &["access", "user", "add", "carl"]);
    assert!(output.contains("Created user carl."), "{output}");
    assert_eq!(
        UserSession::admin(&node).data("/nacos/v3/admin/muster/status")["access"]["lockedOut"],
        json!([])
    );
}

#[test]
fn status_lists_the_clients_that_logins_would_lock_out() {
    let node = Node::start();
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let read_from = |address: &str, credentials: &str| {
        let request = Request::new("GET", format!("{CONFIG}&tenant=dev{credentials}"));
        assert_eq!(node.send(&request.header("X-Forwarded-For", address).agent("app")).status, 404);
    };
    let (ready, lacking) =
        (admin.create_user("ready", &[("dev:*:*", "r")]), admin.create_user("lacking", &[]));
    read_from("127.4.0.1", "");
    read_from("127.4.0.2", "&accessToken=of-another-cluster");
    read_from("127.4.0.3", &format!("&accessToken={}", lacking.token));
    read_from("127.4.0.4", "&username=ready&password=mistyped");
    read_from("127.4.0.8", &format!("&accessToken={}", ready.token));
    read_from("127.4.0.9", &format!("&username=ready&password={MARKER}-ready"));
    let failed = log_in_from(&node, "127.4.0.5", "later", &format!("{MARKER}-later")).json();
    assert!(failed["tokenTtl"].as_u64().unwrap() <= 60, "{failed}");
    let grpc = Grpc::connect(node.grpc()).set_up(SETUP);
    grpc.call("ServiceQueryRequest", &service_body("orders", "")).ok("QueryServiceResponse");

    let wait_listed = |expected: &[&str]| {
        eventually(DEADLINE, || {
            let output = muster(&node, &["status"]);
            let listed: Vec<_> =
                output.lines().filter(|line| line.starts_with("- 127.") && !line.contains(" has ")).collect();
            ensure(listed == expected, || output.clone())
        });
    };
    let mut expected = vec![
        "- 127.0.0.1 (Nacos-Go-Client:v2.3.5) sends no credentials",
        "- 127.4.0.1 (app) sends no credentials",
        "- 127.4.0.2 (app) sends an invalid token",
        r#"- 127.4.0.3 (app) is "lacking", who may not read "dev:G:config/a""#,
        r#"- 127.4.0.4 fails to log in as "ready""#,
        r#"- 127.4.0.5 fails to log in as "later""#,
    ];
    wait_listed(&expected);
    for scope in ["node", "cluster"] {
        let target = format!("/nacos/v3/admin/muster/status?scope={scope}");
        admin.send("GET", &target).has(200, "127.4.0.5");
        for reply in [node.get(&target), ready.send("GET", &target)] {
            assert!(!reply.has(200, r#""lockedOutCount":6"#).body.contains("127.4.0."), "{}", reply.body);
        }
    }

    admin.send("POST", "/nacos/v1/auth/permissions?role=role-of-lacking&resource=dev:*:*&action=r").json();
    admin.create_user("later", &[]);
    assert_eq!(
        log_in_from(&node, "127.4.0.5", "later", &format!("{MARKER}-later")).json()["anonymous"],
        Value::Null
    );
    expected.retain(|line| !line.contains("lacking") && !line.contains("later"));
    wait_listed(&expected);
}

/// Returns the clients that `muster status` lists, without their addresses, agents and ages.
fn listed(node: &Node) -> Vec<String> {
    let output = muster(node, &["status"]);
    let clients = output.lines().filter(|line| line.starts_with("- 127.0.0.1 (Nacos-"));
    clients.filter_map(|line| Some(line.split_once(") ")?.1.split(", last ").next()?.to_owned())).collect()
}

#[test]
fn status_judges_what_an_idle_connection_uses_in_both_modes() {
    for mode in ["open", "login"] {
        let node = Node::with(Config::new().text("access", "clients", mode));
        bootstrap_admin(&node);
        let admin = UserSession::admin(&node);
        let needed = [
            ("public:DEFAULT_GROUP:naming/provided", "w", "write"),
            ("public:DEFAULT_GROUP:naming/orders", "r", "read"),
            ("public:G:config/orders", "r", "read"),
        ];
        let token = admin.create_user("app", &needed.map(|(resource, action, _)| (resource, action))).token;
        let Subscriber { grpc, token, .. } = Subscriber::new(&node, token, "orders");
        let change_instance = |kind| {
            let body = instance_body(kind, "provided", "127.3.0.9", "");
            grpc.call_with_token(&token, "InstanceRequest", &body).ok("InstanceResponse");
        };
        let change_grant = |method, resource: &str, action: &str| {
            let grant = format!("role=role-of-app&resource={resource}&action={action}");
            admin.send(method, &format!("/nacos/v1/auth/permissions?{grant}")).json();
        };
        change_instance("registerInstance");
        assert_eq!(listed(&node), [""; 0], "{mode}");
        for (resource, action, verb) in needed {
            change_grant("DELETE", resource, action);
            assert_eq!(listed(&node), [format!(r#"is "app", who may not {verb} "{resource}""#)], "{mode}");
            change_grant("POST", resource, action);
        }
        change_instance("deregisterInstance");
        change_grant("DELETE", needed[0].0, "w");
        assert_eq!(listed(&node), [""; 0], "{mode}");

        admin.send("PUT", &format!("/nacos/v1/auth/users?username=app&newPassword={MARKER}-new")).json();
        assert_eq!(listed(&node), [r#"is connected as "app", whose login has ended"#], "{mode}");
    }
}

#[test]
fn status_names_refused_clients() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let token = admin.create_user("app", &[("public:*:naming/orders", "r")]).token;
    let [grpc, anonymous] = [(); 2].map(|()| Grpc::connect(node.grpc()).set_up(SETUP));
    let register = instance_body("registerInstance", "provided", "127.3.0.9", "");
    let query = service_body("carts", "");
    for response in [
        grpc.call_with_token(&token, "InstanceRequest", &register),
        grpc.call_with_token(&token, "ServiceQueryRequest", &query),
        anonymous.call("ServiceQueryRequest", &query),
    ] {
        assert_eq!(response.json["errorCode"], 403);
    }
    assert_eq!(
        listed(&node),
        [
            r#"is "app", who may not read "public:DEFAULT_GROUP:naming/carts""#,
            r#"is "app", who may not write any service"#,
            "sends no credentials"
        ]
    );
    admin.send("POST", "/nacos/v1/auth/permissions?role=role-of-app&resource=public:*:*&action=rw").json();
    assert_eq!(listed(&node), ["sends no credentials"]);
}

#[test]
fn status_says_that_a_connection_without_a_login_is_not_checked() {
    let node = Node::start();
    bootstrap_admin(&node);
    let gap = "some have not presented a login";
    assert!(!muster(&node, &["status"]).contains(gap));
    let _early = Subscriber::new(&node, token_of(&log_in(&node, "later", MARKER)), "orders");
    assert!(muster(&node, &["status"]).contains(gap));
}

#[test]
fn setting_the_same_password_ends_no_login_on_any_route() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let import = |item: Value| {
        let request = Request::new("POST", "/nacos/v3/admin/muster/import")
            .header("Authorization", &format!("Bearer {}", admin.token))
            .body("application/json", json!({"access": [item]}).to_string());
        node.send(&request).data()["results"][0]["status"].clone()
    };
    import(json!({"user": ["app", PASSWORD_HASH]}));
    admin.grant("apps", "app", &[("public:*:*", "r")]);
    let app = UserSession { node: &node, token: token_of(&log_in(&node, "app", PASSWORD)) };
    let subscriber = Subscriber::new(&node, app.token.clone(), "orders");

    // Nacos stores another hash whenever the password is set.
    assert_eq!(import(json!({"user": ["app", PASSWORD_HASH.replace("$2a$", "$2b$")]})), "changed");
    let audit = || admin.data("/nacos/v3/admin/muster/audit");
    let before = audit();
    for (caller, target) in [
        (&admin, "/nacos/v1/auth/users?username=app".to_owned()),
        (&admin, "/nacos/v3/auth/user?username=app".to_owned()),
        (&app, format!("/nacos/v1/auth/users/password?oldPassword={PASSWORD}")),
    ] {
        caller.send("PUT", &format!("{target}&newPassword={PASSWORD}")).has(200, "pdate");
        assert_eq!(app.send("GET", CONFIG).status, 404, "{target}");
    }
    assert_eq!(audit(), before);
    admin
        .send("POST", &format!("/nacos/v1/ns/instance?serviceName=orders&ip=127.3.0.1&port=80{LONG_LIVED}"))
        .ok();
    subscriber.grpc.wait_push(DEADLINE, "orders", &["127.3.0.1:80=true"]);

    admin.send("PUT", &format!("/nacos/v3/auth/user?username=app&newPassword={MARKER}-new")).data();
    assert_eq!(app.send("GET", CONFIG).status, 403);
}

#[test]
fn change_that_a_listener_could_not_read_is_announced_after_a_grant() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let app = admin.create_user("app", &[]);
    admin.grant("readers", "app", &[("public:*:*", "r")]);
    let grpc = Grpc::connect(node.grpc()).set_up(SETUP);
    let listen = json!({"listen": true, "configListenContexts": [{"dataId": "a", "group": "G", "md5": ""}]});
    grpc.call_with_token(&app.token, "ConfigBatchListenRequest", &listen.to_string())
        .ok("ConfigChangeBatchListenResponse");
    admin.send("DELETE", "/nacos/v3/auth/role?role=readers&username=app").data();
    admin.send("POST", &format!("{CONFIG}&content=x")).is(200, "true");
    assert!(grpc.received_of("ConfigChangeNotifyRequest").is_empty());
    admin.send("POST", "/nacos/v3/auth/role?role=readers&username=app").data();
    grpc.wait_for(DEADLINE, |message| message.kind == "ConfigChangeNotifyRequest");
}

#[test]
fn removing_a_user_names_the_keys_and_users_that_it_has_created() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let lee = admin.create_user("lee", &[]);
    let muster = |session: &UserSession<'_>, line: &str| {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).env("MUSTER_SERVER", format!("http://127.0.0.1:{}/nacos", node.port()));
        let output = command.env("MUSTER_TOKEN", &session.token).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{line}: {errors}");
        errors
    };
    muster(&admin, "access user promote lee");
    muster(&lee, "access key add lees --allow prod:*:*=rw");
    lee.create_user("batch", &[]);
    for line in ["access user demote lee", "access user remove lee"] {
        let warnings = muster(&admin, line);
        assert!(warnings.contains("lee has created the API key lees, which stays valid"), "{warnings}");
        assert!(warnings.contains("lee has created the local user batch "), "{warnings}");
    }
}

#[test]
fn the_server_status_needs_no_permission_but_the_numbers_do() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let (app, operator) =
        (admin.create_user("app", &[("dev:*:*", "rw")]), admin.create_user("ops", &[("node/*", "r")]));
    for path in
        ["/nacos/v1/ns/operator/metrics", "/nacos/v2/ns/ops/metrics", "/nacos/v3/admin/ns/ops/metrics"]
    {
        node.get(path).has(200, r#""status":"UP""#);
        app.send("GET", path).has(200, r#""status":"UP""#);
        let numbers = format!("{path}?onlyStatus=false");
        assert_eq!([node.get(&numbers).status, app.send("GET", &numbers).status], [403, 403]);
        operator.send("GET", &numbers).has(200, "serviceCount");
    }
}
