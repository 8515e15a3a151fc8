//! Export and import of configuration archives.

use super::{ScopeArgs, list, read_bytes};
use crate::node_api::{NodeClient, Received};
use crate::node_error::RequestFailure;
use crate::output::OutputArgs;
use crate::{Failure, print_line, warn};
use muster_api::configs::{ExportConfigs, ImportConfigs, ImportReport, ImportedConfig, ImportedDetail};
use muster_base::atomic_file::{AtomicFile, Fsync, PRIVATE};
use muster_config::archive;
use muster_config::transfer::ConflictPolicy;
use muster_core::config::WildcardPattern;
use std::io::{BufReader, Write};
use std::path::PathBuf;

/// Arguments of `config export`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigExportArgs {
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    /// Zip archive to write
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Data IDs to export; * is a wildcard
    #[arg(value_name = "PATTERN", default_value = "*")]
    pattern: String,
    /// Required if there are secrets: export them in plain text, or leave them out
    #[arg(long, value_name = "CHOICE", value_parser = ["include", "skip"])]
    secrets: Option<String>,
}

/// Arguments of `config import`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigImportArgs {
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    /// Zip archive to read; - is standard input
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// Action for a configuration that already exists: abort (stops the import), skip or overwrite
    #[arg(long, default_value = "abort")]
    policy: ConflictPolicy,
    /// Show what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Import even if the namespace does not exist yet
    #[arg(long)]
    create_namespace: bool,
    /// Propose all configurations as one change for approval, with this note
    #[arg(long, value_name = "NOTE")]
    propose: Option<String>,
    /// Import even if a content with a syntax error replaces a valid one
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Exports to a file, which appears only once it is complete.
pub(super) async fn export(
    ConfigExportArgs { scope, file, pattern, secrets }: ConfigExportArgs,
) -> Result<(), Failure> {
    let request = ExportConfigs {
        namespace_id: Some(scope.namespace.clone()),
        group_name: scope.group.clone(),
        data_id: Some(pattern.clone()),
        secrets,
        ..ExportConfigs::default()
    };
    let failed = |error| Failure::file("write", &file)(error);
    let mut output =
        super::follow_links(&file).and_then(|target| AtomicFile::create(&target, PRIVATE)).map_err(failed)?;
    let progress = crate::Progress::counting("Exporting", "bytes", None);
    let mut on_chunk = |chunk: &[u8]| {
        progress.advance(chunk.len());
        output.write_all(chunk).map_err(failed)
    };
    scope.server.download(&request, &mut on_chunk).await?;
    let count = archive::count(BufReader::new(output.as_file())).map_err(|error| {
        Failure::failed(format!("the archive is truncated ({error}): see the node's log"))
    })?;
    if let Err(reason) = warn_of_betas(&scope, &pattern).await {
        warn(format!("cannot tell whether beta releases are left out: {reason}"));
    }
    if count == 0 {
        let id = &scope.namespace;
        return Err(Failure::failed(format!(
            "no configuration in namespace {id} matches. Nothing was exported"
        )));
    }
    let bytes = output.as_file().metadata().map_err(failed)?.len();
    output.commit(Fsync::File).map_err(failed)?;
    print_line(&format!(
        "Exported {} to {} ({bytes} bytes).",
        crate::output::count(count, "configuration"),
        file.display()
    ));
    Ok(())
}

/// Names the beta releases among the selected configurations. An archive has no place for them.
async fn warn_of_betas(scope: &ScopeArgs, pattern: &str) -> Result<(), Failure> {
    let [group, name] = [scope.group.as_deref().unwrap_or_default(), pattern].map(WildcardPattern::wildcard);
    for config in list::summaries(scope).await? {
        if config.betas > 0 && group.matches(&config.group_name) && name.matches(&config.data_id) {
            let name = printable(&format!("{}/{}", config.group_name, config.data_id));
            let betas = crate::output::count(config.betas, "beta release");
            warn(if config.beta_only {
                format!("not exported: {name}, which has only {betas}")
            } else {
                format!("not exported: {betas} of {name}")
            });
        }
    }
    Ok(())
}

pub(super) async fn import(arguments: ConfigImportArgs) -> Result<(), Failure> {
    let ConfigImportArgs { scope, file, policy, dry_run, create_namespace, propose, force, output } =
        arguments;
    if scope.group.is_some() {
        return Err(Failure::failed("import takes the groups from the archive's directories: omit --group"));
    }
    let archive = read_bytes(Some(&file))?;
    let request = ImportConfigs {
        namespace_id: Some(scope.namespace),
        policy: Some(policy.to_string()),
        dry_run,
        create_namespace,
        propose,
        keep_valid: Some(!force),
        preview: None,
    };
    let _progress = crate::Progress::start("Importing");
    let report = upload(&scope.server, &request, &archive).await;
    print_report(
        &report.map_err(|failure| Failure::failed(printable(&failure.to_string())))?,
        dry_run,
        output,
    )
}

async fn upload(
    server: &NodeClient,
    request: &ImportConfigs,
    archive: &[u8],
) -> Result<Received<ImportReport>, RequestFailure> {
    let boundary = format!("muster-{:032x}", rand::random::<u128>());
    let mut body = format!(
        "--{boundary}\r\nContent-Disposition: form-data; name=\"file\"; filename=\"configs.zip\"\r\n\
         Content-Type: application/zip\r\n\r\n"
    )
    .into_bytes();
    body.extend_from_slice(archive);
    body.extend_from_slice(format!("\r\n--{boundary}--\r\n").as_bytes());
    let kind = format!("multipart/form-data; boundary={boundary}");
    server.upload(request, &kind, body.into()).await
}

/// Prints the result of an import. Fails if anything was omitted that the user did not ask to skip.
fn print_report(
    Received { data: report, json, .. }: &Received<ImportReport>,
    dry_run: bool,
    output: OutputArgs,
) -> Result<(), Failure> {
    let name = |item: &ImportedConfig| printable(&format!("{}/{}", item.group, item.data_id));
    let is_aborted = !report.fail_data.is_empty();
    let total = crate::output::count(report.succ_count, "configuration");
    let done = match &report.proposal {
        Some(id) => format!("Proposed {total} as {id}."),
        None if dry_run => format!("Would publish {total}."),
        None => format!("Published {total}."),
    };
    if !output.print(json)? {
        print_line(&done);
        let ignored: Vec<_> = report.ignored_data.iter().map(|entry| printable(&entry.item_name)).collect();
        let lists: [(Vec<String>, _); 3] = [
            (report.fail_data.iter().map(name).collect(), "already exists"),
            (
                report.skip_data.iter().map(name).collect(),
                if is_aborted { "not processed" } else { "skipped" },
            ),
            (ignored, "ignored (not in a group directory)"),
        ];
        for (names, label) in lists {
            if !names.is_empty() {
                print_line(&format!("{label}: {}", names.join(", ")));
            }
        }
        for item in &report.overwrite_data {
            for ImportedDetail { field, before, after } in &item.details {
                print_line(&format!("{}: changes the {field} from {before:?} to {after:?}", name(item)));
            }
        }
        for entry in &report.unrecognized_data {
            print_line(&format!("not imported: {}", printable(&entry.item_name)));
        }
    }
    for item in &report.syntax_data {
        let message = printable(item.message.as_deref().unwrap_or_default());
        warn(format!("{} has a syntax error: {message}", name(item)));
    }
    for item in &report.validation_data {
        let message = printable(item.message.as_deref().unwrap_or_default());
        warn(format!("{}: {message}", name(item)));
    }
    if is_aborted {
        return Err(Failure::failed(
            "import aborted at a configuration that already exists: pass --policy skip or overwrite",
        ));
    }
    match report.unrecognized_data.len() {
        0 => Ok(()),
        count => Err(Failure::failed(format!(
            "{count} of the archive's entries cannot be imported: fix or remove those named above"
        ))),
    }
}

/// Replaces control characters: entry names are untrusted and must not control the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
