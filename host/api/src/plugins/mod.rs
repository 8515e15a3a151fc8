//! Plugins: their versions and rollouts, grants, filter bindings and subscriber labels.

mod filters;
mod grants;
mod history;
mod rollout;
mod versions;

pub use filters::*;
pub use grants::*;
pub use history::*;
pub use rollout::*;
pub use versions::*;

use crate::Input;
use crate::common::Verbatim;
use muster_core::verdicts::plugin::PluginKind;

/// The media type of a component.
pub const COMPONENT_MEDIA_TYPE: &str = "application/wasm";

routes! {
    ListPlugins: Get "/v3/admin/muster/plugins", Read Plugins => Vec<Plugin>;
    ListPluginVersions: Get "/v3/admin/muster/plugins/versions", Read Plugins => PluginVersionList;
    ExportPlugin: Get "/v3/admin/muster/plugins/export", Read Plugins => ExportedPlugin;
    GetPluginPolicy: Get "/v3/admin/muster/plugins/policy", Read Plugins => PluginPolicy;
    InstallPlugin: Post "/v3/admin/muster/plugins/install", Write Plugins => InstalledPlugin,
        input = Input::Upload(COMPONENT_MEDIA_TYPE);
    AcceptPlugin: Post "/v3/admin/muster/plugins/accept", Write Plugins => String;
    PromotePlugin: Post "/v3/admin/muster/plugins/rollout", Write Plugins => String;
    RollBackPlugin: Post "/v3/admin/muster/plugins/rollback", Write Plugins => String;
    WithdrawPluginVersion: Post "/v3/admin/muster/plugins/withdraw", Write Plugins => String;
    RemovePlugin: Post "/v3/admin/muster/plugins/remove", Write Plugins => String;
    QuarantinePlugin: Post "/v3/admin/muster/plugins/quarantine", Write Plugins => String;
    ListPluginGrants: Get "/v3/admin/muster/plugins/grants", Read Plugins => Vec<PluginGrants>;
    GrantPluginAccess: Post "/v3/admin/muster/plugins/grant", Write Plugins => PluginGrants;
    RevokePluginAccess: Post "/v3/admin/muster/plugins/revoke", Write Plugins => PluginGrants;
    ListFilterBindings: Get "/v3/admin/muster/plugins/filters", Read Plugins => Vec<PushFilterBinding>;
    BindFilter: Post "/v3/admin/muster/plugins/bind", Write Plugins => Vec<PushFilterBinding>;
    UnbindFilter: Post "/v3/admin/muster/plugins/unbind", Write Plugins => Vec<PushFilterBinding>;
    ListSubscriberLabels: Get "/v3/admin/muster/plugins/labels", Read Plugins => Vec<NetworkLabels>;
    LabelSubscribers: Post "/v3/admin/muster/plugins/label", Write Plugins => Vec<NetworkLabels>;
    UnlabelSubscribers: Post "/v3/admin/muster/plugins/unlabel", Write Plugins => Vec<NetworkLabels>;
}

types! {
    /// List the loaded plugins with their descriptions, settings, call statistics and versions.
    ///
    /// A plugin whose first version is not active yet is listed only by `versions`.
    pub struct ListPlugins {}

    /// List the versions and the rollout of each plugin.
    ///
    /// `versions` has the current versions, each with its rollout history (`story`), and `former` has earlier
    /// ones. `rollout` (with its `differences`) and `failed` describe candidates. `recorded` lists the
    /// recorded probes. Statistics are those of one member.
    pub struct ListPluginVersions {
        /// Only this plugin.
        pub name: Option<String>,
        /// `node` (default), or `cluster` for one entry per member, this one first: its `member`, its
        /// `state`, and `plugins` or `error`.
        #[schemars(extend("enum" = ["node", "cluster"]))]
        pub scope: Option<String>,
    }

    /// Get the ways in which this member takes plugins.
    pub struct GetPluginPolicy {}

    pub struct PluginPolicy {
        /// Whether any version can be installed through the API, at least with a trusted signature.
        pub accepts_uploads: bool,
        pub accepts_unsigned_uploads: bool,
        /// Whether a file in `directory` needs no signature.
        pub accepts_unsigned_files: bool,
        /// The setting `plugins.directory`.
        pub directory: Option<String>,
    }

    /// Install a version on all members and start its rollout.
    ///
    /// The body is the component. Responds once the version is stored. If it requests more than the active
    /// one, it is rolled back with `failed.approve` set; send it again with that digest.
    /// Safe to repeat. Installing the active version discards any candidate, and replaces its signature.
    pub struct InstallPlugin {
        /// The text of `NAME.toml`. Default: the manifest in the component.
        pub manifest: Option<Verbatim>,
        /// The text of `NAME.sig`.
        pub signature: Option<Verbatim>,
        /// The package digest of a version that may request more than the active one.
        pub approve: Option<String>,
    }

    pub struct InstalledPlugin {
        pub sha256: String,
        pub manifest_sha256: String,
        /// Omitted if it has no signature.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub signature_sha256: Option<String>,
    }

    /// Get the files of the active version. The component comes in parts of 512 KiB.
    pub struct ExportPlugin {
        #[serde(flatten)]
        pub plugin: PluginParams,
        /// The position of the part in the component. Default: 0.
        pub offset: Option<u64>,
    }

    pub struct ExportedPlugin {
        /// Of the whole component.
        pub sha256: String,
        /// Of the whole component, in bytes.
        pub size: u64,
        /// A part of the component, in base64.
        pub part: String,
        pub manifest: String,
        /// Omitted if it has no signature.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub signature: Option<String>,
    }

    /// Identifies a plugin.
    pub struct PluginParams {
        pub name: String,
        /// Needed only if plugins of several kinds have the name.
        #[schemars(extend("enum" = PluginKind::ALL))]
        pub kind: Option<String>,
    }

    /// Accept the differences of a paused candidate.
    ///
    /// The rollout continues on all members. The decision covers differences that are found later.
    pub struct AcceptPlugin {
        #[serde(flatten)]
        pub plugin: PluginParams,
        /// The version that was reviewed, as for `withdraw`. It must be the candidate.
        pub digest: Option<String>,
    }

    /// Promote the candidate on all members.
    pub struct PromotePlugin {
        #[serde(flatten)]
        pub plugin: PluginParams,
        /// `next` (default), or `active`, which skips the remaining stages and accepts all differences.
        #[schemars(extend("enum" = ["next", "active"]))]
        pub to: Option<String>,
        /// The version that was reviewed, as for `withdraw`. It must be the candidate.
        pub digest: Option<String>,
    }

    /// Discard the candidate, or return to the previous version, on all members.
    pub struct RollBackPlugin {
        #[serde(flatten)]
        pub plugin: PluginParams,
    }

    /// Roll back one version on all members that use it. Safe to repeat.
    pub struct WithdrawPluginVersion {
        #[serde(flatten)]
        pub plugin: PluginParams,
        /// At least 7 digits of its `sha256`. If versions share that, append `-` and the `manifestSha256`.
        pub digest: String,
    }

    /// Remove all versions of a plugin that is not in use, on all members.
    pub struct RemovePlugin {
        #[serde(flatten)]
        pub plugin: PluginParams,
    }

    /// Stop calling a plugin on all members, or release it.
    pub struct QuarantinePlugin {
        #[serde(flatten)]
        pub plugin: PluginParams,
        /// `false` releases it. Default: `true`.
        pub on: Option<bool>,
    }
}
