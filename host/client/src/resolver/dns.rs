//! DNS stub resolver for A, AAAA and SRV records, over UDP with TCP fallback for truncated responses.
//!
//! It trusts the recursive servers configured by the system or the operator, follows no referrals and caches
//! nothing. Names are fully qualified: `search` in `/etc/resolv.conf` and `/etc/hosts` are ignored, so that a
//! setting resolves identically on every node.

use resolv_conf::Config;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, ResourceRecord, TYPE, rdata::RData};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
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
const ATTEMPTS: usize = 2;
/// Timeout of one query to one server.
const QUERY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Time to wait for AAAA records after the A records arrive, when all addresses are needed. Both queries are
/// sent together, so this allows for one lost packet.
pub const AAAA_TIMEOUT: Duration = Duration::from_secs(3);
/// Time to wait for AAAA records when one address suffices. Source: RFC 8305, section 3, "Resolution Delay".
pub const RESOLUTION_DELAY: Duration = Duration::from_millis(50);
/// Maximum response size: the limit of DNS over TCP.
const MAX_RESPONSE_BYTES: usize = u16::MAX as usize;
/// Maximum length of a name in text form. Source: RFC 1035, section 2.3.4.
const MAX_NAME_LEN: usize = 253;

/// Reason why a query returned no records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DnsError {
    /// The name does not exist or has no records of this type.
    Missing,
    /// No server responded.
    TimedOut,
    /// The name is invalid.
    BadName,
    /// A server responded with SERVFAIL.
    ServerFailure(String),
    /// Any other server or I/O error.
    Other(String),
}

/// An SRV record. Source: RFC 2782.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SrvRecord {
    /// Lower values are preferred.
    pub priority: u16,
    /// The host name.
    pub target: String,
    /// The port on that host.
    pub port: u16,
    /// The share among the records of the same priority.
    pub weight: u16,
}

/// The addresses of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedAddresses {
    /// Sorted addresses.
    pub addresses: Vec<IpAddr>,
    /// The AAAA query failed, so IPv6 addresses may be missing.
    pub lacks_ipv6: bool,
}

/// The requested records of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsRecords {
    /// A and AAAA records.
    pub addresses: Vec<IpAddr>,
    /// SRV records.
    pub services: Vec<SrvRecord>,
    /// Addresses from the additional section, by name.
    pub additional: Vec<(String, IpAddr)>,
}

/// Returns the configured server, or else the system's servers.
///
/// # Errors
/// [`DnsError`].
pub async fn servers(configured: Option<SocketAddr>) -> Result<Vec<SocketAddr>, DnsError> {
    if let Some(server) = configured {
        return Ok(vec![server]);
    }
    let reading = tokio::task::spawn_blocking(system_settings).await;
    let settings = reading.map_err(|error| DnsError::Other(format!("{RESOLV_CONF}: {error}")))?;
    Ok(name_servers(&settings?))
}

/// Reads resolv.conf. A missing file counts as empty, and invalid lines are skipped, as in glibc.
pub(super) fn system_settings() -> Result<Config, DnsError> {
    match std::fs::read(RESOLV_CONF) {
        Ok(bytes) => Ok(Config::parse_with_errors(&bytes).0),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Config::new()),
        Err(error) => Err(DnsError::Other(format!("{RESOLV_CONF}: {error}"))),
    }
}

/// Returns the name servers, defaulting to localhost if there are none. Source: resolv.conf(5).
pub(super) fn name_servers(settings: &Config) -> Vec<SocketAddr> {
    // The zone of a link-local address is dropped.
    let addresses = settings.nameservers.iter().take(MAX_SERVERS).map(Into::<IpAddr>::into);
    let mut servers: Vec<_> = addresses.map(|address| SocketAddr::new(address, 53)).collect();
    if servers.is_empty() {
        servers.push(SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 53));
    }
    servers
}

/// Queries A and AAAA records. Once A records arrive, waits at most `aaaa_timeout` for AAAA records.
///
/// Some servers fail or ignore AAAA queries (RFC 4074). The IPv4 addresses are then still returned, marked as
/// possibly incomplete.
///
/// # Errors
/// [`DnsError`].
pub async fn addresses(
    servers: &[SocketAddr],
    name: &str,
    aaaa_timeout: Duration,
) -> Result<ResolvedAddresses, DnsError> {
    let (v4, v6) =
        join_queries(query(servers, name, TYPE::A), query(servers, name, TYPE::AAAA), aaaa_timeout).await;
    let (mut merged, lacks_ipv6) = match (v4, v6) {
        (Ok(v4), Ok(v6)) => ([v4.addresses, v6.addresses].concat(), false),
        (Ok(found), Err(DnsError::Missing)) | (Err(DnsError::Missing), Ok(found)) => (found.addresses, false),
        (Ok(found), Err(_)) => (found.addresses, true),
        (Err(DnsError::Missing), Err(error)) | (Err(error), _) => return Err(error),
    };
    merged.sort_unstable();
    merged.dedup();
    Ok(ResolvedAddresses { addresses: merged, lacks_ipv6 })
}

/// Awaits both queries, the second for at most `aaaa_timeout` after the first succeeds.
async fn join_queries(
    first: impl Future<Output = Result<DnsRecords, DnsError>>,
    second: impl Future<Output = Result<DnsRecords, DnsError>>,
    aaaa_timeout: Duration,
) -> (Result<DnsRecords, DnsError>, Result<DnsRecords, DnsError>) {
    let mut first = pin!(first);
    let mut second = pin!(second);
    tokio::select! {
        first_result = &mut first => {
            let second_result = match &first_result {
                Ok(_) => timeout(aaaa_timeout, second).await.unwrap_or(Err(DnsError::TimedOut)),
                Err(_) => second.await,
            };
            (first_result, second_result)
        }
        second_result = &mut second => (first.await, second_result),
    }
}

/// Queries SRV records and their additional addresses.
///
/// # Errors
/// [`DnsError`].
pub async fn services(servers: &[SocketAddr], name: &str) -> Result<DnsRecords, DnsError> {
    let mut found = query(servers, name, TYPE::SRV).await?;
    // A target of "." means that the service is unavailable. Source: RFC 2782.
    found.services.retain(|service| !service.target.is_empty());
    found.services.sort_unstable();
    found.services.dedup();
    if found.services.is_empty() { Err(DnsError::Missing) } else { Ok(found) }
}

/// Queries the servers in turn until one responds.
async fn query(servers: &[SocketAddr], name: &str, kind: TYPE) -> Result<DnsRecords, DnsError> {
    let name = validate_name(name)?;
    let mut last_error = DnsError::TimedOut;
    for server in (0..ATTEMPTS).flat_map(|_| servers) {
        let id = rand::random();
        let packet = build_query(id, name, kind)?;
        let exchange = async {
            let response = over_udp(*server, &packet).await?;
            match parse_response(&response, id, name, kind) {
                DnsResponse::Truncated => {
                    let response = over_tcp(*server, &packet).await?;
                    Ok::<_, io::Error>(parse_response(&response, id, name, kind))
                }
                parsed => Ok(parsed),
            }
        };
        last_error = match timeout(QUERY_TIMEOUT, exchange).await {
            Err(_) => DnsError::TimedOut,
            Ok(Err(error)) => DnsError::Other(format!("{server}: {error}")),
            Ok(Ok(DnsResponse::Found(records))) => return Ok(records),
            Ok(Ok(DnsResponse::Missing)) => return Err(DnsError::Missing),
            Ok(Ok(DnsResponse::Truncated)) => DnsError::Other(format!("{server}: truncated response")),
            Ok(Ok(DnsResponse::Failed(code @ RCODE::ServerFailure))) => {
                DnsError::ServerFailure(format!("{server}: {code:?}"))
            }
            Ok(Ok(DnsResponse::Failed(code))) => DnsError::Other(format!("{server}: {code:?}")),
            Ok(Ok(DnsResponse::Mismatched)) => {
                DnsError::Other(format!("{server}: response does not match the query"))
            }
        };
    }
    Err(last_error)
}

/// Validates a fully qualified name and strips its trailing dot.
fn validate_name(name: &str) -> Result<&str, DnsError> {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_label_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let is_label = |label: &str| !label.is_empty() && label.len() <= 63 && label.chars().all(is_label_char);
    if name.len() > MAX_NAME_LEN || !name.split('.').all(is_label) {
        Err(DnsError::BadName)
    } else {
        Ok(name)
    }
}

fn build_query(id: u16, name: &str, kind: TYPE) -> Result<Vec<u8>, DnsError> {
    let mut packet = Packet::new_query(id);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(|_| DnsError::BadName)?;
    packet.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
    packet.build_bytes_vec().map_err(|_| DnsError::BadName)
}

/// The socket is connected, so only the server's datagrams arrive. Responses with another ID are skipped.
async fn over_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut response = vec![0; MAX_RESPONSE_BYTES];
    loop {
        let length = socket.recv(&mut response).await?;
        if response[..length].get(..2) == query.get(..2) {
            response.truncate(length);
            return Ok(response);
        }
    }
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(query.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], query].concat()).await?;
    let mut response = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut response).await?;
    Ok(response)
}

#[derive(Debug, PartialEq, Eq)]
enum DnsResponse {
    Found(DnsRecords),
    Missing,
    Truncated,
    Failed(RCODE),
    Mismatched,
}

/// Returns whether the response is truncated. It must then be ignored, and may end anywhere, even within a
/// record. Source: RFC 2181, section 9.
fn is_truncated(response: &[u8], id: u16) -> bool {
    const RESPONSE_AND_TRUNCATED: u8 = 0x80 | 0x02;
    response.get(..2) == Some(&id.to_be_bytes())
        && response.get(2).is_some_and(|flags| flags & RESPONSE_AND_TRUNCATED == RESPONSE_AND_TRUNCATED)
}

fn parse_response(response: &[u8], id: u16, name: &str, kind: TYPE) -> DnsResponse {
    if is_truncated(response, id) {
        return DnsResponse::Truncated;
    }
    let (Ok(packet), Ok(name)) = (Packet::parse(response), Name::new(name)) else {
        return DnsResponse::Mismatched;
    };
    let is_our_question = |entry: &Question<'_>| entry.qname == name && entry.qtype == kind.into();
    let is_response = packet.id() == id && packet.has_flags(PacketFlag::RESPONSE);
    if !is_response || packet.questions.len() != 1 || !packet.questions.iter().all(is_our_question) {
        return DnsResponse::Mismatched;
    }
    match packet.rcode() {
        RCODE::NoError => match records(&packet, kind) {
            found if found == DnsRecords::default() => DnsResponse::Missing,
            found => DnsResponse::Found(found),
        },
        RCODE::NameError => DnsResponse::Missing,
        other => DnsResponse::Failed(other),
    }
}

fn records(packet: &Packet<'_>, kind: TYPE) -> DnsRecords {
    let mut found = DnsRecords::default();
    for record in packet.answers.iter().filter(|record| record.rdata.type_code() == kind) {
        match &record.rdata {
            RData::SRV(srv) => found.services.push(SrvRecord {
                priority: srv.priority,
                target: normalize_name(&srv.target),
                port: srv.port,
                weight: srv.weight,
            }),
            _ => found.addresses.extend(address(record)),
        }
    }
    if !found.services.is_empty() {
        let with_name = |record: &ResourceRecord<'_>| {
            address(record).map(|address| (normalize_name(&record.name), address))
        };
        found.additional = packet.additional_records.iter().filter_map(with_name).collect();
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
fn normalize_name(name: &Name<'_>) -> String {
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

    fn parsed(packet: &Packet<'_>, name: &str, kind: TYPE) -> DnsResponse {
        parse_response(&packet.build_bytes_vec_compressed().unwrap(), 7, name, kind)
    }

    #[test]
    fn response_must_match_the_query() {
        let local = RData::A(A { address: Ipv4Addr::LOCALHOST.into() });
        let found = DnsRecords { addresses: vec![Ipv4Addr::LOCALHOST.into()], ..DnsRecords::default() };
        let good = reply(7, "a.example", TYPE::A, vec![local.clone()]);
        assert_eq!(parsed(&good, "A.Example", TYPE::A), DnsResponse::Found(found));
        assert_eq!(parsed(&good, "b.example", TYPE::A), DnsResponse::Mismatched);
        assert_eq!(parsed(&good, "a.example", TYPE::AAAA), DnsResponse::Mismatched);
        assert_eq!(
            parsed(&reply(8, "a.example", TYPE::A, vec![local]), "a.example", TYPE::A),
            DnsResponse::Mismatched
        );
        assert_eq!(
            parsed(&reply(7, "a.example", TYPE::A, vec![]), "a.example", TYPE::A),
            DnsResponse::Missing
        );
        let mut truncated = good.clone();
        truncated.set_flags(PacketFlag::TRUNCATION);
        assert_eq!(parsed(&truncated, "a.example", TYPE::A), DnsResponse::Truncated);
        let bytes = truncated.build_bytes_vec().unwrap();
        for length in 3..bytes.len() {
            assert_eq!(
                parse_response(&bytes[..length], 7, "a.example", TYPE::A),
                DnsResponse::Truncated,
                "{length} bytes"
            );
        }
        assert_eq!(parse_response(&bytes, 8, "a.example", TYPE::A), DnsResponse::Mismatched);
        let mut refused = good.clone();
        *refused.rcode_mut() = RCODE::ServerFailure;
        assert_eq!(parsed(&refused, "a.example", TYPE::A), DnsResponse::Failed(RCODE::ServerFailure));
    }

    #[test]
    fn additional_addresses_are_returned_by_name() {
        let target = Name::new("One.example").unwrap().into_owned();
        let srv = RData::SRV(SRV { priority: 1, weight: 2, port: 3, target: target.clone() });
        let mut packet = reply(7, "_m._tcp.example", TYPE::SRV, vec![srv]);
        let data = RData::A(A { address: Ipv4Addr::LOCALHOST.into() });
        packet.additional_records.push(ResourceRecord::new(target, CLASS::IN, 5, data));
        let DnsResponse::Found(found) = parsed(&packet, "_m._tcp.example", TYPE::SRV) else {
            panic!("no records")
        };
        let service = SrvRecord { priority: 1, target: "one.example".into(), port: 3, weight: 2 };
        assert_eq!(found.services, [service]);
        assert_eq!(found.additional, [("one.example".to_owned(), IpAddr::from(Ipv4Addr::LOCALHOST))]);
    }

    #[test]
    fn corrupt_responses_do_not_panic() {
        let local = RData::A(A { address: Ipv4Addr::LOCALHOST.into() });
        let good = reply(7, "a.example", TYPE::A, vec![local]).build_bytes_vec_compressed().unwrap();
        for index in 0..good.len() {
            for value in 0..=u8::MAX {
                let mut bytes = good.clone();
                bytes[index] = value;
                parse_response(&bytes, 7, "a.example", TYPE::A);
            }
            parse_response(&good[..index], 7, "a.example", TYPE::A);
        }
    }

    #[test]
    fn invalid_names_are_rejected() {
        assert_eq!(validate_name("_muster._tcp.svc.cluster.local."), Ok("_muster._tcp.svc.cluster.local"));
        for bad in ["", ".", "a..b", "a b", "ä", "a/b", &"a".repeat(64), &"a.".repeat(128)] {
            assert_eq!(validate_name(bad), Err(DnsError::BadName), "{bad}");
        }
    }

    #[test]
    fn first_three_system_servers_are_used() {
        let text = "# none\nsearch a.b\nnameserver 10.0.0.1\nnameserver fe80::1%eth0\nnameserver x\n\
                    nameserver 10.0.0.2\nnameserver 10.0.0.3\n";
        let name_servers = |text: &str| name_servers(&Config::parse_with_errors(text.as_bytes()).0);
        let expected = ["10.0.0.1:53", "[fe80::1]:53", "10.0.0.2:53"];
        assert_eq!(name_servers(text).iter().map(ToString::to_string).collect::<Vec<_>>(), expected);
        let localhost = ["127.0.0.1:53".parse().unwrap()];
        assert_eq!(
            (name_servers(""), name_servers("search a.b\nnameserver x\n")),
            (localhost.into(), localhost.into())
        );
    }

    /// Starts a server on one UDP and TCP port. It does not respond when a handler returns `None`.
    #[allow(clippy::disallowed_methods, reason = "the tasks end with the test")]
    async fn server(
        over_udp: impl Fn(&Packet<'_>) -> Option<Vec<u8>> + Send + 'static,
        over_tcp: impl Fn(&Packet<'_>) -> Option<Vec<u8>> + Send + 'static,
    ) -> SocketAddr {
        let tcp = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap();
        let udp = UdpSocket::bind(address).await.unwrap();
        tokio::spawn(async move {
            let mut query = [0; 512];
            while let Ok((length, from)) = udp.recv_from(&mut query).await {
                if let Some(response) = over_udp(&Packet::parse(&query[..length]).unwrap()) {
                    udp.send_to(&response, from).await.unwrap();
                }
            }
        });
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = tcp.accept().await {
                let mut query = vec![0; usize::from(stream.read_u16().await.unwrap())];
                stream.read_exact(&mut query).await.unwrap();
                if let Some(response) = over_tcp(&Packet::parse(&query).unwrap()) {
                    stream.write_u16(response.len().try_into().unwrap()).await.unwrap();
                    stream.write_all(&response).await.unwrap();
                }
            }
        });
        address
    }

    /// Three A records, and no AAAA record.
    fn three_a_records(query: &Packet<'_>) -> Vec<u8> {
        let local = |last| RData::A(A { address: Ipv4Addr::new(127, 0, 0, last).into() });
        let is_v4 = query.questions[0].qtype == TYPE::A.into();
        let (kind, answers) =
            if is_v4 { (TYPE::A, [1, 2, 3].map(local).into()) } else { (TYPE::AAAA, Vec::new()) };
        reply(query.id(), "a.example", kind, answers).build_bytes_vec().unwrap()
    }

    #[tokio::test]
    async fn response_truncated_within_a_record_is_retried_over_tcp() {
        let truncated = |query: &Packet<'_>| {
            let mut response = three_a_records(query);
            response[2] |= 0x02;
            response.truncate(response.len() - 3);
            Some(response)
        };
        let server = server(truncated, |query| Some(three_a_records(query))).await;
        let found = addresses(&[server], "a.example", AAAA_TIMEOUT).await.unwrap();
        assert_eq!((found.addresses.len(), found.lacks_ipv6), (3, false));
    }

    #[tokio::test]
    async fn failed_aaaa_query_still_returns_ipv4_addresses() {
        let is_v4 = |query: &Packet<'_>| query.questions[0].qtype == TYPE::A.into();
        let fails = move |query: &Packet<'_>| {
            let mut response = three_a_records(query);
            response[3] |= if is_v4(query) { 0 } else { 2 };
            Some(response)
        };
        let silent = move |query: &Packet<'_>| is_v4(query).then(|| three_a_records(query));
        for server in [server(fails, |_| None).await, server(silent, |_| None).await] {
            let found = addresses(&[server], "a.example", RESOLUTION_DELAY).await.unwrap();
            assert_eq!((found.addresses.len(), found.lacks_ipv6), (3, true));
        }
    }

    #[tokio::test]
    async fn failed_aaaa_query_is_an_error_without_ipv4_addresses() {
        let fails = |query: &Packet<'_>| {
            let kind = if query.questions[0].qtype == TYPE::A.into() { TYPE::A } else { TYPE::AAAA };
            let mut response = reply(query.id(), "a.example", kind, vec![]).build_bytes_vec().unwrap();
            response[3] |= if kind == TYPE::A { 0 } else { 2 };
            Some(response)
        };
        let server = server(fails, |_| None).await;
        let result = addresses(&[server], "a.example", RESOLUTION_DELAY).await;
        assert_eq!(result, Err(DnsError::ServerFailure(format!("{server}: ServerFailure"))));
    }
}
