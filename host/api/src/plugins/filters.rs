//! The bindings of push filters, and the subscriber labels that filters receive.

use std::collections::BTreeMap;

types! {
    /// List the bindings of push filters, most specific first.
    ///
    /// The first that matches a service applies. `by` is `file` or `cluster`.
    pub struct ListFilterBindings {}

    /// Bind a push filter to services on all members.
    ///
    /// `*` in a name is a wildcard. Returns the bindings.
    pub struct BindFilter {
        #[serde(flatten)]
        pub binding: FilterBindingParams,
        /// The filter's settings as a JSON object.
        pub settings: Option<String>,
        /// The list to send when the filter fails. Default: that of its manifest.
        #[schemars(extend("enum" = ["all", "none", "last"]))]
        pub on_fault: Option<String>,
        /// The timeout of one call. Default: `200ms`.
        pub timeout: Option<String>,
    }

    /// Remove the binding with exactly this scope, on all members.
    ///
    /// Returns the bindings.
    pub struct UnbindFilter {
        #[serde(flatten)]
        pub binding: FilterBindingParams,
    }

    /// Identifies a binding. Changing it needs write access to the plugin, and to all services in its scope.
    pub struct FilterBindingParams {
        /// The filter plugin.
        pub name: String,
        /// Default: all namespaces.
        pub namespace: Option<String>,
        /// Default: all groups.
        pub group: Option<String>,
        /// Default: all services.
        pub service: Option<String>,
    }

    pub struct PushFilterBinding {
        pub plugin: String,
        pub namespace: Option<String>,
        pub group: Option<String>,
        pub service: Option<String>,
        pub settings: BTreeMap<String, String>,
        #[schemars(extend("enum" = ["all", "none", "last"]))]
        pub on_fault: String,
        pub timeout_millis: u64,
        pub by: FilterSource,
    }

    /// List the labels of subscriber networks, narrowest first.
    ///
    /// The first that contains an address applies.
    pub struct ListSubscriberLabels {}

    /// Replace the labels of a network on all members.
    ///
    /// Returns the labels of all networks.
    pub struct LabelSubscribers {
        /// A network such as `10.1.0.0/16`.
        pub network: String,
        /// A JSON object of strings.
        pub labels: String,
    }

    /// Remove the labels of a network on all members.
    ///
    /// Returns the labels of all networks.
    pub struct UnlabelSubscribers {
        pub network: String,
    }

    pub struct NetworkLabels {
        pub network: String,
        pub labels: BTreeMap<String, String>,
        pub by: FilterSource,
    }
}

codes! {
    /// Whether a binding or labels are replicated to all members, or come from this node's settings.
    pub enum FilterSource {
        Cluster,
        File,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}
