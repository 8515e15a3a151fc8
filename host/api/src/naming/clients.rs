//! Clients in the format of Nacos.

use crate::common::{MissingMember, ServiceParams};

types! {
    /// List the ids of the clients that this member knows.
    pub struct ListClientIds {}

    /// Get a client in the format of Nacos.
    ///
    /// The SDK version and application of a connection come from the member that holds it.
    pub struct GetNacosClient {
        pub client_id: String,
    }

    /// List the instances of a client.
    pub struct ListPublishedServices {
        pub client_id: String,
    }

    /// List the subscriptions of a client on this member.
    pub struct ListSubscribedServices {
        pub client_id: String,
    }

    /// List the clients that publish a service.
    pub struct ListPublishingClients {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub ip: Option<String>,
        pub port: Option<u16>,
    }

    /// List the clients that subscribe to a service on this member.
    pub struct ListSubscribingClients {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub ip: Option<String>,
        pub port: Option<u16>,
    }

    /// Get the member that is responsible for an address.
    ///
    /// That member checks the instance, or tracks its heartbeats.
    pub struct GetResponsibleMember {
        pub ip: String,
        pub port: u16,
    }

    pub struct ResponsibleMember {
        pub responsible_server: String,
    }

    pub struct NacosClient {
        pub client_id: String,
        pub ephemeral: bool,
        pub last_updated_time: u64,
        #[schemars(extend("enum" = ["ipPort", "connection"]))]
        pub client_type: String,
        /// `GRPC` for a connection.
        pub connect_type: Option<String>,
        pub app_name: Option<String>,
        pub version: Option<String>,
        pub client_ip: String,
        pub client_port: u16,
        /// Present only if the result is incomplete.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct NacosPublication {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub publisher_info: PublishingClient,
    }

    pub struct NacosSubscription {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub subscriber_info: SubscribingClient,
    }

    pub struct PublishingClient {
        pub client_id: String,
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
    }

    pub struct SubscribingClient {
        pub client_id: String,
        pub app_name: String,
        pub agent: String,
        /// `ip:port`, or only the IP address for gRPC.
        pub address: String,
    }
}
