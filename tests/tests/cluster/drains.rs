//! The leader decides drains one at a time, whichever members receive them.

use muster_tests::cli::muster_at;
use muster_tests::node::binary;
use muster_tests::observe::{ELECTION_TIMEOUT, ports_strong, wait_all_up, wait_for_leader};
use muster_tests::requests::register;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, eventually};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Barrier;

fn start() -> Cluster {
    let cluster = Cluster::start_with(3, |config| config.text("health", "first-delay", "1h"));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    cluster
}

#[test]
fn simultaneous_drains_through_all_members_leave_one_instance() {
    let cluster = start();
    for round in 1..=3 {
        let ip = format!("127.0.0.{round}");
        let services = ["orders", "stock"].map(|name| format!("{name}-{round}"));
        for service in &services {
            (1..=6).for_each(|port| register(cluster.node(0), service, &ip, port, "&ephemeral=false"));
        }
        let barrier = &Barrier::new(6);
        let mut statuses = std::thread::scope(|scope| {
            let drains = [1, 2, 3, 4, 5, 6].map(|port| {
                let node = cluster.node(port % 3);
                let target = format!("/nacos/v3/admin/muster/address/drain?ip={ip}&port={port}");
                scope.spawn(move || {
                    barrier.wait();
                    (node.post(target).status, port as u64)
                })
            });
            drains.map(|drain| drain.join().expect("a response"))
        });
        statuses.sort_unstable();
        assert_eq!(statuses.map(|(status, _)| status), [200, 200, 200, 200, 200, 409]);
        for service in &services {
            assert_eq!(ports_strong(cluster.node(0), service), [statuses[5].1]);
        }
    }
}

/// Runs the commands and the file of a team that has used the previous release.
fn run_scripts(cluster: &Cluster, program: &Path) {
    let node = cluster.node(0);
    let file = node.directory().join("services.toml");
    let declarations = "[[service]]\nname = 'declared'\ncheck = [{ type = 'TCP' }]\n\
                        [[binding]]\nservice = 'plain-*'\ntype = 'TCP'\n\
                        [[binding]]\nservice = 'ready-*'\ntype = 'TCP'\nreadiness = true";
    std::fs::write(&file, declarations).expect("written");
    for line in [
        "check bind TCP --service a-*",
        "check bind TCP --service b-* --readiness",
        "check bind TCP --service c-* --instances persistent",
        "service check db TCP --cluster A",
        "service check db TCP --cluster B --hide-failing",
        "service check db TCP --cluster C --hide-failing=false",
        &format!("apply {}", file.display()),
    ] {
        let server = format!("http://{}", node.addr);
        let output = Command::new(program).args(line.split(' ')).args(["--server", &server]).output();
        let output = output.expect("it starts");
        assert!(output.status.success(), "{line}: {output:?}");
    }
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn drains_and_checks_keep_their_meaning_throughout_a_rolling_upgrade() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = PathBuf::from(std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade"));
    let mut cluster = Cluster::start_with(3, |config| {
        config.text("health", "first-delay", "1h").with_program(Some(release.clone()))
    });
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    (1..=3).for_each(|port| register(cluster.node(0), "db", "127.0.0.1", port, "&ephemeral=false"));
    run_scripts(&cluster, &release);
    let run = |cluster: &Cluster, expected: i32, line: &str| {
        let (code, output) = muster_at(cluster.node(0), &line.split(' ').collect::<Vec<_>>());
        assert_eq!(code, Some(expected), "{line}: {output}");
        output
    };
    let assert_enabled = |cluster: &Cluster, expected: &[u64]| {
        cluster.all().for_each(|node| assert_eq!(ports_strong(node, "db"), expected));
    };
    for member in 0..3 {
        if member == 2 {
            run(&cluster, 0, "instance drain 127.0.0.1:1");
            assert_enabled(&cluster, &[2, 3]);
            run(&cluster, 0, "instance drain 127.0.0.1:1 --undo");
            run(&cluster, 0, "instance drain 127.0.0.1:2");
            run(&cluster, 0, "check bind TCP --service mixed-*");
            run(&cluster, 0, "service check db TCP --cluster MIXED");
        }
        cluster.upgrade(member);
        cluster.wait_all_ready();
        wait_for_leader(&cluster, 3);
        wait_all_up(&cluster);
        let audit = || cluster.node(0).get("/nacos/v3/admin/muster/audit").data();
        let before = audit();
        assert!(before.to_string().contains("check binding"), "{before}");
        run_scripts(&cluster, Path::new(&binary()));
        run_scripts(&cluster, &release);
        assert_eq!(audit(), before, "a repetition has changed something");
    }
    let checks = run(&cluster, 0, "check list");
    let mixed: Vec<_> = checks.lines().filter(|line| line.to_lowercase().contains("mixed")).collect();
    assert!(mixed.len() == 2 && mixed.iter().all(|line| !line.contains("--readiness=false")), "{checks}");
    run(&cluster, 0, "instance drain 127.0.0.1:1");
    assert_enabled(&cluster, &[3]);
    run(&cluster, 0, "instance drain 127.0.0.1 --undo");
    assert_enabled(&cluster, &[1, 2, 3]);
}

#[test]
fn drains_and_verdicts_go_on_when_all_disks_are_full() {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let [first, second] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let ports = [&first, &second].map(|listener| listener.local_addr().unwrap().port());
    let long_lived = "&metadata=preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000";
    ports.iter().for_each(|port| register(cluster.node(0), "orders", "127.0.0.1", *port, long_lived));
    let (code, output) = muster_at(cluster.node(0), &["service", "check", "orders", "TCP"]);
    assert_eq!(code, Some(0), "{output}");
    // Less than the reserve that a node keeps.
    (0..3).for_each(|member| cluster.node(member).limit_file_growth(Some(32 << 20)));
    let address = format!("127.0.0.1:{}", ports[0]);
    for member in 0..3 {
        let node = cluster.node(member);
        eventually(ELECTION_TIMEOUT, || {
            let reply = node.post("/nacos/v1/cs/configs?dataId=a&group=G&content=x");
            ensure(reply.body.contains("no room for more durable data"), || reply.body.clone())
        });
        for (flag, listed) in [("--force", 1), ("--undo", 2)] {
            let (code, output) = muster_at(node, &["instance", "drain", &address, flag]);
            assert_eq!((code, ports_strong(node, "orders").len()), (Some(0), listed), "{output}");
        }
    }
    drop(first);
    eventually(ELECTION_TIMEOUT, || {
        let listed = ports_strong(cluster.node(1), "orders");
        ensure(listed.len() == 1, || format!("{listed:?}"))
    });
}

#[test]
fn a_follower_drains_many_services_beside_a_frozen_member() {
    let cluster = start();
    let leader = wait_for_leader(&cluster, 3);
    // More than one batch of reads and of writes.
    for service in 0..70 {
        for ip in ["127.0.0.5", "127.0.0.6"] {
            register(cluster.node(leader), &format!("service-{service}"), ip, 80, "&ephemeral=false");
        }
    }
    let follower = cluster.node((leader + 1) % 3);
    cluster.node((leader + 2) % 3).pause_while(|| {
        let (code, text) = muster_at(follower, &["instance", "drain", "127.0.0.5"]);
        assert!(code == Some(0) && text.contains("70 of 70") && !text.contains("warning"), "{text}");
        let (code, text) = muster_at(follower, &["instance", "drain", "127.0.0.6"]);
        assert!(code == Some(1) && text.contains("1 disabled), and 50 more"), "{text}");
    });
}
