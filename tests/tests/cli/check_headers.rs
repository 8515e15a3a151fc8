//! Warnings about headers, other settings and metadata that are accepted and ignored.

use super::DEADLINE;
use super::naming::{exits, prints, write};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};

const WARNING: &str = r"has a colon: Host. Write each colon of the value as \:";

#[test]
fn header_with_a_colon_gets_a_warning_whose_advice_works() {
    let node =
        Node::with(Config::new().text("health", "first-delay", "0s").text("health", "first-spread", "0s"));
    exits(&node, 0, "service create web");
    prints(&node, 0, "service check web HTTP headers=Accept:text/plain|Host:shop.test:8101", WARNING);
    prints(&node, 0, "check bind HTTP headers=Host:shop.test:8101 --dry-run", WARNING);
    write(&node, "[[binding]]\ntype = 'HTTP'\nsettings = { headers = 'Host:shop.test:8101' }");
    prints(&node, 0, "apply services.toml --dry-run", WARNING);

    let output = exits(&node, 0, r"service check web HTTP headers=Host:shop.test\:8101");
    assert!(!output.contains("colon"), "{output}");
    let target = HttpTarget::open(200);
    exits(&node, 0, &format!("instance register web 127.0.0.1:{}", target.port));
    let host = ("host".to_owned(), "shop.test:8101".to_owned());
    eventually(DEADLINE, || {
        let requests = target.requests();
        ensure(requests.iter().any(|request| request.headers.contains(&host)), || format!("{requests:?}"))
    });
}

#[test]
fn ignored_settings_and_unknown_keys_are_stored_with_a_warning() {
    let node = Node::start();
    prints(&node, 0, "service create web -m muster.kep=true", "did you mean muster.keep?");
    prints(&node, 0, "service update web -m muster.singel-primary=true", "mean muster.single-primary?");
    prints(&node, 0, "service check web HTTP expectedResponseCode=204", "without rule=expected");
    prints(&node, 0, "instance register web 127.0.0.1:1 -m muster.keep=true", "belongs to a service");
    write(&node, "[[service]]\nname = 'web'\nmetadata.muster.fcats = 'role'");
    prints(&node, 0, "apply services.toml --dry-run", "did you mean muster.facts?");
    prints(&node, 0, "service show web", "muster.kep=true");
}
