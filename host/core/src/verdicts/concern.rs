//! Problems of instances that their health does not show.

use crate::base::time::Millis;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `unchecked`: the check gives no verdicts. `flapping`: an instance keeps failing and recovering.
/// `warning`: the check passes with a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the type's description is that of the schema")]
pub enum ConcernKind {
    Unchecked,
    Flapping,
    Warning,
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A problem of one or more instances that their health does not show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Concern {
    /// The kind of problem.
    pub kind: ConcernKind,
    /// The number of instances that have it.
    pub instances: usize,
    /// When it began for one of them.
    #[schemars(with = "u64")]
    pub since: Millis,
    /// The code of that instance's verdict; may be empty.
    pub code: String,
    /// The message of that verdict; may be empty.
    pub message: String,
    /// For `flapping`, that instance's failures since then; otherwise 0.
    pub failures: usize,
}

impl Concern {
    /// Adds it to the concerns of other instances. These keep the worst example of each kind.
    pub fn add_to(self, all: &mut Vec<Self>) {
        match all.binary_search_by_key(&self.kind, |other| other.kind) {
            Ok(index) => {
                let known = &mut all[index];
                let instances = known.instances.saturating_add(self.instances);
                if self.failures.cmp(&known.failures).then(known.since.cmp(&self.since)).is_gt() {
                    *known = self;
                }
                known.instances = instances;
            }
            Err(index) => all.insert(index, self),
        }
    }
}
