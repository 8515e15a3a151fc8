//! Rolling upgrade from the previous release under write load.

use super::{all_up, drill, leader};
use muster_tests::client::{GO_GRPC, JAVA_3};
use muster_tests::wait::{eventually, hold};
use muster_tests::{Cluster, Request, name};
use std::path::PathBuf;
use std::time::Duration;

/// Path of the last release's binary, which `tests/run upgrade` builds.
const RELEASE_BIN: &str = "MUSTER_RELEASE_BIN";
/// Number of requests that [`publish_everywhere`] sends to three members.
const PUBLISHES: usize = 21;

/// Returns the content of a configuration on every node.
fn texts(cluster: &Cluster, data_id: &str) -> Vec<String> {
    let path = format!("/nacos/v1/cs/configs?dataId={data_id}&group=G");
    cluster.all().map(|node| node.http().get(path.clone()).body).collect()
}

/// Publishes through every node, and returns how many requests were acknowledged.
fn publish_everywhere(cluster: &Cluster) -> usize {
    let publish = Request::new("POST", "/nacos/v1/cs/configs?dataId=history&group=G&content=x");
    (0..7).flat_map(|_| cluster.all()).filter(|node| node.send(&publish).status == 200).count()
}

/// Waits until every node has `count` history entries from [`publish_everywhere`].
fn history_has(cluster: &Cluster, count: usize) {
    for node in cluster.all() {
        eventually(Duration::from_secs(20), || {
            let body = node
                .http()
                .get("/nacos/v1/cs/history?search=accurate&dataId=history&group=G&pageSize=200")
                .body;
            hold(body.matches("opType").count() == count, || format!("not {count}: {body}"))
        });
    }
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn a_cluster_of_a_former_release_is_upgraded_one_member_at_a_time() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = std::env::var(RELEASE_BIN).expect("run by tests/run upgrade");
    let cluster = Cluster::start_with(3, |config| config.run_by(Some(PathBuf::from(&release))));
    all_up(&cluster);
    leader(&cluster, 3);
    drill("upgrade three members in turn", cluster, &[(&JAVA_3, &GO_GRPC)], |cluster, load| {
        assert_eq!(publish_everywhere(cluster), PUBLISHES);
        for node in 0..3 {
            load.event();
            cluster.upgrade(node);
            leader(cluster, 3);
            all_up(cluster);
            load.converges(cluster);
            assert_eq!(publish_everywhere(cluster), PUBLISHES);
            history_has(cluster, PUBLISHES * (node + 2));
        }
        let data_id = name("upgraded");
        let publish = format!("/nacos/v1/cs/configs?dataId={data_id}&group=G&content=after");
        eventually(Duration::from_secs(20), || {
            let reply = cluster.node(0).send(&Request::new("POST", publish.clone()));
            hold(reply.status == 200, || reply.body)
        });
        eventually(Duration::from_secs(20), || {
            let found = texts(cluster, &data_id);
            hold(found.iter().all(|text| text == "after"), || format!("{found:?}"))
        });
    });
}
