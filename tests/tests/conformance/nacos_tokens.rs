//! Tokens that Nacos issued are accepted for a limited time.

use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, nacos_secret, nacos_token, start_with_auth};
use muster_tests::node::command;
use muster_tests::observe::SHORT_TIMEOUT;
use muster_tests::process::Process;
use muster_tests::secrets::MARKER;
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Config, Grpc, Node, eventually};
use serde_json::json;

fn token(user: &str, exp: u64) -> String {
    nacos_token(&json!({"sub": user, "exp": exp}).to_string())
}

/// Reads a configuration that does not exist, so 404 means that the token was accepted.
fn read(node: &Node, namespace: &str, token: &str) -> u16 {
    node.get(format!("/nacos/v1/cs/configs?dataId=a&group=G&tenant={namespace}&accessToken={token}")).status
}

#[test]
fn e061_tokens_work_until_the_password_changes_or_the_window_ends() {
    let config = Config::new()
        .text("secrets", "nacos", &nacos_secret())
        .text("access", "nacos-token-secret", "secret:nacos")
        .text("access", "clients", "login");
    let mut node = start_with_auth(config.clone());
    let admin = UserSession::admin(&node);
    let own = ["app", "changed", "deleted"].map(|user| admin.create_user(user, &[("dev:*:*", "r")]).token);
    let (later, endless) = (now_ms() / 1_000 + 3_600, token("app", u64::MAX));
    for user in ["app", "changed", "deleted"] {
        assert_eq!(["dev", "prod"].map(|namespace| read(&node, namespace, &token(user, later))), [404, 403]);
    }
    assert_eq!(read(&node, "dev", &endless), 404);
    let grpc = Grpc::connect(node.grpc()).set_up(SETUP);
    let query = r#"{"namespace":"dev","groupName":"G","serviceName":"orders"}"#;
    grpc.call_with_token(&endless, "ServiceQueryRequest", query).ok("QueryServiceResponse");

    admin.send("PUT", &format!("/nacos/v1/auth/users?username=changed&newPassword={MARKER}-new")).json();
    admin.send("DELETE", "/nacos/v1/auth/users?username=deleted").json();
    for refused in [token("changed", later), token("deleted", later), token("nobody", later), token("app", 1)]
    {
        assert_eq!(read(&node, "dev", &refused), 403);
        assert_eq!(grpc.call_with_token(&refused, "ServiceQueryRequest", query).json["errorCode"], 403);
    }
    let log = node.log();
    assert!(log.contains("Nacos's tokens are accepted until 2") && !log.contains(&nacos_secret()), "{log}");

    // The window counts from the first start, which a restart leaves as it is.
    let first_start = |node: &Node| std::fs::read(node.data().join("nacos-tokens.since")).unwrap();
    let before = first_start(&node);
    node.stop();
    node.start_again_with(config.text("access", "nacos-token-window", "1s"));
    assert_eq!(first_start(&node), before);
    eventually(SHORT_TIMEOUT, || ensure(read(&node, "dev", &endless) == 403, || "still accepted".into()));
    assert_eq!(read(&node, "dev", &own[0]), 404);
}

#[test]
fn e104_published_secret_prevents_the_start() {
    let (sample, directory) = ("VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=", tempfile::tempdir().unwrap());
    let config = Config::new().text("access", "nacos-token-secret", sample);
    let (status, output) =
        Process::start(&mut command(&config, directory.path()), None).finish(3 * SHORT_TIMEOUT);
    assert!(!status.success() && !output.contains(sample), "{output}");
    assert!(output.contains("access.nacos-token-secret: this is a published sample"), "{output}");
}
