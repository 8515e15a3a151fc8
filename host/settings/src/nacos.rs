//! Maps Nacos property names to Muster settings, for error hints.

use super::tree::{SettingEntry, SettingLocation, SettingValue};

/// Returns what to use instead of the Nacos property `name`, or `None` if it is not one.
pub(super) fn hint(name: &str) -> Option<String> {
    let exact = RENAMED.iter().find(|(nacos, _)| *nacos == name).map(|(_, hint)| (*hint).to_owned());
    exact.or_else(|| {
        let has_nacos_prefix = PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        has_nacos_prefix.then(|| "there is no such setting; remove it".to_owned())
    })
}

/// Returns whether Spring takes `name` for `property`. It disregards case and separators.
pub(super) fn is_spelling_of(name: &str, property: &str) -> bool {
    fn letters(text: &str) -> impl Iterator<Item = u8> {
        text.bytes().filter(u8::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase())
    }
    letters(name).eq(letters(property))
}

/// Returns the property with a counterpart that the variable `name` sets in Nacos, and what to use instead.
pub(super) fn property_of_variable(name: &str) -> Option<(&'static str, &'static str)> {
    RENAMED.iter().copied().find(|(property, _)| is_spelling_of(name, property))
}

/// Properties that have a counterpart.
/// Source: Nacos `application.properties` and the docker image's variables.
const RENAMED: &[(&str, &str)] = &[
    ("server.port", "write http.bind = \"IP:PORT\""),
    ("nacos.server.main.port", "write http.bind = \"IP:PORT\""),
    ("server.servlet.context-path", "write http.context-path"),
    ("server.servlet.contextPath", "write http.context-path"),
    ("nacos.server.contextPath", "write http.context-path"),
    ("server.address", "write http.bind = \"IP:PORT\""),
    ("nacos.inetutils.ip-address", "write node.address"),
    ("nacos.server.ip", "write node.address"),
    ("nacos.home", "write node.data-dir"),
    ("nacos.standalone", "write lookup.type = \"standalone\" for true, or a cluster's lookup for false"),
    ("nacos.core.member.lookup.type", "write lookup.type"),
    ("nacos.member.list", "write lookup.type = \"file\" and list the members in that file"),
    (
        "nacos.core.address-server.retry",
        "there is no retry count: a failing source is always retried; see [lookup]",
    ),
    (
        "address.server.domain",
        "write lookup.type = \"address-server\" and put its address in [lookup.settings]",
    ),
    (
        "address.server.port",
        "write lookup.type = \"address-server\" and put its address in [lookup.settings]",
    ),
    ("address.server.url", "write lookup.type = \"address-server\" and put its address in [lookup.settings]"),
    ("nacos.core.auth.enabled", "write access.clients = \"login\" for true, or \"open\" for false"),
    ("nacos.core.auth.plugin.nacos.token.expire.seconds", "write access.token-ttl = \"5h\""),
    ("nacos.core.auth.default.token.expire.seconds", "write access.token-ttl = \"5h\""),
    (
        "nacos.core.auth.plugin.nacos.token.secret.key",
        "the cluster generates its own token signing key; to accept Nacos's tokens during a migration, write \
         access.nacos-token-secret",
    ),
    (
        "nacos.core.auth.system.type",
        "local users always work; for LDAP or OIDC write [access.ldap] or [access.oidc]",
    ),
    ("nacos.core.auth.ldap.url", "write access.ldap.urls = [\"ldaps://HOST\"]"),
    ("nacos.core.auth.ldap.basedc", "write access.ldap.base"),
    ("nacos.core.auth.ldap.userDn", "write access.ldap.bind-dn"),
    ("nacos.core.auth.ldap.password", "write access.ldap.bind-password"),
    ("nacos.core.auth.ldap.timeout", "write access.ldap.timeout = \"2s\""),
    (
        "nacos.core.auth.ldap.filter.prefix",
        "write access.ldap.user-filter = \"(uid={name})\" and access.ldap.name-attribute",
    ),
    (
        "nacos.core.auth.ldap.case.sensitive",
        "the name is read from access.ldap.name-attribute, in lower case; remove it",
    ),
    ("nacos.core.auth.ldap.ignore.partial.result.exception", "referrals are always ignored; remove it"),
    ("nacos.core.auth.server.identity.key", "members authenticate with cluster.secret; remove it"),
    ("nacos.core.auth.server.identity.value", "members authenticate with cluster.secret; remove it"),
    ("nacos.remote.server.rpc.tls.enableTls", "write grpc.tls.enabled"),
    ("nacos.remote.server.rpc.tls.compatibility", "write grpc.tls.plaintext"),
    ("nacos.remote.server.rpc.tls.mutualAuthEnable", "write grpc.tls.mutual and grpc.tls.client-ca"),
    ("nacos.remote.server.rpc.tls.certChainFile", "write grpc.tls.certificate"),
    ("nacos.remote.server.rpc.tls.certPrivateKey", "write grpc.tls.key"),
    (
        "nacos.remote.server.rpc.tls.certPrivateKeyPassword",
        "the key must not be encrypted: remove its password and write grpc.tls.key",
    ),
    ("nacos.remote.server.rpc.tls.trustCollectionCertFile", "write grpc.tls.client-ca"),
    ("nacos.remote.server.rpc.tls.protocols", "write grpc.tls.min-version"),
    ("nacos.remote.server.grpc.sdk.max-inbound-message-size", "write grpc.max-message = \"10MiB\""),
    ("nacos.core.param.check.enabled", "write naming.param-check"),
    ("nacos.naming.service.metadata.length", "write naming.metadata-limit"),
    ("nacos.naming.push.pushTaskDelay", "write naming.push-delay = \"500ms\""),
    ("nacos.naming.expireInstance", "write naming.expire-instance"),
    ("nacos.naming.clean.empty-service.interval", "write naming.empty-service-interval = \"60s\""),
    ("nacos.naming.clean.empty-service.expired-time", "write naming.empty-service-expiry = \"60s\""),
    ("nacos.naming.clean.expired-metadata.expired-time", "write naming.metadata-expiry = \"60s\""),
    (
        "nacos.naming.clean.expired-metadata.interval",
        "this interval is not configurable; see naming.metadata-expiry",
    ),
    ("nacos.core.api.compatibility.client.enabled", "write compat.client"),
    ("nacos.core.api.compatibility.admin.enabled", "write compat.admin"),
    ("nacos.core.api.compatibility.console.enabled", "write compat.console"),
    (
        "nacos.core.protocol.raft.data.snapshot_interval_secs",
        "write raft.snapshot-after, which counts entries",
    ),
    ("spring.datasource.platform", "there is no external database: data is stored in node.data-dir"),
    ("spring.sql.init.platform", "there is no external database: data is stored in node.data-dir"),
    ("logging.level.root", "write log.level"),
    ("server.tomcat.accesslog.enabled", "write log.access"),
];

/// Prefixes of Nacos and Spring properties.
const PREFIXES: &[&str] = &["nacos.", "server.", "spring.", "management.", "db.", "logging."];

/// Calls `visit` with the dotted name and location of every value below `entry`.
pub(super) fn visit_leaves(path: &str, entry: &SettingEntry, visit: &mut dyn FnMut(&str, &SettingLocation)) {
    match &entry.node {
        SettingValue::Table(table) => {
            for (key, inner) in table {
                visit_leaves(&format!("{path}.{key}"), inner, visit);
            }
        }
        _ => visit(path, &entry.location),
    }
}
