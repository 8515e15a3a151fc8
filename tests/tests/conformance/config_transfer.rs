//! Export, import and cloning of configurations.

use crate::common::node;
use muster_tests::requests::publish_with;
use muster_tests::{Reply, Request, name};
use serde_json::{Value, json};

const V1: &str = "/nacos/v1/cs/configs";
const V3: &str = "/nacos/v3/admin/cs/config";

fn create_namespace(id: &str) {
    let form = format!("customNamespaceId={id}&namespaceName=Team");
    node().http().send(&Request::new("POST", "/nacos/v1/console/namespaces").form(form)).is(200, "true");
}

fn upload(path: &str, archive: &[u8]) -> Reply {
    let head = b"--x-1\r\nContent-Disposition: form-data; name=\"file\"; filename=\"c.zip\"\r\n\r\n";
    let body = [head, archive, b"\r\n--x-1--\r\n"].concat();
    node().http().send(&Request::new("POST", path).body("multipart/form-data; boundary=x-1", body))
}

fn report(reply: &Reply) -> Value {
    let response = reply.json();
    assert_eq!((reply.status, &response["code"]), (200, &json!(200)), "{response}");
    response["data"].clone()
}

fn get_content(namespace: &str, id: &str) -> Reply {
    node().get(format!("{V1}?dataId={id}&group=G&tenant={namespace}"))
}

#[test]
fn c050_c051_c052_an_archive_restores_what_was_exported() {
    let (from, to) = (name("from"), name("to"));
    create_namespace(&to);
    publish_with(
        node(),
        "a.yaml",
        "a: 1\r\n",
        &format!("&tenant={from}&config_tags=x,y&desc=one&appName=shop"),
    );
    publish_with(node(), "b", "{\"b\": \"\u{5f20}\"}", &format!("&tenant={from}&type=json"));
    for kind in ["export", "exportV2"] {
        let archive = node().get(format!("{V1}?{kind}=true&tenant={from}&group=&dataId=&appName=&ids="));
        assert_eq!(archive.status, 200);
        assert_eq!(archive.header("content-type"), Some("application/octet-stream;charset=UTF-8"));
        let name = archive.header("content-disposition").expect("a name");
        assert!(
            name.starts_with("attachment;filename=nacos_config_export_20") && name.ends_with(".zip"),
            "{name}"
        );

        let import =
            |policy: &str| upload(&format!("{V1}?import=true&namespace={to}&policy={policy}"), &archive.file);
        assert_eq!(report(&import("OVERWRITE")), json!({"succCount": 2, "skipCount": 0}));
        get_content(&to, "a.yaml").is(200, "a: 1\r\n");
        let found = node().get(format!("{V3}?dataId=b&groupName=G&namespaceId={to}")).data();
        if kind == "exportV2" {
            assert_eq!(found["type"], "json", "only v2 archives record the type");
        }
        let skipped = report(&import("SKIP"));
        assert_eq!((&skipped["succCount"], &skipped["skipCount"]), (&json!(0), &json!(2)));
        let aborted = report(&import("ABORT"));
        assert_eq!(aborted["failData"], json!([{"dataId": "a.yaml", "group": "G"}]));
        assert_eq!(aborted["skipData"], json!([{"dataId": "b", "group": "G"}]));
        let unknown_namespace =
            upload(&format!("{V1}?import=true&namespace=nowhere&policy=SKIP"), &archive.file).json();
        assert_eq!(
            (&unknown_namespace["code"], &unknown_namespace["data"]),
            (&json!(100_001), &json!({"succCount": 0}))
        );
        let dry = upload(&format!("{V3}/import?namespaceId={to}&dryRun=true"), &archive.file).data();
        assert_eq!(dry["failData"][0]["dataId"], "a.yaml");
    }
    let nothing = upload(&format!("{V1}?import=true&namespace=&policy=SKIP"), b"not a zip").json();
    assert_eq!(nothing["code"], 100_005);
    upload(V1, b"x").has(400, "not as a file");
}

#[test]
fn c053_e019_clone_to_another_name_or_namespace_keeps_tags() {
    let (from, to) = (name("from"), name("to"));
    create_namespace(&to);
    publish_with(node(), "a", "x", &format!("&tenant={from}&config_tags=t&type=toml"));
    let id = node().get(format!("{V1}?show=all&dataId=a&group=G&tenant={from}")).json()["id"].clone();
    let clone = |path: String, body: Value| node().http().send(&Request::new("POST", path).json(&body));
    let v1 = clone(
        format!("{V1}?clone=true&tenant={to}&policy=ABORT"),
        json!([{"cfgId": id, "dataId": "b", "group": "G"}]),
    );
    assert_eq!(v1.json()["message"], "Clone Completed Successfully");
    assert_eq!(report(&v1), json!({"succCount": 1, "skipCount": 0}));
    let found = node().get(format!("{V3}?dataId=b&groupName=G&namespaceId={to}")).data();
    assert_eq!([&found["content"], &found["type"], &found["configTags"]], ["x", "toml", "t"]);
    let number: u64 = id.as_str().and_then(|id| id.parse().ok()).expect("a number");
    let v3 =
        clone(format!("{V3}/clone?namespaceId={to}"), json!([{"configId": number, "targetGroupName": "H"}]));
    assert_eq!(v3.data()["succCount"], 1);
    let none = clone(format!("{V1}?clone=true&tenant={to}"), json!([])).json();
    assert_eq!(none["code"], 100_006);
}
