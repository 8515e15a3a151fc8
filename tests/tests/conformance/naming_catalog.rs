//! Service and client lists: visibility by permission, and streaming of long lists.

use crate::common::{LONG_LIVED, register, service_body, sorted_strings};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::{Config, Grpc, Node, encode};
use serde_json::Value;

#[test]
fn callers_see_only_the_clients_of_services_they_may_read() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let rita = admin.create_user("rita", &[("team-a:*:*", "r")]);
    let configs_only = admin.create_user("conny", &[("team-a:*:config/*", "rw")]);
    for (namespace, ip) in [("team-a", "127.0.0.1"), ("team-b", "127.0.0.2")] {
        admin
            .send(
                "POST",
                &format!(
                    "/nacos/v1/ns/instance?namespaceId={namespace}&serviceName=s&ip={ip}&port=1{LONG_LIVED}"
                ),
            )
            .ok();
    }
    for base in ["/nacos/v2/ns/client", "/nacos/v3/admin/ns/client"] {
        let clients = |caller: &UserSession<'_>| sorted_strings(&caller.data(&format!("{base}/list")));
        assert_eq!(clients(&admin), ["127.0.0.1:1#true", "127.0.0.2:1#true"]);
        assert_eq!(clients(&rita), ["127.0.0.1:1#true"]);
        assert_eq!(configs_only.send("GET", &format!("{base}/list")).status, 403);
        for route in ["", "/publish/list", "/subscribe/list"] {
            let status = |ip| rita.send("GET", &format!("{base}{route}?clientId={ip}:1%23true")).status;
            assert_eq!(["127.0.0.1", "127.0.0.2", "127.0.0.3"].map(status), [200, 404, 404], "{route}");
        }
    }
}

#[test]
fn headers_of_a_health_check_are_hidden_from_readers() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let rita = admin.create_user("rita", &[(":*:*", "r")]);
    admin
        .send(
            "POST",
            &format!("/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port={}{LONG_LIVED}", node.port()),
        )
        .ok();
    let set_headers = |headers: &str| {
        let checker = encode(&format!(r#"{{"type":"HTTP","path":"/up","headers":"{headers}"}}"#));
        let query = "serviceName=s&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
        admin.send("PUT", &format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
    };
    set_headers("Authorization:Bearer sesame");
    set_headers("******");
    for route in [
        "v1/ns/service",
        "v1/ns/catalog/service",
        "v1/ns/catalog/services",
        "v2/ns/service",
        "v3/admin/ns/service",
        "v3/admin/ns/service/list",
    ] {
        let target = format!("/nacos/{route}?serviceName=s&withInstances=true");
        admin.send("GET", &target).has(200, r#""headers":"Authorization:Bearer sesame""#);
        let read = rita.send("GET", &target);
        assert!(!read.has(200, r#""headers":"******""#).body.contains("sesame"), "{route}");
    }
}

#[test]
fn a_long_catalog_is_streamed_and_a_page_is_not() {
    let node = Node::start();
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let instance = |port| format!(r#"{{"ip":"127.0.0.1","port":{port},"clusterName":"C{}"}}"#, port % 3);
    let instances = (0..2_100).map(instance).collect::<Vec<_>>().join(",");
    let body =
        service_body("large", &format!(r#","type":"batchRegisterInstance","instances":[{instances}]"#));
    client.call("BatchInstanceRequest", &body).ok("BatchInstanceResponse");
    register(&node, "small", "127.0.0.1", LONG_LIVED);

    let check = |services: &Value| {
        for remainder in 0..3 {
            let hosts = services[0]["clusterMap"][format!("C{remainder}")]["hosts"].as_array().unwrap();
            assert!(
                hosts.iter().map(|host| host["port"].as_u64().unwrap()).eq((remainder..2_100).step_by(3))
            );
        }
        assert_eq!(services[1]["serviceName"], "small");
    };
    let v1 = node.get("/nacos/v1/ns/catalog/services?withInstances=true");
    let v3 = node.get("/nacos/v3/admin/ns/service/list?withInstances=true");
    check(&v1.json());
    check(&v3.data()["pageItems"]);
    assert_eq!([v1.header("transfer-encoding"), v3.header("transfer-encoding")], [Some("chunked"); 2]);
    let page = node.get("/nacos/v1/ns/catalog/services?withInstances=true&pageNo=2&pageSize=1");
    assert!(page.header("content-length").is_some() && page.json()[0]["serviceName"] == "small");
}
