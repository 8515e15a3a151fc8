//! A node adapts to the umask and the resource limits that it is started with.

use super::DEADLINE;
use muster_tests::node::{START_DEADLINE, command, ready_field};
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::target::TcpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Http, eventually};
use std::fs::{self, Permissions};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Starts a node in `dir` from a shell that runs `prelude` first.
fn start_after(prelude: &str, dir: &Path) -> (Process, Http) {
    let serve = command(&Config::new().set("raft", "snapshot-after", "100").with_port(free_port), dir);
    let mut shell = Command::new("bash");
    shell
        .args(["-c", &format!("{prelude} && exec \"$@\""), "bash"])
        .arg(serve.get_program())
        .args(serve.get_args());
    let mut process = Process::start(&mut shell, Some(dir));
    let line = eventually(START_DEADLINE, || {
        assert_eq!(process.exit_status(), None, "{prelude}: {}", process.log.text());
        process.log.line("muster ready ").ok_or_else(|| process.log.text())
    });
    let addr = ready_field(&line, "http").and_then(|text| text.parse().ok()).expect("an address");
    (process, Http { addr })
}

/// Returns the paths at and below `path` that other users have a permission for.
fn exposed_paths(path: &Path) -> Vec<PathBuf> {
    let is_exposed = fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 0o077 != 0);
    let below =
        fs::read_dir(path).into_iter().flatten().flatten().flat_map(|entry| exposed_paths(&entry.path()));
    is_exposed.then(|| path.to_owned()).into_iter().chain(below).collect()
}

#[test]
fn the_data_directory_is_private_and_a_wider_one_is_tightened() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    for _ in ["new", "of an earlier release"] {
        let (mut node, http) = start_after("umask 022", dir.path());
        http.post("/nacos/v1/cs/configs?dataId=a&group=G&content=a").is(200, "true");
        assert_eq!(exposed_paths(&data), Vec::<PathBuf>::new());
        node.kill();
        fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
        fs::set_permissions(data.join("muster.redb"), Permissions::from_mode(0o644)).unwrap();
    }
}

#[test]
fn the_plugin_pool_fits_itself_to_memory_limits() {
    let target = TcpTarget::open();
    for (option, gib) in [("-v", 32), ("-d", 2)] {
        let dir = tempfile::tempdir().unwrap();
        let (node, http) = start_after(&format!("ulimit {option} {}", gib << 20), dir.path());
        let instance = format!("serviceName=db&ip=127.0.0.1&port={}", target.port);
        http.post(format!("/nacos/v1/ns/instance?{instance}&ephemeral=false&healthy=false")).ok();
        eventually(DEADLINE, || {
            let found = http.get(format!("/nacos/v1/ns/instance?{instance}")).json();
            ensure(found["healthy"] == true, || format!("no check has passed: {found}"))
        });
        assert!(node.log.text().contains("using a smaller pool"), "{}", node.log.text());
    }
}

#[test]
fn more_connections_than_file_descriptors_end_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (mut node, http) = start_after("ulimit -n 256", dir.path());
    let connect =
        |port| (0..300).map(move |_| TcpStream::connect((http.addr.ip(), port)).expect("a connection"));
    let _flood: Vec<_> = [http.addr.port(), http.addr.port() + 1000].into_iter().flat_map(connect).collect();
    assert_eq!(http.get("/nacos/actuator/health/liveness").status, 200);
    // A write needs the place of a connection that has been idle for a second.
    let publish = |number: u32| http.post(format!("/nacos/v1/cs/configs?dataId=a&group=G&content={number}"));
    eventually(DEADLINE, || ensure(publish(0).status == 200, || "no connection is idle".into()));
    for number in 1..=250 {
        publish(number).is(200, "true");
    }
    let log = node.log.text();
    assert!(
        log.contains("the limit of open files is too low") && !log.contains("Too many open files"),
        "{log}"
    );
    assert_eq!(node.exit_status(), None, "{log}");
}
