//! Services and their instances: as clients register them, and as callers get them.

pub mod fuzzy;
pub mod host_drain;
pub mod instance;
pub(crate) mod instance_list;
pub mod listed;
pub mod name_rules;
pub(crate) mod published_facts;
pub mod retirement;
pub mod service;
pub mod switches;
pub mod validate;
