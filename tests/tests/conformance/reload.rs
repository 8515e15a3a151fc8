//! SIGHUP reloads named checks, grants, hooks and filters, all or nothing, and the providers' CAs.
//! `http_tls` and `grpc_tls` cover the certificates of the ports.

use crate::common::{LONG_LIVED, register, secs};
use base64::prelude::{BASE64_STANDARD, Engine};
use muster_tests::secrets::MARKER;
use muster_tests::target::HttpTarget;
use muster_tests::tls::TlsFiles;
use muster_tests::udp::Subscriber;
use muster_tests::wait::ensure;
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Node, Request, eventually};

const PASSWORD_COMMAND: &str = "muster access user password nacos";
const SUCCEEDED: &str = "reloaded the settings";
const FAILED: &str = "the reload is incomplete";
const METRIC: &str = "muster_last_reload_successful";

fn config(text: &str) -> Config {
    let mut config = Config::new().env("MUSTER_LOG", "info").set("health", "fall", "1");
    for key in ["first-delay", "first-spread", "min-interval", "max-interval"] {
        config = config.text("health", key, "100ms");
    }
    config.text("health", "timeout", "10s").append(text)
}

/// Returns a named check, a hook and a filter, each of which depends on `version`.
fn plugins(version: u8, receiver: &Receiver) -> String {
    format!(
        r#"
        [secrets]
        token-{version} = "{MARKER}-{version}"
        url-{version} = "{}/{version}"
        [plugins.grants.HTTP]
        secrets = ["token-{version}"]
        [health.checks.web]
        type = "HTTP"
        settings = {{ path = "/v{version}", headers = "x-token:${{secret.token}}", token = "secret:token-{version}" }}
        [[health.rule]]
        service = "checked"
        check = "web"
        [[filter]]
        plugin = "subset"
        service = "filtered"
        timeout = "5s"
        settings = {{ size = {version} }}
        [[hook]]
        plugin = "webhook"
        events = ["config.published"]
        batch-delay = "10ms"
        settings = {{ url = "secret:url-{version}" }}
        "#,
        receiver.url()
    )
}

/// Reloads `config`, and returns what the node logs up to `result`.
#[track_caller]
fn reload(node: &mut Node, config: Config, result: &str) -> String {
    let start = node.log().len();
    node.write_settings(config);
    node.signal("HUP");
    eventually(secs(60.0), || {
        let log = node.log().split_off(start);
        ensure(log.contains(result), || log.clone()).map(|()| log)
    })
}

fn listed(node: &Node) -> usize {
    node.get("/nacos/v1/ns/instance/list?serviceName=filtered").json()["hosts"].as_array().map_or(0, Vec::len)
}

/// Asserts that the next probe, event and list follow the settings of `version`.
#[track_caller]
fn assert_in_use(version: u8, node: &Node, target: &HttpTarget, receiver: &Receiver) {
    // One probe of the previous settings may still be on its way.
    let seen = target.requests().len() + 1;
    let probe = eventually(secs(60.0), || target.requests().get(seen).cloned().ok_or_else(|| node.log()));
    assert_eq!(probe.line, format!("GET /v{version} HTTP/1.1"));
    assert!(probe.headers.iter().any(|(_, value)| value.ends_with(&format!("{MARKER}-{version}"))));
    let data_id = muster_tests::name("published");
    node.post(format!("/nacos/v1/cs/configs?dataId={data_id}&group=G&content=x")).is(200, "true");
    receiver.wait_until(|event| event["fields"]["dataId"] == data_id.as_str());
    assert_eq!(receiver.requests().last().expect("a request").target, format!("/hook/{version}"));
    assert_eq!(listed(node), usize::from(version));
}

#[test]
fn checks_hooks_and_filters_are_reloaded_all_or_nothing() {
    let (receiver, target, subscriber) = (Receiver::start(), HttpTarget::open(200), Subscriber::new());
    let mut node = Node::with(config(""));
    for ip in ["127.0.0.2", "127.0.0.3", "127.0.0.4"] {
        register(&node, "filtered", ip, LONG_LIVED);
    }
    let checked = format!("serviceName=checked&ip=127.0.0.1&port={}&ephemeral=false", target.port);
    node.post(format!("/nacos/v1/ns/instance?{checked}")).ok();

    let log = reload(&mut node, config(&plugins(1, &receiver)), SUCCEEDED);
    let keys =
        "filter.subset, health.checks.web, health.rule, hook.webhook, plugins.grants.HTTP.secrets, secrets.";
    assert!(log.contains(keys) && !log.contains("need a restart"), "{log}");
    assert_in_use(1, &node, &target, &receiver);

    let next = plugins(2, &receiver);
    for (right, wrong, reason) in [
        ("batch-delay", "batch-dealy", "did you mean hook.batch-delay?"),
        ("path =", "pth =", "health.checks.web: "),
        ("[\"token-2\"]", "[]", "HTTP is not granted the secret"),
        ("size = 2", "size = 0", "size"),
        ("secret:url-2", "secret:url-1", "there is no secret named"),
        ("[secrets]", "[secrets]\nother = { file = 'missing' }", "secrets.other: cannot read"),
        (
            "[secrets]",
            "[http.tls]\nenabled = true\ncertificate = 'no.pem'\nkey = 'no.key'\n[secrets]",
            "no.pem",
        ),
    ] {
        let log = reload(&mut node, config(&next.replace(right, wrong)), FAILED);
        assert!(log.contains(reason) && !log.contains("applied"), "{wrong}: {log}");
    }
    assert_in_use(1, &node, &target, &receiver);
    let status = node.get("/nacos/v3/admin/muster/status?scope=cluster&problems=true").data();
    assert_eq!(status["warnings"][0]["code"], "reload-failed", "{status}");
    assert!(node.metric(METRIC) < 1.0);

    let subscribe = format!("serviceName=filtered&udpPort={}&clientIP=127.0.0.1", subscriber.port());
    let request = Request::new("GET", format!("/nacos/v1/ns/instance/list?{subscribe}"));
    node.send(&request.agent("Nacos-Java-Client:v1.4.3")).json();
    let log = reload(&mut node, config(&next).text("naming", "protection", "off"), SUCCEEDED);
    assert!(
        log.lines().any(|line| line.contains("need a restart") && line.contains("naming.protection")),
        "{log}"
    );
    subscriber.wait_for(secs(60.0), |packet| packet.hosts().len() == 2);
    assert_in_use(2, &node, &target, &receiver);
    let warnings = |node: &Node| {
        node.get("/nacos/v3/admin/muster/status?scope=cluster&problems=true").data()["warnings"].to_string()
    };
    let pending = warnings(&node);
    assert!(pending.contains("restart-pending") && pending.contains("naming.protection"), "{pending}");
    assert!(!pending.contains("reload-failed") && node.metric(METRIC) < 1.0, "{pending}");

    reload(&mut node, config(""), SUCCEEDED);
    assert!(!warnings(&node).contains("restart-pending") && node.metric(METRIC) > 0.0);
    assert_eq!(listed(&node), 3);
    let service = node.get("/nacos/v1/ns/service?serviceName=checked").json();
    assert_eq!(service["clusters"][0]["healthChecker"]["type"], "TCP", "{service}");
}

#[test]
fn every_secret_and_certificate_is_applied_or_named_as_needing_a_restart() {
    let [old, new] = [TlsFiles::new(), TlsFiles::new()];
    // Any server with a certificate of the new CA shows whether the node trusts that CA.
    let server = new.config(false).set("http.tls", "enabled", "true");
    let server = [("certificate", "server.pem"), ("key", "server.key")]
        .into_iter()
        .fold(server, |config, (key, file)| config.text("http.tls", key, &new.path(file)));
    let server = Node::with(server);
    let start_only = [
        ("cluster", "secret"),
        ("cluster", "previous-secret"),
        ("access", "bootstrap-password"),
        ("access", "nacos-token-secret"),
    ];
    let write_secret = |name: &str, version: u8| {
        old.write(name, &BASE64_STANDARD.encode(format!("{:>32}", format!("{version} of {name}"))));
    };
    let mut settings = config(&format!(
        "[access.oidc]\nissuer = 'https://localhost:{port}'\nclient-id = 'muster'\nca = {ca:?}\n\
         console-url = 'https://localhost/nacos'\n\
         [access.ldap]\nurls = ['ldaps://localhost:{port}']\nbase = 'dc=example'\nca = {ca:?}\n",
        port = server.port(),
        ca = old.path("ca.pem"),
    ));
    for (table, key) in start_only.into_iter().chain([("config.encryption", "keys")]) {
        write_secret(key, 1);
        let reference = if key == "keys" { "['secret:keys']".into() } else { format!("'secret:{key}'") };
        settings = settings.set(table, key, &reference);
        settings = settings.set("secrets", key, &format!("{{ file = {:?} }}", old.path(key)));
    }
    let mut node = Node::with(settings.clone());
    let distrusts = |node: &Node| {
        ["oidc", "ldap"].map(|provider| {
            let output = muster_tests::login::cli(node, &["access", "test", provider]).output().unwrap();
            let report = String::from_utf8_lossy(&output.stdout).into_owned();
            assert!(report.contains("FAILED"), "{output:?}");
            report.contains("certificate")
        })
    };
    assert_eq!(distrusts(&node), [true; 2]);
    assert!(!reload(&mut node, settings.clone(), SUCCEEDED).contains("restart"));

    old.write("ca.pem", &new.issuer.pem());
    start_only.into_iter().for_each(|(_, key)| write_secret(key, 2));
    write_secret("keys", 2);
    eventually(secs(60.0), || {
        let log = node.log();
        let counts = ["its setting needs a restart", PASSWORD_COMMAND, "send SIGHUP to use it"]
            .map(|text| log.matches(text).count());
        ensure(counts == [start_only.len() - 1, 1, 1] && !log.contains("reloaded a secret"), || log)
    });
    let log = reload(&mut node, settings.clone(), SUCCEEDED);
    let keys = "access.nacos-token-secret, cluster.previous-secret, cluster.secret";
    assert!(log.lines().any(|line| line.contains("need a restart") && line.contains(keys)), "{log}");
    assert_eq!(log.matches("bootstrap-password").count(), log.matches(PASSWORD_COMMAND).count(), "{log}");
    assert_eq!(distrusts(&node), [false; 2]);

    old.write("ca.pem", "no certificate");
    assert!(reload(&mut node, settings, FAILED).contains("contains no certificate"));
    assert_eq!(distrusts(&node), [false; 2]);
}
