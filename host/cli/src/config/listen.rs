//! `muster config listen`: long-polls for changes, like a client.

use super::ConfigKeyArgs;
use crate::output::{WatchFormat, date};
use crate::{Failure, print_line, warn};
use muster_api::configs::{QueriedConfig, QueryConfig};
use muster_base::atomic_file::{AtomicFile, Fsync, PRIVATE};
use serde_json::json;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Arguments of `config listen`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListenArgs {
    #[command(flatten)]
    pub(super) config: ConfigKeyArgs,
    /// Write each new version to this file, atomically. An existing file keeps its owner and mode, and
    /// symbolic links are followed; a new file is readable only by you
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Exit after the first change
    #[arg(long)]
    once: bool,
    /// Output format; json prints one object per line, including the content
    #[arg(long, short, value_enum, value_name = "FORMAT", default_value = "table")]
    output: WatchFormat,
}

/// Delay before retrying a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The time for which the node may hold a long poll.
const LONG_POLL_TIMEOUT_MILLIS: &str = "30000";

/// Returns the current version, whose MD5 is empty if the configuration does not exist.
async fn state(config: &ConfigKeyArgs) -> Result<QueriedConfig, Failure> {
    // Connect anew, as the long poll does: the server's name may have moved since the last read.
    let server = config.scope.server.with_url(config.scope.server.url.clone());
    Ok(server.find(&QueryConfig(config.params())).await?.map(|found| found.data).unwrap_or_default())
}

/// Returns when the content may have changed.
async fn wait_for_change(config: &ConfigKeyArgs, md5: &str) -> Result<(), Failure> {
    let line = [&config.name, config.scope.group(), md5, &config.scope.namespace].join("\u{2}") + "\u{1}";
    let form =
        form_urlencoded::Serializer::new(String::new()).append_pair("Listening-Configs", &line).finish();
    let header = ("Long-Pulling-Timeout", LONG_POLL_TIMEOUT_MILLIS.to_owned());
    Ok(config.scope.server.long_poll("/v1/cs/configs/listener", form, header).await?)
}

fn write_file(file: &Path, text: &str) -> Result<(), Failure> {
    let written = super::follow_links(file).and_then(|target| AtomicFile::create(&target, PRIVATE)).and_then(
        |mut new| {
            if let Ok(old) = std::fs::metadata(file) {
                // The application that reads the file usually runs as another user. Only root may change the
                // owner, but changing the group may still succeed.
                let _ = fchown(new.as_file(), Some(old.uid()), Some(old.gid()))
                    .or_else(|_| fchown(new.as_file(), None, Some(old.gid())));
                new.as_file().set_permissions(old.permissions())?;
            }
            new.write_all(text.as_bytes())?;
            new.commit(Fsync::File).map(drop)
        },
    );
    written.map_err(Failure::file("write", file))
}

fn report(listen: &ListenArgs, state: &QueriedConfig) -> Result<(), Failure> {
    if let Some(file) = listen.to.as_deref().filter(|_| !state.md5.is_empty()) {
        write_file(file, &state.content)?;
    }
    let QueriedConfig { md5, content, last_modified: modified } = state;
    if matches!(listen.output, WatchFormat::Json) {
        print_line(
            &json!({"name": listen.config.name, "md5": md5, "modified": modified, "text": content})
                .to_string(),
        );
    } else if md5.is_empty() {
        print_line(&format!("{} does not exist", listen.config.name));
    } else {
        print_line(&format!("{} {md5} {} bytes, {}", listen.config.name, content.len(), date(*modified)));
    }
    Ok(())
}

/// Reports the current state, then every change. Retries while the node is unreachable.
pub(super) async fn run(listen: ListenArgs) -> Result<(), Failure> {
    let mut current = state(&listen.config).await?;
    report(&listen, &current)?;
    let mut last_failure = None;
    loop {
        let latest = match wait_for_change(&listen.config, &current.md5).await {
            Ok(()) => state(&listen.config).await,
            Err(reason) => Err(reason),
        };
        let previous = std::mem::replace(&mut last_failure, latest.as_ref().err().map(ToString::to_string));
        match latest {
            Ok(new) if new.md5 != current.md5 => {
                report(&listen, &new)?;
                current = new;
                if listen.once {
                    return Ok(());
                }
            }
            Ok(_) => {}
            Err(reason) => {
                if previous != last_failure {
                    warn(format!("{reason}; retrying"));
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}
