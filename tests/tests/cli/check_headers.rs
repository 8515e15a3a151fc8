//! Headers of the `HTTP` check that Nacos's format cannot express.

use super::DEADLINE;
use super::naming::{exits, prints, write};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};

const WARNING: &str = "has a colon: Host. Write 'Host:${secret.token}'";

#[test]
fn header_with_a_colon_gets_a_warning_whose_advice_works() {
    let node =
        Node::with(Config::new().text("health", "first-delay", "0s").text("health", "first-spread", "0s"));
    exits(&node, 0, "service create web");
    prints(&node, 0, "service check web HTTP headers=Accept:text/plain|Host:shop.test:8101", WARNING);
    prints(&node, 0, "check bind HTTP headers=Host:shop.test:8101 --dry-run", WARNING);
    write(&node, "[[binding]]\ntype = 'HTTP'\nsettings = { headers = 'Host:shop.test:8101' }");
    prints(&node, 0, "apply services.toml --dry-run", WARNING);

    let output = exits(&node, 0, "service check web HTTP headers=Host:${secret.token} token=shop.test:8101");
    assert!(!output.contains("colon"), "{output}");
    let target = HttpTarget::open(200);
    exits(&node, 0, &format!("instance register web 127.0.0.1:{}", target.port));
    let host = ("host".to_owned(), "shop.test:8101".to_owned());
    eventually(DEADLINE, || {
        let requests = target.requests();
        ensure(requests.iter().any(|request| request.headers.contains(&host)), || format!("{requests:?}"))
    });
}
