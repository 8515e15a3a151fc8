//! Logins against OpenLDAP.

use muster_tests::grpc::SETUP;
use muster_tests::ldap::{Slapd, password};
use muster_tests::login::{
    UserSession, admin_password, bootstrap_admin, cli, log_in, run_cli, start_with_auth, token_of,
};
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::secrets::MARKER;
use muster_tests::tls::TlsFiles;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Grpc, Node, Request, encode, eventually, never};
use serde_json::json;
use std::io::Write;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const ME: &str = "/nacos/v3/admin/muster/access/me";

fn start_directory() -> Slapd {
    Slapd::start(
        &["dana", "lee", "kim", "sam", "nacos"],
        &[("dev", &["dana", "nacos"]), ("ops", &["lee"]), ("sales", &["dana", "sam"])],
    )
}

/// The harness fails the run if a line of the log has a password.
fn settings(directory: &Slapd) -> Config {
    directory.configure(Config::new().env("MUSTER_LOG", "debug").set("log", "access", "true"))
}

fn start_node(config: Config) -> Node {
    let node = start_with_auth(config);
    UserSession::admin(&node).grant("developers", "ldap-group:dev", &[("dev:*:*", "rw")]);
    node
}

#[track_caller]
fn session<'n>(node: &'n Node, name: &str) -> UserSession<'n> {
    UserSession { node, token: token_of(&log_in(node, name, &password(name))) }
}

fn read(session: &UserSession<'_>, namespace: &str) -> u16 {
    session.send("GET", &format!("/nacos/v1/cs/configs?dataId=a&group=G&tenant={namespace}")).status
}

#[track_caller]
fn wait_for_status(node: &Node, text: &str) {
    eventually(DEADLINE, || {
        let (_, status) = Process::start(&mut cli(node, &["status"]), None).finish(DEADLINE);
        ensure(status.contains(text), || status)
    });
}

fn test_login(node: &Node, password: &str) -> (Option<i32>, String) {
    run_with_password(node, &["access", "test", "ldap", "dana", "--password"], password)
}

/// Runs a command that may ask for a password, and returns its exit code and output.
fn run_with_password(node: &Node, arguments: &[&str], password: &str) -> (Option<i32>, String) {
    let mut process = Process::start_with_input(&mut cli(node, arguments), node.directory());
    writeln!(process.input().expect("standard input"), "{password}").expect("the command reads it");
    let (status, output) = process.finish(DEADLINE);
    (status.code(), output)
}

#[test]
fn people_log_in_over_ldaps_and_start_tls() {
    let directory = start_directory();
    // Nothing listens at the first address.
    let urls = format!("[\"ldap://127.0.0.1:{}\", {:?}]", free_port(), directory.url);
    let start_tls =
        settings(&directory).set("access.ldap", "urls", &urls).set("access.ldap", "start-tls", "true");
    for config in [settings(&directory), start_tls] {
        let node = start_node(config);
        let dana = UserSession { node: &node, token: token_of(&log_in(&node, "Dana", &password("dana"))) };
        let me = dana.data(ME);
        assert_eq!(
            json!([me["name"], me["groups"], me["roles"]]),
            json!(["ldap:dana", ["ldap-group:dev"], ["developers"]])
        );
        assert_eq!([read(&dana, "dev"), read(&dana, "prod")], [404, 403]);
        assert!(!node.log().contains(&dana.token));
    }
}

#[test]
fn only_the_password_of_exactly_that_entry_is_accepted() {
    let directory = start_directory();
    let node = start_node(settings(&directory));
    let right = password("dana");
    assert_eq!(read(&session(&node, "dana"), "dev"), 404);
    for (name, password) in [
        ("dana", ""),
        ("dana", &password("lee")),
        ("*", &right),
        ("dan*", &right),
        ("a)(uid=*", &right),
        (r"\64ana", &right),
        ("nobody", &right),
        // A local user hides the directory's.
        ("nacos", &password("nacos")),
    ] {
        let reply = log_in(&node, name, password);
        assert!(reply.status == 403 && !reply.body.contains("role"), "{name}: {reply:?}");
    }
    assert_eq!(log_in(&node, "ldap:nacos", &password("nacos")).json()["globalAdmin"], false);
    log_in(&node, "sam", &password("sam")).has(403, "has no role in Muster").has(403, "sales");
}

#[test]
fn access_test_names_the_broken_step() {
    let (directory, other_ca) = (start_directory(), TlsFiles::new());
    let assert_fails = |node: &Node, password: &str, step: &str, cause: &str| {
        let (code, output) = test_login(node, password);
        let failed = output.lines().find(|line| line.starts_with(&format!("FAILED  {step}: ")));
        assert!(
            code == Some(1) && failed.is_some_and(|line| line.contains(cause)),
            "{step}, {cause}: {output}"
        );
    };
    let mut node = start_node(settings(&directory));
    let (code, output) = test_login(&node, &password("dana"));
    assert!(code == Some(0) && output.contains("developers"), "{output}");
    assert_fails(&node, &password("lee"), "password", "");

    let closed = format!("ldaps://127.0.0.1:{}", free_port());
    for (key, value, step, cause) in [
        ("urls", json!([closed]), "connect", "refused"),
        ("ca", json!(other_ca.path("ca.pem")), "connect", "certificate"),
        ("urls", json!([directory.tls_url.replace("127.0.0.1", "localhost")]), "connect", "certificate"),
        ("bind-password", json!(MARKER), "bind", "bind-password"),
        ("base", json!("ou=staff,dc=example"), "search", "base"),
        ("user-filter", json!("(mail={name})"), "search", "user-filter"),
        ("user-filter", json!("(|(uid={name})(uid=lee))"), "search", "user-filter"),
        ("group-base", json!("ou=teams,dc=example"), "groups", "base"),
    ] {
        node.stop();
        node.start_again_with(
            settings(&directory)
                .set("access.ldap", key, &value.to_string())
                .text("access", "clients", "login"),
        );
        assert_fails(&node, &password("dana"), step, cause);
        assert_ne!(log_in(&node, "dana", &password("dana")).status, 200, "{key}");
        if key.ends_with("base") {
            wait_for_status(&node, &format!("check {key}"));
        }
    }
}

#[test]
fn an_imported_ldap_user_keeps_their_roles() {
    let directory = start_directory();
    let node = start_with_auth(settings(&directory));
    let dump = "INSERT INTO users (username, password, enabled) VALUES \
                ('LDAP_kim', '$2a$04$abcdefghijklmnopqrstuuFkqCYl1sZhFcdBXBznR1I2LdekaY3XO', 1);\n\
                INSERT INTO roles (username, role) VALUES ('LDAP_kim', 'readers');\n\
                INSERT INTO permissions (role, resource, action) VALUES ('readers', 'prod:*:*', 'r');\n";
    directory.files.write("dump.sql", dump);
    run_cli(&node, &["import", &directory.files.path("dump.sql"), "--apply"]);
    let kim = session(&node, "kim");
    assert_eq!(kim.data(ME)["name"], "ldap:kim");
    assert_eq!([read(&kim, "prod"), read(&kim, "dev")], [404, 403]);
    // The password of that hash.
    assert_eq!(log_in(&node, "LDAP_kim", "old password").status, 403);
}

#[test]
fn only_new_logins_need_the_directory() {
    let directory = start_directory();
    let mut node = start_node(settings(&directory));
    let token = session(&node, "dana").token;
    directory.freeze();
    node.stop();
    let config = settings(&directory).text("access", "clients", "login");
    node.start_again_with(config.text("access.ldap", "timeout", "100ms"));
    assert_eq!(read(&UserSession { node: &node, token }, "dev"), 404);
    assert_eq!(log_in(&node, "nacos", &admin_password()).json()["globalAdmin"], true);
    // More than the throttle allows for wrong passwords.
    for attempt in 0..50 {
        log_in(&node, "dana", &format!("{MARKER}-{attempt}")).has(500, "identity provider is unavailable");
    }
    wait_for_status(&node, "the LDAP directory is unavailable");
    UserSession::admin(&node).create_user("tom", &[]);
    let (_, output) = run_with_password(&node, &["access", "user", "remove", "tom"], "");
    assert!(output.contains("not known whether a person tom"), "{output}");

    // While clients are open, only SDKs go on.
    node.stop();
    node.start_again_with(settings(&directory).text("access.ldap", "timeout", "100ms"));
    assert_eq!(log_in(&node, "dana", MARKER).json()["anonymous"], true);
    let form = format!("username=dana&password={MARKER}");
    node.send(&Request::new("POST", "/nacos/v3/auth/session").form(form)).has(500, "is unavailable");
    let (code, output) = run_with_password(&node, &["login", "dana"], MARKER);
    assert!(code == Some(1) && output.contains("is unavailable"), "{output}");
}

#[test]
fn people_and_groups_are_not_confused_with_others_of_the_same_name() {
    let account = |name: &str, more: &str| {
        let classes = "objectClass: account\nobjectClass: simpleSecurityObject";
        format!(
            "dn: uid={name},dc=example\n{classes}\nuid: {name}\nuserPassword: {}\n{more}\n\n",
            password(name)
        )
    };
    let ldif = account("jsmith", "uid: e10442")
        + &account("kim", "pwdReset: TRUE")
        + "dn: ou=sales,dc=example\nobjectClass: organizationalUnit\nou: sales\n\n\
           dn: cn=dev,ou=sales,dc=example\nobjectClass: groupOfNames\ncn: dev\ncn: cn=dev,dc=example\nmember: uid=sam,dc=example\n";
    let directory = Slapd::start_with(&["sam"], &[("dev", &["jsmith", "kim"])], &ldif);
    let node = start_node(settings(&directory));
    log_in(&node, "jsmith", &password("jsmith")).has(403, "grant nothing: ldap-group:dev");
    let (code, output) = run_with_password(&node, &["access", "test", "ldap"], "");
    assert!(code == Some(1) && output.contains("FAILED  names"), "{output}");
    wait_for_status(&node, "grant nothing: ldap-group:dev");

    let admin = UserSession::admin(&node);
    admin.grant("developers", &encode("ldap-group:CN=dev, DC=example"), &[]);
    log_in(&node, "sam", &password("sam")).has(403, "has no role");
    log_in(&node, "kim", &password("kim")).has(403, "user not found");
    let jsmith = session(&node, "jsmith");
    assert_eq!((read(&jsmith, "dev"), &jsmith.data(ME)["name"]), (404, &json!("ldap:e10442")));
    let logins = admin.data("/nacos/v3/admin/muster/access/logins");
    assert_eq!(
        (logins[0]["id"].as_str().map(str::len), &logins[0]["aliases"]),
        (Some(36), &json!(["jsmith"]))
    );
    for name in ["jsmith", "ldap:jsmith"] {
        let (code, output) = run_with_password(&node, &["access", "user", "remove", name], "");
        assert!(code == Some(1) && output.contains("The person's groups: cn="), "{output}");
    }
    eventually(DEADLINE, || {
        let entries = run_cli(&node, &["audit", "--actor", "jsmith"]);
        ensure(entries.contains("ldap:e10442"), || entries)
    });
    assert!(run_cli(&node, &["access", "logout", "ldap:jsmith"]).contains("ldap:e10442 ("));
    assert_eq!(read(&jsmith, "dev"), 403);
    let (code, output) = run_with_password(&node, &["access", "user", "remove", "jsmith"], "");
    assert!(code == Some(1) && output.contains("The person's groups: cn="), "without a login: {output}");

    admin.create_user("jsmith", &[]);
    let (_, output) = run_with_password(&node, &["access", "logout", "ldap:jsmith"], "");
    assert!(output.contains("the local user jsmith keeps its access"), "{output}");
    let (code, output) = run_with_password(&node, &["access", "user", "remove", "jsmith"], "");
    assert!(code == Some(0) && output.contains("ldap:jsmith can log in at the provider"), "{output}");
}

#[test]
fn removing_a_role_or_logging_out_stops_reads_and_pushes_on_all_members() {
    let directory = start_directory();
    let cluster =
        Cluster::start_with(2, |config| directory.configure(config).text("access", "clients", "login"));
    bootstrap_admin(cluster.node(0));
    let admin = UserSession::admin(cluster.node(0));
    admin.grant("readers", "ldap-group:dev", &[("*", "r")]);
    admin.grant("readers", "ldap-group:ops", &[]);
    // The first stays logged in.
    let tokens = [
        token_of(&log_in(cluster.node(0), "ldap:nacos", &password("nacos"))),
        session(cluster.node(0), "dana").token,
        session(cluster.node(0), "lee").token,
    ];
    let wait_for_reads = |expected: [u16; 3]| {
        for node in cluster.all() {
            eventually(DEADLINE, || {
                let seen = tokens.clone().map(|token| read(&UserSession { node, token }, "dev"));
                ensure(seen == expected, || format!("{seen:?}, not {expected:?}"))
            });
        }
    };
    wait_for_reads([404; 3]);
    let listen = json!({"listen": true, "configListenContexts": [{"dataId": "b", "group": "G", "md5": ""}]});
    let listeners = tokens.each_ref().map(|token| {
        let grpc = Grpc::connect(cluster.node(1).grpc()).set_up(SETUP);
        let response = grpc.call_with_token(token, "ConfigBatchListenRequest", &listen.to_string());
        response.ok("ConfigChangeBatchListenResponse");
        grpc
    });

    run_cli(cluster.node(0), &["access", "logout", "ldap:dana"]);
    admin.send("DELETE", "/nacos/v3/auth/role?role=readers&username=ldap-group:ops").data();
    wait_for_reads([404, 403, 403]);
    admin.send("POST", "/nacos/v1/cs/configs?dataId=b&group=G&content=x").is(200, "true");
    listeners[0].wait_for(DEADLINE, |message| message.kind == "ConfigChangeNotifyRequest");
    never(Duration::from_millis(500), || {
        let pushed: Vec<_> =
            listeners[1..].iter().flat_map(|grpc| grpc.received_of("ConfigChangeNotifyRequest")).collect();
        ensure(pushed.is_empty(), || format!("{pushed:?}"))
    });
    assert_eq!(read(&session(cluster.node(1), "dana"), "dev"), 404);
}
