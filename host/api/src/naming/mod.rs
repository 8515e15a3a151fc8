//! Services, instances and clients: Nacos's `/v3/admin/ns`, and Muster's routes for checks and overrides.

mod address;
mod bindings;
mod checks;
mod clients;
mod instances;
mod node;
mod services;
mod state;
mod validation;

pub use muster_core::model::host_drain::HostDrain;
pub use muster_core::naming::{InstanceOrigin, OriginKind};
pub use {
    address::*, bindings::*, checks::*, clients::*, instances::*, node::*, services::*, state::*,
    validation::*,
};

use crate::Input;
use crate::common::Page;
use std::collections::BTreeMap;

/// Metadata.
pub type Pairs = BTreeMap<String, String>;

/// Converts the compact metadata of `muster-core`.
pub fn pairs(metadata: &muster_core::model::instance::Metadata) -> Pairs {
    metadata.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

routes! {
    GetServiceState: Get "/v3/admin/muster/service-state", Read Services => Option<ServiceContents>;
    GetAddress: Get "/v3/admin/muster/address", Read Services => AddressInstances;
    DrainAddress: Post "/v3/admin/muster/address/drain", Write Services => String;
    EndHostDrain: Post "/v3/admin/muster/address/undo", Write Services => String;
    ListHostDrains: Get "/v3/admin/muster/address/drains", Read Services => Vec<HostDrain>;
    GetNacosService: Get "/v3/admin/ns/service", Read Services => NacosService;
    CreateService: Post "/v3/admin/ns/service", Write Services => String;
    UpdateService: Put "/v3/admin/ns/service", Write Services => String;
    DeleteService: Delete "/v3/admin/ns/service", Write Services => String;
    ValidateServiceChange: Post "/v3/admin/muster/services/validate", Read Services => String;
    ChoosePrimary: Post "/v3/admin/muster/services/primary", Write Services => String;
    ListNacosServices: Get "/v3/admin/ns/service/list", Read Services => Page<ListedNacosService>;
    ListNacosSubscribers: Get "/v3/admin/ns/service/subscribers", Read Services => NacosSubscriberPage;
    ListSelectorTypes: Get "/v3/admin/ns/service/selector/types", Read Services => Vec<String>;

    UpdateServiceCluster: Put "/v3/admin/ns/cluster", Write Services => String;
    // Not a write route: it changes nothing, so it must not be audited.
    ValidateCheck: Post "/v3/admin/muster/check/validate", Read Services => ValidatedCheck;
    RemoveCheck: Delete "/v3/admin/muster/check", Write Services => String;
    UndoCheck: Post "/v3/admin/muster/check/undo", Write Services => String;
    ListCheckTypes: Get "/v3/admin/muster/check/types", Read Services => Vec<CheckType>;
    ListCheckBindings: Get "/v3/admin/muster/check/bindings", Read Services => Vec<CheckBinding>;
    CompareCheckBinding: Post "/v3/admin/muster/check/bindings/compare", Read Services => BindingComparison,
        input = Input::Json;
    BindCheck: Post "/v3/admin/muster/check/bindings/bind",
        Write Services => CheckBinding, input = Input::Json;
    UnbindCheck: Post "/v3/admin/muster/check/bindings/unbind", Write Services => CheckBinding,
        input = Input::Json;
    UndoCheckBinding: Post "/v3/admin/muster/check/bindings/undo", Write Services => CheckBinding,
        input = Input::Json;
    ListCheckers: Get "/v3/admin/ns/health/checkers", Read Services => BTreeMap<String, HealthChecker>;
    SetInstanceHealth: Put "/v3/admin/ns/health/instance", Write Services => String;

    GetInstance: Get "/v3/admin/ns/instance", Read Services => NacosInstance;
    RegisterInstance: Post "/v3/admin/ns/instance", Write Services => String;
    UpdateInstance: Put "/v3/admin/ns/instance", Write Services => String;
    DeregisterInstance: Delete "/v3/admin/ns/instance", Write Services => String;
    PatchInstance: Put "/v3/admin/ns/instance/partial", Write Services => String;
    RemoveOverrides: Delete "/v3/admin/muster/overrides", Write Services => String;
    ListInstances: Get "/v3/admin/ns/instance/list", Read Services => Vec<NacosInstance>;
    SetInstanceMetadata: Put "/v3/admin/ns/instance/metadata/batch", Write Services => UpdatedInstances;
    RemoveInstanceMetadata: Delete "/v3/admin/ns/instance/metadata/batch", Write Services => UpdatedInstances;

    ListClientIds: Get "/v3/admin/ns/client/list", Read Services => Vec<String>;
    GetNacosClient: Get "/v3/admin/ns/client", Read Services => NacosClient;
    ListPublishedServices: Get "/v3/admin/ns/client/publish/list", Read Services => Vec<NacosPublication>;
    ListSubscribedServices: Get "/v3/admin/ns/client/subscribe/list", Read Services => Vec<NacosSubscription>;
    ListPublishingClients: Get "/v3/admin/ns/client/service/publisher/list", Read Services
        => Vec<PublishingClient>;
    ListSubscribingClients: Get "/v3/admin/ns/client/service/subscriber/list", Read Services
        => Vec<SubscribingClient>;
    GetResponsibleMember: Get "/v3/admin/ns/client/distro", Read Services => ResponsibleMember;

    GetSwitches: Get "/v3/admin/ns/ops/switches", Read Node => NamingSwitches;
    SetSwitch: Put "/v3/admin/ns/ops/switches", Write Node => String;
    GetNamingMetrics: Get "/v3/admin/ns/ops/metrics", Public => NamingMetrics;
}
