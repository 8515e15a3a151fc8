//! Registration and queries.

use crate::common::{
    SHORT_TIMEOUT, healthy_host, listed, node, pair, register_anchor, secs, service_info, wait_listed,
};
use muster_tests::client::{Client, ScenarioResult, Sdk, Unsupported};
use muster_tests::wait::ensure;
use muster_tests::{addr, eventually, name};
use serde_json::{Value, json};

/// All instance fields reach the node, and another client of the same SDK finds the instance.
pub(crate) fn register(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, group, ip) = (name("orders"), name("GROUP"), addr());
    let mut args = json!({"service": s, "group": group, "ip": ip, "port": 8080, "cluster": "east"});
    args["weight"] = 2.5.into();
    args["metadata"] = json!({"zone": "a b/ü", "version": "1"});
    pair.provider.call_ok("register", args)?;
    pair.consumer.wait_list(
        &json!({"service": s, "group": group}),
        SHORT_TIMEOUT,
        &[healthy_host(&ip, 8080)],
    )?;
    let info = service_info(node(), &format!("serviceName={s}&groupName={group}"));
    let host = &info["hosts"][0];
    for (key, expected) in [("ip", json!(ip)), ("clusterName", "east".into()), ("ephemeral", true.into())] {
        assert_eq!(host[key], expected, "{key} of {host}");
    }
    assert_eq!(host["weight"].as_f64(), Some(2.5), "{host}");
    assert_eq!(host["metadata"]["zone"], "a b/ü", "{host}");
    assert_eq!(host["metadata"]["version"], "1", "{host}");
    pair.consumer.wait_list(&json!({"service": s}), SHORT_TIMEOUT, &[])
}

/// A batch registers several instances, and the next batch replaces them all.
pub(crate) fn batch_register(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, ips) = (name("orders"), [addr(), addr(), addr()]);
    let instance = |ip: &String| json!({"ip": ip, "port": 8080, "cluster": "east", "metadata": {"of": ip}});
    let all: Vec<Value> = ips.iter().map(instance).collect();
    let hosts: Vec<String> = ips.iter().map(|ip| healthy_host(ip, 8080)).collect();
    pair.provider.call_ok("batch", json!({"service": s, "instances": all}))?;
    pair.consumer.wait_list(&json!({"service": s}), SHORT_TIMEOUT, &hosts)?;
    let info = service_info(node(), &format!("serviceName={s}"));
    for host in info["hosts"].as_array().into_iter().flatten() {
        assert_eq!(host["metadata"]["of"], host["ip"], "{info}");
        assert_eq!(host["clusterName"], "east", "{info}");
    }
    pair.provider.call_ok("batch", json!({"service": s, "instances": all[..2]}))?;
    pair.consumer.wait_list(&json!({"service": s}), SHORT_TIMEOUT, &hosts[..2])
}

pub(crate) fn deregister(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, anchor, ip) = (name("orders"), addr(), addr());
    let anchor = register_anchor(node(), &s, "public", &anchor);
    pair.provider.register(&s, &ip, 8080)?;
    pair.consumer.wait_list(
        &json!({"service": s}),
        SHORT_TIMEOUT,
        &[anchor.clone(), healthy_host(&ip, 8080)],
    )?;
    pair.provider.deregister(&s, &ip, 8080)?;
    pair.consumer.wait_list(&json!({"service": s}), SHORT_TIMEOUT, std::slice::from_ref(&anchor))?;
    assert_eq!(listed(node(), &s), [anchor]);
    Ok(())
}

pub(crate) fn cluster_filter(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, east, west) = (name("orders"), addr(), addr());
    let instance =
        |ip: &str, cluster: &str| json!({"service": s, "ip": ip, "port": 8080, "cluster": cluster});
    pair.provider.call_ok("register", instance(&east, "east"))?;
    // Use a second client: over gRPC a client has one instance per service.
    pair.consumer.call_ok("register", instance(&west, "west"))?;
    let wait_clusters = |client: &Client, clusters: Value, expected: &[String]| {
        client.wait_list(&json!({"service": s, "clusters": clusters}), SHORT_TIMEOUT, expected)
    };
    wait_clusters(&pair.consumer, json!(["east"]), &[healthy_host(&east, 8080)])?;
    wait_clusters(&pair.consumer, json!(["west"]), &[healthy_host(&west, 8080)])?;
    wait_clusters(
        &pair.consumer,
        json!(["east", "west"]),
        &[healthy_host(&east, 8080), healthy_host(&west, 8080)],
    )?;
    wait_clusters(&pair.consumer, json!([]), &[healthy_host(&east, 8080), healthy_host(&west, 8080)])
}

pub(crate) fn health_filter(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, unhealthy, healthy) = (name("orders"), addr(), addr());
    // Without heartbeats it becomes unhealthy after one second, but stays listed.
    let short_timeouts = "preserved.heart.beat.interval%3D500%2Cpreserved.heart.beat.timeout%3D1000\
        %2Cpreserved.ip.delete.timeout%3D600000";
    node()
        .post(format!(
            "/nacos/v1/ns/instance?serviceName={s}&ip={unhealthy}&port=1&metadata={short_timeouts}"
        ))
        .ok();
    pair.provider.register(&s, &healthy, 8080)?;
    let all = [format!("{unhealthy}:1=false"), healthy_host(&healthy, 8080)];
    wait_listed(node(), &s, secs(30.0), &all);
    pair.consumer.wait_list(&json!({"service": s}), SHORT_TIMEOUT, &all)?;
    pair.consumer.wait_list(&json!({"service": s, "healthy": true}), SHORT_TIMEOUT, &all[1..])
}

/// With a page size of two, each service is on exactly one page and every page has the total count.
pub(crate) fn paging(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let group = name("GROUP");
    let mut expected: Vec<String> = (0..5).map(|_| name("orders")).collect();
    for s in &expected {
        let args = json!({"service": s, "group": group, "ip": addr(), "port": 8080});
        pair.provider.call_ok("register", args)?;
    }
    expected.sort();
    let page = |page: usize| pair.consumer.call("services", json!({"page": page, "size": 2, "group": group}));
    page(1)?;
    eventually(SHORT_TIMEOUT, || {
        let pages =
            [page(1), page(2), page(3)].map(|page| page.unwrap_or_else(|Unsupported(reason)| reason.into()));
        let sizes = pages.clone().map(|page| page["names"].as_array().map_or(0, Vec::len));
        let names = pages.iter().flat_map(|page| page["names"].as_array().cloned().unwrap_or_default());
        let mut names: Vec<String> = names.filter_map(|n| n.as_str().map(str::to_owned)).collect();
        names.sort();
        let counted = pages.iter().all(|page| page["count"] == 5);
        ensure(counted && sizes == [2, 2, 1] && names == expected, || format!("{pages:?}"))
    });
    Ok(())
}
