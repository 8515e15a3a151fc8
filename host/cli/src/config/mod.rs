//! `muster config`: configurations from the shell, for people and for scripts.

mod archive;
mod diff;
mod list;
mod listen;
mod namespace;
pub(super) mod output;
mod quota;
mod text;

use super::node_api::Server;
use super::{Failure, exit, runtime};
use form_urlencoded::Serializer;
use http::Method;
use hyper::body::Bytes;
use muster_core::config::canonical_namespace;
use output::Output;
use serde_json::Value;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Print the text of a configuration, byte for byte
    Get {
        #[command(flatten)]
        of: Of,
        /// Print all that is known of it
        #[command(flatten)]
        output: Output,
    },
    /// Publish a text
    ///
    /// From a file, or from standard input: `muster config set app.yaml < app.yaml`. The type follows from the ending of the
    /// name unless it is given.
    Set(text::Set),
    /// Remove a configuration; it can be brought back by rollback
    Delete {
        #[command(flatten)]
        of: Of,
        /// Remove only the version for some clients that has this name; explain config lists them
        #[arg(long = "beta", alias = "gray", value_name = "VERSION", value_parser = text::some)]
        gray: Option<String>,
    },
    /// List configurations
    List {
        #[command(flatten)]
        place: Place,
        /// Which ones; * stands for anything
        #[arg(value_name = "PATTERN", default_value = "*")]
        pattern: String,
        /// Only those whose text holds this
        #[arg(long, value_name = "TEXT")]
        containing: Option<String>,
        #[command(flatten)]
        output: Output,
    },
    /// Print the lines of all configurations that hold a text
    Search {
        #[command(flatten)]
        place: Place,
        /// What to look for
        #[arg(value_name = "TEXT")]
        text: String,
        #[command(flatten)]
        output: Output,
    },
    /// List what was changed: by whom, when, and from where
    History {
        #[command(flatten)]
        of: Of,
        /// Print the text of this record instead: the new one where it says I, the one before where it says U or D
        #[arg(value_name = "NUMBER")]
        number: Option<u64>,
        #[command(flatten)]
        output: Output,
    },
    /// Compare two versions; exit code 1: they differ
    ///
    /// `diff NAME` shows the last change, `diff NAME 12` what changed since record 12 of the history, `diff NAME 12 15` what lies
    /// between two records, and `diff NAME --file app.yaml` what publishing the file would change.
    Diff(diff::Diff),
    /// Take a change back: an update, a creation or a deletion
    ///
    /// Restores the content from before that change. Taking a creation back deletes the configuration, so it is refused if the
    /// configuration has changed since.
    Rollback {
        #[command(flatten)]
        of: Of,
        /// The number that history shows
        #[arg(value_name = "NUMBER")]
        number: u64,
    },
    /// Save configurations in a zip archive, which every Nacos imports
    Export(archive::Export),
    /// Publish what is in a zip archive that Muster, Nacos or r-nacos exported
    Import(archive::Import),
    /// Show or say how many configurations there may be, and how long
    ///
    /// In a namespace (--namespace), a group of the default one (--group), or the whole cluster.
    Quota(quota::Quota),
    /// Say when a configuration changes, and keep a file as it is
    Listen(listen::Listen),
}

/// Where configurations are.
#[derive(Debug, clap::Args)]
pub(super) struct Place {
    #[command(flatten)]
    server: Server,
    /// The namespace
    #[arg(long, short, value_name = "ID", env = "MUSTER_NAMESPACE", default_value = "public")]
    namespace: String,
    /// The group
    #[arg(long, short, value_name = "GROUP")]
    group: Option<String>,
}

/// A configuration.
#[derive(Debug, clap::Args)]
pub(super) struct Of {
    #[command(flatten)]
    place: Place,
    /// Its name: the data id
    #[arg(value_name = "NAME")]
    name: String,
}

const PATH: &str = "/v3/admin/cs";

type Fields<'a> = Vec<(&'a str, &'a str)>;

impl Of {
    fn group(&self) -> &str {
        self.place.group.as_deref().unwrap_or(muster_core::ids::DEFAULT_GROUP)
    }

    fn fields(&self) -> Fields<'_> {
        vec![("dataId", &self.name), ("groupName", self.group()), ("namespaceId", &self.place.namespace)]
    }

    /// The text for everybody; blank where there is none.
    async fn text(&self) -> Result<String, String> {
        match self.ask(Method::GET, "/config", Vec::new()).await {
            Ok(found) => Ok(found["content"].as_str().unwrap_or_default().to_owned()),
            Err(why) if why.contains("Config not exist") => Ok(String::new()),
            Err(why) => Err(why),
        }
    }

    async fn ask(&self, method: Method, path: &str, more: Fields<'_>) -> Result<Value, String> {
        let fields = self.fields().into_iter().chain(more);
        self.place.server.ask(method, &format!("{PATH}{path}?{}", encoded(fields)), Bytes::new()).await
    }
}

impl std::fmt::Display for Of {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{}/{} in namespace {}",
            self.group(),
            self.name,
            canonical_namespace(&self.place.namespace)
        )
    }
}

fn encoded<'a>(fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    Serializer::new(String::new()).extend_pairs(fields).finish()
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    let done = runtime()?.block_on(async {
        match command {
            Command::Get { of, output } => text::get(&of, output).await,
            Command::Set(set) => text::set(set).await,
            Command::Delete { of, gray } => text::delete(&of, gray.as_deref()).await,
            Command::List { place, pattern, containing, output } => {
                list::list(&place, &pattern, containing.as_deref(), output).await
            }
            Command::Search { place, text, output } => list::search(&place, &text, output).await,
            Command::History { of, number: Some(number), output } => text::record(&of, number, output).await,
            Command::History { of, number: None, output } => list::history(&of, output).await,
            Command::Diff(diff) => return diff::run(diff).await,
            Command::Rollback { of, number } => text::roll_back(&of, number).await,
            Command::Export(export) => archive::export(export).await,
            Command::Import(import) => archive::import(import).await,
            Command::Quota(quota) => quota::run(quota).await,
            Command::Listen(listen) => listen::run(listen).await,
        }
        .map(|()| exit::OK)
    });
    done.map_err(|why| Failure::new(exit::FAILED, why))
}

/// Returns the path that `path` finally links to, which need not exist. Replacing that file leaves the links in place.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    /// Source: Linux's `MAXSYMLINKS`.
    const MAX_LINKS: usize = 40;
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        if !path.is_symlink() {
            return Ok(path);
        }
        let target = path.read_link()?;
        path.pop();
        path.push(target);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

/// A text that was written in a file of the user's, or on standard input.
fn read(path: Option<&PathBuf>) -> Result<String, String> {
    muster_config::encoding::decode(read_bytes(path)?).map_err(|error| error.to_string())
}

fn read_bytes(path: Option<&PathBuf>) -> Result<Vec<u8>, String> {
    match path.filter(|path| path.as_os_str() != "-") {
        Some(path) => std::fs::read(path).map_err(|error| format!("{}: {error}", path.display())),
        None => {
            let mut bytes = Vec::new();
            let read = std::io::Read::read_to_end(&mut std::io::stdin().lock(), &mut bytes);
            read.map(|_| bytes).map_err(|error| format!("standard input: {error}"))
        }
    }
}
