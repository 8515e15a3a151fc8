//! Fuzzes every unary request type: a mutated request gets a documented response, and the node keeps running.

use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_fuzz::node::FuzzNode;
use muster_fuzz::payload::{decode, encode};
use serde::de::IgnoredAny;
use serde_json::Value;

/// Error codes that an `ErrorResponse` may carry. Source: Nacos `NacosException`, `ResponseCode`.
const ERROR_CODES: [i64; 9] = [300, 301, 302, 400, 403, 500, 502, 503, -401];

/// Fuzzes requests of type `kind`, seeded with `literals`. `response` is the expected response type.
fn fuzz_request(kind: &str, response: &str, literals: &[&str]) {
    fuzz_request_with_result(kind, response, literals, 200);
}

/// Like [`fuzz_request`], for seeds whose result code is `result`.
fn fuzz_request_with_result(kind: &str, response: &str, literals: &[&str], result: i64) {
    let node = FuzzNode::start().expect("a node starts");
    for literal in literals {
        let (response_type, json) =
            send_and_validate(&node, kind, literal.as_bytes(), response).expect("a payload");
        assert_eq!(
            (response_type.as_str(), &json["resultCode"]),
            (response, &Value::from(result)),
            "{literal}: {json}"
        );
    }
    for_each_input::<(u8, bool, Vec<Mutation>)>(|(which, mutate_payload, edits)| {
        let literal = literals[usize::from(*which) % literals.len()].as_bytes();
        if *mutate_payload {
            let message = apply(&encode(kind.as_bytes(), literal), edits);
            // The mutation may have changed or removed the type.
            if let Some(response) = node.unary(&message) {
                assert_well_formed(&response);
            }
            return;
        }
        let body = apply(literal, edits);
        let (response_type, json) = send_and_validate(&node, kind, &body, response).expect("a payload");
        // Check only the syntax: fields that the server ignores may hold any value.
        let valid = serde_json::from_slice::<IgnoredAny>(&body);
        if valid.is_err() {
            assert_eq!(
                (response_type.as_str(), &json["errorCode"]),
                ("ErrorResponse", &Value::from(502)),
                "N213"
            );
        }
    });
}

/// Sends a request and asserts that it gets its own response type, or an error with a documented code.
fn send_and_validate(node: &FuzzNode, kind: &str, body: &[u8], response: &str) -> Option<(String, Value)> {
    let (response_type, json) = assert_well_formed(&node.unary(&encode(kind.as_bytes(), body))?);
    assert!(
        response_type == response || response_type == "ErrorResponse",
        "{kind} got the response {response_type}"
    );
    Some((response_type, json))
}

/// Asserts the invariants of every response. Source: section 1.3 of the wire description, N227.
fn assert_well_formed(response: &[u8]) -> (String, Value) {
    let (kind, body) = decode(response).expect("a response is a payload with a type and a body");
    let json: Value = serde_json::from_slice(&body).expect("a response is JSON");
    let code = json["resultCode"].as_i64().expect("resultCode is a number");
    let error = json["errorCode"].as_i64().expect("errorCode is a number");
    assert_eq!(json["success"], Value::from(code == 200), "{json}");
    assert!(no_nulls(&json), "a null in {json}");
    assert!(kind.ends_with("Response"), "{kind}");
    if kind == "ErrorResponse" {
        assert!(code != 200 && ERROR_CODES.contains(&error), "{json}");
    }
    (kind, json)
}

fn no_nulls(json: &Value) -> bool {
    match json {
        Value::Null => false,
        Value::Array(all) => all.iter().all(no_nulls),
        Value::Object(all) => all.values().all(no_nulls),
        _ => true,
    }
}

const REGISTER: &str = r#"{"headers":{},"namespace":"public","serviceName":"orders","groupName":"DEFAULT_GROUP","type":"registerInstance","instance":{"ip":"10.0.0.5","port":8080,"weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"clusterName":"DEFAULT","serviceName":"DEFAULT_GROUP@@orders","metadata":{},"instanceHeartBeatInterval":5000,"instanceHeartBeatTimeOut":15000,"ipDeleteTimeout":30000,"instanceIdGenerator":"simple"},"module":"naming"}"#;

#[test]
fn n235_n237_instance_request() {
    let deregister = REGISTER.replace("registerInstance", "deregisterInstance");
    fuzz_request("InstanceRequest", "InstanceResponse", &[REGISTER, &deregister]);
}

#[test]
fn n246_n247_persistent_instance_request() {
    let register = REGISTER.replace(r#""ephemeral":true"#, r#""ephemeral":false"#).replace("orders", "stock");
    let deregister = register.replace("registerInstance", "deregisterInstance");
    fuzz_request("PersistentInstanceRequest", "InstanceResponse", &[&register, &deregister]);
}

#[test]
fn n242_n245_batch_instance_request() {
    let three = r#"{"headers":{},"namespace":"public","serviceName":"orders","groupName":"DEFAULT_GROUP","type":"batchRegisterInstance","instances":[{"ip":"10.0.0.5","port":8080},{"ip":"10.0.0.6","port":8081,"metadata":{"zone":"a"}},{"ip":"10.0.0.7","port":1,"weight":0.5,"clusterName":"c2"}],"module":"naming"}"#;
    let none = r#"{"headers":{},"namespace":"public","serviceName":"orders","groupName":"DEFAULT_GROUP","type":"batchRegisterInstance","instances":[],"module":"naming"}"#;
    fuzz_request("BatchInstanceRequest", "BatchInstanceResponse", &[three, none]);
}

#[test]
fn n248_n251_subscribe_service_request() {
    let subscribe = r#"{"headers":{},"namespace":"public","serviceName":"orders","groupName":"DEFAULT_GROUP","subscribe":true,"clusters":"","module":"naming"}"#;
    let unsubscribe = subscribe.replace("true", "false");
    fuzz_request("SubscribeServiceRequest", "SubscribeServiceResponse", &[subscribe, &unsubscribe]);
}

#[test]
fn n255_n256_service_query_request() {
    let query = r#"{"headers":{},"namespace":"public","serviceName":"orders","groupName":"DEFAULT_GROUP","cluster":"a,b","healthyOnly":true,"udpPort":0,"module":"naming"}"#;
    fuzz_request("ServiceQueryRequest", "QueryServiceResponse", &[query]);
}

#[test]
fn n257_n258_service_list_request() {
    let list = r#"{"headers":{},"namespace":"public","pageNo":1,"pageSize":10,"selector":"","groupName":"DEFAULT_GROUP","serviceName":"","module":"naming"}"#;
    fuzz_request("ServiceListRequest", "ServiceListResponse", &[list]);
}

#[test]
fn n269_n279_naming_fuzzy_watch_request() {
    let watch = r#"{"headers":{},"namespace":"public","groupKeyPattern":"public>>DEFAULT_GROUP>>*","receivedGroupKeys":[],"watchType":"WATCH","initializing":true,"module":"naming"}"#;
    let known = r#"{"headers":{},"namespace":"public","groupKeyPattern":"public>>DEFAULT_GROUP>>order*","receivedGroupKeys":["public@@DEFAULT_GROUP@@orders"],"watchType":"WATCH","initializing":false,"module":"naming"}"#;
    let cancel = watch.replace(r#""WATCH""#, r#""CANCEL_WATCH""#);
    fuzz_request("NamingFuzzyWatchRequest", "NamingFuzzyWatchResponse", &[watch, known, &cancel]);
}

#[test]
fn c075_config_query_request() {
    let query = r#"{"headers":{},"requestId":"7","dataId":"app.yaml","group":"DEFAULT_GROUP","tenant":"","module":"config","notify":false}"#;
    fuzz_request_with_result("ConfigQueryRequest", "ConfigQueryResponse", &[query], 500);
}

#[test]
fn c078_c081_config_publish_and_remove_request() {
    let publish = r#"{"headers":{},"dataId":"app.yaml","group":"DEFAULT_GROUP","tenant":"dev","content":"a: 2","casMd5":"","additionMap":{"appName":"","type":"yaml","tag":"","betaIps":"","encryptedDataKey":""},"module":"config"}"#;
    fuzz_request("ConfigPublishRequest", "ConfigPublishResponse", &[publish]);
    let remove = r#"{"headers":{},"dataId":"app.yaml","group":"DEFAULT_GROUP","tenant":"dev","tag":"","module":"config"}"#;
    fuzz_request("ConfigRemoveRequest", "ConfigRemoveResponse", &[remove]);
}

#[test]
fn c082_config_batch_listen_request() {
    let listen = r#"{"headers":{},"listen":true,"configListenContexts":[{"group":"DEFAULT_GROUP","md5":"","dataId":"app.yaml","tenant":""}],"module":"config"}"#;
    let unlisten = listen.replace("true", "false");
    fuzz_request("ConfigBatchListenRequest", "ConfigChangeBatchListenResponse", &[listen, &unlisten]);
}

#[test]
fn n206_n220_checks() {
    let node = FuzzNode::start().unwrap();
    let literal = r#"{"headers":{},"module":"internal"}"#;
    for_each_input::<(bool, Vec<Mutation>)>(|(server, edits)| {
        let (kind, response) = match server {
            true => ("ServerCheckRequest", "ServerCheckResponse"),
            false => ("HealthCheckRequest", "HealthCheckResponse"),
        };
        send_and_validate(&node, kind, &apply(literal.as_bytes(), edits), response).expect("a payload");
    });
}

#[test]
fn n210_n211_n212_any_type() {
    let node = FuzzNode::start().unwrap();
    for_each_input::<Vec<Mutation>>(|edits| {
        let kind = apply(b"DistroDataRequest", edits);
        if let Some(response) = node.unary(&encode(&kind, b"{}")) {
            assert_well_formed(&response);
        } else {
            assert!(std::str::from_utf8(&kind).is_err(), "a payload with a UTF-8 type must decode");
        }
    });
}
