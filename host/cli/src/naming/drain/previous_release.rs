//! Drains with nodes of 0.6.0, which leave the decision to this command.
//! The release after 0.7.0 deletes this module.

use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::common::MissingMember;
use muster_api::naming::AddressInstance;
use muster_base::escape;
use muster_command::service_client::ServiceClient;
use std::collections::BTreeSet;

pub(super) fn check_last_instances(
    server: &NodeClient,
    instances: &[AddressInstance],
) -> Result<(), Failure> {
    let last = instances.iter().filter(|found| found.lacks_replacement());
    let services: BTreeSet<_> =
        last.map(|found| ServiceClient { server, key: found.service() }.label()).collect();
    if services.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "nothing was disabled, because these services would have no healthy instance left: {}. Start \
         others, or pass --force. An instance does not count if its weight is 0 or its client is gone, \
         which `muster explain instance` shows as retained",
        escape::line(&Vec::from_iter(services).join(", "))
    )))
}

/// Only warns, because a drain must remain possible while a member is down.
pub(super) fn warn_of_missing_members(missing: &[MissingMember]) {
    for MissingMember { member, reason, .. } in missing {
        warn(format!(
            "member {member} did not report which clients it has lost: {reason}. Check that the \
             services' other instances are running."
        ));
    }
}
