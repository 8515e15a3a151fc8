//! `muster status`: waiting, and the services of an incident.

use super::DEADLINE;
use super::bindings::{quick, wait_for_status};
use super::check_options::provider;
use super::naming::{exits, json, prints, start};
use muster_tests::Node;
use muster_tests::process::wait_for_line;

#[test]
fn wait_outlasts_a_node_that_is_down_until_its_time_is_up() {
    let mut node = Node::start();
    assert!(!exits(&node, 0, "status --wait").contains("waiting"));
    node.stop();
    prints(&node, 1, "status --wait 1s", "muster: waiting: ");
    let mut status = start(&node, "status --wait");
    wait_for_line(&status.log, "muster: waiting: ", DEADLINE);
    node.start_again_with(node.config().clone());
    let (code, output) = status.finish(DEADLINE);
    assert!(code.success() && output.matches("The cluster is healthy.").count() == 1, "{output}");
}

#[test]
fn services_of_an_incident_are_not_repeated_as_warnings() {
    let node = Node::with(quick());
    let targets = [(); 2].map(|()| provider(&node, "DEFAULT", 200));
    exits(&node, 0, "check bind HTTP");
    targets[0].set_status(503);
    wait_for_status(&node, "1 instance of public/DEFAULT_GROUP/web is down");
    let text = exits(&node, 0, "status");
    assert!(!text.contains("unhealthy instances"), "{text}");
    assert!(json(&node, "status")["warnings"].to_string().contains("service-degraded"));
}
