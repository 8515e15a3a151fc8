//! The arguments of `muster import`, and the source that they name.

use super::progress::Progress;
use crate::migration::Side;
use crate::source::{Dialect, Dump, DumpOptions, Selection, ServerOptions};
use http::Uri;
use muster_base::clock::Clock;
use muster_base::secret::{Secret, env_var};
use muster_base::text::read_text;
use muster_command::node_api::NodeClient;
use muster_command::output::OutputArgs;
use muster_command::{Failure, identity};
use muster_core::Millis;
use std::path::{Path, PathBuf};
use std::time::Duration;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum ConflictPolicy {
    /// Write nothing at all
    Abort,
    /// Keep what Muster has, and import the rest
    Skip,
    /// Replace what Muster has
    Overwrite,
}

#[derive(Debug, clap::Args)]
#[allow(missing_docs, reason = "clap would show it as the description of the command")]
pub struct ImportArgs {
    /// URL of a running Nacos, such as http://nacos-1:8848, or the path of an SQL dump of its database.
    /// Separate the URLs of several servers of one cluster with commas
    #[arg(value_name = "SOURCE")]
    pub(super) source: String,
    /// Write the plan, and verify every MD5
    #[arg(long)]
    apply: bool,
    /// Apply, then keep copying changes and ephemeral instances until stopped
    #[arg(long)]
    pub(super) follow: bool,
    /// With --follow, also write to Nacos: Muster's ephemeral instances, and its configurations while Muster
    /// is the writable side. Alone, add that to the plan
    #[arg(long, conflicts_with = "verify")]
    pub(super) two_way: bool,
    /// With --two-way, also copy Muster's secrets to Nacos, which stores them in plain text
    #[arg(long, requires = "two_way")]
    pub(super) copy_secrets: bool,
    /// Side on which configurations are writable when --two-way begins a migration; a restart keeps
    /// the current one
    #[arg(long, value_enum, value_name = "SIDE", default_value = "nacos", requires = "two_way")]
    pub(super) writable: Side,
    /// Compare what clients get from the source and from Muster, instead of printing the plan
    /// or after --apply
    #[arg(long, conflicts_with = "follow")]
    pub(super) verify: bool,
    /// List the providers and gRPC connections that Nacos still has, instead of printing the plan
    #[arg(long, conflicts_with_all = ["apply", "follow", "verify", "two_way"])]
    pub(super) clients: bool,
    /// Time that providers get to register again after an outage of Nacos
    #[arg(long, hide = true, default_value = "60s", value_parser = muster_command::arguments::deadline)]
    pub(super) refill_time: Duration,
    /// Pause between two rounds of --follow
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = interval, requires = "follow")]
    pub(super) interval: Duration,
    /// Action for items that differ from data written on Muster
    #[arg(long, value_enum, value_name = "POLICY", default_value = "abort")]
    pub(super) on_conflict: ConflictPolicy,
    /// Accept that the items which the plan lists as left out are not imported
    #[arg(long)]
    pub(super) allow_partial: bool,
    /// Import only the namespace with this ID or name in the source; may be repeated [default: all]
    #[arg(long, short, value_name = "NAMESPACE")]
    pub(super) namespace: Vec<String>,
    /// Also import the history of this many days
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..))]
    history: Option<u32>,
    /// Leave out the metadata that Dubbo providers write again when they start
    #[arg(long)]
    skip_dubbo_metadata: bool,
    /// Leave out users, roles and permissions
    #[arg(long)]
    skip_users: bool,
    /// Time zone of the times in a dump, such as Asia/Shanghai or +08:00 [default: this machine's]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
    /// SQL dialect of a dump's backslash escapes: mysql or standard [default: detected]
    #[arg(long, value_name = "DIALECT", value_parser = dialect)]
    dialect: Option<Dialect>,
    /// Import a dump although no content with non-ASCII text matches its MD5
    #[arg(long)]
    allow_garbled: bool,
    /// Database or schema with Nacos's tables, if a dump has several
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Administrator of the source. The password comes from --source-password-file, MUSTER_SOURCE_PASSWORD or
    /// a prompt
    #[arg(long, value_name = "NAME", env = "MUSTER_SOURCE_USER")]
    source_user: Option<String>,
    /// File with the password of --source-user
    #[arg(long, value_name = "FILE", requires = "source_user")]
    source_password_file: Option<PathBuf>,
    /// PEM file with the CA certificate of the source, if it is not a public CA
    #[arg(long, value_name = "FILE")]
    source_ca: Option<PathBuf>,
    /// PEM file with a client certificate and its key, for mutual TLS with the source
    #[arg(long, value_name = "FILE")]
    source_cert: Option<PathBuf>,
    #[command(flatten)]
    pub(super) server: NodeClient,
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

fn interval(text: &str) -> Result<Duration, String> {
    let interval = muster_command::arguments::deadline(text)?;
    if interval > Duration::from_secs(30) {
        Err("at most 30s, or imported instances would expire".into())
    } else {
        Ok(interval)
    }
}

fn dialect(text: &str) -> Result<Dialect, &'static str> {
    text.parse().map_err(|_| "expected mysql or standard")
}

/// Returns the URLs of a source.
pub(super) fn split_urls(source: &str) -> impl Iterator<Item = &str> {
    source.split(',').map(str::trim)
}

impl ImportArgs {
    /// Returns a client without credentials for each URL of the source.
    /// Rejects options for the other kind of source.
    pub(super) fn source_clients(&self) -> Result<Vec<NodeClient>, Failure> {
        if self.two_way && self.apply && !self.follow {
            return Err(Failure::usage("--two-way writes only with --follow"));
        }
        if !self.source.contains("://") {
            let flags = [
                (self.follow, "--follow"),
                (self.verify, "--verify"),
                (self.two_way, "--two-way"),
                (self.clients, "--clients"),
            ];
            if let Some((_, flag)) = flags.into_iter().find(|(is_set, _)| *is_set) {
                return Err(Failure::usage(format!(
                    "{flag} needs the URL of a running server, such as http://nacos-1:8848"
                )));
            }
            if !Path::new(&self.source).exists() {
                return Err(Failure::usage(
                    "SOURCE is neither a file nor a URL that begins with http:// or https://",
                ));
            }
            return Ok(Vec::new());
        }
        if self.source.contains(['@', '?']) {
            return Err(Failure::usage(
                "the source's URL must have no password and no query: use --source-user",
            ));
        }
        if self.time_zone.is_some() || self.dialect.is_some() || self.allow_garbled || self.database.is_some()
        {
            return Err(Failure::usage(
                "--allow-garbled, --database, --time-zone and --dialect apply only to a dump",
            ));
        }
        let client = |url: &str| {
            let url =
                url.parse::<Uri>().ok().filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
            let url =
                url.ok_or_else(|| Failure::usage("the source's URL must look like http://nacos-1:8848"))?;
            Ok(self.server.for_foreign(url, self.source_ca.clone(), self.source_cert.clone()))
        };
        split_urls(&self.source).map(client).collect()
    }

    pub(super) const fn will_apply(&self) -> bool {
        self.apply || self.follow
    }

    pub(super) fn selection(&self, namespaces: Vec<String>) -> Selection {
        Selection {
            access: !self.skip_users,
            history_since: self.history.map(|days| Clock::system().date() - Millis(u64::from(days) * DAY_MS)),
            skip_dubbo_metadata: self.skip_dubbo_metadata,
            namespaces,
            ..Selection::default()
        }
    }

    /// Reads and validates the whole dump.
    pub(super) fn open_dump(&self) -> Result<Dump, Failure> {
        let options = DumpOptions {
            time_zone: self.time_zone.clone(),
            dialect: self.dialect,
            allow_garbled: self.allow_garbled,
            database: self.database.clone(),
        };
        let mut progress = Progress::start();
        let mut report = |read: u64, size: u64| {
            progress.update(|| format!("reading: {} of {} MiB", read >> 20, size >> 20))
        };
        Dump::open(Path::new(&self.source), &options, &mut report).map_err(Failure::failed)
    }

    pub(super) fn server_options(&self) -> Result<ServerOptions, Failure> {
        let login = match &self.source_user {
            Some(user) => Some((user.clone(), self.source_password(user)?)),
            None => None,
        };
        let urls = split_urls(&self.source).map(str::to_owned).collect();
        Ok(ServerOptions { urls, login, ca: self.source_ca.clone(), cert: self.source_cert.clone() })
    }

    fn source_password(&self, user: &str) -> Result<Secret, Failure> {
        if let Some(path) = &self.source_password_file {
            let text = read_text(path).map_err(Failure::file("read", path))?;
            return Ok(Secret::new(text.trim_end_matches(['\r', '\n'])));
        }
        match env_var("MUSTER_SOURCE_PASSWORD").filter(|password| !password.is_empty()) {
            Some(password) => Ok(Secret::new(&password)),
            None => identity::password(&format!("password of {user} at {}: ", self.source)),
        }
    }
}
