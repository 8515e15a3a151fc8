//! The `Put` and `Range` calls of etcd's v3 API. Field numbers are those of its `rpc.proto` and `kv.proto`.

use super::wire::{Transport, framed};
use bytes::Bytes;
use prost::Message;
use std::net::SocketAddr;

pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";

/// `PutRequest`; without a value, also a `RangeRequest` for one key.
#[derive(Message)]
struct Request {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
}

pub(crate) fn put(key: &str, value: &str) -> Bytes {
    framed(&Request { key: key.into(), value: value.into() })
}

/// Reads the value of `key` on a new connection.
pub(crate) async fn get(address: SocketAddr, key: &str) -> anyhow::Result<Option<Vec<u8>>> {
    let request = framed(&Request { key: key.into(), value: String::new() });
    let response = Transport::connect(address).await?.call(RANGE, &request, |_| ()).await?;
    Ok(RangeResponse::decode(response)?.kvs.pop().map(|entry| entry.value))
}
