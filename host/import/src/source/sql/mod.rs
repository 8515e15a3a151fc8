//! Reads an SQL dump of Nacos's database.
//!
//! A later statement can update or delete a row, so no record is final before the end of the file. The first
//! pass therefore applies all statements to tables that hold everything but the contents. Each later pass
//! parses the file again, and yields a record at the statement that has its final content.

mod garbled;
mod index;
mod input;
mod lexer;
mod parser;
mod row;
mod scan;
mod schema;
mod script;
mod table;
#[cfg(test)]
mod tests;
mod time;
mod tokens;
mod value;

pub use value::Dialect;

use crate::source::error::Error;
use crate::source::normalize::md5;
use crate::source::notice::{NoticeKind, Notices};
use crate::source::record::Record;
use crate::source::selection::Selection;
use index::{Index, Pending};
use lexer::Lexer;
use parser::{Change, Event};
use scan::Scan;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use time::Zone;

/// Options for reading a dump.
#[derive(Clone, Debug, Default)]
pub struct DumpOptions {
    /// The time zone of the dump's times: an IANA name or an offset. The default is this machine's.
    pub time_zone: Option<String>,
    /// The default is to detect it.
    pub dialect: Option<Dialect>,
    /// Accepts a dump in which no content with non-ASCII text matches its MD5.
    pub allow_garbled: bool,
    /// The database or schema with Nacos's tables. Without it, all of them must be in one.
    pub database: Option<String>,
}

/// A validated SQL dump.
#[derive(Clone, Debug)]
pub struct Dump {
    path: PathBuf,
    stamp: Stamp,
    zone: Zone,
    database: Option<String>,
    index: Arc<Index>,
}

/// A file's size and modification time.
type Stamp = (u64, Option<SystemTime>);

fn stamp(path: &Path) -> Result<Stamp, Error> {
    let name = path.display();
    let metadata = path.metadata().map_err(|error| Error::File(format!("cannot read {name}: {error}")))?;
    if !metadata.is_file() {
        return Err(Error::File(format!("{name} is not a regular file; a dump is read more than once")));
    }
    Ok((metadata.len(), metadata.modified().ok()))
}

impl Dump {
    /// Reads and validates the whole file. `progress` receives the bytes read and the file's size. Blocks.
    ///
    /// # Errors
    /// Returns [`Error::Dump`] for the first fault in the dump.
    pub fn open(
        path: &Path,
        options: &DumpOptions,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Self, Error> {
        let zone = Zone::new(options.time_zone.as_deref())?;
        let stamp = stamp(path)?;
        let database = options.database.as_deref().map(str::to_ascii_lowercase);
        let scan = scan::detect(options.dialect, |dialect| {
            let mut progress = |done| progress(done, stamp.0);
            let input = input::open(path, &mut progress)?;
            Ok(Scan::run(input, dialect, database.as_deref(), &zone))
        })?;
        if scan.tables.is_empty() {
            let place =
                database.map(|name| format!(", in a database or schema named {name}")).unwrap_or_default();
            return Err(Error::File(format!(
                "{} has none of Nacos's tables, such as config_info{place}",
                path.display()
            )));
        }
        if !options.allow_garbled {
            scan.encoding.check()?;
        }
        let index = Arc::new(Index::build(scan, &zone)?);
        Ok(Self { path: path.to_owned(), stamp, zone, database, index })
    }

    /// Passes the selected records to `sink`. Blocks.
    ///
    /// # Errors
    /// Returns the errors of `sink`, and [`Error::Changed`] if the file has changed since it was opened.
    pub fn for_each(
        &self,
        selection: &Selection,
        sink: &mut dyn FnMut(Record) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let index = &*self.index;
        if stamp(&self.path)? != self.stamp {
            return Err(Error::Changed);
        }
        if let Some(line) = index.history.edited_at.filter(|_| selection.history_since.is_some()) {
            return Err(Error::at(
                line,
                "changes to rows of his_config_info are not supported; omit --history",
            ));
        }
        for namespace in index.namespaces.values().filter(|namespace| selection.has_namespace(&namespace.id))
        {
            sink(Record::Namespace(namespace.clone()))?;
        }
        let mut config_notices = Notices::default();
        let mut other_notices = Notices::default();
        if selection.access {
            index.access.iter().cloned().try_for_each(&mut *sink)?;
            other_notices = index.access_notices.clone();
        }
        if selection.configs {
            config_notices = index.config_notices.clone();
            self.read_contents(selection, &mut config_notices, sink)?;
        }
        if selection.naming {
            other_notices.add_many(NoticeKind::NoServicesInDump, 0, "");
        }
        config_notices
            .into_notices(|key| selection.has_config(key))
            .chain(other_notices.into_notices(|key| selection.has_config(key)))
            .map(Record::Notice)
            .try_for_each(sink)
    }

    fn read_contents(
        &self,
        selection: &Selection,
        notices: &mut Notices,
        sink: &mut dyn FnMut(Record) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let index = &*self.index;
        let mut versions = index.versions.iter().peekable();
        let mut skipped_history = index.history.rows;
        let mut progress = |_| {};
        let mut lexer = Lexer::new(input::open(&self.path, &mut progress)?, index.dialect);
        parser::parse(&mut lexer, self.database.as_deref(), &mut |Event { number, line, table, change }| {
            let value = match (&change, table.position("content")) {
                (Change::Insert(values, _), _) if table.name == schema::HISTORY.name => {
                    if let Some(since) = selection.history_since.filter(|_| number > index.history.cleared_at)
                        && let Some(entry) = scan::history(values, number, line, &self.zone)?
                        && entry.version.modified.is_none_or(|time| time >= since)
                        && selection.has_config(&entry.version.key)
                    {
                        skipped_history = skipped_history.saturating_sub(1);
                        sink(Record::History(entry))?;
                    }
                    None
                }
                (Change::Insert(values, _), Some(column)) => Some(&values[column]),
                (Change::Update(values, _), Some(column)) => values[column].as_ref(),
                _ => None,
            };
            while let Some((content, pending)) = versions.next_if(|(content, _)| content.event == number) {
                let key = &pending.version().key;
                if matches!(pending, Pending::Config(_)) {
                    selection.count_dubbo_metadata(key, notices);
                }
                if selection.has_config(key) {
                    let text = value.and_then(|value| value.decode(value.syntax, content.line_ends).ok());
                    sink(
                        pending.with_content(
                            text.filter(|text| md5(text) == content.md5).ok_or(Error::Changed)?,
                        ),
                    )?;
                }
            }
            Ok(())
        })?;
        if skipped_history > 0 {
            notices.add_many(NoticeKind::HistorySkipped, skipped_history, "");
        }
        if versions.next().is_some() { Err(Error::Changed) } else { Ok(()) }
    }
}
