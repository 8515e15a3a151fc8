//! `[naming]`: behaviour of the service registry.

use super::health::millis;
use super::reader::SectionReader;
use super::values::words;
use muster_core::naming::{
    CLIENT_EXPIRY, ISOLATION_GRACE, NamingOptions, PUSH_DELAY, Protection, Quotas, RECONNECT_GRACE,
    RESTART_HOLD, SOURCE_GRACE,
};
use std::ops::RangeInclusive;
use std::time::Duration;

/// `[naming]`.
#[derive(Clone, Debug, PartialEq)]
pub struct NamingSettings {
    /// Delay from a change to its push; changes in between are coalesced. Source: Nacos
    /// `nacos.naming.push.pushTaskDelay`.
    pub push_delay: Duration,
    /// Whether large lists are compressed for the gRPC subscribers that accept gzip.
    pub push_compression: bool,
    /// The time after startup in which last-known instances are served, and lists that are empty only because
    /// no client has re-registered are not pushed.
    pub restart_hold: Duration,
    /// The time for which the instances of a member's gRPC connections stay listed after it shut
    /// down or restarted.
    pub reconnect_grace: Duration,
    /// The time for which a member without a quorum keeps the instances of the members that it cannot hear.
    pub isolation_grace: Duration,
    /// The time for which imported instances stay listed during a migration while their source is silent.
    pub source_grace: Duration,
    /// Interval between scans for empty services. Source: Nacos `nacos.naming.clean.empty-service.interval`.
    pub empty_service_interval: Duration,
    /// The time for which a service without publishers is retained. Source:
    /// `nacos.naming.clean.empty-service.expired-time`.
    pub empty_service_expiry: Duration,
    /// The time for which metadata outlives its service or instance.
    /// Source: Nacos `nacos.naming.clean.expired-metadata.expired-time`.
    pub metadata_expiry: Duration,
    /// Whether instances without heartbeats are removed as well as marked unhealthy. Source: Nacos
    /// `expireInstance`.
    pub expire_instance: bool,
    /// Whether names and addresses in requests are validated. Source: `nacos.core.param.check.enabled`.
    pub param_check: bool,
    /// Maximum total characters in the keys and values of an instance's metadata. Source: Nacos
    /// `nacos.naming.service.metadata.length`.
    pub metadata_limit: usize,
    /// Behaviour when too few instances are healthy.
    pub protection: Protection,
    /// Quotas per connection, address, service and namespace.
    pub quotas: Quotas,
}

words!(Protection { "nacos" => Protection::Nacos, "strict" => Protection::Strict, "off" => Protection::Off });

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);
const PUSH_DELAY_RANGE: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(60);
const CLEANUP_INTERVAL_RANGE: RangeInclusive<Duration> = Duration::from_millis(100)..=DAY;
const RETENTION_RANGE: RangeInclusive<Duration> = Duration::ZERO..=DAY;
/// The connections of a member that stays down expire after [`CLIENT_EXPIRY`] in any case.
const RECONNECT_GRACE_RANGE: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_millis(CLIENT_EXPIRY.0);

fn read_quotas(section: &mut SectionReader<'_>) -> Quotas {
    let default = Quotas::default();
    let mut read = |key, default: usize| section.within(key, default, &(1..=1_000_000_000));
    Quotas {
        instances_per_connection: read("max-instances-per-connection", default.instances_per_connection),
        instances_per_address: read("max-instances-per-address", default.instances_per_address),
        subscriptions_per_connection: read(
            "max-subscriptions-per-connection",
            default.subscriptions_per_connection,
        ),
        subscriptions_per_address: read("max-subscriptions-per-address", default.subscriptions_per_address),
        services_per_namespace: read("max-services-per-namespace", default.services_per_namespace),
        persistent_instances_per_namespace: read(
            "max-persistent-instances-per-namespace",
            default.persistent_instances_per_namespace,
        ),
        clusters_per_service: read("max-clusters-per-service", default.clusters_per_service),
        absent_instances_per_service: read(
            "max-absent-instances-per-service",
            default.absent_instances_per_service,
        ),
        batch_instances: read("max-batch-instances", default.batch_instances),
        selector_length: read("max-selector-length", default.selector_length),
        fuzzy_patterns: read("max-fuzzy-patterns", default.fuzzy_patterns),
        fuzzy_patterns_per_node: read("max-fuzzy-patterns-per-node", default.fuzzy_patterns_per_node),
    }
}

impl NamingSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        Self {
            push_delay: section.within("push-delay", Duration::from_millis(PUSH_DELAY.0), &PUSH_DELAY_RANGE),
            push_compression: section.get("push-compression", true),
            restart_hold: section.within(
                "restart-hold",
                Duration::from_millis(RESTART_HOLD.0),
                &RETENTION_RANGE,
            ),
            reconnect_grace: section.within(
                "reconnect-grace",
                Duration::from_millis(RECONNECT_GRACE.0),
                &RECONNECT_GRACE_RANGE,
            ),
            isolation_grace: section.within(
                "isolation-grace",
                Duration::from_millis(ISOLATION_GRACE.0),
                &RETENTION_RANGE,
            ),
            source_grace: section.within(
                "source-grace",
                Duration::from_millis(SOURCE_GRACE.0),
                &RETENTION_RANGE,
            ),
            empty_service_interval: section.within("empty-service-interval", MINUTE, &CLEANUP_INTERVAL_RANGE),
            empty_service_expiry: section.within("empty-service-expiry", MINUTE, &RETENTION_RANGE),
            metadata_expiry: section.within("metadata-expiry", MINUTE, &RETENTION_RANGE),
            expire_instance: section.get("expire-instance", true),
            param_check: section.get("param-check", true),
            metadata_limit: section.within("metadata-limit", 1024, &(0..=1024 * 1024)),
            protection: section.get("protection", Protection::Nacos),
            quotas: read_quotas(section),
        }
    }

    /// Converts the settings to options for the naming core. Other options have their defaults.
    pub fn options(&self) -> NamingOptions {
        NamingOptions {
            push_delay: millis(self.push_delay),
            protection: self.protection,
            restart_hold: millis(self.restart_hold),
            reconnect_grace: millis(self.reconnect_grace),
            isolation_grace: millis(self.isolation_grace),
            source_grace: millis(self.source_grace),
            empty_service_interval: millis(self.empty_service_interval),
            empty_service_expiry: millis(self.empty_service_expiry),
            metadata_expiry: millis(self.metadata_expiry),
            expire_instance: self.expire_instance,
            quotas: self.quotas,
            ..NamingOptions::default()
        }
    }
}
