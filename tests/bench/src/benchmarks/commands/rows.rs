//! The table of commands and requests.

use anyhow::Context;
use serde::Deserialize;

#[derive(Deserialize)]
struct Table {
    rows: String,
}

const TABLE: &str = include_str!("rows.toml");

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Command(String),
    Get(String),
    Dns(String),
    /// A fifth of the providers stop their heartbeats.
    Outage,
    /// Waits until the node has finished its work in the background.
    Idle,
}

#[derive(Debug)]
pub(super) struct Row {
    /// The line, without its exit code.
    pub(super) name: String,
    pub(super) user: Option<String>,
    pub(super) is_timed: bool,
    pub(super) step: Step,
    pub(super) exit_code: i32,
}

impl Row {
    fn parse(line: &str) -> anyhow::Result<Self> {
        let (line, exit_code) = line.split_once(" => ").unwrap_or((line, "0"));
        let (is_timed, rest) = line.strip_prefix("untimed ").map_or((true, line), |rest| (false, rest));
        let (user, rest) = match rest.strip_prefix("as ") {
            Some(rest) => rest.split_once(' ').map(|(user, rest)| (Some(user), rest)).context("no step")?,
            None => (None, rest),
        };
        let step = match rest.split_once(' ') {
            Some(("GET", path)) => Step::Get(path.into()),
            Some(("DNS", name)) => Step::Dns(name.into()),
            None if rest == "OUTAGE" => Step::Outage,
            None if rest == "IDLE" => Step::Idle,
            _ => Step::Command(rest.into()),
        };
        Ok(Self {
            name: line.into(),
            user: user.map(Into::into),
            is_timed,
            step,
            exit_code: exit_code.parse()?,
        })
    }
}

pub(super) fn all() -> anyhow::Result<Vec<Row>> {
    let Table { rows } = toml::from_str(TABLE)?;
    rows.lines().filter(|line| !line.is_empty()).map(Row::parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_either_timed_or_exempt() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../host/docs/reference/cli.md");
        let page = std::fs::read_to_string(page).unwrap();
        let headings =
            page.lines().filter(|line| line.starts_with('#')).map(|line| line.trim_matches(['#', ' ', '`']));
        let names: Vec<_> = headings.filter_map(|heading| heading.strip_prefix("muster ")).collect();
        let starts_with = |line: &str, name: &str| format!("{line} ").starts_with(&format!("{name} "));
        let commands =
            names.iter().filter(|name| !names.iter().any(|other| other != *name && starts_with(other, name)));
        let exempt = toml::from_str::<toml::Table>(TABLE).unwrap()["not-timed"].as_array().unwrap().clone();
        let rows = all().unwrap();
        let wrong = commands.filter(|name| {
            let runs = |row: &Row| matches!(&row.step, Step::Command(line) if row.is_timed && starts_with(line, name));
            rows.iter().any(runs) == exempt.contains(&(**name).into())
        });
        assert!(names.len() > 100, "{names:?}");
        assert_eq!(wrong.collect::<Vec<_>>(), [&""; 0]);
    }
}
