//! The command line: what can be asked of `muster`, and with which exit code it answers.

mod access;
mod arguments;
mod backup;
mod check_config;
mod config;
mod explain;
mod identity;
mod log;
mod node_api;
mod plugin;
mod probe;
mod raft;
#[cfg(test)]
mod reference;
mod restore;
mod serve;
mod signals;
mod status;

use clap::{Parser, Subcommand};
use muster_base::escape;
use rustix::fs::Mode;
use serde_json::Value;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::ExitCode;

/// Exit codes, as `muster --help` lists them.
pub mod exit {
    /// All went well.
    pub const OK: u8 = 0;
    /// Something went wrong while it ran; `status`, `raft doctor`: there are findings.
    pub const FAILED: u8 = 1;
    /// The command line or the settings are wrong. The same as clap's.
    pub const USAGE: u8 = 2;
    /// `probe run`: the verdict is failed or failed-now.
    pub const PROBE_FAILED: u8 = 3;
    /// `probe run`: the check could not tell.
    pub const PROBE_INCONCLUSIVE: u8 = 4;
    /// Told to stop a second time, so ended at once.
    pub const CUT_OFF: u8 = 130;
}

const EXIT_CODES: &str = "\
Exit codes:
  0    all went well; probe run: passed or warning
  1    something went wrong while it ran; status, raft doctor: there are findings; explain: a member did not answer
  2    the command line or the settings are wrong; raft, restore: the data directory cannot be used, or a node runs on it
  3    probe run: failed or failed-now
  4    probe run: inconclusive
  130  told to stop a second time, ended at once

Environment:
  MUSTER_CONFIG           the settings file of serve
  MUSTER_NAMESPACE        the namespace of config
  MUSTER_SERVER           the node that commands ask, over http://127.0.0.1:8848/nacos
  MUSTER_TOKEN            who commands are to it: a key of `muster access key add`, over what `muster login` kept
  MUSTER_CA               who issued its certificate, for https
  MUSTER_CERT             a certificate and its key, where the node wants one
  MUSTER_LOG              log level or directives, over log.level of the settings
  MUSTER_SECTION__KEY     any setting, over the file: MUSTER_HTTP__BIND=0.0.0.0:8848";

/// A service registry that speaks Nacos's protocols and checks health with WebAssembly components.
#[derive(Debug, Parser)]
#[command(name = "muster", version, after_help = EXIT_CODES, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node
    ///
    /// Prints one line on standard output when the node is ready, `muster ready http=IP:PORT udp=IP:PORT
    /// grpc=IP:PORT`, and keeps it in DATA-DIR/muster.ready for as long as that is true. The log goes to standard
    /// error. SIGTERM and SIGINT stop it: what was accepted is answered within http.grace. Another signal, more than
    /// a second later, ends it at once. SIGHUP reads [log], [secrets], [grpc.tls] and [http.tls] again, with the
    /// certificates.
    Serve {
        /// The settings; host/server/reference.toml documents every key
        #[arg(long, value_name = "FILE", env = "MUSTER_CONFIG")]
        config: PathBuf,
    },
    /// Check a settings file, and say all that is wrong with it
    ///
    /// Opens no port and changes no data. Reads the environment, the files of [secrets], [grpc.tls] and [http.tls] as
    /// serve would, and loads the plugins that a start would load, installed ones included.
    CheckConfig {
        /// The settings
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Show a whole cluster at a glance, and say whether all is well
    ///
    /// Asks one node, which asks the others: one row for each member, then what is wrong and what to do. LAG is what a
    /// member lacks of the log, WRITES whether persistent instances can be registered through it. Exit code 0: all is well.
    /// 1: it is not, or the node does not answer.
    Status(status::Status),
    /// Ask a running node why: why an instance is healthy or not, why a subscriber sees the list it sees
    Explain {
        #[command(subcommand)]
        command: explain::Command,
    },
    /// Read, publish and search configurations, and take changes back
    Config {
        #[command(subcommand)]
        command: config::Command,
    },
    /// Log in to a node, for the commands that follow
    ///
    /// The password is asked for, or read from standard input. The login is kept in ~/.config/muster/logins.json, which only you
    /// can read. On the machine of a node, its own user needs no login.
    Login(access::Login),
    /// Forget a login
    Logout(access::Logout),
    /// Say who may do what: users, roles, keys for machines
    Access {
        #[command(subcommand)]
        command: access::Command,
    },
    /// Show who changed what, when, and from where
    ///
    /// What people change is recorded, in the cluster itself, without secrets; beyond 45,000 entries, the user with the most
    /// loses the oldest. Configurations
    /// have a history of their own, too, with their texts: `muster config history`.
    Audit(access::Audit),
    /// Run a health check by hand
    Probe {
        #[command(subcommand)]
        command: probe::Command,
    },
    /// Write, build, look at, try and test plugins
    Plugin {
        #[command(subcommand)]
        command: plugin::Command,
    },
    /// Write everything durable of a running node or cluster into a file
    ///
    /// Configurations with their history and beta releases, namespaces, users, roles, keys, the audit log, quotas, persistent
    /// instances, service metadata, overlays, switches and installed plugins, as they are at one moment, with every write that
    /// was acknowledged before the command began. Any member may be asked; it goes on taking writes meanwhile. Every row is
    /// verified as it is read. The file appears when it is complete and on the disk; only its owner can read it. It is JSON,
    /// one object a line, and ends with a digest, so that `muster restore` notices whatever is missing or changed.
    ///
    /// Treat a backup as a secret: it holds the content of every configuration, also of deleted ones in the history, the hashes
    /// of all passwords and keys, and passwords written into the settings of a health check instead of secret:NAME. It does not
    /// hold ephemeral instances, the settings of the nodes, or what [secrets] names.
    ///
    /// Once there is an administrator, the command needs a login or a key in MUSTER_TOKEN with the permission backups/*=r,
    /// unless the node's own user runs it on the node's machine.
    Backup(backup::Backup),
    /// Make the data directory of a new node or cluster of a backup
    ///
    /// Reads what `muster backup` or `muster raft export` wrote. The directory must be empty or missing. The new node is the
    /// only member of a new Raft group: to nodes of the old cluster it is a stranger, and both may run at the same time.
    /// Start it; the other members of the new cluster start with empty data directories, and get everything from it.
    ///
    /// Users, passwords and keys are restored; logins are not, so everybody logs in again.
    ///
    /// A backup that is damaged or not complete is refused, and nothing is left in the directory. Run it as the user that
    /// the node runs as.
    Restore(restore::Restore),
    /// Look after the durable data: of a running node, and of a stopped one
    Raft {
        #[command(subcommand)]
        command: raft::Command,
    },
}

/// Why a command failed, with its exit code.
#[derive(Debug)]
pub(crate) struct Failure {
    code: u8,
    message: String,
}

impl Failure {
    pub(crate) fn new(code: u8, message: impl std::fmt::Display) -> Self {
        Self { code, message: message.to_string() }
    }

    pub(crate) const fn code(&self) -> u8 {
        self.code
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }
}

/// Does what the command line says. While a node runs, `give_back` is called each second: it gives back memory that nothing uses.
pub fn run(cli: Cli, give_back: fn()) -> ExitCode {
    if matches!(cli.command, Command::Serve { .. } | Command::Restore(_) | Command::Raft { .. }) {
        // Every file that these commands create may hold users' data.
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
    }
    let done = match cli.command {
        Command::Serve { config } => serve::run(&config, give_back),
        Command::CheckConfig { file } => check_config::run(&file),
        Command::Status(status) => status::run(&status),
        Command::Explain { command } => explain::run(command),
        Command::Config { command } => config::run(command),
        Command::Login(login) => access::log_in(&login),
        Command::Logout(logout) => access::log_out(&logout),
        Command::Access { command } => access::run(command),
        Command::Audit(audit) => access::audit(&audit),
        Command::Probe { command } => probe::run(command),
        Command::Plugin { command } => plugin::run(command),
        Command::Backup(backup) => backup::run(&backup),
        Command::Restore(restore) => restore::run(&restore),
        Command::Raft { command } => raft::run(command),
    };
    match done {
        Ok(code) => ExitCode::from(code),
        Err(Failure { code, message }) => {
            eprint_line(&format!("muster: {message}"));
            ExitCode::from(code)
        }
    }
}

/// Writes to standard output, with control characters escaped. A reader that has gone away (`muster … | head`) is no fault of ours.
pub(crate) fn print_line(text: &str) {
    use std::io::Write;
    let _ = writeln!(std::io::stdout(), "{}", escape::lines(text));
}

pub(crate) fn eprint_line(text: &str) {
    use std::io::Write;
    let _ = writeln!(std::io::stderr(), "{}", escape::lines(text));
}

/// Escapes every string in a node's response for display, so that a line break in users' text cannot forge a line of output.
pub(crate) fn escaped(value: &Value) -> Value {
    match value {
        Value::String(text) => escape::line(text).into(),
        Value::Array(items) => items.iter().map(escaped).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (escape::line(name), escaped(value))).collect()
        }
        other => other.clone(),
    }
}

/// A runtime for commands that are over soon.
pub(crate) struct Runtime(tokio::runtime::Runtime);

impl Runtime {
    /// Runs `work` to its end. In a box: the runtime would be compiled again for each command.
    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        let work: Pin<Box<dyn Future<Output = T> + '_>> = Box::pin(work);
        self.0.block_on(work)
    }
}

pub(crate) fn runtime() -> Result<Runtime, Failure> {
    let built = tokio::runtime::Builder::new_current_thread().enable_all().build();
    built.map(Runtime).map_err(|error| Failure::new(exit::FAILED, format!("cannot start: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_sound() {
        Cli::command().debug_assert();
    }

    #[test]
    fn former_command_and_flag_names_parse_like_the_current_ones() {
        for (line, former, current) in [
            ("access _", "first", "bootstrap"),
            ("access _ config", "rights", "permissions"),
            ("access role _ readers ann", "give", "assign"),
            ("access role _ readers ann", "take", "unassign"),
            ("access role _ readers dev:*:* r", "allow", "grant"),
            ("access role _ readers dev:*:* r", "deny", "revoke"),
            ("access user _ ann", "appoint", "promote"),
            ("access user _ ann", "dismiss", "demote"),
            ("audit _ ann", "--by", "--actor"),
            ("audit _ orders", "--about", "--target"),
            ("config quota _ 5", "--most", "--max-count"),
            ("config delete a.yaml _ beta", "--gray", "--beta"),
            ("plugin run file _ /etc", "--folder", "--directory"),
            ("plugin record file --out a.trace _ /etc", "--folder", "--directory"),
            ("plugin fuzz TCP a.trace _ b.trace", "--keep", "--save-trace"),
        ] {
            let parse = |name| {
                let line = format!("muster {}", line.replace('_', name));
                format!("{:?}", Cli::try_parse_from(line.split(' ')).unwrap())
            };
            assert_eq!(parse(former), parse(current));
        }
    }
}
