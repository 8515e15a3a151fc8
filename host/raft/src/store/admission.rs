//! Admits a write only if everything that it will write fits on the disks.
//!
//! A committed command must be applied, and a node that cannot apply it cannot start.
//! So the leader decides before the commit.

use crate::error::ProposeError;
use crate::space::reservations::SpaceReservation;
use crate::storage::db::blocking;
use crate::storage::write_cost;
use crate::store::Store;
use crate::types::EncodedCommand;
use std::collections::BTreeSet;

/// Spare bytes above which costs are not computed: more than all concurrent writes can need together.
const AMPLE_SPACE_BYTES: u64 = 1 << 30;

impl Store {
    /// Checks that this node can write `command`, if it leads.
    /// The result must be held until the command is applied.
    pub(super) async fn admit_write(
        &self,
        command: &EncodedCommand,
    ) -> Result<Option<SpaceReservation<'_>>, ProposeError> {
        let node_state = &self.0.context.node_state;
        if node_state.is_transferring() {
            // Leadership is being transferred, and the target must have all entries.
            return Err(ProposeError::NoLeader);
        }
        let can_grow = match self.ensure_can_grow() {
            Ok(()) if self.spare() >= AMPLE_SPACE_BYTES => return Ok(None),
            Err(error @ ProposeError::Storage { .. }) => return Err(error),
            can_grow => can_grow,
        };
        let (may_use_reserve, bytes) = self.cost_of(command).await?;
        node_state.check_disk_space();
        let reservations = node_state.reservations();
        let disk_full = |reason: String| ProposeError::DiskFull { reason };
        if !may_use_reserve {
            can_grow?;
            let spare = self.spare();
            return reservations.reserve(bytes, spare).map(Some).ok_or_else(|| {
                disk_full(format!("this write takes {bytes} bytes, and {spare} are left above the reserve"))
            });
        }
        let reservation = reservations.reserve(bytes, node_state.usable_bytes()).or_else(|| {
            node_state.release_ballast();
            reservations.reserve(bytes, node_state.usable_bytes())
        });
        let too_full =
            || disk_full(format!("this write takes {bytes} bytes, and even the reserve is used up"));
        reservation.map(Some).ok_or_else(|| can_grow.err().unwrap_or_else(too_full))
    }

    /// Returns whether `command` may use the reserve, and the bytes that it needs.
    async fn cost_of(&self, command: &EncodedCommand) -> Result<(bool, u64), ProposeError> {
        let encoded_bytes = command.size();
        let command =
            command.decode().map_err(|error| ProposeError::Unstorable { reason: error.to_string() })?;
        let may_use_reserve = write_cost::may_use_reserve(&command);
        let cost = blocking(&self.0.context.db, move |db| {
            db.rows(|rows| write_cost::estimate(rows, &command, encoded_bytes))
        })
        .await;
        Ok((may_use_reserve, cost.map_err(|error| ProposeError::Storage { reason: error.to_string() })?))
    }

    /// Returns the bytes above the reserve available on both this node and a quorum. Voters that do not
    /// report count as unlimited.
    fn spare(&self) -> u64 {
        let node_state = &self.0.context.node_state;
        let engine = self.0.engine.load();
        let metrics = engine.metrics.borrow();
        let quorum_spare = |voters: &BTreeSet<u64>| {
            let spare = |id: &u64| node_state.recent_report(*id).map_or(u64::MAX, |report| report.spare);
            let mut spares: Vec<u64> = voters.iter().map(spare).collect();
            spares.sort_unstable();
            spares.get(spares.len().saturating_sub(1) / 2).copied().unwrap_or(u64::MAX)
        };
        let voters = metrics.membership_config.membership().get_joint_config();
        voters.iter().map(quorum_spare).fold(node_state.spare_bytes(), u64::min)
    }
}
