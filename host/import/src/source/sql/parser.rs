//! Turns statements into changes to Nacos's tables. Statements that cannot affect them are skipped; all
//! others are either understood or an error.

use super::lexer::{Lexer, Token};
use super::schema::{self, Schema};
use super::tokens::Condition;
use super::value::{Dialect, Syntax, Value};
use crate::source::error::Error;
use memchr::memmem;
use std::collections::HashMap;

/// First words of statements that change no rows.
const HARMLESS: [&str; 13] = [
    "set", "select", "lock", "unlock", "comment", "grant", "revoke", "flush", "analyze", "optimize",
    "vacuum", "show", "change",
];
/// First words of the statements that are interpreted.
const STATEMENTS: [&str; 14] = [
    "insert", "replace", "copy", "update", "delete", "create", "alter", "truncate", "drop", "use", "begin",
    "start", "commit", "end",
];
/// Words that start a definition other than a column's.
const NOT_COLUMNS: [&str; 10] =
    ["primary", "unique", "key", "index", "constraint", "foreign", "check", "fulltext", "generated", "not"];

/// Action on a duplicate key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnConflict {
    Fail,
    Replace,
    Ignore,
}

/// Values are in the order of [`Schema::columns`].
pub(super) enum Change {
    Create,
    Insert(Vec<Value>, OnConflict),
    Update(Vec<Option<Value>>, Vec<Condition>),
    Delete(Vec<Condition>),
}

pub(super) struct Event {
    /// Identifies the event in a later pass.
    pub(super) number: u64,
    pub(super) line: u64,
    pub(super) table: &'static Schema,
    pub(super) change: Change,
}

/// Maps the values of a row to positions in [`Schema::columns`].
type Layout = Vec<Option<usize>>;

pub(super) struct Parser<'a, 'b> {
    lexer: &'b mut Lexer<'a>,
    sink: &'b mut dyn FnMut(Event) -> Result<(), Error>,
    events: u64,
    /// The columns from `CREATE TABLE`. Empty if `ALTER TABLE` has reordered them.
    layouts: HashMap<&'static str, Layout>,
    /// The targets of the latest `\connect` and `USE`.
    connection: String,
    database: Option<String>,
    /// The only database to read, in lower case.
    selected: Option<&'b str>,
    /// The database that Nacos's tables are in.
    owner: Option<String>,
    /// The line of a `BEGIN` without `COMMIT`.
    transaction: Option<u64>,
}

/// Passes every change in the dump to `sink`. With `selected`, the tables of other databases are skipped.
pub(super) fn parse(
    lexer: &mut Lexer<'_>,
    selected: Option<&str>,
    sink: &mut dyn FnMut(Event) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut parser = Parser {
        lexer,
        sink,
        events: 0,
        layouts: HashMap::new(),
        connection: String::new(),
        database: None,
        selected,
        owner: None,
        transaction: None,
    };
    loop {
        parser.lexer.advance()?;
        match parser.lexer.token {
            Token::End => break,
            Token::Symbol(b';') => {}
            Token::Symbol(b'\\') => parser.psql_command()?,
            _ => parser.statement()?,
        }
    }
    if let Some(line) = parser.transaction {
        return Err(Error::at(line, "this transaction is never committed; the file may be truncated"));
    }
    parser.lexer.missing_trailer.map_or(Ok(()), |trailer| {
        let reason = format!("the file is truncated: a complete dump ends with the line `{trailer}`");
        Err(Error::at(parser.lexer.line, reason))
    })
}

fn layout(table: &Schema, names: &[String]) -> Layout {
    names.iter().map(|name| table.position(name)).collect()
}

impl Parser<'_, '_> {
    fn emit(&mut self, line: u64, table: &'static Schema, change: Change) -> Result<(), Error> {
        self.events += 1;
        (self.sink)(Event { number: self.events, line, table, change })
    }

    /// Reads a statement up to its `;`.
    fn statement(&mut self) -> Result<(), Error> {
        let line = self.lexer.line;
        if self.lexer.is_word("delimiter") {
            return self.skip_routines();
        }
        if self.lexer.is_any(&HARMLESS) {
            return self.skip_statement();
        }
        if self.lexer.is_word("declare") {
            return self.lexer.skip_block();
        }
        if !self.lexer.is_any(&STATEMENTS) {
            return self.lexer.skip_noise();
        }
        let word = self.lexer.name()?;
        match word.as_str() {
            "insert" => self.insert(OnConflict::Fail)?,
            "replace" => self.insert(OnConflict::Replace)?,
            "copy" => return self.copy(),
            "update" => self.update(line)?,
            "delete" => self.delete(line)?,
            "create" => {
                if self.lexer.skip_to_block()? {
                    return self.lexer.skip_block();
                }
                self.create(line)?;
            }
            "alter" => self.alter()?,
            "truncate" => self.clear(line)?,
            "drop" if self.lexer.is_word("table") => self.clear(line)?,
            "use" => self.database = Some(self.lexer.name()?),
            "begin" if !self.lexer.begins_transaction() => return self.lexer.skip_block(),
            "begin" | "start" => self.transaction = Some(line),
            "commit" | "end" => self.transaction = None,
            _ => {}
        }
        self.skip_statement()
    }

    /// Skips to the end of the statement, and notes settings that change the dialect.
    fn skip_statement(&mut self) -> Result<(), Error> {
        let lexer = &mut *self.lexer;
        let line = lexer.line;
        let is_set = lexer.is_word("set");
        if is_set && lexer.skip_sqlplus_setting()? {
            return Ok(());
        }
        while lexer.token != Token::Symbol(b';') {
            if lexer.token == Token::End {
                return Err(Error::at(line, "the statement has no final `;`; the file may be truncated"));
            }
            if is_set && memmem::find(&lexer.text.to_ascii_lowercase(), b"no_backslash_escapes").is_some() {
                lexer.hints.declared = Some(Dialect::Standard);
            }
            if lexer.eat_word("standard_conforming_strings")? {
                lexer.skip_words(&["to"])?;
                lexer.eat(b'=')?;
                let is_off = lexer.text.eq_ignore_ascii_case(b"off");
                lexer.hints.declared = Some(if is_off { Dialect::Mysql } else { Dialect::Standard });
                continue;
            }
            let may_insert = lexer.is_any(&["insert", "replace"]);
            if lexer.eat(b'[')? {
                lexer.reject_sql_server()?;
                continue;
            }
            lexer.advance()?;
            if may_insert && lexer.is_word("into") {
                return Err(Error::at(lexer.line, "the statement before this one has no final `;`"));
            }
        }
        Ok(())
    }

    /// Skips from `DELIMITER` to `DELIMITER ;`, which enclose triggers and stored routines.
    fn skip_routines(&mut self) -> Result<(), Error> {
        let line = self.lexer.line;
        self.lexer.read_line()?;
        let delimiter = self.lexer.text.trim_ascii().to_ascii_lowercase();
        let mut is_done = delimiter == b";";
        let mut is_start = true;
        while !is_done {
            if !self.lexer.read_line()? {
                return Err(Error::at(line, "`DELIMITER ;` never follows; the file may be truncated"));
            }
            let text = self.lexer.text.trim_ascii().to_ascii_lowercase();
            let writes = ["insert", "replace", "update", "delete", "call"];
            if is_start && writes.iter().any(|word| text.starts_with(word.as_bytes())) {
                return Err(Error::at(self.lexer.line, "rows can only be read while the delimiter is `;`"));
            }
            is_start =
                text.ends_with(&delimiter) || (is_start && (text.is_empty() || text.starts_with(b"--")));
            is_done = text.strip_prefix(b"delimiter").is_some_and(|rest| rest.trim_ascii() == b";");
        }
        Ok(())
    }

    fn psql_command(&mut self) -> Result<(), Error> {
        self.lexer.read_line()?;
        let text = String::from_utf8_lossy(&self.lexer.text);
        let (command, argument) = text.split_once(' ').unwrap_or((&text, ""));
        match command {
            "connect" | "c" => {
                let name = argument.rsplit("dbname=").next().unwrap_or_default();
                self.connection = format!("{}.", name.trim().trim_matches(['"', '\'']).to_ascii_lowercase());
            }
            "restrict" | "unrestrict" | "set" | "encoding" | "echo" => {}
            _ => return Err(Error::at(self.lexer.line, "not a supported psql command")),
        }
        Ok(())
    }

    /// Reads a table's name, and returns the table if it is one of Nacos's.
    fn table(&mut self) -> Result<Option<&'static Schema>, Error> {
        let line = self.lexer.line;
        let (qualifier, name) = self.lexer.qualified_name()?;
        let Some(table) = schema::find(&name) else { return Ok(None) };
        let database = qualifier.as_ref().or(self.database.as_ref());
        if let Some(selected) = self.selected {
            let connection = &self.connection;
            let database = database.map_or("", String::as_str);
            if connection.is_empty() && database.is_empty() {
                return Err(Error::at(
                    line,
                    format!("the dump names no database for table {name}; omit --database"),
                ));
            }
            let qualified = format!("{connection}{database}");
            if ![database, connection.trim_end_matches('.'), &qualified].contains(&selected) {
                return Ok(None);
            }
        }
        if let Some(database) = database {
            let database = format!("{}{database}", self.connection);
            let owner = self.owner.get_or_insert_with(|| database.clone());
            if *owner != database {
                let reason = format!(
                    "table {name} is in {database}, but earlier tables are in {owner}; select the database \
                     of one Nacos with --database"
                );
                return Err(Error::at(line, reason));
            }
        }
        Ok(Some(table))
    }

    fn create(&mut self, line: u64) -> Result<(), Error> {
        if !self.lexer.eat_word("table")? {
            return Ok(());
        }
        self.lexer.skip_words(&["if", "not", "exists"])?;
        let Some(table) = self.table()? else { return Ok(()) };
        self.lexer.expect(b'(')?;
        let names = self.lexer.list(|lexer| {
            let name = if lexer.is_any(&NOT_COLUMNS) { None } else { Some(lexer.name()?) };
            lexer.skip_item().map(|()| name)
        })?;
        let names: Vec<String> = names.into_iter().flatten().collect();
        self.layouts.insert(table.name, layout(table, &names));
        self.emit(line, table, Change::Create)
    }

    fn alter(&mut self) -> Result<(), Error> {
        if !self.lexer.eat_word("table")? {
            return Ok(());
        }
        self.lexer.skip_words(&["if", "exists", "only"])?;
        let Some(table) = self.table()? else { return Ok(()) };
        let lexer = &mut *self.lexer;
        while !matches!(lexer.token, Token::Symbol(b';') | Token::End)
            && !lexer.is_any(&["insert", "replace"])
        {
            let is_drop = lexer.eat_word("drop")?;
            let keeps_columns = lexer.is_any(&NOT_COLUMNS) || lexer.is_any(&["default", "identity"]);
            if (is_drop && !keeps_columns) || lexer.is_any(&["rename", "change"]) {
                let reason = format!("renaming or dropping columns of {} is not supported", table.name);
                return Err(Error::at(lexer.line, reason));
            } else if lexer.eat_word("add")? {
                if lexer.eat_word("column")? {
                    lexer.skip_words(&["if", "not", "exists"])?;
                }
                if !lexer.is_any(&NOT_COLUMNS) {
                    lexer.eat(b'(')?;
                    let column = table.position(&lexer.name()?);
                    let layout = self.layouts.get_mut(table.name).filter(|layout| !layout.is_empty());
                    if let Some(layout) =
                        layout.filter(|layout| column.is_none() || !layout.contains(&column))
                    {
                        layout.push(column);
                    }
                }
            } else {
                if lexer.is_any(&["after", "first"]) {
                    self.layouts.insert(table.name, Layout::new());
                }
                lexer.advance()?;
            }
        }
        Ok(())
    }

    /// Reads `DROP TABLE` or `TRUNCATE`.
    fn clear(&mut self, line: u64) -> Result<(), Error> {
        self.lexer.skip_words(&["table", "if", "exists", "only"])?;
        loop {
            if let Some(table) = self.table()? {
                self.emit(line, table, Change::Delete(Vec::new()))?;
            }
            if !self.lexer.eat(b',')? {
                return Ok(());
            }
        }
    }

    /// Reads an optional list of columns. Without one, returns the columns from `CREATE TABLE`.
    fn columns(&mut self, table: &Schema) -> Result<Option<Layout>, Error> {
        if self.lexer.eat(b'(')? {
            return Ok(Some(layout(table, &self.lexer.list(Lexer::name)?)));
        }
        let layout = self.layouts.get(table.name).cloned();
        if layout.as_ref().is_some_and(Vec::is_empty) {
            return Err(self.lexer.unexpected("a list of columns, because ALTER TABLE changed their order"));
        }
        Ok(layout)
    }

    fn insert(&mut self, mut on_conflict: OnConflict) -> Result<(), Error> {
        self.lexer.skip_words(&["low_priority", "delayed", "high_priority"])?;
        if self.lexer.eat_word("ignore")? {
            on_conflict = OnConflict::Ignore;
        }
        self.lexer.eat_word("into")?;
        let Some(table) = self.table()? else { return Ok(()) };
        let layout = self.columns(table)?;
        if self.lexer.eat_word("overriding")? {
            self.lexer.advance()?;
            self.lexer.eat_word("value")?;
        }
        if !self.lexer.eat_word("values")? && !self.lexer.eat_word("value")? {
            return Err(self.lexer.unexpected("VALUES"));
        }
        loop {
            let line = self.lexer.line;
            self.lexer.expect(b'(')?;
            let values = arrange(table, layout.as_ref(), self.lexer.list(Lexer::value)?, line)?;
            self.emit(line, table, Change::Insert(values, on_conflict))?;
            if !self.lexer.eat(b',')? {
                break;
            }
        }
        // `ON CONFLICT` and `ON DUPLICATE KEY` have no effect here, because a conflict was an error.
        if self.lexer.token == Token::Symbol(b';') || self.lexer.is_word("on") {
            return Ok(());
        }
        Err(self.lexer.unexpected("`,` or `;`"))
    }

    fn copy(&mut self) -> Result<(), Error> {
        let line = self.lexer.line;
        self.lexer.hints.standard = true;
        let table = self.table()?;
        let layout = match table {
            Some(table) => self.columns(table)?,
            None => {
                if self.lexer.eat(b'(')? {
                    self.lexer.list(Lexer::name)?;
                }
                None
            }
        };
        if !(self.lexer.eat_word("from")? && self.lexer.eat_word("stdin")?)
            || self.lexer.token != Token::Symbol(b';')
        {
            return Err(self.lexer.unexpected("`FROM stdin;` without options"));
        }
        self.lexer.read_line()?;
        while self.lexer.read_line()? {
            if self.lexer.text == b"\\." {
                return Ok(());
            }
            let Some(table) = table else { continue };
            let line = self.lexer.line;
            let field = |raw: &[u8]| Value {
                syntax: if raw == b"\\N" { Syntax::Null } else { Syntax::Copy },
                raw: raw.to_vec(),
                line,
            };
            let values = self.lexer.text.split(|byte| *byte == b'\t').take(4096).map(field).collect();
            let values = arrange(table, layout.as_ref(), values, line)?;
            self.emit(line, table, Change::Insert(values, OnConflict::Fail))?;
        }
        Err(Error::at(line, "the rows of this COPY never end with `\\.`; the file may be truncated"))
    }

    fn update(&mut self, line: u64) -> Result<(), Error> {
        self.lexer.skip_words(&["low_priority", "ignore", "only"])?;
        let Some(table) = self.table()?.filter(|table| !table.columns.is_empty()) else { return Ok(()) };
        if !self.lexer.eat_word("set")? {
            return Err(self.lexer.unexpected("SET"));
        }
        let mut values = vec![None; table.columns.len()];
        loop {
            let column = table.position(&self.lexer.qualified_name()?.1);
            self.lexer.expect(b'=')?;
            let value = self.lexer.value()?;
            if let Some(column) = column {
                values[column] = Some(value);
            }
            if !self.lexer.eat(b',')? {
                break;
            }
        }
        let conditions = self.lexer.conditions(table)?;
        self.emit(line, table, Change::Update(values, conditions))
    }

    fn delete(&mut self, line: u64) -> Result<(), Error> {
        self.lexer.skip_words(&["low_priority", "quick", "ignore"])?;
        if !self.lexer.eat_word("from")? {
            return Err(self.lexer.unexpected("FROM"));
        }
        self.lexer.eat_word("only")?;
        let Some(table) = self.table()?.filter(|table| !table.columns.is_empty()) else { return Ok(()) };
        let conditions = self.lexer.conditions(table)?;
        self.emit(line, table, Change::Delete(conditions))
    }
}

/// Puts the values of a row into the order of [`Schema::columns`].
fn arrange(
    table: &Schema,
    layout: Option<&Layout>,
    mut values: Vec<Value>,
    line: u64,
) -> Result<Vec<Value>, Error> {
    let count = values.len();
    let width = table.columns.len();
    let expected = layout.map_or(width, Vec::len);
    if width > 0 && count != expected && !(layout.is_none() && table.older_widths.contains(&count)) {
        return Err(Error::at(
            line,
            format!("a row of {} has {count} values for {expected} columns", table.name),
        ));
    }
    let null = Value { line, ..Value::default() };
    let Some(layout) = layout else {
        values.resize(width, null);
        return Ok(values);
    };
    let mut arranged = vec![null; width];
    for (column, value) in layout.iter().zip(values) {
        if let Some(column) = column {
            arranged[*column] = value;
        }
    }
    Ok(arranged)
}
