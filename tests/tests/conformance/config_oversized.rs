//! Requests that are expensive to parse cost a small multiple of their size, and other clients are served meanwhile.

use muster_tests::grpc::SETUP;
use muster_tests::process::run;
use muster_tests::{Config, Grpc, Node, Reply, Request};
use serde_json::json;
use std::io::{Cursor, Write};
use std::process::Command;
use std::time::Duration;
use zip::write::SimpleFileOptions;

const V1: &str = "/nacos/v1/cs/configs";
const MIB: usize = 1 << 20;
/// Size of an oversized input.
const SIZE: usize = MIB;
/// The allocator keeps freed memory for a while, and a publication is copied on its way to the disk.
const MAX_GROWTH: u64 = 100 << 20;

/// Starts a node that aborts if it maps 512 MiB more than it has after its start.
fn capped_node() -> Node {
    let node =
        Node::with(Config::new().text("config", "syntax", "refuse").text("http", "request-timeout", "60s"));
    node.send(&Request::new("POST", V1).form("dataId=small&group=G&content=1")).is(200, "true");
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.id())).expect("it runs");
    let mapped = status.lines().find_map(|line| line.strip_prefix("VmData:")?.split_whitespace().next());
    let kib: usize = mapped.expect("a size").parse().expect("a number");
    let arguments = [format!("--pid={}", node.id()), format!("--data={}:", (kib << 10) + 512 * MIB)];
    run(Command::new("prlimit").args(arguments), Duration::from_secs(30));
    node
}

/// Runs `work` while another client reads, and checks the node's memory.
#[track_caller]
fn assert_bounded_memory(node: &Node, label: &str, work: impl FnOnce() + Send) {
    let growth = node.peak_growth(|| {
        std::thread::scope(|threads| {
            let worker = threads.spawn(work);
            while !worker.is_finished() {
                node.get(format!("{V1}?dataId=small&group=G")).is(200, "1");
                std::thread::park_timeout(Duration::from_millis(20));
            }
        });
    });
    assert!(growth < MAX_GROWTH, "{label}: {} MiB more", growth >> 20);
}

fn repeated(piece: &str) -> String {
    piece.repeat(SIZE / piece.len())
}

fn numbered(piece: fn(usize) -> String) -> String {
    (0..SIZE / 10).map(piece).collect()
}

fn import(node: &Node, entries: &[(&str, &str)]) -> Reply {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        archive.start_file(*name, SimpleFileOptions::default()).expect("an entry");
        archive.write_all(content.as_bytes()).expect("written to memory");
    }
    let head = b"--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"c.zip\"\r\n\r\n";
    let body = [head, &archive.finish().expect("an archive").into_inner()[..], b"\r\n--x--\r\n"].concat();
    node.send(
        &Request::new("POST", format!("{V1}?import=true"))
            .body("multipart/form-data; boundary=x", body)
            .long_poll(),
    )
}

#[test]
fn syntax_checks_take_bounded_memory() {
    let node = capped_node();
    // Each has a syntax error at the end, so all of it is parsed and nothing is stored.
    for (name, content, error) in [
        ("list.yaml", format!("[{}", repeated("a,")), "not closed"),
        ("keys.yaml", format!("{{{}", numbered(|n| format!("k{n},"))), "not closed"),
        ("list.toml", format!("a=[{}]\na=1", repeated("1,")), "cannot be checked"),
        ("attributes.xml", format!("<a{}>", numbered(|n| format!(" a{n}=''"))), "not closed"),
        ("deep.xml", repeated("<a>"), "not closed"),
        ("deep.json", repeated("["), "levels of nesting"),
        ("lines.properties", repeated("a\n") + "\\u", "hexadecimal"),
    ] {
        let request =
            Request::new("POST", V1).form(format!("dataId={name}&group=G&content={content}")).long_poll();
        assert_bounded_memory(&node, name, || _ = node.send(&request).has(400, error));
    }
}

#[test]
fn archives_take_bounded_memory() {
    let node = capped_node();
    for (name, content, error) in [
        (".metadata.yml", format!("metadata:\n{}", repeated("- {a: b}\n")), "cannot be read"),
        (".metadata.yml", format!("metadata:\n{}", repeated("- {dataId: a, group: b}\n")), "far more"),
        (".metadata.yml", format!("[{}]", repeated("a,")), "too long"),
        (".meta.yml", numbered(|n| format!("{n}=a\n")), "far more"),
    ] {
        assert_bounded_memory(&node, error, || {
            _ = import(&node, &[("G/a", "x"), (name, &content)]).has(200, error)
        });
    }
    import(&node, &[("G/a", &"x".repeat(34 * MIB))]).has(200, "import the archive in parts");
}

#[test]
fn lists_in_parameters_take_bounded_memory() {
    let node = capped_node();
    let (args, publish) = (repeated("a,").repeat(6), format!("{V1}?dataId=a&group=G&content=x"));
    let search = "/nacos/v3/admin/cs/config/list";
    for (method, target, form, error) in [
        ("POST", publish.as_str(), format!("config_tags={args}"), "too much config_tags"),
        ("POST", &publish, format!("betaIps={args}"), "longer than"),
        (
            "POST",
            "/nacos/v1/cs/configs/listener",
            format!("Listening-Configs={}", repeated("\u{2}")),
            "invalid",
        ),
        ("GET", &format!("{search}?dataId={}", "*".repeat(5_000)), String::new(), "longer than"),
        ("GET", &format!("{search}?configDetail={}", "*".repeat(5_000)), String::new(), "longer than"),
        ("POST", "/nacos/v3/admin/cs/config/clone", format!("[{}{{}}]", repeated("{},")), "at most"),
    ] {
        let request = Request::new(method, target).form(form).long_poll();
        assert_bounded_memory(&node, error, || _ = node.send(&request).has(400, error));
    }
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let contexts = format!("{{\"configListenContexts\":[{}{{}}]}}", repeated("{},"));
    assert_bounded_memory(&node, "listen", || {
        assert_ne!(client.call("ConfigBatchListenRequest", &contexts).json["resultCode"], 200)
    });
    let name = r#""dataId":"a","group":"G","content":"x""#;
    let unknown = format!("{{{name},\"unknown\":[{}0]}}", repeated("0,").repeat(8));
    assert_bounded_memory(&node, "unknown field", || {
        assert_eq!(client.call("ConfigRemoveRequest", &unknown).json["resultCode"], 200);
    });
    let additions =
        format!("{{{name},\"additionMap\":{{{}\"z\":\"\"}}}}", numbered(|n| format!("\"key{n}\":\"\",")));
    let refused = client.call("ConfigPublishRequest", &additions).json;
    assert_eq!(refused["message"], "additionMap is larger than 1048576 bytes");
    let content = json!({"dataId": "a", "group": "G", "content": "€".repeat(7 * MIB / 2)});
    let refused = client.call("ConfigPublishRequest", &content.to_string()).json;
    assert_eq!(refused["message"], "invalid content, over 10485760");
}
