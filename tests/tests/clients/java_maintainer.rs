//! Nacos's admin SDK, `nacos-maintainer-client`, as the administrator of a node that requires logins.

use crate::common::secs;
use muster_tests::Config;
use muster_tests::login::{admin_password, start_with_auth};
use muster_tests::process::{Process, build_dir};
use serde_json::json;
use std::process::Command;
use tempfile::TempDir;

#[test]
fn it_administers_services_configurations_and_namespaces() {
    let (node, home, clients) =
        (start_with_auth(Config::new()), TempDir::new().unwrap(), build_dir().join("../clients"));
    let built = clients.join("java-maintainer");
    assert!(built.join("classes").exists(), "run tests/install java-maintainer");
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m"]);
    java.arg(format!("-Duser.home={}", home.path().display()));
    java.arg("-cp").arg(format!("{0}/classes:{0}/dependency/*", built.display()));
    java.args(["muster.Maintainer", &format!("127.0.0.1:{}", node.port()), "nacos", &admin_password()]);
    let (status, output) = Process::start(&mut java, Some(home.path())).finish(secs(180.0));

    let version = output.lines().find_map(|line| line.strip_prefix("version "));
    let results: Vec<_> =
        output.lines().filter_map(|line| line.strip_prefix("result\t")?.split_once('\t')).collect();
    // Read by tests/matrix.
    let dir = clients.join("results/admin");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(
        dir.join("java-maintainer.json"),
        json!({"version": version, "results": results}).to_string(),
    )
    .unwrap();
    assert!(status.success() && !results.is_empty(), "{output}");
    assert!(results.iter().all(|(outcome, _)| *outcome == "works"), "{output}");
}
