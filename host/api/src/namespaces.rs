//! Namespaces, and the quotas of configurations.
//! Source: Nacos `NamespaceControllerV3`, `CapacityControllerV3`.

types! {
    /// List the namespaces, including those that clients use without creating them.
    pub struct ListNamespaces {}

    /// Get a namespace.
    pub struct GetNamespace {
        pub namespace_id: String,
    }

    /// Return 1 if a namespace was created, and 0 otherwise.
    pub struct CheckNamespace {
        pub namespace_id: String,
    }

    /// Create a namespace.
    pub struct CreateNamespace {
        /// Default: a random UUID.
        pub namespace_id: Option<String>,
        pub namespace_name: String,
        pub namespace_desc: Option<String>,
    }

    /// Change the name and the description of a namespace.
    pub struct UpdateNamespace {
        pub namespace_id: String,
        pub namespace_name: String,
        pub namespace_desc: Option<String>,
    }

    /// Delete a namespace.
    pub struct DeleteNamespace {
        pub namespace_id: String,
        /// Also if it has services or configurations, which remain.
        #[serde(default)]
        pub force: bool,
    }

    /// A namespace that was created or is in use.
    #[derive(Default)]
    pub struct Namespace {
        #[serde(rename = "namespace")]
        pub id: String,
        #[serde(rename = "namespaceShowName")]
        pub name: String,
        #[serde(rename = "namespaceDesc")]
        pub description: String,
        /// Not enforced.
        pub quota: u32,
        pub config_count: usize,
        /// 0 for the default namespace.
        #[serde(rename = "type")]
        pub kind: u8,
    }

    /// Selects a group, a namespace or the cluster.
    #[derive(Default)]
    pub struct CapacityScope {
        /// A group of the default namespace. An empty name selects the cluster.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub group_name: Option<String>,
        /// Another namespace. Ignored if there is a `groupName`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub namespace_id: Option<String>,
    }

    /// Get the quota of a group, a namespace or the cluster.
    pub struct GetCapacity {
        #[serde(flatten)]
        pub scope: CapacityScope,
    }

    /// Set the quota of a group, a namespace or the cluster.
    ///
    /// An absent limit keeps its value, and 0 removes it.
    pub struct SetCapacity {
        #[serde(flatten)]
        pub scope: CapacityScope,
        /// Maximum number of configurations.
        pub quota: Option<u64>,
        /// Maximum size of a content, in bytes.
        pub max_size: Option<u64>,
        pub max_aggr_count: Option<u64>,
        pub max_aggr_size: Option<u64>,
    }

    /// A quota. A limit that is not set is reported with Nacos's default, which is not enforced.
    pub struct Capacity {
        #[serde(flatten)]
        pub scope: CapacityScope,
        pub id: String,
        pub quota: u64,
        /// The number of configurations.
        pub usage: usize,
        pub max_size: u64,
        pub max_aggr_count: u64,
        pub max_aggr_size: u64,
        pub gmt_create: (),
        pub gmt_modified: (),
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub set: Option<EnforcedQuota>,
    }

    /// The limits that are enforced. 0 means that there is none.
    #[derive(Default)]
    pub struct EnforcedQuota {
        pub quota: u64,
        pub max_size: u64,
    }
}

routes! {
    ListNamespaces: Get "/v3/admin/core/namespace/list", Read Namespaces => Vec<Namespace>;
    GetNamespace: Get "/v3/admin/core/namespace", Read Namespaces => Namespace;
    CheckNamespace: Get "/v3/admin/core/namespace/check", Read Namespaces => u8;
    CreateNamespace: Post "/v3/admin/core/namespace", Write Namespaces => bool;
    UpdateNamespace: Put "/v3/admin/core/namespace", Write Namespaces => bool;
    DeleteNamespace: Delete "/v3/admin/core/namespace", Write Namespaces => bool;
    GetCapacity: Get "/v3/admin/cs/capacity", Read Namespaces => Capacity;
    // Write permission on configurations must not allow raising their quota.
    SetCapacity: Post "/v3/admin/cs/capacity", Write Namespaces => bool;
}
