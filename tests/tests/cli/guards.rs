//! Commands whose check gets no answer: a guard refuses, a warning says so, and an undo goes on.

use super::naming::{exits, json, unchecked};
use muster_tests::cli::muster_at;
use muster_tests::http::Request;
use muster_tests::{Config, Http, Node};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

const NAMESPACES: &str = "/core/namespace/list";

/// Starts a proxy for `node` that answers 504 to the requests whose target contains `route`.
fn proxy_without(node: &Node, route: &'static str) -> Http {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let addr = listener.local_addr().expect("it is bound");
    let backend = node.http();
    std::thread::spawn(move || {
        // A command that has ended may have closed its connection.
        listener.incoming().flatten().for_each(|stream| drop(relay(&stream, backend, route)));
    });
    Http { addr }
}

fn relay(mut stream: &TcpStream, backend: Http, route: &str) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let head: Vec<String> = head.collect();
    let mut words = head.first().map_or("", String::as_str).split(' ');
    let (Some(method), Some(target)) = (words.next(), words.next()) else { return Ok(()) };
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let mut body = Vec::new();
    reader.take(header("content-length: ").parse().unwrap_or(0)).read_to_end(&mut body)?;
    let (status, text) = if target.contains(route) {
        (504, "<h1>Gateway Timeout</h1>".to_owned())
    } else {
        let request = Request::new(method, target);
        let request = if body.is_empty() { request } else { request.body(header("content-type: "), body) };
        let reply = backend.try_send(&request)?;
        (reply.status, reply.body)
    };
    write!(stream, "HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{text}", text.len())
}

#[track_caller]
fn prints(server: Http, code: i32, line: &str, expected: &str) {
    let (status, output) = muster_at(&server, &Vec::from_iter(line.split(' ')));
    assert!(status == Some(code) && output.contains(expected), "{line}: {status:?}\n{output}");
}

/// Writes a directory for `config apply`, and returns it with the path of its only file.
fn configurations(node: &Node) -> (String, String) {
    let directory = node.directory().join("configs");
    std::fs::create_dir_all(directory.join("G")).expect("created");
    std::fs::write(directory.join("G/a.txt"), "new").expect("written");
    (directory.display().to_string(), directory.join("G/a.txt").display().to_string())
}

#[test]
fn a_namespace_that_cannot_be_looked_up_stops_a_write_but_not_an_undo() {
    let node = unchecked(Config::new());
    let (directory, file) = configurations(&node);
    exits(&node, 0, "namespace create prod --name Production");
    exits(&node, 0, "instance register db 127.0.0.5:80 -n prod");
    exits(&node, 0, "service check db NONE -n prod");
    exits(&node, 0, "instance drain 127.0.0.5 --force");
    exits(&node, 0, "site evacuate --service db --force -n prod");
    for content in ["one", "two"] {
        node.post(format!("/nacos/v1/cs/configs?tenant=prod&group=G&dataId=b&content={content}"))
            .is(200, "true");
    }
    let before = json(&node, "namespace list");

    let proxy = proxy_without(&node, NAMESPACES);
    for line in [
        &format!("config set a.txt {file} -n Production"),
        &format!("config apply {directory} -n Production"),
        "config delete b -g G -n Production",
        "instance register db 127.0.0.6:80 -n Production",
        "service create web -n Production",
        "check bind TCP -n Production",
        "site evacuate --service db --force -n Production",
        "access role grant readers Production:*:* r",
    ] {
        prints(proxy, 1, line, "cannot look up the namespace \"Production\"");
    }
    assert_eq!(json(&node, "namespace list"), before);

    prints(proxy, 0, "instance drain 127.0.0.5 --undo -n prod", "taken as an ID");
    prints(proxy, 0, "site evacuate --service db --undo -n prod", "taken as an ID");
    prints(proxy, 0, "service check db --undo -n prod", "taken as an ID");
    let history =
        node.get("/nacos/v3/admin/muster/config/history?namespaceId=prod&groupName=G&dataId=b").data();
    let id = history["items"][0]["id"].as_str().expect("an ID");
    prints(proxy, 0, &format!("config rollback b {id} -g G -n prod"), "Restored");
}

#[test]
fn a_node_of_an_unknown_release_is_read_but_not_written() {
    let node = unchecked(Config::new());
    let proxy = proxy_without(&node, "/core/state");
    prints(proxy, 1, "namespace create dev", "504");
    prints(proxy, 0, "namespace list", "public");
    assert!(!exits(&node, 0, "namespace list").contains("dev"));
}

#[test]
fn a_configuration_is_absent_only_if_the_node_is_known_to_have_the_route() {
    let node = unchecked(Config::new());
    prints(node.http(), 0, "config delete a.txt", "Nothing to delete");
    prints(proxy_without(&node, "/liveness"), 1, "config delete a.txt", "504");
}

#[test]
fn an_import_refuses_a_source_that_may_be_its_target() {
    let node = unchecked(Config::new());
    let source = proxy_without(&node, "/import/cluster");
    let line = format!("import http://{} --skip-users --apply", source.addr);
    prints(node.http(), 1, &line, "to show that it is not the cluster that --server names");
}

#[test]
fn an_evacuation_without_a_plan_does_not_begin() {
    let node = unchecked(Config::new());
    prints(proxy_without(&node, "/evacuations/plan"), 1, "site evacuate --service db --force", "504");
    assert_eq!(node.get("/nacos/v3/admin/muster/sites/evacuations").data(), serde_json::json!([]));
}

#[test]
fn a_warning_that_could_not_look_says_so() {
    let node = unchecked(Config::new());
    exits(&node, 0, "instance register db 127.0.0.5:80");
    exits(&node, 0, "namespace create dev");
    for (route, line, expected) in [
        ("/test-check", "service check db TCP", "the new check of db could not be tried"),
        ("/sites/copies", "instance list db", "cannot list the copies from other sites"),
        ("/sites/gaps", "site list", "the services without a copy are not known"),
        ("/sites/evacuations", "site list", "the evacuations are not known"),
        ("/check/bindings", "namespace delete dev", "cannot tell whether a check stays bound"),
    ] {
        prints(proxy_without(&node, route), 0, line, expected);
    }
}
