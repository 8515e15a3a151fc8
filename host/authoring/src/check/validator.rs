//! Conformance checks for configuration validators.

use super::{CheckOutcome, ConformanceReport, skip_unless};
use crate::Failure;
use crate::call::LoadedPlugin;
use muster_command::eprint_line;
use muster_core::config::{ConfigKey, ConfigType, ValidatorFinding, ValidatorInput};
use muster_core::verdicts::plugin::Settings;
use muster_wasm::{FaultKind, PluginError};
use std::path::PathBuf;
use std::sync::Arc;

/// Size of the large content. A node passes up to 1 MiB.
const LARGE_BYTES: usize = 100_000;

/// The change that a validator is tried on.
#[derive(Debug, clap::Args)]
pub(super) struct SampleArgs {
    /// Validator: file with a configuration, whose findings are printed to standard error
    /// [default: sample properties]
    #[arg(long, value_name = "FILE")]
    content: Option<PathBuf>,
    /// Validator: file with the content that --content replaces
    #[arg(long, value_name = "FILE")]
    previous: Option<PathBuf>,
    /// Validator: file with its rules, such as a schema [default: {}]
    #[arg(long, value_name = "FILE")]
    rules: Option<PathBuf>,
}

impl SampleArgs {
    fn input(&self, settings: &Settings) -> Result<ValidatorInput, Failure> {
        let read = |path: &Option<PathBuf>| {
            let Some(path) = path else { return Ok(None) };
            let text = std::fs::read_to_string(path);
            text.map(|text| Some(Arc::from(text)))
                .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
        };
        let name =
            self.content.as_deref().and_then(|path| path.file_name()?.to_str()).unwrap_or("app.properties");
        Ok(ValidatorInput {
            key: ConfigKey::new("public", muster_core::base::ids::DEFAULT_GROUP, name),
            format: ConfigType::from_extension(name).unwrap_or_default(),
            content: read(&self.content)?.unwrap_or_else(|| "server.port=8080\ndb.pool-size=20\n".into()),
            previous: read(&self.previous)?,
            rules: read(&self.rules)?.or_else(|| Some("{}".into())),
            settings: Arc::new(settings.clone()),
        })
    }
}

type Verdict = Result<Vec<ValidatorFinding>, PluginError>;

pub(super) async fn check(
    loaded: &LoadedPlugin,
    settings: &Settings,
    args: &SampleArgs,
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let version = loaded
        .host
        .active(loaded.kind, loaded.name())
        .ok_or_else(|| Failure::failed("the plugin has stopped"))?;
    let sample = args.input(settings)?;
    let with_content = |content: &str| ValidatorInput { content: content.into(), ..sample.clone() };
    let verdict = version.inspect(sample.clone()).await;
    if let (Some(file), Ok(findings)) = (&args.content, &verdict) {
        for ValidatorFinding { is_error, path, line, message } in findings {
            let line = line.map(|line| format!(":{line}")).unwrap_or_default();
            let severity = if *is_error { "error" } else { "warning" };
            let colon = if path.is_empty() { "" } else { ": " };
            eprint_line(&format!("{}{line}: {severity}: {path}{colon}{message}", file.display()));
        }
    }
    report.add("inspects", "returns its findings for a configuration", succeeds(&verdict));
    let broken = "a: [\n\t\"\u{914d}\u{7f6e}\r\n\\u1\0 = {<\n";
    let unparsable = version.inspect(with_content(broken)).await;
    report.add(
        "broken-content",
        "returns findings, not a fault, for content that cannot be parsed",
        succeeds(&unparsable),
    );
    let lines = check_lines([(&verdict, &sample.content), (&unparsable, broken)]);
    report.add("lines", "reports only lines that the content has", lines);
    let entries = (0..).map(|index| format!("key-{index:06}: some value\n")).take(LARGE_BYTES / 23);
    let large: Arc<str> = entries.collect::<String>().into();
    let large = ValidatorInput { previous: Some(Arc::clone(&large)), content: large, ..sample.clone() };
    report.add("large-content", "checks 100 KB within its limits", succeeds(&version.inspect(large).await));
    let rules_only = ValidatorInput { previous: None, ..with_content("") };
    let accepted = succeeds(&version.inspect(rules_only.clone()).await);
    report.add("tests-rules", "accepts valid rules when the content is empty", accepted);
    let outcome = match version.inspect(ValidatorInput { rules: Some(broken.into()), ..rules_only }).await {
        Err(PluginError::Fault { kind: FaultKind::Unsupported | FaultKind::Internal, .. }) => Ok(()),
        Err(error) => Err(error.to_string().into()),
        Ok(_) => skip_unless(false, "it accepted unreadable rules, so it seems to use none"),
    };
    report.add("broken-rules", "returns a fault for rules that cannot be parsed", outcome);
    Ok(())
}

fn succeeds(verdict: &Verdict) -> CheckOutcome {
    verdict.as_ref().map(drop).map_err(|error| format!("{}: {error}", error.code()).into())
}

fn check_lines(cases: [(&Verdict, &str); 2]) -> CheckOutcome {
    let mut has_lines = false;
    for (verdict, content) in cases {
        let last = content.split('\n').count();
        for line in verdict.iter().flatten().filter_map(|finding| finding.line) {
            if line as usize > last {
                return Err(format!("reported line {line} of {last}").into());
            }
            has_lines = true;
        }
    }
    skip_unless(has_lines, "no finding had a line")
}
