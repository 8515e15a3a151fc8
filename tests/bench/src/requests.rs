//! HTTP requests as the Java SDK 1.x sends them.

use bytes::Bytes;

const INSTANCE: &str = "/nacos/v1/ns/instance";
const CONFIGS: &str = "/nacos/v1/cs/configs";

/// Typical instance metadata.
pub(crate) const METADATA: &str = r#"{"version":"1.4.2","zone":"az-1"}"#;

/// Returns metadata that keeps an instance healthy for an hour without heartbeats.
pub(crate) fn lasting_metadata(version: &str) -> String {
    let timeouts = r#""preserved.heart.beat.timeout":"3600000","preserved.ip.delete.timeout":"7200000""#;
    format!(r#"{{"version":"{version}","zone":"az-1",{timeouts}}}"#)
}

/// Returns a distinct address for each index. All are loopback addresses, because a node may connect to them.
pub(crate) fn address(index: usize) -> String {
    let [.., b, c, d] = (index + 1).to_be_bytes();
    format!("127.{b}.{c}.{d}")
}

pub(crate) fn encode(value: &str) -> String {
    form_urlencoded::byte_serialize(value.as_bytes()).collect()
}

/// Encodes a request without a body.
pub(crate) fn request(method: &str, path: &str) -> Bytes {
    with_body(method, path, "application/x-www-form-urlencoded", &[])
}

pub(crate) fn with_body(method: &str, path: &str, content_type: &str, body: &[u8]) -> Bytes {
    let mut head = format!(
        "{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nUser-Agent: Nacos-Java-Client:v1.4.7\r\n\
         Connection: keep-alive\r\n"
    );
    if method != "GET" {
        head += &format!("Content-Type: {content_type}\r\nContent-Length: {}\r\n", body.len());
    }
    [head.as_bytes(), b"\r\n", body].concat().into()
}

fn service_query(service: &str) -> String {
    format!("namespaceId=public&serviceName=DEFAULT_GROUP%40%40{service}")
}

/// Registers an ephemeral instance.
pub(crate) fn register(service: &str, index: usize, weight: usize, metadata: &str) -> Bytes {
    let (service, ip, metadata) = (service_query(service), address(index), encode(metadata));
    let query = format!(
        "app=unknown&{service}&groupName=DEFAULT_GROUP&clusterName=DEFAULT&ip={ip}&port=8080&weight={weight}.0\
         &enable=true&healthy=true&ephemeral=true&metadata={metadata}"
    );
    request("POST", &format!("{INSTANCE}?{query}"))
}

/// Deregisters an ephemeral instance.
pub(crate) fn deregister(service: &str, index: usize) -> Bytes {
    let (service, ip) = (service_query(service), address(index));
    request("DELETE", &format!("{INSTANCE}?{service}&clusterName=DEFAULT&ip={ip}&port=8080&ephemeral=true"))
}

/// Sends a light heartbeat, which does not repeat the instance.
pub(crate) fn heartbeat(service: &str, index: usize) -> Bytes {
    let (service, ip) = (service_query(service), address(index));
    request("PUT", &format!("{INSTANCE}/beat?{service}&clusterName=DEFAULT&ip={ip}&port=8080"))
}

/// Lists the instances of the default cluster.
pub(crate) fn list(service: &str) -> Bytes {
    let service = service_query(service);
    request(
        "GET",
        &format!("{INSTANCE}/list?{service}&clusters=DEFAULT&udpPort=0&clientIP=127.0.0.1&healthyOnly=false"),
    )
}

/// Counts the instances in a list response or a push.
pub(crate) fn count_instances(list: &[u8]) -> usize {
    memchr::memmem::find_iter(list, br#""instanceId""#).count()
}

pub(crate) fn publish(data_id: &str, content: &str) -> Bytes {
    let form = format!("dataId={data_id}&group=G&content={}", encode(content));
    with_body("POST", CONFIGS, "application/x-www-form-urlencoded", form.as_bytes())
}

pub(crate) fn read_config(data_id: &str) -> Bytes {
    request("GET", &format!("{CONFIGS}?dataId={data_id}&group=G"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_distinct() {
        let all: std::collections::BTreeSet<_> = (0..70_000).map(address).collect();
        assert_eq!(all.len(), 70_000);
        assert_eq!([address(0), address(65_792)], ["127.0.0.1", "127.1.1.1"]);
    }
}
