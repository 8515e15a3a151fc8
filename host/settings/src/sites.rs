//! `[[site]]`: other clusters, to whose instances callers fall back.

use super::providers::check_url;
use super::reader::SectionReader;
use muster_base::secret::Secret;
use muster_core::scope::{Names, Scope};
use muster_core::sites::MAX_SITES;
use std::collections::BTreeSet;
use std::path::PathBuf;

const MAX_NAME_LEN: usize = 64;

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
    /// The services to copy. It has one pattern each for the namespace and the service.
    pub scope: Scope,
}

fn read_pattern(section: &SectionReader<'_>, key: &str, text: Option<String>) -> Names {
    if text.as_ref().is_some_and(|text| text.is_empty() || text.contains([',', ' '])) {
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
        let [namespace, service] = ["namespace", "service"].map(|key| {
            let text = section.required(key);
            read_pattern(section, key, text)
        });
        let group = section.optional("group");
        let group = read_pattern(section, "group", group);
        SiteSettings {
            name: name.unwrap_or_default(),
            urls: urls.iter().map(|url| url.trim_end_matches('/').to_owned()).collect(),
            token,
            tls_ca: section.optional("tls-ca"),
            scope: Scope { namespace, group, service, ..Scope::default() },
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
            (SITE.repeat(2), "give each its own name"),
            (many, "at most 16 sites"),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
