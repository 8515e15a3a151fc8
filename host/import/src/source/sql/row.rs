//! A decoded row, which refers to its content instead of holding it.

use super::schema::Schema;
use super::time::Zone;
use super::value::{LineEnds, Syntax, Value};
use crate::source::error::Error;
use crate::source::normalize::{config_key, md5};
use crate::source::record::Version;
use memchr::{memchr, memmem};
use muster_core::config::{ConfigKey, Md5};

/// Position and encoding of a content in the dump.
#[derive(Clone, Copy, Debug)]
pub(super) struct Content {
    /// The number of the event that has it.
    pub(super) event: u64,
    pub(super) line_ends: LineEnds,
    pub(super) md5: Md5,
    /// Whether it has CRLF outside of escape sequences.
    pub(super) has_crlf: bool,
}

/// Returns the line ends with which `value`, read as `syntax`, has the MD5 `stored`.
///
/// Editors and Git convert the line ends within string literals along with all others. Only the MD5 can
/// tell whether they did.
pub(super) fn matching_line_ends(value: &Value, syntax: Syntax, stored: Md5) -> Option<(LineEnds, String)> {
    let count = if memchr(b'\n', &value.raw).is_some() { 3 } else { 1 };
    [LineEnds::Unchanged, LineEnds::Lf, LineEnds::CrLf].into_iter().take(count).find_map(|line_ends| {
        value.decode(syntax, line_ends).ok().filter(|text| md5(text) == stored).map(|text| (line_ends, text))
    })
}

impl Content {
    /// Decodes a content, with the line ends that match `stored` if there are any.
    pub(super) fn read(value: &Value, event: u64, stored: Option<Md5>) -> Result<(Self, String), Error> {
        let matching =
            stored.and_then(|stored| Some((stored, matching_line_ends(value, value.syntax, stored)?)));
        let (md5, (line_ends, text)) = match matching {
            Some(matching) => matching,
            None => {
                let text = value.text("content")?.unwrap_or_default();
                (md5(&text), (LineEnds::Unchanged, text))
            }
        };
        let has_crlf = memmem::find(&value.raw, b"\r\n").is_some();
        Ok((Self { event, line_ends, md5, has_crlf }, text))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) table: &'static Schema,
    /// The line of the row, or of its latest `UPDATE`.
    pub(super) line: u64,
    /// In the order of [`Schema::columns`]. The cell of the content is empty, or `None` for `NULL`.
    pub(super) cells: Box<[Option<Box<str>>]>,
    pub(super) content: Option<Content>,
}

impl Row {
    pub(super) fn new(table: &'static Schema, line: u64) -> Self {
        Self { table, line, cells: vec![None; table.columns.len()].into(), content: None }
    }

    /// Sets the cells that have a value, and checks that the required ones are not `NULL`.
    pub(super) fn assign<'a>(
        &mut self,
        values: impl Iterator<Item = Option<&'a Value>>,
    ) -> Result<(), Error> {
        for ((cell, column), value) in self.cells.iter_mut().zip(self.table.columns).zip(values) {
            let Some(value) = value else { continue };
            *cell = match (*column, value.syntax) {
                (_, Syntax::Null) => None,
                // `NOW()`, `nextval(…)` and `MD5(content)` have no meaning outside of the database.
                ("id" | "nid" | "md5" | "gmt_create" | "gmt_modified", Syntax::Expression) => None,
                ("content", _) => Some(Box::default()),
                _ => value.text(column)?.map(Into::into),
            };
        }
        match self.table.required.iter().find(|column| self.cell(column).is_none()) {
            Some(column) => {
                let hint = "if the table belongs to another application, pass --database";
                Err(Error::at(self.line, format!("a row of {} has no {column}; {hint}", self.table.name)))
            }
            None => Ok(()),
        }
    }

    pub(super) fn cell(&self, column: &str) -> Option<&str> {
        self.cells[self.table.position(column)?].as_deref()
    }

    /// Returns a cell's text, which is empty for `NULL` and for a column that the table lacks.
    pub(super) fn text(&self, column: &str) -> &str {
        self.cell(column).unwrap_or_default()
    }

    pub(super) fn stored_md5(&self) -> Option<Md5> {
        self.text("md5").trim().parse().ok()
    }

    pub(super) fn key(&self) -> ConfigKey {
        config_key(self.text("tenant_id"), self.text("group_id"), self.text("data_id"))
    }

    /// Returns the row as a version whose content is still empty.
    pub(super) fn version(&self, md5: Md5, zone: &Zone) -> Result<Version, Error> {
        let time = |column| {
            let invalid =
                |_| Error::at(self.line, format!("{column} is not a time such as 2024-03-01 10:00:00"));
            zone.parse(self.text(column)).map_err(invalid)
        };
        Ok(Version {
            key: self.key(),
            content: String::new(),
            md5,
            has_wrong_md5: !self.text("md5").is_empty() && self.stored_md5() != Some(md5),
            is_ambiguous: false,
            app: self.text("app_name").into(),
            encrypted_data_key: self.text("encrypted_data_key").into(),
            user: self.text("src_user").into(),
            ip: self.text("src_ip").into(),
            created: time("gmt_create")?,
            modified: time("gmt_modified")?,
        })
    }
}
