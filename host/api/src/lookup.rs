//! Tries and switches the member lookup.

use crate::common::is_default;

routes! {
    PreviewLookup: Post "/v3/admin/muster/lookup/preview", Write Members => LookupReport;
    SwitchLookup: Post "/v3/admin/muster/lookup/switch", Write Members => LookupReport;
    SwitchOwnLookup: Put "/v3/admin/core/cluster/lookup", Write Members => bool;
}

types! {
    /// Try the lookup in each member's settings file, without changing anything.
    ///
    /// Returns `members`, each with its `lookup` (`running`, `configured`, and the `change` of its member
    /// list or the `failure`), or an `error` if it did not respond.
    // It needs write permission because it compiles a plugin and contacts its source on every member.
    pub struct PreviewLookup {}

    /// Switch every member whose settings file names the lookup.
    ///
    /// Returns the same as a preview, and marks those members `switched`. If it switches none, `refused` is
    /// `not-configured`, `lookup-failed` or `drops-members`.
    pub struct SwitchLookup {
        /// The value of `lookup.type` in the settings files.
        #[serde(rename = "type")]
        pub kind: String,
        /// Switches even if the lookup omits members that are up.
        /// Voters stay listed until they stop or are removed.
        #[serde(default, skip_serializing_if = "is_default")]
        pub force: bool,
    }

    /// Switch this node to the lookup that its settings file names.
    pub struct SwitchOwnLookup {
        /// The value of `lookup.type` in the settings file. It may also be sent in a JSON body.
        #[serde(rename = "type")]
        pub kind: String,
    }

    /// The result of a preview or switch.
    pub struct LookupReport {
        pub refused: Option<LookupRefusal>,
        /// This node first.
        pub members: Vec<MemberLookup>,
    }

    pub struct MemberLookup {
        pub member: String,
        /// Null if the member did not respond.
        pub lookup: Option<LookupPreview>,
        pub switched: bool,
        /// Why the member did not respond or failed to switch.
        pub error: Option<String>,
    }

    /// The result of trying the configured lookup on one member.
    #[derive(Default)]
    #[serde(default)]
    pub struct LookupPreview {
        /// The lookup in use before the request.
        pub running: String,
        /// Its failures since the last success.
        pub consecutive_failures: u32,
        /// The lookup in the settings file; null if that is invalid.
        pub configured: Option<String>,
        /// Whether its plugin is neither bundled nor in `plugins.directory`, so that the member could not
        /// start with an empty data directory.
        pub lacks_plugin_file: bool,
        /// The member list before the request.
        pub members: Vec<String>,
        /// The change that the configured lookup would make; null if it failed.
        pub change: Option<LookupChange>,
        /// Why it failed.
        pub failure: Option<String>,
    }

    /// The difference between the current member list and a lookup's result. Members are `HOST:PORT`.
    #[derive(Default)]
    #[serde(default)]
    pub struct LookupChange {
        pub added: Vec<String>,
        pub dropped: Vec<String>,
        /// Those of the dropped members that are up.
        pub dropped_up: Vec<String>,
        /// Whether the result names this node, which stays a member either way.
        pub includes_self: bool,
    }
}

codes! {
    /// Why no member was switched. `not-configured`: no member's settings name the lookup. `lookup-failed`:
    /// it fails on a member whose settings name it, or a member's settings are invalid. `drops-members`: it
    /// would drop a member that is up.
    pub enum LookupRefusal {
        NotConfigured,
        LookupFailed,
        DropsMembers,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}
