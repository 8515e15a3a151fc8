//! Records the members that were removed or replaced, so that they cannot return.

use crate::schema::records::MembershipRecord;
use crate::schema::tables::meta;
use crate::storage::db::{TxnError, get_applied, get_meta, put_meta};
use crate::types::NodeId;
use redb::{ReadTransaction, WriteTransaction};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const MAX_RETIRED_MEMBERS: usize = 1_000;

/// A member's replication progress, known only on the leader.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReplicationProgress {
    /// The last entry that the member has acknowledged.
    pub(crate) matched: Option<u64>,
    /// The last matched entry known to be committed, which no later leader can truncate.
    pub(crate) committed: Option<u64>,
}

/// A removed member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RetiredRecord {
    address: String,
    /// Index of the entry that removed it.
    index: u64,
}

/// Returns `Some` if `node` was removed, with the member that now has its address.
pub(super) fn retired(txn: &ReadTransaction, node: NodeId) -> Result<Option<Option<NodeId>>, TxnError> {
    let records: BTreeMap<NodeId, RetiredRecord> = get_meta(txn, meta::RETIRED)?.unwrap_or_default();
    let Some(retired) = records.get(&node) else { return Ok(None) };
    let applied = get_applied(txn)?;
    let members = applied.membership.membership().members();
    Ok(Some(members.into_iter().find(|member| member.address == retired.address).map(|member| member.id)))
}

/// Records removed members.
pub(crate) fn retire(
    txn: &WriteTransaction,
    before: &MembershipRecord,
    after: &MembershipRecord,
    index: u64,
) -> Result<(), TxnError> {
    let is_member = |id: &NodeId| after.addresses().contains_key(id);
    let stored: Option<BTreeMap<NodeId, RetiredRecord>> = get_meta(txn, meta::RETIRED)?;
    let has_rejoined = stored.iter().flat_map(BTreeMap::keys).any(is_member);
    if before.addresses().keys().all(is_member) && !has_rejoined {
        return Ok(());
    }
    let mut records = stored.unwrap_or_default();
    let removed = before.addresses().iter().filter(|(id, _)| !is_member(id));
    records.extend(removed.map(|(id, address)| (*id, RetiredRecord { address: address.clone(), index })));
    records.retain(|id, _| !is_member(id));
    while records.len() > MAX_RETIRED_MEMBERS {
        let oldest = records.iter().min_by_key(|(_, record)| record.index).map(|(id, _)| *id);
        oldest.and_then(|id| records.remove(&id));
    }
    put_meta(txn, meta::RETIRED, &records)
}
