//! The `DNS` check against a real dnsmasq, which has no upstream servers.

use crate::fixture::{CheckedInstance, system_program, with};
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use serde_json::json;
use std::process::Command;

#[test]
fn verdict_follows_the_answer() {
    let port = free_port();
    // Too long for a datagram of 512 bytes.
    let text = "t".repeat(250);
    let mut command = Command::new(system_program("dnsmasq"));
    command
        .args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/test/"])
        .args(["--bind-interfaces", "--listen-address=127.0.0.1", &format!("--port={port}")])
        .args(["--host-record=db.test,127.0.0.7,::1", "--cname=www.test,db.test"])
        .args([
            "--srv-host=_pg._tcp.test,db.test,5432",
            &format!("--txt-record=long.test,{text},{text},{text}"),
        ]);
    let mut server = Process::start(&mut command, None);
    let cases = [
        (json!({"expect": "127.0.0.7"}), "passed", ""),
        (json!({"name": "www.test.", "expect": "127.0.0.7"}), "passed", ""),
        (json!({"record": "AAAA", "expect": "0::1", "transport": "tcp"}), "passed", ""),
        (json!({"name": "_pg._tcp.test", "record": "SRV", "expect": "DB.test."}), "passed", ""),
        (json!({"name": "long.test", "record": "TXT", "expect": text.repeat(3)}), "passed", ""),
        (json!({"expect": "127.0.0.8"}), "failed", "dns.mismatch"),
        (json!({"record": "MX"}), "failed", "dns.no-answer"),
        (json!({"name": "missing.test"}), "failed", "dns.nxdomain"),
        (json!({"name": "db.invalid"}), "failed", "dns.error"),
    ];
    let instances = cases.map(|(settings, outcome, code)| {
        (
            CheckedInstance::new(port, &with(json!({"type": "DNS", "name": "db.test"}), &settings)),
            outcome,
            code,
        )
    });
    for (instance, outcome, code) in &instances {
        instance.wait_for(outcome, code);
    }
    server.kill();
    instances[0].0.wait_for("failed-now", "dns.refused");
}
