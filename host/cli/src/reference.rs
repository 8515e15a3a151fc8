//! Generates the command-line and settings references of the manual.
//!
//! Each test rewrites its page and fails if the page was out of date, so that the change can be
//! reviewed and committed.

use clap::{Arg, Command};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

const SETTINGS: &str = include_str!("../../server/reference.toml");
/// Options that every command which contacts a node accepts. They are listed once.
const CONNECTION_OPTIONS: [&str; 3] = ["server", "ca", "cert"];
/// Minimum number of commands with the same argument for it to be listed at the top.
const MIN_SHARED_USES: usize = 5;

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

fn row(arg: &Arg) -> String {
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
}

fn write_table(page: &mut String, rows: &str) {
    if !rows.is_empty() {
        write!(page, "\n| argument | description |\n|---|---|\n{rows}").unwrap();
    }
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && arg.get_id() != "help" && !is_connection_option(arg))
}

/// Returns the commands below `parent` with their paths, in the order of the page.
fn descendants<'a>(parent: &'a Command, path: &str) -> Vec<(String, &'a Command)> {
    let children =
        parent.get_subcommands().filter(|child| child.get_name() != "help" && !child.is_hide_set());
    let with_descendants = |child: &'a Command| {
        let path = format!("{path} {}", child.get_name());
        let below = descendants(child, &path);
        std::iter::once((path, child)).chain(below)
    };
    children.flat_map(with_descendants).collect()
}

/// Returns the rows that many commands have. Of those with the same name, only the commonest is shared.
fn shared_rows(commands: &[(String, &Command)]) -> Vec<String> {
    let mut uses = BTreeMap::<String, BTreeMap<String, usize>>::new();
    for arg in commands.iter().flat_map(|(_, command)| arguments(command)) {
        *uses.entry(name(arg)).or_default().entry(row(arg)).or_default() += 1;
    }
    let commonest = uses.into_values().filter_map(|rows| rows.into_iter().max_by_key(|(_, count)| *count));
    commonest.filter(|(_, count)| *count >= MIN_SHARED_USES).map(|(row, _)| row).collect()
}

fn name(arg: &Arg) -> String {
    arg.get_long().map_or_else(|| arg.to_string(), |long| format!("--{long}"))
}

/// Writes the arguments of a command. It only names those that are `shared`, or that an earlier command has
/// described; `described` maps their rows to the path of that command.
fn write_arguments<'a>(
    page: &mut String,
    (path, command): &'a (String, &Command),
    shared: &[String],
    described: &mut BTreeMap<String, &'a str>,
) {
    let mut rows = String::new();
    let mut references = BTreeMap::<Option<&str>, Vec<String>>::new();
    let (positionals, options): (Vec<_>, Vec<_>) = arguments(command).partition(|arg| arg.is_positional());
    for arg in positionals.iter().chain(&options) {
        let row = row(arg);
        let first = *described.entry(row.clone()).or_insert(path);
        if shared.contains(&row) {
            references.entry(None).or_default().push(name(arg));
        } else if first != path && !arg.is_positional() {
            references.entry(Some(first)).or_default().push(name(arg));
        } else {
            rows.push_str(&row);
        }
    }
    // The order is not evident if only some are in the table.
    let shared_count = positionals.iter().filter(|arg| shared.contains(&row(arg))).count();
    if (1..positionals.len()).contains(&shared_count) {
        let names: Vec<_> = positionals.into_iter().map(name).collect();
        write!(page, "\nOrder: `{}`\n", names.join(" ")).unwrap();
    }
    write_table(page, &rows);
    let sentence = |(source, names): (Option<&str>, Vec<String>)| {
        let names = names.join("`, `");
        match source {
            None => format!("Shared: `{names}`."),
            Some(path) => {
                format!("As in [{}](#{}): `{names}`.", &path["muster ".len()..], path.replace(' ', "-"))
            }
        }
    };
    if !references.is_empty() {
        write!(page, "\n{}\n", references.into_iter().map(sentence).collect::<Vec<_>>().join(" ")).unwrap();
    }
}

#[test]
fn cli_reference_is_up_to_date() {
    let mut cli = crate::command();
    cli.build();
    let mut page = format!(
        "# Command-line reference\n\n\
         <!-- Generated from `muster --help` by `cargo test -p muster reference`. -->\n\n\
         ```text\n{}\n```\n\n## Shared options\n\nEvery command that contacts a node accepts:\n",
        cli.get_after_help().unwrap()
    );
    let status = cli.find_subcommand("status").unwrap().get_arguments();
    write_table(&mut page, &status.filter(|arg| is_connection_option(arg)).map(row).collect::<String>());
    let commands = descendants(&cli, "muster");
    let shared = shared_rows(&commands);
    page.push_str("\nA command has these arguments if its line \"Shared\" names them:\n");
    write_table(&mut page, &shared.concat());
    let mut described = BTreeMap::new();
    for entry @ (path, command) in &commands {
        let level = if path.split(' ').count() == 2 { "##" } else { "###" };
        let about = command.get_long_about().or(command.get_about()).unwrap().to_string();
        write!(page, "\n{level} {path}\n\n{}\n", escape(&about)).unwrap();
        for alias in command.get_visible_aliases() {
            write!(page, "\nAlso named `{alias}`.\n").unwrap();
        }
        write_arguments(&mut page, entry, &shared, &mut described);
    }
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
