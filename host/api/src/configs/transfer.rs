//! Export, import and clone. Source: Nacos `ConfigControllerV3`.

types! {
    /// Export configurations as a ZIP archive.
    #[derive(Default)]
    pub struct ExportConfigs {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        pub group_name: Option<String>,
        /// `*` is a wildcard.
        pub data_id: Option<String>,
        pub app_name: Option<String>,
        /// Separated by commas. Replaces the other parameters.
        pub ids: Option<String>,
        /// Required if the selection has secrets: `include` exports them in plain text, and `skip`
        /// leaves them out.
        #[schemars(extend("enum" = ["include", "skip"]))]
        pub secrets: Option<String>,
    }

    /// Export configurations, as `/v3/admin/cs/config/export` does.
    pub struct ExportConfigsV2(pub ExportConfigs);

    /// Import a ZIP archive, which is the field `file` of the body.
    ///
    /// An overwritten configuration keeps the description, tags and application that the archive lacks.
    /// A rejected import has the status 200 and a code other than 0, or 400 and 60002 if it needs approval.
    pub struct ImportConfigs {
        /// The target. Default: `public`.
        pub namespace_id: Option<String>,
        /// The action to take if a configuration exists. Default: `ABORT`.
        #[schemars(extend("enum" = ["ABORT", "SKIP", "OVERWRITE"]))]
        pub policy: Option<String>,
        #[serde(default)]
        pub dry_run: bool,
        /// Also if the namespace does not exist.
        #[serde(default)]
        pub create_namespace: bool,
        /// Stores the configurations as one proposal with this note, instead of publishing them.
        pub propose: Option<String>,
        /// Imports nothing if a content with a syntax error would replace one that has none.
        pub keep_valid: Option<bool>,
        /// The `preview` of a dry run. Responds with 409 if one of its configurations has changed since.
        pub preview: Option<String>,
    }

    /// Copy configurations to a namespace.
    ///
    /// The body is a list of objects with the id `cfgId`, and optionally a new `dataId` and `group`.
    /// A rejected clone has the status 200 and a code other than 0, or 400 and 60002 if it needs approval.
    pub struct CloneConfigs(pub ImportConfigs);

    /// The result of an import or a clone. Empty lists are omitted.
    #[derive(Default)]
    pub struct ImportReport {
        pub succ_count: usize,
        /// In a dry run, a digest of the MD5s that the import would replace, if you may read those.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub preview: Option<String>,
        /// The id of the proposal, if one was stored.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub proposal: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub skip_count: Option<usize>,
        /// The configurations that a dry run would create.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub create_data: Vec<ImportedConfig>,
        /// The configurations that a dry run would overwrite.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub overwrite_data: Vec<ImportedConfig>,
        /// The conflicts that aborted the import.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub fail_data: Vec<ImportedConfig>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub skip_data: Vec<ImportedConfig>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub unrecognized_count: Option<usize>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub unrecognized_data: Vec<ImportedEntry>,
        /// Files outside the directory of a group.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub ignored_data: Vec<ImportedEntry>,
        /// Configurations that are published despite a syntax error.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub syntax_data: Vec<ImportedConfig>,
        /// Configurations that are published despite the findings of a validator.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub validation_data: Vec<ImportedConfig>,
    }

    pub struct ImportedConfig {
        pub data_id: String,
        pub group: String,
        /// The syntax error or the findings.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub message: Option<String>,
        /// In `overwriteData`: the details that change besides the content, if you may read them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub details: Vec<ImportedDetail>,
    }

    pub struct ImportedDetail {
        /// `description`, `tags` or `application`.
        pub field: String,
        pub before: String,
        pub after: String,
    }

    pub struct ImportedEntry {
        pub item_name: String,
    }
}
