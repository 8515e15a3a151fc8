//! Scripted servers. `tests/tests/servers/redis.rs` runs the check against real ones.

use super::*;
use muster_sdk::fake::{FakeNet, Script};

fn text(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

/// Returns the first replies of a server without a cluster.
fn replies(replication: &str) -> String {
    format!("+PONG\r\n{}{}", text(replication), text("cluster_enabled:0"))
}

fn server(bytes: impl Into<Vec<u8>>) -> FakeNet {
    FakeNet::new().accepts(Script::new().send(bytes))
}

fn check(pairs: &[(&str, &str)], net: &FakeNet) -> Verdict {
    let settings = Settings::with_defaults(&Redis::describe(), pairs);
    Redis::check(&Target::at("127.0.0.1", 6379), &settings, net).unwrap()
}

#[test]
fn role_and_link_determine_the_verdict() {
    let down = "role:slave\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds";
    for (info, role, outcome, code) in [
        ("role:master\r\n", "any", Outcome::Passed, ""),
        ("role:master\r\n", "replica", Outcome::Failed, "redis.role"),
        ("role:slave\r\nmaster_link_status:up\r\n", "replica", Outcome::Passed, ""),
        ("role:slave\r\nmaster_link_status:up\r\n", "primary", Outcome::Failed, "redis.role"),
        (&format!("{down}:4\r\n"), "any", Outcome::Warning, "redis.link-down"),
        (&format!("{down}:-1\r\n"), "any", Outcome::Failed, "redis.syncing"),
        (&format!("{down}:1798000000\r\n"), "any", Outcome::Failed, "redis.syncing"),
        ("", "any", Outcome::Passed, ""),
        ("", "primary", Outcome::Inconclusive, "redis.role-unknown"),
    ] {
        let verdict = check(&[("role", role)], &server(replies(info) + &text("# Keyspace")));
        assert_eq!((verdict.outcome, verdict.code.as_str()), (outcome, code), "{info} {role}");
    }
}

#[test]
fn history_is_the_id_of_a_primary_and_the_source_of_a_linked_replica() {
    let follow = [("replication", "follow")];
    let last_fact = |settings: &[(&str, &str)], bytes: String| {
        let (key, value) = check(settings, &server(bytes)).facts.pop().unwrap();
        format!("{key}={value}")
    };
    let with_history = |info: &str| replies(&format!("{info}\r\nmaster_replid:a1\r\n"));
    assert_eq!(last_fact(&follow, with_history("role:master")), "id=a1");
    assert_eq!(last_fact(&follow, with_history("role:slave\r\nmaster_link_status:up")), "source=a1");
    assert_eq!(last_fact(&follow, with_history("role:slave\r\nmaster_link_status:down")), "link=down");
    assert_eq!(last_fact(&[], with_history("role:master")), "role=primary");
    let promoted = check(&follow, &server(with_history("role:master\r\nmaster_replid2:a0")));
    assert!(promoted.facts.contains(&("origin".into(), "a0".into())), "{promoted:?}");
    let cluster = ["role:master\r\nmaster_replid:a1", "cluster_enabled:1", "cluster_state:ok"].map(text);
    assert_eq!(last_fact(&follow, format!("+PONG\r\n{}", cluster.concat())), "topology=multi-primary");
}

#[test]
fn full_primary_warns_only_if_it_cannot_evict() {
    for (limit, policy, expires, code) in [
        (99, "noeviction", 1, "redis.out-of-memory"),
        (99, "volatile-lru", 0, "redis.out-of-memory"),
        (99, "volatile-lru", 1, ""),
        (99, "allkeys-lru", 0, ""),
        (100, "noeviction", 0, ""),
        (0, "noeviction", 0, ""),
    ] {
        let info = format!(
            "used_memory:110\r\nmaxmemory:{limit}\r\nmaxmemory_policy:{policy}\r\n\
             mem_not_counted_for_evict:10\r\ndb0:keys=5,expires={expires},avg_ttl=0\r\n"
        );
        let net = server(replies("role:master") + &text(&info));
        assert_eq!(check(&[("role", "primary")], &net).code, code, "{info}");
    }
}

#[test]
fn required_replicas_are_read_from_the_configuration() {
    let pair = |value| format!("*2\r\n{}{}", text("min-slaves-to-write"), text(value));
    for (reply, code) in [
        (&*pair("2"), "redis.no-replicas"),
        (&pair("1"), ""),
        ("*0\r\n", ""),
        ("-NOPERM no\r\n", ""),
        (&"*2\r\n".repeat(10_000), "redis.protocol"),
    ] {
        let net = server(replies("role:master\r\nmin_slaves_good_slaves:1") + reply + &text(""));
        assert_eq!(check(&[("role", "primary")], &net).code, code);
    }
}

#[test]
fn failure_takes_precedence_over_a_warning() {
    let replica = text("role:slave\r\nmaster_link_down_since_seconds:-1");
    let start = format!("+PONG\r\n{replica}{}", text("cluster_enabled:1"));
    for (keyspace, cluster, code) in [
        ("", "-NOPERM no\r\n", "redis.syncing"),
        ("db0:keys=1", &text("cluster_state:fail"), "redis.cluster-down"),
    ] {
        assert_eq!(check(&[], &server(format!("{start}{cluster}{}", text(keyspace)))).code, code);
    }
}

#[test]
fn server_that_closes_every_connection_fails() {
    let verdict = check(&[], &server("").accepts(Script::new().close()));
    assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Failed, "redis.closed"));
}

#[test]
fn only_a_new_connection_logs_in() {
    let login = [("user", "u"), ("password", "pw")];
    let net = server(format!("+OK\r\n{}", replies("role:master"))).has_kept(Script::new().close());
    assert_eq!(check(&login, &net).outcome, Outcome::Passed);
    assert!(net.written(0).starts_with(b"*1\r\n$4\r\nPING\r\n"));
    assert!(net.written(1).starts_with(b"*3\r\n$4\r\nAUTH\r\n$1\r\nu\r\n$2\r\npw\r\n"));
    assert!(net.kept_with().is_some());
}

#[test]
fn account_errors_are_inconclusive_and_never_show_the_password() {
    for (reply, outcome) in [
        ("WRONGPASS invalid username-password pair", Outcome::Inconclusive),
        ("ERR unknown command 'AUTH', with args beginning with: 'sesa", Outcome::Inconclusive),
        ("ERR wrong number of arguments for 'auth' command", Outcome::Inconclusive),
        ("ERR max number of clients reached", Outcome::Inconclusive),
        ("LOADING Redis is loading the dataset in memory", Outcome::FailedNow),
        ("BUSY with sesame", Outcome::Failed),
    ] {
        let net = server(format!("-{reply}\r\n"));
        let verdict = check(&[("password", "sesame")], &net);
        assert_eq!((verdict.outcome, net.kept_with()), (outcome, None), "{reply}");
        assert!(!verdict.message.contains("sesa"), "{verdict:?}");
    }
}

#[test]
fn other_protocols_and_endless_replies_fail() {
    let endless = format!("$2000000000\r\n{}", "a".repeat(100_000));
    for bytes in ["HTTP/1.1 400 Bad Request\r\n", &"*1\r\n".repeat(10_000), "$-7\r\n", &endless] {
        assert_eq!(check(&[], &server(bytes)).code, "redis.protocol");
    }
}

#[test]
fn damaged_replies_give_a_verdict() {
    let response = replies("role:master\r\n").into_bytes();
    for at in 0..response.len() {
        assert_ne!(check(&[], &server(&response[..at])).outcome, Outcome::Passed);
        for byte in *b"\0\r\n-$9\xff" {
            let mut damaged = response.clone();
            damaged[at] = byte;
            check(&[], &server(damaged));
        }
    }
}

#[test]
fn server_with_a_full_disk_fails_and_says_that_reads_may_work() {
    let verdict = check(&[], &server("-MISCONF Unable to persist to disk. Commands are disabled.\r\n"));
    assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Failed, "redis.error"));
    assert!(verdict.message.ends_with("may serve reads: MISCONF Unable to persist to disk"));
}
