use super::*;
use crate::filters::PushFilters;
use muster_core::naming::Protection;
use muster_core::{ClientId, Instance, Millis};
use serde_json::Value;
use std::net::Ipv4Addr;

pub(crate) fn snapshot(name: &str, revision: u64) -> Arc<ServiceSnapshot> {
    Arc::new(ServiceSnapshot {
        key: ServiceKey::new("", "", name),
        ephemeral: true,
        revision,
        metadata: None,
        instances: vec![muster_core::Listed::from(Instance::new("10.0.0.5", 8080))].into(),
        checks: Default::default(),
    })
}

pub(crate) fn subscription(name: &str, port: u16) -> Arc<Subscription> {
    Arc::new(Subscription {
        client: ClientId::address("127.0.0.1", port, true),
        login: None,
        service: ServiceKey::new("", "", name),
        ip: "127.0.0.1".into(),
        port,
        clusters: "".into(),
        agent: "Nacos-Java-Client:v1.4.3".into(),
        app: "".into(),
    })
}

const ACK_TIMEOUT: Duration = Duration::from_millis(150);
const TIMEOUT: Duration = Duration::from_secs(60);

struct Fixture {
    push: UdpPush,
    tasks: Tasks,
    client: UdpSocket,
}

impl Fixture {
    async fn new() -> Self {
        Self::with_ack_timeout(TIMEOUT).await
    }

    async fn with_ack_timeout(ack_timeout: Duration) -> Self {
        let options = UdpOptions {
            ack_timeout,
            max_pending: NonZeroUsize::new(100).unwrap(),
            lists: ListBuilder::new(Arc::default(), PushFilters::default(), Protection::Nacos),
            switches: Arc::default(),
            authenticator: Arc::new(muster_protocols::access::AllowAll),
            clock: Clock::starting_at(Millis(1_700_000_000_000)),
        };
        let local = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let push = UdpPush::bind(local, options).await.unwrap();
        let tasks = Tasks::new();
        push.start(&tasks);
        Self { push, tasks, client: UdpSocket::bind(local).await.unwrap() }
    }

    fn push(&self, revision: u64) {
        let port = self.client.local_addr().unwrap().port();
        self.push.push(Millis(0), snapshot("orders", revision), vec![subscription("orders", port)]);
    }

    async fn receive(&self) -> (Vec<u8>, SocketAddr) {
        let mut buffer = vec![0; RECEIVE_BUFFER_BYTES];
        let received = tokio::time::timeout(TIMEOUT, self.client.recv_from(&mut buffer)).await;
        let (length, from) = received.unwrap().unwrap();
        buffer.truncate(length);
        (buffer, from)
    }

    async fn wait_for(&self, expected: impl Fn(PushCounters) -> bool) {
        let reached = async {
            while !expected(self.push.counters()) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        assert!(tokio::time::timeout(TIMEOUT, reached).await.is_ok(), "{:?}", self.push.counters());
    }
}

fn json(datagram: &[u8]) -> Value {
    serde_json::from_slice(datagram).unwrap()
}

#[tokio::test]
async fn n194_n195_n197_a_change_is_pushed_with_the_grouped_name_and_a_small_key() {
    let setup = Fixture::new().await;
    setup.push(1);
    let packet = json(&setup.receive().await.0);
    assert_eq!(packet["type"], "dom");
    assert!(packet["lastRefTime"].as_u64().unwrap() < 1 << 53);
    let data = json(packet["data"].as_str().unwrap().as_bytes());
    assert_eq!(data["name"], "DEFAULT_GROUP@@orders");
    assert_eq!(data.get("groupName"), None);
    assert_eq!((&data["cacheMillis"], &data["hosts"][0]["port"]), (&10_000.into(), &8080.into()));
}

#[tokio::test]
async fn n198_n199_an_acknowledgement_as_text_or_number_stops_the_resend() {
    for text in [true, false] {
        let setup = Fixture::new().await;
        setup.push(1);
        let (packet, from) = setup.receive().await;
        let key = &json(&packet)["lastRefTime"];
        let key = if text { Value::from(key.to_string()) } else { key.clone() };
        let ack = serde_json::json!({"type": "push-ack", "lastRefTime": key, "data": ""}).to_string();
        setup.client.send_to(ack.as_bytes(), from).await.unwrap();
        setup.wait_for(|counters| counters.succeeded == 1 && counters.pending == 0).await;
        let much_later = Instant::now() + 2 * TIMEOUT;
        assert!(setup.push.0.pending.lock().due(much_later).is_none(), "nothing is left to resend");
        assert_eq!(setup.push.counters(), PushCounters { total: 1, succeeded: 1, ..PushCounters::default() });
    }
}

#[tokio::test]
async fn n200_unacknowledged_push_is_resent_exactly_once() {
    let setup = Fixture::with_ack_timeout(ACK_TIMEOUT).await;
    setup.push(1);
    let first = setup.receive().await.0;
    assert_eq!(setup.receive().await.0, first);
    setup.wait_for(|counters| counters.failed == 1).await;
    let silence = tokio::time::timeout(2 * ACK_TIMEOUT, setup.client.recv_from(&mut [0; 8])).await;
    assert!(silence.is_err());
    let counters = PushCounters { total: 1, failed: 1, resent: 1, ..PushCounters::default() };
    assert_eq!(setup.push.counters(), counters);
}

#[tokio::test]
async fn queued_pushes_are_sent_at_shutdown() {
    let setup = Fixture::new().await;
    setup.push(1);
    setup.tasks.drain(Instant::now() + TIMEOUT).await.unwrap();
    assert_eq!(json(&setup.receive().await.0)["type"], "dom");
}

#[tokio::test]
async fn invalid_subscriber_does_not_affect_others() {
    let setup = Fixture::new().await;
    let mut invalid = Subscription::clone(&subscription("orders", 7));
    invalid.ip = "not an address".into();
    setup.push.push(Millis(0), snapshot("orders", 1), vec![Arc::new(invalid), subscription("orders", 0)]);
    setup.wait_for(|counters| counters.failed == 1).await;
    setup.push(2);
    assert_eq!(json(&setup.receive().await.0)["type"], "dom");
}
