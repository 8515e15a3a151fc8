//! Checks that a new node's advertised address leads to that node.
//!
//! The Raft group records the address, and a new node at a member's address replaces that member. Settings
//! that were copied from a member would therefore evict it. So a node that is not a voter gets no connection,
//! and with it no admission, until a dial of its address has reached it.

use super::attempts::{ConnectFailure, DialError};
use super::hub::ClusterHub;
use super::secure::PeerHello;

/// The node that a dial has found at an address.
#[derive(Debug, PartialEq, Eq)]
enum Occupant {
    Expected,
    Other,
    Unreachable,
}

impl ClusterHub {
    /// Checks the address of the node that sent `hello`, unless it is a voter or was `dialled` there.
    pub(super) async fn verify_address(
        &self,
        hello: &PeerHello,
        dialled: Option<&str>,
    ) -> Result<(), ConnectFailure> {
        let status = self.store().status();
        let is_voter = |id| status.members.iter().find(|member| member.id == id).map(|member| member.voter);
        // A node with a group that is not among the members was removed, or this node lags.
        let is_new = is_voter(hello.id).map_or(hello.group().is_none(), |is_voter| !is_voter);
        let address = &hello.address;
        if !is_new || dialled == Some(address) {
            return Ok(());
        }
        // The founders of a group replace no member. They may know each other only under other names.
        let may_be_unreachable =
            is_voter(status.node_id) != Some(true) && !self.options().members.is_listed(address);
        match self.find_occupant(address, hello.incarnation).await {
            Occupant::Expected => Ok(()),
            Occupant::Other => Err(ConnectFailure::AddressTaken(address.clone())),
            Occupant::Unreachable if may_be_unreachable => Ok(()),
            Occupant::Unreachable => Err(ConnectFailure::AddressUnreachable(address.clone())),
        }
    }

    /// Returns whether this node's address seems to be another node's. It must then found no group, since it
    /// takes that node's entry in the member list for its own, and does not wait for it.
    pub(super) async fn has_foreign_address(&self) -> bool {
        let address = &self.options().address;
        let members = &self.options().members;
        match self.find_occupant(address, self.incarnation()).await {
            Occupant::Expected => false,
            Occupant::Other => true,
            // Not every network lets a node dial itself. But a list does not name one node twice.
            Occupant::Unreachable => members.is_listed(address) && !members.aliases().is_empty(),
        }
    }

    async fn find_occupant(&self, address: &str, expected_incarnation: u64) -> Occupant {
        let is_unlisted_dial = !self.options().members.is_listed(address);
        let as_check = |hello| PeerHello { is_address_check: true, is_unlisted_dial, ..hello };
        match self.connect(address, as_check).await {
            Ok((found, ..)) if found.incarnation == expected_incarnation => Occupant::Expected,
            Ok(_) | Err(DialError::Misconfigured(_)) => Occupant::Other,
            Err(DialError::Refused(_) | DialError::Other(_)) => Occupant::Unreachable,
        }
    }
}
