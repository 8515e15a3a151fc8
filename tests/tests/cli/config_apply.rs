//! `muster config apply`.

use super::DEADLINE;
use super::config::config_ok;
use muster_tests::encryption::{restart_with_keys, with_keys};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::proxy::Proxy;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Http, Node, Request, encode, eventually};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;
use std::sync::Mutex;
use tempfile::TempDir;

/// A directory to apply.
struct Checkout(TempDir);

impl Checkout {
    fn new(files: &[(&str, &str)]) -> Self {
        let checkout = Self(TempDir::with_prefix("muster-apply-").expect("a temporary directory"));
        files.iter().for_each(|(name, content)| checkout.write(name, content));
        checkout
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, content).expect("written");
    }

    fn remove(&self, name: &str) {
        fs::remove_file(self.0.path().join(name)).expect("removed");
    }

    /// Applies the directory, and checks the exit code and parts of the output.
    #[track_caller]
    fn apply_as(&self, port: u16, token: Option<&str>, args: &[&str], code: i32, parts: &[&str]) -> String {
        let mut command = Command::new(binary());
        command.current_dir(self.0.path()).envs(token.map(|token| ("MUSTER_TOKEN", token)));
        command.args(["config", "apply", ".", "--server", &format!("http://127.0.0.1:{port}")]).args(args);
        let (status, output) = Process::start(&mut command, None).finish(DEADLINE);
        assert_eq!(status.code(), Some(code), "{args:?}: {output}");
        parts.iter().for_each(|part| assert!(output.contains(part), "{part:?} in {output}"));
        output
    }

    #[track_caller]
    fn apply(&self, node: &Node, args: &[&str], code: i32, parts: &[&str]) -> String {
        self.apply_as(node.port(), None, args, code, parts)
    }
}

fn key(name: &str) -> String {
    let (group, data_id) = name.split_once('/').expect("GROUP/NAME");
    format!("groupName={group}&dataId={}", encode(data_id))
}

fn publish(http: &Http, name: &str, content: &str, extra: &str) {
    let form = format!("{}&content={}{extra}", key(name), encode(content));
    http.send(&Request::new("POST", "/nacos/v3/admin/cs/config").form(form)).data();
}

fn state(node: &Node, name: &str) -> Value {
    node.get(format!("/nacos/v3/admin/muster/config?{}", key(name))).data()
}

fn history(node: &Node, name: &str) -> Value {
    node.get(format!("/nacos/v3/admin/muster/config/history?{}", key(name))).data()
}

#[test]
fn an_export_applies_unchanged_and_an_edit_makes_one_record() {
    let node = Node::with(Config::new().append("[compat]\nrelaxed-names = true\n"));
    let (chinese, notes) = ("G/\u{8ba2}\u{5355}.json", "&type=yaml&appName=shop&configTags=eu&desc=Notes");
    publish(&node.http(), "G/app", "a: 1\r\n", notes);
    publish(&node.http(), "G/app", "a: 9\r\n", "&tag=canary");
    for name in [chinese, ".G/.env", "G/.git"] {
        publish(&node.http(), name, "\u{feff}{}", "");
    }
    let (checkout, zip) = (Checkout::new(&[]), node.directory().join("export.zip"));
    config_ok(&node, &["export", zip.to_str().expect("a path")]);
    let mut archive = zip::ZipArchive::new(fs::File::open(zip).expect("a file")).expect("an archive");
    archive.extract(checkout.0.path()).expect("unpacked");
    checkout.apply(&node, &["--prune"], 0, &["no changes"]);

    checkout.write("G/app", "a: 2\r\n");
    checkout.write("G/new.properties", "\u{feff}b=1");
    let parts = [
        "done     update G/app: the clients of the beta release tag_canary keep it; last published",
        "2 changes made",
    ];
    checkout.apply(&node, &["--prune", "--comment", "Raise a"], 0, &parts);
    let parts = ["no changes", "G/app: warning: the clients of 1 beta release"];
    checkout.apply(&node, &["--prune", "--dry-run", "--exit-code"], 0, &parts);
    assert_eq!([&history(&node, "G/app")["total"], &history(&node, chinese)["total"]], [3, 1]);
    assert_eq!(history(&node, "G/app")["items"][0]["comment"], "Raise a");
    assert_eq!(state(&node, "G/new.properties")["content"], "b=1");
    let described = |namespace: &str| {
        let found =
            node.get(format!("/nacos/v3/admin/cs/config?{}&namespaceId={namespace}", key("G/app"))).data();
        json!(["content", "type", "appName", "configTags", "desc"].map(|field| &found[field]))
    };
    assert_eq!(described("public"), json!(["a: 2\r\n", "yaml", "shop", "eu", "Notes"]));

    checkout.apply(&node, &["-n", "qa"], 1, &["`muster namespace create qa`"]);
    node.post("/nacos/v3/admin/core/namespace?namespaceId=qa&namespaceName=qa").data();
    checkout.apply(&node, &["-n", "qa"], 0, &["5 changes made"]);
    assert_eq!(described("qa"), described("public"));
}

#[test]
fn a_syntax_error_replaces_a_valid_content_only_by_force() {
    let node = Node::start();
    let checkout = Checkout::new(&[("G/a.yaml", "a: 1"), ("G/template.yaml", "a: @a@")]);
    checkout.apply(&node, &[], 0, &["2 changes made"]);
    checkout.write("G/a.yaml", "a: [");
    checkout.write("G/template.yaml", "a: @b@");
    for args in [&["--dry-run"][..], &[]] {
        checkout.apply(&node, args, 1, &["G/a.yaml:1:", "pass --force", "1 of 2 changes would be refused"]);
    }
    assert_eq!(state(&node, "G/a.yaml")["content"], "a: 1");
    checkout.apply(&node, &["--force"], 0, &["2 changes made"]);
}

#[test]
fn the_file_of_an_exported_secret_is_encrypted() {
    let node = Node::with(with_keys(Config::new(), &[1]));
    let listed = "metadata:\n- {dataId: db, group: G, secret: true}\n";
    Checkout::new(&[("G/db", "password"), (".metadata.yml", listed)]).apply(
        &node,
        &[],
        0,
        &["1 change made"],
    );
    assert_eq!(state(&node, "G/db")["versions"][0]["secret"], true);
}

#[test]
fn a_wrong_type_hides_no_syntax_error_and_correcting_it_is_a_change() {
    let mut node = Node::start();
    publish(&node.http(), "G/a.yaml", "a: [", "&type=text");
    node.stop();
    node.start_again_with(Config::new().text("config", "syntax", "refuse"));
    assert_eq!(state(&node, "G/a.yaml")["content"], "a: [");
    let (succeeded, output) = super::config::config(&node, &["check", "--all"]);
    assert!(!succeeded && output.contains("1 with errors"), "{output}");

    let checkout = Checkout::new(&[("G/a.yaml", "b: [")]);
    checkout.apply(&node, &["--dry-run"], 1, &["G/a.yaml:1:", "nothing was changed"]);
    checkout.write("G/a.yaml", "a: 1");
    checkout.apply(&node, &[], 0, &["1 change made"]);
    checkout.apply(&node, &[], 0, &["no changes"]);
    assert_eq!(state(&node, "G/a.yaml")["versions"][0]["type"], "text");

    checkout.write(".metadata.yml", "metadata:\n- dataId: a.yaml\n  group: G\n  type: yaml\n");
    let output = checkout.apply(&node, &[], 0, &["the type changes from text to yaml", "1 change made"]);
    assert!(!output.contains("line endings"), "{output}");
    assert_eq!(state(&node, "G/a.yaml")["versions"][0]["type"], "yaml");
    checkout.apply(&node, &[], 0, &["no changes"]);
}

#[test]
fn one_refused_file_prevents_all_writes() {
    let node = Node::with(Config::new().text("config", "syntax", "refuse"));
    let checkout =
        Checkout::new(&[("G/a.yaml", "a: 1"), ("README.md", "#"), (".github/workflows/ci.yml", "[")]);
    for (name, content, code, reason) in [
        ("G/b.yaml", &b"b: 1\nb: 2"[..], 1, "G/b.yaml:2:1: error: "),
        ("G/\u{8ba2}\u{5355}.yaml", b"b: 1", 1, "relaxed-names"),
        ("G/b.yaml", b"b: \xD5\xC5", 2, "G/b.yaml: error: the text is not UTF-8"),
        ("G/b.yaml", b"\n", 2, "it is empty"),
        ("G/a.yaml~", b"a: 0", 2, "rename or remove the file"),
        ("G/%61.yaml", b"a: 0", 2, "the same configuration"),
        ("b.yaml", b"b: 1", 2, "it is in no group"),
        (".metadata.yml", b"metadata: [", 2, ".metadata.yml cannot be read"),
    ] {
        checkout.write(name, content);
        checkout.apply(&node, &[], code, &[reason, "nothing was changed"]);
        checkout.remove(name);
    }
    std::os::unix::fs::symlink("a.yaml", checkout.0.path().join("G/link.yaml")).expect("a link");
    checkout.write("G/nested/b.yaml", "b: 1");
    checkout.apply(
        &node,
        &[],
        2,
        &["link.yaml: error: it is a symbolic link", "nested: error: it is not a file"],
    );
    assert_eq!(node.get("/nacos/v3/admin/muster/configs").data()["total"], 0);
}

#[test]
fn drift_is_shown_and_prune_stays_within_the_groups_that_have_files() {
    let node = Node::start();
    for (name, content) in
        [("G/a", "a: 2\n"), ("G/b", "b\r\n"), ("G/old", "x"), ("G/.env", "x"), ("H/c", "x")]
    {
        publish(&node.http(), name, content, "");
    }
    let checkout = Checkout::new(&[("H/.gitkeep", ""), (".git/config", "x")]);
    checkout.apply(&node, &["--prune"], 2, &["has no files"]);
    [("G/a", "a: 1\n"), ("G/b", "b\n"), ("G/.env", "y")]
        .iter()
        .for_each(|(name, text)| checkout.write(name, text));
    let parts = ["planned  update G/a", "-a: 2\n+a: 1", "G/b: only line endings", ".env: warning: skipped"];
    assert!(!checkout.apply(&node, &["--dry-run", "--exit-code"], 1, &parts).contains("G/old"));
    assert_eq!(state(&node, "G/a")["content"], "a: 2\n");

    checkout.apply(&node, &["--prune"], 0, &["done     delete G/old", "3 changes made"]);
    let contents = ["G/a", "G/old", "G/.env", "H/c"].map(|name| state(&node, name)["content"].take());
    assert_eq!(json!(contents), json!(["a: 1\n", null, "x", "x"]));
}

#[test]
fn prune_deletes_secrets_and_whole_groups_only_when_told_to() {
    let config = with_keys(Config::new(), &[1]);
    let node = Node::with(config.set("config.encryption", "match", r#"["*:*:config/db"]"#));
    let names = ["G/a", "G/cipher-key", "G/db", "H/b"];
    names.iter().for_each(|name| publish(&node.http(), name, "x", ""));
    let stored = || names.into_iter().filter(|name| state(&node, name)["content"] == "x").collect::<Vec<_>>();

    let (checkout, foreign) = (Checkout::new(&[("G/a", "x")]), Checkout::new(&[("G/other", "x")]));
    checkout.apply(&node, &["--prune", "-n", ""], 2, &["empty namespace"]);
    foreign.apply(&node, &["--prune"], 1, &["would empty the group G", "nothing was changed"]);
    let kept = ["G/cipher-key: warning: kept", "G/db: warning: kept", "H: warning: kept", "no changes"];
    publish(&node.http(), "SECRETS/db", "x", "");
    assert!(!checkout.apply(&node, &["--prune"], 0, &kept).contains("SECRETS"));
    assert_eq!(stored(), names);

    foreign.apply(&node, &["--prune", "--prune-group", "G"], 0, &["2 changes made"]);
    assert_eq!(stored(), names[1..]);
    foreign.apply(&node, &["--prune", "--prune-secrets", "--prune-group", "H"], 0, &["3 changes made"]);
    assert_eq!(stored(), [""; 0]);
}

#[test]
fn a_change_between_plan_and_write_is_not_overwritten() {
    /// The configuration that a colleague publishes when the node answers the last check.
    static CONCURRENT: Mutex<Option<(Http, &str)>> = Mutex::new(None);
    let node = Node::start();
    let proxy = Proxy::for_clients(node.port());
    proxy.rewrite_responses(Some(|data| {
        if String::from_utf8_lossy(data).contains("remainingBetas")
            && let Some((http, name)) = CONCURRENT.lock().expect("not poisoned").take()
        {
            publish(&http, name, "theirs", "");
        }
    }));
    ["G/b", "G/old"].iter().for_each(|name| publish(&node.http(), name, "first", ""));
    let checkout = Checkout::new(&[("G/a", "ours"), ("G/b", "ours"), ("G/c", "ours")]);
    for name in ["G/b", "G/c", "G/old"] {
        *CONCURRENT.lock().expect("not poisoned") = Some((node.http(), name));
        checkout.apply_as(proxy.port(), None, &["--prune"], 1, &["failed   create G/a", "all or none"]);
        assert_eq!(
            json!([state(&node, name)["content"], state(&node, "G/a")["content"]]),
            json!(["theirs", null])
        );
    }
}

#[test]
fn a_member_that_lags_never_reports_no_changes() {
    let cluster = Cluster::start(3);
    let publish = |content: &str| {
        eventually(DEADLINE, || {
            let reply =
                cluster.node(0).post(format!("/nacos/v3/admin/cs/config?{}&content={content}", key("G/a")));
            ensure(reply.status == 200, || format!("{reply:?}"))
        });
    };
    publish("old");
    eventually(DEADLINE, || ensure(state(cluster.node(2), "G/a")["content"] == "old", || "behind".into()));
    cluster.isolate(2);
    publish("new");
    Checkout::new(&[("G/a", "old")]).apply(cluster.node(2), &[], 1, &["nothing was changed"]);
}

#[test]
fn under_an_approval_rule_changes_are_only_proposed() {
    let node =
        start_with_auth(Config::new().append("[[config.approval]]\ngroup = \"P\"\napprovers = \"owners\"\n"));
    let admin = UserSession::admin(&node);
    let (ann, bob) =
        (admin.create_user("ann", &[("*:*:*", "rw")]), admin.create_user("bob", &[("*:*:*", "r")]));
    let checkout = Checkout::new(&[("G/a", "x"), ("P/b", "y")]);
    let apply = |user: &UserSession<'_>, args: &[&str], code, parts: &[&str]| {
        checkout.apply_as(node.port(), Some(&user.token), args, code, parts)
    };
    apply(&ann, &[], 1, &["P/b: error: ", "--propose", "nothing was changed"]);
    apply(&bob, &["--dry-run"], 0, &["P/b: warning: ", "you may not write", "2 changes planned"]);
    apply(&ann, &["--propose", "New pool"], 0, &["waiting  create P/b", "2 changes proposed"]);
    let waiting = admin.data("/nacos/v3/admin/muster/config/releases");
    assert_eq!([&waiting[0]["edits"][1]["dataId"], &waiting[0]["comment"]], ["b", "New pool"]);
    apply(&ann, &["--propose", "New pool"], 0, &[]);
    assert_eq!(admin.data("/nacos/v3/admin/muster/config/releases"), waiting);
    apply(&ann, &["--dry-run", "--exit-code"], 1, &["2 changes planned"]);
    let reverted = Checkout::new(&[("P/c", "z")]);
    let warning = "P/b: warning: a waiting proposal differs from the directory";
    reverted.apply_as(node.port(), Some(&ann.token), &["--dry-run"], 0, &[warning]);

    checkout.write("P/b", "z");
    apply(&ann, &["--propose", "Other pool"], 0, &["2 changes proposed as "]);
    let waiting = admin.data("/nacos/v3/admin/muster/config/releases");
    assert_eq!(json!([waiting[0]["comment"], waiting[1]]), json!(["Other pool", null]));
}

#[test]
fn files_are_checked_against_the_schemas_beside_them_also_with_a_read_only_key() {
    let binding =
        "[[validator]]\nplugin = 'json-schema'\nrules = 'SCHEMAS/{data-id}.json'\nmode = 'refuse'\n";
    let node = start_with_auth(Config::new().append(binding));
    let admin = UserSession::admin(&node);
    let reader = admin.create_user("reader", &[("*:*:*", "r")]);
    let schema = |maximum: u32| format!(r#"{{"properties":{{"pool":{{"maximum":{maximum}}}}}}}"#);
    let checkout = Checkout::new(&[("G/a.yaml", "pool: 500"), ("SCHEMAS/a.yaml.json", &schema(200))]);
    let apply = |user: &UserSession<'_>, args: &[&str], code, part: &str| {
        checkout.apply_as(node.port(), Some(&user.token), args, code, &[part])
    };
    apply(&reader, &["--dry-run"], 1, "G/a.yaml:1: error: pool: must be at most 200");
    apply(&admin, &[], 1, "nothing was changed");
    checkout.write("G/a.yaml", "pool: 200");
    apply(&admin, &[], 0, "2 changes made");

    // Too large to be atomic, so the schema must be written first.
    checkout.write("G/a.yaml", "pool: 500");
    checkout.write("G/large", "x".repeat(2 << 20));
    checkout.write("SCHEMAS/a.yaml.json", schema(500));
    apply(&admin, &["--propose", "all"], 1, "at most 256 edits and 2 MiB");
    assert!(apply(&admin, &[], 0, "3 changes made").contains("in several parts"));

    // Too large for one check, whose parts must all see the new schema.
    checkout.write("G/a.yaml", "pool: 400");
    for name in ["H/a", "H/b", "H/c"] {
        checkout.write(name, "x".repeat(3 << 20));
    }
    checkout.write("SCHEMAS/a.yaml.json", schema(300));
    apply(&admin, &[], 1, "pool: must be at most 300");
    checkout.write("G/a.yaml", "pool: 600");
    checkout.write("SCHEMAS/a.yaml.json", schema(600));
    apply(&admin, &[], 0, "5 changes made");
}

#[test]
fn the_status_warns_while_the_file_of_a_key_in_use_is_overwritten() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("config.key");
    let write_key = |letter: &str| std::fs::write(&file, letter.repeat(42) + "A=").unwrap();
    write_key("a");
    let config = Config::new().set("secrets", "key", &format!("{{ file = {file:?} }}"));
    let node = Node::with(config.set("config.encryption", "keys", "['secret:key']"));
    let wait_for_status = |warns| {
        eventually(DEADLINE, || {
            let (status, output) = muster_tests::cli::muster_at(&node, &["status"]);
            ensure(status == Some(0) && output.contains("Do not restart") == warns, || output)
        });
    };
    write_key("b");
    wait_for_status(true);
    publish(&node.http(), "G/cipher-db", "x", "");
    node.signal("HUP");
    eventually(DEADLINE, || ensure(node.log().contains("the reload is incomplete"), || node.log()));
    wait_for_status(true);
    write_key("a");
    wait_for_status(false);
}

#[test]
fn a_reload_keeps_a_key_in_use_and_a_secret_whose_key_is_lost_is_replaced() {
    let mut node = Node::with(with_keys(Config::new(), &[1]));
    publish(&node.http(), "G/cipher-db", "x", "");
    node.write_settings(with_keys(Config::new(), &[2]));
    node.signal("HUP");
    let read = |node: &Node| node.get("/nacos/v1/cs/configs?group=G&dataId=cipher-db");
    eventually(DEADLINE, || ensure(node.log().contains("stored secrets still need"), || node.log()));
    read(&node).is(200, "x");
    restart_with_keys(&mut node, &[2]);
    assert_eq!(read(&node).status, 500);
    Checkout::new(&[("G/cipher-db", "x")]).apply(&node, &[], 0, &["done     update G/cipher-db"]);
    read(&node).is(200, "x");
}
