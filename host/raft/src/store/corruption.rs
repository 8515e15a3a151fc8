//! Disables a store whose data file is corrupt.
//!
//! After the first finding, every read and write fails. Raft is stopped, so the member does not lead, vote or
//! send data. The process keeps running, so that its status and metrics show the finding and ephemeral
//! instances are still served.

use crate::error::{ProposeError, rebuild_advice, restore_advice};
use crate::store::Store;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;

/// Time for pending writes to fail before Raft is stopped.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Corruption that was found in the data file of a running node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Corruption {
    /// The file and a description of the damage.
    #[serde(rename = "what")]
    pub description: String,
    /// The command that repairs the node.
    pub remedy: String,
}

impl Store {
    /// Returns the corruption that has disabled this store, if any.
    pub fn corruption(&self) -> Option<Corruption> {
        let db = &self.0.context.db;
        let reason = db.corruption().get()?;
        let remedy = match self.status().members.len() {
            1 => format!("Stop the node and {}", restore_advice()),
            _ => format!("Stop this member and {}", rebuild_advice(db.path())),
        };
        Some(Corruption { description: format!("{} is damaged: {reason}", db.path().display()), remedy })
    }

    /// Fails if the data file is corrupt, with a reason that clients may see.
    pub(crate) fn ensure_intact(&self) -> Result<(), ProposeError> {
        match self.0.context.db.corruption().get() {
            Some(_) => Err(ProposeError::Refused { reason: "its data file is damaged".into() }),
            None => Ok(()),
        }
    }

    /// Logs the finding and stops Raft, if the data file is corrupt. Returns whether it is.
    pub(super) async fn stop_if_corrupt(&self) -> bool {
        let Some(Corruption { description: what, remedy }) = self.corruption() else { return false };
        tracing::error!(what, remedy, "corruption found; this node no longer serves durable data");
        self.0.fault.store(Some(Arc::new(what)));
        self.0.engine.load_full().stop(STOP_TIMEOUT, STOP_TIMEOUT).await;
        true
    }
}
