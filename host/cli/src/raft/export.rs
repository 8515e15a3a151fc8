//! `muster raft export`.

use super::super::{Failure, eprint_line, exit, warn};
use super::DataDirArgs;
use muster_base::atomic_file::PRIVATE;
use muster_raft::offline::{self, ExportError, ExportSummary};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(crate) struct RaftExportArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    /// Output file, which must not exist [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(super) fn run(export: &RaftExportArgs) -> Result<u8, Failure> {
    let locked = export.data_dir.lock_for_read()?;
    // Rows on the terminal show their own progress.
    let progress = export.out.is_some().then(|| crate::Progress::start("Exporting"));
    let written = match &export.out {
        None => offline::export(&locked.file, &mut BufWriter::new(io::stdout().lock())),
        Some(path) => {
            let create_error = |error: io::Error| Failure::usage(format!("{}: {error}", path.display()));
            let mut out = BufWriter::new(
                File::options()
                    .write(true)
                    .create_new(true)
                    .mode(PRIVATE)
                    .open(path)
                    .map_err(create_error)?,
            );
            let written = offline::export(&locked.file, &mut out);
            written.and_then(|written| {
                out.flush()?;
                out.get_ref().sync_all()?;
                Ok(written)
            })
        }
    };
    drop(progress);
    match written {
        Ok(ExportSummary { rows, last, unconfirmed }) => {
            eprint_line(&format!(
                "Exported {rows} rows, with log entries up to {}.",
                super::format_index(last)
            ));
            if unconfirmed > 0 {
                warn(format!(
                    "{unconfirmed} entries at the end of the log were not exported: this node does \
                     not know whether they were committed"
                ));
            }
            Ok(exit::OK)
        }
        // A closed pipe (`muster … | head`) is not an error.
        Err(ExportError::Write(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(exit::OK),
        Err(error) => Err(Failure::failed(error)),
    }
}
