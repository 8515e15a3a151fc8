//! JSON views of configurations for each API version. Source: Nacos `ConfigAllInfo`, `ConfigDetailInfo`, …

use super::search_result::ConfigList;
use muster_api::common::Page;
use muster_api::configs::{ConfigBasicInfo, ConfigDetailInfo};
use muster_core::base::ids::PUBLIC;
use muster_core::config::{Config, ConfigKey, ConfigVersion, GrayRule};
use muster_protocols::http::PageRequest;
use serde::Serialize;

/// Returns the namespace as in v1 and v2, where the default one is empty.
pub(super) fn tenant(key: &ConfigKey) -> &str {
    if key.namespace() == PUBLIC { "" } else { key.namespace() }
}

pub(super) fn page<T>(total: usize, page: PageRequest, items: Vec<T>) -> Page<T> {
    Page {
        total_count: total,
        page_number: page.number,
        pages_available: page.page_count(total),
        page_items: items,
    }
}

/// A list item in v1 and v2. Ids are strings, because JavaScript would lose precision (C021).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ConfigListItem<'a> {
    id: String,
    data_id: &'a str,
    group: &'a str,
    /// `None` for a secret in a list.
    content: Option<&'a str>,
    md5: String,
    encrypted_data_key: &'a str,
    tenant: &'a str,
    app_name: &'a str,
    #[serde(rename = "type")]
    kind: &'static str,
}

impl<'a> ConfigListItem<'a> {
    fn new(key: &'a ConfigKey, id: u64, version: &'a ConfigVersion, content: Option<&'a str>) -> Self {
        Self {
            id: id.to_string(),
            data_id: key.data_id(),
            group: key.group(),
            content,
            md5: version.md5.to_string(),
            encrypted_data_key: &version.encrypted_key,
            tenant: tenant(key),
            app_name: &version.app,
            kind: version.kind.as_str(),
        }
    }

    /// Converts a page of search results.
    pub(super) fn page(list: &'a ConfigList) -> Page<Self> {
        let items = list.items.iter().filter_map(|(key, config, text)| {
            let content = (!config.is_secret()).then(|| text.as_deref().unwrap_or_default());
            Some(Self::new(key, config.id, config.formal.as_ref()?, content))
        });
        page(list.total, list.page, items.collect())
    }
}

/// An item of `history/configs` in v1 and v2.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct HistoryConfigView<'a> {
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

impl<'a> HistoryConfigView<'a> {
    /// Converts all items of a list.
    pub(super) fn all(list: &'a ConfigList) -> Vec<Self> {
        let views = list.items.iter().filter_map(|(key, config, _)| {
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
                kind: formal.kind.as_str(),
                last_modified: formal.modified.0,
            })
        });
        views.collect()
    }
}

/// A beta release in v1.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BetaView<'a> {
    #[serde(flatten)]
    item: ConfigListItem<'a>,
    beta_ips: String,
}

impl<'a> BetaView<'a> {
    pub(super) fn new(
        key: &'a ConfigKey,
        id: u64,
        (version, rule): (&'a ConfigVersion, &GrayRule),
        text: &'a str,
    ) -> Self {
        Self { item: ConfigListItem::new(key, id, version, Some(text)), beta_ips: rule.expression() }
    }
}

/// Descriptive metadata of a configuration.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AdvanceInfo<'a> {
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

fn tags(version: &ConfigVersion) -> Option<String> {
    (!version.tags().is_empty()).then(|| version.tags().join(","))
}

impl<'a> AdvanceInfo<'a> {
    pub(super) fn new(config: &'a Config, version: &'a ConfigVersion) -> Self {
        let annotations = version.annotations.as_deref();
        Self {
            create_time: config.created.0,
            modify_time: version.modified.0,
            create_user: version.user.as_deref(),
            create_ip: &version.ip,
            desc: annotations.and_then(|annotations| annotations.description.as_deref()),
            usage: annotations.and_then(|annotations| annotations.usage.as_deref()),
            effect: annotations.and_then(|annotations| annotations.effect.as_deref()),
            kind: version.kind.as_str(),
            schema: annotations.and_then(|annotations| annotations.schema.as_deref()),
            config_tags: tags(version),
        }
    }
}

/// All fields of a configuration in v1 (C036).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ConfigAllInfo<'a> {
    id: String,
    data_id: &'a str,
    group: &'a str,
    content: &'a str,
    md5: String,
    encrypted_data_key: &'a str,
    tenant: &'a str,
    app_name: &'a str,
    #[serde(flatten)]
    advance: AdvanceInfo<'a>,
}

impl<'a> ConfigAllInfo<'a> {
    pub(super) fn new(
        key: &'a ConfigKey,
        config: &'a Config,
        version: &'a ConfigVersion,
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
            advance: AdvanceInfo::new(config, version),
        }
    }
}

/// Returns a list item in v3.
pub(super) fn basic_info<'a>(
    key: &'a ConfigKey,
    id: u64,
    created: u64,
    version: &'a ConfigVersion,
) -> ConfigBasicInfo<'a> {
    ConfigBasicInfo {
        id: id.to_string(),
        namespace_id: key.namespace().into(),
        group_name: key.group().into(),
        data_id: key.data_id().into(),
        md5: version.md5.to_string(),
        kind: version.kind.into(),
        app_name: version.app.as_ref().into(),
        create_time: created,
        modify_time: version.modified.0,
    }
}

/// Converts all items of a list to v3.
pub(super) fn basic_infos(list: &ConfigList) -> Vec<ConfigBasicInfo<'_>> {
    let items = list.items.iter().filter_map(|(key, config, _)| {
        Some(basic_info(key, config.id, config.created.0, config.formal.as_ref()?))
    });
    items.collect()
}

/// Returns all fields of a configuration in v3.
pub(super) fn detail_info<'a>(
    key: &'a ConfigKey,
    config: &'a Config,
    (version, rule): (&'a ConfigVersion, Option<&GrayRule>),
    content: &'a str,
) -> ConfigDetailInfo<'a> {
    let description = version.annotations.as_ref().and_then(|annotations| annotations.description.as_deref());
    ConfigDetailInfo {
        basic: basic_info(key, config.id, config.created.0, version),
        content: content.into(),
        desc: description.map(Into::into),
        encrypted_data_key: version.encrypted_key.as_ref().into(),
        create_user: version.user.as_deref().map(Into::into),
        create_ip: version.ip.as_ref().into(),
        config_tags: tags(version),
        gray_name: rule.map(GrayRule::name),
        gray_rule: rule.map(GrayRule::to_json),
        secret: version.seal.is_some(),
    }
}
