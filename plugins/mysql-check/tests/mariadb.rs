//! Runs the client natively against a real MariaDB. `tests/run servers` installs it and runs this. The
//! end-to-end test, with the component in a node and a replica, is in `tests/`.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers")]

use muster_mysql_check::{MySql, NACOS_STATEMENT};
use muster_sdk::fake::StdNet;
use muster_sdk::health_check::*;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};

const ADDRESS: Ipv4Addr = Ipv4Addr::LOCALHOST;

struct MariaDb {
    process: Child,
    dir: tempfile::TempDir,
    address: SocketAddr,
}

impl MariaDb {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data = format!("--datadir={}", dir.path().join("data").display());
        // Servers that share a temporary directory delete each other's tables.
        let temporary = dir.path().join("tmp");
        std::fs::create_dir(&temporary).unwrap();
        let name = Command::new("id").arg("-un").output().unwrap().stdout;
        let user = format!("--user={}", String::from_utf8(name).unwrap().trim());
        let installed = Command::new("mariadb-install-db")
            .env("TMPDIR", &temporary)
            .args(["--no-defaults", &user, "--skip-test-db", "--auth-root-authentication-method=normal"])
            .arg(&data)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .expect("mariadb-install-db not found; install Debian's mariadb-server");
        assert!(installed.success());
        let port = TcpListener::bind((ADDRESS, 0)).unwrap().local_addr().unwrap().port();
        let process = Command::new("mariadbd")
            .env("TMPDIR", &temporary)
            .args(["--no-defaults", &user, "--bind-address=127.0.0.1", "--skip-log-bin"])
            .arg(&data)
            .arg(format!("--port={port}"))
            .arg(format!("--socket={}", socket(dir.path())))
            .arg(format!("--pid-file={}", dir.path().join("pid").display()))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let server = Self { process, dir, address: (ADDRESS, port).into() };
        server.wait_until_ready();
        server.sql(
            "CREATE USER probe@'127.0.0.1' IDENTIFIED VIA mysql_native_password USING PASSWORD('s3cret-word');
             CREATE USER strange@'127.0.0.1' IDENTIFIED VIA unix_socket;",
        );
        server
    }

    /// Polls until the server responds, for at most 30 s.
    fn wait_until_ready(&self) {
        for _ in 0..300 {
            if self.client("SELECT 1").0 {
                return;
            }
            #[allow(clippy::disallowed_methods, reason = "bounded polling of a starting server")]
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        panic!("mariadbd did not start");
    }

    fn client(&self, statement: &str) -> (bool, String) {
        let socket = format!("--socket={}", socket(self.dir.path()));
        let output = Command::new("mariadb")
            .args(["--no-defaults", "-uroot", "-N", "-B", &socket, "-e", statement])
            .output()
            .unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    fn sql(&self, statement: &str) -> String {
        let (succeeded, output) = self.client(statement);
        assert!(succeeded, "{statement}");
        output
    }

    fn check(&self, pairs: &[(&str, &str)]) -> Verdict {
        let login = [("user", "probe"), ("pwd", "s3cret-word")];
        let defaults: Vec<_> =
            login.into_iter().filter(|(key, _)| !pairs.iter().any(|(k, _)| k == key)).collect();
        let settings = Settings::with_defaults(&MySql::describe(), &[pairs, &defaults].concat());
        let net = StdNet::new(self.address, Duration::from_secs(5));
        MySql::check(&Target::at("127.0.0.1", self.address.port()), &settings, &net).unwrap()
    }
}

fn socket(dir: &Path) -> String {
    dir.join("s").display().to_string()
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        let _ = self.process.kill(); // it may have exited already
        let _ = self.process.wait();
    }
}

fn outcome_and_code(verdict: &Verdict) -> (Outcome, &str) {
    (verdict.outcome, &verdict.code)
}

#[test]
fn verdicts_track_a_real_server() {
    let server = MariaDb::start();
    let role = |verdict: &Verdict| verdict.facts.iter().find(|(k, _)| k == "role").map(|(_, v)| v.clone());

    let verdict = server.check(&[]);
    assert_eq!(
        (outcome_and_code(&verdict), role(&verdict).as_deref()),
        ((Outcome::Passed, ""), Some("primary"))
    );
    assert_eq!(outcome_and_code(&server.check(&[("cmd", NACOS_STATEMENT)])), (Outcome::Passed, ""));

    server.sql("SET GLOBAL read_only = ON");
    let verdict = server.check(&[]);
    assert_eq!(
        (outcome_and_code(&verdict), role(&verdict).as_deref()),
        ((Outcome::Failed, "mysql.read-only"), Some("replica"))
    );
    assert_eq!(
        outcome_and_code(&server.check(&[("cmd", NACOS_STATEMENT)])),
        (Outcome::Failed, "mysql.read-only")
    ); // N295
    server.sql("SET GLOBAL read_only = OFF");
    assert_eq!(outcome_and_code(&server.check(&[])), (Outcome::Passed, ""));

    let wrong = [("pwd", "wrong")];
    assert_eq!(outcome_and_code(&server.check(&wrong)), (Outcome::Inconclusive, "mysql.access-denied"));
    let nacos = [wrong[0], ("cmd", "select 1")];
    assert_eq!(outcome_and_code(&server.check(&nacos)), (Outcome::FailedNow, "mysql.access-denied")); // N296
    let socket_user = [("user", "strange")];
    assert_eq!(server.check(&socket_user).outcome, Outcome::Inconclusive);

    assert_eq!(outcome_and_code(&server.check(&[("cmd", "do sleep(0)")])), (Outcome::Passed, ""));
    assert_eq!(
        outcome_and_code(&server.check(&[("cmd", "no such words")])),
        (Outcome::FailedNow, "mysql.error")
    );
    let many = "select repeat('x', 200) from information_schema.collations a, information_schema.collations b limit 5000";
    assert_eq!(outcome_and_code(&server.check(&[("cmd", many)])), (Outcome::Passed, ""));

    for (query, expect, expected) in [
        ("show global variables like 'read_only'", "OFF", (Outcome::Passed, "")),
        ("select 'ü' union all select 'b'", "ü", (Outcome::Passed, "")),
        ("select 2", "1", (Outcome::Failed, "mysql.mismatch")),
        ("select null", "NULL", (Outcome::Failed, "mysql.mismatch")),
        ("select 1 from dual where false", "1", (Outcome::Failed, "mysql.mismatch")),
        ("selekt 1", "1", (Outcome::Inconclusive, "mysql.bad-query")),
        ("select a from missing", "1", (Outcome::Inconclusive, "mysql.bad-query")),
        ("select 1 from mysql.user", "1", (Outcome::Inconclusive, "mysql.access-denied")),
        ("signal sqlstate '45000'", "1", (Outcome::Failed, "mysql.error")),
    ] {
        let verdict = server.check(&[("query", query), ("expect", expect)]);
        assert_eq!(outcome_and_code(&verdict), expected, "{query}");
        assert_eq!(role(&verdict).is_some(), verdict.outcome == Outcome::Passed, "{query}");
    }

    let aborted = server.sql(
        "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'ABORTED_CLIENTS'",
    );
    server.check(&[]);
    let after = server.sql(
        "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'ABORTED_CLIENTS'",
    );
    assert_eq!(aborted, after, "a check ends with COM_QUIT");
}
