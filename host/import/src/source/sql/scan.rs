//! The first pass: applies the dump's statements to tables in memory, and finds out its dialect.

use super::garbled::EncodingEvidence;
use super::lexer::Lexer;
use super::parser::{self, Change, Event, OnConflict};
use super::row::{Content, Row, matching_line_ends};
use super::schema::{HISTORY, Schema};
use super::table::Table;
use super::time::Zone;
use super::value::{Dialect, Syntax, Value};
use crate::source::error::Error;
use crate::source::normalize::{self, MIGRATION_USER};
use crate::source::notice::{NoticeKind, Notices};
use crate::source::record::History;
use std::collections::HashMap;
use std::io::Read;

/// The history is too large to keep, so it is only validated.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HistorySummary {
    /// The event that last emptied the table.
    pub(super) cleared_at: u64,
    pub(super) rows: u64,
    /// The line of an `UPDATE` or `DELETE` that would have to be applied to it.
    pub(super) edited_at: Option<u64>,
}

#[derive(Default)]
pub(super) struct Scan {
    pub(super) tables: HashMap<&'static str, Table>,
    pub(super) history: HistorySummary,
    pub(super) notices: Notices,
    pub(super) encoding: EncodingEvidence,
    /// `None` if no string has a backslash.
    pub(super) dialect: Option<Dialect>,
    /// Whether the syntax of the dump suggests `dialect`.
    is_hinted: bool,
    /// The first line with an imported value that depends on the dialect.
    depends_at: Option<u64>,
    /// Whether an MD5 matches only in this dialect, or only in the other one.
    is_confirmed: bool,
    is_refuted: bool,
}

/// Scans the dump in `dialect`, or in the one that its syntax and MD5s indicate. `scan` makes one attempt.
pub(super) fn detect(
    dialect: Option<Dialect>,
    mut scan: impl FnMut(Option<Dialect>) -> Result<(Scan, Result<(), Error>), Error>,
) -> Result<Scan, Error> {
    let (mut first, result) = scan(dialect)?;
    let Some(guess) = first.dialect.filter(|_| dialect.is_none()) else { return result.map(|()| first) };
    let is_plausible = result.is_ok() && (first.is_hinted || first.depends_at.is_none());
    if !first.is_refuted && (first.is_confirmed || is_plausible) {
        return result.map(|()| first);
    }
    if result.is_err() {
        first.tables.clear();
    }
    let (second, second_result) = scan(Some(guess.other()))?;
    let is_only_reading = result.is_err() && !first.is_hinted;
    if !second.is_refuted && (second.is_confirmed || (is_only_reading && second_result.is_ok())) {
        return second_result.map(|()| second);
    }
    result?;
    if !first.is_refuted && second_result.is_err() {
        return Ok(first);
    }
    let reason = "cannot tell whether a backslash starts an escape sequence; pass `--dialect mysql` if the \
                  dump is for MySQL or MariaDB, or else `--dialect standard`";
    Err(Error::at(first.depends_at.unwrap_or(1), reason))
}

impl Scan {
    /// Makes one attempt. The evidence about the dialect is of use even if it fails.
    pub(super) fn run(
        input: Box<dyn Read + '_>,
        dialect: Option<Dialect>,
        database: Option<&str>,
        zone: &Zone,
    ) -> (Self, Result<(), Error>) {
        let mut scan = Self::default();
        let mut lexer = Lexer::new(input, dialect);
        let result = parser::parse(&mut lexer, database, &mut |event| scan.apply(event, zone));
        scan.dialect = lexer.dialect;
        scan.is_hinted = lexer.hints.dialect() == lexer.dialect;
        (scan, result)
    }

    fn table(&mut self, schema: &Schema) -> &mut Table {
        self.tables.entry(schema.name).or_default()
    }

    fn apply(&mut self, event: Event, zone: &Zone) -> Result<(), Error> {
        let Event { number, line, table, change } = event;
        let is_history = table.name == HISTORY.name;
        let id_column = table.position("id").filter(|_| !table.key.is_empty());
        self.table(table);
        match change {
            Change::Create => {}
            Change::Insert(..) if table.columns.is_empty() => {
                self.notices
                    .add(NoticeKind::UnsupportedTable, format_args!("of {} at line {line}", table.name));
            }
            Change::Insert(values, _) if is_history => {
                self.note_backslashes(values.iter());
                self.history.rows += u64::from(history(&values, number, line, zone)?.is_some());
            }
            Change::Delete(conditions) if is_history && conditions.is_empty() => {
                self.history = HistorySummary { cleared_at: number, ..HistorySummary::default() };
            }
            Change::Update(..) | Change::Delete(_) if is_history => {
                self.history.edited_at = self.history.edited_at.or((self.history.rows > 0).then_some(line));
            }
            Change::Insert(values, on_conflict) => {
                self.note_backslashes(values.iter());
                let mut row = Row::new(table, line);
                row.assign(values.iter().map(Some))?;
                self.set_content(&mut row, table.position("content").map(|column| &values[column]), number)?;
                self.table(table).insert(row, on_conflict)?;
            }
            Change::Update(values, conditions) => {
                self.note_backslashes(values.iter().flatten());
                let rows = self.table(table).take(&conditions, id_column);
                if rows.is_empty() && !conditions.is_empty() {
                    self.notices.add(NoticeKind::UpdateWithoutRow, format_args!("at line {line}"));
                }
                let content = table.position("content").and_then(|column| values[column].as_ref());
                for mut row in rows {
                    row.line = line;
                    row.assign(values.iter().map(Option::as_ref))?;
                    self.set_content(&mut row, content, number)?;
                    self.table(table).insert(row, OnConflict::Fail)?;
                }
            }
            Change::Delete(conditions) => drop(self.table(table).take(&conditions, id_column)),
        }
        Ok(())
    }

    fn note_backslashes<'a>(&mut self, mut values: impl Iterator<Item = &'a Value>) {
        if self.depends_at.is_none() {
            self.depends_at = values.find(|value| value.dialect().is_some()).map(|value| value.line);
        }
    }

    fn set_content(&mut self, row: &mut Row, value: Option<&Value>, event: u64) -> Result<(), Error> {
        let Some(value) = value else { return Ok(()) };
        let stored = row.stored_md5();
        let (content, text) = Content::read(value, event, stored)?;
        row.content = Some(content);
        if let Some(stored) = stored {
            self.encoding.add(value.line, &text, content.md5, stored);
        }
        if let (Some(stored), Some(dialect), Syntax::Quoted(quote, _)) =
            (stored, value.dialect(), value.syntax)
        {
            let other = Syntax::Quoted(quote, dialect.other());
            if stored != content.md5 {
                self.is_refuted |= matching_line_ends(value, other, stored).is_some();
            } else if !self.is_confirmed {
                self.is_confirmed = value.decode(other, content.line_ends) != Ok(text);
            }
        }
        Ok(())
    }
}

/// Reads a row of the history. Returns `None` for the copies that Nacos 3 makes.
pub(super) fn history(
    values: &[Value],
    event: u64,
    line: u64,
    zone: &Zone,
) -> Result<Option<History>, Error> {
    let mut row = Row::new(&HISTORY, line);
    row.assign(values.iter().map(Some))?;
    let value = HISTORY.position("content").and_then(|column| values.get(column));
    let (content, text) = Content::read(value.unwrap_or(&Value::default()), event, row.stored_md5())?;
    let mut version = row.version(content.md5, zone)?;
    version.content = text;
    let operation = normalize::operation(row.text("op_type"))
        .ok_or_else(|| Error::at(line, "op_type of his_config_info must be I, U or D"))?;
    Ok((version.user != MIGRATION_USER).then(|| History {
        version,
        id: row.text("nid").parse().unwrap_or(event),
        operation,
        gray_name: row.text("gray_name").into(),
        ext_info: row.text("ext_info").into(),
    }))
}
