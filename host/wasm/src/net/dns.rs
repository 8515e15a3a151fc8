//! DNS stub resolver for A, AAAA and SRV records, over UDP with TCP fallback for truncated responses.
//!
//! It trusts the recursive servers configured by the system or the operator, follows no referrals and caches
//! nothing. Names are fully qualified: `search` in `/etc/resolv.conf` and `/etc/hosts` are ignored, so that a
//! setting resolves identically on every node.

use crate::sanitize::one_line;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, ResourceRecord, TYPE, rdata::RData};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::Path,
    pin::pin,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UdpSocket},
    time::timeout,
};

const RESOLV_CONF: &str = "/etc/resolv.conf";
/// Maximum number of system name servers used. Source: resolv.conf(5), `MAXNS`.
const MAX_SERVERS: usize = 3;
/// Number of attempts per server. Source: resolv.conf(5), `attempts`.
const ROUNDS: usize = 2;
/// Timeout of one query to one server.
const PATIENCE: Duration = Duration::from_millis(1_500);
/// Time to wait for AAAA records after the A records arrive, when all addresses are needed. Both queries are
/// sent together, so this allows for one lost packet.
pub(crate) const FOR_ALL: Duration = Duration::from_secs(3);
/// Time to wait for AAAA records when one address suffices. Source: RFC 8305, section 3, "Resolution Delay".
pub(crate) const FOR_ANY: Duration = Duration::from_millis(50);
/// Maximum response size: the limit of DNS over TCP.
const MAX_ANSWER: usize = u16::MAX as usize;
/// Maximum length of a name in text form. Source: RFC 1035, section 2.3.4.
const MAX_NAME: usize = 253;

/// Reason why a query returned no records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DnsError {
    /// The name does not exist or has no records of this type.
    Missing,
    /// No server responded.
    TimedOut,
    /// The name is invalid.
    BadName,
    /// Any other server or I/O error.
    Other(String),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Service {
    pub(crate) priority: u16,
    pub(crate) target: String,
    pub(crate) port: u16,
    pub(crate) weight: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Addresses {
    /// Sorted addresses.
    pub(crate) known: Vec<IpAddr>,
    /// The AAAA query failed, so IPv6 addresses may be missing.
    pub(crate) lacks_ipv6: bool,
}

/// The requested records of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Records {
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) services: Vec<Service>,
    /// Addresses from the additional section, by name.
    pub(crate) along: Vec<(String, IpAddr)>,
}

/// Returns the configured server, or else the system's servers.
pub(crate) async fn servers(given: Option<SocketAddr>) -> Result<Vec<SocketAddr>, DnsError> {
    if let Some(server) = given {
        return Ok(vec![server]);
    }
    let reading = tokio::task::spawn_blocking(|| std::fs::read_to_string(Path::new(RESOLV_CONF))).await;
    match reading.unwrap_or_else(|error| Err(io::Error::other(error))) {
        Ok(text) => Ok(name_servers(&text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(name_servers("")),
        Err(error) => Err(DnsError::Other(format!("{RESOLV_CONF}: {error}"))),
    }
}

/// Parses the name servers in resolv.conf, defaulting to localhost if there are none. Source: resolv.conf(5).
fn name_servers(text: &str) -> Vec<SocketAddr> {
    let address = |line: &str| {
        let mut words = line.split_whitespace();
        let is_server = words.next() == Some("nameserver");
        // The zone of a link-local address is dropped.
        let address = words.next().filter(|_| is_server)?.split('%').next()?.parse::<IpAddr>().ok()?;
        Some(SocketAddr::new(address, 53))
    };
    let mut servers: Vec<_> = text.lines().filter_map(address).take(MAX_SERVERS).collect();
    if servers.is_empty() {
        servers.push(SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 53));
    }
    servers
}

/// Queries A and AAAA records. Once A records arrive, waits at most `aaaa_timeout` for AAAA records.
///
/// Some servers fail or ignore AAAA queries (RFC 4074). The IPv4 addresses are then still returned, marked as
/// possibly incomplete.
pub(crate) async fn addresses(
    servers: &[SocketAddr],
    name: &str,
    patience: Duration,
) -> Result<Addresses, DnsError> {
    let (v4, v6) = both(ask(servers, name, TYPE::A), ask(servers, name, TYPE::AAAA), patience).await;
    let (mut known, lacks_ipv6) = match (v4, v6) {
        (Ok(v4), Ok(v6)) => ([v4.addresses, v6.addresses].concat(), false),
        (Ok(found), Err(DnsError::Missing)) | (Err(DnsError::Missing), Ok(found)) => (found.addresses, false),
        (Ok(found), Err(_)) => (found.addresses, true),
        (Err(DnsError::Missing), Err(error)) | (Err(error), _) => return Err(error),
    };
    known.sort_unstable();
    known.dedup();
    Ok(Addresses { known, lacks_ipv6 })
}

/// Awaits both queries, the second for at most `aaaa_timeout` after the first succeeds.
async fn both(
    first: impl Future<Output = Result<Records, DnsError>>,
    second: impl Future<Output = Result<Records, DnsError>>,
    patience: Duration,
) -> (Result<Records, DnsError>, Result<Records, DnsError>) {
    let (mut first, mut second) = (pin!(first), pin!(second));
    tokio::select! {
        one = &mut first => {
            let other = match &one {
                Ok(_) => timeout(patience, second).await.unwrap_or(Err(DnsError::TimedOut)),
                Err(_) => second.await,
            };
            (one, other)
        }
        other = &mut second => (first.await, other),
    }
}

/// Queries SRV records and their additional addresses.
pub(crate) async fn services(servers: &[SocketAddr], name: &str) -> Result<Records, DnsError> {
    let mut found = ask(servers, name, TYPE::SRV).await?;
    // A target of "." means that the service is unavailable. Source: RFC 2782.
    found.services.retain(|service| !service.target.is_empty());
    found.services.sort_unstable();
    found.services.dedup();
    if found.services.is_empty() { Err(DnsError::Missing) } else { Ok(found) }
}

/// Queries the servers in turn until one responds.
async fn ask(servers: &[SocketAddr], name: &str, kind: TYPE) -> Result<Records, DnsError> {
    let name = checked(name)?;
    let mut last = DnsError::TimedOut;
    for server in (0..ROUNDS).flat_map(|_| servers) {
        let id = rand::random();
        let question = question(id, name, kind)?;
        let asked = async {
            let answer = over_udp(*server, &question).await?;
            match judge(&answer, id, name, kind) {
                Judged::Cut => {
                    let answer = over_tcp(*server, &question).await?;
                    Ok::<_, io::Error>(judge(&answer, id, name, kind))
                }
                judged => Ok(judged),
            }
        };
        last = match timeout(PATIENCE, asked).await {
            Err(_) => DnsError::TimedOut,
            Ok(Err(error)) => DnsError::Other(format!("{server}: {error}")),
            Ok(Ok(Judged::Found(records))) => return Ok(records),
            Ok(Ok(Judged::Missing)) => return Err(DnsError::Missing),
            Ok(Ok(Judged::Cut)) => DnsError::Other(format!("{server}: truncated response")),
            Ok(Ok(Judged::Refused(why))) => DnsError::Other(format!("{server}: {why}")),
            Ok(Ok(Judged::Stray)) => DnsError::Other(format!("{server}: response does not match the query")),
        };
    }
    Err(last)
}

/// Validates a fully qualified name and strips its trailing dot.
fn checked(name: &str) -> Result<&str, DnsError> {
    let name = name.strip_suffix('.').unwrap_or(name);
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let label = |label: &str| !label.is_empty() && label.len() <= 63 && label.chars().all(plain);
    if name.len() > MAX_NAME || !name.split('.').all(label) { Err(DnsError::BadName) } else { Ok(name) }
}

fn question(id: u16, name: &str, kind: TYPE) -> Result<Vec<u8>, DnsError> {
    let mut packet = Packet::new_query(id);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(|_| DnsError::BadName)?;
    packet.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
    packet.build_bytes_vec().map_err(|_| DnsError::BadName)
}

/// The socket is connected, so only the server's datagrams arrive. Responses with another ID are skipped.
async fn over_udp(server: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(question).await?;
    let mut answer = vec![0; MAX_ANSWER];
    loop {
        let length = socket.recv(&mut answer).await?;
        if answer[..length].get(..2) == question.get(..2) {
            answer.truncate(length);
            return Ok(answer);
        }
    }
}

async fn over_tcp(server: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(question.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], question].concat()).await?;
    let mut answer = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}

#[derive(Debug, PartialEq, Eq)]
enum Judged {
    Found(Records),
    Missing,
    Cut,
    Refused(String),
    Stray,
}

/// Returns whether the response is truncated. It must then be ignored, and may end anywhere, even within a
/// record. Source: RFC 2181, section 9.
fn is_cut(answer: &[u8], id: u16) -> bool {
    const RESPONSE_AND_CUT: u8 = 0x80 | 0x02;
    answer.get(..2) == Some(&id.to_be_bytes())
        && answer.get(2).is_some_and(|flags| flags & RESPONSE_AND_CUT == RESPONSE_AND_CUT)
}

fn judge(answer: &[u8], id: u16, name: &str, kind: TYPE) -> Judged {
    if is_cut(answer, id) {
        return Judged::Cut;
    }
    let (Ok(packet), Ok(name)) = (Packet::parse(answer), Name::new(name)) else { return Judged::Stray };
    let ours = |question: &Question<'_>| question.qname == name && question.qtype == kind.into();
    let is_answer = packet.id() == id && packet.has_flags(PacketFlag::RESPONSE);
    if !is_answer || packet.questions.len() != 1 || !packet.questions.iter().all(ours) {
        return Judged::Stray;
    }
    match packet.rcode() {
        RCODE::NoError => match records(&packet, kind) {
            found if found == Records::default() => Judged::Missing,
            found => Judged::Found(found),
        },
        RCODE::NameError => Judged::Missing,
        other => Judged::Refused(one_line(&format!("{other:?}"), 64)),
    }
}

fn records(packet: &Packet<'_>, kind: TYPE) -> Records {
    let mut found = Records::default();
    for record in packet.answers.iter().filter(|record| record.rdata.type_code() == kind) {
        match &record.rdata {
            RData::SRV(srv) => found.services.push(Service {
                priority: srv.priority,
                target: written(&srv.target),
                port: srv.port,
                weight: srv.weight,
            }),
            _ => found.addresses.extend(address(record)),
        }
    }
    if !found.services.is_empty() {
        let with_name =
            |record: &ResourceRecord<'_>| address(record).map(|address| (written(&record.name), address));
        found.along = packet.additional_records.iter().filter_map(with_name).collect();
    }
    found
}

fn address(record: &ResourceRecord<'_>) -> Option<IpAddr> {
    match &record.rdata {
        RData::A(v4) => Some(Ipv4Addr::from(v4.address).into()),
        RData::AAAA(v6) => Some(Ipv6Addr::from(v6.address).into()),
        _ => None,
    }
}

/// Lowercases a name, since DNS names are case-insensitive.
fn written(name: &Name<'_>) -> String {
    name.to_string().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use simple_dns::rdata::{A, SRV};

    fn reply(id: u16, name: &str, kind: TYPE, answers: Vec<RData<'static>>) -> Packet<'static> {
        let name = Name::new(name).unwrap().into_owned();
        let mut packet = Packet::new_reply(id);
        packet.questions.push(Question::new(name.clone(), kind.into(), CLASS::IN.into(), false));
        let record = |data| ResourceRecord::new(name.clone(), CLASS::IN, 5, data);
        packet.answers = answers.into_iter().map(record).collect();
        packet
    }

    fn judged(packet: &Packet<'_>, name: &str, kind: TYPE) -> Judged {
        judge(&packet.build_bytes_vec_compressed().unwrap(), 7, name, kind)
    }

    #[test]
    fn an_answer_is_one_to_the_question() {
        let local = RData::A(A { address: Ipv4Addr::LOCALHOST.into() });
        let found = Records { addresses: vec![Ipv4Addr::LOCALHOST.into()], ..Records::default() };
        let good = reply(7, "a.example", TYPE::A, vec![local.clone()]);
        assert_eq!(judged(&good, "A.Example", TYPE::A), Judged::Found(found));
        assert_eq!(judged(&good, "b.example", TYPE::A), Judged::Stray);
        assert_eq!(judged(&good, "a.example", TYPE::AAAA), Judged::Stray);
        assert_eq!(judged(&reply(8, "a.example", TYPE::A, vec![local]), "a.example", TYPE::A), Judged::Stray);
        assert_eq!(judged(&reply(7, "a.example", TYPE::A, vec![]), "a.example", TYPE::A), Judged::Missing);
        let mut cut = good.clone();
        cut.set_flags(PacketFlag::TRUNCATION);
        assert_eq!(judged(&cut, "a.example", TYPE::A), Judged::Cut);
        let bytes = cut.build_bytes_vec().unwrap();
        for length in 3..bytes.len() {
            assert_eq!(judge(&bytes[..length], 7, "a.example", TYPE::A), Judged::Cut, "{length} bytes");
        }
        assert_eq!(judge(&bytes, 8, "a.example", TYPE::A), Judged::Stray);
        let mut refused = good.clone();
        *refused.rcode_mut() = RCODE::ServerFailure;
        assert_eq!(judged(&refused, "a.example", TYPE::A), Judged::Refused("ServerFailure".into()));
    }

    #[test]
    fn addresses_that_come_along_are_kept_by_name() {
        let target = Name::new("One.example").unwrap().into_owned();
        let srv = RData::SRV(SRV { priority: 1, weight: 2, port: 3, target: target.clone() });
        let mut packet = reply(7, "_m._tcp.example", TYPE::SRV, vec![srv]);
        let data = RData::A(A { address: Ipv4Addr::LOCALHOST.into() });
        packet.additional_records.push(ResourceRecord::new(target, CLASS::IN, 5, data));
        let Judged::Found(found) = judged(&packet, "_m._tcp.example", TYPE::SRV) else {
            panic!("no records")
        };
        let service = Service { priority: 1, target: "one.example".into(), port: 3, weight: 2 };
        assert_eq!(found.services, [service]);
        assert_eq!(found.along, [("one.example".to_owned(), IpAddr::from(Ipv4Addr::LOCALHOST))]);
    }

    #[test]
    fn whatever_arrives_is_judged() {
        let local = RData::A(A { address: Ipv4Addr::LOCALHOST.into() });
        let good = reply(7, "a.example", TYPE::A, vec![local]).build_bytes_vec_compressed().unwrap();
        for at in 0..good.len() {
            for value in 0..=u8::MAX {
                let mut bytes = good.clone();
                bytes[at] = value;
                judge(&bytes, 7, "a.example", TYPE::A);
            }
            judge(&good[..at], 7, "a.example", TYPE::A);
        }
    }

    #[test]
    fn a_name_is_a_full_name() {
        assert_eq!(checked("_muster._tcp.svc.cluster.local."), Ok("_muster._tcp.svc.cluster.local"));
        for bad in ["", ".", "a..b", "a b", "ä", "a/b", &"a".repeat(64), &"a.".repeat(128)] {
            assert_eq!(checked(bad), Err(DnsError::BadName), "{bad}");
        }
    }

    #[test]
    fn the_machines_servers_are_the_first_three() {
        let text = "# none\nsearch a.b\nnameserver 10.0.0.1\nnameserver fe80::1%eth0\nnameserver x\n\
                    nameserver 10.0.0.2\nnameserver 10.0.0.3\n";
        let wanted = ["10.0.0.1:53", "[fe80::1]:53", "10.0.0.2:53"];
        assert_eq!(name_servers(text).iter().map(ToString::to_string).collect::<Vec<_>>(), wanted);
        let own = ["127.0.0.1:53".parse().unwrap()];
        assert_eq!((name_servers(""), name_servers("search a.b\nnameserver x\n")), (own.into(), own.into()));
    }

    /// Starts a server on one UDP and TCP port. It does not respond when a handler returns `None`.
    #[allow(clippy::disallowed_methods, reason = "it ends with the test")]
    async fn server(
        over_udp: impl Fn(&Packet<'_>) -> Option<Vec<u8>> + Send + 'static,
        over_tcp: impl Fn(&Packet<'_>) -> Option<Vec<u8>> + Send + 'static,
    ) -> SocketAddr {
        let tcp = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap();
        let udp = UdpSocket::bind(address).await.unwrap();
        tokio::spawn(async move {
            let mut question = [0; 512];
            while let Ok((length, from)) = udp.recv_from(&mut question).await {
                if let Some(answer) = over_udp(&Packet::parse(&question[..length]).unwrap()) {
                    udp.send_to(&answer, from).await.unwrap();
                }
            }
        });
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = tcp.accept().await {
                let mut question = vec![0; usize::from(stream.read_u16().await.unwrap())];
                stream.read_exact(&mut question).await.unwrap();
                if let Some(answer) = over_tcp(&Packet::parse(&question).unwrap()) {
                    stream.write_u16(answer.len().try_into().unwrap()).await.unwrap();
                    stream.write_all(&answer).await.unwrap();
                }
            }
        });
        address
    }

    /// Three A records, and no AAAA record.
    fn three(question: &Packet<'_>) -> Vec<u8> {
        let local = |last| RData::A(A { address: Ipv4Addr::new(127, 0, 0, last).into() });
        let is_v4 = question.questions[0].qtype == TYPE::A.into();
        let (kind, answers) =
            if is_v4 { (TYPE::A, [1, 2, 3].map(local).into()) } else { (TYPE::AAAA, Vec::new()) };
        reply(question.id(), "a.example", kind, answers).build_bytes_vec().unwrap()
    }

    #[tokio::test]
    async fn an_answer_that_is_cut_within_a_record_is_asked_for_over_tcp() {
        let cut = |question: &Packet<'_>| {
            let mut answer = three(question);
            answer[2] |= 0x02;
            answer.truncate(answer.len() - 3);
            Some(answer)
        };
        let server = server(cut, |question| Some(three(question))).await;
        let found = addresses(&[server], "a.example", FOR_ALL).await.unwrap();
        assert_eq!((found.known.len(), found.lacks_ipv6), (3, false));
    }

    #[tokio::test]
    async fn a_server_that_knows_no_ipv6_tells_the_rest() {
        let is_v4 = |question: &Packet<'_>| question.questions[0].qtype == TYPE::A.into();
        let fails = move |question: &Packet<'_>| {
            let mut answer = three(question);
            answer[3] |= if is_v4(question) { 0 } else { 2 };
            Some(answer)
        };
        let silent = move |question: &Packet<'_>| is_v4(question).then(|| three(question));
        for server in [server(fails, |_| None).await, server(silent, |_| None).await] {
            let found = addresses(&[server], "a.example", FOR_ANY).await.unwrap();
            assert_eq!((found.known.len(), found.lacks_ipv6), (3, true));
        }
    }

    #[tokio::test]
    async fn a_name_without_ipv4_addresses_may_have_others() {
        let fails = |question: &Packet<'_>| {
            let kind = if question.questions[0].qtype == TYPE::A.into() { TYPE::A } else { TYPE::AAAA };
            let mut answer = reply(question.id(), "a.example", kind, vec![]).build_bytes_vec().unwrap();
            answer[3] |= if kind == TYPE::A { 0 } else { 2 };
            Some(answer)
        };
        let server = server(fails, |_| None).await;
        let said = addresses(&[server], "a.example", FOR_ANY).await;
        assert_eq!(said, Err(DnsError::Other(format!("{server}: ServerFailure"))));
    }
}
