//! What a health check says about an instance: its verdict, facts and role, and the record that all members
//! keep of them.

pub mod check_state;
pub mod concern;
pub mod damping;
pub mod facts;
pub mod plugin;
pub mod readiness;
pub mod roles;
