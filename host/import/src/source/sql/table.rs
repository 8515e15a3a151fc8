//! The rows of one table, with its unique keys.

use super::parser::OnConflict;
use super::row::Row;
use super::tokens::Condition;
use crate::source::error::Error;
use std::collections::HashMap;

#[derive(Default)]
pub(super) struct Table {
    /// Deleted rows leave a gap.
    rows: Vec<Option<Row>>,
    by_id: HashMap<Box<str>, usize>,
    by_key: HashMap<Box<str>, usize>,
}

/// Returns the row's id and key, where they are unique.
fn unique_keys(row: &Row) -> (Option<&str>, Option<Box<str>>) {
    if row.table.key.is_empty() {
        return (None, None);
    }
    let parts: Vec<&str> = row.table.key.iter().map(|column| row.text(column)).collect();
    // MySQL assigns an id in place of 0.
    (row.cell("id").filter(|id| *id != "0"), Some(parts.join("\0").into()))
}

impl Table {
    pub(super) fn insert(&mut self, row: Row, on_conflict: OnConflict) -> Result<(), Error> {
        let (id, key) = unique_keys(&row);
        let same_key = key.as_ref().and_then(|key| self.by_key.get(key).copied());
        let same_id = id.and_then(|id| self.by_id.get(id).copied());
        for index in same_key.into_iter().chain(same_id) {
            if on_conflict == OnConflict::Ignore {
                return Ok(());
            }
            if let Some(earlier) = self.remove(index).filter(|_| on_conflict == OnConflict::Fail) {
                let what = match key.filter(|_| same_key.is_some()) {
                    Some(key) => format!("key {}", key.trim_start_matches('\0').replace('\0', "/")),
                    None => format!("id {}", id.unwrap_or_default()),
                };
                let table = row.table.name;
                let line = earlier.line;
                let reason =
                    format!("duplicate {what} in {table}: line {line} has it too; remove one of the rows");
                return Err(Error::at(row.line, reason));
            }
        }
        self.by_id.extend(id.map(|id| (id.into(), self.rows.len())));
        self.by_key.extend(key.map(|key| (key, self.rows.len())));
        self.rows.push(Some(row));
        Ok(())
    }

    fn remove(&mut self, index: usize) -> Option<Row> {
        let row = self.rows[index].take()?;
        let (id, key) = unique_keys(&row);
        id.and_then(|id| self.by_id.remove(id));
        key.and_then(|key| self.by_key.remove(&key));
        Some(row)
    }

    /// Removes and returns the rows that meet all conditions. `id_column` is the position of a unique `id`.
    pub(super) fn take(&mut self, conditions: &[Condition], id_column: Option<usize>) -> Vec<Row> {
        let mut candidates: Vec<usize> =
            match conditions.iter().find(|(column, _)| Some(*column) == id_column) {
                Some((_, ids)) => {
                    ids.iter().flatten().filter_map(|id| self.by_id.get(id.as_str()).copied()).collect()
                }
                None => (0..self.rows.len()).collect(),
            };
        let meets = |row: &Row, (column, values): &Condition| {
            values.iter().any(|value| value.as_deref() == row.cells[*column].as_deref())
        };
        candidates.retain(|index| {
            self.rows[*index]
                .as_ref()
                .is_some_and(|row| conditions.iter().all(|condition| meets(row, condition)))
        });
        candidates.into_iter().filter_map(|index| self.remove(index)).collect()
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = Row> {
        self.rows.into_iter().flatten()
    }
}
