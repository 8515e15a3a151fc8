//! Nacos's tables.

/// A table of Nacos.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Schema {
    pub(super) name: &'static str,
    /// The columns, in the order of a fresh installation. Empty if rows are only counted.
    pub(super) columns: &'static [&'static str],
    /// The numbers of columns that older versions have.
    pub(super) older_widths: &'static [usize],
    /// Columns that every row must have.
    pub(super) required: &'static [&'static str],
    /// The unique key. If it is empty, rows may repeat and `id` is not unique either.
    pub(super) key: &'static [&'static str],
}

impl Schema {
    pub(super) fn position(&self, column: &str) -> Option<usize> {
        self.columns.iter().position(|name| *name == column)
    }
}

/// Returns the table with this lower-case name.
pub(super) fn find(name: &str) -> Option<&'static Schema> {
    let imported = [&CONFIGS, &GRAY, &BETA, &TAG, &TAGS, &HISTORY, &NAMESPACES, &USERS, &ROLES, &PERMISSIONS];
    imported.into_iter().chain(&CAPACITIES).chain(&UNSUPPORTED).find(|schema| schema.name == name)
}

const EMPTY: Schema = Schema { name: "", columns: &[], older_widths: &[], required: &[], key: &[] };

macro_rules! names {
    ($($name:tt)*) => { &[$(stringify!($name)),*] };
}

pub(super) static CONFIGS: Schema = Schema {
    name: "config_info",
    columns: names!(id data_id group_id content md5 gmt_create gmt_modified src_user src_ip app_name tenant_id
        c_desc c_use effect type c_schema encrypted_data_key),
    older_widths: &[16],
    required: names!(data_id content),
    key: names!(tenant_id group_id data_id),
};

pub(super) static GRAY: Schema = Schema {
    name: "config_info_gray",
    columns: names!(id data_id group_id content md5 src_user src_ip gmt_create gmt_modified app_name tenant_id
        gray_name gray_rule encrypted_data_key),
    required: names!(data_id content gray_name gray_rule),
    key: names!(tenant_id group_id data_id gray_name),
    ..EMPTY
};

pub(super) static BETA: Schema = Schema {
    name: "config_info_beta",
    columns: names!(id data_id group_id app_name content beta_ips md5 gmt_create gmt_modified src_user src_ip
        tenant_id encrypted_data_key),
    older_widths: &[12],
    required: names!(data_id content),
    key: names!(tenant_id group_id data_id),
};

pub(super) static TAG: Schema = Schema {
    name: "config_info_tag",
    columns: names!(id data_id group_id tenant_id tag_id app_name content md5 gmt_create gmt_modified src_user
        src_ip),
    required: names!(data_id content tag_id),
    key: names!(tenant_id group_id data_id tag_id),
    ..EMPTY
};

pub(super) static TAGS: Schema = Schema {
    name: "config_tags_relation",
    columns: names!(id tag_name tag_type data_id group_id tenant_id nid),
    required: names!(data_id),
    ..EMPTY
};

pub(super) static HISTORY: Schema = Schema {
    name: "his_config_info",
    columns: names!(id nid data_id group_id app_name content md5 gmt_create gmt_modified src_user src_ip
        op_type tenant_id encrypted_data_key publish_type gray_name ext_info),
    older_widths: &[13, 14],
    required: names!(data_id),
    ..EMPTY
};

pub(super) static NAMESPACES: Schema = Schema {
    name: "tenant_info",
    columns: names!(id kp tenant_id tenant_name tenant_desc create_source gmt_create gmt_modified),
    key: names!(tenant_id),
    ..EMPTY
};

pub(super) static USERS: Schema = Schema {
    name: "users",
    columns: names!(username password enabled),
    required: names!(username),
    key: names!(username),
    ..EMPTY
};

pub(super) static ROLES: Schema =
    Schema { name: "roles", columns: names!(username role), required: names!(username role), ..EMPTY };

pub(super) static PERMISSIONS: Schema = Schema {
    name: "permissions",
    columns: names!(role resource action),
    required: names!(role resource action),
    ..EMPTY
};

pub(super) static CAPACITIES: [Schema; 2] = [
    Schema {
        name: "group_capacity",
        columns: names!(id group_id quota usage max_size max_aggr_count max_aggr_size max_history_count
            gmt_create gmt_modified),
        ..EMPTY
    },
    Schema {
        name: "tenant_capacity",
        columns: names!(id tenant_id quota usage max_size max_aggr_count max_aggr_size max_history_count
            gmt_create gmt_modified),
        ..EMPTY
    },
];

static UNSUPPORTED: [Schema; 3] = [
    Schema { name: "config_info_aggr", ..EMPTY },
    Schema { name: "ai_resource", ..EMPTY },
    Schema { name: "ai_resource_version", ..EMPTY },
];
