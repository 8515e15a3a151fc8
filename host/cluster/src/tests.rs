//! Tests of a hub whose peer is a mock that only shakes hands.

use crate::secure::{self, PeerHello, SessionReader, SessionWriter};
use crate::*;
use muster_base::clock::Clock;
use muster_base::secret::Secret;
use muster_base::tasks::Tasks;
use muster_core::cluster::fitness::QuorumHistory;
use muster_core::cluster::{DistroMessage, MemberView, NodeId, PORT_OFFSET};
use muster_core::persist::MIN_COMMAND_LEVEL;
use muster_core::verdicts::plugin::FoundMember;
use muster_raft::{RaftOptions, Store};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

struct NoReplication;

impl ReplicationHandler for NoReplication {
    fn receive(&self, _: NodeId, _: Box<DistroMessage>) -> DeliveryFuture<'_> {
        self.load()
    }

    fn on_connected(&self, _: NodeId) -> DeliveryFuture<'_> {
        self.load()
    }

    fn update_view(&self, _: MemberView) -> DeliveryFuture<'_> {
        self.load()
    }

    fn load(&self) -> DeliveryFuture<'_> {
        Box::pin(std::future::ready(Ok(())))
    }
}

/// Returns a listener on a member port, and the main port that belongs to it.
async fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port() - PORT_OFFSET;
    (listener, port)
}

/// Returns whether the hub goes on after the handshake, rather than closing the connection.
async fn is_accepted((_, mut reader, _writer): (PeerHello, SessionReader, SessionWriter)) -> bool {
    reader.read().await.is_ok()
}

/// Returns whether a hub accepts a peer with `claim` when it dials and when it is dialled, and the failure it reports.
async fn connect(claim: Value) -> ([bool; 2], Option<ConnectFailure>) {
    let ((own, own_port), (peer, peer_port)) = (listen().await, listen().await);
    let (member_address, peer_address) = (own.local_addr().unwrap(), format!("127.0.0.1:{peer_port}"));
    let hello = json!({"id": 2, "life": 7, "address": peer_address, "claim": claim});
    let hello: PeerHello = serde_json::from_value(hello).unwrap();
    let psk = Psk::new(&Secret::new("a secret of some length"), None).unwrap();
    let (directory, links, tasks) = (tempfile::tempdir().unwrap(), MemberLinks::default(), Tasks::new());
    let path = directory.path().join("muster.redb");
    let options = RaftOptions { path, bootstrap: false, ..RaftOptions::default() };
    let opened = Store::open_with_transport(Some(Arc::new(links.clone())), options, mpsc::channel(1).0);
    let (store, members) = (opened.await.unwrap().0, MemberList::new("127.0.0.1", own_port));
    let found = FoundMember { address: "127.0.0.1".into(), port: Some(peer_port), metadata: Vec::new() };
    members.replace_from_lookup(&[found]);
    let options = HubOptions {
        id: NodeId(1),
        address: format!("127.0.0.1:{own_port}"),
        psk: psk.clone(),
        links: links.clone(),
        members,
        store: store.clone(),
        bootstrap_expect: None,
        service_record: ServiceRecordFile(directory.path().join(ServiceRecordFile::NAME)),
        handlers: RequestHandlers::default(),
    };
    let hub = ClusterHub::new(options, Arc::new(NoReplication), Clock::system(), tasks);
    hub.spawn("start", |hub| async move { hub.start(own).await.unwrap() });

    let dialled = secure::respond(peer.accept().await.unwrap().0, &psk, &hello).await.unwrap();
    let when_dialling = is_accepted(dialled).await;
    let (stream, (_, key)) =
        (TcpStream::connect(member_address).await.unwrap(), psk.keys_from(0).next().unwrap());
    let when_dialled = is_accepted(secure::initiate(stream, key, &hello).await.unwrap()).await;
    while !when_dialling && links.connect_failure(&peer_address).is_none() {
        sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(links.rejections(false), Vec::from_iter((!when_dialling).then_some(QuorumHistory::Fit)));
    store.shutdown().await.unwrap();
    ([when_dialling, when_dialled], links.connect_failure(&peer_address))
}

#[tokio::test]
async fn a_member_older_than_the_previous_release_is_refused_on_both_sides() {
    let claim = |level: Option<u32>| json!({"node": 2, "life": 7, "former": [], "level": level});
    let refused = ([false; 2], Some(ConnectFailure::OlderRelease));
    for (claim, expected) in [
        (Value::Null, refused.clone()),
        (claim(None), refused.clone()),
        (claim(Some(MIN_COMMAND_LEVEL - 1)), refused),
        (claim(Some(MIN_COMMAND_LEVEL)), ([true; 2], None)),
    ] {
        let found = timeout(Duration::from_secs(60), Box::pin(connect(claim.clone()))).await;
        assert_eq!(found.unwrap(), expected, "{claim}");
    }
    assert!(ConnectFailure::OlderRelease.to_string().contains("upgrade all members to 0.10.0 first"));
}
