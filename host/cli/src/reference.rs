//! Generates the command-line and settings references of the manual.
//!
//! Each test rewrites its page and fails if the page was out of date, so that the change can be
//! reviewed and committed.

use clap::{Arg, Command};
use std::fmt::Write;
use std::path::Path;

const SETTINGS: &str = include_str!("../../server/reference.toml");
/// Options that every command which contacts a node accepts. They are listed once.
const CONNECTION_OPTIONS: [&str; 3] = ["server", "ca", "cert"];

fn ensure_page(name: &str, expected: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(name);
    if std::fs::read_to_string(&path).ok().as_deref() != Some(expected) {
        std::fs::write(&path, expected).unwrap();
        panic!("host/docs/reference/{name} was out of date and has been regenerated; commit it");
    }
}

/// Escapes the characters that Markdown would interpret, outside code spans.
fn escape(text: &str) -> String {
    let spans = text.split('`').enumerate().map(|(index, span)| match index % 2 {
        0 => span.replace('<', "&lt;").replace('*', "\\*").replace('[', "\\["),
        _ => span.to_owned(),
    });
    spans.collect::<Vec<_>>().join("`")
}

fn cell(text: &str) -> String {
    escape(&text.split_whitespace().collect::<Vec<_>>().join(" ")).replace('|', "\\|")
}

fn is_connection_option(arg: &Arg) -> bool {
    arg.get_long().is_some_and(|name| CONNECTION_OPTIONS.contains(&name))
}

fn write_arguments<'a>(page: &mut String, args: impl Iterator<Item = &'a Arg>) {
    let row = |arg: &Arg| {
        let short = arg.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
        let mut help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
        assert!(!help.is_empty(), "{arg} has no help text");
        if arg.get_action().takes_values() {
            let values: Vec<_> =
                arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
            if !values.is_empty() {
                write!(help, " (one of `{}`)", values.join("`, `")).unwrap();
            }
            if let [default] = arg.get_default_values() {
                write!(help, " (default: `{}`)", default.display()).unwrap();
            }
        }
        format!("| {short}{} | {} |\n", cell(&format!("`{arg}`")), cell(&help))
    };
    let rows: String = args.filter(|arg| !arg.is_hide_set() && arg.get_id() != "help").map(row).collect();
    if !rows.is_empty() {
        write!(page, "\n| argument | description |\n|---|---|\n{rows}").unwrap();
    }
}

fn write_commands(page: &mut String, parent: &Command, path: &str) {
    for command in
        parent.get_subcommands().filter(|command| command.get_name() != "help" && !command.is_hide_set())
    {
        let level = if path == "muster" { "##" } else { "###" };
        let path = format!("{path} {}", command.get_name());
        let about = command.get_long_about().or(command.get_about()).unwrap().to_string();
        write!(page, "\n{level} {path}\n\n{}\n", escape(&about)).unwrap();
        for alias in command.get_visible_aliases() {
            write!(page, "\nAlso named `{alias}`.\n").unwrap();
        }
        write_arguments(page, command.get_arguments().filter(|arg| !is_connection_option(arg)));
        write_commands(page, command, &path);
    }
}

#[test]
fn cli_reference_is_up_to_date() {
    let mut cli = crate::command();
    cli.build();
    let mut page = String::from(
        "# Command-line reference\n\n\
         <!-- Generated from `muster --help` by `cargo test -p muster reference`. -->\n\n",
    );
    write!(
        page,
        "```text\n{}\n```\n\nCommands that contact a node also accept:\n",
        cli.get_after_help().unwrap()
    )
    .unwrap();
    let status = cli.find_subcommand("status").unwrap();
    write_arguments(&mut page, status.get_arguments().filter(|arg| is_connection_option(arg)));
    write_commands(&mut page, &cli, "muster");
    ensure_page("cli.md", &page);
}

#[test]
fn settings_reference_is_up_to_date() {
    let mut page = String::from(
        "# Settings reference\n\n\
         <!-- Generated from host/server/reference.toml by `cargo test -p muster reference`. -->\n\n\
         A node reads one TOML file: `muster serve --config muster.toml`. An empty file is valid, unknown \
         keys are errors, and\n\
         `muster check-config muster.toml` validates a file without starting a node.\n\
         [reference.toml](../../server/reference.toml) has the same settings as a file to copy from.\n\n\
         - Durations are written `\"500ms\"`, `\"5s\"`, `\"2m\"`, `\"1h\"`; sizes `\"64KiB\"`, `\"16MiB\"`, \
         `\"1GiB\"`.\n\
         - Relative paths are resolved against the directory of the file.\n\
         - The variable `MUSTER_SECTION__KEY` overrides a setting: `MUSTER_HTTP__BIND=0.0.0.0:8848` sets \
         `http.bind`.\n\
         - A list in a variable is a TOML array, `MUSTER_DNS__NAMESPACES='[\"public\", \"dev\"]'`, or has \
         commas: `public,dev`. Lists of\n  \
         tables, such as `[[hook]]`, need the file. A plugin's own settings, such as `lookup.settings`, are \
         passed as written.\n",
    );
    let mut comment = String::new();
    let mut has_table = false;
    for line in SETTINGS.lines() {
        let (line, prefix) = line.strip_prefix("#| ").map_or((line, ""), |line| (line, "example: "));
        if let Some(text) = line.strip_prefix('#') {
            comment.push_str(text);
            continue;
        }
        let description = cell(&std::mem::take(&mut comment));
        if line.starts_with('[') {
            write!(page, "\n## `{line}`\n").unwrap();
            if !description.is_empty() {
                write!(page, "\n{description}\n").unwrap();
            }
            has_table = false;
        } else if let Some((key, value)) = line.split_once(" = ") {
            if !std::mem::replace(&mut has_table, true) {
                page.push_str("\n| setting | default | description |\n|---|---|---|\n");
            }
            writeln!(page, "| `{key}` | {prefix}`{value}` | {description} |").unwrap();
        }
    }
    ensure_page("settings.md", &page);
}
