//! A real Prometheus scrapes a cluster that requires logins, and the instances that it discovers there.

use muster_tests::grpc::SETUP;
use muster_tests::http::Http;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::secrets::MARKER;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Grpc, Request, encode, eventually};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(90);
const DASHBOARD: &str = include_str!("../../../examples/prometheus/dashboard.json");

/// Typical queries of dashboards and alerts for Nacos.
const NACOS_QUERIES: [&str; 9] = [
    r#"count(nacos_monitor{name="configCount"} == 1) == 2"#,
    r#"sum(nacos_monitor{module="naming",name="leaderStatus"} == 1) == 1"#,
    r#"sum(increase(nacos_monitor{name="tcpHealthCheck"}[1m])) > 0"#,
    r#"sum(nacos_config_subscriber{version="v2"}) == 1"#,
    r#"sum(rate(http_server_requests_seconds_sum{uri=~".*/ns/instance",status="200"}[1m])) > 0"#,
    r#"rate(grpc_server_requests_seconds_count{requestClass="ConfigQueryRequest"}[1m]) > 0"#,
    r#"rate(nacos_timer_seconds_sum{name="readConfigRt"}[1m]) / rate(nacos_timer_seconds_count[1m]) > 0"#,
    r#"grpc_server_executor{type="grpcSdkServer",name="poolSize"} > 0"#,
    "(0 < max_over_time(system_cpu_usage[1m]) <= 1) and system_load_average_1m",
];

struct Prometheus {
    http: Http,
    process: Process,
    _directory: TempDir,
}

impl Prometheus {
    fn start(jobs: &Value) -> Self {
        let directory = TempDir::with_prefix("muster-prometheus-").expect("a temporary directory");
        // YAML is a superset of JSON.
        let config = json!({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs});
        std::fs::write(directory.path().join("prometheus.yml"), config.to_string())
            .expect("the configuration is written");
        let http = Http { addr: ([127, 0, 0, 1], free_port()).into() };
        let mut command = Command::new("prometheus");
        command
            .current_dir(directory.path())
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.arg(format!("--web.listen-address={}", http.addr));
        Self { http, process: Process::start(&mut command, None), _directory: directory }
    }

    /// Succeeds if the query gives at least one number.
    fn has_data(&self, query: &str) -> Result<(), String> {
        let request = Request::new("GET", format!("/api/v1/query?query={}", encode(query)));
        let reply =
            self.http.try_send(&request).map_err(|error| format!("{error}: {}", self.process.log.text()))?;
        let response: Value = serde_json::from_str(&reply.body).unwrap_or_default();
        let mut samples = response["data"]["result"].as_array().into_iter().flatten();
        ensure(samples.any(|sample| sample["value"][1] != "NaN"), || format!("{query}: {}", reply.body))
    }
}

fn dashboard_queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("JSON");
    let panels =
        dashboard["panels"].as_array().expect("panels").iter().filter(|panel| panel["type"] != "row");
    let queries = panels.flat_map(|panel| panel["targets"].as_array().expect("targets")).map(|target| {
        let query = target["expr"].as_str().expect("a query");
        query.replace("$job", "muster").replace("$instance", ".+").replace("$__rate_interval", "1m")
    });
    queries.collect()
}

/// Creates the API key that the example's README describes.
fn create_key(admin: &UserSession<'_>) -> String {
    let mut command = Command::new(muster_tests::node::binary());
    command.args(["access", "key", "add", "prometheus", "--allow", "node/*=r", "--allow", "*:*:naming/*=r"]);
    command.args(["--server", &format!("http://127.0.0.1:{}/nacos", admin.node.port())]);
    let output = command.env("MUSTER_TOKEN", &admin.token).output().expect("muster runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("a key").trim().to_owned()
}

#[test]
fn instances_are_discovered_and_every_dashboard_query_has_data() {
    let cluster = Cluster::start_with(2, |config| {
        let config = config.text("access", "clients", "login").text("health", "first-delay", "100ms");
        config.text("health", "first-spread", "100ms").text("health", "min-interval", "500ms").text(
            "health",
            "max-interval",
            "500ms",
        )
    });
    let node = cluster.node(0);
    bootstrap_admin(node);
    let admin = UserSession::admin(node);
    // Prometheus 2.42 has no default for the type in `http_sd_configs`.
    let key = json!({"type": "Bearer", "credentials": create_key(&admin)});
    admin.create_user("scraper", &[("dev:*:naming/*", "r")]);

    let application = HttpTarget::open(200);
    application.set_body("orders_total 7\n");
    // None of these keys is a label name, and the last would change the scrape.
    let metadata = json!({"app.version": "1.2", "3d": "x", "版本": "y", "__metrics_path__": "/elsewhere"});
    for namespace in ["dev", "prod"] {
        let instance =
            format!("namespaceId={namespace}&serviceName=orders&ip=127.0.0.1&port={}", application.port);
        let metadata = encode(&metadata.to_string());
        admin
            .send("POST", &format!("/nacos/v1/ns/instance?{instance}&ephemeral=false&metadata={metadata}"))
            .ok();
    }
    admin.send("POST", "/nacos/v1/cs/configs?dataId=app&group=G&content=a").is(200, "true");

    let url = format!("http://127.0.0.1:{}/nacos/prometheus", cluster.node(1).port());
    let discovered = |job: &str, method: &str, credentials: &Value| {
        json!({
            "job_name": job,
            "http_sd_configs": [{"url": url, "refresh_interval": "1s", method: credentials}],
            "relabel_configs": [{"source_labels": ["__meta_nacos_namespace"], "target_label": "namespace"}],
        })
    };
    let members: Vec<_> = cluster.all().map(|node| format!("127.0.0.1:{}", node.port())).collect();
    let prometheus = Prometheus::start(&json!([
        {
            "job_name": "muster", "metrics_path": "/nacos/actuator/prometheus", "authorization": key,
            "static_configs": [{"targets": members}],
        },
        discovered("key", "authorization", &key),
        discovered("password", "basic_auth", &json!({"username": "scraper", "password": format!("{MARKER}-scraper")})),
    ]));

    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let call = |kind: &str, body: Value| {
        let response = client.call_with_token(&admin.token, kind, &body.to_string());
        assert_eq!(response.json["resultCode"], 200, "{response:?}");
    };
    let config = json!({"dataId": "app", "group": "G", "md5": ""});
    call("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": [config]}));
    call(
        "SubscribeServiceRequest",
        json!({"serviceName": "busy", "groupName": "DEFAULT_GROUP", "subscribe": true}),
    );

    let mut queries = dashboard_queries();
    assert!(queries.len() > 50, "{queries:?}");
    queries.extend(NACOS_QUERIES.map(String::from));
    queries.extend(
        [
            r#"count(orders_total{job="key",app_version="1.2",metadata_3d="x",u7248u672c="y"} == 7) == 2"#,
            r#"orders_total{job="password",namespace="dev"} and on () count(up{job="password"}) == 1"#,
        ]
        .map(String::from),
    );
    let mut weight = 0;
    eventually(TIMEOUT, || {
        // Rates and quantiles need requests and pushes between two scrapes.
        weight += 1;
        let instance = format!("serviceName=busy&ip=127.0.0.1&port={}&weight={weight}", application.port);
        admin.send("POST", &format!("/nacos/v1/ns/instance?{instance}")).ok();
        call("ConfigQueryRequest", config.clone());
        while let Some(query) = queries.last() {
            prometheus.has_data(query)?;
            queries.pop();
        }
        Ok(())
    });
    let scrapes = application.requests();
    assert!(scrapes.iter().all(|request| !request.line.contains("elsewhere")), "{scrapes:?}");
}
