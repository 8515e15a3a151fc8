//! One tenant of the configuration centre cannot starve another, exceed its quota, or learn of another's namespace.

use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Reply, Request, encode, eventually};
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

const V1: &str = "/nacos/v1/cs/configs";
const V3: &str = "/nacos/v3/admin/cs";
const DEADLINE: Duration = Duration::from_secs(60);

/// Creates one user each for the namespaces `a` and `b`.
fn create_tenant_users(node: &Node) -> [UserSession<'_>; 2] {
    let admin = UserSession::admin(node);
    [admin.create_user("ann", &[("a:*:*", "rw")]), admin.create_user("bob", &[("b:*:*", "rw")])]
}

fn post(user: &UserSession<'_>, target: &str, body: &str) -> Reply {
    let request = Request::new("POST", target).header("Authorization", &format!("Bearer {}", user.token));
    user.node.send(&request.form(body).long_poll())
}

fn publish(node: &Node, form: &str) -> Reply {
    node.send(&Request::new("POST", V1).form(format!("group=G&{form}")).long_poll())
}

/// Sends a request and leaves the response unread.
fn send_without_reading(node: &Node, head: &str, body: &str) -> TcpStream {
    let mut client = TcpStream::connect(node.http().addr).expect("a connection");
    let request = format!("{head}\r\nHost: 127.0.0.1\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    client.write_all(request.as_bytes()).expect("it is sent");
    client.set_nonblocking(true).expect("a socket");
    client
}

#[test]
fn slow_readers_hold_only_their_own_slots_and_small_responses_need_none() {
    let node = start_with_auth(Config::new());
    let [ann, bob] = create_tenant_users(&node);
    // Larger than the socket buffers: JSON escapes each character as six bytes.
    let large = "\u{1}".repeat(3 << 19);
    for (user, namespace) in [(&ann, "a"), (&bob, "b")] {
        for (name, content) in [("large", large.as_str()), ("small", "x")] {
            post(user, V1, &format!("tenant={namespace}&group=G&dataId={name}&content={content}"))
                .is(200, "true");
        }
    }
    let targets = |user: &UserSession<'_>, namespace: &str, name: &str| {
        let query = format!("tenant={namespace}&group=G&groupName=G&dataId={name}");
        let history_id = &user.data(&format!("{V3}/history/list?{query}"))["pageItems"][0]["id"];
        let history_id = history_id.to_string().replace('"', "");
        [
            format!("{V3}/history?{query}&nid={history_id}"),
            format!("{V1}?search=blur&pageNo=1&pageSize=9&{query}"),
        ]
    };
    let stall = |target: String| {
        let head = format!("GET {target}&accessToken={} HTTP/1.1", ann.token);
        let clients: Vec<_> = (0..14).map(|_| send_without_reading(&node, &head, "")).collect();
        eventually(DEADLINE, || {
            let begun = clients.iter().filter(|client| client.peek(&mut [0]).is_ok()).count();
            ensure(begun >= 4, || format!("{begun} responses have begun"))
        });
        clients
    };
    let _stalled = targets(&ann, "a", "large").map(stall);
    for (user, namespace, name) in [(&bob, "b", "large"), (&ann, "a", "small")] {
        for target in targets(user, namespace, name) {
            assert_eq!(user.send("GET", &target).status, 200, "{target}");
        }
    }
}

#[test]
fn stalled_exports_block_neither_another_caller_nor_small_transfers() {
    let node = Node::with(Config::new().set("http", "proxies", r#"["127.0.0.0/8"]"#));
    // 8 MiB of barely compressible data, more than the socket buffers hold.
    let mut state = 1_u64;
    let noise = (0..1 << 20).map(|_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(b'?' + u8::try_from(state >> 58).expect("six bits"))
    });
    let noise: String = noise.collect();
    (0..8).for_each(|n| _ = publish(&node, &format!("dataId=large-{n}&content={noise}")).is(200, "true"));
    publish(&node, "dataId=small&content=x").is(200, "true");
    let export = |name: &str| format!("{V3}/config/export?dataId={name}");
    let stalled =
        [(); 2].map(|()| send_without_reading(&node, &format!("GET {} HTTP/1.1", export("large-*")), ""));
    eventually(DEADLINE, || ensure(stalled.iter().all(|client| client.peek(&mut [0]).is_ok()), String::new));
    let another = Request::new("GET", export("large-0")).header("X-Forwarded-For", "127.0.0.9");
    assert_eq!(node.send(&another.long_poll()).status, 200);
    assert_eq!(node.get(format!("{V3}/config/list?dataId=small&configDetail=x")).data()["totalCount"], 1);
    let head = b"--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"c.zip\"\r\n\r\n";
    let body = [head, &node.get(export("small")).file[..], b"\r\n--x--\r\n"].concat();
    let import = Request::new("POST", format!("{V3}/config/import?policy=OVERWRITE"));
    assert_eq!(node.send(&import.body("multipart/form-data; boundary=x", body)).data()["succCount"], 1);
}

#[test]
fn the_namespace_that_fills_the_history_loses_its_own() {
    let mut node = Node::with(Config::new().text("config", "history-size", "1MiB"));
    (0..2).for_each(|n| _ = publish(&node, &format!("tenant=b&dataId=app&content={n}")).is(200, "true"));
    for n in 0..40 {
        publish(&node, &format!("tenant=a&dataId=app&content={n}{}", "x".repeat(100_000))).is(200, "true");
    }
    node.stop();
    node.start_again();
    let records = |namespace: &str| {
        let page =
            node.get(format!("{V3}/history/list?namespaceId={namespace}&groupName=G&dataId=app")).data();
        let count = page["pageItems"].as_array().expect("records").len();
        assert_eq!(page["totalCount"], count);
        count
    };
    assert_eq!(records("b"), 2);
    assert!((9..=11).contains(&records("a")), "{}", records("a"));
}

#[test]
fn fuzzy_patterns_are_limited_for_each_caller() {
    let node = start_with_auth(Config::new());
    let [ann, bob] = create_tenant_users(&node);
    let [ann_client, bob_client] = [(); 2].map(|()| Grpc::connect(node.grpc()).set_up(SETUP));
    let watch = |client: &Grpc, user: &UserSession<'_>, pattern: &str| {
        let body = json!({"groupKeyPattern": pattern, "watchType": "WATCH"}).to_string();
        client.call_with_token(&user.token, "ConfigFuzzyWatchRequest", &body).json["errorCode"].clone()
    };
    (0..20).for_each(|n| assert_eq!(watch(&ann_client, &ann, &format!("a>>G>>p{n}")), 0));
    assert_eq!(watch(&ann_client, &ann, "a>>G>>more"), 50_310);
    assert_eq!(watch(&bob_client, &bob, "b>>G>>*"), 0);
}

#[test]
fn quotas_count_gray_versions_and_concurrent_writes() {
    let node = Node::start();
    node.post("/nacos/v1/cs/capacity?tenant=a&quota=3").has(200, "true");
    publish(&node, "tenant=a&dataId=gray&content=x&tag=t").is(200, "true");
    let accepted = std::thread::scope(|threads| {
        let write = |n| publish(&node, &format!("tenant=a&dataId=new-{n}&content=x")).status;
        let writers: Vec<_> = (0..16).map(|n| threads.spawn(move || write(n))).collect();
        writers
            .into_iter()
            .map(|writer| writer.join().expect("a status"))
            .filter(|status| *status == 200)
            .count()
    });
    assert_eq!(accepted, 2);
    assert!(
        publish(&node, "tenant=a&dataId=more&content=x&tag=t").body.contains("quota of 3 configurations")
    );
    publish(&node, "tenant=a&dataId=gray&content=x").is(200, "true");
}

const POLL: &str = "POST /nacos/v1/cs/configs/listener HTTP/1.1\r\nLong-Pulling-Timeout: 120000\r\nContent-Type: application/x-www-form-urlencoded";

fn poll_form(count: usize) -> String {
    format!(
        "Listening-Configs={}",
        encode(&(0..count).map(|n| format!("p{n}\u{2}G\u{2}\u{1}")).collect::<String>())
    )
}

#[track_caller]
fn wait_for_listeners(node: &Node, count: usize) {
    eventually(DEADLINE, || {
        let found = node.get("/nacos/v3/admin/muster/explain/listener?ip=127.0.0.1").data();
        let found = found["configs"].as_array().expect("a list").len();
        ensure(found == count, || format!("{found} listeners"))
    });
}

/// Quadratic work would take 100 million comparisons for each request.
#[test]
fn the_listeners_of_long_polls_are_listed_in_full() {
    let node = Node::start();
    let _polls = [(); 2].map(|()| send_without_reading(&node, POLL, &poll_form(10_000)));
    wait_for_listeners(&node, 20_000);
    let listed = node.get(format!("{V3}/listener?ip=127.0.0.1")).data();
    assert_eq!(listed["listenersStatus"].as_object().map(serde_json::Map::len), Some(10_000));
}

#[test]
fn polls_and_connections_share_the_listener_limit_of_their_address() {
    let node = Node::with(Config::new().env("MUSTER_CONFIG__MAX_LISTENERS_PER_CLIENT", "5"));
    let listen = |client: &Grpc, listen: bool, names: &[&str]| {
        let contexts: Vec<Value> = names.iter().map(|name| json!({"dataId": name, "group": "G"})).collect();
        let body = json!({"listen": listen, "configListenContexts": contexts}).to_string();
        client.call("ConfigBatchListenRequest", &body).json["success"] == true
    };
    let [first, second] = [(); 2].map(|()| Grpc::connect(node.grpc()).set_up(SETUP));
    let _poll = send_without_reading(&node, POLL, &poll_form(3));
    wait_for_listeners(&node, 3);
    assert!(listen(&first, true, &["a", "b"]) && listen(&first, true, &["a", "b"]));
    assert!(!listen(&second, true, &["c"]));
    let poll = Request::new("POST", format!("{V1}/listener")).header("Long-Pulling-Timeout", "30000");
    node.send(&poll.form(poll_form(1))).has(429, "config.max-listeners-per-client");
    assert!(listen(&first, false, &["a"]) && listen(&second, true, &["c"]));
    // A completed poll and a closed connection both release their listeners.
    publish(&node, "dataId=p0&content=x").is(200, "true");
    drop(first);
    eventually(DEADLINE, || ensure(listen(&second, true, &["d", "e", "f", "g"]), String::new));
}

#[test]
fn a_clone_reveals_no_foreign_namespace_and_is_audited_only_if_it_writes() {
    let node = start_with_auth(Config::new());
    let [ann, bob] = create_tenant_users(&node);
    post(&ann, V1, "tenant=a&group=G&dataId=app&content=x").is(200, "true");
    post(&bob, V1, "tenant=b&group=G&dataId=app&content=x").is(200, "true");
    let id = ann.data(&format!("{V3}/config?namespaceId=a&groupName=G&dataId=app"))["id"].clone();
    let audit = || UserSession::admin(&node).data("/nacos/v3/admin/muster/audit?size=1000");
    let before = audit();
    let clone = |query: &str, id: &Value| {
        post(
            &ann,
            &format!("{V3}/config/clone?{query}"),
            &json!([{"cfgId": id, "dataId": "copy"}]).to_string(),
        )
    };
    for namespace in ["b", "nowhere"] {
        assert_eq!(clone(&format!("namespaceId={namespace}"), &json!(0)).status, 403, "{namespace}");
        assert_eq!(post(&ann, &format!("{V3}/config/import?namespaceId={namespace}"), "").status, 403);
    }
    assert_eq!(clone("namespaceId=a", &json!(0)).data()["succCount"], 0);
    assert_eq!(clone("namespaceId=a&dryRun=true", &id).data()["succCount"], 1);
    assert_eq!(audit(), before);
    assert_eq!(clone("namespaceId=a", &id).data()["succCount"], 1);
    assert_ne!(audit(), before);
}

#[test]
fn pages_count_only_what_the_caller_may_see() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let [all, some] = [("all", "a:*:*"), ("some", "a:G:*")]
        .map(|(name, resource)| admin.create_user(name, &[(resource, "r")]));
    for (n, (namespace, group)) in
        [("a", "G"), ("b", "G"), ("a", "H"), ("a", "G"), ("a", "G")].iter().enumerate()
    {
        post(&admin, V1, &format!("tenant={namespace}&group={group}&dataId={n}&content=x")).is(200, "true");
    }
    let page = |user: &UserSession<'_>, query: &str| {
        let page = user.data(&format!("{V3}/config/list?pageNo=2&pageSize=1&{query}"));
        json!([page["totalCount"], page["pageItems"][0]["dataId"]])
    };
    assert_eq!(page(&all, "namespaceId=a"), json!([4, "2"]));
    assert_eq!(page(&some, "namespaceId=a"), json!([3, "3"]));
    assert_eq!(page(&all, "namespaceId=a&groupName=G*"), json!([3, "3"]));
    assert_eq!(page(&all, "namespaceId=b"), json!([0, null]));
}

#[test]
fn metadata_change_without_the_content_or_its_history() {
    let node = Node::start();
    let target = |path: &str| format!("{V3}/{path}groupName=G&dataId=app");
    assert_eq!(node.put(target("config/metadata?desc=new&")).status, 404);
    publish(&node, "dataId=app&content=x&desc=old&config_tags=a").is(200, "true");
    for (change, expected) in [("desc=new", ["x", "new", "a"]), ("configTags=b,c", ["x", "new", "b,c"])] {
        assert_eq!(node.put(target(&format!("config/metadata?{change}&"))).data(), true);
        let found = node.get(target("config?")).data();
        assert_eq!([&found["content"], &found["desc"], &found["configTags"]], expected);
    }
    node.put(target("config/metadata?configTags=1,2,3,4,5,6&")).has(400, "too much config_tags");
    assert_eq!(node.get(target("history/list?")).data()["totalCount"], 1);
    assert_eq!(
        node.post(format!("{V3}/ops/localCache")).data(),
        "Local cache updated from store successfully!"
    );
}
