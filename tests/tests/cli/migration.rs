//! Configurations, roles and the lease under `muster import --follow --two-way`. A second node or the mock
//! stands for Nacos.

use super::DEADLINE;
use super::import::{count, import, import_json, start};
use muster_tests::cli::muster_at;
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin, cli, run_cli, start_with_auth};
use muster_tests::nacos::{MockNacos, NACOS_2, PASSWORD, PASSWORD_HASH};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, wait_for_line};
use muster_tests::requests::{publish, publish_with};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, eventually};
use serde_json::{Value, json};

const CONFIGS: &str = "/nacos/v1/cs/configs";

fn line(nacos: &Node) -> String {
    format!("http://127.0.0.1:{} --follow --two-way --skip-users --interval 100ms", nacos.port())
}

fn link(node: &Node, line: &str) -> Process {
    let link = start(node, line);
    wait_for_line(&link.log, "caught up", DEADLINE);
    link
}

fn try_muster(node: &Node, line: &str) -> (Option<i32>, String) {
    muster_at(node, &line.split(' ').collect::<Vec<_>>())
}

/// Asserts that a command prints `text` and exits with `code`.
#[track_caller]
fn muster(node: &Node, code: i32, line: &str, text: &str) {
    let (found, output) = try_muster(node, line);
    assert!(found == Some(code) && output.contains(text), "{line}: {found:?} {output}");
}

/// Waits until `muster status` prints `text` and succeeds.
#[track_caller]
fn wait_for_status(node: &Node, text: &str) {
    eventually(DEADLINE, || {
        let (code, output) = try_muster(node, "status");
        ensure(code == Some(0) && output.contains(text), || output)
    });
}

/// Waits until `muster migration status` prints `text`, or no longer does. Returns its output.
#[track_caller]
fn wait_for_listing(node: &Node, text: &str, is_listed: bool) -> String {
    eventually(DEADLINE, || {
        let (code, output) = try_muster(node, "migration status");
        ensure(code == Some(0) && output.contains(text) == is_listed, || output.clone()).map(|()| output)
    })
}

fn content(node: &Node, name: &str) -> Option<String> {
    let reply = node.get(format!("{CONFIGS}?group=G&dataId={name}"));
    assert!(matches!(reply.status, 200 | 404), "{}", reply.body);
    (reply.status == 200).then_some(reply.body)
}

#[track_caller]
fn wait_for(node: &Node, name: &str, expected: Option<&str>) {
    eventually(DEADLINE, || ensure(content(node, name).as_deref() == expected, || name.to_owned()));
}

#[test]
fn one_side_is_writable_and_a_switch_loses_no_change() {
    const FIX: &str = "muster migration switch muster";
    const DUBBO: &str = "shop.Orders:::provider:orders";
    let (nacos, node) = (Node::start(), Node::start());
    publish(&nacos, "a", "1");
    publish(&nacos, "gone", "1");
    publish(&node, "own", "1");
    let plan = import(&node, 0, &format!("http://127.0.0.1:{} --two-way --skip-users", nacos.port()));
    assert!(plan.contains("will be published in Nacos once Muster is writable: public/G/own"), "{plan}");
    muster(&node, 0, "migration status", "No migration is in progress");

    let mut link = link(&node, &line(&nacos));
    node.post(format!("{CONFIGS}?group=G&dataId=a&content=2")).has(400, FIX);
    node.post(format!("{CONFIGS}?group=G&dataId=a&content=2&betaIps=127.0.0.9")).has(400, FIX);
    node.delete(format!("{CONFIGS}?group=G&dataId=a")).has(400, FIX);
    node.post("/nacos/v2/cs/config?group=G&dataId=new&content=2").has(400, FIX);
    node.put("/nacos/v3/admin/cs/config/metadata?groupName=G&dataId=a&desc=x").has(400, FIX);
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    for request in ["ConfigPublishRequest", "ConfigRemoveRequest"] {
        let reply = client.call(request, &json!({"dataId": "a", "group": "G", "content": "2"}).to_string());
        assert!(format!("{reply:?}").contains(FIX), "{reply:?}");
    }
    publish(&node, DUBBO, "definition");
    wait_for(&nacos, DUBBO, Some("definition"));

    publish(&nacos, "a", "last-in-nacos");
    muster(&node, 0, "migration switch muster", "writable in Muster");
    assert_eq!(content(&node, "a").as_deref(), Some("last-in-nacos"));
    publish(&node, "a", "last-in-muster");
    node.delete(format!("{CONFIGS}?group=G&dataId=gone")).is(200, "true");
    muster(&node, 0, "migration switch nacos", "writable in Nacos");
    let contents = ["a", "own", "gone"].map(|name| content(&nacos, name));
    assert_eq!(json!(contents), json!(["last-in-muster", "1", null]));
    publish(&nacos, "a", "back");
    wait_for(&node, "a", Some("back"));

    wait_for_status(&node, "writable in Nacos; the link is running, lag ");
    node.get("/nacos/metrics").has(200, "\nmuster_migration_lag_seconds ");
    muster(&node, 0, "migration end", "Ended");
    let (status, output) = link.finish(DEADLINE);
    assert!(status.success() && output.contains("The migration has ended"), "{output}");
    publish(&node, "a", "free");
    let digests = node.get("/nacos/v3/admin/muster/migration/digests").data();
    assert!(
        digests["items"].as_array().expect("items").iter().all(|item| item["base"].is_null()),
        "{digests}"
    );
}

#[test]
fn a_write_on_the_wrong_side_survives_restarts_until_it_is_resolved() {
    let (nacos, mut node) = (Node::start(), Node::start());
    ["both", "there", "here"].iter().for_each(|name| publish(&nacos, name, "1"));
    let mut first = link(&node, &line(&nacos));
    muster(&node, 0, "migration switch muster", "writable in Muster");
    first.terminate();
    assert!(first.wait(DEADLINE).success(), "{}", first.log.text());
    node.stop();
    node.start_again();
    wait_for_status(&node, "the link to Nacos is not running");
    muster(&node, 1, "migration switch nacos", "the link is not running");
    muster(&node, 1, "migration end", "the link is not running");
    muster(&node, 0, "instance register web 127.0.0.5:80", "Registered");
    for action in ["drain 127.0.0.5 --force", "disable web 127.0.0.5:80"] {
        muster(&node, 1, &format!("instance {action}"), "Nacos may not see it: the link is not running");
    }
    assert!(import(&node, 1, &line(&nacos).replace(" --two-way", "")).contains("add --two-way"));
    let other = line(&nacos).replace("127.0.0.1", "localhost");
    assert!(import(&node, 1, &other).contains("name that URL"));

    ["both", "there"].iter().for_each(|name| publish(&nacos, name, "nacos"));
    ["both", "here"].iter().for_each(|name| publish(&node, name, "muster"));
    // The first address is down, and the migration does not know it.
    let second = start(&node, &format!("http://127.0.0.1:{},{}", free_port(), line(&nacos)));
    assert!(
        wait_for_line(&second.log, "incomplete", DEADLINE).contains("conflicts: 2"),
        "{}",
        second.log.text()
    );
    muster(&node, 0, "migration status", "With a version of their own in Nacos: 2");
    let contents = |side| json!(["both", "there", "here"].map(|name| content(side, name)));
    assert_eq!(contents(&nacos), json!(["nacos", "nacos", "muster"]));
    assert_eq!(contents(&node), json!(["muster", "1", "muster"]));
    wait_for_status(&node, "changed in Nacos although Muster is the writable side: 2");
    muster(&node, 1, "migration end", "conflicts: 2");
    muster(&node, 1, "migration switch nacos", "Muster stays writable: public/G/both differs");

    publish(&node, "there", "nacos");
    muster(&node, 1, "migration overwrite public/G/here", "lists no conflict");
    muster(&node, 0, "migration overwrite public/G/both", "will copy public/G/both from Muster");
    wait_for_line(&second.log, "caught up", DEADLINE);
    assert_eq!(contents(&nacos), json!(["muster", "nacos", "muster"]));
}

#[test]
fn a_caller_who_may_only_use_services_learns_of_a_stopped_link() {
    let nacos = Node::start();
    let node = start_with_auth(Config::new());
    let deployer = UserSession::admin(&node).create_user("deployer", &[("public:*:naming/*", "rw")]);
    let state = |id: &str| deployer.data(&format!("/nacos/v3/admin/muster/migration/link?namespaceId={id}"));
    let expect = |code: i32, line: &str, text: &str| {
        let mut command = cli(&node, &line.split(' ').collect::<Vec<_>>());
        command.env("MUSTER_TOKEN", &deployer.token);
        let (status, output) = Process::start(&mut command, None).finish(DEADLINE);
        assert!(status.code() == Some(code) && output.contains(text), "{line}: {status} {output}");
    };
    expect(0, "instance register web 127.0.0.5:80", "Registered");
    expect(0, "instance disable web 127.0.0.5:80", "Disabled");

    let mut link = link(&node, &format!("{} --namespace public", line(&nacos)));
    eventually(DEADLINE, || ensure(state("public")["copying"] == true, || link.log.text()));
    link.terminate();
    assert!(link.wait(DEADLINE).success(), "{}", link.log.text());
    assert_eq!(state("public"), json!({"copying": false}));
    assert_eq!(state("other"), json!({"copying": null}));
    for action in ["enable web 127.0.0.5:80", "drain 127.0.0.5 --force -n public", "disable web 127.0.0.5:80"]
    {
        expect(1, &format!("instance {action}"), "Nacos may not see it: the link is stopped");
    }
}

#[test]
fn what_nacos_loses_after_the_switch_stays_on_muster() {
    const STATE: &str = "/nacos/v3/admin/muster/service-state?serviceName=db";
    let [nacos, node] = [(); 2].map(|()| Node::start());
    let instance =
        |port: u16| format!("/nacos/v1/ns/instance?serviceName=db&ephemeral=false&ip=127.0.0.1&port={port}");
    nacos.post("/nacos/v1/ns/service?serviceName=db&protectThreshold=0.5").ok();
    muster(&nacos, 0, "service check db NONE", "");
    nacos.post(instance(1)).ok();
    nacos.post(instance(2)).ok();
    let clients = || import(&node, 0, &format!("http://127.0.0.1:{} --clients", nacos.port()));
    assert!(clients().contains("persistent instance"));
    let mut first = link(&node, &line(&nacos));
    assert!(!clients().contains("persistent instance"));
    muster(&node, 0, "migration switch muster", "writable in Muster");
    let before = node.get(STATE).data();

    nacos.delete(instance(1)).ok();
    nacos.delete(instance(2)).ok();
    nacos.delete("/nacos/v1/ns/service?serviceName=db").ok();
    let removed =
        |part: &str| format!("{part} public/DEFAULT_GROUP/db was removed in Nacos, but not on Muster");
    for part in ["service", "check DEFAULT of", "127.0.0.1:1 of", "127.0.0.1:2 of"] {
        wait_for_listing(&node, &removed(part), true);
    }
    // A removal is stored once a second listing has confirmed it.
    eventually(DEADLINE, || {
        let bases = node.get("/nacos/v3/admin/muster/migration/items").body;
        ensure(bases.matches("[false,null]").count() == 4, || bases)
    });
    first.terminate();
    first.wait(DEADLINE);
    muster(&node, 0, "migration switch nacos --force", "writable in Nacos");
    let _second = link(&node, &line(&nacos));
    assert_eq!(node.get(STATE).data(), before);

    node.delete(instance(2)).ok();
    let status = wait_for_listing(&node, "127.0.0.1:2 of", false);
    assert!(status.contains(&removed("127.0.0.1:1 of")) && !status.contains("register it"), "{status}");
}

#[test]
fn a_second_link_is_refused_and_a_silent_one_is_replaced() {
    let (nacos, node) = (Node::start(), Node::start());
    let mut first = link(&node, &line(&nacos));
    assert!(import(&node, 1, &line(&nacos)).contains("stop it first"));
    first.signal("STOP");
    // A renewal that was already sent may refuse one more attempt.
    let _second = eventually(DEADLINE, || {
        let mut second = start(&node, &line(&nacos));
        let has_started = eventually(DEADLINE, || {
            let has_started = second.log.line("caught up").is_some();
            ensure(has_started || second.exit_status().is_some(), || second.log.text()).map(|()| has_started)
        });
        ensure(has_started, || second.log.text()).map(|()| second)
    });
    first.signal("CONT");
    let (status, output) = first.finish(DEADLINE);
    assert!(status.code() == Some(1) && output.contains("has taken over the link"), "{output}");
}

fn mock_source(node: &Node, nacos: &MockNacos) -> String {
    std::fs::write(node.directory().join("password"), PASSWORD).expect("written");
    format!("{} --source-user nacos --source-password-file password", nacos.url())
}

fn link_mock(node: &Node, nacos: &MockNacos, flags: &str) -> Process {
    start(
        node,
        &format!("{} --skip-users --follow --two-way --interval 100ms{flags}", mock_source(node, nacos)),
    )
}

/// Returns a Nacos 2 without services, with `size` configurations that all have the content `1`.
fn mock(size: usize) -> MockNacos {
    let nacos = MockNacos::start(NACOS_2);
    let items: Vec<_> =
        (0..size).map(|id| json!({"dataId": format!("c{id}"), "group": "G", "content": "1"})).collect();
    let page = |items: &[_]| json!({"totalCount": items.len(), "pageItems": items}).to_string();
    nacos.respond("/v1/console/namespaces", 200, r#"{"code":200,"data":[]}"#);
    nacos.respond("/v1/cs/configs?search=accurate&tenant=", 200, &page(&items));
    nacos.respond("/v1/cs/configs?search=blur", 200, &page(&items));
    nacos.respond("/v1/cs/configs?show=all", 200, r#"{"content":"1"}"#);
    nacos.respond("/v1/ns/catalog/services?withInstances=false", 200, r#"{"count":0,"serviceList":[]}"#);
    nacos.respond("/v1/ns/catalog/services?withInstances=true", 200, "[]");
    nacos
}

#[test]
fn a_change_goes_to_the_tenant_that_has_the_configuration_and_a_new_one_to_both() {
    let (nacos, node) = (mock(0), Node::start());
    let page = r#"{"totalCount":1,"pageItems":[{"dataId":"old","group":"G","content":"1"}]}"#;
    nacos.respond("/v1/cs/configs?search=accurate&tenant=public", 200, page);
    nacos.respond("/v1/cs/configs?show=all", 200, "");
    nacos.respond("/v1/cs/configs?show=all&dataId=old&tenant=public", 200, r#"{"content":"1"}"#);
    nacos.accept_writes("/v1/cs/configs");
    publish(&node, "old", "1");
    let link = link_mock(&node, &nacos, " --writable muster");
    wait_for_line(&link.log, "caught up", DEADLINE);
    publish(&node, "old", "2");
    publish(&node, "new", "2");
    let is_written = |(name, tenant)| {
        nacos.requests(&format!("POST {CONFIGS}?dataId={name}&group=G&tenant={tenant} ")) > 0
    };
    let expected = [("old", "public"), ("new", ""), ("new", "public")];
    eventually(DEADLINE, || ensure(expected.into_iter().all(is_written), || link.log.text()));
    assert!(!is_written(("old", "")));
}

#[test]
fn the_plan_names_what_nacos_would_not_take_and_a_flag_hides_nothing() {
    let (nacos, node) = (mock(0), Node::start());
    let metadata = format!("a%3D{}", "x".repeat(950));
    node.post(format!("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=1&metadata={metadata}")).ok();
    nacos.respond("/v2/ns/client/service/publisher/list", 500, "out of order");
    let link = link_mock(&node, &nacos, " --allow-partial");
    let item = "instance 127.0.0.1:1 of public/DEFAULT_GROUP/web is not copied to Nacos";
    assert!(wait_for_line(&link.log, "incomplete", DEADLINE).contains(item), "{}", link.log.text());
    assert!(link.log.text().contains("once they are on Muster: 127.0.0.1:1"), "{}", link.log.text());
    wait_for_status(&node, "items that differ between Nacos and Muster: 1");
    muster(&node, 0, "migration status", item);
    node.post("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=2").ok();
    muster(&node, 1, "instance disable web 127.0.0.1:2", "the link cannot copy 127.0.0.1:2 of web");
}

#[test]
fn a_link_waits_for_nacos_only_during_a_migration() {
    let nacos = mock(0);
    let node = Node::start();
    let start_in_outage = || {
        nacos.set_down(true);
        link_mock(&node, &nacos, "")
    };
    let catch_up = |mut link: Process| {
        wait_for_line(&link.log, "caught up", DEADLINE);
        link.terminate();
        assert!(link.wait(DEADLINE).success(), "{}", link.log.text());
    };
    assert_eq!(start_in_outage().wait(DEADLINE).code(), Some(1));
    nacos.set_down(false);
    catch_up(link_mock(&node, &nacos, ""));

    let link = start_in_outage();
    wait_for_listing(&node, "HTTP 503", true);
    nacos.set_down(false);
    catch_up(link);

    let mut link = start_in_outage();
    wait_for_line(&link.log, "muster: waiting for Nacos", DEADLINE);
    muster(&node, 0, "migration end --force", "Ended");
    let (status, output) = link.finish(DEADLINE);
    assert!(status.success() && output.contains("The migration has ended"), "{output}");
}

#[test]
fn a_name_that_either_side_rejects_is_left_out() {
    let nacos = mock(0);
    let node = Node::start();
    let page = r#"{"totalCount":1,"pageItems":[{"dataId":"a b","group":"G","content":"1"}]}"#;
    nacos.respond("/v1/cs/configs?search=accurate&tenant=", 200, page);
    nacos.respond("/v1/cs/configs?show=all&dataId=own", 400, "invalid dataId");
    publish(&node, "own", "1");
    let link = link_mock(&node, &nacos, "");
    let line = wait_for_line(&link.log, "incomplete", DEADLINE);
    assert!(line.contains("G/a b is not copied") && line.contains("G/own is not copied"), "{line}");
}

#[test]
fn idle_rounds_read_one_configuration_each() {
    let (nacos, node) = (mock(100), Node::start());
    let link = link_mock(&node, &nacos, "");
    wait_for_line(&link.log, "caught up", DEADLINE);
    let rounds = || nacos.requests("search=accurate&dataId=&group=&tenant=&");
    let (rounds_before, reads_before) = (rounds(), nacos.requests("dataId=c"));
    eventually(DEADLINE, || ensure(rounds() >= rounds_before + 12, || link.log.text()));
    let reads = nacos.requests("dataId=c") - reads_before;
    assert!((2..=2 * (rounds() - rounds_before + 1)).contains(&reads), "{reads}");
}

#[test]
fn a_switch_finds_a_beta_release_that_no_round_has_read() {
    let nacos = mock(100);
    let node = Node::start();
    let _link = link(&node, &format!("{} --skip-users --follow --two-way", mock_source(&node, &nacos)));
    let beta = json!({"code": 200, "data": {"content": "2", "betaIps": "127.0.0.9"}});
    nacos.respond("/v1/cs/configs?beta=true&dataId=c99", 200, &beta.to_string());
    muster(&node, 1, "migration switch muster", "public/G/c99 has a beta release");
}

#[test]
fn a_write_that_nacos_2_does_not_store_is_left_out() {
    let (nacos, node) = (mock(1), Node::start());
    nacos.accept_writes("/v1/cs/configs");
    publish(&node, "c0", "1");
    let link = link_mock(&node, &nacos, " --writable muster");
    wait_for_line(&link.log, "caught up", DEADLINE);
    publish_with(&node, "c0", "a+b", "&type=yaml&config_tags=x");
    assert!(
        wait_for_line(&link.log, "incomplete", DEADLINE)
            .contains("Nacos accepted it, but has another content")
    );
    assert!(
        nacos.requests(
            "POST /nacos/v1/cs/configs?dataId=c0&group=G&tenant= content=a%2Bb&type=yaml&config_tags=x"
        ) > 0
    );
    muster(&node, 1, "migration switch nacos", "public/G/c0 differs");
}

/// Gives Nacos these users with a role each, and lets these roles write a namespace each.
fn serve_accounts(nacos: &MockNacos, users: &[(&str, &str)], grants: &[(&str, &str)]) {
    let respond = |kind: &str, items: &[(&str, &str)], item: fn(&(&str, &str)) -> Value| {
        let page = json!({"totalCount": items.len(), "pageItems": items.iter().map(item).collect::<Value>()});
        nacos.respond(&format!("/v1/auth/{kind}"), 200, &page.to_string());
    };
    respond("users", users, |(user, _)| json!({"username": user, "password": PASSWORD_HASH}));
    respond("roles", users, |(user, role)| json!({"username": user, "role": role}));
    respond(
        "permissions",
        grants,
        |(role, id)| json!({"role": role, "resource": format!("{id}:*:*"), "action": "rw"}),
    );
}

/// Runs `muster access role`.
fn role(node: &Node, line: &str) -> String {
    run_cli(node, &["access", "role"].into_iter().chain(line.split(' ')).collect::<Vec<_>>())
}

/// Returns the permissions of all roles, and the users that have one of the tests' roles.
fn grants_and_holders(node: &Node) -> String {
    let users = run_cli(node, &["access", "user", "list"]);
    let holders = users.lines().filter(|line| line.contains("developers") || line.contains("approvers"));
    role(node, "list") + &holders.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn wait_for_roles(node: &Node, text: &str, is_listed: bool) {
    eventually(DEADLINE, || {
        let roles = grants_and_holders(node);
        ensure(roles.contains(text) == is_listed, || roles)
    });
}

#[test]
fn an_import_makes_nobody_an_approver() {
    let nacos = mock(0);
    let rule = "[[config.approval]]\nnamespace = 'prod'\napprovers = 'owners'\n";
    let node = Node::with(muster_tests::Config::new().append(rule));
    serve_accounts(&nacos, &[("dev1", "developers"), ("dev2", "owners")], &[("developers", "prod")]);
    let plan = import_json(&node, 1, &format!("{} --apply", mock_source(&node, &nacos)));
    assert_eq!([count(&plan, "role", "conflicting"), count(&plan, "role", "new")], [1, 1], "{plan}");
    assert!(plan["conflicts"].to_string().contains("an approval rule names it"), "{plan}");
}

#[test]
fn a_role_with_the_name_of_one_of_musters_is_merged_only_on_request() {
    let (nacos, node) = (mock(0), Node::start());
    role(&node, "assign developers oidc-group:staff");
    role(&node, "grant developers own:*:* r");
    role(&node, "assign approvers oidc-group:staff");
    let users = [("dev1", "developers"), ("dev2", "approvers")];
    serve_accounts(&nacos, &users, &[("developers", "prod")]);
    let (source, before) = (mock_source(&node, &nacos), grants_and_holders(&node));
    let plan = import_json(&node, 1, &format!("{source} --apply"));
    assert_eq!([count(&plan, "role", "conflicting"), count(&plan, "permission", "new")], [2, 0], "{plan}");
    assert!(plan["conflicts"].to_string().contains("Rename the role on one side"), "{plan}");

    let _link = link(&node, &format!("{source} --follow --two-way --interval 100ms --on-conflict skip"));
    muster(&node, 0, "migration status", "role developers of dev1 is not copied: Muster has its own role");
    assert_eq!(grants_and_holders(&node), before);
    // A holder in common does not make it the same role.
    role(&node, "assign developers dev1");
    eventually(DEADLINE, || {
        let (_, status) = try_muster(&node, "migration status");
        ensure(status.contains("permission prod:*:* rw of developers is not copied"), || status)
    });
    assert!(!grants_and_holders(&node).contains("prod:*:*"));

    import(&node, 0, &format!("{source} --apply --on-conflict overwrite"));
    let roles = grants_and_holders(&node);
    assert!(["dev2", "prod:*:*", "own:*:*"].iter().all(|text| roles.contains(text)), "{roles}");
    assert_eq!(import_json(&node, 0, &format!("{source} --apply"))["written"], 0);
}

#[test]
fn an_imported_role_follows_nacos_although_a_group_holds_it() {
    let (nacos, node) = (mock(0), Node::start());
    let (source, users) = (mock_source(&node, &nacos), [("dev1", "developers")]);
    let grants = ["first", "second", "third"].map(|namespace| ("developers", namespace));
    serve_accounts(&nacos, &users, &grants[..1]);
    import(&node, 0, &format!("{source} --apply"));
    role(&node, "assign developers oidc-group:staff");
    serve_accounts(&nacos, &users, &grants[..2]);
    assert_eq!(import_json(&node, 0, &format!("{source} --apply"))["written"], 1);

    let line = format!("{source} --follow --two-way --interval 100ms");
    let mut first = link(&node, &line);
    serve_accounts(&nacos, &users, &grants);
    wait_for_roles(&node, "third:*:*", true);
    serve_accounts(&nacos, &[], &grants);
    wait_for_roles(&node, "dev1", false);
    first.terminate();
    assert!(first.wait(DEADLINE).success(), "{}", first.log.text());

    serve_accounts(&nacos, &[], &grants[..2]);
    let _second = link(&node, &line);
    let roles = grants_and_holders(&node);
    assert!(roles.contains("second:*:*") && !roles.contains("third:*:*"), "{roles}");
    serve_accounts(&nacos, &[("dev2", "developers")], &grants[..2]);
    wait_for_roles(&node, "dev2", true);
}

#[test]
fn a_role_without_users_follows_nacos_unless_it_has_permissions_of_its_own() {
    let nacos = mock(0);
    let node = Node::start();
    let source = mock_source(&node, &nacos);
    role(&node, "assign developers oidc-group:staff");
    role(&node, "grant developers first:*:* rw");
    role(&node, "grant developers own:*:* rw");
    role(&node, "unassign developers oidc-group:staff");
    let grants = ["first", "second"].map(|namespace| ("developers", namespace));
    serve_accounts(&nacos, &[("dev1", "developers")], &grants);
    let plan = import_json(&node, 1, &format!("{source} --apply"));
    assert_eq!(count(&plan, "role", "conflicting"), 1, "{plan}");

    role(&node, "revoke developers own:*:* rw");
    let _link = link(&node, &format!("{source} --follow --two-way --interval 100ms"));
    wait_for_roles(&node, "dev1", true);
    serve_accounts(&nacos, &[], &grants);
    wait_for_roles(&node, "dev1", false);
    assert!(role(&node, "list").contains("second:*:*"));
    serve_accounts(&nacos, &[], &grants[..1]);
    wait_for_roles(&node, "second:*:*", false);
    serve_accounts(&nacos, &[("dev2", "developers")], &grants[..1]);
    wait_for_roles(&node, "dev2", true);
    assert!(role(&node, "list").contains("first:*:*"));
}

#[test]
fn an_administrator_with_another_password_is_listed_without_a_warning() {
    let nacos = mock(0);
    let node = Node::with(Config::new().text("access", "administration", "open"));
    bootstrap_admin(&node);
    serve_accounts(&nacos, &[("nacos", "ROLE_ADMIN")], &[]);
    let source = mock_source(&node, &nacos);
    let link = link(&node, &format!("{source} --follow --two-way --interval 100ms --on-conflict skip"));
    assert!(link.log.text().contains("pass --history DAYS"), "{}", link.log.text());
    muster(&node, 0, "migration status", "user nacos is not copied");
    let (_, status) = try_muster(&node, "status");
    assert!(status.contains("the link is running") && !status.contains("items that differ"), "{status}");
}

#[test]
fn the_end_sees_what_changed_in_nacos_just_before() {
    let (nacos, node) = (mock(0), Node::start());
    serve_accounts(&nacos, &[("dev1", "developers")], &[]);
    let _link = link(&node, &format!("{} --follow --two-way --interval 1s", mock_source(&node, &nacos)));
    muster(&node, 0, "migration switch muster", "writable in Muster");
    let list = |items: Value| {
        let page = json!({"totalCount": items.as_array().expect("items").len(), "pageItems": items});
        for search in ["accurate&tenant=", "blur"] {
            nacos.respond(&format!("/v1/cs/configs?search={search}"), 200, &page.to_string());
        }
    };
    list(json!([{"dataId": "late", "group": "G", "content": "1"}]));
    muster(&node, 1, "migration end", "conflicts: 1");
    list(json!([]));
    eventually(DEADLINE, || {
        let (_, status) = try_muster(&node, "migration status");
        ensure(!status.contains("public/G/late"), || status)
    });
    serve_accounts(&nacos, &[], &[]);
    muster(&node, 0, "migration end", "user dev1 was removed in Nacos, but not on Muster");
}
