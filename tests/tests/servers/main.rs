//! Bundled plugins against real third-party servers, which each test starts on loopback.

mod replication;
