//! Access and resource policy of a plugin: its manifest, the operator's limits, and the scope of one call.

pub(crate) mod call_scope;
pub(crate) mod denial;
pub(crate) mod manifest;
pub(crate) mod operator_limits;
pub(crate) mod port_list;
