//! Configurations: Nacos's routes below `/v3/admin/cs`, and Muster's own for editors.
//!
//! Types with a lifetime borrow from the node's data, because lists and contents can be large.

mod catalog;
mod changes;
mod editing;
mod encryption;
mod listeners;
mod nacos;
mod releases;
mod transfer;
mod validation;

pub use catalog::*;
pub use changes::*;
pub use editing::*;
pub use encryption::*;
pub use listeners::*;
pub use nacos::*;
pub use releases::*;
pub use transfer::*;
pub use validation::*;

use crate::common::Page;
use crate::{Input, Output};
use std::borrow::Cow;

types! {
    /// The format of a content.
    #[schemars(rename = "ConfigType")]
    #[schemars(extend("enum" = ["text", "json", "xml", "yaml", "html", "properties", "toml", "unset"]))]
    pub struct ConfigTypeName(pub Cow<'static, str>);
}

impl From<muster_core::config::ConfigType> for ConfigTypeName {
    fn from(kind: muster_core::config::ConfigType) -> Self {
        Self(kind.as_str().into())
    }
}

const ZIP: Output = Output::Stream("application/zip");

routes! {
    FindConfigs: Get "/v3/admin/muster/configs", Read Configs => ConfigCatalog;
    ListDeletedConfigs: Get "/v3/admin/muster/configs/deleted", Read Configs => DeletedConfigs;
    CompareConfigs: Get "/v3/admin/muster/configs/compare", Read Configs => Vec<ComparedConfig>;
    FindConfigLines: Get "/v3/admin/muster/configs/lines", Read Configs => Vec<ConfigLines>;
    CheckStoredConfigs: Post "/v3/admin/muster/configs/check",
        Read Configs => Vec<StoredConfigCheck>, input = Input::Json;
    GetConfigState: Get "/v3/admin/muster/config", Read Configs => ConfigState<'static>;
    WriteConfig: Post "/v3/admin/muster/config", Write Configs => bool;
    RemoveConfig: Delete "/v3/admin/muster/config", Write Configs => bool;
    GetPromotion: Get "/v3/admin/muster/config/promotion", Read Configs => ConfigPromotion;
    PromoteConfig: Post "/v3/admin/muster/config/promotion", Write Configs => bool;
    SubmitChange: Post "/v3/admin/muster/config/change",
        Write Configs => SubmittedChange, input = Input::Json;
    CheckChange: Post "/v3/admin/muster/config/change/check",
        Read Configs => ChangeReview, input = Input::Json;
    ListReleases: Get "/v3/admin/muster/config/releases", Read Configs => Vec<ConfigRelease>;
    GetRelease: Get "/v3/admin/muster/config/release", Read Configs => ReleaseDetail;
    GetRevert: Get "/v3/admin/muster/config/release/revert", Read Configs => RevertPlan;
    ProposeConfig: Post "/v3/admin/muster/config/release", Write Configs => ProposedRelease;
    ApproveRelease: Put "/v3/admin/muster/config/release", Read Configs => bool;
    AbortRelease: Delete "/v3/admin/muster/config/release", Read Configs => bool;
    CheckConfig: Post "/v3/admin/muster/config/check", Read Configs => ConfigCheck;
    ListConfigChanges: Get "/v3/admin/muster/config/history", Read Configs => ConfigChanges;
    GetConfigAudience: Get "/v3/admin/muster/config/listeners", Read Configs => ConfigAudience;
    GetEncryption: Get "/v3/admin/muster/config/encryption", Read Configs => EncryptionReport;
    EncryptConfigs: Post "/v3/admin/muster/config/encryption", Write Configs => EncryptionProgress;
    ExplainConfig: Get "/v3/admin/muster/explain/config", Read Configs => ConfigExplanation;
    ExplainListener: Get "/v3/admin/muster/explain/listener", Read Configs => ListenerExplanation;

    GetConfig: Get "/v3/admin/cs/config", Read Configs => ConfigDetailInfo<'static>;
    PublishConfig: Post "/v3/admin/cs/config", Write Configs => bool;
    DeleteConfig: Delete "/v3/admin/cs/config", Write Configs => bool;
    DeleteConfigs: Delete "/v3/admin/cs/config/batch", Write Configs => bool;
    BatchDeleteConfigs: Delete "/v3/admin/cs/config/batchDelete", Write Configs => bool;
    UpdateConfigMetadata: Put "/v3/admin/cs/config/metadata", Write Configs => bool;
    GetBetaConfig: Get "/v3/admin/cs/config/beta", Read Configs => ConfigDetailInfo<'static>;
    StopBetaConfig: Delete "/v3/admin/cs/config/beta", Write Configs => bool;
    ListConfigs: Get "/v3/admin/cs/config/list", Read Configs => Page<ConfigBasicInfo<'static>>;
    SearchConfigs: Get "/v3/admin/cs/config/searchDetail", Read Configs => Page<ConfigBasicInfo<'static>>;
    ExportConfigs: Get "/v3/admin/cs/config/export", Read Configs => (), output = ZIP;
    ExportConfigsV2: Get "/v3/admin/cs/config/export2", Read Configs => (), output = ZIP;
    ImportConfigs: Post "/v3/admin/cs/config/import", Write Configs => ImportReport,
        input = Input::Upload("multipart/form-data");
    CloneConfigs: Post "/v3/admin/cs/config/clone", Write Configs => ImportReport,
        input = Input::Upload("application/json");
    ListConfigListeners: Get "/v3/admin/cs/config/listener", Read Configs => ConfigListenerInfo;
    ListListenedConfigs: Get "/v3/admin/cs/listener", Read Configs => ConfigListenerInfo;
    ListListenedConfigsByIp: Get "/v3/admin/cs/config/listener/ip", Read Configs => ConfigListenerInfo;
    GetConfigRecord: Get "/v3/admin/cs/history", Read Configs => ConfigRecordDetail<'static>;
    GetPreviousConfig: Get "/v3/admin/cs/history/previous", Read Configs => ConfigRecordDetail<'static>;
    ListConfigRecords: Get "/v3/admin/cs/history/list", Read Configs => Page<ConfigRecord<'static>>;
    ListNamespaceConfigs: Get "/v3/admin/cs/history/configs", Read Configs => Vec<ConfigBasicInfo<'static>>;
    RefreshConfigCache: Post "/v3/admin/cs/ops/localCache", Write Configs => String;
}
