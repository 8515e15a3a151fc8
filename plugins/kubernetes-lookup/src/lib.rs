//! `kubernetes`: lists the endpoints of a Kubernetes service, from its `EndpointSlices`.
//!
//! Endpoints that are not ready are members too: they must find each other to become ready.

use muster_sdk::member_lookup::*;
use serde_json::Value;
use std::collections::BTreeSet;

/// Member lookup that polls the Kubernetes API server.
pub struct Kubernetes;

/// Address and port of a member.
type Endpoint = (String, Option<u16>);

impl MemberLookup for Kubernetes {
    fn describe() -> Descriptor {
        Descriptor::new(
            "kubernetes",
            env!("CARGO_PKG_VERSION"),
            "lists the endpoints of a Kubernetes service",
        )
        .setting(
            Setting::text("url", "URL of the API server; in a pod, https://kubernetes.default.svc")
                .required(),
        )
        .setting(Setting::text("namespace", "namespace of the service").required())
        .setting(Setting::text("service", "name of the service").required())
        .setting(Setting::text("port-name", "name of the service's HTTP port; defaults to this node's port"))
        .setting(Setting::choice(
            "address-type",
            &["IPv4", "IPv6"],
            "defaults to that of this node's address",
        ))
        .setting(Setting::secret("token", "bearer token of a service account"))
        .setting(Setting::secret("tls-ca", "CA certificates of the API server"))
        .setting(Setting::secret("tls-certificate", "client certificate, instead of a token"))
        .setting(Setting::secret("tls-key", "its private key, unless tls-certificate includes it"))
        .setting(
            Setting::integer("interval", 1_000, 3_600_000, "polling interval in milliseconds")
                .default("5000"),
        )
        .setting(Setting::integer("timeout", 100, 9_000, "request timeout in milliseconds").default("3000"))
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let is_name = |key: &&str| {
            let name = settings.text(key);
            !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        let names = ["namespace", "service"].into_iter().filter(|key| !is_name(key));
        let names =
            names.map(|key| Problem::new(key, "must have only lower-case letters, digits and hyphens"));
        base_path(settings).err().into_iter().chain(names).collect()
    }

    fn find(
        node: &ThisNode,
        settings: &Settings,
        cookie: Option<&[u8]>,
        sources: &impl Sources,
    ) -> Result<Answer, Fault> {
        let interval = settings.millis("interval")?.unwrap_or(Duration::from_secs(5));
        let own_type = if node.address.contains(':') { "IPv6" } else { "IPv4" };
        let address_type = settings.get("address-type").unwrap_or(own_type);
        let list = list_slices(settings, sources)?;
        let all = list["items"]
            .as_array()
            .ok_or_else(|| Fault::internal("the response is not a list of EndpointSlices"))?;
        // A dual-stack service lists every pod in a slice of each address type.
        let slices: Vec<&Value> = all.iter().filter(|slice| slice["addressType"] == address_type).collect();
        if slices.is_empty() {
            let namespace = settings.text("namespace");
            let service = settings.text("service");
            return Err(Fault::internal(format!(
                "no {address_type} EndpointSlice of the service {namespace}/{service}; check \
                 `kubectl -n {namespace} get endpointslices`"
            )));
        }
        // A pod may be in two slices while they are rebalanced.
        let mut members = BTreeSet::new();
        for slice in slices {
            members.extend(endpoints(slice, settings.text("port-name"))?);
        }
        let stamp = muster_sdk::nacos::stamp(format!("{members:?}").as_bytes());
        if cookie == Some(stamp.as_bytes()) {
            return Ok(Answer::same(interval));
        }
        let members = members.into_iter().map(|(address, port)| Member::new(address, port));
        Ok(Answer::members(members.collect(), stamp, interval))
    }
}

/// Requests the slices of the service.
fn list_slices(settings: &Settings, sources: &impl Sources) -> Result<Value, Fault> {
    let namespace = settings.text("namespace");
    let service = settings.text("service");
    let path = format!(
        "{}/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices\
         ?labelSelector=kubernetes.io%2Fservice-name%3D{service}",
        base_path(settings)?
    );
    let timeout = settings.millis("timeout")?.unwrap_or(Duration::from_secs(3));
    let mut request = Request::get(path).header("accept", "application/json").timeout(timeout);
    // The token is sealed: this is a placeholder, which the host replaces with the current value.
    if let Some(token) = settings.get("token").filter(|token| !token.is_empty()) {
        request = request.header("authorization", &format!("Bearer {token}"));
    }
    let tls = Tls::new().authorities("tls-ca").identity("tls-certificate", "tls-key");
    let fault = |reason: &str| Fault::internal(format!("API server: {reason}"));
    let response = sources.fetch_tls("url", &tls, &request)?.map_err(|error| fault(&error.reason()))?;
    match response.status {
        200 if response.cut => Err(fault("the list is too long")),
        200 => serde_json::from_slice(&response.body).map_err(|_| fault("the response is not JSON")),
        401 => Err(fault("status 401; the token is missing, invalid or expired")),
        403 => Err(fault(&format!(
            "status 403; allow the account to list endpointslices in the namespace {namespace}"
        ))),
        status => Err(fault(&format!("status {status}"))),
    }
}

/// Returns the endpoints of one slice. An empty slice has `null` instead of its lists.
fn endpoints(slice: &Value, port_name: &str) -> Result<Vec<Endpoint>, Fault> {
    let items = |key: &str| slice[key].as_array().into_iter().flatten();
    let port = items("ports").find(|port| !port_name.is_empty() && port["name"] == port_name);
    let port = port.and_then(|port| u16::try_from(port["port"].as_u64()?).ok());
    // All addresses of an endpoint lead to the same pod.
    let addresses = items("endpoints").filter_map(|endpoint| endpoint["addresses"][0].as_str());
    let found: Vec<Endpoint> = addresses.map(|address| (address.to_owned(), port)).collect();
    if port.is_none() && !port_name.is_empty() && !found.is_empty() {
        return Err(Fault::internal(format!("port-name: the service has no port named {port_name:?}")));
    }
    Ok(found)
}

/// Returns the path of the API server's URL, which is not empty behind some proxies.
fn base_path(settings: &Settings) -> Result<&str, Problem> {
    let rest = settings.text("url").strip_prefix("https://").unwrap_or_default();
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    if host.is_empty() || rest.contains(|c: char| !c.is_ascii_graphic() || c == '?' || c == '#') {
        return Err(Problem::new("url", "must be https://host[:port]"));
    }
    Ok(path.trim_end_matches('/'))
}

muster_sdk::export_member_lookup!(Kubernetes);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::FakeSources;
    use serde_json::json;

    fn settings(extra: &[(&str, &str)]) -> Settings {
        let required =
            [("url", "https://127.0.0.1:6443/proxy/"), ("namespace", "infra"), ("service", "muster")];
        Settings::with_defaults(&Kubernetes::describe(), &[extra, &required].concat())
    }

    fn find(extra: &[(&str, &str)], cookie: Option<&[u8]>, sources: &FakeSources) -> Result<Answer, Fault> {
        let node = ThisNode { address: "127.0.0.1".to_owned(), port: 8848, standalone: false };
        Kubernetes::find(&node, &settings(extra), cookie, sources)
    }

    fn slices() -> String {
        let slice = |address_type: &str, addresses: &[&str]| {
            let endpoint = |address| json!({"addresses": [address], "conditions": {"ready": false}});
            let endpoints: Vec<Value> = addresses.iter().map(endpoint).collect();
            json!({"addressType": address_type, "endpoints": endpoints, "ports": [{"name": "http", "port": 80}]})
        };
        let empty = json!({"addressType": "IPv4", "endpoints": null, "ports": null});
        let items = [
            slice("IPv4", &["127.0.0.2", "127.0.0.1"]),
            slice("IPv4", &["127.0.0.2"]),
            slice("IPv6", &["::1"]),
            empty,
        ];
        json!({"items": items}).to_string()
    }

    #[test]
    fn lists_each_endpoint_of_the_address_type_once() {
        let sources = (0..3).fold(FakeSources::new(), |sources, _| sources.responds(200, &slices()));
        let Ok(Answer::Changed(first)) = find(&[("token", "t")], None, &sources) else { panic!("no list") };
        assert_eq!(first.members, [Member::new("127.0.0.1", None), Member::new("127.0.0.2", None)]);
        assert_eq!(find(&[], Some(&first.cookie), &sources), Ok(Answer::Unchanged(5000)));
        let ipv6 = find(&[("address-type", "IPv6"), ("port-name", "http")], None, &sources);
        assert!(
            matches!(ipv6, Ok(Answer::Changed(found)) if found.members == [Member::new("::1", Some(80))])
        );
        let request = &sources.requests()[0].1;
        assert!(request.path.starts_with("/proxy/apis/discovery.k8s.io/v1/namespaces/infra/endpointslices?"));
        assert!(request.headers.contains(&("authorization".into(), "Bearer t".into())));
    }

    #[test]
    fn faults_name_their_cause() {
        for (status, body, cause) in [
            (401, "", "token"),
            (403, "", "list endpointslices in the namespace infra"),
            (200, "<html>", "not JSON"),
            (200, "{}", "not a list"),
            (200, r#"{"items":[]}"#, "no IPv4 EndpointSlice of the service infra/muster"),
            (200, &slices(), "no port named \"grpc\""),
        ] {
            let found = find(&[("port-name", "grpc")], None, &FakeSources::new().responds(status, body));
            assert!(matches!(&found, Err(Fault::Internal(text)) if text.contains(cause)), "{found:?}");
        }
    }

    #[test]
    fn names_and_url_are_validated() {
        assert_eq!(Kubernetes::validate(&settings(&[])), []);
        for bad in
            [("url", "http://127.0.0.1"), ("url", "https://"), ("namespace", "../x"), ("service", "a&b")]
        {
            assert_eq!(Kubernetes::validate(&settings(&[bad]))[0].key, bad.0);
        }
    }
}
