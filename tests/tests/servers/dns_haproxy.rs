//! HAProxy as a client of the DNS interface. It has no checks and no traffic, so it connects to no instance.

use crate::dns_interface::{DEADLINE, NameServer, config, register};
use crate::fixture::ConfiguredServer;
use muster_tests::ports::free_port;
use muster_tests::wait::ensure;
use muster_tests::{Node, eventually};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;

/// The weights of the servers that are up, by address.
type Servers = BTreeMap<String, u32>;

struct Haproxy {
    _server: ConfiguredServer,
    port: u16,
}

impl Haproxy {
    fn start(sections: &str) -> Self {
        let port = free_port();
        let text = format!(
            "global\n stats socket ipv4@127.0.0.1:{port}\n stats timeout 1m\n maxconn 400\n nbthread 1\n\
             defaults\n timeout connect 1m\n timeout server 1m\n{sections}\n"
        );
        Self {
            _server: ConfiguredServer::start("haproxy", &["-db", "-f", "cfg"], &[("cfg", &text)], port),
            port,
        }
    }

    fn command(&self, command: &str) -> String {
        let mut socket = TcpStream::connect(("127.0.0.1", self.port)).expect("connected");
        socket.write_all(format!("{command}\n").as_bytes()).expect("sent");
        let mut text = String::new();
        socket.read_to_string(&mut text).expect("a response");
        text
    }

    fn servers(&self, backend: &str) -> Servers {
        let server = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
            [_, _, _, _, address, "2", _, weight, ..] if address != "-" => {
                Some((address.to_owned(), weight.parse().ok()?))
            }
            _ => None,
        };
        self.command(&format!("show servers state {backend}")).lines().filter_map(server).collect()
    }

    /// Waits for `count` servers, and asserts that they stay the same while HAProxy asks the node again.
    #[track_caller]
    fn steady_servers(&self, backend: &str, count: usize, queries: impl Fn() -> f64) -> Servers {
        let servers = eventually(DEADLINE, || {
            let servers = self.servers(backend);
            ensure(servers.len() == count, || format!("{} servers: {servers:?}", servers.len()))
                .map(|()| servers)
        });
        let before = queries();
        eventually(DEADLINE, || {
            assert_eq!(self.servers(backend), servers);
            ensure(queries() >= before + 6.0, || "HAProxy does not ask again".into())
        });
        servers
    }
}

/// Starts a node whose service `orders` has 200 instances, of which the first two have other weights.
fn node_with_200_instances() -> Node {
    let node = Node::with(config());
    for host in 1..=200 {
        let weight = [0.1, 2.0].get(host - 1).unwrap_or(&1.0);
        register(&node, "orders", &format!("127.0.1.{host}"), &format!("port=80&weight={weight}"));
    }
    node
}

#[test]
fn example_keeps_200_servers_with_their_weights() {
    let node = node_with_200_instances();
    let example = include_str!("../../../examples/dns/haproxy.conf");
    let address = format!("127.0.0.1:{}", NameServer::of(&node).0);
    let section = (1..=3).fold(example.to_owned(), |section, member| {
        section.replace(&format!("10.0.0.{member}:8600"), &address)
    });
    assert_eq!(section.matches("nameserver").count(), section.matches(&address).count(), "{section}");
    let haproxy = Haproxy::start(&section);
    // HAProxy sends every query to all three name servers.
    let queries = || node.metric(r#"muster_dns_queries_total{transport="tcp",result="answered"}"#) / 1.5;
    let mut servers = haproxy.steady_servers("orders", 200, queries);
    assert_eq!([1, 2, 3].map(|host| servers[&format!("127.0.1.{host}")]), [13, 256, 128]);

    node.delete("/nacos/v1/ns/instance?serviceName=orders&ip=127.0.1.200&port=80").ok();
    servers.remove("127.0.1.200");
    assert_eq!(haproxy.steady_servers("orders", 199, queries), servers);
    // It has taken the targets' addresses from the SRV responses; asking for them starts with AAAA.
    assert_eq!(node.metric(r#"muster_dns_queries_total{transport="tcp",result="empty"}"#), 0.0);
}

#[test]
fn default_settings_keep_the_servers_that_fit_a_datagram() {
    let node = node_with_200_instances();
    let haproxy = Haproxy::start(&format!(
        "resolvers muster\n nameserver m 127.0.0.1:{}\n\
         backend addresses\n server-template a 200 orders.nacos:80 resolvers muster init-addr none\n\
         backend services\n server-template s 200 _http._tcp.orders.nacos resolvers muster init-addr none",
        NameServer::of(&node).0
    ));
    let queries = || node.metric(r#"muster_dns_queries_total{transport="udp",result="truncated"}"#);
    haproxy.steady_servers("addresses", 29, queries);
    haproxy.steady_servers("services", 11, queries);
}
