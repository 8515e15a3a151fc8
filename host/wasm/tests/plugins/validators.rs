//! Configuration validators.

use crate::support::*;
use muster_core::config::{ConfigKey, ConfigType, ValidatorFinding, ValidatorInput};
use muster_wasm::PluginKind;
use std::time::Duration;

fn input(content: &str) -> ValidatorInput {
    ValidatorInput {
        key: ConfigKey::new("public", "G", "a.txt"),
        format: ConfigType::default(),
        content: content.into(),
        previous: None,
        rules: None,
        settings: Default::default(),
    }
}

pub async fn reports_findings_and_is_never_quarantined(fixture: &HostFixture, component: bytes::Bytes) {
    let mut manifest = manifest_for("guest", PluginKind::ConfigValidator);
    manifest.limits.cpu = Some(Duration::from_millis(100));
    let version = fixture.host.prepare(component, manifest).await.unwrap();
    for (content, code, times) in
        [("loop", "plugin.cpu", 1), ("trap", "plugin.trap", 20), ("allocate", "plugin.trap", 20)]
    {
        for _ in 0..times {
            assert_eq!(version.inspect(input(content)).await.unwrap_err().code(), code, "{content}");
        }
    }
    let long = format!("forbidden{}", "!".repeat(300));
    let expected = ValidatorFinding {
        is_error: true,
        path: long[..256].into(),
        line: Some(2),
        message: "is forbidden".into(),
    };
    assert_eq!(version.inspect(input(&format!("a\n{long}"))).await.unwrap(), [expected]);
    assert_eq!(version.inspect(input("a")).await.unwrap(), []);
}
