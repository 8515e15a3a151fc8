//! A mock DNS server on loopback. Messages are encoded by hand (RFC 1035, RFC 2782).

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

const A: u16 = 1;
const SRV: u16 = 33;
/// NXDOMAIN.
const NAME_ERROR: u8 = 3;
/// SERVFAIL.
const SERVER_FAILURE: u8 = 2;

/// Records by name and type, each in its wire form.
type Zone = BTreeMap<(String, u16), Vec<Vec<u8>>>;

/// A DNS server whose records a test can change.
#[derive(Debug)]
pub struct DnsServer {
    /// Listening address.
    pub address: SocketAddr,
    zone: Arc<Mutex<Zone>>,
    failing: Arc<AtomicBool>,
    query_count: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
}

impl DnsServer {
    /// Starts a server with no records.
    ///
    /// # Panics
    /// If no port is available.
    pub fn open() -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let server = Self {
            address: socket.local_addr().expect("bound"),
            zone: Arc::default(),
            failing: Arc::default(),
            query_count: Arc::default(),
            stop: Arc::default(),
        };
        let (zone, failing_flag) = (server.zone.clone(), server.failing.clone());
        let (query_count, stop) = (server.query_count.clone(), server.stop.clone());
        std::thread::spawn(move || {
            let mut query = [0; 512];
            while let Ok((length, from)) = socket.recv_from(&mut query) {
                if stop.load(Ordering::SeqCst) {
                    return;
                }
                query_count.fetch_add(1, Ordering::SeqCst);
                let zone = zone.lock().map(|zone| zone.clone()).unwrap_or_default();
                let failing = failing_flag.load(Ordering::SeqCst);
                if let Some(response) = build_response(&query[..length], &zone, failing) {
                    let _ = socket.send_to(&response, from);
                }
            }
        });
        server
    }

    /// Sets the A records of `name`. An empty list removes them.
    pub fn set_addresses(&self, name: &str, addresses: &[Ipv4Addr]) {
        self.put(name, A, addresses.iter().map(|address| address.octets().to_vec()).collect());
    }

    /// Sets the SRV records of `name`, as targets and ports.
    pub fn set_services(&self, name: &str, services: &[(&str, u16)]) {
        let record = |(target, port): &(&str, u16)| {
            let (priority, weight) = (0_u16, 1_u16);
            let numbers = [priority, weight, *port].map(u16::to_be_bytes).concat();
            [numbers, encode_name(target)].concat()
        };
        self.put(name, SRV, services.iter().map(record).collect());
    }

    fn put(&self, name: &str, kind: u16, records: Vec<Vec<u8>>) {
        if let Ok(mut zone) = self.zone.lock() {
            zone.insert((name.to_owned(), kind), records);
        }
    }

    /// Sets whether every query fails with SERVFAIL.
    pub fn set_failing(&self, failing: bool) {
        self.failing.store(failing, Ordering::SeqCst);
    }

    /// Returns the number of queries received.
    pub fn query_count(&self) -> usize {
        self.query_count.load(Ordering::SeqCst)
    }
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if let Ok(socket) = UdpSocket::bind("127.0.0.1:0") {
            let _ = socket.send_to(&[], self.address);
        }
    }
}

/// Encodes a name as length-prefixed labels.
fn encode_name(name: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for label in name.split('.') {
        bytes.push(u8::try_from(label.len()).unwrap_or(0));
        bytes.extend_from_slice(label.as_bytes());
    }
    bytes.push(0);
    bytes
}

/// Returns the name, type and end offset of the question section.
fn parse_question(message: &[u8]) -> Option<(String, u16, usize)> {
    let (mut name, mut offset) = (Vec::new(), 12);
    loop {
        let length = usize::from(*message.get(offset)?);
        if length == 0 {
            break;
        }
        name.push(String::from_utf8(message.get(offset + 1..offset + 1 + length)?.to_vec()).ok()?);
        offset += 1 + length;
    }
    let kind = message.get(offset + 1..offset + 3)?;
    Some((name.join("."), u16::from_be_bytes([kind[0], kind[1]]), offset + 5))
}

fn build_response(message: &[u8], zone: &Zone, failing: bool) -> Option<Vec<u8>> {
    let (name, kind, end) = parse_question(message)?;
    let known = zone.iter().any(|((known, _), records)| *known == name && !records.is_empty());
    let records = zone.get(&(name, kind)).cloned().unwrap_or_default();
    let code = if failing {
        SERVER_FAILURE
    } else if known {
        0
    } else {
        NAME_ERROR
    };
    let records = if code == 0 { records } else { Vec::new() };
    let mut bytes = message.get(..2)?.to_vec();
    // Flags: response, recursion available.
    bytes.extend([0x81, 0x80 | code, 0, 1]);
    bytes.extend(u16::try_from(records.len()).ok()?.to_be_bytes());
    bytes.extend([0; 4]);
    bytes.extend(message.get(12..end)?);
    for record in records {
        // Pointer to the question's name, class IN, TTL 5 s.
        bytes.extend([0xc0, 12]);
        bytes.extend(kind.to_be_bytes());
        bytes.extend([0, 1, 0, 0, 0, 5]);
        bytes.extend(u16::try_from(record.len()).ok()?.to_be_bytes());
        bytes.extend(record);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_returns_records_of_its_type() {
        let zone = Zone::from([(("a.b".to_owned(), A), vec![vec![127, 0, 0, 1]])]);
        let query = |kind: u8| {
            [&[7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0][..], &encode_name("a.b"), &[0, kind, 0, 1]].concat()
        };
        let good = build_response(&query(1), &zone, false).expect("a response");
        assert!(good.starts_with(&[7, 7, 0x81, 0x80, 0, 1, 0, 1]) && good.ends_with(&[0, 4, 127, 0, 0, 1]));
        let other = build_response(&query(28), &zone, false).expect("a response");
        assert_eq!(other[..8], [7, 7, 0x81, 0x80, 0, 1, 0, 0]);
        assert_eq!(build_response(&query(1), &zone, true).expect("a response")[3], 0x82);
        assert_eq!(build_response(&query(1), &Zone::new(), false).expect("a response")[3], 0x83);
    }
}
