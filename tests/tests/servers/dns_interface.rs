//! The DNS interface, queried with `dig` and through CoreDNS.

use muster_tests::node::{binary, ready_field};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, run};
use muster_tests::redis::{PASSWORD, Redis};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually};
use std::io::Read;
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// A name server on loopback.
pub(crate) struct NameServer(pub(crate) u16);

impl NameServer {
    pub(crate) fn of(node: &Node) -> Self {
        let address = ready_field(&node.log(), "dns").expect("the ready line names the DNS port");
        Self(address.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port"))
    }

    /// Returns the output of `dig`, with single spaces between words.
    pub(crate) fn dig(&self, query: &str) -> String {
        let mut dig = Command::new("dig");
        dig.args(["-r", "@127.0.0.1", "-p", &self.0.to_string(), "+tries=1", "+time=30"])
            .args(query.split(' '));
        let output = Process::start(&mut dig, None).finish(DEADLINE).1;
        let lines = output.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Returns the sorted data of the answers.
    pub(crate) fn answers(&self, query: &str) -> Vec<String> {
        let mut lines: Vec<_> = self.dig(&format!("+short {query}")).lines().map(str::to_owned).collect();
        lines.sort();
        lines
    }

    #[track_caller]
    pub(crate) fn expect(&self, query: &str, parts: &[&str]) {
        let output = self.dig(query);
        assert!(parts.iter().all(|part| output.contains(part)), "{query}: {parts:?} in\n{output}");
    }
}

pub(crate) fn config() -> Config {
    Config::new().text("dns", "bind", "127.0.0.1:0").text("naming", "restart-hold", "0s")
}

/// Registers an ephemeral instance that outlives the test without heartbeats. The node never connects to it.
pub(crate) fn register(node: &Node, service: &str, ip: &str, rest: &str) {
    let timeouts = r#"{"preserved.heart.beat.timeout":"900000","preserved.ip.delete.timeout":"900000"}"#;
    let metadata = muster_tests::encode(timeouts);
    node.post(format!("/nacos/v1/ns/instance?serviceName={service}&ip={ip}&metadata={metadata}&{rest}")).ok();
}

const NO_DATA: [&str; 3] =
    ["status: NOERROR", "ANSWER: 0, AUTHORITY: 1", "5 IN SOA nacos. hostmaster.nacos. 1 3600 600 86400 5"];

#[test]
fn the_answer_for_a_large_service_follows_each_change() {
    let node = Node::with(config());
    let dns = NameServer::of(&node);
    (1..=100).for_each(|host| register(&node, "large", &format!("127.0.1.{host}"), "port=80"));
    assert_eq!(dns.answers("+tcp large.nacos").len(), 100);
    register(&node, "large", "127.0.1.7", "port=80&enabled=false");
    let answers = dns.answers("+tcp large.nacos");
    assert!(answers.len() == 99 && !answers.contains(&"127.0.1.7".into()), "{answers:?}");
}

#[test]
fn dig_resolves_healthy_instances() {
    let node = Node::with(config());
    let dns = NameServer::of(&node);
    for (ip, rest) in [
        ("127.0.0.1", "port=80&weight=5"),
        ("127.0.0.1", "port=81"),
        ("::1", "port=82"),
        ("127.0.0.3", "port=80&enabled=false"),
        ("127.0.0.4", "port=80&healthy=false"),
        ("127.0.0.5", "port=80&weight=0"),
    ] {
        register(&node, "Orders", ip, rest);
    }
    register(&node, "com.shop.cart", "127.0.0.6", "port=80&groupName=shop&namespaceId=dev");
    register(&node, "gw", "127.0.0.8", "port=80&groupName=com.acme");
    register(&node, "down", "127.0.0.7", "port=80&healthy=false");

    for query in
        ["orders.nacos", "+tcp orders.default_group.nacos", "+dnssec orders.DEFAULT_GROUP.public.nacos"]
    {
        assert_eq!(dns.answers(query), ["127.0.0.1"], "{query}");
    }
    dns.expect("oRdErS.NaCoS AAAA", &["flags: qr aa rd;", "oRdErS.NaCoS. 5 IN AAAA ::1", "udp: 1232"]);
    let v6 = format!("{:032x}.addr.nacos.", 1);
    let services = [
        "1 13107 81 7f000001.addr.nacos.".to_owned(),
        format!("1 13107 82 {v6}"),
        "1 65535 80 7f000001.addr.nacos.".to_owned(),
    ];
    assert_eq!(dns.answers("orders.nacos SRV"), services);
    assert_eq!(dns.answers("_http._tcp.orders.nacos SRV"), services);
    dns.expect("orders.nacos SRV", &["ADDITIONAL: 3", "7f000001.addr.nacos. 5 IN A 127.0.0.1"]);
    assert_eq!(dns.answers(&format!("{v6} AAAA")), ["::1"]);
    assert_eq!(dns.answers("com.shop.cart.shop.dev.nacos"), ["127.0.0.6"]);
    dns.expect("gw.com.acme.public.nacos", &["status: NXDOMAIN"]);
    assert_eq!(dns.answers(r"gw.com\.acme.nacos"), ["127.0.0.8"]);

    for query in ["down.nacos", "orders.nacos MX", "orders.nacos TYPE4000", "shop.dev.nacos", "nacos"] {
        dns.expect(query, &NO_DATA);
    }
    dns.expect("nobody.nacos", &["status: NXDOMAIN", NO_DATA[2]]);
    dns.expect("nacos SOA", &["ANSWER: 1", NO_DATA[2]]);
    for query in ["orders.test", "ordersnacos", "orders.nacos ANY", "orders.nacos CH TXT"] {
        dns.expect(query, &["status: REFUSED", "ANSWER: 0"]);
    }
    dns.expect("+edns=1 +noednsnegotiation orders.nacos", &["status: BADVERS"]);
    dns.expect("+opcode=update nacos SOA", &["status: NOTIMP"]);

    register(&node, "ORDERS", "127.0.0.8", "port=80");
    dns.expect("orders.nacos", &NO_DATA);
    node.delete("/nacos/v1/ns/instance?serviceName=ORDERS&ip=127.0.0.8&port=80").ok();
    assert_eq!(dns.answers("orders.nacos"), ["127.0.0.1"]);
    assert_eq!(node.metric(r#"muster_dns_queries_total{transport="udp",result="ambiguous"}"#), 1.0);
}

#[test]
fn coredns_forwards_the_zone_and_large_answers_arrive_whole() {
    let node =
        Node::with(config().set("dns", "namespaces", "[\"public\"]").set("dns", "max-udp-size", "2048"));
    let dns = NameServer::of(&node);
    (1..=100).for_each(|host| register(&node, "many", &format!("127.0.1.{host}"), "port=80"));
    register(&node, "one", "127.0.0.2", "port=80");
    register(&node, "hidden", "127.0.0.3", "port=80&namespaceId=dev");
    dns.expect("hidden.default_group.dev.nacos", &["status: NXDOMAIN"]);
    dns.expect("+ignore +noedns many.nacos", &["flags: qr aa tc rd;", "ANSWER: 30,", "rcvd: 508"]);
    dns.expect("+ignore +bufsize=512 +nocookie many.nacos", &["flags: qr aa rd;", "ANSWER: 29,"]);
    dns.expect("+ignore +bufsize=512 +nocookie +dnssec many.nacos", &["flags: qr aa tc rd;"]);
    dns.expect("+ignore +bufsize=1232 many.nacos", &["flags: qr aa tc rd;", "ANSWER: 74,"]);
    dns.expect("+ignore +bufsize=4096 many.nacos", &["flags: qr aa rd;", "ANSWER: 100,"]);
    dns.expect("+ignore +bufsize=4096 many.nacos SRV", &["flags: qr aa tc rd;", "ANSWER: 51,"]);

    let coredns = NameServer(free_port());
    let file = node.directory().join("Corefile");
    let stanza = format!("nacos:{} {{\n bind 127.0.0.1\n forward . 127.0.0.1:{}\n}}\n", coredns.0, dns.0);
    std::fs::write(&file, stanza).expect("written");
    let process = Process::start(Command::new("coredns").arg("-conf").arg(&file), None);
    // CoreDNS gives up on a slow server, so poll.
    for (query, expected) in [
        ("one.nacos", "one.nacos. 5 IN A 127.0.0.2"),
        ("one.nacos SRV", "IN SRV 1 65535 80 7f000002.addr.nacos."),
        ("7f000002.addr.nacos", "IN A 127.0.0.2"),
        ("many.nacos", "ANSWER: 100,"),
        ("nobody.nacos", "status: NXDOMAIN"),
    ] {
        eventually(DEADLINE, || {
            let output = coredns.dig(query);
            ensure(output.contains(expected), || format!("{output}\n{}", process.log.text()))
        });
    }
}

#[test]
fn service_show_names_a_valid_host_name_that_resolves() {
    let node = Node::with(config());
    let dns = NameServer::of(&node);
    for (host, (service, group, expected)) in [
        ("order_api", "DEFAULT_GROUP", "order-api.default-group.dev.nacos"),
        ("providers:shop.Cart::", "com.acme", "providers-shop-cart-80c6466cf6686b11.nacos"),
    ]
    .into_iter()
    .enumerate()
    {
        let ip = format!("127.0.2.{host}");
        register(&node, service, &ip, &format!("port=80&namespaceId=dev&groupName={group}"));
        let mut show = Command::new(binary());
        show.args(["service", "show", service, "--namespace", "dev", "--group", group]);
        let shown = run(show.args(["--server", &format!("http://127.0.0.1:{}", node.port())]), DEADLINE);
        assert!(shown.lines().any(|line| line.split_whitespace().eq(["dns-name", expected])), "{shown}");
        assert_eq!(dns.answers(expected), [ip]);
    }
}

#[test]
fn names_of_roles_follow_a_failover() {
    let mut settings =
        config().text("secrets", "redis", PASSWORD).set("plugins.grants.REDIS", "secrets", r#"["redis"]"#);
    for key in ["first-delay", "first-spread", "min-interval", "max-interval"] {
        settings = settings.text("health", key, "500ms");
    }
    let node = Node::with(settings.text("health", "timeout", "10s"));
    let dns = NameServer::of(&node);
    let (metadata, checker) =
        (encode(r#"{"muster.facts":"role"}"#), encode(r#"{"type":"REDIS","password":"secret:redis"}"#));
    node.post(format!("/nacos/v1/ns/service?serviceName=cache&metadata={metadata}")).ok();
    let cluster = "serviceName=cache&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    node.put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={checker}")).ok();
    let mut primary = Redis::primary();
    let replica = primary.replica();
    for port in [primary.port, replica.port] {
        node.post(format!(
            "/nacos/v1/ns/instance?serviceName=cache&ip=127.0.0.1&port={port}&ephemeral=false"
        ))
        .ok();
    }
    let wait_for = |name: &str, port: u16| {
        eventually(DEADLINE, || {
            let answers = dns.answers(&format!("{name} SRV"));
            ensure(answers == [format!("1 65535 {port} 7f000001.addr.nacos.")], || {
                format!("{name}: {answers:?}")
            })
        });
    };
    wait_for("primary.cache.nacos", primary.port);
    wait_for("_redis._tcp.replica.cache.default-group.public.nacos", replica.port);
    dns.expect("primray.cache.nacos", &["status: NXDOMAIN"]);
    dns.expect("primary.nobody.nacos", &["status: NXDOMAIN"]);
    primary.kill();
    replica.promote();
    wait_for("primary.cache.nacos", replica.port);
    dns.expect("replica.cache.nacos", &NO_DATA);
}

#[test]
fn restarted_node_serves_last_known_instances_and_denies_nothing() {
    let mut node = Node::with(config().text("naming", "restart-hold", "10m"));
    register(&node, "orders", "127.0.0.2", "port=80");
    node.stop();
    node.start_again();
    let dns = NameServer::of(&node);
    assert_eq!(dns.answers("orders.nacos"), ["127.0.0.2"]);
    dns.expect("orders.nacos AAAA", &NO_DATA);
    dns.expect("late.nacos", &["status: SERVFAIL"]);
}

#[test]
fn member_without_its_group_denies_nothing() {
    let members = [(); 2].map(|()| free_port());
    let member = config()
        .with_port(|| members[0])
        .text("cluster", "secret", "shared by both members")
        .text("lookup", "type", "file")
        .text("lookup.settings", "members", &members.map(|port| format!("127.0.0.1:{port}")).join(","));
    let node = Node::with(member);
    NameServer::of(&node).expect("orders.nacos", &["status: SERVFAIL"]);
}

#[test]
fn idle_connections_are_closed_and_lock_nobody_out() {
    for (key, value) in [("idle-timeout", "\"100ms\""), ("max-connections", "1")] {
        let node = Node::with(config().text("dns", "idle-timeout", "1h").set("dns", key, value));
        let dns = NameServer::of(&node);
        let mut idle = TcpStream::connect(("127.0.0.1", dns.0)).expect("connected");
        if key == "max-connections" {
            dns.expect("+tcp nacos SOA", &["ANSWER: 1"]);
        }
        idle.set_read_timeout(Some(DEADLINE)).expect("set");
        assert_eq!(
            muster_tests::http::uninterrupted(|| idle.read(&mut [0])).expect("closed by the node"),
            0,
            "{key}"
        );
    }
}
