//! `muster plugin run`, `record` and `replay`: one call, live or from a trace.

use super::Failure;
use super::backtrace;
use super::call::{CallCommand, LoadedPlugin, PluginCallArgs, as_json, as_text, code, passed};
use super::faults;
use muster_base::text::read_text;
use muster_command::output::OutputArgs;
use muster_command::{exit, print_line, runtime};
use muster_wasm::{CallTrace, MAX_TRACE_BYTES, TestCallError, TestCallReport, TraceEnd, TraceInput};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
#[expect(missing_docs, reason = "clap would show it as the description of the command")]
pub struct PluginRunArgs {
    #[command(flatten)]
    pub(super) call: PluginCallArgs,
    /// Replay this trace instead of calling a live target
    #[arg(long, value_name = "FILE", conflicts_with = "target")]
    pub(super) trace: Option<PathBuf>,
    /// Health check: also show the verdicts for simulated faults, of the whole target and of each step of the
    /// probe; without --target, nothing is sent
    #[arg(long, conflicts_with = "trace")]
    pub(super) faults: bool,
    /// Build and call again whenever a source of the project, the script or another input file is saved
    #[arg(long)]
    pub(super) watch: bool,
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
    if run.faults && run.call.target.is_none() {
        return faults::show_alone(&run.call, CallCommand::Run, run.output);
    }
    let runtime = runtime()?;
    let (loaded, call) = runtime.block_on(run.call.resolve())?;
    let simulated = run.faults.then(|| faults::check_call(&call)).transpose()?;
    let report = runtime.block_on(loaded.record_for_author(call))?;
    let mut json = as_json(&report);
    let mut text = as_text(&report);
    if let Some(call) = simulated {
        let rows = runtime.block_on(faults::simulate(&loaded, call, report.unmasked_steps))?;
        faults::append(&rows, &mut json, &mut text);
    }
    run.output.show(&json, &text)?;
    Ok(code(&report.outcome))
}

pub(super) fn record(record: &RecordArgs) -> Result<u8, Failure> {
    let runtime = runtime()?;
    let (loaded, call) = runtime.block_on(record.call.resolve())?;
    let report = runtime.block_on(loaded.record_for_author(call))?;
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
            results.push(ReplayResult { file, trace, report: loaded.with_source_lines(report) });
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
    /// Formats a summary line: `ok` or `OTHER`, the file, and the outcome. The backtrace of an unexpected
    /// trap follows it.
    fn line(&self) -> String {
        let status = if self.report.diverged.is_some() { "OTHER" } else { "ok" };
        let end = match &self.report.trace.end {
            TraceEnd::Answer(output) => output["outcome"].as_str().unwrap_or("answered").to_owned(),
            TraceEnd::TimedOut => "timed-out".to_owned(),
            TraceEnd::Error { code, .. } => code.clone(),
        };
        let mut lines = vec![format!("{status:<7} {}  {end}", self.file.display())];
        if self.report.diverged.is_some() {
            lines.extend(backtrace::lines(&self.report.backtrace));
        }
        lines.join("\n")
    }

    fn diverged(&self) -> Option<String> {
        self.report.diverged.as_ref().map(|diverged| format!("{}: {diverged}", self.file.display()))
    }
}

/// Reads the trace of a health check that passed.
pub(super) fn read_passing(file: &Path) -> Result<CallTrace, Failure> {
    let trace = read(file)?;
    if !matches!(trace.header.input, TraceInput::Check(_)) || !passed(&trace.end) {
        return Err(Failure::usage(format!(
            "{}: must be a trace of a health check that passed",
            file.display()
        )));
    }
    Ok(trace)
}

/// Reads and parses a trace file.
fn read(file: &Path) -> Result<CallTrace, Failure> {
    let invalid = |error: &dyn std::fmt::Display| Failure::usage(format!("{}: {error}", file.display()));
    let size = std::fs::metadata(file).map_err(|error| invalid(&error))?.len();
    if size > MAX_TRACE_BYTES as u64 {
        return Err(invalid(&format!("the trace exceeds the limit of {MAX_TRACE_BYTES} bytes")));
    }
    let text = read_text(file).map_err(|error| invalid(&error))?;
    CallTrace::parse(&text).map_err(|error| invalid(&error))
}
