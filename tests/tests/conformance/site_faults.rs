//! How a node reads each kind of listing, sites that it cannot read, and the guards of an evacuation.

use crate::common::{LONG_LIVED, TIMER_DEADLINE, listed_hosts, secs, wait_listed};
use crate::sites::{config, expect, register_checked, reload, settings_file, wait_until_down};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::ports::free_port;
use muster_tests::secrets::{MARKER, find_leak};
use muster_tests::sites::{MockSite, status, table, url, wait_for_copies, wait_for_error, wait_until_saved};
use muster_tests::target::HttpTarget;
use muster_tests::tls::TlsFiles;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Node, Request, encode, eventually};
use serde_json::{Value, json};
use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};

const OPEN_ENDED: &[u8] = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n";

fn service(name: &str, ips: &[&str]) -> Value {
    let instance = |ip| json!({"ip": ip, "port": 80, "clusterName": "DEFAULT", "weight": 1, "metadata": {}});
    let instances: Vec<_> = ips.iter().map(instance).collect();
    json!({
        "namespaceId": "public", "groupName": "DEFAULT_GROUP", "serviceName": name, "instances": instances,
    })
}

fn listing(delta: bool, complete: bool, services: &[Value]) -> String {
    let data = json!({"run": "7", "revision": 9, "delta": delta, "complete": complete, "services": services});
    json!({"code": 0, "message": "success", "data": data}).to_string()
}

fn respond(stream: &mut TcpStream, status: u16, body: &str) -> io::Result<()> {
    let head = format!("HTTP/1.1 {status} Scripted\r\nContent-Length: {}\r\nConnection: close", body.len());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())
}

#[test]
fn each_kind_of_listing_changes_only_what_it_can_tell() {
    let mut foreign = service("pay", &["127.0.1.8"]);
    foreign["namespaceId"] = json!("other");
    let first = [service("pay", &["127.0.1.1", "not an address"]), service("mail", &["127.0.1.2"]), foreign];
    // The responses to a request for everything, and to one for a delta.
    let responses = Arc::new(Mutex::new([listing(false, true, &first), listing(true, true, &[])]));
    let script = responses.clone();
    let mock = MockSite::open(move |head, stream| {
        let body = script.lock().unwrap()[usize::from(head.contains("run=7&revision=9"))].clone();
        respond(stream, 200, &body)
    });
    let west = Node::with(config().append(&table("east", &[url(mock.port)])));
    assert_eq!(wait_for_copies(&west, "east", 2)["skipped"], 2);
    expect(&west, "status", 0, &["skips 2 entries of the site east"]);

    let becomes = |next: [String; 2], pay: &[&str], copies: usize| {
        *responses.lock().unwrap() = next;
        wait_listed(&west, "pay", TIMER_DEADLINE, pay);
        wait_for_copies(&west, "east", copies)
    };
    let delta = listing(true, true, &[service("pay", &["127.0.1.3"])]);
    becomes([listing(false, true, &first), delta], &["127.0.1.3:80=true"], 2);
    let restarted = listing(false, false, &[service("pay", &["127.0.1.4"])]);
    becomes([restarted.clone(), restarted], &["127.0.1.3:80=true", "127.0.1.4:80=true"], 3);
    let mut pay = service("pay", &[]);
    pay["withdrawn"] = json!([{"ip": "127.0.1.3", "port": 80}]);
    pay["lastResort"] = service("pay", &["127.0.1.4", "127.0.1.5"])["instances"].take();
    let failing = listing(false, false, &[pay]);
    becomes([failing.clone(), failing], &["127.0.1.4:80=true", "127.0.1.5:80=true"], 3);
    // The first complete delta makes the node ask for everything, which is nothing now.
    assert_eq!(becomes([listing(false, true, &[]), listing(true, true, &[])], &[], 0)["skipped"], 0);
}

/// The names of sites that [`fail`], and the cause that the node must report.
const FAULTS: [(&str, &str); 10] = [
    ("proxy", "a server that is not Muster refuses"),
    ("old", "end the URL with its context path"),
    ("failing", "status 500 (failed for"),
    ("cut", "the response is truncated"),
    ("short", "the response is truncated"),
    ("page", "the response is not Muster's"),
    ("ssh", "the response is not Muster's"),
    ("crowded", "more than 100000 instances"),
    ("endless", "exceeds 64 MiB"),
    ("mute", "no response within"),
];

fn fail(site: &str, head: &str, stream: &mut TcpStream) -> io::Result<()> {
    let empty = listing(false, true, &[]);
    match site {
        "proxy" => respond(stream, 403, r#"{"message": "Unauthorized"}"#),
        "old" => respond(stream, 404, "no such route"),
        "failing" => {
            let token = head.lines().find(|line| line.contains("Bearer")).expect("a token");
            respond(stream, 500, &json!({"message": format!("failed for {token}")}).to_string())
        }
        "cut" => {
            stream.write_all(format!("HTTP/1.1 200 OK\r\nContent-Length: 999\r\n\r\n{empty}").as_bytes())
        }
        "short" => respond(stream, 200, &empty[..empty.len() - 2]),
        "page" => respond(stream, 200, &format!("<html>{head}</html>")),
        "ssh" => stream.write_all(b"SSH-2.0-OpenSSH_9.2\r\n"),
        "crowded" => respond(stream, 200, &empty.replace("[]", &format!("[{}0]", "0,".repeat(100_000)))),
        "endless" => stream.write_all(OPEN_ENDED).and_then(|()| {
            loop {
                stream.write_all(&[b' '; 1 << 16])?;
            }
        }),
        _ => io::copy(stream, &mut io::sink()).map(drop),
    }
}

/// Keeps a request busy until the node's limit for a whole response.
fn drip(stream: &mut TcpStream) -> io::Result<()> {
    stream.write_all(OPEN_ENDED)?;
    loop {
        stream.write_all(b" ")?;
        pause(secs(0.5));
    }
}

#[test]
fn bad_responses_are_named_and_remove_no_copy_even_across_a_kill() {
    #[derive(Clone, Copy)]
    enum Phase {
        Working,
        Failing,
        Dripping,
    }

    let phase = Arc::new(Mutex::new(Phase::Working));
    let current = phase.clone();
    let mock = MockSite::open(move |head, stream| {
        let site = head.split('/').nth(1).unwrap_or_default();
        let phase = *current.lock().unwrap();
        match phase {
            Phase::Working => {
                let services = [site, "pay"].map(|name| service(name, &["127.0.1.1"]));
                respond(stream, 200, &listing(false, true, &services))
            }
            Phase::Failing => fail(site, head, stream),
            Phase::Dripping => drip(stream),
        }
    });
    let settings =
        FAULTS.iter().fold(config().env("MUSTER_LOG", "warn,muster_sites=trace"), |all, (site, _)| {
            let table = table(site, &[url(mock.port).replace("nacos", site)]);
            all.append(&format!("{table}token = \"{MARKER}\"\n"))
        });
    let mut west = Node::with(settings);
    FAULTS.iter().for_each(|(site, _)| wait_until_saved(&west, site, "127.0.1.1"));

    *phase.lock().unwrap() = Phase::Failing;
    for (site, cause) in FAULTS {
        wait_for_error(&west, site, cause);
        assert_eq!(listed_hosts(&west, site), ["127.0.1.1:80=true"], "{site}");
    }
    let test = format!("site test failing --config {}", settings_file(&west));
    let listed = expect(&west, "site list", 0, &FAULTS.map(|(_, cause)| cause));
    assert_eq!(find_leak(&(listed + &expect(&west, &test, 1, &["status 500"]))), None);

    west.kill();
    *phase.lock().unwrap() = Phase::Dripping;
    west.start_again();
    for (site, _) in FAULTS {
        assert_eq!(listed_hosts(&west, site), ["127.0.1.1:80=true"], "{site}");
        // Without an error, the first request is still running. So nothing has waited for it.
        let status = status(&west, site);
        assert_eq!([&status["silent"], &status["error"]], [&json!(true), &json!(null)], "{site}");
    }
    // The copies of a silent site replace no failing instance.
    let own = HttpTarget::open(200);
    register_checked(&west, &own);
    own.set_status(503);
    wait_until_down(&west);
    assert_eq!(listed_hosts(&west, "pay"), [format!("127.0.0.1:{}=true", own.port)]);
    expect(&west, "instance list pay", 0, &["old (silent) no"]);

    west.kill();
    std::fs::write(west.data().join("sites/old.json"), "{\"data\":").unwrap();
    std::fs::remove_file(west.data().join("sites/cut.json")).unwrap();
    west.start_again();
    assert_eq!(["old", "cut", "page"].map(|site| listed_hosts(&west, site).len()), [0, 0, 1]);
    assert!(west.log().contains("the file is damaged"), "{}", west.log());
}

#[test]
fn wrong_url_token_or_ca_is_named_and_removes_no_copy() {
    let files = TlsFiles::new();
    let tls = config()
        .set("http.tls", "enabled", "true")
        .text("http.tls", "certificate", &files.path("server.pem"))
        .text("http.tls", "key", &files.path("server.key"))
        .set("http.tls", "plaintext", "true");
    let east = start_with_auth(tls);
    let admin = UserSession::admin(&east);
    let instance = format!("/nacos/v1/ns/instance?serviceName=pay-a&ip=127.0.1.1&port=80{LONG_LIVED}");
    admin.send("POST", &instance).ok();
    let create_key = |name: &str, permission: &str| {
        let query = format!("name={name}&permissions={}", encode(permission));
        let created = admin.send("POST", &format!("/nacos/v3/admin/muster/access/key?{query}")).data();
        UserSession { node: &east, token: created["key"].as_str().unwrap().to_owned() }
    };
    let key = create_key("west", "public:*:naming/pay-*=r");
    let narrow = create_key("narrow", "public:*:naming/pay-a=r");
    let serving = |scope: &str| format!("/nacos/v3/admin/muster/serving?{scope}");
    key.send("GET", &serving("namespace=public&service=pay-*")).has(200, "127.0.1.1");
    key.send("GET", &serving("namespace=public&services=pay-b,pay-a*")).has(200, "127.0.1.1");
    for scope in [
        "namespace=public&service=*",
        "namespace=*&service=pay-*",
        "namespace=public&service=pay*",
        "namespace=public&services=pay-*,cart",
    ] {
        assert_eq!(key.send("GET", &serving(scope)).status, 403, "{scope}");
    }
    assert_eq!(east.get(serving("namespace=public&service=pay-*")).status, 403);

    let right = format!(
        "[secrets]\neast = {:?}\n{}token = \"secret:east\"\ntls-ca = {:?}\n",
        key.token,
        table("east", &[url(east.port()).replace("http", "https")]).replace("\"*\"", "\"pay-*\""),
        files.path("ca.pem"),
    );
    let mut west = Node::with(config().append(&right));
    wait_for_copies(&west, "east", 1);
    let other_files = TlsFiles::new();
    let address = |port: u16| format!("127.0.0.1:{port}");
    for (from, to, cause) in [
        (&*key.token, MARKER, "it refuses the token"),
        (&files.path("ca.pem"), &other_files.path("ca.pem"), "tls-ca has that site's CA"),
        (&key.token, &narrow.token, "a key of that site that may read the whole scope"),
        (&address(east.port()), &address(free_port()), "Connection refused"),
        ("/nacos", "", "end the URL with its context path"),
    ] {
        assert_eq!(reload(&mut west, config().append(&right.replace(from, to))).0, Some(0));
        let status = wait_for_error(&west, "east", cause);
        assert_eq!(listed_hosts(&west, "pay-a"), ["127.0.1.1:80=true"], "{cause}");
        let test = expect(&west, &format!("site test east --config {}", settings_file(&west)), 1, &[cause]);
        let output = format!("{status}{test}{}{}", west.log(), east.log());
        assert!([&key.token, &narrow.token, MARKER].iter().all(|token| !output.contains(token)), "{output}");
    }
    assert_eq!(reload(&mut west, config().append(&right)).0, Some(0));
    wait_for_copies(&west, "east", 1);
}

#[test]
fn evacuation_needs_the_whole_scope_and_somewhere_to_go_and_survives_a_kill() {
    let copies = listing(false, true, &[service("pay-a", &["127.0.1.1"])]);
    let mock = MockSite::open(move |_, stream| respond(stream, 200, &copies));
    let mut west = start_with_auth(config().append(&table("east", &[url(mock.port)])));
    let admin = UserSession::admin(&west);
    for name in ["pay-a", "pay-b"] {
        let query = format!("serviceName={name}&ip=127.0.2.1&port=80{LONG_LIVED}");
        admin.send("POST", &format!("/nacos/v1/ns/instance?{query}")).ok();
    }
    let path = "/nacos/v3/admin/muster/sites/evacuations";
    let post = |user: &UserSession<'_>, action: &str, services: &[&str], force: bool| {
        let mut body = json!({"scope": {"namespace": "public", "services": services}});
        body.as_object_mut().unwrap().extend(force.then(|| ("force".into(), json!(true))));
        let request = Request::new("POST", format!("{path}/{action}")).json(&body);
        user.node.send(&request.header("Authorization", &format!("Bearer {}", user.token)))
    };
    let called = |user: &UserSession<'_>| {
        let list = user.send("GET", "/nacos/v1/ns/instance/list?serviceName=pay-a").json();
        list["hosts"][0]["ip"].as_str().unwrap_or_default().to_owned()
    };
    let reader = admin.create_user("reader", &[("public:*:naming/pay-*", "r")]);
    let narrow = admin.create_user("narrow", &[("public:*:naming/pay-a", "rw")]);
    let stranger = admin.create_user("stranger", &[("public:*:naming/cart", "rw")]);
    eventually(TIMER_DEADLINE, || {
        let plan = post(&reader, "plan", &["pay-*"], false).data();
        ensure(plan["sites"] == json!(["east"]), || plan.to_string())
    });
    for (user, action) in [(&reader, "begin"), (&reader, "end"), (&narrow, "begin"), (&narrow, "plan")] {
        assert_eq!(post(user, action, &["pay-a", "pay-*"], false).status, 403, "{action}");
    }
    post(&admin, "begin", &["!pay-b"], true).has(400, "does not start with !");
    post(&admin, "begin", &["typo"], false).has(409, "no service in namespace=public service=typo");
    post(&admin, "begin", &["pay-*"], false).has(409, "pay-b has nowhere to go");
    post(&admin, "end", &["pay-*"], false).has(400, "no evacuation has exactly");
    assert_eq!((called(&admin), admin.data(path)), ("127.0.2.1".into(), json!([])));

    post(&admin, "begin", &["pay-*", "!pay-b"], false).data();
    assert_eq!(called(&admin), "127.0.1.1");
    assert_eq!([&narrow, &stranger].map(|user| user.data(path).as_array().unwrap().len()), [1, 0]);
    let exported = admin.data("/nacos/v3/admin/muster/serving?namespace=public&service=pay-a");
    assert_eq!(exported["services"][0]["evacuated"], true);

    west.kill();
    west.start_again();
    let admin = UserSession::admin(&west);
    let query = format!("serviceName=pay-a&ip=127.0.2.1&port=80{LONG_LIVED}");
    admin.send("POST", &format!("/nacos/v1/ns/instance?{query}")).ok();
    eventually(TIMER_DEADLINE, || ensure(called(&admin) == "127.0.1.1", || "it is not evacuated".into()));
    post(&admin, "end", &["!pay-b", "pay-*"], false).data();
    assert_eq!(called(&admin), "127.0.2.1");
    let audit = admin.data("/nacos/v3/admin/muster/audit?size=1000");
    let changes = audit.as_array().unwrap().iter().map(|entry| &entry["altered"][0]);
    let changes = changes.filter(|one| one["what"] == "evacuation of namespace=public service=pay-*,!pay-b");
    assert_eq!(Vec::from_iter(changes.map(|one| &one["is"])), [false, true], "{audit}");
}
