//! One instance that is unhealthy or lost.

use super::reasons::Reason;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::{Cause, Instance, Metadata};
use crate::model::listed::{Health, Listed};
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

const MAX_METADATA_BYTES: usize = 512;
/// Memory of a loss without its text: entries of two half-full trees, and the headers of its strings.
const LOSS_BYTES: usize = size_of::<InstanceOutage>() + 240;

/// Identifies an instance within its service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InstanceAddress {
    /// IP address or host name.
    pub ip: ArcStr,
    /// Port number.
    pub port: u16,
    /// Service cluster.
    pub cluster: ArcStr,
}

impl From<&Instance> for InstanceAddress {
    fn from(instance: &Instance) -> Self {
        Self { ip: instance.ip.clone(), port: instance.port, cluster: instance.cluster.clone() }
    }
}

/// An instance in service that is unhealthy, or was lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceOutage {
    /// Its service.
    pub service: ServiceKey,
    /// The instance.
    pub address: InstanceAddress,
    /// The shortest pairs of its metadata.
    pub metadata: Metadata,
    /// When it stopped working, since the Unix epoch.
    pub since: Millis,
    /// Whether that was observed. Otherwise it may have stopped earlier.
    pub is_exact: bool,
    /// The first sign of it.
    pub cause: Cause,
    /// The verdict, if that was a check and is still known.
    pub reason: Option<Reason>,
    /// Whether it is no longer listed.
    pub is_lost: bool,
    /// Whether it is new and has yet to work, or its replacement has arrived.
    pub is_expected: bool,
    /// Whether it was lost after the arrival of an instance that seems to replace it.
    pub is_replaced: bool,
}

impl InstanceOutage {
    /// Describes an unhealthy instance as far as its state tells.
    pub(super) fn new(service: &ServiceKey, instance: &Listed, since: Millis) -> Self {
        let cause = match instance.health() {
            Health::ReportedDown if instance.ephemeral => Cause::Heartbeat,
            Health::Failing | Health::Standby => Cause::Check,
            _ => Cause::Request,
        };
        Self {
            service: service.clone(),
            address: InstanceAddress::from(&**instance),
            metadata: bounded(&instance.metadata),
            since,
            is_exact: true,
            cause,
            reason: None,
            is_lost: false,
            is_replaced: false,
            // Under `--readiness`, a newcomer fails only after its startup period.
            is_expected: instance.check.is_newcomer() && !instance.check.has_startup_period(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let names =
            [self.service.namespace(), self.service.as_grouped(), &self.address.ip, &self.address.cluster];
        let texts = names.into_iter().map(str::len).chain(self.metadata.iter().map(pair_bytes));
        LOSS_BYTES + texts.sum::<usize>() + self.reason.as_ref().map_or(0, Reason::size)
    }
}

fn pair_bytes((key, value): (&str, &str)) -> usize {
    key.len() + value.len() + 4
}

/// Keeps the shortest pairs, as versions and zones are.
fn bounded(metadata: &Metadata) -> Metadata {
    if metadata.iter().map(pair_bytes).sum::<usize>() <= MAX_METADATA_BYTES {
        return metadata.clone();
    }
    let mut pairs: Vec<_> = metadata.iter().collect();
    pairs.sort_by_key(|pair| pair_bytes(*pair));
    let mut bytes = 0;
    let fits = |pair: &(&str, &str)| {
        bytes += pair_bytes(*pair);
        bytes <= MAX_METADATA_BYTES
    };
    pairs.into_iter().take_while(fits).collect()
}
