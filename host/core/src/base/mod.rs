//! Small building blocks that know nothing of instances or checks: identifiers, time, hashing, patterns and
//! addresses.

pub mod hash;
pub mod host_rule;
pub mod ids;
pub(crate) mod metadata;
pub mod network;
pub mod scope;
pub mod targets;
pub mod text;
pub mod time;
pub mod wheel;
pub(crate) mod wildcard;
