//! Parses the command line. Options that many commands share may also precede the command's name.
//!
//! They are not global arguments of clap, which every command would accept, even one that ignores them.

use crate::{Cli, help, suggestions, warn};
use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};
use std::collections::BTreeSet;
use std::ffi::OsString;

/// The long and the short name of each shared option. All take a value.
const SHARED_OPTIONS: [(&str, Option<&str>); 5] = [
    ("--server", None),
    ("--ca", None),
    ("--cert", None),
    ("--output", Some("-o")),
    ("--namespace", Some("-n")),
];

/// Returns the definition of all commands.
pub(crate) fn command() -> Command {
    help::with_groups(Cli::command(), false)
}

pub(crate) fn parse(arguments: impl Iterator<Item = OsString>) -> Result<Cli, clap::Error> {
    let arguments = Vec::from_iter(arguments);
    let wants_details = matches!(&arguments[..], [_, only] if only == "help");
    let mut command = help::with_groups(Cli::command(), wants_details);
    let arguments = move_shared_options(&command, arguments.into_iter());
    let path = command_path(&command, &arguments);
    let matches = command.try_get_matches_from_mut(arguments);
    let mut matches = matches.map_err(|error| suggestions::improve(error, &command, &path))?;
    ignored_pairs(&matches).into_iter().for_each(warn);
    Cli::from_arg_matches_mut(&mut matches)
}

/// Describes the `KEY=VALUE` arguments that have no effect.
fn ignored_pairs(matches: &ArgMatches) -> BTreeSet<String> {
    if let Some((_, matches)) = matches.subcommand() {
        return ignored_pairs(matches);
    }
    let mut warnings = BTreeSet::new();
    // `--match` refuses a repeated key.
    for id in matches.ids().map(clap::Id::as_str).filter(|id| *id != "conditions") {
        let mut keys = BTreeSet::new();
        for (key, _) in matches.try_get_many::<(String, String)>(id).ok().flatten().into_iter().flatten() {
            if !keys.insert(key) {
                warnings.insert(format!("{key} is given more than once, and only its last value counts"));
            }
            if id == "settings" && key == "type" {
                warnings.insert(crate::arguments::IGNORED_TYPE.to_owned());
            }
        }
    }
    warnings
}

/// Returns the names of the commands with which `arguments` begin, after that of the program.
fn command_path(mut command: &Command, arguments: &[OsString]) -> String {
    let names = arguments.iter().skip(1).map_while(|argument| {
        command = command.find_subcommand(argument)?;
        Some(command.get_name())
    });
    names.collect::<Vec<_>>().join(" ")
}

/// Moves the shared options behind the last name of the command.
fn move_shared_options(mut command: &Command, mut rest: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut names = Vec::from_iter(rest.next());
    let mut options = Vec::new();
    while command.has_subcommands() {
        let Some(argument) = rest.next() else { return names };
        if let Some((name, value)) = argument.to_str().and_then(shared_option) {
            // By its long name: `-o` and `-n` have another meaning in some commands.
            let mut option = OsString::from(format!("{name}="));
            option.push(value.map(OsString::from).or_else(|| rest.next()).unwrap_or_default());
            options.push(option);
        } else if let Some(child) = command.find_subcommand(&argument) {
            names.push(argument);
            command = child;
        } else {
            // A request for help, or a mistake that clap reports.
            return names.into_iter().chain([argument]).chain(rest).collect();
        }
    }
    names.into_iter().chain(options).chain(rest).collect()
}

/// Returns the long name of a shared option, and its value if that is part of `argument`.
fn shared_option(argument: &str) -> Option<(&'static str, Option<&str>)> {
    SHARED_OPTIONS.into_iter().find_map(|(long, short)| {
        let after_long = argument.strip_prefix(long).filter(|rest| rest.is_empty() || rest.starts_with('='));
        let rest = after_long.or_else(|| argument.strip_prefix(short?))?;
        Some((long, (!rest.is_empty()).then(|| rest.strip_prefix('=').unwrap_or(rest))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<String, String> {
        let arguments = ["muster"].into_iter().chain(line.split(' ')).map(Into::into);
        parse(arguments).map(|cli| format!("{cli:?}")).map_err(|error| error.to_string())
    }

    #[test]
    fn shared_options_may_stand_anywhere() {
        let expected = parsed("service list --server http://a -o json -n dev").unwrap();
        for line in [
            "--server http://a -o json -n dev service list",
            "--server=http://a service -ojson list -n dev",
            "--namespace dev -o=json service list --server http://a",
        ] {
            assert_eq!(parsed(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn a_command_refuses_a_shared_option_that_it_lacks() {
        for (line, expected) in [
            ("--server http://a serve", "'--server'"),
            ("-o json plugin record TCP", "'--output'"),
            ("-n 5 audit", "'--namespace'"),
            ("-o json servce list", "'servce'"),
        ] {
            assert!(parsed(line).unwrap_err().contains(expected), "{line}");
        }
    }

    #[test]
    fn first_mistakes_get_their_remedy() {
        for (line, expected) in [
            ("start", "subcommand exists: 'serve'"),
            ("-n dev config publish a.yaml", "subcommand exists: 'set'"),
            ("service check web HTTP --allow-empty", "`muster check bind TYPE --service NAME --allow-empty`"),
            ("service check web HTTP --intervall 5s", "'--interval'"),
            ("service check web --reset --rise 2", "cannot be used with"),
        ] {
            let message = parsed(line).unwrap_err();
            assert!(message.contains(expected), "{line}: {message}");
        }
    }
}
