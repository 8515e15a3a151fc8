//! CPU time of the bundled `json-schema` validator against the same code run natively.

use crate::context::Context;
use crate::process::CpuTime;
use crate::report::Series;
use crate::stats::alternate;
use anyhow::{Context as _, ensure};
use bytes::Bytes;
use muster_core::config::{ConfigKey, ConfigType, ValidatorInput};
use muster_json_schema::JsonSchema;
use muster_sdk::config_validator::{Change, ConfigValidator as _, Settings};
use muster_wasm::{PluginHost, PluginHostOptions, PluginManifest};
use std::sync::Arc;
use tokio::runtime::Runtime;

const SCHEMA: &str = r#"{"additionalProperties": {"type": "object", "required": ["url"], "additionalProperties": false,
  "properties": {"url": {"type": "string", "pattern": "^jdbc:"}, "tls": {"type": "boolean"},
    "pool": {"properties": {"size": {"type": "integer", "minimum": 1, "maximum": 200}}}}}}"#;
/// Content that is validated per measurement.
const SLICE_BYTES: usize = 1_000_000;

/// Returns about `bytes` of valid YAML.
fn content(bytes: usize) -> String {
    let entry =
        |index| format!("db-{index:04}:\n  url: jdbc:mysql://db.test/orders\n  tls: true\n  pool.size: 20\n");
    (0..bytes / entry(0).len()).map(entry).collect()
}

pub(super) fn run(context: &mut Context) -> anyhow::Result<()> {
    // Hosts cannot be dropped in async code.
    let host = PluginHost::new(PluginHostOptions::default())?;
    Runtime::new()?.block_on(compare(context, &host))
}

async fn compare(context: &mut Context, host: &PluginHost) -> anyhow::Result<()> {
    let bundled = muster_plugins_bundle::plugins().iter().find(|plugin| plugin.name == "json-schema");
    let bundled = bundled.context("json-schema is not bundled")?;
    let version =
        host.prepare(Bytes::from_static(bundled.wasm), PluginManifest::parse(bundled.manifest)?).await?;
    for bytes in [2_000, 100_000] {
        let change = Change::new("a.yaml", content(bytes)).with_rules(SCHEMA);
        let input = ValidatorInput {
            key: ConfigKey::new("public", "G", &change.data_id),
            format: ConfigType::Yaml,
            content: change.content.as_str().into(),
            previous: None,
            rules: Some(SCHEMA.into()),
            settings: Arc::default(),
        };
        let calls = context.size(SLICE_BYTES / bytes, 1);
        let samples = alternate(&mut [true, false], context.rounds * 3, async |is_sandboxed| {
            let cpu = CpuTime::now(std::process::id())?;
            for _ in 0..calls {
                let findings = if *is_sandboxed {
                    version.inspect(input.clone()).await?.len()
                } else {
                    JsonSchema::inspect(&change, &Settings::default())?.len()
                };
                ensure!(findings == 0, "the content is not valid");
            }
            // The kernel updates a thread's CPU time when the thread stops running.
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            Ok(cpu.elapsed()?.as_secs_f64() * 1e6 / calls as f64)
        })
        .await?;
        let [sandboxed, native] = [0, 1].map(|side| Series::new(samples[side].clone(), "µs CPU"));
        let row = format!("`json-schema` on {} KB of YAML", bytes / 1_000);
        context.report.compare(&row, &sandboxed, &[("native code", native)])?;
    }
    Ok(())
}
