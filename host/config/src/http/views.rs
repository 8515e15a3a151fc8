//! JSON views of configurations for each API version. Source: Nacos `ConfigAllInfo`, `ConfigDetailInfo`, …

use super::search_result::Listed;
use muster_core::config::{Config, ConfigKey, GrayRule, Version};
use muster_core::ids::PUBLIC;
use serde::Serialize;

/// Returns the namespace as in v1 and v2, where the default one is empty.
pub(super) fn tenant(key: &ConfigKey) -> &str {
    if key.namespace() == PUBLIC { "" } else { key.namespace() }
}

/// A page of a list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Page<T> {
    total_count: usize,
    page_number: usize,
    pages_available: usize,
    page_items: Vec<T>,
}

impl<T> Page<T> {
    pub(super) fn new(total: usize, page: muster_protocols::http::Page, items: Vec<T>) -> Self {
        Self {
            total_count: total,
            page_number: page.number,
            pages_available: page.pages(total),
            page_items: items,
        }
    }
}

/// A list item in v1 and v2. Ids are strings, because JavaScript would lose precision (C-021).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Item<'a> {
    id: String,
    data_id: &'a str,
    group: &'a str,
    content: &'a str,
    md5: String,
    encrypted_data_key: &'a str,
    tenant: &'a str,
    app_name: &'a str,
    #[serde(rename = "type")]
    kind: &'static str,
}

impl<'a> Item<'a> {
    fn new(key: &'a ConfigKey, id: u64, version: &'a Version, content: &'a str) -> Self {
        Self {
            id: id.to_string(),
            data_id: key.data_id(),
            group: key.group(),
            content,
            md5: version.md5.to_string(),
            encrypted_data_key: &version.encrypted_key,
            tenant: tenant(key),
            app_name: &version.app,
            kind: version.kind.word(),
        }
    }

    /// Converts a page of search results.
    pub(super) fn page(listed: &'a Listed) -> Page<Self> {
        let items = listed.items.iter().filter_map(|(key, config, text)| {
            Some(Self::new(key, config.id, config.formal.as_ref()?, text.as_deref().unwrap_or_default()))
        });
        Page::new(listed.total, listed.page, items.collect())
    }
}

/// An item of `history/configs` in v1 and v2.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Known<'a> {
    id: String,
    data_id: &'a str,
    group: &'a str,
    content: Option<&'a str>,
    md5: Option<&'a str>,
    encrypted_data_key: Option<&'a str>,
    tenant: &'a str,
    app_name: &'a str,
    #[serde(rename = "type")]
    kind: &'static str,
    last_modified: u64,
}

impl<'a> Known<'a> {
    /// Converts all items of a list.
    pub(super) fn all(listed: &'a Listed) -> Vec<Self> {
        let known = listed.items.iter().filter_map(|(key, config, _)| {
            let formal = config.formal.as_ref()?;
            Some(Self {
                id: config.id.to_string(),
                data_id: key.data_id(),
                group: key.group(),
                content: None,
                md5: None,
                encrypted_data_key: None,
                tenant: tenant(key),
                app_name: &formal.app,
                kind: formal.kind.word(),
                last_modified: formal.modified.0,
            })
        });
        known.collect()
    }
}

/// A beta release in v1.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Beta<'a> {
    #[serde(flatten)]
    item: Item<'a>,
    beta_ips: String,
}

impl<'a> Beta<'a> {
    pub(super) fn new(
        key: &'a ConfigKey,
        id: u64,
        (version, rule): (&'a Version, &GrayRule),
        text: &'a str,
    ) -> Self {
        Self { item: Item::new(key, id, version, text), beta_ips: rule.expression() }
    }
}

/// Descriptive metadata of a configuration.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Advance<'a> {
    create_time: u64,
    modify_time: u64,
    create_user: Option<&'a str>,
    create_ip: &'a str,
    desc: Option<&'a str>,
    #[serde(rename = "use")]
    usage: Option<&'a str>,
    effect: Option<&'a str>,
    #[serde(rename = "type")]
    kind: &'static str,
    schema: Option<&'a str>,
    config_tags: Option<String>,
}

fn tags(version: &Version) -> Option<String> {
    (!version.tags().is_empty()).then(|| version.tags().join(","))
}

impl<'a> Advance<'a> {
    pub(super) fn new(config: &'a Config, version: &'a Version) -> Self {
        let notes = version.notes.as_deref();
        Self {
            create_time: config.created.0,
            modify_time: version.modified.0,
            create_user: version.user.as_deref(),
            create_ip: &version.ip,
            desc: notes.and_then(|notes| notes.description.as_deref()),
            usage: notes.and_then(|notes| notes.usage.as_deref()),
            effect: notes.and_then(|notes| notes.effect.as_deref()),
            kind: version.kind.word(),
            schema: notes.and_then(|notes| notes.schema.as_deref()),
            config_tags: tags(version),
        }
    }
}

/// All fields of a configuration in v1 (C-036).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct All<'a> {
    id: String,
    data_id: &'a str,
    group: &'a str,
    content: &'a str,
    md5: String,
    encrypted_data_key: &'a str,
    tenant: &'a str,
    app_name: &'a str,
    #[serde(flatten)]
    advance: Advance<'a>,
}

impl<'a> All<'a> {
    pub(super) fn new(
        key: &'a ConfigKey,
        config: &'a Config,
        version: &'a Version,
        content: &'a str,
    ) -> Self {
        Self {
            id: config.id.to_string(),
            data_id: key.data_id(),
            group: key.group(),
            content,
            md5: version.md5.to_string(),
            encrypted_data_key: &version.encrypted_key,
            tenant: tenant(key),
            app_name: &version.app,
            advance: Advance::new(config, version),
        }
    }
}

/// A list item in v3.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Basic<'a> {
    id: String,
    namespace_id: &'a str,
    group_name: &'a str,
    data_id: &'a str,
    md5: String,
    #[serde(rename = "type")]
    kind: &'static str,
    app_name: &'a str,
    create_time: u64,
    modify_time: u64,
}

impl<'a> Basic<'a> {
    pub(super) fn new(key: &'a ConfigKey, id: u64, created: u64, version: &'a Version) -> Self {
        Self {
            id: id.to_string(),
            namespace_id: key.namespace(),
            group_name: key.group(),
            data_id: key.data_id(),
            md5: version.md5.to_string(),
            kind: version.kind.word(),
            app_name: &version.app,
            create_time: created,
            modify_time: version.modified.0,
        }
    }

    /// Converts all items of a list.
    pub(super) fn all(listed: &'a Listed) -> Vec<Self> {
        let items = listed.items.iter().filter_map(|(key, config, _)| {
            Some(Self::new(key, config.id, config.created.0, config.formal.as_ref()?))
        });
        items.collect()
    }

    /// Converts a page of search results.
    pub(super) fn page(listed: &'a Listed) -> Page<Self> {
        Page::new(listed.total, listed.page, Self::all(listed))
    }
}

/// All fields of a configuration in v3.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Detail<'a> {
    #[serde(flatten)]
    basic: Basic<'a>,
    content: &'a str,
    desc: Option<&'a str>,
    encrypted_data_key: &'a str,
    create_user: Option<&'a str>,
    create_ip: &'a str,
    config_tags: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gray_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gray_rule: Option<String>,
}

impl<'a> Detail<'a> {
    pub(super) fn new(
        key: &'a ConfigKey,
        config: &'a Config,
        (version, rule): (&'a Version, Option<&GrayRule>),
        content: &'a str,
    ) -> Self {
        Self {
            basic: Basic::new(key, config.id, config.created.0, version),
            content,
            desc: version.notes.as_ref().and_then(|notes| notes.description.as_deref()),
            encrypted_data_key: &version.encrypted_key,
            create_user: version.user.as_deref(),
            create_ip: &version.ip,
            config_tags: tags(version),
            gray_name: rule.map(GrayRule::name),
            gray_rule: rule.map(GrayRule::json),
        }
    }
}
