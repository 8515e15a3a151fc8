//! Parameter parsing: body types, charsets and malformed input.

use crate::common::{host, listed_hosts, node, register};
use muster_tests::{Reply, Request, addr, encode, name};
use serde_json::json;

const V1: &str = "/nacos/v1/ns/instance";
const FORM: &str = "application/x-www-form-urlencoded";

/// Builds a `multipart/form-data` request as curl and Postman do.
fn multipart(method: &str, path: &str, fields: &[(&str, &str)]) -> Request {
    let mut body = String::new();
    for (name, value) in fields {
        body.push_str(&format!(
            "--b-1\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n"
        ));
    }
    body.push_str("--b-1--\r\n");
    Request::new(method, path).body("multipart/form-data; boundary=b-1", body)
}

#[test]
fn n056_fields_of_multipart_forms_are_parameters_of_every_method() {
    for path in [V1, "/nacos/v2/ns/instance", "/nacos/v3/client/ns/instance", "/nacos/v3/admin/ns/instance"] {
        let (s, ip) = (name("orders"), addr());
        let fields =
            [("serviceName", &*s), ("ip", &*ip), ("port", "8080"), ("metadata", "owner=\u{5f20}\u{4e09}")];
        let reply = node().send(&multipart("POST", path, &fields));
        assert_eq!(reply.status, 200, "{path}: {}", reply.body);
        assert_eq!(host(node(), &s)["metadata"], json!({"owner": "\u{5f20}\u{4e09}"}));
        let reply = node().send(&multipart("DELETE", path, &fields[..3]));
        assert_eq!(reply.status, 200, "{path}: {}", reply.body);
        assert!(listed_hosts(node(), &s).is_empty(), "{path}");
    }
    let file = "--b-1\r\nContent-Disposition: form-data; name=\"metadata\"; filename=\"m.json\"\r\n\r\n{}\r\n--b-1--\r\n";
    let file = Request::new("POST", V1).body("multipart/form-data; boundary=b-1", file);
    node().send(&file).has(400, "Param 'metadata' is sent as a file");
    let truncated = Request::new("POST", V1).body("multipart/form-data; boundary=b-1", "--b-1\r\n");
    node().send(&truncated).has(400, "the multipart/form-data body is malformed");
}

#[test]
fn a_charset_matters_only_beyond_ascii() {
    let (s, ip) = (name("orders"), addr());
    for charset in ["GBK", "gbk", "utf-8", "no-such-charset"] {
        register(node(), &s, &ip, &format!("&encoding={charset}"));
        let form = format!("serviceName={s}&ip={ip}&port=8080");
        let kind = format!("Application/X-WWW-Form-Urlencoded; Charset=\"{charset}\"");
        node().send(&Request::new("POST", V1).body(&kind, form)).ok();
    }
    let owner = encode("owner=\u{5f20}");
    let text = "Param 'metadata' has non-ASCII characters, but its declared charset is 'GBK'";
    let query = format!("serviceName={s}&ip={ip}&port=8080&metadata={owner}");
    node().post(format!("{V1}?{query}&encoding=GBK")).has(400, text);
    node().send(&Request::new("POST", V1).body(&format!("{FORM};charset=GBK"), query.clone())).has(400, text);
    node().post(format!("{V1}?{query}&encoding=UTF-8")).ok();
    assert_eq!(host(node(), &s)["metadata"], json!({"owner": "\u{5f20}"}));
}

#[test]
fn invalid_utf8_error_names_the_parameter() {
    let (s, ip) = (name("orders"), addr());
    let text = "Param 'metadata' is not UTF-8 text";
    let start = format!("serviceName={s}&ip={ip}&port=8080&metadata=owner=");
    let raw = [start.as_bytes(), b"\xD5\xC5\xC8\xFD"].concat();
    let assert_rejected = |reply: Reply| {
        reply.has(400, text);
    };
    assert_rejected(node().send(&Request::new("POST", V1).body(FORM, raw)));
    assert_rejected(node().send(&Request::new("POST", V1).form(format!("{start}%D5%C5"))));
    assert_rejected(node().post(format!("{V1}?{start}%D5%C5")));
    assert_rejected(node().post(format!("/nacos/v3/admin/ns/instance?{start}%D5%C5")));
    let field =
        b"--b-1\r\nContent-Disposition: form-data; name=\"metadata\"\r\n\r\n\xD5\xC5\r\n--b-1--".to_vec();
    assert_rejected(node().send(&Request::new("POST", V1).body("multipart/form-data; boundary=b-1", field)));
    assert!(listed_hosts(node(), &s).is_empty());
}

#[test]
fn a_byte_order_mark_and_a_line_end_are_no_part_of_a_form() {
    let (s, ip) = (name("orders"), addr());
    let form = format!("\u{feff}serviceName={s}&ip={ip}&port=8080&metadata=owner=\u{5f20}\r\n");
    node().send(&Request::new("POST", V1).body(FORM, form.into_bytes())).ok();
    assert_eq!(host(node(), &s)["metadata"], json!({"owner": "\u{5f20}"}));
}

#[test]
fn missing_parameter_error_mentions_a_non_form_body() {
    let request = |path| node().send(&Request::new("POST", path).json(&json!({"serviceName": "orders"})));
    let text = "the body is 'application/json', which is not searched for parameters";
    request(V1).has(400, "Param 'serviceName' is required.").has(400, text);
    let data = request("/nacos/v2/ns/instance").failure(400, 10000, "parameter missing");
    assert!(data.as_str().is_some_and(|data| data.contains(text)), "{data}");
}

#[test]
fn actuator_health_endpoints_report_up() {
    for suffix in ["", "/liveness", "/readiness"] {
        assert_eq!(
            node().get(format!("/nacos/actuator/health{suffix}")).json(),
            json!({"status": "UP"}),
            "{suffix}"
        );
    }
}
