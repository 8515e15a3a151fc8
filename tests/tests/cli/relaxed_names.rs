//! The names and the metadata of Nacos 2.2 on the command line, in archives and in an import.

use super::import::{import, import_json};
use super::import_sources::{source, write};
use super::naming::{exits, prints, unchecked};
use muster_tests::nacos::{MockNacos, NACOS_2, PASSWORD};
use muster_tests::{Config, Node};
use serde_json::{Value, json};

const SETTING: &str = "compat.relaxed-names";

fn relaxed() -> Config {
    Config::new().set("compat", "relaxed-names", "true")
}

#[test]
fn chinese_names_survive_the_commands_and_an_archive() {
    let mut node = unchecked(relaxed());
    write(&node, "content", "库存: 1");
    exits(&node, 0, "config set 订单.yaml content -g 商店");
    prints(&node, 0, "config list -g 商店", "订单.yaml");
    exits(&node, 0, "config export all.zip -g 商店");
    // Nacos does not decode the names of entries.
    let file = std::fs::File::open(node.directory().join("all.zip")).expect("an export");
    assert!(zip::ZipArchive::new(file).expect("an archive").by_name("商店/订单.yaml").is_ok());
    exits(&node, 0, "config import all.zip -n dev --create-namespace");
    prints(&node, 0, "config get 订单.yaml -g 商店 -n dev", "库存: 1");
    exits(&node, 0, "instance register 订单 127.0.0.2:1 -g 商店");
    prints(&node, 0, "instance list 订单 -g 商店", "127.0.0.2:1");

    node.stop();
    node.start_again_with(Config::new());
    prints(&node, 1, "config import all.zip --policy overwrite", SETTING);
    prints(&node, 1, "instance register 订单 127.0.0.2:2 -g 商店", SETTING);
    prints(&node, 0, "status", "订单 from 127.0.0.1");
}

/// Lets the mock list one service with one instance.
fn serve(nacos: &MockNacos, name: &str, ephemeral: bool, metadata: &Value) {
    let services =
        json!({"count": 1, "serviceList": [{"name": name, "groupName": "DEFAULT_GROUP", "ipCount": 1}]});
    nacos.respond("/v1/ns/catalog/services?namespaceId=public", 200, &services.to_string());
    let service = json!({
        "service": {"protectThreshold": 0.0, "selector": {"type": "none"}, "metadata": {}},
        "clusters": [{"name": "DEFAULT", "healthChecker": {"type": "TCP"}, "defaultCheckPort": 80}],
    });
    nacos.respond("/v1/ns/catalog/service?namespaceId=public", 200, &service.to_string());
    let instance = json!({
        "ip": "127.0.0.2", "port": 1, "weight": 1, "healthy": true, "enabled": true,
        "ephemeral": ephemeral, "metadata": metadata,
    });
    nacos.respond("/v1/ns/catalog/instances", 200, &json!({"count": 1, "list": [instance]}).to_string());
}

#[test]
fn an_import_names_the_setting_that_admits_an_item() {
    let strict = unchecked(Config::new());
    let (relaxed, unvalidated) =
        (unchecked(relaxed()), unchecked(Config::new().set("naming", "param-check", "false")));
    let assert_needs = |setting: &str, node: &Node, line: &str| {
        let plan = import_json(&strict, 1, line);
        let items = plan["leftOut"].as_array().expect("a list");
        assert!(!items.is_empty() && items.iter().all(|item| item.to_string().contains(setting)), "{plan}");
        assert!(!import(node, 0, line).contains("left out"));
    };
    let large = json!({"k": "v".repeat(1_500)});
    for (name, ephemeral, metadata, setting, node) in [
        ("订单", true, &json!({}), SETTING, &relaxed),
        ("库存", false, &json!({}), SETTING, &relaxed),
        ("large", true, &large, SETTING, &relaxed),
        ("my orders", false, &json!({}), "naming.param-check", &unvalidated),
    ] {
        let nacos = MockNacos::start(NACOS_2);
        serve(&nacos, name, ephemeral, metadata);
        source(node, &nacos, PASSWORD);
        assert_needs(setting, node, &format!("{} --skip-users --apply", source(&strict, &nacos, PASSWORD)));
    }
    prints(&relaxed, 0, "instance list 库存", "127.0.0.2:1");
    unvalidated.get("/nacos/v1/ns/instance/list?serviceName=my+orders").has(200, "127.0.0.2");

    let dump = "INSERT INTO config_info (data_id, group_id, content) VALUES ('订单.yaml', '商店', 'a: 1');";
    [&strict, &relaxed].into_iter().for_each(|node| write(node, "dump.sql", dump));
    assert_needs(SETTING, &relaxed, "dump.sql --apply");
    prints(&relaxed, 0, "config get 订单.yaml -g 商店", "a: 1");
}
