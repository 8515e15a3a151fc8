//! `muster config listen`: long-polls for changes, like a client.

use super::output::date;
use super::{Of, encoded};
use crate::print_line;
use http::{Method, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use muster_base::atomic_file::{AtomicFile, Fsync, PRIVATE};
use serde_json::json;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Arguments of `config listen`.
#[derive(Debug, clap::Args)]
pub(crate) struct Listen {
    #[command(flatten)]
    of: Of,
    /// Write each new text into this file; whoever reads it finds the old or the new one, whole. A file that is there keeps
    /// its owner and mode, and a symbolic link is followed; a new one is for this user alone
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Exit after the first change
    #[arg(long)]
    once: bool,
    /// Print one JSON object per line, including the content
    #[arg(long)]
    json: bool,
}

/// Delay before retrying a failed request.
const AGAIN: Duration = Duration::from_secs(1);
/// How long the node may hold a long poll.
const HELD: &str = "30000";
/// Maximum response size. A response names a single configuration.
const MOST: usize = 64 << 10;

/// Current state of the configuration.
#[derive(Default, PartialEq)]
struct State {
    /// Empty if the configuration does not exist.
    md5: String,
    text: String,
    modified: u64,
}

async fn state(of: &Of) -> Result<State, String> {
    let fields = encoded(of.fields());
    let path = format!("/v3/client/cs/config?{fields}");
    let found = match of.place.server.ask(Method::GET, &path, hyper::body::Bytes::new()).await {
        Ok(found) => found,
        Err(why) if why.contains("resource not found") => return Ok(State::default()),
        Err(why) => return Err(why),
    };
    let text = |name: &str| found[name].as_str().unwrap_or_default().to_owned();
    Ok(State {
        md5: text("md5"),
        text: text("content"),
        modified: found["lastModified"].as_u64().unwrap_or_default(),
    })
}

/// Returns when the content may have changed.
async fn changed(of: &Of, md5: &str) -> Result<(), String> {
    let line = [&of.name, of.group(), md5, &of.place.namespace].join("\u{2}") + "\u{1}";
    let form = encoded([("Listening-Configs", line.as_str())]);
    let read = async |reply: Response<Incoming>| {
        let status = reply.status();
        let body =
            Limited::new(reply.into_body(), MOST).collect().await.map_err(|error| error.to_string())?;
        match status {
            StatusCode::OK => Ok(()),
            _ => Err(String::from_utf8_lossy(&body.to_bytes()).into_owned()),
        }
    };
    let headers = vec![("Long-Pulling-Timeout", HELD.to_owned())];
    of.place.server.post_form("/v1/cs/configs/listener", form, headers, read).await
}

fn write(file: &Path, text: &str) -> Result<(), String> {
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
    written.map_err(|error| format!("{}: {error}", file.display()))
}

fn tell(listen: &Listen, state: &State) -> Result<(), String> {
    if let Some(file) = listen.to.as_deref().filter(|_| !state.md5.is_empty()) {
        write(file, &state.text)?;
    }
    let State { md5, text, modified } = state;
    if listen.json {
        print_line(
            &json!({"name": listen.of.name, "md5": md5, "modified": modified, "text": text}).to_string(),
        );
    } else if md5.is_empty() {
        print_line(&format!("{} does not exist", listen.of.name));
    } else {
        print_line(&format!("{} {md5} {} bytes, {}", listen.of.name, text.len(), date(&json!(modified))));
    }
    Ok(())
}

/// Reports the current state, then every change. Retries while the node is unreachable.
pub(super) async fn run(listen: Listen) -> Result<(), String> {
    let mut known = state(&listen.of).await?;
    tell(&listen, &known)?;
    loop {
        let news = match changed(&listen.of, &known.md5).await {
            Ok(()) => state(&listen.of).await,
            Err(why) => Err(why),
        };
        match news {
            Ok(new) if new.md5 != known.md5 => {
                tell(&listen, &new)?;
                known = new;
                if listen.once {
                    return Ok(());
                }
            }
            Ok(_) => {}
            Err(why) => {
                crate::eprint_line(&format!("muster: {why}; retrying"));
                tokio::time::sleep(AGAIN).await;
            }
        }
    }
}
