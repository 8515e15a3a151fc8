//! Admits a write only if everything that it will write fits on the disks.
//!
//! A committed command must be applied, and a node that cannot apply it cannot start. So the leader decides before the commit.

use crate::error::ProposeError;
use crate::space::demand::Reservation;
use crate::storage::db::blocking;
use crate::storage::write_cost::{self, Purpose};
use crate::store::Store;
use crate::types::EncodedCommand;
use muster_core::persist::LEVEL;
use std::collections::BTreeSet;
use std::time::Duration;

/// Spare bytes above which costs are not computed: more than all writes that can be under way take together.
const AMPLE: u64 = 1 << 30;

impl Store {
    /// Checks that this node can write `command`, if it leads. The result must be held until the command is applied.
    pub(super) async fn admit_write(
        &self,
        command: &EncodedCommand,
    ) -> Result<Option<Reservation<'_>>, ProposeError> {
        let conduct = &self.0.parts.conduct;
        if conduct.is_leaving() {
            // Leadership is being transferred, and the target must have all entries.
            return Err(ProposeError::NoLeader);
        }
        let growth = match self.can_grow() {
            Ok(()) if self.spare() >= AMPLE => return Ok(None),
            Err(error @ ProposeError::Storage { .. }) => return Err(error),
            growth => growth,
        };
        let (purpose, bytes) = self.cost_of(command).await?;
        conduct.look_at_disk();
        let (demand, spare) = (conduct.demand(), self.spare());
        let is_full = growth.is_err() || demand.is_unmet(spare);
        let full = |reason: String| ProposeError::Full { reason };
        match purpose {
            Purpose::Add => {
                growth?;
                let reservation = demand.reserve(bytes, spare).ok_or_else(|| {
                    demand.note_refusal(bytes);
                    full(format!("this write takes {bytes} bytes, and {spare} are left above the reserve"))
                });
                reservation.map(Some)
            }
            // The caller purges the configuration instead.
            Purpose::Archive if is_full && self.all_know(LEVEL, Duration::ZERO).await.is_ok() => {
                Err(growth.err().unwrap_or_else(|| full("its history would keep the content".into())))
            }
            Purpose::Archive | Purpose::Remove => {
                let reservation = demand.reserve(bytes, conduct.usable()).or_else(|| {
                    conduct.release_ballast();
                    demand.reserve(bytes, conduct.usable())
                });
                let too_full =
                    || full(format!("even this deletion takes {bytes} bytes until it is committed"));
                reservation.map(Some).ok_or_else(|| growth.err().unwrap_or_else(too_full))
            }
        }
    }

    async fn cost_of(&self, command: &EncodedCommand) -> Result<(Purpose, u64), ProposeError> {
        let encoded = command.size();
        let command =
            command.decode().map_err(|error| ProposeError::Unstorable { reason: error.to_string() })?;
        let purpose = Purpose::of(&command);
        let cost =
            blocking(&self.0.parts.db, move |db| db.rows(|rows| write_cost::of(rows, &command, encoded)))
                .await;
        Ok((purpose, cost.map_err(|error| ProposeError::Storage { reason: error.to_string() })?))
    }

    /// Returns the bytes above the reserve available on both this node and a quorum. Voters that do not
    /// report count as unlimited.
    fn spare(&self) -> u64 {
        let conduct = &self.0.parts.conduct;
        let engine = self.0.engine.load();
        let metrics = engine.metrics.borrow();
        let of_majority = |voters: &BTreeSet<u64>| {
            let spare = |id: &u64| conduct.word_of(*id).and_then(|word| word.spare).unwrap_or(u64::MAX);
            let mut all: Vec<u64> = voters.iter().map(spare).collect();
            all.sort_unstable();
            all.get(all.len().saturating_sub(1) / 2).copied().unwrap_or(u64::MAX)
        };
        let voters = metrics.membership_config.membership().get_joint_config();
        voters.iter().map(of_majority).fold(conduct.spare(), u64::min)
    }
}
