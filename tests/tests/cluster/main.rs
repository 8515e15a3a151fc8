//! Clusters of real processes: discovery, replication and failover.

mod access;
mod aggregation;
mod backup;
mod checks;
mod configs;
mod corruption;
mod durable;
mod ephemeral;
mod failover;
mod identity;
mod linear;
mod loading;
mod lookup;
mod members;
mod names;
mod operators;
mod plugin_restarts;
mod plugins;
mod snapshots;
mod watch;
