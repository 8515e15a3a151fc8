//! Decoding of the servers' messages, with a cache of the lists in them.
//!
//! A list has tens of kilobytes and goes to many subscribers. Parsing or inflating each copy would cost more than
//! sending it, so a copy is recognised by the hash of the part that all subscribers share.

use super::layout::Layout;
use crate::grpc::payload::{self, Payload};
use crate::grpc::{Message, SUCCESS};
use bytes::Bytes;
use foldhash::quality::FixedState;
use memchr::memmem;
use prost::Message as _;
use serde::Deserialize;
use std::collections::HashMap;
use std::hash::BuildHasher;
use std::io::Read;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The start of a gzip member without optional fields. Source: RFC 1952, section 2.3.
const GZIP_START: [u8; 4] = [0x1f, 0x8b, 8, 0];
const GZIP_HEADER_BYTES: usize = 10;
const GZIP_TRAILER_BYTES: usize = 8;

/// A fault of the server, which ends the case.
#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeError {
    #[error("a message is compressed, although its client does not accept gzip")]
    UnexpectedCompression,
    #[error("a compressed message is not valid gzip")]
    Gzip(#[from] std::io::Error),
    #[error("a message is not a valid payload")]
    Payload(#[from] prost::DecodeError),
    #[error("a list is not valid")]
    List(#[from] serde_json::Error),
    #[error("a list is of the unknown service {0}")]
    UnknownService(String),
    #[error("a push has no request id")]
    NoRequestId,
}

/// The instances of a service, sorted.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct List {
    pub(super) service: usize,
    pub(super) healthy: Vec<Ipv4Addr>,
    pub(super) unhealthy: Vec<Ipv4Addr>,
}

#[derive(Debug)]
pub(super) struct Decoded {
    /// The encoded payload. With a list, this may be only its start, which includes the request id.
    pub(super) payload: Bytes,
    pub(super) list: Option<Arc<List>>,
}

#[derive(Debug)]
pub(super) struct Decoder {
    accepts_gzip: bool,
    services: HashMap<String, usize>,
    /// By the hash of the shared part.
    lists: HashMap<u64, Arc<List>>,
}

impl Decoder {
    pub(super) fn new(layout: Layout, accepts_gzip: bool) -> Self {
        let services = (0..layout.services()).map(|service| (layout.name(service), service)).collect();
        Self { accepts_gzip, services, lists: HashMap::new() }
    }

    pub(super) fn decode(&mut self, message: Message) -> Result<Decoded, DecodeError> {
        match (message.is_compressed, self.accepts_gzip) {
            (false, _) => self.decode_plain(message.content),
            (true, true) => self.decode_gzip(&message.content),
            (true, false) => Err(DecodeError::UnexpectedCompression),
        }
    }

    /// Verifies the checksum only of the first copy of a list.
    fn decode_gzip(&mut self, member: &Bytes) -> Result<Decoded, DecodeError> {
        let Some((head, shared)) = split_gzip(member) else { return self.decode_plain(inflate(member)?) };
        let key = hash(shared);
        if let Some(list) = self.lists.get(&key) {
            return Ok(Decoded { payload: member.slice_ref(head), list: Some(list.clone()) });
        }
        let decoded = self.decode_plain(inflate(member)?)?;
        if let Some(list) = &decoded.list {
            self.remember(key, list);
        }
        Ok(decoded)
    }

    fn decode_plain(&mut self, payload: Bytes) -> Result<Decoded, DecodeError> {
        let Some(key) = hosts(&payload).map(hash) else { return Ok(Decoded { payload, list: None }) };
        if let Some(list) = self.lists.get(&key) {
            return Ok(Decoded { payload, list: Some(list.clone()) });
        }
        let list = Arc::new(self.parse(&Payload::decode(payload.clone())?)?);
        self.remember(key, &list);
        Ok(Decoded { payload, list: Some(list) })
    }

    /// Skips an empty list, because only the instances make the shared part name its service.
    fn remember(&mut self, key: u64, list: &Arc<List>) {
        if !(list.healthy.is_empty() && list.unhealthy.is_empty()) {
            self.lists.insert(key, list.clone());
        }
    }

    fn parse(&self, payload: &Payload) -> Result<List, DecodeError> {
        let ServiceInfo { name, mut hosts } = serde_json::from_slice::<Body>(payload.json())?.service_info;
        let service = *self.services.get(&name).ok_or(DecodeError::UnknownService(name))?;
        hosts.sort_unstable_by_key(|host| host.ip);
        let with_health =
            |healthy| hosts.iter().filter(|host| host.healthy == healthy).map(|host| host.ip).collect();
        Ok(List { service, healthy: with_health(true), unhealthy: with_health(false) })
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    service_info: ServiceInfo,
}

#[derive(Deserialize)]
struct ServiceInfo {
    name: String,
    hosts: Vec<Host>,
}

#[derive(Deserialize)]
struct Host {
    ip: Ipv4Addr,
    healthy: bool,
}

fn hash(bytes: &[u8]) -> u64 {
    FixedState::default().hash_one(bytes)
}

/// Returns the array of instances. No other array follows it in a message of Muster or Nacos.
fn hosts(payload: &[u8]) -> Option<&[u8]> {
    let rest = &payload[memmem::find(payload, br#""hosts":"#)?..];
    Some(&rest[..memchr::memrchr(b']', rest)?])
}

/// Returns the content of a leading stored block, and the blocks after it. That block must have the request id or the
/// result, and no instances. Source: RFC 1951, section 3.2.4.
fn split_gzip(member: &[u8]) -> Option<(&[u8], &[u8])> {
    let blocks = member.get(GZIP_HEADER_BYTES..member.len().checked_sub(GZIP_TRAILER_BYTES)?)?;
    let (&[0, low, high, _, _], rest) = blocks.split_first_chunk()? else { return None };
    let (head, shared) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
    let is_usable = payload::request_id(head).is_some() || memmem::find(head, SUCCESS).is_some();
    let is_head = is_usable && memmem::find(head, br#""hosts":[{"#).is_none();
    (member.starts_with(&GZIP_START) && is_head).then_some((head, shared))
}

fn inflate(member: &[u8]) -> std::io::Result<Bytes> {
    let mut payload = Vec::new();
    flate2::bufread::GzDecoder::new(member).read_to_end(&mut payload)?;
    Ok(payload.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::read::{DeflateEncoder, GzEncoder};
    use flate2::{Compression, Crc};

    const HOSTS: &str = r#""hosts":[{"ip":"127.1.0.2","healthy":false},{"ip":"127.1.0.1","healthy":true}]"#;

    fn push(id: u32, service: usize, rest: &str) -> Bytes {
        let name = Layout::QUICK.name(service);
        let body = format!(r#"{{"requestId":"{id}","serviceInfo":{{"name":"{name}",{rest}}}}}"#);
        payload::encode("NotifySubscriberRequest", &body).slice(5..)
    }

    fn read_all(mut reader: impl Read) -> Vec<u8> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).unwrap();
        bytes
    }

    /// Returns a gzip member with everything before the instances in a stored block.
    fn spliced(payload: &[u8]) -> Message {
        let (head, shared) = payload.split_at(memmem::find(payload, br#""hosts""#).unwrap());
        let length = u16::try_from(head.len()).unwrap();
        let mut crc = Crc::new();
        crc.update(payload);
        let shared = read_all(DeflateEncoder::new(shared, Compression::fast()));
        let trailer = [crc.sum().to_le_bytes(), crc.amount().to_le_bytes()].concat();
        let parts = [
            &GZIP_START[..],
            &[0; 7],
            &length.to_le_bytes(),
            &(!length).to_le_bytes(),
            head,
            &shared,
            &trailer,
        ];
        Message { is_compressed: true, content: parts.concat().into() }
    }

    #[test]
    fn a_list_is_parsed_once_in_any_encoding() {
        let time_first = |id| push(id, 3, &format!(r#""lastRefTime":{id},{HOSTS}"#));
        let time_last = push(2, 3, &format!(r#"{HOSTS},"lastRefTime":2"#));
        let whole = read_all(GzEncoder::new(&time_first(3)[..], Compression::fast()));
        let messages = [
            Message { is_compressed: false, content: time_first(1) },
            Message { is_compressed: false, content: time_last },
            Message { is_compressed: true, content: whole.into() },
            spliced(&time_first(4)),
            spliced(&time_first(5)),
        ];
        let mut decoder = Decoder::new(Layout::QUICK, true);
        let decoded = messages.map(|message| decoder.decode(message).unwrap());
        let first = decoded[0].list.as_ref().unwrap();
        let [healthy, unhealthy] = [1, 2].map(|last| vec![Ipv4Addr::new(127, 1, 0, last)]);
        assert_eq!(**first, List { service: 3, healthy, unhealthy });
        for (copy, id) in decoded.iter().zip(["1", "2", "3", "4", "5"]) {
            assert!(Arc::ptr_eq(copy.list.as_ref().unwrap(), first));
            assert_eq!(payload::request_id(&copy.payload), Some(id));
        }
        assert_eq!(hosts(&decoded[4].payload), None, "the second spliced copy was inflated");
    }

    #[test]
    fn empty_lists_keep_their_services() {
        let mut decoder = Decoder::new(Layout::QUICK, true);
        for service in [1, 2] {
            let decoded = decoder.decode(spliced(&push(1, service, r#""hosts":[]"#))).unwrap();
            assert_eq!(decoded.list.unwrap().service, service);
        }
    }

    #[test]
    fn wrong_checksums_and_unwanted_compression_are_errors() {
        let message = spliced(&push(1, 3, HOSTS));
        let mut content = message.content.to_vec();
        content[message.content.len() - GZIP_TRAILER_BYTES] ^= 1;
        let damaged = Message { is_compressed: true, content: content.into() };
        let decode = |accepts_gzip, message| Decoder::new(Layout::QUICK, accepts_gzip).decode(message);
        assert!(matches!(decode(true, damaged), Err(DecodeError::Gzip(_))));
        assert!(matches!(decode(false, message), Err(DecodeError::UnexpectedCompression)));
    }
}
