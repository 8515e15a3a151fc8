//! Instances with host names, resolved through dnsmasq, CoreDNS and Unbound.

use crate::dns_interface::{DEADLINE, NameServer, config, register};
use crate::fixture::{ConfiguredServer, ran_in_network_namespace};
use muster_tests::ports::free_port;
use muster_tests::wait::ensure;
use muster_tests::{Node, eventually};

/// Makes port 53 of the namespace the only source of the system resolver.
pub(crate) const OWN_RESOLVER: &str = r#"files=$(mktemp -d)
echo 'nameserver 127.0.0.1' >"$files/resolv.conf"
echo 'hosts: dns' >"$files/nsswitch.conf"
for file in resolv.conf nsswitch.conf; do [ ! -e /etc/$file ] || mount --bind "$files/$file" /etc/$file; done
[ ! -d /run/nscd ] || mount -t tmpfs none /run/nscd
rm -r "$files""#;

pub(crate) fn dnsmasq(port: u16, lines: &str) -> ConfiguredServer {
    let text =
        format!("port={port}\nlisten-address=127.0.0.1\nbind-interfaces\nno-resolv\nno-hosts\n{lines}");
    ConfiguredServer::start("dnsmasq", &["--no-daemon", "--conf-file=conf"], &[("conf", &text)], port)
}

/// Starts the three forwarders, which send the zone to port `muster` and everything else to port 53.
fn forwarders(muster: u16) -> [(NameServer, ConfiguredServer); 3] {
    let [first, second, third] = [(); 3].map(|()| free_port());
    let corefile = format!(
        "nacos:{second} {{\n bind 127.0.0.1\n forward . 127.0.0.1:{muster}\n}}\n\
         .:{second} {{\n bind 127.0.0.1\n cache\n forward . 127.0.0.1:53\n}}\n"
    );
    let example = include_str!("../../../examples/dns/unbound.conf");
    let section = example.replace("10.0.0.1@8600", &format!("127.0.0.1@{muster}"));
    let unbound = format!(
        "{section}server:\n interface: 127.0.0.1@{third}\n username: \"\"\n chroot: \"\"\n directory: \"\"\n \
         pidfile: \"\"\n use-syslog: no\n do-not-query-localhost: no\n local-zone: \"test.\" nodefault\n\
         forward-zone:\n name: \".\"\n forward-addr: 127.0.0.1@53\n"
    );
    [
        (first, dnsmasq(first, &format!("server=127.0.0.1\nserver=/nacos/127.0.0.1#{muster}"))),
        (second, ConfiguredServer::start("coredns", &[], &[("Corefile", &corefile)], second)),
        (third, ConfiguredServer::start("unbound", &["-d", "-c", "conf"], &[("conf", &unbound)], third)),
    ]
    .map(|(port, server)| (NameServer(port), server))
}

/// Polls, because forwarders give up on a slow server, and the node on a slow lookup.
#[track_caller]
fn wait_for(server: &NameServer, query: &str, expected: &[&str]) {
    eventually(DEADLINE, || {
        ensure(server.answers(query) == expected, || format!("port {}: {}", server.0, server.dig(query)))
    });
}

#[test]
fn host_names_resolve_to_addresses_and_harm_no_other_name() {
    if ran_in_network_namespace(OWN_RESOLVER) {
        return;
    }
    let node = Node::with(config().text("dns", "ttl", "1s"));
    let dns = NameServer::of(&node);
    register(&node, "rds", "db.example.test", "port=5432");
    register(&node, "mixed", "db.example.test", "port=80");
    register(&node, "mixed", "127.0.0.2", "port=80");
    register(&node, "alias", "mixed.nacos", "port=80");
    register(&node, "gone", "gone.example.test", "port=80");
    dns.expect("rds.nacos", &["status: SERVFAIL"]);
    assert_eq!(dns.answers("mixed.nacos"), ["127.0.0.2"]);

    let records = |ip: &str| format!("local=/test/\nlocal-ttl=5\nhost-record=db.example.test,{ip},::9");
    let upstream = dnsmasq(53, &records("127.0.0.9"));
    wait_for(&dns, "rds.nacos", &["127.0.0.9"]);
    for (forwarder, _server) in &forwarders(dns.0) {
        wait_for(forwarder, "rds.nacos", &["127.0.0.9"]);
        wait_for(forwarder, "db.example.test", &["127.0.0.9"]);
        wait_for(forwarder, "rds.nacos AAAA", &["::9"]);
        wait_for(forwarder, "rds.nacos SRV", &["1 65535 5432 db.example.test."]);
        wait_for(forwarder, "alias.nacos", &["127.0.0.2", "127.0.0.9"]);
        wait_for(forwarder, "mixed.nacos", &["127.0.0.2", "127.0.0.9"]);
    }
    dns.expect("rds.nacos SRV", &["db.example.test. 1 IN A 127.0.0.9"]);
    eventually(DEADLINE, || {
        let output = dns.dig("+tcp gone.nacos");
        ensure(output.contains("status: NOERROR") && output.contains("ANSWER: 0"), || output)
    });

    drop(upstream);
    assert_eq!(dns.answers("rds.nacos"), ["127.0.0.9"]);
    let _upstream = dnsmasq(53, &records("127.0.0.10"));
    wait_for(&dns, "rds.nacos", &["127.0.0.10"]);
}
