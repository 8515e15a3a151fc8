//! The `muster` command line: commands and exit codes.

mod access;
mod backup;
mod check_config;
mod config;
mod documentation;
mod explain;
mod health;
mod help;
mod incidents;
mod init;
mod invocation;
mod log;
mod lookup;
mod namespace;
mod naming;
mod origin;
mod overrides;
mod plugin;
mod raft;
#[cfg(test)]
mod reference;
mod reload;
mod restore;
mod scope;
mod serve;
mod site;
mod status;
mod suggestions;
mod systemd;

use clap::{Parser, Subcommand};
use invocation::command;
use muster_command::{
    Failure, Progress, arguments, columns, eprint_line, escaped, exit, identity, local_node, node_api,
    node_error, output, print_line, runtime, signals, warn,
};
use muster_import::migration;
use rustix::fs::Mode;
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Exit codes:
  0    success; plugin run, probe run: passed or warning
  1    runtime error; status, health, raft doctor: problems found; explain: a member did not respond
  2    invalid arguments or settings; raft, restore: the data directory is unusable or in use
  3    plugin run, probe run: failed or failed-now
  4    plugin run, probe run: inconclusive
  130  forced exit after a second stop signal

Environment:
  MUSTER_CONFIG           settings file (default: /etc/muster/muster.toml, if it exists)
  MUSTER_NAMESPACE        namespace ID or name, for commands whose default is public
  MUSTER_SERVER           node to connect to (default: http://127.0.0.1:8848/nacos)
  MUSTER_TOKEN            API key from `muster access key add`; overrides `muster login`
  MUSTER_CA               CA certificate file, for https
  MUSTER_CERT             client certificate and key file, for mutual TLS
  MUSTER_LOG              log level or directives; overrides log.level
  MUSTER_SECTION__KEY     overrides any setting: MUSTER_HTTP__BIND=0.0.0.0:8848

--server, --ca, --cert, --output (-o) and --namespace (-n) may also precede a command that has them.

Manual:
  /usr/share/doc/muster/manual/index.html  Debian package
  share/doc/muster/manual/index.html       tarball";

/// A Nacos-compatible service registry with WebAssembly health checks.
#[derive(Debug, Parser)]
#[command(name = "muster", version, after_help = AFTER_HELP, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node
    ///
    /// When the node is ready, it prints `muster ready http=IP:PORT udp=IP:PORT grpc=IP:PORT` on standard
    /// output and keeps that line in DATA-DIR/muster.ready while it stays ready. Logs go to standard error.
    /// SIGTERM and SIGINT start a graceful shutdown: accepted requests finish within http.shutdown-timeout. A
    /// second signal, more than a second later, exits immediately. SIGHUP reloads health checks, hooks,
    /// filters, sites, secrets, grants, TLS and the log level; an invalid file changes nothing.
    /// Files of secrets are also reloaded when they change.
    ///
    /// Without a settings file, the node listens on 127.0.0.1:8848 and keeps its data in
    /// ~/.local/share/muster.
    Serve {
        /// Settings file; `muster init --reference` documents every key. Default: MUSTER_CONFIG, or
        /// /etc/muster/muster.toml if it exists
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Write a settings file for one node, or for each member of a cluster
    ///
    /// Writes the settings and a generated cluster secret. For a cluster, each member gets a directory, which
    /// has the member list too. On an address other than loopback, the settings require logins, and have a
    /// generated key that encrypts the cipher- configurations. To grow or restore an existing node, pass
    /// --from. Never overwrites a file.
    Init(init::InitArgs),
    /// Validate a settings file and report all errors
    ///
    /// Opens no ports and changes no data. Reads the environment and the files of [secrets], [grpc.tls] and
    /// [http.tls] as serve would, and loads the same plugins, including installed ones.
    CheckConfig {
        /// Settings file. Default: the settings that serve would use
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
        #[command(flatten)]
        output: output::OutputArgs,
    },
    /// Reload the settings of a node on this machine, and report its result
    ///
    /// Sends SIGHUP, and waits. The node applies all that it can. Exits with 0 only if the node reports that
    /// the whole file is in effect, and so with 1 if a setting is rejected or needs a restart. Run it as the
    /// node's user; the systemd unit does so for `systemctl reload`.
    Reload(reload::ReloadArgs),
    /// Check whether the node on this machine is ready
    ///
    /// Takes the port, context path and TLS from the settings that serve would use, and needs no login. Exits
    /// with 0 if the node is ready for clients, and with 1 otherwise.
    Health(health::HealthArgs),
    /// Show the status of the cluster and report problems
    ///
    /// Queries all members through one node. Prints a row per member, then any problems and how to fix them.
    /// LAG is the number of log entries that a member is behind; WRITES is whether it can register persistent
    /// instances. Exits with 0 if the cluster is healthy, and 1 if it is not or the node does not respond.
    ///
    /// After you start or restart a member, pass --wait. It reports its progress on standard error.
    Status(status::ClusterStatusArgs),
    /// Show what is down, since when, and what changed before
    ///
    /// Groups the failures and losses of instances that began together, and names what they have in common.
    /// Then lists the other problems of services, such as checks without verdicts. It considers only the
    /// services and changes that you may read. Incidents do not change the exit code.
    Incidents(incidents::IncidentArgs),
    /// Explain an instance's health, a subscriber's list or a client's configuration
    Explain {
        #[command(subcommand)]
        command: explain::Command,
    },
    /// List and watch services, and set the health check of one
    Service {
        #[command(subcommand)]
        command: naming::service::Command,
    },
    /// Bind a health check to a namespace or a pattern, and list all checks
    Check {
        #[command(subcommand)]
        command: naming::check::Command,
    },
    /// List, register, enable and disable instances
    Instance {
        #[command(subcommand)]
        command: naming::instance::Command,
    },
    /// Make services, checks and persistent instances match a file
    ///
    /// Validates the file and its checks, then makes the changes, and starts no more once one has
    /// failed. Applying a file again changes nothing. What the file omits stays as it is, unless you pass
    /// --prune; services and bindings are never deleted.
    /// It first probes with new checks, and warns if a healthy instance would fail.
    Apply(naming::apply::ApplyArgs),
    /// Read, publish, search and roll back configurations
    Config {
        #[command(subcommand)]
        command: config::Command,
    },
    /// List, create, rename and delete namespaces
    Namespace {
        #[command(subcommand)]
        command: namespace::Command,
    },
    /// Show or test the other sites to which callers fall back, or move calls there
    Site {
        #[command(subcommand)]
        command: site::Command,
    },
    /// Log in to a node and store the token for later commands
    ///
    /// Prompts for the password or reads it from standard input. The token is stored in
    /// ~/.config/muster/logins.json, which only you can read. On a node's machine, the user that runs the
    /// node needs no login.
    Login(access::LoginArgs),
    /// Remove the stored login for a node
    Logout(access::LogoutArgs),
    /// Manage users, roles, permissions and API keys
    Access {
        #[command(subcommand)]
        command: access::Command,
    },
    /// Show the audit log: who changed what, when, and from where
    ///
    /// The log is stored in the cluster and contains no secrets. Beyond 45,000 entries, the oldest entries of
    /// the user with the most are dropped. For the content of changed configurations, see
    /// `muster config history`.
    Audit(access::AuditArgs),
    /// Try the member lookup that the settings files name, and switch to it
    Lookup {
        #[command(subcommand)]
        command: lookup::Command,
    },
    /// Run a health check manually
    Probe {
        #[command(subcommand)]
        command: ProbeCommand,
    },
    /// Develop, test, sign and manage plugins
    Plugin {
        #[command(subcommand)]
        command: plugin::Command,
    },
    /// Import the data of a Nacos, from a running server or an SQL dump
    ///
    /// Copies namespaces, configurations with their beta releases, users with their passwords, roles and
    /// permissions. From a running server it also copies services, checks and persistent instances. It writes
    /// to the source only with --follow --two-way.
    ///
    /// Without --apply or --follow, it prints the plan and writes nothing. It can be interrupted and
    /// repeated: what is already there is not written again. It needs an administrator of Muster.
    Import(Box<muster_import::ImportArgs>),
    /// Show, switch or end a two-way migration from Nacos
    Migration {
        #[command(subcommand)]
        command: migration::Command,
    },
    /// Back up all durable data of a running node or cluster
    ///
    /// Takes a consistent snapshot of configurations with their history and beta releases, namespaces, users,
    /// roles, keys, the audit log, quotas, persistent instances, service metadata, overlays, switches and
    /// installed plugins. It includes every write acknowledged before the command started. You can back up
    /// through any member; it keeps accepting writes. Every row is verified as it is read. The file appears
    /// only when it is complete and on disk, and only its owner can read it. It holds one JSON object per
    /// line and ends with a digest, so `muster restore` detects missing or changed data.
    ///
    /// Treat a backup as a secret: it holds the content of every configuration, including deleted ones in the
    /// history, the hashes of all passwords and keys, and passwords written into health check settings
    /// instead of secret:NAME. It does not hold ephemeral instances, node settings, or the values of
    /// [secrets].
    ///
    /// Once there is an administrator or clients must log in, the command needs a login or a key in
    /// MUSTER_TOKEN with the permission backups/*=r, unless the node's own user runs it on the node's
    /// machine.
    Backup(backup::BackupArgs),
    /// Restore a backup into the data directory of a new node or cluster
    ///
    /// Reads the output of `muster backup` or `muster raft export`. The directory must have no other data.
    /// The restored node is the only member of a new Raft group, independent of the old cluster; both may run
    /// at the same time. Start it, then start the other members with empty data directories: they replicate
    /// all data from it.
    ///
    /// Users, passwords and keys are restored. Users must log in again, unless you pass --keep-logins.
    ///
    /// A corrupt or incomplete backup is rejected and leaves the directory empty. Run this command as the
    /// user that runs the node.
    Restore(restore::RestoreArgs),
    /// Inspect and repair the Raft group and its durable data
    Raft {
        #[command(subcommand)]
        command: raft::Command,
    },
    /// Print a shell completion script
    ///
    /// For example, add `source <(muster completion bash)` to ~/.bashrc.
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the man pages
    #[command(hide = true)]
    Man {
        /// Directory for the pages
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
enum ProbeCommand {
    /// Probe a target once: `muster plugin run` for a health check
    ///
    /// Takes only the secrets from --config, and needs no grant for them.
    /// Example: muster probe run MYSQL user=probe pwd=secret:db --target 10.0.0.7:3306 --config muster.toml
    Run(muster_authoring::ProbeRunArgs),
}

/// Runs the command line.
/// While a node runs, `release_memory` is called every second to return unused memory to the system.
pub fn run(release_memory: fn()) -> ExitCode {
    muster_core::base::hash::set_key(rand::random());
    let cli = invocation::parse(std::env::args_os()).unwrap_or_else(|error| error.exit());
    if matches!(cli.command, Command::Serve { .. } | Command::Restore(_) | Command::Raft { .. }) {
        // Every file that these commands create may hold users' data.
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
    }
    let result = match cli.command {
        Command::Serve { config } => serve::run(config.as_deref(), release_memory),
        Command::Init(init) => init::run(&init),
        Command::Reload(reload) => reload::run(&reload),
        Command::Health(health) => health::run(&health),
        Command::CheckConfig { file, output } => check_config::run(file.as_deref(), output),
        Command::Status(status) => status::run(&status),
        Command::Incidents(arguments) => incidents::run(&arguments),
        Command::Explain { command } => explain::run(command),
        Command::Service { command } => naming::service::run(&command),
        Command::Check { command } => naming::check::run(&command),
        Command::Instance { command } => naming::instance::run(&command),
        Command::Apply(apply) => naming::apply::run(&apply),
        Command::Config { command } => config::run(command),
        Command::Namespace { command } => namespace::run(&command),
        Command::Site { command } => site::run(&command),
        Command::Login(login) => access::log_in(&login),
        Command::Logout(logout) => access::log_out(&logout),
        Command::Access { command } => access::run(command),
        Command::Audit(audit) => access::audit(&audit),
        Command::Lookup { command } => lookup::run(command),
        Command::Probe { command: ProbeCommand::Run(run) } => muster_authoring::probe(&run),
        Command::Plugin { command } => plugin::run(command),
        Command::Import(import) => muster_import::run(&import),
        Command::Migration { command } => migration::run(&command),
        Command::Backup(backup) => backup::run(&backup),
        Command::Restore(restore) => restore::run(&restore),
        Command::Raft { command } => raft::run(command),
        Command::Completion { shell } => documentation::print_completion(shell, command()),
        Command::Man { directory } => documentation::write_man_pages(&directory, command()),
    };
    match result {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            eprint_line(&format!("muster: {failure}"));
            ExitCode::from(failure.code())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_definition_is_valid() {
        command().debug_assert();
    }

    #[test]
    fn commands_that_print_data_have_an_output_format() {
        /// Commands that print only progress, a confirmation, or the content of a file.
        const ACTIONS: &str = "serve init reload completion man login logout backup restore create update delete \
            service/check register deregister enable disable drain reset set rollback export bootstrap add remove password \
            promote demote assign unassign grant revoke new build embed wit sign pack unpack push pull record install \
            accept rollout quarantine bind unbind undo label unlabel rebuild recover encrypt set-health wait retire \
            proposal/approve proposal/reject proposal/revert migration/switch migration/overwrite migration/end \
            site/evacuate";
        fn visit(command: &clap::Command, parent: &str) {
            let name = command.get_name();
            let is_action = |action| action == name || action == format!("{parent}/{name}");
            let has_format = command.get_arguments().any(|arg| arg.get_long() == Some("output"));
            let is_exempt = command.has_subcommands() || ACTIONS.split(' ').any(is_action);
            assert!(has_format || is_exempt, "{parent} {name} has no --output");
            command.get_subcommands().for_each(|child| visit(child, name));
        }
        visit(&command(), "");
    }

    #[test]
    fn messages_suggest_only_commands_that_exist() {
        fn visit(path: &std::path::Path, root: &clap::Command) {
            if path.is_dir() {
                return path.read_dir().unwrap().for_each(|entry| visit(&entry.unwrap().path(), root));
            }
            for rest in
                std::fs::read_to_string(path).unwrap_or_default().split(concat!("`", "muster ")).skip(1)
            {
                let words = rest.split('`').next().unwrap_or_default().split(' ');
                let is_name =
                    |word: &&str| word.starts_with(char::is_lowercase) && !word.contains(['|', '\n']);
                let mut command = root;
                // The line that a node prints when it is ready is no command.
                for word in words.take_while(|word| is_name(word) && *word != "ready") {
                    if command.has_subcommands() {
                        command = command.find_subcommand(word).unwrap_or_else(|| panic!("{path:?}: {word}"));
                    }
                }
            }
        }
        let mut root = command();
        root.build();
        for entry in std::fs::read_dir("..")
            .unwrap()
            .map(Result::unwrap)
            .filter(|entry| entry.file_name() != "console")
        {
            visit(&entry.path().join("src"), &root);
        }
    }
}
