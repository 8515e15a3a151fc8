//! Encrypted configurations on one node: every way to write, read, copy and back them up.

use super::DEADLINE;
use super::config::{config, config_ok};
use super::config_archives::write_archive;
use super::import::{import, start};
use super::naming::exits;
use muster_tests::approval::{approve, author_and_approver, propose};
use muster_tests::encryption::{is_stored, reload_keys, with_keys};
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::node::binary;
use muster_tests::process::{run, wait_for_line};
use muster_tests::wait::ensure;
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Node, Reply, Request, encode, eventually};
use serde_json::{Value, json};
use std::process::Command;

const V1: &str = "/nacos/v1/cs/configs";
const PLAIN: &str = "Plain-Text";

fn publish(node: &Node, name: &str, content: &str, extra: &str) -> Reply {
    let form = format!("group=DEFAULT_GROUP&dataId={name}&content={}{extra}", encode(content));
    node.send(&Request::new("POST", V1).form(form))
}

fn read(node: &Node, name: &str) -> Reply {
    node.get(format!("{V1}?group=DEFAULT_GROUP&dataId={name}"))
}

fn md5(node: &Node, name: &str) -> String {
    read(node, name).header("content-md5").expect("an MD5").to_owned()
}

fn path(node: &Node, name: &str) -> String {
    node.directory().join(name).to_str().expect("a path").to_owned()
}

fn muster(node: &Node, arguments: &[&str]) -> String {
    muster_as(node, "", arguments)
}

fn muster_as(node: &Node, token: &str, arguments: &[&str]) -> String {
    let server = format!("http://127.0.0.1:{}", node.port());
    run(
        Command::new(binary()).args(arguments).args(["--server", &server]).env("MUSTER_TOKEN", token),
        DEADLINE,
    )
}

#[track_caller]
fn assert_fails(node: &Node, args: &[&str], expected: &str) {
    let (succeeded, output) = config(node, args);
    assert!(!succeeded && output.contains(expected) && !output.contains(PLAIN), "{args:?}: {output}");
}

#[test]
fn no_write_leaves_the_plain_text_or_its_md5_in_data_backups_events_or_logs() {
    let receiver = Receiver::start();
    let hook = format!(
        "[[hook]]\nplugin = 'webhook'\nevents = ['config.*']\nsettings = {{ url = '{}' }}\n",
        receiver.url()
    );
    let validator = "[[validator]]\nplugin = 'json-schema'\nrules = 'DEFAULT_GROUP/schema'\nmode = 'warn'\n";
    let settings = Config::new().set("log", "access", "true").append(&hook).append(validator);
    let mut node = Node::with(with_keys(settings, &[1]).env("MUSTER_LOG", "debug"));
    let (name, text) = ("cipher-db.yaml", |number: u8| format!("password: {PLAIN}-{number}"));
    let mut hidden = vec![PLAIN.to_owned()];
    let mut assert_serves = |name: &str, number: u8| {
        assert_eq!(read(&node, name).is(200, &text(number)).header("encrypted-data-key"), Some(""));
        hidden.push(md5(&node, name));
    };

    publish(&node, "schema", r#"{"properties": {"password": {"enum": ["other"]}}}"#, "").is(200, "true");
    let published = publish(&node, name, &text(1), "");
    let finding = published.header("muster-validation").expect("a finding");
    assert!(finding.contains("password: the validator's message is hidden"), "{finding}");
    assert_serves(name, 1);
    let first = format!("&casMd5={}", md5(&node, name));
    publish(&node, name, &text(2), &first).is(200, "true");
    publish(&node, name, &text(3), &first).has(500, "Cas publish fail");
    assert_serves(name, 2);

    publish(&node, name, &text(4), "&tag=a").is(200, "true");
    let admin = "/nacos/v3/admin/muster/config";
    let key = format!("groupName=DEFAULT_GROUP&dataId={name}");
    let state = node.get(format!("{admin}?{key}")).data();
    let [formal, beta] = [0, 1].map(|at| state["versions"][at]["md5"].as_str().expect("an MD5"));
    node.post(format!(
        "{admin}/promotion?{key}&grayName=tag_a&expectedMd5={beta}&expectedFormalMd5={formal}"
    ))
    .data();
    assert_serves(name, 4);

    // No rule selects the copy, which is then edited, deleted and restored.
    let selection = json!([{"cfgId": state["id"], "dataId": "copy.yaml"}]);
    node.send(&Request::new("POST", "/nacos/v3/admin/cs/config/clone").json(&selection)).data();
    publish(&node, "copy.yaml", &text(5), "").is(200, "true");
    config_ok(&node, &["delete", "copy.yaml"]);
    let history: Value =
        serde_json::from_str(&config_ok(&node, &["history", "copy.yaml", "-o", "json"])).expect("JSON");
    config_ok(&node, &["rollback", "copy.yaml", history[0]["id"].as_str().expect("an id")]);
    assert_serves("copy.yaml", 5);

    config_ok(&node, &["import", &write_archive(&node, &[("DEFAULT_GROUP/cipher-zip", text(6).as_bytes())])]);
    assert_serves("cipher-zip", 6);
    let nacos = Node::start();
    [7, 8].iter().for_each(|number| _ = publish(&nacos, "cipher-moved", &text(*number), "").is(200, "true"));
    import(&node, 0, &format!("http://127.0.0.1:{} --apply --skip-users", nacos.port()));
    assert_serves("cipher-moved", 8);

    receiver.wait_until(|event| event.to_string().contains("cipher-moved"));
    let backup = path(&node, "backup");
    muster(&node, &["backup", "--out", &backup]);
    node.stop();
    assert!(
        is_stored(&node.data(), "other") && is_stored(backup.as_ref(), "other"),
        "the search finds plain text"
    );
    let (log, events) = (node.log(), json!(receiver.events()).to_string());
    for text in hidden {
        let places = [is_stored(&node.data(), &text), is_stored(backup.as_ref(), &text)];
        assert_eq!(
            (places, log.contains(&text), events.contains(&text)),
            ([false; 2], false, false),
            "{text}"
        );
    }
}

#[test]
fn lists_searches_differences_and_exports_need_a_choice_to_show_a_secret() {
    let node = Node::with(with_keys(Config::new(), &[1]));
    publish(&node, "open", "open", "").is(200, "true");
    (1..=2)
        .for_each(|number| _ = publish(&node, "cipher-db", &format!("{PLAIN}-{number}"), "").is(200, "true"));

    let list = node.get(format!("{V1}?search=blur&dataId=&group=&pageNo=1&pageSize=9")).json();
    assert_eq!(
        [&list["pageItems"][0]["content"], &list["pageItems"][1]["content"]],
        [&json!("open"), &Value::Null]
    );
    assert_eq!(config_ok(&node, &["search", PLAIN]).trim(), "");
    assert_eq!(
        node.get(format!("/nacos/v3/admin/muster/configs?contents=true&q={PLAIN}")).data()["total"],
        0
    );
    assert_fails(&node, &["diff", "cipher-db"], "pass --reveal");
    assert!(config(&node, &["diff", "cipher-db", "--reveal"]).1.contains(&format!("+{PLAIN}-2")));
    let checkout = node.directory().join("checkout/DEFAULT_GROUP");
    std::fs::create_dir_all(&checkout).expect("created");
    std::fs::write(checkout.join("cipher-db"), format!("{PLAIN}-3")).expect("written");
    assert_fails(
        &node,
        &["apply", &path(&node, "checkout"), "--dry-run", "--exit-code"],
        "no difference is shown",
    );

    let archive = path(&node, "export.zip");
    assert_fails(&node, &["export", &archive], "--secrets include");
    assert!(config_ok(&node, &["export", &archive, "--secrets", "skip"]).contains("1 configuration to"));
    assert!(config_ok(&node, &["export", &archive, "--secrets", "include"]).contains("2 configurations to"));
    assert!(muster(&node, &["status"]).contains("serves secrets in plain text to clients without a login"));
}

#[test]
fn a_proposed_secret_is_encrypted_and_hidden_until_revealed() {
    let node = Node::with(with_keys(Config::new(), &[1]));
    bootstrap_admin(&node);
    let (ann, bob) = author_and_approver(&UserSession::admin(&node));
    let id = propose(&ann, "cipher-db", PLAIN);
    let show = ["config", "proposal", "show", "cipher-db", "-g", "G"];
    for format in [&[][..], &["-o", "json"]] {
        assert!(!muster_as(&node, &bob.token, &[&show[..], format].concat()).contains(PLAIN));
        assert!(muster_as(&node, &bob.token, &[&show[..], format, &["--reveal"]].concat()).contains(PLAIN));
    }
    approve(&bob, "cipher-db", &id).data();
    node.get(format!("{V1}?group=G&dataId=cipher-db")).is(200, PLAIN);
    assert!(!is_stored(&node.data(), PLAIN));
}

#[test]
fn a_backup_restores_without_its_key_only_on_request_and_is_readable_once_it_is_added() {
    let source = Node::with(with_keys(Config::new(), &[1]));
    publish(&source, "cipher-db", PLAIN, "").is(200, "true");
    publish(&source, "open", "open", "").is(200, "true");
    let report: Value =
        serde_json::from_str(&config_ok(&source, &["encryption", "-o", "json"])).expect("JSON");
    let fingerprint = report["keys"][0]["fingerprint"].as_str().expect("a fingerprint");
    let backup = path(&source, "backup");
    assert!(muster(&source, &["backup", "--out", &backup]).contains(fingerprint));

    let mut node = Node::with_data(with_keys(Config::new(), &[]), |data| {
        let restore = ["restore", &backup, "--data-dir", data.to_str().expect("a path")];
        for (flags, expected) in [(&[][..], 1), (&["--allow-missing-keys"], 0)] {
            let (code, output) = muster_tests::cli::muster(&[&restore[..], flags].concat());
            assert!(code == Some(expected) && output.contains(fingerprint), "{output}");
        }
    });
    read(&node, "open").is(200, "open");
    read(&node, "cipher-db").has(500, fingerprint);
    publish(&node, "cipher-db", "plain", "").has(500, "no key");
    assert_fails(&node, &["export", &path(&node, "export.zip"), "--secrets", "include"], fingerprint);
    assert_fails(&node, &["encryption"], &format!("add the key {fingerprint}"));
    reload_keys(&mut node, &[1]);
    read(&node, "cipher-db").is(200, PLAIN);
}

#[test]
fn cipher_names_are_warned_of_without_keys_and_encrypted_by_a_command() {
    let mut node = Node::with(with_keys(Config::new(), &[]));
    let warning = "stored in plain text although its name begins with cipher-";
    assert!(
        publish(&node, "cipher-db", "a", "")
            .header("muster-validation")
            .is_some_and(|text| text.contains(warning))
    );
    let archive = write_archive(&node, &[("DEFAULT_GROUP/cipher-aes-db", b"decrypted by Nacos")]);
    assert!(config_ok(&node, &["import", &archive, "--dry-run"]).contains(warning));
    let logged = "a cipher- configuration is stored in plain text";
    eventually(DEADLINE, || ensure(node.log().contains(logged), || node.log()));
    assert_fails(&node, &["encrypt"], "no key");

    reload_keys(&mut node, &[1]);
    assert_eq!(
        publish(&node, "cipher-aes-db", "AAAA", "&encryptedDataKey=k").header("muster-validation"),
        None
    );
    assert_fails(&node, &["encryption"], "`muster config encrypt`: public");
    let output = config_ok(&node, &["encrypt"]);
    assert!(output.contains("Encrypted 1 version ") && output.contains("Change those passwords"), "{output}");
    config_ok(&node, &["encryption"]);
    assert_eq!(read(&node, "cipher-aes-db").is(200, "AAAA").header("encrypted-data-key"), Some("k"));

    // The manual's step for a configuration that Nacos's plugin has encrypted.
    config_ok(&node, &["import", &archive, "--policy", "overwrite"]);
    assert_eq!(
        read(&node, "cipher-aes-db").is(200, "decrypted by Nacos").header("encrypted-data-key"),
        Some("")
    );
    assert!(!is_stored(&node.data(), "decrypted by Nacos"));
}

#[test]
fn after_encrypting_no_backup_has_a_plain_text_or_its_md5_and_an_old_key_can_go() {
    let mut node = Node::with(with_keys(Config::new(), &[]));
    let mut hidden = vec![PLAIN.to_owned()];
    let texts = [format!("{PLAIN}-1"), format!("{PLAIN}-{}", "2".repeat(200_000)), format!("{PLAIN}-3")];
    let set = |node: &Node, name: &str, text: &str| {
        let form = format!("groupName=DEFAULT_GROUP&dataId={name}&content={text}");
        node.send(&Request::new("POST", "/nacos/v3/admin/muster/config").form(form)).data();
    };
    // The first is never edited, the second is large and deleted, and the third has a beta release.
    for (name, text) in [("cipher-a", 0), ("cipher-b", 1), ("cipher-c", 1), ("cipher-c", 2)] {
        set(&node, name, &texts[text]);
        hidden.push(md5(&node, name));
    }
    publish(&node, "cipher-c", &texts[0], "&tag=a").is(200, "true");
    config_ok(&node, &["delete", "cipher-b"]);
    set(&node, "open", "open");
    let open_md5 = md5(&node, "open");
    let in_backup = |node: &Node, name: &str| {
        let backup = path(node, name);
        muster(node, &["backup", "--out", &backup]);
        hidden.iter().map(|text| is_stored(backup.as_ref(), text)).collect::<Vec<_>>()
    };
    let history = |node: &Node| {
        let of = |name: &str| {
            let query = format!("/nacos/v1/cs/history?group=DEFAULT_GROUP&dataId={name}");
            let page = node.get(format!("{query}&search=accurate")).json();
            let read = |item: &Value| {
                node.get(format!("{query}&nid={}", item["id"].as_str().expect("an id"))).json()
            };
            page["pageItems"].as_array().expect("records").iter().map(read).collect::<Vec<_>>()
        };
        let records = ["cipher-a", "cipher-b", "cipher-c"].map(of).concat();
        records
            .iter()
            .map(|record| json!([record["id"], record["md5"], record["content"]]))
            .collect::<Vec<_>>()
    };
    let before = history(&node);
    assert_eq!((before.len(), in_backup(&node, "before")), (6, vec![true; hidden.len()]));

    reload_keys(&mut node, &[1]);
    assert_fails(&node, &["encryption"], "history records and ended proposals in plain text: 6");
    assert_fails(&node, &["encryption"], "audit log entries with the MD5 of a plain text");
    config_ok(&node, &["encrypt"]);
    config_ok(&node, &["encryption"]);
    assert_eq!(in_backup(&node, "after"), vec![false; hidden.len()]);
    assert!(muster(&node, &["audit", "-o", "json"]).contains(&open_md5));

    reload_keys(&mut node, &[2, 1]);
    config_ok(&node, &["encrypt"]);
    reload_keys(&mut node, &[2]);
    config_ok(&node, &["encryption"]);
    assert!(history(&node) == before);
}

#[test]
fn waiting_and_ended_proposals_are_encrypted_too() {
    let mut node = Node::with(with_keys(Config::new(), &[]));
    bootstrap_admin(&node);
    let (ann, bob) = author_and_approver(&UserSession::admin(&node));
    approve(&bob, "cipher-a", &propose(&ann, "cipher-a", &format!("{PLAIN}-ended"))).data();
    let (id, token) = (propose(&ann, "cipher-b", PLAIN), bob.token);

    reload_keys(&mut node, &[1]);
    let admin = UserSession::admin(&node).token;
    muster_as(&node, &admin, &["config", "encrypt"]);
    muster_as(&node, &admin, &["config", "encryption"]);
    let backup = path(&node, "backup");
    muster_as(&node, &admin, &["backup", "--out", &backup]);
    approve(&UserSession { node: &node, token }, "cipher-b", &id).data();
    node.get(format!("{V1}?group=G&dataId=cipher-b")).is(200, PLAIN);
    for name in ["cipher-a", "cipher-b"] {
        let served = node.get(format!("{V1}?group=G&dataId={name}"));
        assert!(!is_stored(backup.as_ref(), served.header("content-md5").expect("an MD5")), "{name}");
    }
    assert!(!is_stored(backup.as_ref(), PLAIN));
}

#[test]
fn backups_and_exports_of_secrets_are_audited() {
    let node = Node::with(with_keys(Config::new(), &[1]));
    bootstrap_admin(&node);
    publish(&node, "cipher-a", PLAIN, "").is(200, "true");
    publish(&node, "open", "open", "").is(200, "true");
    let admin = UserSession::admin(&node).token;
    for choice in ["skip", "include"] {
        muster_as(&node, &admin, &["config", "export", "--secrets", choice, &path(&node, choice)]);
    }
    muster_as(&node, &admin, &["backup", "--out", &path(&node, "backup")]);
    let entries = muster_as(&node, &admin, &["audit", "--actor", "nacos"]);
    let notes: Vec<_> = entries.lines().filter_map(|line| line.strip_prefix("    ")).collect();
    assert_eq!(
        notes,
        ["requested a backup", "exported secrets in plain text: 1, such as public/DEFAULT_GROUP/cipher-a"]
    );
}

#[test]
fn a_password_in_the_place_of_a_key_is_not_logged() {
    let validator =
        "[[validator]]\nplugin = 'json-schema'\nrules = 'DEFAULT_GROUP/schema'\nmode = 'refuse'\n";
    let settings = Config::new().set("log", "access", "true").append(validator);
    let mut node = Node::with(with_keys(settings, &[1]).env("MUSTER_LOG", "debug"));
    publish(&node, "schema", r#"{"properties": {"password": {}}, "additionalProperties": false}"#, "")
        .is(200, "true");
    let refused =
        publish(&node, "cipher-db.properties", &format!("password=\n{PLAIN}\n"), "&type=properties");
    assert_eq!(refused.status, 400, "{}", refused.body);
    node.stop();
    let log = node.log().to_lowercase();
    assert!(log.contains("a validator reported findings") && !log.contains(&PLAIN.to_lowercase()), "{log}");
}

#[test]
fn a_link_copies_a_secret_to_nacos_only_when_asked() {
    let settings = with_keys(Config::new(), &[1]).set("config.encryption", "match", "['*:*:config/db']");
    let (nacos, node) = (Node::start(), Node::with(settings));
    let line = format!(
        "http://127.0.0.1:{} --follow --two-way --writable muster --skip-users --interval 100ms",
        nacos.port()
    );
    let mut link = start(&node, &line);
    wait_for_line(&link.log, "caught up", DEADLINE);
    publish(&node, "db", PLAIN, "").is(200, "true");
    wait_for_line(
        &link.log,
        "muster: configuration public/DEFAULT_GROUP/db is a secret that only Muster has",
        DEADLINE,
    );
    let plan = import(&node, 0, &format!("http://127.0.0.1:{} --two-way --skip-users", nacos.port()));
    assert!(plan.contains("will not be published in Nacos: public/DEFAULT_GROUP/db"), "{plan}");
    for side in ["nacos", "muster"] {
        exits(&node, 0, &format!("migration switch {side}"));
    }
    assert_eq!(read(&nacos, "db").status, 404);
    link.terminate();
    link.wait(DEADLINE);
    let mut link = start(&node, &format!("{line} --copy-secrets"));
    eventually(DEADLINE, || ensure(read(&nacos, "db").body == PLAIN, || link.log.text()));
    wait_for_line(&link.log, "caught up", DEADLINE);
    link.terminate();
    link.wait(DEADLINE);
    publish(&node, "db", "changed", "").is(200, "true");
    let link = start(&node, &line);
    assert!(wait_for_line(&link.log, "incomplete", DEADLINE).contains("--copy-secrets"));
    assert_eq!(read(&nacos, "db").body, PLAIN);
}
