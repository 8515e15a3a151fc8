//! Reads configurations, beta releases and history.

use super::api::{Api, PAGE_SIZE, text};
use super::session::Reply;
use crate::source::error::Error;
use crate::source::normalize::{self, MIGRATION_USER, config_key, md5};
use crate::source::notice::NoticeKind;
use crate::source::record::{Config, Gray, History, Version};
use jiff::Timestamp;
use muster_core::base::ids::PUBLIC;
use muster_core::base::time::Millis;
use muster_core::config::{ConfigKey, GrayRule, Md5, split_list};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

/// The listing of Nacos 1 and 2 includes the contents.
pub(super) const CONTENT_PAGE_SIZE: usize = 200;
/// Nacos 3's code for a missing resource.
const NOT_FOUND: i64 = 20004;

/// An entry of a namespace's listing. It changes when the content does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// The key.
    pub key: ConfigKey,
    /// The MD5, if listed. Nacos 3 lists the stored one, which is wrong if its database was edited by hand.
    /// For an [ambiguous](Version::is_ambiguous) key, it covers both contents.
    pub md5: Option<Md5>,
    /// Time of the last change, if listed.
    pub modified: Option<Millis>,
}

/// Reads the first of these members that has a time, as milliseconds or in RFC 3339.
fn time(item: &Value, names: &[&str]) -> Option<Millis> {
    let parse = |text: &str| u64::try_from(text.parse::<Timestamp>().ok()?.as_millisecond()).ok();
    let millis = names.iter().find_map(|name| item[name].as_u64().or_else(|| parse(item[name].as_str()?)));
    millis.filter(|millis| *millis > 0).map(Millis)
}

fn modified(item: &Value) -> Option<Millis> {
    time(item, &["modifyTime", "lastModifiedTime", "lastModified"])
}

fn stored_md5(item: &Value) -> Option<Md5> {
    item["md5"].as_str()?.parse().ok()
}

fn version(key: &ConfigKey, item: &Value) -> Option<Version> {
    let content = item["content"].as_str()?.to_owned();
    let either = |first, second| item[first].as_str().map_or_else(|| text(item, second), str::to_owned);
    let md5 = md5(&content);
    Some(Version {
        key: key.clone(),
        md5,
        has_wrong_md5: stored_md5(item).is_some_and(|stored| stored != md5),
        is_ambiguous: false,
        content,
        app: text(item, "appName"),
        encrypted_data_key: text(item, "encryptedDataKey"),
        user: either("createUser", "srcUser"),
        ip: either("createIp", "srcIp"),
        created: time(item, &["createTime", "createdTime"]),
        modified: modified(item),
    })
}

/// Returns whether the server has decrypted the content, so that the data key no longer belongs to it.
fn is_decrypted(version: &Version) -> bool {
    version.is_encrypted() && version.has_wrong_md5
}

/// The result of fetching one version.
pub(super) enum Fetched<T> {
    Found(T, Vec<NoticeKind>),
    Missing,
    Unusable(NoticeKind),
}

impl<T> Fetched<T> {
    /// Combines what two tenants have under one key. The later version counts.
    fn merge(self, other: Self, version: fn(&mut T) -> &mut Version) -> Self {
        match (self, other) {
            (Self::Missing, only) | (only, Self::Missing) => only,
            (Self::Unusable(kind), _) | (_, Self::Unusable(kind)) => Self::Unusable(kind),
            (Self::Found(mut first, first_notices), Self::Found(mut second, second_notices)) => {
                let is_ambiguous = version(&mut first).md5 != version(&mut second).md5;
                let is_second_later = version(&mut second).modified > version(&mut first).modified;
                let (mut later, notices) =
                    if is_second_later { (second, second_notices) } else { (first, first_notices) };
                version(&mut later).is_ambiguous = is_ambiguous;
                Self::Found(later, notices)
            }
        }
    }
}

/// Identifies a history entry.
pub(super) struct HistoryId {
    number: u64,
    tenant: String,
}

impl Api {
    /// Returns the source's names for a namespace. Before Nacos 3, the default namespace is the empty tenant,
    /// but clients that are configured with `public` may use a tenant of that name.
    fn tenants<'a>(&self, namespace: &'a str) -> Vec<&'a str> {
        if namespace == PUBLIC && !self.is_v3 { vec!["", PUBLIC] } else { vec![namespace] }
    }

    /// Like [`Api::tenants`], but spares the source the requests for a tenant that it does not use.
    fn used_tenants<'a>(&self, key: &'a ConfigKey) -> Vec<&'a str> {
        let mut tenants = self.tenants(key.namespace());
        if !self.has_public_tenant.load(Ordering::Relaxed) {
            tenants.truncate(1);
        }
        tenants
    }

    /// Returns the tenants that have a configuration, or all that are in use if it is new.
    /// A twin that nobody edits would soon differ from its original.
    pub(super) async fn tenants_to_write<'a>(&self, key: &'a ConfigKey) -> Result<Vec<&'a str>, Error> {
        let used = self.used_tenants(key);
        let mut owners = Vec::new();
        for &tenant in used.iter().filter(|_| used.len() > 1) {
            if !matches!(self.config_in(key, tenant).await?, Fetched::Missing) {
                owners.push(tenant);
            }
        }
        Ok(if owners.is_empty() { used } else { owners })
    }

    fn tenant_parameter<'a>(&self, tenant: &'a str) -> (&'static str, &'a str) {
        (self.pick("tenant", "namespaceId"), tenant)
    }

    pub(super) fn key_query<'a>(&self, key: &'a ConfigKey, tenant: &'a str) -> Vec<(&'a str, &'a str)> {
        let group = (self.pick("group", "groupName"), key.group());
        vec![("dataId", key.data_id()), group, self.tenant_parameter(tenant)]
    }

    /// Fetches an item with `v1_flag=…` at the old path, or else at `v3_path`. `None` if it does not exist.
    async fn get_item(
        &self,
        key: &ConfigKey,
        tenant: &str,
        v1_flag: (&str, &str),
        v3_path: &str,
    ) -> Result<Option<Reply>, Error> {
        let mut query = self.key_query(key, tenant);
        query.extend(self.pick(Some(v1_flag), None));
        let reply = self.session.get(self.pick("/v1/cs/configs", v3_path), &query).await?;
        let is_missing =
            self.pick(reply.status.as_u16() == 200 && reply.is_empty, reply.code() == Some(NOT_FOUND));
        Ok((!is_missing).then_some(reply))
    }

    pub(super) async fn digests(&self, namespace: &str) -> Result<Vec<Digest>, Error> {
        if !self.has_configs {
            return Ok(Vec::new());
        }
        let group = self.pick("group", "groupName");
        let read = |item: &Value| {
            let key = config_key(namespace, &text(item, group), item["dataId"].as_str()?);
            let md5 = item["content"].as_str().map(md5).or_else(|| stored_md5(item));
            Some((key.clone(), Digest { key, md5, modified: modified(item) }))
        };
        let (path, size) =
            self.pick(("/v1/cs/configs", CONTENT_PAGE_SIZE), ("/v3/admin/cs/config/list", PAGE_SIZE));
        let mut digests: BTreeMap<ConfigKey, Digest> = BTreeMap::new();
        for tenant in self.tenants(namespace) {
            let query = [("search", "accurate"), ("dataId", ""), (group, ""), self.tenant_parameter(tenant)];
            let listed = self.list(path, &query, size, &read).await?;
            self.has_public_tenant.fetch_or(tenant == PUBLIC && !listed.is_empty(), Ordering::Relaxed);
            for (key, mut digest) in listed {
                if let Some(first) = digests.get(&key).filter(|first| first.md5 != digest.md5) {
                    digest.md5 = Some(md5(&format!("{:?}", [first.md5, digest.md5])));
                }
                digests.insert(key, digest);
            }
        }
        Ok(digests.into_values().collect())
    }

    pub(super) async fn config(&self, key: &ConfigKey) -> Result<Fetched<Config>, Error> {
        let mut fetched = Fetched::Missing;
        for tenant in self.used_tenants(key) {
            fetched = fetched.merge(self.config_in(key, tenant).await?, |config| &mut config.version);
        }
        Ok(fetched)
    }

    async fn config_in(&self, key: &ConfigKey, tenant: &str) -> Result<Fetched<Config>, Error> {
        let Some(reply) = self.get_item(key, tenant, ("show", "all"), "/v3/admin/cs/config").await? else {
            return Ok(Fetched::Missing);
        };
        let (mut version, stored) = reply.read(|item| Some((version(key, item)?, stored_md5(item))))?;
        if let Some(md5) = stored.filter(|_| is_decrypted(&version)) {
            let Some(content) = self.listed_content(key, tenant, md5).await? else {
                return Ok(Fetched::Unusable(NoticeKind::Decrypted));
            };
            version = Version { content, md5, has_wrong_md5: false, ..version };
        }
        reply.read(|item| {
            let mut config = Config {
                version,
                kind: normalize::config_type(&text(item, "type"), key.data_id()),
                description: text(item, "desc"),
                usage: text(item, "use"),
                effect: text(item, "effect"),
                schema: text(item, "schema"),
                tags: split_list(&text(item, "configTags")).into_iter().map(Into::into).collect(),
            };
            let notice = normalize::clear_null_text(&mut config).then_some(NoticeKind::NullText);
            Some(Fetched::Found(config, notice.into_iter().collect()))
        })
    }

    /// Returns the content with this MD5 from the listing.
    /// Depending on its database, Nacos does not decrypt there.
    async fn listed_content(
        &self,
        key: &ConfigKey,
        tenant: &str,
        stored: Md5,
    ) -> Result<Option<String>, Error> {
        if self.is_v3 {
            return Ok(None);
        }
        let mut query = self.key_query(key, tenant);
        query.push(("search", "accurate"));
        let read = |item: &Value| Some((text(item, "content"), ()));
        let contents = self.list("/v1/cs/configs", &query, CONTENT_PAGE_SIZE, &read).await?;
        Ok(contents.into_keys().find(|content| md5(content) == stored))
    }

    pub(super) async fn beta(&self, key: &ConfigKey) -> Result<Fetched<Gray>, Error> {
        let mut fetched = Fetched::Missing;
        for tenant in self.used_tenants(key) {
            fetched = fetched.merge(self.beta_in(key, tenant).await?, |beta| &mut beta.version);
        }
        Ok(fetched)
    }

    async fn beta_in(&self, key: &ConfigKey, tenant: &str) -> Result<Fetched<Gray>, Error> {
        let Some(reply) = self.get_item(key, tenant, ("beta", "true"), "/v3/admin/cs/config/beta").await?
        else {
            return Ok(Fetched::Missing);
        };
        reply.read(|item| {
            if item.is_null() {
                return Some(Fetched::Missing);
            }
            let version = version(key, item)?;
            let rule = item["grayRule"]
                .as_str()
                .map_or_else(|| GrayRule::beta(&text(item, "betaIps")), normalize::gray_rule);
            Some(match rule {
                _ if is_decrypted(&version) => Fetched::Unusable(NoticeKind::Decrypted),
                Some(rule) => Fetched::Found(Gray { version, rule }, Vec::new()),
                None => Fetched::Unusable(NoticeKind::UnsupportedGrayRule),
            })
        })
    }

    /// Returns the ids of a configuration's history entries from `since` on, oldest first.
    pub(super) async fn history_ids(&self, key: &ConfigKey, since: Millis) -> Result<Vec<HistoryId>, Error> {
        let read = |item: &Value| {
            let id = item["id"].as_u64().or_else(|| item["id"].as_str()?.parse().ok())?;
            Some((id, item["srcUser"] != MIGRATION_USER && modified(item).is_none_or(|time| time >= since)))
        };
        let path = self.pick("/v1/cs/history", "/v3/admin/cs/history/list");
        let mut tenants = BTreeMap::new();
        for tenant in self.used_tenants(key) {
            let mut query = self.key_query(key, tenant);
            query.extend(self.pick(Some(("search", "accurate")), None));
            for (number, is_selected) in self.list(path, &query, PAGE_SIZE, &read).await? {
                if is_selected {
                    tenants.entry(number).or_insert(tenant);
                }
            }
        }
        Ok(tenants.into_iter().map(|(number, tenant)| HistoryId { number, tenant: tenant.into() }).collect())
    }

    pub(super) async fn history(&self, key: &ConfigKey, id: HistoryId) -> Result<Fetched<History>, Error> {
        let HistoryId { number: id, tenant } = id;
        let nid = id.to_string();
        let mut query = self.key_query(key, &tenant);
        query.push(("nid", &nid));
        let reply = self.session.get(self.pick("/v1/cs/history", "/v3/admin/cs/history"), &query).await?;
        // The entry may have expired since it was listed.
        if !self.is_v3 && reply.status.as_u16() == 200 && reply.is_empty {
            return Ok(Fetched::Missing);
        }
        reply.read(|item| {
            let version = version(key, item)?;
            if is_decrypted(&version) {
                return Some(Fetched::Unusable(NoticeKind::Decrypted));
            }
            let operation = normalize::operation(item["opType"].as_str()?)?;
            let gray_name = text(item, "grayName");
            let ext_info = text(item, "extInfo");
            Some(Fetched::Found(History { version, id, operation, gray_name, ext_info }, Vec::new()))
        })
    }
}
