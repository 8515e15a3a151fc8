//! The node and its bundled plugins against real third-party servers, which each test starts on loopback.

mod dns_forwarders;
mod dns_haproxy;
mod dns_interface;
mod dnsmasq;
mod failover;
mod fixture;
mod kubernetes;
mod ldap;
mod ldap_changes;
mod nginx;
mod own_trouble;
mod pgbouncer;
mod postgres;
mod prometheus;
mod redis;
mod redis_frontends;
mod states;
