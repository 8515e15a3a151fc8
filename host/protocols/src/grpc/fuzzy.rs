//! The request, errors and sync messages that fuzzy watches of services and of configurations share.
//!
//! Each module keeps its own watches, because their limits, timing and retries differ.

use super::error::HandlerError;
use super::messages::GrpcFailure;
use crate::lenient;
use arcstr::ArcStr;
use muster_api::codes::{FUZZY_WATCH_MATCH_OVER_LIMIT, FUZZY_WATCH_PATTERN_OVER_LIMIT, ResultCode};
use muster_core::base::text::truncate_chars;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Maximum length of an invalid pattern in an error message.
const MAX_QUOTED_CHARS: usize = 256;

/// `NamingFuzzyWatchRequest` and `ConfigFuzzyWatchRequest`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WatchRequest {
    /// The text of the pattern.
    #[serde(deserialize_with = "lenient::text")]
    pub group_key_pattern: String,
    /// The keys that the client already has.
    pub received_group_keys: Option<BTreeSet<String>>,
    #[serde(deserialize_with = "lenient::text")]
    watch_type: String,
    /// Whether the client waits for [`SyncType::Finish`].
    #[serde(deserialize_with = "lenient::flag")]
    pub initializing: bool,
}

impl WatchRequest {
    /// Returns whether the request ends a watch.
    pub fn is_cancellation(&self) -> bool {
        self.watch_type == "CANCEL_WATCH"
    }

    /// Returns the part of the pattern that an error may quote.
    pub fn quoted_pattern(&self) -> &str {
        truncate_chars(&self.group_key_pattern, MAX_QUOTED_CHARS)
    }
}

/// Returns the error for a watch that is refused because there are too many patterns.
pub fn too_many_patterns() -> HandlerError {
    over_limit(FUZZY_WATCH_PATTERN_OVER_LIMIT)
}

/// Returns the error for a watch that is active, but whose sync stops at the maximum number of matches.
pub fn too_many_matches() -> HandlerError {
    over_limit(FUZZY_WATCH_MATCH_OVER_LIMIT)
}

fn over_limit(code: ResultCode) -> HandlerError {
    HandlerError::Typed(GrpcFailure::with_error_code(code.number.cast_signed(), code.message))
}

/// The purpose of a [`SyncMessage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum SyncType {
    /// The matches of a new watch.
    #[serde(rename = "FUZZY_WATCH_INIT_NOTIFY")]
    Init,
    /// The difference to the keys that the client has.
    #[serde(rename = "FUZZY_WATCH_DIFF_SYNC_NOTIFY")]
    Diff,
    /// The end of the initial sync.
    #[serde(rename = "FINISH_FUZZY_WATCH_INIT_NOTIFY")]
    Finish,
}

/// `NamingFuzzyWatchSyncRequest` and `ConfigFuzzyWatchSyncRequest`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SyncMessage<Entry> {
    /// Initial sync, difference or finish.
    pub sync_type: SyncType,
    /// The text of the pattern.
    pub group_key_pattern: ArcStr,
    /// The added and deleted keys.
    pub contexts: Vec<Entry>,
    /// Number of messages in this sync.
    pub total_batch: usize,
    /// Position of this message, from 1.
    pub current_batch: usize,
}

impl<Entry: Clone> SyncMessage<Entry> {
    /// Splits `entries` into messages of at most `batch_size` entries. Returns no message if there are none.
    pub fn batches(pattern: &ArcStr, initializing: bool, entries: &[Entry], batch_size: usize) -> Vec<Self> {
        let batches = entries.chunks(batch_size).enumerate().map(|(index, batch)| Self {
            sync_type: if initializing { SyncType::Init } else { SyncType::Diff },
            group_key_pattern: pattern.clone(),
            contexts: batch.to_vec(),
            total_batch: entries.len().div_ceil(batch_size),
            current_batch: index + 1,
        });
        batches.collect()
    }

    /// Creates the message that ends an initial sync, numbered as `batch` of `batch`.
    pub fn finish(pattern: &ArcStr, batch: usize) -> Self {
        Self {
            sync_type: SyncType::Finish,
            group_key_pattern: pattern.clone(),
            contexts: Vec::new(),
            total_batch: batch,
            current_batch: batch,
        }
    }
}
