//! Events, and 24 hours of health history, as one node saw them.

use crate::Output;
use crate::common::ServiceParams;
use crate::views::ServiceName;
use muster_core::events::{self, HealthState, Strip, ValueChange};
use muster_core::model::instance::Cause;

routes! {
    StreamEvents: Get "/v3/admin/muster/events", Read Namespaces => Event,
        output = Output::Stream("text/event-stream");
    ListRecentEvents: Get "/v3/admin/muster/events/recent", Read Namespaces => RecentEvents;
    GetInstanceHistory: Get "/v3/admin/muster/history/instances", Read Services => InstanceHistory;
    GetServiceHistory: Get "/v3/admin/muster/history/services", Read Services => ServiceHistories;
    GetMemberHistory: Get "/v3/admin/muster/history/members", Read Members => MemberHistories;
}

types! {
    /// Stream the events that the caller may read, as server-sent events.
    ///
    /// The first message is `ready`; the events missed since the header `Last-Event-ID` follow. `reset` means
    /// that events were missed or the caller's permissions changed, so read everything again. `ping` is sent
    /// after 15 s of silence. These three have the data `{}`; a message without a name has an event.
    ///
    /// At most 100 events are sent every 250 ms. A larger burst is merged: `count` is then above 1, and the
    /// fields in which the events differ are absent, so an event without `serviceName` concerns any service.
    ///
    /// The stream ends when the login ends or the node stops.
    /// Returns 503 if too many streams are open on this node or from this address.
    pub struct StreamEvents {
        /// The last id received; the header `Last-Event-ID` takes precedence. An id of another member or an
        /// earlier run gives `reset`.
        pub last_event_id: Option<String>,
    }

    /// List the latest events that the caller may read, newest first.
    ///
    /// This node retains the latest 1000. Events of one kind and service within 10 s are merged.
    /// `instance.added`, `instance.removed`, `member.changed` and `plugin.changed` are not retained.
    pub struct ListRecentEvents {
        /// From 1 to 1000. Default: 50.
        pub limit: Option<usize>,
        /// Omits the events of other namespaces.
        pub namespace_id: Option<String>,
    }

    pub struct RecentEvents {
        pub items: Vec<Event>,
        /// Including the retained events beyond `limit`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub total: Option<usize>,
    }

    #[schemars(extend("enum" = events::EventKind::ALL.iter().map(|kind| kind.as_str()).collect::<Vec<_>>()))]
    pub struct EventKind(pub String);

    pub struct Event {
        /// When this node saw it; the latest time if events were merged.
        pub at: u64,
        pub kind: EventKind,
        /// Number of merged events.
        pub count: usize,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub namespace_id: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub group_name: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub service_name: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub ip: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub port: Option<u16>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cluster_name: Option<String>,
        /// Enabled instances of the service that are healthy afterwards.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub healthy: Option<u32>,
        /// Enabled instances of the service afterwards.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub total: Option<u32>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cause: Option<Cause>,
        /// The code of a check (`http.status`) or of a rollback, or the topic of a
        /// difference between members.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub code: Option<String>,
        /// The message of a check or a rollback, what differs between members, or the note on a proposal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub message: Option<String>,
        /// `instance.metadata`: metadata keys. `instance.changed`: `weight` and `enabled`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub changes: Option<Vec<ValueChange>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub data_id: Option<String>,
        /// The name of the beta release, if one was published or deleted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub beta: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub md5: Option<String>,
        /// The id of a proposal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub release: Option<String>,
        /// The number of its edits. `groupName` and `dataId` are those of the first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub edits: Option<usize>,
        /// The outcome: `approved`, `rejected`, `withdrawn`, `replaced` or `superseded`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub outcome: Option<String>,
        /// The publisher of a configuration, or the user who made or ended a proposal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub user: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub member: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub plugin: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub plugin_kind: Option<String>,
        /// The version of a plugin.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub version: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("enum" = ["user", "role", "key", "policy"]))]
        pub access_kind: Option<String>,
        /// The user, role or key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub name: Option<String>,
    }

    /// Get 24 hours of health of a service and its instances.
    ///
    /// The history of an unknown service is unknown throughout.
    pub struct GetInstanceHistory {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Only the instances and transitions with this address.
        pub ip: Option<String>,
        /// Only those with this port.
        pub port: Option<u16>,
        /// Instances are sorted by address, port and cluster. Default: 0.
        pub offset: Option<usize>,
        /// At most 10000. Default: 1000.
        pub limit: Option<usize>,
    }

    pub struct InstanceHistory {
        pub window: HistoryWindow,
        pub service: Strip,
        /// Number of matching instances.
        pub total: usize,
        pub instances: Vec<InstanceStrip>,
        /// Newest first; at most 500.
        pub transitions: Vec<HealthTransition>,
    }

    pub struct HistoryWindow {
        /// Start of the first bucket. The last one contains `now`.
        pub start: u64,
        pub bucket_ms: u64,
        pub now: u64,
        /// When this node began to record; null until it has loaded its data.
        pub recorded_since: Option<u64>,
    }

    pub struct HistoryInstance {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
    }

    pub struct InstanceStrip {
        #[serde(flatten)]
        pub instance: HistoryInstance,
        pub strip: Strip,
    }

    /// A change of an instance's health or, without `ip`, of the service's state.
    ///
    /// An unhealthy instance that is removed without a deregistration gets the state `unknown`.
    pub struct HealthTransition {
        pub at: u64,
        #[serde(flatten)]
        pub instance: Option<HistoryInstance>,
        pub state: HealthState,
        pub cause: Cause,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub code: String,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub message: String,
        /// Enabled instances of the service that are healthy afterwards.
        pub healthy: u32,
        /// Enabled instances of the service afterwards.
        pub total: u32,
        /// The number of healthy instances from `beforeSince` until this change.
        pub healthy_before: u32,
        pub before_since: u64,
    }

    /// Get 24 hours of health of several services.
    ///
    /// Without `service`, returns the services that were unhealthy in that time, the latest change first.
    pub struct GetServiceHistory {
        /// `NAMESPACE@@GROUP@@NAME`, repeated up to 200 times.
        /// Those that the caller may not read are omitted.
        #[serde(default)]
        pub service: Vec<String>,
        /// Applies without `service`. Default: all namespaces.
        pub namespace_id: Option<String>,
        /// Applies without `service`. From 1 to 200. Default: 20.
        pub limit: Option<usize>,
        /// Maximum number of transitions per service, at most 50. Default: 10.
        pub transitions: Option<usize>,
    }

    pub struct ServiceHistories {
        pub window: HistoryWindow,
        pub items: Vec<ServiceHistory>,
        /// Including the services beyond `limit`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub total: Option<usize>,
    }

    pub struct ServiceHistory {
        #[serde(flatten)]
        pub service: ServiceName,
        /// Enabled instances that are healthy.
        pub healthy: u32,
        /// Enabled instances.
        pub total: u32,
        pub strip: Strip,
        /// Newest first.
        pub transitions: Vec<HealthTransition>,
        /// Including those that are not listed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub transition_count: Option<usize>,
    }

    /// Get 24 hours of health of the members, as this node saw them.
    pub struct GetMemberHistory {}

    pub struct MemberHistories {
        pub window: HistoryWindow,
        pub items: Vec<MemberHistory>,
    }

    pub struct MemberHistory {
        pub address: String,
        pub strip: Strip,
        /// Newest first; at most 100.
        pub transitions: Vec<MemberTransition>,
    }

    pub struct MemberTransition {
        pub at: u64,
        pub state: HealthState,
    }
}
