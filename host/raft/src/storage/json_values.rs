//! JSON encoding of stored values, and access to the `meta` table.

use crate::schema::records::AppliedRecord;
use crate::schema::tables::{META, meta};
use crate::storage::db_error::TxnError;
use redb::{ReadTransaction, ReadableTable, WriteTransaction};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A read or write transaction that can read `meta`.
pub(crate) trait Txn {
    /// Returns the bytes under `key`.
    fn meta(&self, key: &str) -> Result<Option<Vec<u8>>, TxnError>;
}

impl Txn for WriteTransaction {
    fn meta(&self, key: &str) -> Result<Option<Vec<u8>>, TxnError> {
        Ok(self.open_table(META)?.get(key)?.map(|value| value.value().to_vec()))
    }
}

impl Txn for ReadTransaction {
    fn meta(&self, key: &str) -> Result<Option<Vec<u8>>, TxnError> {
        Ok(self.open_table(META)?.get(key)?.map(|value| value.value().to_vec()))
    }
}

/// Returns the record under `key` of [`META`].
pub(crate) fn get_meta<T: DeserializeOwned>(txn: &impl Txn, key: &str) -> Result<Option<T>, TxnError> {
    let bytes = txn.meta(key)?;
    bytes.map(|bytes| decode(&bytes, || format!("meta/{key}"))).transpose()
}

/// Returns what the rows in `txn` contain.
pub(crate) fn get_applied(txn: &impl Txn) -> Result<AppliedRecord, TxnError> {
    Ok(get_meta(txn, meta::APPLIED)?.unwrap_or_default())
}

/// Writes the record under `key` of [`META`].
pub(crate) fn put_meta<T: Serialize>(txn: &WriteTransaction, key: &str, record: &T) -> Result<(), TxnError> {
    let bytes = encode(record, || format!("meta/{key}"))?;
    txn.open_table(META)?.insert(key, bytes.as_slice())?;
    Ok(())
}

/// Decodes JSON. `describe` names the value in the error.
pub(crate) fn decode<T: DeserializeOwned>(
    bytes: &[u8],
    describe: impl FnOnce() -> String,
) -> Result<T, TxnError> {
    // Validating UTF-8 once is faster than per string.
    let text = std::str::from_utf8(bytes).map_err(serde::de::Error::custom);
    text.and_then(serde_json::from_str).map_err(|error| TxnError::undecodable(describe(), error))
}

/// Encodes JSON. `describe` names the value in the error.
pub(crate) fn encode<T: Serialize>(
    record: &T,
    describe: impl FnOnce() -> String,
) -> Result<Vec<u8>, TxnError> {
    // Most rows fit into this. Shrink afterwards, because the write-back cache holds thousands.
    let mut bytes = Vec::with_capacity(512);
    serde_json::to_writer(&mut bytes, record).map_err(|error| TxnError::undecodable(describe(), error))?;
    bytes.shrink_to_fit();
    Ok(bytes)
}
