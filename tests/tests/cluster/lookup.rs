//! Member lookup: file, address server, cached list, and switching at run time.

use muster_tests::cli::muster_at;
use muster_tests::node::{START_DEADLINE, command};
use muster_tests::observe::{
    ELECTION_TIMEOUT, SHORT_TIMEOUT, listed_members, member_states, wait_for_leader,
};
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{
    Cluster, Config, Node, Reply, Request, Stopwatch, assert_not_before, eventually, name, never,
};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// Replaces the file atomically, as an editor or configuration tool does.
fn write_list(file: &Path, members: &[String]) {
    let new = file.with_extension("new");
    std::fs::write(&new, members.join("\n")).expect("the list is written");
    std::fs::rename(new, file).expect("the list is renamed into place");
}

/// Returns an address with no listener.
pub(crate) fn unused_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// Returns the settings and address of a node that can form a cluster.
pub(crate) fn member_config() -> (Config, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let config = Config::new().text("http", "bind", &address).text(
        "cluster",
        "secret",
        "Marked-Secret of the members",
    );
    (config, address)
}

fn with_file(config: &Config, file: &Path) -> Config {
    let config = config.clone().text("lookup", "type", "file");
    config.text("lookup.settings", "file", &file.to_string_lossy())
}

/// Polls `server` every second, even after failures.
fn with_server(config: &Config, server: &HttpTarget) -> Config {
    let url = format!("http://127.0.0.1:{}/nacos/serverlist", server.port);
    let config = config.clone().text("lookup", "type", "address-server");
    config.text("lookup", "max-interval", "1s").set("lookup.settings", "interval", "1000").text(
        "lookup.settings",
        "url",
        &url,
    )
}

#[track_caller]
pub(crate) fn wait_members(node: &Node, expected: &[&String], deadline: Duration) {
    let mut expected: Vec<String> = expected.iter().map(|address| (*address).clone()).collect();
    expected.sort();
    eventually(deadline, || {
        let seen = listed_members(node);
        ensure(seen == expected, || format!("{seen:?}, not {expected:?}"))
    });
}

fn temp_member_file() -> (TempDir, PathBuf) {
    let dir = TempDir::with_prefix("muster-lists-").expect("a temporary directory");
    let file = dir.path().join("cluster.conf");
    (dir, file)
}

/// Starts a node that is expected to exit, and returns its exit code and output.
pub(crate) fn fails_to_start(config: &Config) -> (Option<i32>, String) {
    let dir = TempDir::with_prefix("muster-node-").expect("a temporary directory");
    let mut process = Process::start(&mut command(config, dir.path()), None);
    let status = process.wait(START_DEADLINE);
    // The output readers may lag behind.
    let log = eventually(SHORT_TIMEOUT, || {
        let log = process.log.text();
        if log.contains("lookup") { Ok(log) } else { Err(log) }
    });
    (status.code(), log)
}

#[test]
fn n306_member_added_to_cluster_conf_joins() {
    let ((one, first_address), (two, second_address)) = (member_config(), member_config());
    let (_dir, first) = temp_member_file();
    let (_dir, second) = temp_member_file();
    write_list(&first, std::slice::from_ref(&first_address));
    write_list(&second, &[first_address.clone(), second_address.clone()]);
    let one = Node::with(with_file(&one.set("cluster", "bootstrap-expect", "1"), &first));
    eventually(ELECTION_TIMEOUT, || {
        let reply = one.get("/nacos/v1/console/health/readiness");
        ensure(reply.status == 200, || reply.body)
    });
    let service = name("web");
    let lasting = "preserved.heart.beat.timeout%3D600000,preserved.ip.delete.timeout%3D600000";
    one.post(format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.9&port=1&metadata={lasting}"))
        .ok();

    write_list(&first, &[first_address.clone(), second_address.clone()]);
    wait_members(&one, &[&first_address, &second_address], SHORT_TIMEOUT);

    let two = Node::with(with_file(&two, &second));
    let list = eventually(ELECTION_TIMEOUT, || {
        let reply = two.get(format!("/nacos/v1/ns/instance/list?serviceName={service}"));
        ensure(reply.status != 503, || reply.body.clone()).map(|()| reply.json())
    });
    assert_eq!(list["hosts"][0]["port"], 1, "a new member has everything before it serves: {list}");
    eventually(ELECTION_TIMEOUT, || {
        let seen = [member_states(&one), member_states(&two)];
        ensure(seen == [["UP"; 2], ["UP"; 2]], || format!("{seen:?}"))
    });

    let third = unused_address();
    for (file, node) in [(&first, &one), (&second, &two)] {
        write_list(file, &[first_address.clone(), second_address.clone(), third.clone()]);
        wait_members(node, &[&first_address, &second_address, &third], SHORT_TIMEOUT);
    }
}

#[test]
fn n306_an_unreadable_file_keeps_the_old_list() {
    let ((config, own_address), other) = (member_config(), unused_address());
    let (_dir, file) = temp_member_file();
    write_list(&file, &[own_address.clone(), other.clone()]);
    let node = Node::with(with_file(&config.text("lookup", "max-interval", "1s"), &file));
    for broken in ["127.0.0.1:what", "\n# nobody\n"] {
        std::fs::write(&file, broken).expect("the list is written");
        never(Duration::from_millis(2_500), || {
            let seen = listed_members(&node);
            ensure(seen.len() == 2, || format!("{seen:?}"))
        });
    }
    std::fs::remove_file(&file).expect("the list is removed");
    eventually(SHORT_TIMEOUT, || {
        let failures = node.metric("muster_lookup_failures_in_a_row");
        ensure(failures > 0.0, || "the missing file is not counted as a failure".into())
    });
    wait_members(&node, &[&own_address, &other], SHORT_TIMEOUT);
    write_list(&file, std::slice::from_ref(&own_address));
    wait_members(&node, &[&own_address], SHORT_TIMEOUT);
}

#[test]
fn n309_address_server_is_polled_again_after_five_seconds() {
    let ((config, own_address), server) = (member_config(), HttpTarget::open(200));
    server.set_body(&own_address);
    let url = format!("http://127.0.0.1:{}/nacos/serverlist", server.port);
    let config = config.text("lookup", "type", "address-server").text("lookup.settings", "url", &url);
    let _node = Node::with(config);
    assert_eq!(server.requests()[0].line, "GET /nacos/serverlist HTTP/1.1");
    let (clock, before) = (Stopwatch::start(), server.requests().len());
    eventually(Duration::from_secs(60), || {
        let requests = server.requests().len();
        ensure(requests >= before + 2, || format!("polled {requests} times"))
    });
    assert_not_before(clock.elapsed(), 5.0);
}

#[test]
fn n309_address_server_is_unhealthy_after_twelve_failures_and_members_are_kept() {
    let ((config, own_address), server) = (member_config(), HttpTarget::open(200));
    let others = [unused_address(), unused_address()];
    server.set_body(&format!("{own_address}\n{}\n", others[0]));
    let node = Node::with(with_server(&config, &server));
    wait_members(&node, &[&own_address, &others[0]], SHORT_TIMEOUT);
    server.set_body(&format!("{own_address}\n{}\n{}\n", others[0], others[1]));
    wait_members(&node, &[&own_address, &others[0], &others[1]], SHORT_TIMEOUT);
    assert_eq!((node.metric("muster_lookup_healthy"), node.metric("muster_members")), (1.0, 3.0));

    server.set_status(503);
    eventually(Duration::from_secs(60), || {
        // Read both values from one scrape.
        let text = node.get("/metrics").body;
        let number = |name: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            line.and_then(|number| number.parse::<u32>().ok()).expect("a number")
        };
        let healthy = number("muster_lookup_healthy") == 1;
        let consecutive_failures = number("muster_lookup_failures_in_a_row");
        assert_eq!(healthy, consecutive_failures < 12, "{consecutive_failures} failures");
        ensure(!healthy, || format!("healthy after {consecutive_failures} failures"))
    });
    wait_members(&node, &[&own_address, &others[0], &others[1]], SHORT_TIMEOUT);
    server.set_body(&format!("{own_address}\n{}\n", others[1]));
    server.set_status(200);
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup_healthy"), 1.0);
    assert!(node.metric("muster_lookup_failures_total") >= 12.0);
}

#[test]
fn restart_uses_the_cached_list_if_the_source_is_down() {
    let ((config, own_address), server) = (member_config(), HttpTarget::open(200));
    let others = [unused_address(), unused_address()];
    server.set_body(&format!("{own_address}\n{}\n", others[0]));
    let mut node = Node::with(with_server(&config, &server));
    assert_eq!(node.metric("muster_lookup_from_kept_list"), 0.0);
    node.stop();
    server.set_status(500);
    node.start_again();
    wait_members(&node, &[&own_address, &others[0]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup_from_kept_list"), 1.0);
    assert!(node.metric("muster_lookup_failures_total") >= 1.0);
    assert!(node.log().contains("starting with the last list"), "{}", node.log());
    server.set_body(&format!("{own_address}\n{}\n", others[1]));
    server.set_status(200);
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup_from_kept_list"), 0.0);
}

#[test]
fn members_start_while_their_lookup_and_their_hook_are_in_quarantine() {
    let hook = format!("[[hook]]\nplugin = 'webhook'\nsettings.url = 'http://{}/'\n", unused_address());
    let mut cluster = Cluster::start_with(3, |config| config.append(&hook));
    wait_for_leader(&cluster, 3);
    for plugin in ["file", "webhook"] {
        let (code, output) = muster_at(cluster.node(0), &["plugin", "quarantine", plugin]);
        assert_eq!(code, Some(0), "{output}");
    }
    for node in cluster.all() {
        eventually(SHORT_TIMEOUT, || {
            let status = node.get("/nacos/v3/admin/muster/status").data();
            ensure(status["quarantinedPlugins"].as_array().is_some_and(|all| all.len() == 2), || {
                status.to_string()
            })
        });
    }
    (0..3).for_each(|index| cluster.stop(index));
    cluster.revive_all();
    wait_for_leader(&cluster, 3);
    assert!(cluster.all().any(|node| node.log().contains("only against the plugin's schema")));
    let (code, output) = muster_at(cluster.node(0), &["plugin", "quarantine", "file", "--release"]);
    assert_eq!(code, Some(0), "{output}");
}

/// Source: Nacos `nacos.core.address-server.retry` (5).
#[test]
fn first_start_fails_after_five_attempts_if_the_source_is_down() {
    let server = HttpTarget::open(503);
    let (status, log) = fails_to_start(&with_server(&member_config().0, &server));
    assert_eq!(server.requests().len(), 5, "{log}");
    assert!(status.is_some_and(|code| code != 0), "{status:?}");
    assert!(log.contains("lookup address-server: ") && log.contains("status 503"), "{log}");
    assert!(log.contains("no cached member list"), "{log}");
}

#[test]
fn unknown_lookup_fails_startup_and_lists_the_known_ones() {
    let (status, log) = fails_to_start(&member_config().0.text("lookup", "type", "adress-server"));
    assert!(status.is_some_and(|code| code != 0), "{status:?}");
    for text in
        ["unknown member lookup \"adress-server\"", "did you mean \"address-server\"?", "file", "standalone"]
    {
        assert!(log.contains(text), "no {text:?} in {log}");
    }
}

fn switch(node: &Node, kind: &str) -> Reply {
    node.send(&Request::new("PUT", format!("/nacos/v3/admin/core/cluster/lookup?type={kind}")))
}

#[test]
fn lookup_can_be_switched_at_runtime() {
    let ((config, own_address), server) = (member_config(), HttpTarget::open(200));
    let others = [unused_address(), unused_address(), unused_address()];
    let (_dir, file) = temp_member_file();
    write_list(&file, &[own_address.clone(), others[0].clone()]);
    server.set_body(&format!("{own_address}\n{}\n", others[1]));
    let mut node = Node::with(with_file(&config, &file));
    wait_members(&node, &[&own_address, &others[0]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup{type=\"file\"}"), 1.0);

    node.write_settings(with_server(&config, &server));
    assert_eq!(switch(&node, "address-server").data(), true);
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup{type=\"address-server\"}"), 1.0);
    assert_eq!(node.metric("muster_lookup_switches_total"), 1.0);
    let own_info = node.get("/nacos/v1/core/cluster/self").value()["data"]["extendInfo"]["lookup"].clone();
    assert_eq!(own_info, "address-server");
    // Only the new source has any effect.
    write_list(&file, &[own_address.clone(), others[2].clone()]);
    server.set_body(&format!("{own_address}\n{}\n{}\n", others[0], others[1]));
    wait_members(&node, &[&own_address, &others[0], &others[1]], SHORT_TIMEOUT);

    // Switch back through v1.
    node.write_settings(with_file(&config, &file));
    let response = node.post("/nacos/v1/core/cluster/switch/lookup?type=file").json();
    assert_eq!((&response["code"], &response["data"]), (&200.into(), &serde_json::Value::Null));
    wait_members(&node, &[&own_address, &others[2]], SHORT_TIMEOUT);
    // Switch to another file through v2, with a form body.
    let (_other_dir, other_file) = temp_member_file();
    write_list(&other_file, &[own_address.clone(), others[1].clone()]);
    node.write_settings(with_file(&config, &other_file));
    let form = Request::new("PUT", "/nacos/v2/core/cluster/lookup").form("type=file");
    assert_eq!(node.send(&form).data(), true);
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);
    // The switch survives a restart.
    node.stop();
    node.start_again();
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);
}

#[test]
fn failed_switch_reports_the_reason_and_keeps_the_current_lookup() {
    let ((config, own_address), server) = (member_config(), HttpTarget::open(503));
    let others = [unused_address(), unused_address()];
    let (_dir, file) = temp_member_file();
    write_list(&file, &[own_address.clone(), others[0].clone()]);
    let mut node = Node::with(with_file(&config, &file));

    let known = "available: address-server, dns, file, kubernetes, standalone";
    switch(&node, "fiel").has(400, "unknown member lookup \\\"fiel\\\", did you mean").has(400, known);
    let written = "lookup.type is \\\"file\\\" in the settings; set it to \\\"address-server\\\" first";
    switch(&node, "address-server").has(400, written);
    node.send(&Request::new("PUT", "/nacos/v3/admin/core/cluster/lookup")).has(400, "type");

    node.write_settings(with_server(&config, &server));
    switch(&node, "address-server").has(500, "status 503; keeping the members found by file");
    node.write_settings(with_server(&config, &server).text("lookup.settings", "url", "nonsense"));
    switch(&node, "address-server").has(400, "setting 'url'");
    node.write_settings(with_file(&config, &file).set("lookup", "min-intervall", "1"));
    switch(&node, "file").has(400, "check-config");
    node.write_settings(config.clone().text("lookup", "type", "standalone"));
    switch(&node, "standalone").has(400, "cannot become standalone");
    // The same plugin, which may read the other file during the trial.
    node.write_settings(with_file(&config, &file.with_extension("missing")));
    switch(&node, "file").has(500, "file not found");

    assert_eq!(node.metric("muster_lookup{type=\"file\"}"), 1.0);
    assert_eq!(node.metric("muster_lookup_switches_total"), 0.0);
    write_list(&file, &[own_address.clone(), others[1].clone()]);
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup_failures_total"), 0.0);
}

/// Runs `muster lookup` against `node`, and returns its exit code and all output.
pub(crate) fn lookup_command(node: &Node, args: &[&str]) -> (Option<i32>, String) {
    muster_at(node, &[&["lookup"], args].concat())
}

#[test]
fn one_command_switches_the_lookup_of_all_members_and_no_result_drops_a_voter() {
    let (members, server) = ([member_config(), member_config(), member_config()], HttpTarget::open(503));
    let addresses = members.clone().map(|(_, address)| address);
    let (_dir, file) = temp_member_file();
    write_list(&file, &addresses);
    let mut nodes = members.clone().map(|(config, _)| Node::with(with_file(&config, &file)));
    nodes.iter().for_each(crate::list_rollouts::wait_writable);
    eventually(Duration::from_secs(60), || {
        let (code, text) = lookup_command(&nodes[0], &["show"]);
        let is_connected = nodes.iter().all(|node| lookup_command(node, &["show"]).0 == Some(0));
        ensure(is_connected && code == Some(0) && text.matches("none").count() == 3, || text)
    });
    for (node, (config, _)) in nodes.iter_mut().zip(&members).take(2) {
        node.write_settings(with_server(config, &server));
    }
    let expect = |args: &[&str], code: i32, parts: &[&str]| {
        let (status, text) = lookup_command(&nodes[2], args);
        assert!(
            status == Some(code) && parts.iter().all(|part| text.contains(part)),
            "{args:?}: {status:?} {text}"
        );
    };
    let running = || {
        nodes.each_ref().map(|node| {
            node.get("/nacos/v1/core/cluster/self").value()["data"]["extendInfo"]["lookup"].clone()
        })
    };

    expect(&["switch", "dns"], 1, &["no member was switched: set lookup.type = \"dns\""]);
    expect(&["show"], 1, &["status 503"]);
    expect(&["switch", "address-server", "--force"], 1, &["status 503", "no member was switched"]);
    let new = unused_address();
    server.set_body(&format!("{}\n{}\n{new}\n", addresses[0], addresses[1]));
    server.set_status(200);
    let change = format!("adds {new}, drops {} (up)", addresses[2]);
    expect(&["show"], 0, &[&change]);
    expect(&["switch", "address-server"], 1, &[&change, "pass --force"]);
    let report: serde_json::Value =
        serde_json::from_str(&lookup_command(&nodes[0], &["show", "-o", "json"]).1).expect("JSON");
    assert_eq!(report["members"][0]["lookup"]["change"]["droppedUp"], serde_json::json!([addresses[2]]));
    assert_eq!(running(), ["file"; 3]);
    assert_eq!(listed_members(&nodes[0]).len(), 3);

    server.set_body(&addresses.join("\n"));
    expect(&["switch", "address-server"], 1, &["skipped", "Switched 2 of 3 members to address-server."]);
    assert_eq!(running(), ["address-server", "address-server", "file"]);

    let [first, second, third] = &addresses;
    server.set_body(&format!("{first}\n{second}\n{new}"));
    wait_members(&nodes[1], &[first, second, third, &new], ELECTION_TIMEOUT);
    server.set_body(&format!("{first}\n{second}"));
    expect(&["switch", "address-server", "--force"], 1, &["Switched 2 of 3", "not confirmed"]);
    eventually(Duration::from_secs(60), || {
        assert!(nodes.iter().all(|node| listed_members(node).contains(third)));
        let (_, text) = muster_at(&nodes[1], &["status"]);
        assert!(!text.contains("raft remove"), "{text}");
        ensure(text.contains(&format!("its lookup omits {third} of the Raft group")), || text)
    });
}
