//! The `SCRIPT` check, and the dry run of any check.

use muster_tests::login::{UserSession, cli, run_cli, start_with_auth};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, cache_dir, run};
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Request, encode, eventually};
use serde_json::{Value, json};
use std::net::UdpSocket;
use std::process::Command;
use std::time::Duration;

pub(crate) const SECRET: &str = "Marked-Secret \"quoted\"";
const TEST_CHECK: &str = "/nacos/v3/admin/muster/services/test-check";
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);

pub(crate) fn config() -> Config {
    let config = Config::new().text("secrets", "password", SECRET).text("health", "timeout", "10s");
    config.set("plugins.grants.SCRIPT", "secrets", r#"["password"]"#)
}

/// Registers the instance `127.0.0.1:port` of the service `s`, and returns the query that names it.
pub(crate) fn register(node: &Node, port: u16) -> String {
    let instance = format!("serviceName=s&ip=127.0.0.1&port={port}");
    node.post(format!("/nacos/v1/ns/instance?{instance}&ephemeral=false")).ok();
    instance
}

/// Runs a script once.
pub(crate) fn probe(node: &Node, instance: &str, script: &str) -> Value {
    test_check(node, instance, &json!({"type": "SCRIPT", "script": script, "secret": "secret:password"}))
}

pub(crate) fn test_check(node: &Node, instance: &str, checker: &Value) -> Value {
    let form = format!("{instance}&healthChecker={}", encode(&checker.to_string()));
    node.send(&Request::new("POST", TEST_CHECK).form(form).timeout(DEADLINE)).data()
}

/// Asserts that `OUTCOME CODE MESSAGE` of each script begins as expected.
#[track_caller]
pub(crate) fn assert_verdicts(node: &Node, instance: &str, cases: &[(&str, &str)]) {
    for (script, expected) in cases {
        let test = probe(node, instance, script);
        let parts =
            ["outcome", "code", "message"].map(|key| test["result"][key].as_str().unwrap_or_default());
        assert!(parts.join(" ").starts_with(expected), "{script}: {test}");
    }
}

#[test]
fn only_the_target_can_fail_a_script() {
    let (node, target, silent) = (Node::with(config()), HttpTarget::open(200), TcpTarget::open());
    let instance = register(&node, target.port);
    for (script, expected) in [
        ("true;\nlet a = ;", "line 2: Unexpected ';'"),
        ("\n\nunknown", "line 3: Undefined variable: unknown"),
        ("eval(`true`)", "line 1: "),
    ] {
        let test = probe(&node, &instance, script);
        assert!(
            test["errors"][0]["message"].as_str().is_some_and(|text| text.starts_with(expected)),
            "{test}"
        );
    }
    assert_verdicts(
        &node,
        &instance,
        &[
            (r#"http_get("/").body == "x" && target().service == "s""#, "passed"),
            ("false", "failed script.unhealthy"),
            (r#"warning("slow")"#, "warning script.warning slow"),
            (r#"http_get("/").json"#, "failed script.bad-response line 1: the response is not JSON"),
            (
                r#"let c = connect(); c.send("GET / HTTP/1.0\r\n\r\n"); c.read_until("?")"#,
                "failed script.closed",
            ),
            ("\nthrow `no`", "inconclusive script.error line 2: no"),
            ("let a = 0;\nloop { a += 1 }", "inconclusive script.error line 2: the script runs too long"),
            ("let s = `x`;\nloop { s += s }", "inconclusive script.error line 2: Length of string too large"),
            ("fn f() { f() } f()", "inconclusive script.error line 1: Stack overflow"),
            ("passed(1 == 2)", "inconclusive script.error line 1: passed() takes a message"),
            ("sleep(1)", "inconclusive script.error line 1: a script cannot sleep"),
            (r#"http_get("no slash")"#, "inconclusive script.error line 1: the path must"),
            (r#"http_get("/a b")"#, "inconclusive script.error line 1: invalid path"),
            (r#"http("G T", "/", (), #{})"#, "inconclusive script.error line 1: invalid method"),
            (r#"http_get("/", #{ "a b": 1 })"#, "inconclusive script.error line 1: invalid header name"),
            (r#"http_get("/", #{ a: "\n" })"#, "inconclusive script.error line 1: invalid value"),
            (
                r#"let h = #{}; for n in 0..101 { h[`h${n}`] = 1 } http_get("/", h)"#,
                "inconclusive script.error line 1: too many headers",
            ),
            (r#"loop { http_get("/") }"#, "inconclusive script.denied line 1: "),
            ("1", "inconclusive script.error the script returned i64"),
        ],
    );
    let closed = register(&node, free_port());
    let retry = "try { connect() } catch (error) { return warning(error) }";
    let cases =
        [("\nconnect()", "failed-now script.refused line 2: "), (retry, "warning script.warning connection")];
    assert_verdicts(&node, &closed, &cases);
    let hung =
        format!("{}&metadata={}", register(&node, silent.port), encode("muster.check.timeout-ms=1000"));
    assert_verdicts(&node, &hung, &[("connect().read_line()", "failed ")]);
}

#[test]
fn a_secret_is_sent_and_never_shown() {
    let (node, target) = (Node::with(config()), HttpTarget::open(200));
    target.set_body(&json!({"echo": SECRET}).to_string());
    let script = r#"let echo = http_get("/" + url_encode(secret()), #{ a: secret(), b: base64("u:" + secret()) }).json.echo;
        fact("echo", echo.to_upper()); fact("part", secret().sub_string(1, 6)); failed(base64(secret()))"#;
    let result = &probe(&node, &register(&node, target.port), script)["result"];
    assert_eq!(result["facts"], json!({"echo": "******", "part": "secret"}));
    assert!(result["message"].as_str().is_some_and(|text| text.starts_with("<secret-")), "{result}");
    let request = &target.requests()[0];
    assert_eq!(request.line, "GET /Marked%2DSecret%20%22quoted%22 HTTP/1.1");
    for (name, value) in [("a", SECRET), ("b", "dTpNYXJrZWQtU2VjcmV0ICJxdW90ZWQi")] {
        assert!(request.headers.contains(&(name.into(), value.into())), "header {name}");
    }

    // The script reads what the target sent, and only its report is masked.
    target.set_body(&format!(r#"{SECRET}, Marked-Secret\u0020\"quoted&quot;"#));
    let script = r#"let body = http_get("/").body; if "quoted" in body { passed(body) } else { false }"#;
    assert_verdicts(&node, &register(&node, target.port), &[(script, "passed  ******, ******")]);

    // `probe run` shows the exchange, here with a UDP server that repeats the datagram.
    let echo = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let address = echo.local_addr().expect("bound").to_string();
    let server = std::thread::spawn(move || {
        let mut datagram = [0; 128];
        let (length, peer) = echo.recv_from(&mut datagram).expect("a datagram");
        echo.send_to(&datagram[..length], peer).expect("sent");
        serde_json::from_slice::<Value>(&datagram[..length]).expect("JSON")
    });
    let script =
        "let socket = udp(); socket.send(to_json(#{ key: secret() })); passed(socket.receive().as_string())";
    std::fs::write(node.directory().join("udp.rhai"), script).expect("written");
    let mut command = Command::new(muster_tests::node::binary());
    command.current_dir(node.directory()).env("XDG_CACHE_HOME", cache_dir());
    command.args([
        "probe",
        "run",
        "SCRIPT",
        "--script",
        "udp.rhai",
        "--target",
        &address,
        "--deadline",
        "30s",
    ]);
    command.args(["--config", "muster.toml", "--settings", r#"{"secret":"secret:password"}"#]);
    let output = run(&mut command, DEADLINE);
    assert!(output.contains(r#"> {"key":"****"#) && output.contains(r#"< {"key":"****"#), "{output}");
    assert!(server.join().expect("no panic") == json!({"key": SECRET}));
}

#[test]
fn a_broken_script_is_reported_and_changes_no_health() {
    let node = Node::with(config().text("health", "first-delay", "0s").text("health", "first-spread", "0s"));
    node.post("/nacos/v1/ns/service?serviceName=s").ok();
    run_cli(&node, &["service", "check", "s", "SCRIPT", "script=let a = 1;\na.b"]);
    let instance = register(&node, free_port());
    eventually(DEADLINE, || {
        let explanation = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data();
        let message = explanation["probe"]["last"]["message"].as_str().unwrap_or_default();
        ensure(message.starts_with("line 2: Unknown property"), || explanation.to_string())
    });
    assert_eq!(node.get(format!("/nacos/v1/ns/instance?{instance}")).json()["healthy"], true);
    eventually(DEADLINE, || {
        let (_, status) = Process::start(&mut cli(&node, &["status"]), None).finish(DEADLINE);
        ensure(status.contains("line 2: Unknown property"), || status)
    });
}

#[test]
fn dry_run_lists_the_verdicts_that_would_change() {
    let (node, good, bad) = (Node::with(config()), HttpTarget::open(200), HttpTarget::open(500));
    for target in [&good, &bad] {
        register(&node, target.port);
    }
    let output = run_cli(&node, &["service", "check", "s", "HTTP", "--dry-run"]);
    let row = format!("127.0.0.1:{} passed failed-now http.status (status 500) status=500", bad.port);
    let expected = format!("INSTANCE NOW WOULD BE {row} 1 of 2 verdicts would change; nothing was saved.");
    assert_eq!(output.split_whitespace().collect::<Vec<_>>().join(" "), expected);
    assert!(!run_cli(&node, &["service", "show", "s"]).contains("HTTP"));
    // A fact counts once it is published.
    run_cli(&node, &["service", "update", "s", "--facts", "status"]);
    assert!(run_cli(&node, &["service", "check", "s", "HTTP", "--dry-run"]).contains("2 of 2 verdicts"));
}

#[test]
fn a_script_that_breaks_the_sandbox_affects_no_other() {
    let (node, target) = (Node::with(config().text("health", "first-delay", "0s")), HttpTarget::open(200));
    let instance = register(&node, target.port);
    let broken = "script=let s = ``; s.pad(3000000, `a`); s.split(`a`).len() > 0";
    let code = || {
        node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data()["probe"]["last"]["code"].clone()
    };
    run_cli(&node, &["service", "check", "s", "SCRIPT", "script=warning(`first`)"]);
    for _ in 0..6 {
        let output = run_cli(&node, &["service", "check", "s", "SCRIPT", broken, "--dry-run"]);
        assert!(
            output.contains("warning") && output.contains("plugin.") && output.contains("1 of 1"),
            "{output}"
        );
    }
    eventually(DEADLINE, || ensure(code() == "script.warning", || code().to_string()));
}

#[test]
fn dry_run_needs_the_permissions_of_saving() {
    let (node, target) = (start_with_auth(config()), HttpTarget::open(200));
    let admin = UserSession::admin(&node);
    let instance = format!("serviceName=s&ip=127.0.0.1&port={}", target.port);
    admin.send("POST", &format!("/nacos/v1/ns/instance?{instance}&ephemeral=false")).ok();
    let checker =
        json!({"type": "SCRIPT", "script": "http_post(`/`, secret()); true", "secret": "secret:password"});
    let test = format!("{TEST_CHECK}?{instance}&compare=true&healthChecker={}", encode(&checker.to_string()));
    let writer = admin.create_user("wanda", &[("public:*:naming/*", "rw")]);
    writer.send("POST", &test).has(403, "only an administrator");
    let reader = admin.create_user("rita", &[("public:*:naming/*", "r")]);
    assert_eq!(reader.send("POST", &test).status, 403);
    assert_eq!(target.requests().len(), 0);
}
