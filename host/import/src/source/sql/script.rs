//! Skips what surrounds the statements of a dump: messages of the dump tool, commands of Oracle's SQL*Plus,
//! and PL/SQL blocks. Whatever may change or hide a row is an error.

use super::lexer::{Lexer, Token};
use super::schema;
use crate::source::error::Error;

pub(super) const SQL_SERVER: &str = "dumps of SQL Server are not supported; import from the running Nacos";
/// Programs whose messages `docker exec -t` or `2>&1` mixes into the dump.
const TOOLS: [&str; 4] = ["mysqldump", "mariadb-dump", "pg_dump", "pg_dumpall"];
/// Words of the messages after which the dump is still complete.
const HARMLESS_MESSAGES: [&str; 5] = ["warning", "deprecated", "dump tablespaces", "hint:", "detail:"];
const SQLPLUS_COMMANDS: [&str; 5] = ["rem", "remark", "prompt", "spool", "whenever"];
const SQLPLUS_SETTINGS: [&str; 7] =
    ["define", "echo", "feedback", "scan", "serveroutput", "sqlblanklines", "verify"];
const WRITES: [&str; 5] = ["insert", "update", "delete", "merge", "truncate"];

impl Lexer<'_> {
    /// Skips a line that is not an SQL statement, if it is known to be harmless.
    pub(super) fn skip_noise(&mut self) -> Result<(), Error> {
        let line = self.line;
        // A password prompt has no line end of its own.
        if self.is_any(&["enter", "password"]) {
            self.skip_words(&["enter", "password"])?;
            return if self.token == Token::Symbol(b':') { Ok(()) } else { Err(self.unexpected("`:`")) };
        }
        let is_command = self.is_any(&SQLPLUS_COMMANDS);
        let mut text = match self.token {
            Token::Symbol(symbol) => vec![symbol],
            _ => std::mem::take(&mut self.text),
        };
        self.read_line()?;
        text.append(&mut self.text);
        let text = String::from_utf8_lossy(&text).to_ascii_lowercase();
        let text = text.trim_end_matches([';', ' ', '\t', '\r']);
        let (sender, message) = text.split_once(": ").unwrap_or_default();
        let is_message =
            TOOLS.contains(&sender.rsplit('/').next().unwrap_or_default().trim_end_matches(".exe"));
        let is_warning = sender == "warning"
            || (is_message && HARMLESS_MESSAGES.iter().any(|word| message.contains(word)));
        let reason = match text {
            "/" | "exit" | "quit" => return Ok(()),
            _ if is_command || is_warning => return Ok(()),
            _ if is_message => {
                "the dump tool reported an error here, so rows may be missing; fix it and dump again"
            }
            _ if text.contains('\0') => {
                "the line has zero bytes; UTF-16 needs a byte order mark, or save it as UTF-8"
            }
            _ if text == "go" || text.contains("[dbo]") => SQL_SERVER,
            _ => "not a supported SQL statement; if it is valid, load the file into a database and dump that",
        };
        Err(Error::at(line, reason))
    }

    /// Fails at the name of SQL Server's default schema.
    pub(super) fn reject_sql_server(&self) -> Result<(), Error> {
        if self.is_word("dbo") { Err(Error::at(self.line, SQL_SERVER)) } else { Ok(()) }
    }

    /// Skips `SET`. Returns whether it is a setting of SQL*Plus, which has one value and needs no `;`.
    pub(super) fn skip_sqlplus_setting(&mut self) -> Result<bool, Error> {
        self.advance()?;
        let is_setting = self.is_any(&SQLPLUS_SETTINGS);
        if is_setting {
            self.advance()?;
        }
        Ok(is_setting && self.token == Token::Word)
    }

    /// Returns whether the `BEGIN` before the current token starts a transaction, and not a block.
    pub(super) fn begins_transaction(&self) -> bool {
        self.token != Token::Word || self.is_any(&["work", "transaction", "isolation", "read"])
    }

    /// Skips the words after `CREATE` up to `TABLE`, or a routine up to its body.
    /// Returns whether that is a block.
    pub(super) fn skip_to_block(&mut self) -> Result<bool, Error> {
        self.skip_words(&["or", "replace", "unlogged", "editionable", "noneditionable"])?;
        if !self.is_any(&["trigger", "procedure", "function", "package"]) {
            return Ok(false);
        }
        while !matches!(self.token, Token::Symbol(b';') | Token::End) && !self.is_word("into") {
            // After `AS`, PostgreSQL has a string. `IS` is also an operator.
            let may_declare = self.is_any(&["as", "is"]);
            self.advance()?;
            let is_declaration =
                self.token == Token::Word && !self.is_any(&["not", "null", "distinct", "true", "false"]);
            if self.is_any(&["begin", "declare"])
                || (may_declare && is_declaration && self.is_plsql_possible())
            {
                return Ok(true);
            }
        }
        if self.is_word("into") { Err(self.unexpected("`;` after the routine")) } else { Ok(false) }
    }

    fn is_plsql_possible(&self) -> bool {
        self.hints.declared.is_none() && !self.hints.mysql
    }

    /// Skips a block up to the `/` after its last `;`.
    pub(super) fn skip_block(&mut self) -> Result<(), Error> {
        let line = self.line;
        let writes = |line| {
            Error::at(
                line,
                "a block may change Nacos's tables here; load the file into a database and dump that",
            )
        };
        loop {
            if self.is_any(&WRITES) {
                self.advance()?;
                self.skip_words(&["into", "from", "table"])?;
                let is_name = matches!(self.token, Token::Word | Token::Text(_));
                if is_name && !self.is_any(&WRITES) && schema::find(&self.qualified_name()?.1).is_some() {
                    return Err(writes(self.line));
                }
            } else if self.eat_word("immediate")? {
                let text = self.text.trim_ascii().to_ascii_lowercase();
                if WRITES.iter().any(|word| text.starts_with(word.as_bytes())) {
                    return Err(writes(self.line));
                }
            } else if self.eat(b';')? {
                if self.token == Token::Symbol(b'/') {
                    return Ok(());
                }
            } else if self.token == Token::End {
                return Err(Error::at(
                    line,
                    "this block never ends with a line `/`; the file may be truncated",
                ));
            } else {
                self.advance()?;
            }
        }
    }
}
