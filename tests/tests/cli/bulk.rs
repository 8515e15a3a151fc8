//! Commands on many objects: their requests and probes are few, and each change keeps its guards and its audit
//! entry.

use super::DEADLINE;
use super::naming::{exits, json, prints, unchecked, write};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::node::binary;
use muster_tests::process::{Process, run};
use muster_tests::proxy::Proxy;
use muster_tests::requests::register;
use muster_tests::target::HttpTarget;
use muster_tests::{Config, Node, Request};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Returns the number of requests to a route that the node has served.
fn requests(node: &Node, route: &str) -> f64 {
    let metrics = node.get("/metrics").body;
    let is_counted = |line: &&str| {
        line.starts_with("muster_http_requests_total") && line.contains(&format!("\"{route}\""))
    };
    metrics
        .lines()
        .filter(is_counted)
        .map(|line| line.rsplit(' ').next().and_then(|value| value.parse::<f64>().ok()).expect("a sample"))
        .sum()
}

/// Returns the objects that the audit log names.
fn audited(entries: &Value) -> Vec<String> {
    let entries = entries.as_array().expect("a list of entries");
    let changes = entries.iter().flat_map(|entry| entry["altered"].as_array().expect("a list of changes"));
    changes.map(|change| change["what"].as_str().expect("a name").to_owned()).collect()
}

#[test]
fn apply_sends_batches_and_prunes_after_all_additions() {
    let node = unchecked(Config::new());
    let file = |port: u16| {
        let service = |index| {
            format!(
                "[[service]]\nname = 's{index}'\n[[service.check]]\ntype = 'NONE'\n\
                 [[service.instance]]\naddress = '127.0.0.5:{port}'\n"
            )
        };
        (0..100).map(service).collect::<String>()
    };
    write(&node, &file(1));
    prints(&node, 0, "apply services.toml", "300 changes made");
    let batches = requests(&node, "/v3/admin/muster/services/batch/write");
    assert!((1.0..30.0).contains(&batches), "{batches}");
    let objects = audited(&json(&node, "audit -n 1000"));
    assert_eq!(objects.iter().filter(|what| what.contains("127.0.0.5:1")).count(), 100, "{objects:?}");

    write(&node, &file(2));
    let output = exits(&node, 0, "apply services.toml --prune");
    assert!(output.rfind("done create").unwrap() < output.find("done delete").unwrap(), "{output}");
    assert_eq!(json(&node, "instance list s99")[0]["port"], 2);
    prints(&node, 0, "apply services.toml --prune", "There are no changes");
}

#[test]
fn each_request_of_a_batch_has_its_own_permission_and_limits() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let user = admin.create_user("deployer", &[("public:*:naming/a*", "rw")]);
    let send = |kind: &str, requests: Value| {
        let request = Request::new("POST", format!("/nacos/v3/admin/muster/services/batch/{kind}"));
        let request = request.header("Authorization", &format!("Bearer {}", user.token));
        node.send(&request.json(&json!({"requests": requests})))
    };
    let create = |name: &str| json!({"method": "POST", "path": "/v3/admin/ns/service", "params": format!("serviceName={name}")});
    let responses = send("write", json!([create("a"), create("b"), create("a%20c")])).data();
    let statuses: Vec<_> = responses.as_array().unwrap().iter().map(|one| one["status"].clone()).collect();
    assert_eq!(statuses, [200, 403, 400], "{responses}");
    let entries = admin.data("/nacos/v3/admin/muster/audit?user=deployer");
    assert_eq!(audited(&entries).len(), 1, "{entries}");

    send("read", json!([create("a2")])).has(400, "does not take POST /v3/admin/ns/service");
    let other = json!({"method": "POST", "path": "/v3/admin/muster/services/batch/write", "params": ""});
    send("write", json!([create("a2"), other])).has(400, "does not take");
    send("write", vec![create("a2"); 257].into()).has(400, "at most 256");
    assert_eq!(admin.data("/nacos/v3/admin/muster/service-state?serviceName=a2"), Value::Null);
}

#[test]
fn a_large_directory_is_applied_checked_and_searched_in_few_requests() {
    let node = Node::start();
    let group = node.directory().join("files/G");
    fs::create_dir_all(&group).unwrap();
    for index in 0..600 {
        fs::write(group.join(format!("{index}.yaml")), format!("a: 1\nport: {index}\n")).unwrap();
    }
    fs::write(group.join("broken.yaml"), "port: [\n").unwrap();
    prints(&node, 0, "config apply files", "601 changes made");
    assert_eq!(requests(&node, "/v3/admin/muster/config"), 0.0);
    assert_eq!(audited(&json(&node, "audit -n 1000")).len(), 601);
    assert_eq!(json(&node, "config history 599.yaml -g G").as_array().unwrap().len(), 1);

    prints(&node, 1, "config check --all", "Checked 601 configurations: 1 with errors");
    let found = json(&node, "config search port:");
    assert_eq!(found.as_array().unwrap().len(), 601);
    let line = json!({"group": "G", "name": "599.yaml", "line": 2, "text": "port: 599"});
    assert_eq!(json(&node, "config list 5*.yaml --containing 599 --lines"), json!([line]));
    assert_eq!(requests(&node, "/v3/admin/cs/config"), 0.0);
}

#[test]
fn updates_read_the_stored_contents_in_batches() {
    let node = Node::start();
    let group = node.directory().join("files/G");
    fs::create_dir_all(&group).unwrap();
    let write_files = |version: u8| {
        for index in 0..300 {
            fs::write(group.join(format!("{index}.txt")), format!("{index} v{version}\n")).unwrap();
        }
        // A batch leaves out a response of this size.
        fs::write(group.join("large.txt"), format!("large v{version}\n{}", "line\n".repeat(20_000))).unwrap();
    };
    write_files(1);
    prints(&node, 0, "config apply files", "301 changes made");
    write_files(2);
    let plan = exits(&node, 0, "config apply files --dry-run");
    for name in (0..300).map(|index| index.to_string()).chain(["large".into()]) {
        assert!(plan.contains(&format!("-{name} v1\n+{name} v2\n")), "{name}: {plan}");
    }
    assert_eq!(requests(&node, "/v3/admin/muster/configs/batch/read"), 2.0);
    assert_eq!(requests(&node, "/v3/admin/muster/config"), 302.0, "only the large one is read again");
    prints(&node, 0, "config apply files", "301 changes made");
    assert_eq!(json(&node, "config history 299.txt -g G").as_array().unwrap().len(), 2);
}

#[test]
fn stored_contents_are_read_checked_and_searched_only_for_their_readers() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    for name in ["own", "other"] {
        admin
            .send("POST", &format!("/nacos/v1/cs/configs?dataId={name}&group=G&content=text"))
            .is(200, "true");
    }
    let user = admin.create_user("reader", &[("public:G:config/own", "r")]);
    let found = user.data("/nacos/v3/admin/muster/configs/lines?text=text");
    assert_eq!(found, json!([{"groupName": "G", "dataId": "own", "lines": [{"line": 1, "text": "text"}]}]));
    for (name, status) in [("own", 200), ("other", 403)] {
        let request = Request::new("POST", "/nacos/v3/admin/muster/configs/check");
        let request = request.header("Authorization", &format!("Bearer {}", user.token));
        let reply = node.send(&request.json(&json!({"configs": [{"groupName": "G", "dataId": name}]})));
        assert_eq!(reply.status, status, "{}", reply.body);
    }
    let read = |name: &str| json!({"method": "GET", "path": "/v3/admin/muster/config", "params": format!("groupName=G&dataId={name}")});
    let request = Request::new("POST", "/nacos/v3/admin/muster/configs/batch/read");
    let request = request.header("Authorization", &format!("Bearer {}", user.token));
    let responses = node.send(&request.json(&json!({"requests": [read("own"), read("other")]}))).data();
    assert_eq!([&responses[0]["status"], &responses[1]["status"]], [200, 403], "{responses}");
}

#[test]
fn a_trial_probes_a_provider_once_unless_the_check_reads_its_service() {
    let node = unchecked(Config::new());
    let target = HttpTarget::open(200);
    for index in 0..40 {
        register(&node.http(), &format!("interface-{index}"), "127.0.0.1", target.port, "");
    }
    let passing = |line: &str| {
        let services = json(&node, line)["services"].take();
        services.as_array().unwrap().iter().filter(|service| service["passing"] == 1).count()
    };
    assert_eq!((passing("check bind HTTP --dry-run"), target.requests().len()), (40, 1));
    fs::write(node.directory().join("own.rhai"), r#"target().service == "interface-7""#).unwrap();
    assert_eq!(passing("check bind SCRIPT --script own.rhai --dry-run"), 1);
}

#[test]
fn a_command_about_one_instance_reads_only_that() {
    let node = Node::start();
    for port in [8, 80] {
        register(&node.http(), "web", "127.0.0.1", port, "");
    }
    let state = node.get("/nacos/v3/admin/muster/service-state?serviceName=web&address=127.0.0.1:8").data();
    assert_eq!(json!([state["instances"][0]["port"], state["instances"][1]]), json!([8, null]));
    prints(&node, 0, "instance disable web 127.0.0.1:80", "Disabled");
    assert_eq!(json(&node, "instance show web 127.0.0.1:80")["enabled"], false);
}

#[test]
fn a_list_of_one_service_reads_no_similar_names() {
    static NAMES_SENT: AtomicUsize = AtomicUsize::new(0);
    let node = Node::start();
    let long = "com.shop.".repeat(20);
    let similar =
        ["providers:com.shop.Cart::2", "providers:com-shop-Cart::", "old-providers:com.shop.Cart::"];
    for name in ["providers:com.shop.Cart::", &long].into_iter().chain(similar) {
        register(&node.http(), name, "127.0.0.1", 80, "");
    }
    let proxy = Proxy::for_clients(node.port());
    proxy.rewrite_responses(Some(|data| {
        NAMES_SENT.fetch_add(String::from_utf8_lossy(data).matches("ipCount").count(), Ordering::Relaxed);
    }));
    let server = format!("http://127.0.0.1:{}", proxy.port());
    for (pattern, count) in [("providers:com.shop.Cart::", 1), ("*.Cart::", 2), (&long, 1), ("*", 5)] {
        let arguments = ["service", "list", pattern, "--server", &server];
        let output = run(Command::new(binary()).args(arguments), DEADLINE);
        assert_eq!(output.matches("DEFAULT_GROUP").count(), count, "{output}");
        assert_eq!(NAMES_SENT.swap(0, Ordering::Relaxed), count, "{pattern}");
    }
}

#[test]
fn a_slow_command_shows_its_progress_only_on_a_terminal() {
    let node = Node::start();
    // It resumes the node once the status has appeared.
    let script = "import os, signal, subprocess, sys\n\
                  reader, terminal = os.openpty()\n\
                  command = subprocess.Popen(sys.argv[2:], stdout=terminal, stderr=terminal)\n\
                  seen = b''\n\
                  while b'(3 s)' not in seen: seen += os.read(reader, 4096)\n\
                  os.kill(int(sys.argv[1]), signal.SIGCONT)\n\
                  while b'public' not in seen: seen += os.read(reader, 4096)\n\
                  print(repr(seen), command.wait())";
    let arguments = ["namespace", "list", "--server", &format!("http://127.0.0.1:{}", node.port())];
    node.signal("STOP");
    let mut piped = Process::start(Command::new(binary()).args(arguments), None);
    let mut command = Command::new("python3");
    let shown =
        run(command.args(["-c", script, &node.id().to_string()]).arg(binary()).args(arguments), DEADLINE);
    assert!(
        shown.contains(r"Waiting for the node (2 s)\r\x1b[K") && shown.contains(r"\r\x1b[KID"),
        "{shown}"
    );
    let (status, output) = piped.finish(DEADLINE);
    assert!(status.success() && output.starts_with("ID"), "{output}");
}

#[test]
fn apply_waits_for_a_rate_limit() {
    let node = Node::with(Config::new().append("[limits]\nclient = 50\n"));
    let services: String = (0..60).map(|index| format!("[[service]]\nname = 'limited-{index}'\n")).collect();
    write(&node, &services);
    exits(&node, 0, "apply services.toml");
    prints(&node, 0, "apply services.toml", "no changes");
}
