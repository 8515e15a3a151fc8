//! Resolves a name that musl has not found, by the rules of glibc.
//!
//! The static binary resolves with musl, which reports some existing names as missing. It applies no search
//! domain to a name with `ndots` dots, ends its search at a domain that fails or has the name without an
//! address, believes the fastest name server, and trusts an NXDOMAIN for AAAA.

use super::dns::{self, DnsError, RESOLUTION_DELAY};
use resolv_conf::Config;
use std::net::{IpAddr, SocketAddr};

/// Asks the system's name servers in their order. Blocks until they have answered or timed out.
pub(super) fn find(name: &str) -> Result<Vec<IpAddr>, DnsError> {
    let settings = dns::system_settings()?;
    find_at(&dns::name_servers(&settings), &settings, name)
}

/// Reports a name as missing only if the servers say so of every name that it may stand for.
///
/// A search domain that times out or is refused ends the search in the domains: it may have the name, and in
/// a later one the same name is another host.
fn find_at(servers: &[SocketAddr], settings: &Config, name: &str) -> Result<Vec<IpAddr>, DnsError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| DnsError::Other(error.to_string()))?;
    let mut cause = DnsError::Missing;
    let mut skips_domains = false;
    for full_name in full_names(settings, name) {
        let has_domain = full_name != name;
        if has_domain && skips_domains {
            continue;
        }
        match runtime.block_on(dns::addresses(servers, &full_name, RESOLUTION_DELAY)) {
            Ok(found) => return Ok(found.addresses),
            Err(DnsError::Missing | DnsError::BadName) => {}
            Err(error @ DnsError::ServerFailure(_)) => cause = error,
            Err(error @ (DnsError::TimedOut | DnsError::Other(_))) => {
                skips_domains |= has_domain;
                cause = error;
            }
        }
    }
    Err(cause)
}

/// Returns the names that `name` may stand for, in order of preference. Source: resolv.conf(5).
fn full_names(settings: &Config, name: &str) -> Vec<String> {
    let domains = settings.get_last_search_or_domain().filter(|_| !name.ends_with('.'));
    let mut names: Vec<_> = domains.map(|domain| format!("{name}.{domain}")).collect();
    let is_tried_first = name.matches('.').count() >= settings.ndots as usize;
    names.insert(if is_tried_first { 0 } else { names.len() }, name.to_owned());
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use simple_dns::rdata::{A, RData};
    use simple_dns::{CLASS, Packet, RCODE, ResourceRecord, TYPE};
    use std::net::{Ipv4Addr, UdpSocket};

    const SETTINGS: &str = "search ignored.test\nsearch first.test corp.test\n";

    fn find_at(servers: &[SocketAddr], settings: &str, name: &str) -> Result<Vec<IpAddr>, DnsError> {
        super::find_at(servers, &Config::parse(settings).unwrap(), name)
    }

    fn full_names(settings: &str, name: &str) -> Vec<String> {
        super::full_names(&Config::parse(settings).unwrap(), name)
    }

    /// Starts a name server that has an A record for `known`. It fails for the zone `down.test`, refuses
    /// `refused.test`, ignores `silent.test`, and answers NXDOMAIN to every other query.
    fn name_server(known: &'static str) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        std::thread::spawn(move || {
            let mut query = [0; 512];
            while let Ok((length, from)) = socket.recv_from(&mut query) {
                let mut reply = Packet::parse(&query[..length]).unwrap().into_reply();
                let question = reply.questions[0].clone();
                if question.qname.to_string() == known && question.qtype == TYPE::A.into() {
                    let data = RData::A(A { address: Ipv4Addr::LOCALHOST.into() });
                    reply.answers.push(ResourceRecord::new(question.qname, CLASS::IN, 5, data));
                } else if question.qname.to_string().ends_with(".down.test") {
                    *reply.rcode_mut() = RCODE::ServerFailure;
                } else if question.qname.to_string().ends_with(".refused.test") {
                    *reply.rcode_mut() = RCODE::Refused;
                } else if question.qname.to_string().ends_with(".silent.test") {
                    continue;
                } else {
                    *reply.rcode_mut() = RCODE::NameError;
                }
                socket.send_to(&reply.build_bytes_vec().unwrap(), from).unwrap();
            }
        });
        address
    }

    #[test]
    fn names_that_musl_misses_are_found() {
        let servers = [name_server("db.prod.corp.test"), name_server("another.test")];
        for name in ["db.prod", "db.prod.corp.test", "db.prod.corp.test."] {
            assert_eq!(find_at(&servers, SETTINGS, name), Ok(vec![Ipv4Addr::LOCALHOST.into()]), "{name}");
        }
        for name in ["db", "db.prod."] {
            assert_eq!(find_at(&servers, SETTINGS, name), Err(DnsError::Missing), "{name}");
        }
    }

    #[test]
    fn a_name_is_not_missing_while_a_search_domain_fails() {
        let servers = [name_server("db.prod.corp.test")];
        let find = |name| find_at(&servers, "search down.test corp.test", name);
        assert!(matches!(find("kv.prod"), Err(DnsError::ServerFailure(_))));
        assert_eq!(find("db.prod"), Ok(vec![Ipv4Addr::LOCALHOST.into()]));
    }

    #[test]
    fn later_search_domains_are_skipped_after_a_timeout_or_a_refusal() {
        let servers = [name_server("db.prod.test")];
        assert_eq!(find_at(&servers, "search silent.test prod.test", "db"), Err(DnsError::TimedOut));
        let refused = DnsError::Other(format!("{}: Refused", servers[0]));
        assert_eq!(find_at(&servers, "search refused.test prod.test", "db"), Err(refused));
    }

    #[test]
    fn the_name_as_it_is_neither_ends_the_search_nor_is_skipped() {
        let found = Ok(vec![Ipv4Addr::LOCALHOST.into()]);
        assert_eq!(find_at(&[name_server("db")], "search refused.test", "db"), found);
        let servers = [name_server("db.refused.test.corp.test")];
        assert_eq!(find_at(&servers, "search corp.test", "db.refused.test"), found);
    }

    #[test]
    fn a_name_with_enough_dots_is_tried_as_it_is_first() {
        assert_eq!(full_names("search c\noptions ndots:0", "a"), ["a", "a.c"]);
        assert_eq!(full_names("search c\noptions ndots:0\noptions edns0 ndots:5", "a.b"), ["a.b.c", "a.b"]);
        assert_eq!(full_names(SETTINGS, "a.b"), ["a.b", "a.b.first.test", "a.b.corp.test"]);
        assert_eq!(full_names(SETTINGS, "a"), ["a.first.test", "a.corp.test", "a"]);
    }
}
