//! Bundled plugins against real third-party servers, which each test starts on loopback.

mod fixture;
mod nginx;
mod postgres;
mod redis;
