//! Groups the commands in `muster --help` and `muster plugin --help` by task.
//!
//! clap has headings only for arguments, so both pages are templates. Completions, man pages and the
//! reference use the definitions of the commands, and are not affected.

use clap::Command;

/// A heading and its rows. A row has the names of commands, and their summary.
type Group = (&'static str, &'static [(&'static str, &'static str)]);

/// Stands for the summary in the definition of a command.
const OWN: &str = "";

const GROUPS: &[Group] = &[
    (
        "Run a node or a cluster",
        &[
            ("serve", OWN),
            ("init", OWN),
            ("check-config", OWN),
            ("reload", OWN),
            ("lookup, site", "Manage the member lookup, or the sites to which callers fall back"),
            ("backup, restore", "Back up all durable data, or restore it into a new node"),
            ("raft", OWN),
        ],
    ),
    ("Find out what is wrong", &[("status", OWN), ("incidents", OWN), ("explain", OWN), ("health", OWN)]),
    (
        "Manage services and configurations",
        &[
            ("service", OWN),
            ("instance", OWN),
            ("check", OWN),
            ("probe", OWN),
            ("apply", OWN),
            ("config", OWN),
            ("namespace", OWN),
        ],
    ),
    (
        "Control access",
        &[("login, logout", "Store or remove the login for a node"), ("access", OWN), ("audit", OWN)],
    ),
    ("Migrate and extend", &[("import", OWN), ("migration", OWN), ("plugin", OWN), ("completion", OWN)]),
];

const PLUGIN_GROUPS: &[Group] = &[
    (
        "Manage the plugins of a cluster",
        &[
            ("status", OWN),
            ("install", "Install a version on all members, through a rollout"),
            ("accept", "Accept the differences of a paused candidate"),
            ("rollout", OWN),
            ("rollback", OWN),
            ("quarantine", "Stop calling a plugin until you release it"),
            ("export", OWN),
            ("remove", OWN),
            ("grant, revoke, grants", "Change or show the access of health checks to hosts and secrets"),
            ("bind, unbind, filters", "Change or show which services have a push filter"),
            ("label, unlabel, labels", "Change or show the labels that push filters see for subscribers"),
        ],
    ),
    (
        "Write a plugin",
        &[
            ("new", OWN),
            ("build", OWN),
            ("embed", "Embed a manifest in a component that another tool has built"),
            ("run", OWN),
            ("record, replay", "Save a call as a trace, or replay traces"),
            ("check, fuzz, bench", "Test a plugin's conformance, robustness or speed"),
            ("wit", "Write the WIT interfaces, for generating bindings in any language"),
        ],
    ),
    (
        "Inspect and distribute plugins",
        &[
            ("list", "List the bundled plugins, and those in a plugin directory"),
            ("inspect", "Show a plugin's settings, grants and signatures"),
            ("diff", OWN),
            ("keygen, sign, verify", "Generate a key, sign a plugin, or verify its signatures"),
            ("pack, unpack", "Write or extract a bundle for offline transfer"),
            ("push, pull", "Copy a plugin to or from an OCI registry"),
        ],
    ),
];

/// Gives both pages their groups. The long text about exit codes and the environment needs `with_details`.
pub(crate) fn with_groups(root: Command, with_details: bool) -> Command {
    let footer = match with_details {
        true => "{after-help}",
        false => "\n\nFor exit codes, environment variables and the manual, run `muster help`.",
    };
    let root = root.mut_subcommands(|child| match child.get_name() {
        "plugin" => with_template(child, PLUGIN_GROUPS, ""),
        _ => child,
    });
    with_template(root, GROUPS, footer)
}

fn with_template(command: Command, groups: &[Group], footer: &str) -> Command {
    let width = groups.iter().flat_map(|(_, rows)| *rows).map(|(names, _)| names.len()).max().unwrap_or(0);
    let row = |&(names, summary): &(&str, &str)| {
        let own = command.find_subcommand(names).and_then(Command::get_about).filter(|_| summary == OWN);
        format!("\n  {names:width$}  {}", own.map_or_else(|| summary.to_owned(), ToString::to_string))
    };
    let group =
        |(heading, rows): &Group| format!("\n\n{heading}:{}", rows.iter().map(row).collect::<String>());
    let groups: String = groups.iter().map(group).collect();
    command.help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}{groups}{footer}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invocation::{command, parse};

    fn page(line: &str) -> String {
        parse(line.split(' ').map(Into::into)).unwrap_err().to_string()
    }

    #[test]
    fn every_command_is_in_one_group() {
        let root = command();
        for (parent, groups) in [(&root, GROUPS), (root.find_subcommand("plugin").unwrap(), PLUGIN_GROUPS)] {
            let rows = groups.iter().flat_map(|(_, rows)| *rows);
            let mut listed: Vec<_> = rows.flat_map(|(names, _)| names.split(", ")).collect();
            let visible = parent.get_subcommands().filter(|one| !one.is_hide_set());
            let mut defined: Vec<_> = visible.map(Command::get_name).collect();
            listed.sort_unstable();
            defined.sort_unstable();
            assert_eq!(listed, defined);
        }
    }

    #[test]
    fn each_page_fits_on_one_screen() {
        for (line, expected) in
            [("muster --help", "Control access:"), ("muster plugin --help", "Write a plugin:")]
        {
            let page = page(line);
            assert!(page.contains(expected) && page.lines().count() <= 40, "{page}");
            assert!(page.lines().all(|line| line.len() <= 100), "{page}");
        }
        assert!(page("muster help").contains("Exit codes:"));
    }
}
