//! The tables of one benchmark on the page, and which of them a new result replaces.

use anyhow::Context;
use std::fmt;

pub(crate) const NO_PEERS: &str = "none";
pub(crate) const PEER_SEPARATOR: &str = "; ";

/// The conditions under which all rows of a table were measured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Setup {
    pub(crate) muster: String,
    pub(crate) machine: String,
    /// The first word of each is its name.
    pub(crate) peers: String,
    pub(crate) rounds: String,
}

impl Setup {
    fn parse(list: &str) -> Option<Self> {
        let mut lines = list.lines();
        let mut field = |name| Some(lines.next()?.strip_prefix(&format!("- {name}: "))?.to_owned());
        let setup = Self {
            muster: field("Muster")?,
            machine: field("Machine")?,
            peers: field("Peers")?,
            rounds: field("Rounds")?,
        };
        lines.next().is_none().then_some(setup)
    }

    fn peer_names(&self) -> impl Iterator<Item = &str> {
        let names = self.peers.split(PEER_SEPARATOR).filter_map(|peer| peer.split(' ').next());
        names.filter(|&name| name != NO_PEERS)
    }

    fn has_peers_of(&self, other: &Self) -> bool {
        other.peer_names().all(|name| self.peer_names().any(|own| own == name))
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { muster, machine, peers, rounds } = self;
        write!(f, "- Muster: {muster}\n- Machine: {machine}\n- Peers: {peers}\n- Rounds: {rounds}")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) setup: Setup,
    /// The line of names and the line of alignments.
    pub(crate) header: String,
    pub(crate) rows: Vec<String>,
}

impl Table {
    fn parse(paragraphs: &[&str]) -> Option<Self> {
        let [setup, table] = paragraphs else { return None };
        let lines = table.lines().map(|line| line.starts_with('|').then(|| line.to_owned()));
        let lines = lines.collect::<Option<Vec<_>>>()?;
        let (header, rows) = lines.split_at_checked(2)?;
        Some(Self { setup: Setup::parse(setup)?, header: header.join("\n"), rows: rows.to_vec() })
    }
}

/// The latest table comes first.
#[derive(Debug)]
pub(crate) struct Tables(Vec<Table>);

impl Tables {
    /// Reads the output of [`Tables::markdown`]. Any other text is an error, because an update would lose it.
    pub(crate) fn parse(title: &str, markdown: &str) -> anyhow::Result<Self> {
        let markdown = markdown.trim();
        let body = markdown.strip_prefix(&format!("### {title}\n\n")).unwrap_or(markdown);
        let paragraphs: Vec<_> = body.split_terminator("\n\n").collect();
        let tables = paragraphs.chunks(2).map(|pair| {
            Table::parse(pair).with_context(|| {
                format!("this has handwritten text; move it below the end marker:\n{}", pair.join("\n\n"))
            })
        });
        tables.collect::<anyhow::Result<_>>().map(Self)
    }

    pub(crate) fn markdown(&self, title: &str) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        let mut markdown = format!("\n### {title}\n\n");
        for Table { setup, header, rows } in &self.0 {
            markdown += &format!("{setup}\n\n{header}\n{}\n\n", rows.join("\n"));
        }
        markdown
    }

    /// Replaces all tables, except those with a peer that `new` lacks.
    pub(crate) fn replace(&mut self, new: Table) {
        self.0.retain(|old| !new.setup.has_peers_of(&old.setup));
        self.0.insert(0, new);
    }

    /// Replaces the rows whose first cell is in `new`. The others keep their setup.
    pub(crate) fn replace_rows(&mut self, mut new: Table) {
        for old in &mut self.0 {
            old.rows.retain(|row| new.rows.iter().all(|newer| first_cell(newer) != first_cell(row)));
            if old.setup == new.setup && old.header == new.header {
                new.rows.splice(..0, old.rows.drain(..));
            }
        }
        self.0.insert(0, new);
        self.0.retain(|table| !table.rows.is_empty());
    }
}

fn first_cell(row: &str) -> Option<&str> {
    row.split('|').nth(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(muster: &str, peers: &str, rows: &[&str]) -> Table {
        Table {
            setup: Setup { muster: muster.into(), peers: peers.into(), ..Setup::default() },
            header: "| case | time |\n|---|--:|".into(),
            rows: rows.iter().map(|row| format!("| {row} |")).collect(),
        }
    }

    #[test]
    fn a_comparison_stays_until_it_is_repeated_with_its_peers() {
        let old = table("a", "r-nacos 0.8; etcd 3.4", &["x | 1"]);
        let mut tables = Tables(vec![old.clone()]);
        for peers in [NO_PEERS, "etcd 3.5"] {
            tables.replace(table("b", peers, &["x | 2"]));
            assert_eq!(tables.0, [table("b", peers, &["x | 2"]), old.clone()]);
        }
        let complete = table("c", "r-nacos 0.9; etcd 3.6", &["y | 3"]);
        tables.replace(complete.clone());
        assert_eq!(tables.0, [complete]);
    }

    #[test]
    fn cases_that_were_not_repeated_keep_their_setup() {
        let mut tables = Tables(vec![table("a", NO_PEERS, &["x | 1", "y | 1"])]);
        tables.replace_rows(table("b", NO_PEERS, &["x | 2"]));
        assert_eq!(tables.0, [table("b", NO_PEERS, &["x | 2"]), table("a", NO_PEERS, &["y | 1"])]);
        tables.replace_rows(table("b", NO_PEERS, &["y | 2"]));
        tables.replace_rows(table("b", NO_PEERS, &["y | 3"]));
        assert_eq!(tables.0, [table("b", NO_PEERS, &["x | 2", "y | 3"])]);
    }

    #[test]
    fn a_note_on_any_line_is_refused() {
        let tables = Tables(vec![table("b", NO_PEERS, &["x | 2"]), table("a", "etcd 3.4", &["x | 1"])]);
        let markdown = tables.markdown("Title");
        assert_eq!(Tables::parse("Title", &markdown).unwrap().0, tables.0);
        for (end, _) in markdown.match_indices('\n') {
            let edited = format!("{}\n- A note.{}", &markdown[..end], &markdown[end..]);
            assert!(Tables::parse("Title", &edited).is_err(), "{edited}");
        }
    }
}
