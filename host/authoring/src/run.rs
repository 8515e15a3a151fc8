//! `muster plugin run`, `record` and `replay`: one call, live or from a trace.

use super::Failure;
use super::call::{LoadedPlugin, PluginCallArgs, as_json, as_text, code};
use muster_command::output::OutputArgs;
use muster_command::{exit, print_line, runtime};
use muster_wasm::{CallTrace, MAX_TRACE_BYTES, TestCallError, TestCallReport, TraceEnd};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
#[expect(missing_docs, reason = "clap would show it as the description of the command")]
pub struct PluginRunArgs {
    #[command(flatten)]
    pub(super) call: PluginCallArgs,
    /// Replay this trace instead of calling a live target
    #[arg(long, value_name = "FILE", conflicts_with = "target")]
    pub(super) trace: Option<PathBuf>,
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

#[derive(Debug, clap::Args)]
pub struct RecordArgs {
    #[command(flatten)]
    call: PluginCallArgs,
    /// Trace file to write; overwritten if it exists
    #[arg(long, short, value_name = "FILE")]
    out: PathBuf,
}

#[derive(Debug, clap::Args)]
pub struct ReplayArgs {
    /// Bundled plugin name, project directory or component file
    plugin: String,
    /// Recorded or handwritten traces; with several, prints one line each
    #[arg(required = true)]
    trace: Vec<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(run: &PluginRunArgs) -> Result<u8, Failure> {
    if let Some(trace) = &run.trace {
        return replay_files(&run.call.plugin, std::slice::from_ref(trace), run.output);
    }
    let (_, report) = runtime()?.block_on(run.call.record())?;
    run.output.show(&as_json(&report), &as_text(&report))?;
    Ok(code(&report.outcome))
}

pub(super) fn record(record: &RecordArgs) -> Result<u8, Failure> {
    let runtime = runtime()?;
    let (loaded, report) = runtime.block_on(record.call.record())?;
    if !loaded.is_replayable() {
        let plugin = loaded.name().to_owned();
        return Err(Failure::failed(format!(
            "{}, or `muster plugin run`",
            TestCallError::Sockets { plugin }
        )));
    }
    let out = &record.out;
    out.parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| std::fs::write(out, report.trace.to_text()))
        .map_err(|error| Failure::failed(format!("{}: {error}", out.display())))?;
    print_line(&as_text(&report));
    print_line(&format!("{:<9} {}", "trace", out.display()));
    if !report.trace.header.withheld.is_empty() {
        let keys = report.trace.header.withheld.join(", ");
        print_line(&format!(
            "{:<9} {keys}: the trace contains neither the secret nor the data sent, and tokens in responses \
             are masked",
            "withheld"
        ));
        let replayed = runtime.block_on(loaded.host.replay(loaded.name(), &report.trace));
        if let Some(diverged) = replayed.map_err(Failure::failed)?.diverged {
            print_line(&format!("{:<9} the trace does not replay without them: {diverged}", "warning"));
        }
    }
    Ok(code(&report.outcome))
}

pub(super) fn replay(replay: &ReplayArgs) -> Result<u8, Failure> {
    replay_files(&replay.plugin, &replay.trace, replay.output)
}

/// Result of replaying one trace.
struct ReplayResult<'a> {
    file: &'a Path,
    trace: CallTrace,
    report: TestCallReport,
}

fn replay_files(plugin: &str, files: &[PathBuf], output: OutputArgs) -> Result<u8, Failure> {
    let traces = files.iter().map(|file| Ok((file, read(file)?))).collect::<Result<Vec<_>, Failure>>()?;
    let (loaded, results) = runtime()?.block_on(async {
        let loaded = LoadedPlugin::new(plugin).await?;
        let mut results = Vec::new();
        for (file, trace) in traces {
            let report = loaded.host.replay(loaded.name(), &trace).await.map_err(Failure::failed)?;
            results.push(ReplayResult { file, trace, report });
        }
        Ok::<_, Failure>((loaded, results))
    })?;
    match results.as_slice() {
        [result] => show(result, loaded.name(), output)?,
        several => {
            let lines: Vec<_> = several.iter().map(ReplayResult::line).collect();
            output
                .show(&several.iter().map(|result| as_json(&result.report)).collect(), &lines.join("\n"))?;
        }
    }
    let diverged: Vec<_> = results.iter().filter_map(ReplayResult::diverged).collect();
    if diverged.is_empty() { Ok(exit::OK) } else { Err(Failure::failed(diverged.join("\n"))) }
}

fn show(result: &ReplayResult<'_>, name: &str, output: OutputArgs) -> Result<(), Failure> {
    output.show(&as_json(&result.report), &as_text(&result.report))?;
    if !output.is_table() || result.report.diverged.is_some() {
        return Ok(());
    }
    let header = &result.trace.header;
    let build = if result.report.trace.header.sha256 == header.sha256 {
        "the same build"
    } else {
        "a different build"
    };
    let withheld =
        if header.withheld.is_empty() { "" } else { " (the data sent was withheld and not compared)" };
    print_line(&if header.scripted {
        format!("{:<9} {name} matched the scripted trace{withheld}", "replay")
    } else {
        format!("{:<9} {build} of {name} matched the trace{withheld}", "replay")
    });
    Ok(())
}

impl ReplayResult<'_> {
    /// Formats a summary line: `ok` or `OTHER`, the file, and the outcome.
    fn line(&self) -> String {
        let status = if self.report.diverged.is_some() { "OTHER" } else { "ok" };
        let end = match &self.report.trace.end {
            TraceEnd::Answer(output) => output["outcome"].as_str().unwrap_or("answered").to_owned(),
            TraceEnd::TimedOut => "timed-out".to_owned(),
            TraceEnd::Error { code, .. } => code.clone(),
        };
        format!("{status:<7} {}  {end}", self.file.display())
    }

    fn diverged(&self) -> Option<String> {
        self.report.diverged.as_ref().map(|diverged| format!("{}: {diverged}", self.file.display()))
    }
}

/// Reads and parses a trace file.
pub(super) fn read(file: &Path) -> Result<CallTrace, Failure> {
    let invalid = |error: &dyn std::fmt::Display| Failure::usage(format!("{}: {error}", file.display()));
    let size = std::fs::metadata(file).map_err(|error| invalid(&error))?.len();
    if size > MAX_TRACE_BYTES as u64 {
        return Err(invalid(&format!("the trace exceeds the limit of {MAX_TRACE_BYTES} bytes")));
    }
    let text = std::fs::read_to_string(file).map_err(|error| invalid(&error))?;
    CallTrace::parse(&text).map_err(|error| invalid(&error))
}
