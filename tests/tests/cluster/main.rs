//! Clusters of real processes: discovery, replication and failover.

mod access;
mod aggregation;
mod backup;
mod checks;
mod configs;
mod corruption;
mod dns_lookup;
mod durable;
mod ephemeral;
mod facts;
mod failover;
mod hook_installs;
mod hooks;
mod identity;
mod linearizability;
mod list_rollouts;
mod loading;
mod lookup;
mod members;
mod monitoring;
mod operators;
mod overview;
mod plugin_restarts;
mod plugins;
mod rollouts;
mod snapshots;
