//! The registry: services and their instances, checks, pushes, lookups, filters and the versions of plugins, with what HTTP and
//! gRPC answer for them. A thin shell of tasks around the rules in `muster-core`.

mod catalog;
pub mod encoded;
pub mod filters;
pub mod grants;
pub mod grpc;
pub mod http;
mod json;
pub mod lists;
pub mod lookup;
pub mod naming;
pub mod opinions;
pub mod probe;
pub mod remembered;
pub mod rollout_target;
pub mod shutdown;
pub mod udp;
pub mod wire;

pub use muster_rollout::{self as rollout, desired_state as agreed, plugins};
pub use muster_settings::plugin_secrets as secrets;
