//! Export and import of configuration archives.

use super::{ConfigScopeArgs, PATH, encode_query, read_bytes};
use crate::output::OutputArgs;
use crate::{eprint_line, namespace, print_line};
use muster_base::atomic_file::{AtomicFile, Fsync, PRIVATE};
use muster_config::archive;
use muster_config::transfer::ConflictPolicy;
use serde_json::Value;
use std::io::{BufReader, Write};
use std::path::PathBuf;

/// Arguments of `config export`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigExportArgs {
    #[command(flatten)]
    pub(super) scope: ConfigScopeArgs,
    /// Zip archive to write
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Data IDs to export; * is a wildcard
    #[arg(value_name = "PATTERN", default_value = "*")]
    pattern: String,
}

/// Arguments of `config import`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigImportArgs {
    #[command(flatten)]
    pub(super) scope: ConfigScopeArgs,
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
    #[command(flatten)]
    output: OutputArgs,
}

/// Exports to a file, which appears only once it is complete.
pub(super) async fn export(
    ConfigExportArgs { scope, file, pattern }: ConfigExportArgs,
) -> Result<(), String> {
    let group = scope.group.as_deref().unwrap_or_default();
    let fields = [("dataId", pattern.as_str()), ("groupName", group), ("namespaceId", &scope.namespace)];
    let path = format!("{PATH}/config/export?{}", encode_query(fields));
    let failed = |error: std::io::Error| format!("{}: {error}", file.display());
    let mut output =
        super::follow_links(&file).and_then(|target| AtomicFile::create(&target, PRIVATE)).map_err(failed)?;
    let mut on_chunk = |chunk: &[u8]| output.write_all(chunk).map_err(|error| error.to_string());
    scope.server.stream(&path, &mut on_chunk).await?;
    let count = archive::count(BufReader::new(output.as_file()))
        .map_err(|error| format!("the archive is truncated ({error}): see the node's log"))?;
    if count == 0 {
        let id = &scope.namespace;
        return Err(if namespace::is_missing(&scope.server, id).await {
            format!("namespace {id} does not exist. Nothing was exported")
        } else {
            format!("no configuration in namespace {id} matches. Nothing was exported")
        });
    }
    let bytes = output.as_file().metadata().map_err(failed)?.len();
    output.commit(Fsync::File).map_err(failed)?;
    let plural = if count == 1 { "" } else { "s" };
    print_line(&format!("{}: {count} configuration{plural}, {bytes} bytes", file.display()));
    Ok(())
}

pub(super) async fn import(
    ConfigImportArgs { scope, file, policy, dry_run, create_namespace, output }: ConfigImportArgs,
) -> Result<(), String> {
    if scope.group.is_some() {
        return Err("import takes the groups from the archive's directories: omit --group".into());
    }
    let archive = read_bytes(Some(&file))?;
    let create = create_namespace.to_string();
    let (policy, dry) = (policy.to_string(), dry_run.to_string());
    let fields = [
        ("namespaceId", scope.namespace.as_str()),
        ("policy", &policy),
        ("dryRun", &dry),
        ("createNamespace", &create),
    ];
    let boundary = format!("muster-{:032x}", rand::random::<u128>());
    let mut body = format!(
        "--{boundary}\r\nContent-Disposition: form-data; name=\"file\"; filename=\"configs.zip\"\r\n\
         Content-Type: application/zip\r\n\r\n"
    )
    .into_bytes();
    body.extend_from_slice(&archive);
    body.extend_from_slice(format!("\r\n--{boundary}--\r\n").as_bytes());
    let (path, kind) = (
        format!("{PATH}/config/import?{}", encode_query(fields)),
        format!("multipart/form-data; boundary={boundary}"),
    );
    let report =
        scope.server.post_file(&path, &kind, body.into()).await.map_err(|reason| printable(&reason))?;
    print_report(&report, dry_run, output)
}

/// Prints the result of an import. Fails if anything was omitted that the user did not ask to skip.
fn print_report(report: &Value, dry_run: bool, output: OutputArgs) -> Result<(), String> {
    let list = |key: &str| report[key].as_array().map_or(&[][..], Vec::as_slice);
    let name = |item: &Value| {
        let text = |key: &str| printable(item[key].as_str().unwrap_or_default());
        if item["itemName"].is_string() {
            text("itemName")
        } else {
            format!("{}/{}", text("group"), text("dataId"))
        }
    };
    let is_aborted = !list("failData").is_empty();
    let heading = if dry_run { "to publish" } else { "published" };
    if !output.print(report)? {
        print_line(&format!("{heading}: {}", report["succCount"]));
        for (key, label) in [
            ("failData", "already exists"),
            ("skipData", if is_aborted { "not processed" } else { "skipped" }),
            ("ignoredData", "ignored (not in a group directory)"),
        ] {
            let names: Vec<String> = list(key).iter().map(name).collect();
            if !names.is_empty() {
                print_line(&format!("{label}: {}", names.join(", ")));
            }
        }
        for item in list("unrecognizedData") {
            print_line(&format!("not imported: {}", name(item)));
        }
    }
    for item in list("syntaxData") {
        let message = printable(item["message"].as_str().unwrap_or_default());
        eprint_line(&format!("muster: warning: {} has a syntax error: {message}", name(item)));
    }
    if is_aborted {
        return Err(
            "import aborted at a configuration that already exists: pass --policy skip or overwrite".into()
        );
    }
    match list("unrecognizedData").len() {
        0 => Ok(()),
        count => Err(format!(
            "{count} of the archive's entries cannot be imported: fix or remove those named above"
        )),
    }
}

/// Replaces control characters: entry names are untrusted and must not control the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
