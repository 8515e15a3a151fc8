use super::outbox::MAX_QUEUED_MESSAGES;
use super::*;
use crate::grpc::stream::ACK_TIMEOUT;
use bytes::Bytes;
use futures_util::future::BoxFuture;

/// A push that carries its revision.
#[derive(Debug)]
struct RevisionPush(u64);

impl ServerRequest for RevisionPush {
    fn encode(&self, _: u64, _: &Connection) -> crate::grpc::EncodedMessage {
        Bytes::from(self.0.to_string()).into()
    }

    fn on_failure<'a>(self: Arc<Self>, _: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        Box::pin(std::future::ready(()))
    }
}

fn connection() -> Connection {
    Connection::new(Millis(1_700_000_000_000), "10.0.0.9:55123".parse().unwrap(), ConnectionSource::Sdk)
}

fn push(connection: &Connection, name: &str, revision: u64) {
    connection.push(Millis(revision), name.into(), Arc::new(RevisionPush(revision)), Millis(revision));
}

fn next(connection: &Connection) -> Option<(u64, u64)> {
    match connection.next(|| Millis(0), Waker::noop()) {
        Some(Some(OutgoingMessage::Request(id, request))) => {
            let text = request.encode(id, connection).into_chunks().next()?;
            Some((id, std::str::from_utf8(&text).unwrap().parse().unwrap()))
        }
        _ => None,
    }
}

#[test]
fn n207_id_consists_of_time_address_and_port() {
    assert_eq!(&*connection().id, "1700000000000_10.0.0.9_55123");
    let mapped = Connection::new(Millis(1), "[::ffff:10.0.0.9]:1".parse().unwrap(), ConnectionSource::Sdk);
    assert_eq!(&*mapped.id, "1_10.0.0.9_1");
}

#[test]
fn slow_receiver_gets_only_the_newest_push_per_key() {
    let connection = connection();
    for revision in 1..=1_000 {
        push(&connection, "a", revision);
        push(&connection, "b", revision);
    }
    assert_eq!(next(&connection), Some((1, 1_000)));
    assert_eq!(next(&connection), Some((2, 1_000)));
    assert_eq!(next(&connection), None);
}

#[test]
fn n264_n229_n223_n262_ids_are_distinct_and_acknowledged_once_within_5_s() {
    let connection = connection();
    push(&connection, "a", 1);
    push(&connection, "b", 1);
    let (first, second) = (next(&connection).unwrap().0, next(&connection).unwrap().0);
    assert_ne!(first, second);
    assert!(connection.acknowledge(first).is_some());
    assert!(connection.acknowledge(first).is_none());
    assert!(connection.acknowledge(99).is_none());
    assert_eq!([4_999, 5_000].map(|now| connection.take_overdue(Millis(now), ACK_TIMEOUT).len()), [0, 1]);
    assert!(connection.acknowledge(second).is_none());
}

#[test]
fn only_the_newest_push_per_key_awaits_acknowledgement() {
    let connection = connection();
    for (key, revision) in [("a", 1), ("b", 2), ("a", 3)] {
        push(&connection, key, revision);
        assert_eq!(next(&connection), Some((revision, revision)));
    }
    assert_eq!([1, 2, 3].map(|id| connection.acknowledge(id).is_some()), [false, true, true]);
}

#[test]
fn n218_a_second_setup_changes_nothing() {
    let connection = connection();
    assert!(connection.register(ClientInfo { agent: "a".into(), ..ClientInfo::default() }));
    assert!(!connection.register(ClientInfo { agent: "b".into(), ..ClientInfo::default() }));
    assert_eq!(&*connection.setup().unwrap().agent, "a");
}

#[test]
fn full_queue_closes_the_connection() {
    let connection = connection();
    for _ in 0..=MAX_QUEUED_MESSAGES {
        connection.send(Millis(0), QueuedMessage::Request(Arc::new(RevisionPush(0))));
    }
    assert!(connection.close.is_cancelled());
}

#[test]
fn stream_stalls_after_300_s_without_progress() {
    let connection = connection();
    assert!(!connection.is_stalled(Millis(9_000_000)));
    push(&connection, "a", 1_000);
    push(&connection, "a", 200_000);
    push(&connection, "b", 200_000);
    assert!(!connection.is_stalled(Millis(301_000)) && connection.is_stalled(Millis(301_001)));
    next(&connection).unwrap();
    assert!(!connection.is_stalled(Millis(300_000)) && connection.is_stalled(Millis(300_001)));
    next(&connection).unwrap();
    assert!(!connection.is_stalled(Millis(9_000_000)));
}

#[test]
fn client_labels_are_truncated() {
    assert_eq!(
        (&*truncate_label("abc"), truncate_label(&"ä".repeat(1_000)).chars().count()),
        ("abc", MAX_LABEL_CHARS)
    );
}
