use super::*;
use muster_core::base::targets::TargetAllowList;
use std::net::Ipv4Addr;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

fn settings(data_dir: &Path) -> Settings {
    let mut settings = Settings::default();
    settings.node.data_dir = data_dir.to_owned();
    settings.http.bind = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    settings.http.shutdown_timeout = Duration::from_secs(30);
    settings.health.targets = TargetAllowList::new(vec!["loopback".parse().unwrap()]).unwrap();
    settings
}

async fn request(node: SocketAddr, method: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(node).await.unwrap();
    let request = format!(
        "{method} /nacos{path} HTTP/1.1\r\nhost: n\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

async fn stop(node: Node) -> Result<(), RunError> {
    node.run(std::future::ready(())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn node_keeps_persistent_data_across_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(&settings(directory.path()), &[]).await.unwrap();
    let ready = std::fs::read_to_string(directory.path().join("muster.ready")).unwrap();
    assert_eq!(ready.trim_end(), node.ready_line());
    assert!(
        ready.starts_with(&format!("muster ready http={} udp={} grpc=", node.http(), node.udp())),
        "{ready}"
    );
    let register = "/v1/ns/instance?serviceName=db&ip=127.0.0.1&port=1&ephemeral=false";
    let response = request(node.http(), "POST", register).await;
    assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("ok"), "{response}");
    stop(node).await.unwrap();
    assert!(!directory.path().join("muster.ready").exists());

    let restarted = Node::start(&settings(directory.path()), &[]).await.unwrap();
    let response = request(restarted.http(), "GET", "/v1/ns/instance/list?serviceName=db").await;
    assert!(response.contains("\"ip\":\"127.0.0.1\""), "{response}");
    stop(restarted).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_node_on_the_same_data_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(&settings(directory.path()), &[]).await.unwrap();
    let error = Node::start(&settings(directory.path()), &[]).await.unwrap_err();
    assert!(matches!(error, StartError::DataDir(DataDirError::Locked { .. })), "{error}");
    stop(node).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_lookup_error_lists_the_known_ones() {
    let directory = tempfile::tempdir().unwrap();
    let mut settings = settings(directory.path());
    settings.lookup.kind = "standalon".into();
    let error = Node::start(&settings, &[]).await.unwrap_err().to_string();
    assert_eq!(
        error,
        "lookup.type: unknown member lookup \"standalon\", did you mean \"standalone\"?; available: address-server, dns, file, kubernetes, standalone. \
         If it is a plugin of your own, copy its files into plugins.directory: a node needs its lookup before it can fetch plugins from other members"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_in_flight_complete_during_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(&settings(directory.path()), &[]).await.unwrap();
    let address = node.http();
    let (shutdown, running) = (CancellationToken::new(), CancellationToken::new());
    let (signal, stopping) = (shutdown.clone(), running.clone());
    #[allow(clippy::disallowed_methods, reason = "a test may run beside its node")]
    let node = tokio::spawn(async move { node.run(async move { signal.cancelled().await }).await });
    let served = std::sync::Arc::new(Semaphore::new(0));
    let clients = (0..8_u16).map(|client| {
        let (stop, served) = (stopping.clone(), served.clone());
        #[allow(clippy::disallowed_methods, reason = "a test may run beside its node")]
        tokio::spawn(async move { register_until(address, client, &stop, &served).await })
    });
    let clients: Vec<_> = clients.collect();
    let all_served = tokio::time::timeout(Duration::from_secs(60), served.acquire_many(8)).await;
    all_served.expect("every client gets a response").unwrap().forget();
    shutdown.cancel();
    node.await.unwrap().unwrap();
    running.cancel();
    let mut responses = 0;
    for client in clients {
        responses += client.await.unwrap();
    }
    assert!(responses >= 8, "{responses}");
}

/// Registers over one connection until it is closed. Every request that was sent completely must get a
/// response. The first response adds a permit to `served`.
async fn register_until(node: SocketAddr, client: u16, stop: &CancellationToken, served: &Semaphore) -> u32 {
    let mut responses = 0;
    let mut stream = TcpStream::connect(node).await.unwrap();
    while !stop.is_cancelled() {
        let path =
            format!("/nacos/v1/ns/instance?serviceName=s&ip=10.0.0.{client}&port={}", responses % 60_000);
        let request = format!("POST {path} HTTP/1.1\r\nhost: n\r\ncontent-length: 0\r\n\r\n");
        if stream.write_all(request.as_bytes()).await.is_err() {
            return responses;
        }
        let mut response = vec![0; 4_096];
        match stream.read(&mut response).await {
            Ok(0) | Err(_) => return responses,
            Ok(length) => {
                let response = String::from_utf8_lossy(&response[..length]);
                assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("ok"), "{response}");
                served.add_permits(usize::from(responses == 0));
                responses += 1;
                if response.to_lowercase().contains("connection: close") {
                    return responses;
                }
            }
        }
    }
    responses
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_start_releases_the_data_directory() {
    let directory = tempfile::tempdir().unwrap();
    let mut invalid = settings(directory.path());
    invalid.lookup.kind = "nobody".into();
    assert!(matches!(Node::start(&invalid, &[]).await.unwrap_err(), StartError::Lookup(_)));
    invalid.lookup.kind = "standalone".into();
    invalid.plugins.directory = Some(directory.path().join("none"));
    assert!(matches!(Node::start(&invalid, &[]).await.unwrap_err(), StartError::Plugins(_)));
    stop(Node::start(&settings(directory.path()), &[]).await.unwrap()).await.unwrap();
}
