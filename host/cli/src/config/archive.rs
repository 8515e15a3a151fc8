//! Archives of configurations.

use super::{PATH, Place, encoded, read_bytes};
use crate::print_line;
use muster_config::transfer::Policy;
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};

/// What is exported.
#[derive(Debug, clap::Args)]
pub(crate) struct Export {
    #[command(flatten)]
    place: Place,
    /// Where to: a zip archive
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Which ones; * stands for anything
    #[arg(value_name = "PATTERN", default_value = "*")]
    pattern: String,
}

/// What is imported.
#[derive(Debug, clap::Args)]
pub(crate) struct Import {
    #[command(flatten)]
    place: Place,
    /// A zip archive; - is standard input
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// What becomes of a configuration that is there already: abort (it ends the import), skip or overwrite
    #[arg(long, default_value = "abort")]
    policy: Policy,
    /// Only say what would be done
    #[arg(long)]
    dry_run: bool,
}

/// With what every archive ends that is whole.
const END: &[u8] = b"PK\x05\x06";

/// The file is there when all is in it.
pub(super) async fn export(Export { place, file, pattern }: Export) -> Result<(), String> {
    let group = place.group.as_deref().unwrap_or_default();
    let fields = [("dataId", pattern.as_str()), ("groupName", group), ("namespaceId", &place.namespace)];
    let path = format!("{PATH}/config/export?{}", encoded(fields));
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let failed = |error: std::io::Error| format!("{}: {error}", file.display());
    let mut new = tempfile::NamedTempFile::new_in(folder).map_err(failed)?;
    let (mut bytes, mut last) = (0, Vec::new());
    let mut take = |piece: &[u8]| {
        bytes += piece.len();
        last.extend_from_slice(piece);
        last.drain(..last.len().saturating_sub(64));
        new.write_all(piece).map_err(|error| error.to_string())
    };
    place.server.stream(&path, &mut take).await?;
    if !last.windows(END.len()).any(|window| window == END) {
        return Err("the archive ends too early: see the log of the node".into());
    }
    new.as_file().sync_all().map_err(failed)?;
    new.persist(&file).map_err(|error| failed(error.error))?;
    print_line(&format!("{}: {bytes} bytes", file.display()));
    Ok(())
}

pub(super) async fn import(Import { place, file, policy, dry_run }: Import) -> Result<(), String> {
    let archive = read_bytes(Some(&file))?;
    let (policy, dry) = (policy.to_string(), dry_run.to_string());
    let fields = [("namespaceId", place.namespace.as_str()), ("policy", &policy), ("dryRun", &dry)];
    let boundary = format!("muster-{:032x}", rand::random::<u128>());
    let mut body = format!(
        "--{boundary}\r\nContent-Disposition: form-data; name=\"file\"; filename=\"configs.zip\"\r\n\
         Content-Type: application/zip\r\n\r\n"
    )
    .into_bytes();
    body.extend_from_slice(&archive);
    body.extend_from_slice(format!("\r\n--{boundary}--\r\n").as_bytes());
    let (path, kind) = (
        format!("{PATH}/config/import?{}", encoded(fields)),
        format!("multipart/form-data; boundary={boundary}"),
    );
    let report = place.server.post_file(&path, &kind, body.into()).await?;
    let done = if dry_run { "to publish" } else { "published" };
    print_line(&format!("{done}: {}", report["succCount"]));
    let name = |one: &Value| {
        let text = |key: &str| one[key].as_str().unwrap_or_default();
        if text("itemName").is_empty() {
            format!("{}/{}", text("group"), text("dataId"))
        } else {
            text("itemName").into()
        }
    };
    for (list, what) in [
        ("skipData", "left as they are"),
        ("unrecognizedData", "not understood"),
        ("failData", "there already"),
    ] {
        let names: Vec<String> = report[list].as_array().into_iter().flatten().map(name).collect();
        if !names.is_empty() {
            print_line(&format!("{what}: {}", names.join(", ")));
        }
    }
    if report["failData"].is_array() {
        return Err("it ended at one that is there already: choose --policy skip or overwrite".into());
    }
    Ok(())
}
