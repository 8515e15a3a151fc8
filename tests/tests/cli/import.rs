//! `muster import` from a dump and from a second node.

use super::DEADLINE;
use muster_tests::login::{UserSession, admin_password, log_in, start_with_auth, token_of};
use muster_tests::node::binary;
use muster_tests::process::{Process, run, wait_for_line};
use muster_tests::proxy::Proxy;
use muster_tests::requests::publish;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Request, encode, eventually};
use serde_json::{Value, json};
use std::fmt::Write;
use std::process::Command;
use std::sync::LazyLock;

/// Hashes of `old password` and of `nacos`.
const OLD_HASH: &str = "$2a$04$abcdefghijklmnopqrstuuFkqCYl1sZhFcdBXBznR1I2LdekaY3XO";
const DEFAULT_HASH: &str = "$2y$04$abcdefghijklmnopqrstuuerq2hHYn1VxA37rxH0csAKT9iwwjCWS";

const CONFIG_COLUMNS: &str = "INSERT INTO config_info (id, data_id, group_id, tenant_id, content, gmt_create, \
                              gmt_modified, src_user, src_ip, app_name, c_desc, type) VALUES";

/// A day within the history's retention.
static YESTERDAY: LazyLock<String> = LazyLock::new(|| {
    run(Command::new("date").args(["-u", "-d", "yesterday", "+%F"]), DEADLINE).trim().to_owned()
});

fn config_row(id: usize, data_id: &str, namespace: &str, content: &str, modified: &str) -> String {
    format!(
        "{CONFIG_COLUMNS} ({id}, '{data_id}', 'G', '{namespace}', '{content}', '2020-01-01 00:00:00', \
         '{modified}', 'ann', '127.0.0.9', 'shop', 'described', 'yaml');\n"
    )
}

fn history_row(nid: usize, data_id: &str, content: &str, operation: char) -> String {
    format!(
        "INSERT INTO his_config_info (id, nid, data_id, group_id, tenant_id, content, gmt_create, gmt_modified, \
         src_user, src_ip, op_type) VALUES (0, {nid}, '{data_id}', 'G', '', '{content}', '2020-01-01 00:00:00', \
         '{} 00:{:02}:{:02}', 'bob', '127.0.0.8', '{operation}');\n",
        *YESTERDAY,
        nid / 60,
        nid % 60
    )
}

fn url(node: &Node) -> String {
    format!("http://127.0.0.1:{}/nacos", node.port())
}

fn write_dump(node: &Node, text: &str) {
    std::fs::write(node.directory().join("dump.sql"), text).expect("written");
}

pub(super) fn start(node: &Node, line: &str) -> Process {
    let mut command = Command::new(binary());
    command.arg("import").args(line.split(' ')).args(["--server", &url(node)]);
    command.env("MUSTER_SOURCE_PASSWORD", admin_password()).env("TZ", "UTC").current_dir(node.directory());
    Process::start(&mut command, None)
}

/// Runs an import, asserts its exit code, and returns its output.
#[track_caller]
pub(super) fn import(node: &Node, code: i32, line: &str) -> String {
    let (status, output) = start(node, line).finish(DEADLINE);
    assert_eq!(status.code(), Some(code), "{line}: {output}");
    output
}

#[track_caller]
pub(super) fn import_json(node: &Node, code: i32, line: &str) -> Value {
    let output = import(node, code, &format!("{line} -o json"));
    // Progress and errors are lines of their own, which JSON indents.
    let lines = output.lines().filter(|line| line.starts_with([' ', '{', '}']));
    serde_json::from_str(&lines.collect::<String>()).expect("JSON")
}

pub(super) fn count(plan: &Value, kind: &str, status: &str) -> u64 {
    let rows = plan["counts"].as_array().expect("counts").iter().filter(|row| row["kind"] == kind);
    rows.map(|row| row[status].as_u64().expect("a count")).sum()
}

fn content(node: &Node, query: &str) -> Option<String> {
    let reply = node.get(format!("/nacos/v1/cs/configs?group=G&dataId={query}"));
    assert!(matches!(reply.status, 200 | 404), "{}", reply.body);
    (reply.status == 200).then_some(reply.body)
}

fn history(node: &Node, data_id: &str) -> Vec<String> {
    let page = node.get(format!("/nacos/v3/admin/muster/config/history?groupName=G&dataId={data_id}")).data();
    let items = page["items"].as_array().expect("items").iter();
    items.map(|item| item["operation"].as_str().expect("text").to_owned()).collect()
}

#[test]
fn namespaces_are_selected_by_name_and_skipped_history_is_counted() {
    let node = Node::start();
    let dump = [
        "INSERT INTO tenant_info (kp, tenant_id, tenant_name, tenant_desc) VALUES ('1', 'dev', 'Development', ''), \
         ('1', 'id-2', 'undeclared', '');\n",
        &config_row(1, "a.yml", "dev", "a: 1", "2021-06-01 00:00:00"),
        &config_row(2, "b.yml", "undeclared", "b: 1", "2021-06-01 00:00:00"),
        &config_row(3, "c.yml", "id-2", "c: 1", "2021-06-01 00:00:00"),
        &(history_row(1, "d.yml", "d: 1", 'I') + &history_row(2, "d.yml", "d: 1", 'D'))
            .replace(&*YESTERDAY, "2021-06-01"),
    ];
    write_dump(&node, &dump.concat());
    let output = import(&node, 0, "dump.sql -n Development -n undeclared -n public --history 18000 --apply");
    assert!(output.contains("history older than config.history is left out: 2 records"), "{output}");
    let imported = ["a.yml&tenant=dev", "b.yml&tenant=undeclared", "c.yml&tenant=id-2"];
    assert_eq!(imported.map(|query| content(&node, query).is_some()), [true, true, false]);
}

#[test]
fn a_dump_is_planned_applied_and_repeated() {
    let node = Node::start();
    let large = "x".repeat(300_000);
    let dump = [
        "INSERT INTO tenant_info (kp, tenant_id, tenant_name, tenant_desc) VALUES ('1', 'dev', 'Development', '');\n",
        &config_row(1, "a.yml", "", "a: 2", "2021-06-01 00:00:00"),
        &config_row(2, "large.yml", "dev", &large, "2021-06-01 00:00:00"),
        "INSERT INTO config_info_beta (id, data_id, group_id, tenant_id, content, beta_ips) \
         VALUES (1, 'a.yml', 'G', '', 'a: beta', '127.0.0.77');\n",
        &history_row(2, "a.yml", "a: 1", 'U'),
        &history_row(1, "a.yml", "a: 1", 'I'),
        &history_row(3, "gone.yml", "gone: 1", 'D'),
        &format!(
            "INSERT INTO users (username, password, enabled) VALUES ('ann', '{OLD_HASH}', 1), \
             ('nacos', '{DEFAULT_HASH}', 1), ('LDAP_lee', '{OLD_HASH}', 1);\n"
        ),
        "INSERT INTO roles (username, role) VALUES ('nacos', 'ROLE_ADMIN'), ('ann', 'readers');\n",
        "INSERT INTO permissions (role, resource, action) VALUES ('readers', ':*:*', 'r'), ('nobody', 'dev:*:*', 'w');\n",
    ];
    write_dump(&node, &dump.concat());
    let plan = import(&node, 0, "dump.sql --history 7");
    for expected in ["password `nacos` are locked", "LDAP_lee", "no administrator yet", "to write: 13;"] {
        assert!(plan.contains(expected) && !plan.contains(&OLD_HASH[7..]), "{expected}: {plan}");
    }
    assert_eq!(content(&node, "a.yml"), None);

    let applied = import_json(&node, 0, "dump.sql --history 7 --apply");
    assert_eq!((&applied["written"], &applied["verified"]), (&json!(13), &json!(3)), "{applied}");
    assert_eq!(content(&node, "large.yml&tenant=dev"), Some(large));
    let detail = node.get("/nacos/v1/cs/configs?show=all&group=G&dataId=a.yml").json();
    let fields = ["content", "createTime", "modifyTime", "createUser", "appName", "desc", "type"];
    assert_eq!(
        json!(fields.map(|field| &detail[field])),
        json!(["a: 2", 1_577_836_800_000_u64, 1_622_505_600_000_u64, "ann", "shop", "described", "yaml"])
    );
    let beta = node.get("/nacos/v1/cs/configs?beta=true&group=G&dataId=a.yml").json();
    assert_eq!(
        (&beta["data"]["content"], &beta["data"]["betaIps"]),
        (&json!("a: beta"), &json!("127.0.0.77"))
    );

    // While clients need no login, a failed one gets a token that identifies nobody.
    let session =
        |name, password| UserSession { node: &node, token: token_of(&log_in(&node, name, password)) };
    let (ann, me) = (session("ann", "old password"), "/nacos/v3/admin/muster/access/me");
    assert_eq!(ann.data(me)["name"], "ann");
    let batch = Request::new("POST", "/nacos/v3/admin/muster/import").json(&json!({}));
    assert_eq!(node.send(&batch.header("Authorization", &format!("Bearer {}", ann.token))).status, 403);
    assert_eq!(session("nacos", "nacos").send("GET", me).status, 403);
    assert_eq!(session("LDAP_lee", "old password").send("GET", me).status, 403);

    let repeated = import_json(&node, 0, "dump.sql --history 7 --apply");
    assert_eq!((&repeated["written"], &repeated["verified"]), (&json!(0), &json!(3)), "{repeated}");
    assert_eq!(count(&repeated, "permission", "unchanged"), 1);
    assert_eq!(
        [history(&node, "a.yml"), history(&node, "gone.yml")],
        [vec!["update", "create"], vec!["delete"]]
    );
}

#[test]
fn changes_made_here_are_conflicts_and_refused_items_fail_the_import() {
    let node = Node::start();
    let dump = |content: &str, modified: &str| {
        let rows = ["edited", "deleted", "untouched"].iter().zip(1..);
        rows.map(|(name, id)| config_row(id, name, "", content, modified)).collect::<String>()
    };
    write_dump(&node, &format!("{}{CONFIG_COLUMNS} (9, 'cut", dump("one", "2021-01-01 00:00:00")));
    assert!(import(&node, 1, "dump.sql --apply").contains("nothing was written"));
    assert_eq!(content(&node, "edited"), None);

    write_dump(&node, &dump("one", "2021-01-01 00:00:00"));
    import(&node, 0, "dump.sql --apply");
    publish(&node, "edited", "local");
    node.delete("/nacos/v1/cs/configs?group=G&dataId=deleted").is(200, "true");
    let contents = || ["edited", "deleted", "untouched"].map(|name| content(&node, name).unwrap_or_default());

    write_dump(&node, &dump("two", "2022-01-01 00:00:00"));
    let plan = import_json(&node, 1, "dump.sql --apply");
    assert_eq!(["conflicting", "changed"].map(|status| count(&plan, "configuration", status)), [2, 1]);
    assert_eq!(contents(), ["local", "", "one"]);
    import(&node, 0, "dump.sql --apply --on-conflict skip");
    assert_eq!(contents(), ["local", "", "two"]);

    write_dump(&node, &dump("one", "2021-01-01 00:00:00"));
    assert!(import(&node, 1, "dump.sql --apply").contains("untouched: an earlier import brought a newer"));
    import(&node, 0, "dump.sql --apply --on-conflict overwrite");
    assert_eq!(contents(), ["one"; 3]);

    node.post("/nacos/v1/cs/capacity?tenant=small&quota=1").has(200, "true");
    let rows = [(1, "first"), (2, "second"), (3, "a name")];
    write_dump(
        &node,
        &rows.map(|(id, name)| config_row(id, name, "small", "x", "2021-01-01 00:00:00")).concat(),
    );
    let plan = import(&node, 0, "dump.sql");
    assert!(
        plan.contains("small/G/second: namespace 'small' has reached") && plan.contains("G/a name: "),
        "{plan}"
    );
    assert!(import(&node, 1, "dump.sql --apply").contains("not imported: 2"));
    assert_eq!(content(&node, "first&tenant=small").as_deref(), Some("x"));
    import(&node, 0, "dump.sql --apply --allow-partial");
}

#[test]
fn a_killed_import_is_completed_by_the_next() {
    const COUNT: usize = 1_200;
    let node = Node::start();
    let mut dump = String::new();
    for id in 1..=COUNT {
        let name = format!("c{id}");
        write!(
            dump,
            "{}{}",
            config_row(id, &name, "", "x", "2021-06-01 00:00:00"),
            history_row(id, &name, "x", 'I')
        )
        .expect("written");
    }
    write_dump(&node, &dump);
    let mut first = start(&node, "dump.sql --history 7 --apply");
    eventually(DEADLINE, || ensure(!history(&node, "c1").is_empty(), || first.log.text()));
    first.kill();
    let second = import_json(&node, 0, "dump.sql --history 7 --apply");
    assert_eq!(second["verified"], COUNT);
    assert!(count(&second, "history", "unchanged") > 0, "{second}");
    for id in (1..=COUNT).step_by(25) {
        assert_eq!(history(&node, &format!("c{id}")), ["create"], "c{id}");
    }
    let audit = node.get("/nacos/v3/admin/muster/audit").body;
    assert!(audit.contains("import of 500 configuration items"), "{audit}");
}

#[test]
fn follow_copies_changes_until_they_are_made_here() {
    let (mut source, node) = (start_with_auth(Config::new()), Node::start());
    let token = UserSession::admin(&source).token;
    let change = |source: &Node, method: &str, target: &str| {
        UserSession { node: source, token: token.clone() }
            .send(method, &format!("/nacos/v1/{target}"))
            .has(200, "");
    };
    let set = |source: &Node, name: &str, content: &str| {
        change(source, "POST", &format!("cs/configs?group=G&dataId={name}&content={content}"));
    };
    let instance = |port: u16| format!("ns/instance?serviceName=db&ephemeral=false&ip=127.0.0.1&port={port}");
    let service = || node.get("/nacos/v3/admin/muster/service-state?serviceName=db").data();
    let expect = |name: &str, expected: Option<&str>| {
        eventually(DEADLINE, || ensure(content(&node, name).as_deref() == expected, || name.to_owned()));
    };
    ["changed", "deleted", "moved"].iter().for_each(|name| set(&source, name, "one"));
    change(&source, "POST", "ns/service?serviceName=db&protectThreshold=0.3");
    let checker = encode(r#"{"type":"NONE"}"#);
    let check =
        format!("clusterName=DEFAULT&checkPort=9&useInstancePort4Check=false&healthChecker={checker}");
    change(&source, "PUT", &format!("ns/cluster?serviceName=db&{check}"));
    [1, 2].iter().for_each(|port| change(&source, "POST", &instance(*port)));

    assert!(import(&node, 2, &url(&node)).contains("the source is the cluster that --server names"));
    // Muster does not reveal its users' password hashes.
    let line = format!("{} --source-user nacos --follow --allow-partial --interval 100ms", url(&source));
    let mut follower = start(&node, &line);
    wait_for_line(&follower.log, "caught up", DEADLINE);
    let state = service();
    assert_eq!(
        json!([
            state["protectThreshold"],
            state["checks"][0]["healthChecker"]["type"],
            state["checks"][0]["port"]
        ]),
        json!([0.3, "NONE", 9])
    );

    publish(&node, "moved", "local");
    set(&source, "moved", "two");
    set(&source, "changed", "two");
    change(&source, "DELETE", "cs/configs?group=G&dataId=deleted");
    change(&source, "POST", "cs/configs?group=G&dataId=changed&content=beta&betaIps=127.0.0.77");
    change(&source, "POST", "auth/users?username=ann&password=old-password");
    change(&source, "PUT", &format!("{}&weight=5&enabled=false", instance(1)));
    change(&source, "DELETE", &instance(2));
    expect("changed", Some("two"));
    expect("deleted", None);
    let has_logged = |text: &str| {
        eventually(DEADLINE, || ensure(follower.log.text().contains(text), || follower.log.text()));
    };
    has_logged("public/G/moved changed in the source, but was not copied");
    has_logged("copied beta public/G/changed");
    has_logged("copied user ann");
    has_logged("copied instance 127.0.0.1:1");
    has_logged("deleted instance 127.0.0.1:2");
    let instances = service()["instances"].clone();
    assert_eq!(
        json!([instances[0]["weight"], instances[0]["enabled"], instances[1]]),
        json!([5.0, false, null])
    );

    source.kill();
    has_logged("cannot follow configurations");
    has_logged("cannot follow services");
    source.start_again();
    eventually(DEADLINE, || {
        let session = UserSession { node: &source, token: token.clone() };
        let reply = session.send("POST", "/nacos/v1/cs/configs?group=G&dataId=late&content=one");
        ensure(reply.status == 200, || reply.body.clone())
    });
    expect("late", Some("one"));
    assert_eq!(["changed", "moved"].map(|name| content(&node, name).unwrap_or_default()), ["two", "local"]);
    assert_eq!(service()["instances"], instances);
    follower.terminate();
    let (status, output) = follower.finish(DEADLINE);
    assert!(status.success(), "{output}");
}

#[test]
fn follow_keeps_an_ephemeral_instance_disabled_and_ends_when_the_name_moves() {
    let (source, node) = (Node::start(), Node::start());
    let name = Proxy::for_clients(source.port());
    let no_expiry =
        encode(r#"{"preserved.heart.beat.timeout":"600000","preserved.ip.delete.timeout":"600000"}"#);
    let instance = |port: u16| {
        format!("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port={port}&metadata={no_expiry}")
    };
    source.post(instance(1)).ok();
    source.post(instance(2)).ok();
    source.put(format!("{}&enabled=false", instance(2))).ok();
    let ports = || {
        let list = node.get("/nacos/v1/ns/instance/list?serviceName=web").json();
        list["hosts"].as_array().expect("hosts").iter().map(|host| host["port"].clone()).collect::<Value>()
    };
    let mut follower = start(&node, &format!("http://127.0.0.1:{} --follow --interval 100ms", name.port()));
    wait_for_line(&follower.log, "caught up", DEADLINE);
    assert_eq!(ports(), json!([1]));

    name.repoint(node.port());
    let (status, output) = follower.finish(DEADLINE);
    assert!(status.success() && output.contains("the source is now this cluster"), "{output}");
    node.post(instance(2)).ok();
    node.post(instance(1)).ok();
    assert_eq!(ports(), json!([1]));
}
