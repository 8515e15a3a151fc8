//! API keys.

use super::Permission;

types! {
    /// List the API keys.
    pub struct ListKeys {}

    pub struct ApiKey {
        pub name: String,
        pub permissions: Vec<Permission>,
        pub created: u64,
        /// `null` for a key from before all members ran release 0.6.0.
        #[serde(default)]
        pub created_by: Option<String>,
        pub until: Option<u64>,
    }

    /// Create an API key.
    ///
    /// Only an administrator may do so. The key is returned only this once.
    pub struct CreateKey {
        /// Comma-separated `RESOURCE=ACTION`, such as `dev:*:*=r,node/*=r`.
        pub permissions: String,
        pub name: String,
        /// The key's lifetime. Without it, the key does not expire.
        pub days: Option<u64>,
    }

    pub struct CreatedKey { pub key: String, pub until: Option<u64> }

    /// Delete an API key.
    pub struct DeleteKey { pub name: String }
}
