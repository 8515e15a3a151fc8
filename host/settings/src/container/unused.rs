//! Hints for the variables that are meant for Nacos and have no effect here.

use super::Translation;
use crate::nacos::property_of_variable;
use crate::tree::{self, SettingValue};

/// Variables that are translated, or need no replacement, among those that would otherwise count as unknown.
pub(super) const KNOWN: &[&str] = &[
    "NACOS_APPLICATION_PORT",
    "NACOS_AUTH_ADMIN_ENABLE",
    "NACOS_AUTH_CACHE_ENABLE",
    "NACOS_AUTH_ENABLE",
    "NACOS_AUTH_SYSTEM_TYPE",
    "NACOS_AUTH_TOKEN",
    "NACOS_AUTH_TOKEN_EXPIRE_SECONDS",
    "NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE",
    "NACOS_CONSOLE_UI_ENABLED",
    "NACOS_REPLICAS",
    "NACOS_SECURITY_IGNORE_URLS",
    "NACOS_SERVERS",
    "NACOS_SERVER_IP",
    "NACOS_SERVER_PORT",
    "SERVER_SERVLET_CONTEXTPATH",
];

/// Variables without an equivalent, and what to do instead. Memory sizes and `EMBEDDED_STORAGE` need no
/// replacement.
pub(super) const REPLACED: &[(&[&str], &str)] = &[
    (
        &["NACOS_AUTH_IDENTITY_KEY", "NACOS_AUTH_IDENTITY_VALUE"],
        "members authenticate each other with MUSTER_CLUSTER__SECRET",
    ),
    (&["NACOS_AUTH_CONSOLE_ENABLE"], "the console needs a login once an administrator exists"),
    (
        &["SPRING_DATASOURCE_PLATFORM", "MYSQL_SERVICE_DB_NAME", "MYSQL_SERVICE_USER", "MYSQL_DATABASE_NUM"],
        "Muster uses no database; copy its content with `muster import`, and mount a volume at \
         /var/lib/muster",
    ),
    (&["IGNORED_INTERFACES", "USE_ONLY_SITE_INTERFACES"], "set PREFERRED_NETWORKS or NACOS_SERVER_IP"),
    (&["FUNCTION_MODE"], "services and configurations are always served; restrict them with permissions"),
    (
        &["NACOS_CONSOLE_PORT", "NACOS_CONSOLE_CONTEXTPATH", "NACOS_DEPLOYMENT_TYPE"],
        "the console is served on the main port, at the context path",
    ),
    (
        &["JAVA_OPT", "JAVA_OPT_EXT", "CUSTOM_SEARCH_LOCATIONS"],
        "write settings as MUSTER_SECTION__KEY, or mount a file at /etc/muster/muster.toml",
    ),
    (&["NACOS_DEBUG"], "set MUSTER_LOG=debug for a detailed log"),
    (&["TOMCAT_ACCESSLOG_ENABLED"], "set MUSTER_LOG__ACCESS=true for an access log"),
    (&["NACOS_EXT_PLUGIN_DIRS"], "plugins are WebAssembly components in /etc/muster/plugins"),
    (&["TIME_ZONE"], "logs are in UTC, and the console shows the reader's time zone"),
];

pub(super) fn report(image: &mut Translation<'_>) {
    for (names, advice) in REPLACED {
        let set: Vec<&str> = names.iter().copied().filter(|name| image.get(name).is_some()).collect();
        if !set.is_empty() {
            image.ignore(&set.join(", "), advice);
        }
    }
    let mut unknown = Vec::new();
    for (name, _) in image.variables {
        let name = name.as_str();
        let is_known = KNOWN.contains(&name) || REPLACED.iter().any(|(names, _)| names.contains(&name));
        if is_known || image.get(name).is_none() || is_service_link(image, name) || holds_secret(image, name)
        {
            continue;
        }
        if let Some((property, advice)) = property_of_variable(name) {
            image.ignore(name, &format!("it sets the Nacos property {property}; in Muster {advice}"));
        } else if has_nacos_prefix(name) {
            unknown.push(name);
        }
    }
    if !unknown.is_empty() {
        image.ignore(&unknown.join(", "), "unknown to Muster; `muster init --reference` prints its settings");
    }
}

fn has_nacos_prefix(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["nacos_", "nacos.", "rnacos_"].iter().any(|prefix| name.starts_with(prefix))
}

/// Returns whether Kubernetes has injected the variable for a Service, like `NACOS_CS_PORT_8848_TCP_ADDR`.
fn is_service_link(image: &Translation<'_>, name: &str) -> bool {
    let services = image.variables.iter().filter_map(|(name, _)| name.strip_suffix("_SERVICE_HOST"));
    let mut suffixes = services.filter_map(|service| name.strip_prefix(service));
    suffixes.any(|suffix| suffix.starts_with("_SERVICE_") || suffix.starts_with("_PORT_"))
}

/// Returns whether an entry of `[secrets]` reads the variable.
fn holds_secret(image: &Translation<'_>, name: &str) -> bool {
    let Some(SettingValue::Table(secrets)) = tree::get(image.table, "secrets") else { return false };
    secrets.values().any(|secret| match &secret.node {
        SettingValue::Table(source) => tree::get(source, "env").and_then(SettingValue::text) == Some(name),
        _ => false,
    })
}
