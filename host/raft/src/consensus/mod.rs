//! The integration with openraft: elections, group commit, the network and the state machine.

pub(crate) mod elections;
pub(crate) mod engine;
pub(crate) mod member_state;
pub(crate) mod network;
pub(crate) mod options;
pub(crate) mod peer_client;
pub(crate) mod peer_progress;
pub(crate) mod proposer;
pub(crate) mod snapshot_progress;
pub(crate) mod snapshot_receiver;
pub(crate) mod state_machine;
pub(crate) mod tie_break;
