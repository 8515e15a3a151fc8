//! Changing the cluster secret, one member at a time.

use muster_tests::observe::{SHORT_TIMEOUT, member_states, wait_all_up, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, eventually, name};

const OLD: &str = "Marked-Secret before the rotation";
const NEW: &str = "Marked-Secret after the rotation";

fn restart(cluster: &mut Cluster, index: usize, customize: impl FnOnce(Config) -> Config) {
    cluster.stop(index);
    cluster.revive_with(index, customize);
}

#[track_caller]
fn assert_writes_succeed_everywhere(cluster: &Cluster) {
    cluster.wait_all_ready();
    wait_all_up(cluster);
    wait_for_leader(cluster, 3);
    for node in cluster.all() {
        node.post(format!("/nacos/v1/cs/configs?dataId={}&group=G&content=c", name("item"))).has(200, "true");
    }
}

#[test]
fn members_stay_connected_during_a_rotation_and_then_refuse_the_old_secret() {
    let mut cluster = Cluster::start_with(3, |config| config.text("cluster", "secret", OLD));
    for index in 0..3 {
        restart(&mut cluster, index, |config| {
            config.text("cluster", "secret", NEW).text("cluster", "previous-secret", OLD)
        });
        assert_writes_succeed_everywhere(&cluster);
        assert!(cluster.node(index).log().contains("cluster.previous-secret admits any node"));
    }
    for index in 0..3 {
        restart(&mut cluster, index, |config| config.unset("cluster", "previous-secret"));
        assert_writes_succeed_everywhere(&cluster);
    }

    restart(&mut cluster, 0, |config| config.text("cluster", "secret", OLD));
    let (outsider, member) = (cluster.node(0), cluster.node(1));
    eventually(SHORT_TIMEOUT, || {
        let is_named = |log: String| log.contains("do not have the same cluster.secret");
        let up = member_states(member).iter().filter(|state| *state == "UP").count();
        ensure(up == 2 && is_named(outsider.log()) && is_named(member.log()), || member.log())
    });
}
