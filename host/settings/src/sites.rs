//! `[[site]]`: other clusters, to whose instances callers fall back.

use super::providers::check_url;
use super::reader::SectionReader;
use super::tree::SettingValue;
use super::values::FromSetting;
use muster_base::secret::Secret;
use muster_core::base::scope::{Names, Scope};
use muster_core::model::validate;
use muster_core::sites::{MAX_SITES, SiteMapping};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

const MAX_NAME_LEN: usize = 64;
/// Maximum number of patterns in `service`. They are sent in a URL.
const MAX_PATTERNS: usize = 32;

/// `[[site]]`: another cluster, whose working instances this node copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteSettings {
    /// Names the site in messages and metrics, and its file in the data directory.
    pub name: String,
    /// Its members, each with the context path and without a final slash. At least one.
    pub urls: Vec<String>,
    /// An API key of that site: a literal, or `secret:NAME`.
    pub token: Option<Secret>,
    /// A PEM file with further trusted CAs.
    pub tls_ca: Option<PathBuf>,
    /// The services to copy, by their names here. It has one pattern for the namespace.
    pub scope: Scope,
    /// The names that differ there.
    pub mapping: SiteMapping,
}

/// One pattern, or a list in which those that begin with `!` exclude.
struct ServicePatterns(Names);

impl FromSetting for ServicePatterns {
    fn read(node: &SettingValue) -> Result<Self, String> {
        let names = match (node.text(), node.strings::<Vec<_>>()) {
            (Some(text), _) => is_pattern(text).then(|| Names::patterns([text])),
            (None, Some(texts)) => {
                let are_patterns =
                    texts.iter().all(|text| is_pattern(text.strip_prefix('!').unwrap_or(text)));
                let includes_any = texts.iter().any(|text| !text.starts_with('!'));
                (are_patterns && includes_any && texts.len() <= MAX_PATTERNS)
                    .then(|| Names::with_exclusions(texts))
            }
            (None, None) => None,
        };
        names.map(Self).ok_or_else(|| {
            format!(
                "a name in which * is a wildcard, or a list of up to {MAX_PATTERNS} such as [\"pay-*\", \
                 \"!pay-ledger\"] in which at least one does not exclude"
            )
        })
    }
}

fn is_pattern(text: &str) -> bool {
    !text.is_empty() && !text.contains([',', ' '])
}

/// Reads `remote-namespace` and `clusters`. `own` is the value of `namespace`.
fn read_mapping(section: &mut SectionReader<'_>, own: Option<&str>) -> SiteMapping {
    let is_id = |text: &str| !text.is_empty() && validate::namespace(text).is_ok();
    let remote: Option<String> = section.optional("remote-namespace");
    if remote.as_deref().is_some_and(|remote| !is_id(remote)) {
        section.problem(
            "remote-namespace",
            "must be the ID of one namespace: see `muster namespace list` there",
        );
    } else if remote.is_some() && own.is_some_and(|own| !is_id(own)) {
        section.problem("namespace", "must be the ID of one namespace, because remote-namespace is set");
    }
    let is_cluster = |text: &str| is_pattern(text) && validate::clusters(text).is_ok();
    let mut clusters = BTreeMap::new();
    for (remote, entry) in section.free_form("clusters") {
        match entry.node.text().filter(|own| is_cluster(own) && is_cluster(&remote)) {
            Some(own) => _ = clusters.insert(remote, own.into()),
            None => section.problem(
                "clusters",
                "must map service clusters there to those here, such as { SH = \"HZ\" }",
            ),
        }
    }
    SiteMapping { namespace: remote.zip(own.map(str::to_owned)), clusters }
}

fn read_pattern(section: &SectionReader<'_>, key: &str, text: Option<String>) -> Names {
    if text.as_ref().is_some_and(|text| !is_pattern(text)) {
        section.problem(key, "must be one name, in which * is a wildcard; \"*\" selects all");
    }
    Names::patterns(text)
}

/// Reads all sites.
pub(super) fn read(root: &mut SectionReader<'_>) -> Vec<SiteSettings> {
    let mut names = BTreeSet::new();
    let sites = root.list("site", |section| {
        let name: Option<String> = section.required("name");
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
        match &name {
            Some(name) if !(1..=MAX_NAME_LEN).contains(&name.len()) || !name.bytes().all(is_plain) => {
                section.problem("name", "must have 1 to 64 lower-case letters, digits, - and _");
            }
            Some(name) if !names.insert(name.clone()) => {
                section.problem("name", format!("another site is called {name:?}; give each its own name"));
            }
            _ => {}
        }
        let token: Option<Secret> = section.optional("token");
        let allows_plain = section.get("insecure", false) || token.is_none();
        let urls: Option<Vec<String>> = section.required("urls");
        if urls.as_ref().is_some_and(Vec::is_empty) {
            section.problem("urls", "must name at least one member, such as [\"https://HOST:8848/nacos\"]");
        }
        let urls = urls.unwrap_or_default();
        urls.iter().for_each(|url| check_url(section, "urls", url, "http", allows_plain));
        // The scope is required, because a site attracts the calls of every service that it covers.
        let namespace: Option<String> = section.required("namespace");
        let mapping = read_mapping(section, namespace.as_deref());
        let namespace = read_pattern(section, "namespace", namespace);
        let service = section.required("service").map(|ServicePatterns(names)| names).unwrap_or_default();
        let group = section.optional("group");
        let group = read_pattern(section, "group", group);
        SiteSettings {
            name: name.unwrap_or_default(),
            urls: urls.iter().map(|url| url.trim_end_matches('/').to_owned()).collect(),
            token,
            tls_ca: section.optional("tls-ca"),
            scope: Scope { namespace, group, service, ..Scope::default() },
            mapping,
        }
    });
    if sites.len() > MAX_SITES {
        root.problem("site", format!("at most {MAX_SITES} sites are supported"));
    }
    sites
}

#[cfg(test)]
mod tests {
    use crate::Settings;

    const SITE: &str =
        "[[site]]\nname = 'east'\nurls = ['http://east:8848/nacos/']\nnamespace = 'prod'\nservice = '*'\n";

    #[test]
    fn mistakes_are_errors_that_name_the_fix() {
        let parse = |text: &str| Settings::parse("f", text, []).map_err(|error| error.to_string());
        assert_eq!(parse(SITE).unwrap().sites[0].urls, ["http://east:8848/nacos"]);
        let many: String = (0..17).map(|number| SITE.replace("'east'", &format!("'s{number}'"))).collect();
        for (text, expected) in [
            (SITE.replace("service = '*'", ""), "site.service: is required"),
            (SITE.replace("'prod'", "'prod,dev'"), "must be one name"),
            (SITE.replace("'east'", "'../east'"), "lower-case letters"),
            (SITE.replace("http://", ""), "must be a URL"),
            (format!("{SITE}token = 'key'"), "would send credentials unencrypted"),
            (SITE.replace("'*'", "['!pay']"), "at least one does not exclude"),
            (SITE.replace("'*'", "['*', '!']"), "site.service: must be a name"),
            (SITE.replace("'*'", "'pay,cart'"), "or a list"),
            (format!("{SITE}remote-namespace = '*'"), "site.remote-namespace: must be the ID"),
            (SITE.replace("'prod'", "'*'") + "remote-namespace = 'a'", "because remote-namespace is set"),
            (format!("{SITE}clusters = {{ SH = ['HZ'] }}"), "must map service clusters"),
            (SITE.repeat(2), "give each its own name"),
            (many, "at most 16 sites"),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
