//! Runs every bundled component in the real host, with its own manifest, against small loopback servers.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers")]

#[path = "../../mysql-check/src/tests/server.rs"]
#[allow(dead_code, reason = "shared with the MySQL unit tests")]
mod server;

use bytes::Bytes;
use muster_core::ServiceKey;
use muster_plugins_bundle::{DESCRIPTORS, plugins};
use muster_wasm::*;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::{JoinHandle, spawn};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(30);

fn empty_host() -> PluginHost {
    let cache_dir = Some(concat!(env!("CARGO_TARGET_TMPDIR"), "/muster/plugin-cache").into());
    PluginHost::new(PluginHostOptions {
        pool: 32,
        max_in_flight: 16,
        cache_dir,
        ..PluginHostOptions::default()
    })
    .unwrap()
}

/// Loads the plugins as a node does: each is compiled when it is first called.
async fn host() -> PluginHost {
    let host = empty_host();
    let descriptors: Vec<Descriptor> = serde_json::from_str(DESCRIPTORS).unwrap();
    assert_eq!(descriptors.len(), plugins().len());
    for (plugin, descriptor) in plugins().iter().zip(descriptors) {
        let manifest = PluginManifest::parse(plugin.manifest).unwrap();
        host.load_deferred(Bytes::from_static(plugin.wasm), manifest, descriptor).await.unwrap();
    }
    host
}

#[tokio::test]
async fn every_plugin_compiles_and_reports_its_recorded_descriptor() {
    let (host, mut reported) = (empty_host(), Vec::new());
    for plugin in plugins() {
        let manifest = PluginManifest::parse(plugin.manifest).unwrap();
        let info = host.load(Bytes::from_static(plugin.wasm), manifest).await.unwrap();
        assert_eq!((info.name.as_str(), info.kind.world()), (plugin.name, plugin.kind));
        reported.push(serde_json::to_string(&info.descriptor).unwrap());
    }
    let text = format!("[\n{}\n]\n", reported.join(",\n"));
    if text != DESCRIPTORS {
        std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/descriptors.json"), text).unwrap();
        panic!("plugins/bundle/descriptors.json was outdated and has been rewritten: review and commit it");
    }
}

fn settings(pairs: &[(&str, &str)]) -> Arc<Settings> {
    Arc::new(pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect())
}

/// Starts a server that accepts one connection.
fn serve<T: Send + 'static>(
    handler: impl FnOnce(&mut TcpStream) -> T + Send + 'static,
) -> (SocketAddr, JoinHandle<T>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let thread = spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        handler(&mut stream)
    });
    (address, thread)
}

/// Returns the bytes of a single read.
fn read_once(stream: &mut TcpStream) -> Vec<u8> {
    let mut bytes = vec![0; 16 << 10];
    let length = stream.read(&mut bytes).unwrap();
    bytes.truncate(length);
    bytes
}

async fn check(host: &PluginHost, name: &str, address: SocketAddr, pairs: &[(&str, &str)]) -> Verdict {
    run(host, name, address, pairs).await.result.unwrap()
}

async fn run(host: &PluginHost, name: &str, address: SocketAddr, pairs: &[(&str, &str)]) -> CheckRun {
    let check = host.health_check(name).unwrap();
    let settings = settings(pairs);
    assert_eq!(check.validate(&settings).await.unwrap(), []);
    let target = Target {
        address: address.ip().to_string(),
        port: address.port(),
        namespace: "public".to_owned(),
        group: "DEFAULT_GROUP".to_owned(),
        service: "web".to_owned(),
        cluster: "DEFAULT".to_owned(),
        metadata: Vec::new(),
    };
    check.check(CheckCall::new(target.into(), address, settings, DEADLINE)).await
}

/// Returns an address with no listener.
fn closed_address() -> SocketAddr {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tcp() {
    let host = host().await;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let open = run(&host, "TCP", listener.local_addr().unwrap(), &[]).await;
    assert!(open.is_shareable, "the instances at one address need only one probe");
    assert_eq!(open.result.unwrap().outcome, Outcome::Passed);
    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock, "it has connected");
    let verdict = check(&host, "TCP", closed_address(), &[]).await;
    assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::FailedNow, "tcp.refused"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http_n288_n290_n294() {
    let host = host().await;
    for (status, outcome) in [("200 OK", Outcome::Passed), ("204 No Content", Outcome::FailedNow)] {
        let (address, server) = serve(move |stream| {
            let request = read_once(stream);
            write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").unwrap();
            String::from_utf8(request).unwrap()
        });
        let verdict =
            check(&host, "HTTP", address, &[("path", "health"), ("headers", "X-Key:abc|bad")]).await;
        assert_eq!(verdict.outcome, outcome);
        let request = server.join().unwrap().to_ascii_lowercase();
        assert!(request.starts_with("get /health http/1.1\r\n"), "{request}");
        assert!(request.contains(&format!("\r\nhost: {address}\r\n")), "{request}");
        assert!(request.contains("\r\nx-key: abc\r\n") && !request.contains("bad"), "{request}");
    }
    assert_eq!(check(&host, "HTTP", closed_address(), &[]).await.code, "http.refused");
}

/// Serves the longest handshake, full `caching_sha2_password` authentication with the server's RSA key, and
/// then the query.
fn serve_mysql(stream: &mut TcpStream, read_only: &str) -> Vec<u8> {
    use server::*;
    let mut exchange = |bytes: &[u8]| {
        stream.write_all(bytes).unwrap();
        read_once(stream)
    };
    let login = exchange(&greeting("8.4.0", "caching_sha2_password", CAPABILITIES));
    assert_eq!(LoginPacket::parse(&login, 1).proof, SHA2_PROOF);
    assert_eq!(exchange(&packet(2, &[1, 4])), packet(3, &[2]));
    let pem = include_bytes!("../../mysql-check/tests/server.pub");
    let encrypted = exchange(&packet(4, &[&[1], pem.as_slice()].concat()));
    assert_eq!(encrypted.len(), 260);
    assert_eq!(exchange(&ok(6))[4], 3, "a query");
    exchange(&result(&[["innodb_read_only", "OFF"], ["read_only", read_only]]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mysql_n295_n296() {
    let host = host().await;
    let too_many_connections = [0xff, 0x10, 0x04, b'n', b'o'];
    for (cmd, outcome) in [("", Outcome::Inconclusive), ("select 1", Outcome::FailedNow)] {
        let (address, server) =
            serve(move |stream| stream.write_all(&server::packet(0, &too_many_connections)).unwrap());
        let verdict = check(&host, "MYSQL", address, &[("user", "probe"), ("cmd", cmd)]).await;
        assert_eq!((verdict.outcome, verdict.code.as_str()), (outcome, "mysql.too-many-connections"));
        server.join().unwrap();
    }
    let login = [("user", "probe"), ("pwd", server::PASSWORD), ("public-key-retrieval", "true")];
    let mut servers = Vec::new();
    for (read_only, outcome, role) in
        [("ON", Outcome::Failed, "replica"), ("OFF", Outcome::Passed, "primary")]
    {
        let (address, server) = serve(move |stream| serve_mysql(stream, read_only));
        let verdict = check(&host, "MYSQL", address, &login).await;
        assert_eq!(verdict.outcome, outcome, "{verdict:?}");
        assert_eq!(verdict.facts[0], ("role".to_owned(), role.to_owned()));
        servers.push(server);
    }
    // The connection to the primary is still pooled; dropping the host closes it.
    drop(host);
    for server in servers {
        assert_eq!(server.join().unwrap(), server::QUIT);
    }
}

fn lookup(pairs: &[(&str, &str)], cookie: Option<Vec<u8>>) -> LookupCall {
    LookupCall {
        node: ThisNode { address: "10.0.0.1".to_owned(), port: 8848, standalone: false },
        settings: settings(pairs),
        cookie,
        files: LookupFiles::default(),
        endpoints: vec!["url".to_owned()],
        names: LookupNames::default(),
        denial_hint: None,
        deadline: DEADLINE,
    }
}

fn list(response: LookupResponse) -> (Vec<(String, Option<u16>)>, Vec<u8>) {
    let LookupResponse::Changed { members, cookie, .. } = response else { panic!("{response:?}") };
    (members.into_iter().map(|member| (member.address, member.port)).collect(), cookie)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standalone_and_file_n304_n306() {
    let host = host().await;
    let standalone = host.active(PluginKind::MemberLookup, "standalone").unwrap();
    let (members, _) = list(standalone.find_members(lookup(&[], None)).await.unwrap());
    assert_eq!(members, [("10.0.0.1".to_owned(), Some(8848))]);

    let dir = tempfile::tempdir().unwrap();
    let conf = dir.path().join("cluster.conf");
    std::fs::write(&conf, "# us\n10.0.0.1\n10.0.0.2:8850\n").unwrap();
    let file = host.active(PluginKind::MemberLookup, "file").unwrap();
    let find = |cookie| {
        let names = vec!["cluster.conf".to_owned()];
        let files = LookupFiles { dir: dir.path().to_owned(), names };
        file.find_members(LookupCall { files, ..lookup(&[], cookie) })
    };
    let (members, cookie) = list(find(None).await.unwrap());
    assert_eq!(members, [("10.0.0.1".to_owned(), None), ("10.0.0.2".to_owned(), Some(8850))]);
    assert!(matches!(find(Some(cookie.clone())).await, Ok(LookupResponse::Unchanged(_))));
    std::fs::write(&conf, "10.0.0.1\n10.0.0.2:8850\n10.0.0.3\n").unwrap();
    assert_eq!(list(find(Some(cookie.clone())).await.unwrap()).0.len(), 3);
    std::fs::remove_file(&conf).unwrap();
    assert!(find(Some(cookie)).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn address_server_n309() {
    let host = host().await;
    let (address, server) = serve(|stream| {
        let request = read_once(stream);
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 18\r\n\r\n10.0.0.1\n10.0.0.2\n").unwrap();
        String::from_utf8(request).unwrap()
    });
    let url = format!("http://{address}/nacos/serverlist?v=1");
    let lookup_plugin = host.active(PluginKind::MemberLookup, "address-server").unwrap();
    assert_eq!(lookup_plugin.validate(&settings(&[("url", &url)])).await.unwrap(), []);
    let (members, _) = list(lookup_plugin.find_members(lookup(&[("url", &url)], None)).await.unwrap());
    assert_eq!(members.len(), 2);
    assert!(server.join().unwrap().starts_with("GET /nacos/serverlist?v=1 HTTP/1.1\r\n"));
}

struct TwoCandidates;

impl Candidates for TwoCandidates {
    fn count(&self) -> u32 {
        2
    }
    fn metadata(&self, key: &str) -> Arc<CandidateColumn> {
        let (values, codes) = match key {
            "canary" => (vec!["true"], vec![0, 1]),
            "version" => (vec!["1.0.0", "2.0.1"], vec![1, 2]),
            _ => (Vec::new(), vec![0, 0]),
        };
        Arc::new(CandidateColumn { values: values.into_iter().map(str::to_owned).collect(), codes })
    }
    fn clusters(&self) -> Arc<CandidateColumn> {
        Arc::new(CandidateColumn { values: vec!["BJ".to_owned(), "SH".to_owned()], codes: vec![1, 2] })
    }
    fn addresses(&self) -> Arc<[String]> {
        Arc::from(["10.0.0.1".to_owned(), "10.0.0.2".to_owned()])
    }
    fn ports(&self) -> Arc<[u16]> {
        Arc::from([80, 80])
    }
    fn weights(&self) -> Arc<[f64]> {
        Arc::from([1.0, 1.0])
    }
    fn states(&self) -> Arc<[u8]> {
        Arc::from([7, 7])
    }
    fn instance(&self, _: u32) -> Option<Candidate> {
        None
    }
}

/// Runs a filter on the two candidates, for a subscriber with this address and label.
async fn select(
    host: &PluginHost,
    filter: &str,
    address: &str,
    label: (&str, &str),
    pairs: &[(&str, &str)],
) -> Selection {
    let call = FilterCall {
        service: ServiceKey::new("public", "DEFAULT_GROUP", "web"),
        subscriber: FilterSubscriber {
            address: address.to_owned(),
            labels: BTreeMap::from([(label.0.to_owned(), label.1.to_owned())]),
            ..FilterSubscriber::default()
        },
        candidates: Arc::new(TwoCandidates),
        settings: settings(pairs),
        deadline: DEADLINE,
    };
    host.push_filter(filter).unwrap().select(call).await.unwrap().0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn same_cluster_first() {
    let host = host().await;
    for (cluster, pairs, expected) in [
        ("SH", &[][..], Selection::Only(vec![1])),
        ("GZ", &[], Selection::All),
        ("SH", &[("min-healthy", "2")], Selection::All),
    ] {
        let selection = select(&host, "same-cluster-first", "", ("cluster", cluster), pairs).await;
        assert_eq!(selection, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn canary() {
    let host = host().await;
    for (label, expected) in [("always", 1), ("never", 0)] {
        let selection = select(&host, "canary", "10.1.0.1", ("canary", label), &[]).await;
        assert_eq!(selection, Selection::Only(vec![expected]), "{label}");
    }
    let mut canary_count = 0;
    for n in 0..100 {
        let pairs = [("percent", "30")];
        let selection = select(&host, "canary", &format!("10.1.0.{n}"), ("", ""), &pairs).await;
        canary_count += u32::from(selection == Selection::Only(vec![1]));
    }
    assert!((15..45).contains(&canary_count), "{canary_count} of 100");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn version_match() {
    let host = host().await;
    for (version, pairs, expected) in [
        ("2.0.1", &[][..], Selection::Only(vec![1])),
        ("2.0.9", &[("match", "minor")], Selection::Only(vec![1])),
        ("2.0.9", &[], Selection::All),
        ("2.0.9", &[("otherwise", "none")], Selection::Only(vec![])),
    ] {
        assert_eq!(
            select(&host, "version-match", "", ("version", version), pairs).await,
            expected,
            "{version}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subset() {
    let host = host().await;
    let mut load = [0; 2];
    for n in 0..100 {
        match select(&host, "subset", &format!("10.1.0.{n}"), ("", ""), &[("size", "1")]).await {
            Selection::Only(indices) => load[indices[0] as usize] += indices.len(),
            Selection::All => panic!("expected one of the two instances"),
        }
    }
    assert!(load[0] + load[1] == 100 && load[0] > 25 && load[1] > 25, "{load:?}");
    assert_eq!(select(&host, "subset", "", ("", ""), &[("size", "2")]).await, Selection::All);
}
