//! The file of `muster apply`: services with their checks and persistent instances, and check bindings.

use super::health::{read_check, read_facts};
use super::reader::{ReadDiagnostics, SectionReader};
use super::tree::{self, SettingTable, SettingValue};
use super::{SettingsError, SettingsProblems};
use muster_core::base::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, PUBLIC, ServiceKey};
use muster_core::checks::check_binding::{ANY, BindingScope, BoundCheck, MAX_CHECK_BINDINGS};
use muster_core::checks::check_timing::{self, FALL, INTERVAL, RISE, TIMEOUT};
use muster_core::model::instance::{KEY_WARNING, Metadata};
use muster_core::model::name_rules::NameRules;
use muster_core::model::service::{
    CheckerTooLarge, ClusterSettings, KEY_HIDE_FAILING, KEY_KEEP, MAX_CHECKER_BYTES,
};
use muster_core::model::validate::{self, InvalidParam, MAX_WEIGHT};
use muster_core::verdicts::facts::{self, KEY_FACTS, KEY_METRICS, KEY_SINGLE_PRIMARY};
use muster_core::verdicts::readiness::KEY_READINESS;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::net::Ipv6Addr;
use std::path::Path;
use std::time::Duration;

/// The contents of a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Declarations {
    /// The tables `[[service]]`.
    pub services: Vec<DeclaredService>,
    /// The tables `[[binding]]`.
    pub bindings: BTreeMap<BindingScope, DeclaredBinding>,
}

/// A declared binding. `None` leaves the current value.
#[derive(Clone, Debug, PartialEq)]
pub struct DeclaredBinding {
    /// Its check, without these options.
    pub check: BoundCheck,
    /// Whether it has `--readiness`.
    pub readiness: Option<bool>,
    /// Whether lists omit failing instances.
    pub hide_failing: Option<bool>,
}

/// A declared service. `None` leaves the current value.
#[derive(Clone, Debug, PartialEq)]
pub struct DeclaredService {
    /// Namespace, group and name.
    pub key: ServiceKey,
    /// Whether applications register its instances.
    pub ephemeral: bool,
    /// Protection threshold.
    pub protect_threshold: Option<f64>,
    /// Metadata, including the keys that select facts.
    pub metadata: BTreeMap<String, String>,
    /// Checks by service cluster.
    pub checks: BTreeMap<String, ClusterSettings>,
    /// Persistent instances.
    pub instances: Vec<DeclaredInstance>,
}

/// A declared persistent instance. `None` leaves the current value.
#[derive(Clone, Debug, PartialEq)]
pub struct DeclaredInstance {
    /// IP address or host name.
    pub host: String,
    /// Port number.
    pub port: u16,
    /// Service cluster.
    pub cluster: String,
    /// Load-balancing weight.
    pub weight: Option<f64>,
    /// Whether consumers see it.
    pub enabled: Option<bool>,
    /// Metadata.
    pub metadata: BTreeMap<String, String>,
}

/// Reads the declarations in the file at `path`.
///
/// # Errors
/// The file is unreadable or invalid.
pub fn load(path: &Path) -> Result<Declarations, SettingsError> {
    Ok(parse(&path.display().to_string(), &super::read_text(path)?)?)
}

/// Parses declarations. `file` is named in errors, and script files are relative to it.
///
/// # Errors
/// Returns all errors found.
pub fn parse(file: &str, text: &str) -> Result<Declarations, SettingsProblems> {
    let invalid = |problems| SettingsProblems { file: file.to_owned(), problems };
    let table = tree::parse(text).map_err(|problem| invalid(vec![problem]))?;
    let diagnostics = ReadDiagnostics::default();
    let mut root = SectionReader::root(table, &diagnostics);
    let namespace = name(&mut root, "namespace", validate::namespace).unwrap_or_else(|| PUBLIC.into());
    let group = name(&mut root, "group", |text| NameRules::Relaxed.check(validate::group, text));
    let mut seen = BTreeSet::new();
    let services = root.list("service", |section| {
        let service =
            service(section, &namespace, group.as_deref().unwrap_or(DEFAULT_GROUP), Path::new(file))?;
        if !seen.insert(service.key.clone()) {
            section.problem("name", format!("{} is declared twice", service.key.name()));
        }
        Some(service)
    });
    let mut bindings = BTreeMap::new();
    root.list("binding", |section| {
        let scope = binding_scope(section, &namespace, group.as_deref().unwrap_or(ANY));
        if bindings.insert(scope.clone(), binding(section, Path::new(file))).is_some() {
            section.problem("service", format!("{scope} already has a binding"));
        }
    });
    if bindings.len() > MAX_CHECK_BINDINGS {
        let problem = format!(
            "the file declares {} bindings, but the limit is {MAX_CHECK_BINDINGS}; cover several services \
             with one, by * or match",
            bindings.len()
        );
        root.problem("binding", problem);
    }
    if services.is_empty() && bindings.is_empty() {
        root.problem("service", "the file declares no service; add a [[service]] or [[binding]] table");
    }
    root.finish();
    let mut problems = diagnostics.problems.into_inner();
    problems.sort_by(|a, b| a.location.cmp(&b.location));
    let services = services.into_iter().flatten().collect();
    if problems.is_empty() { Ok(Declarations { services, bindings }) } else { Err(invalid(problems)) }
}

/// Reads the script of a check, in UTF-8, or in UTF-16 with a byte-order mark.
///
/// # Errors
/// The file is unreadable, or larger than a check may be.
pub fn read_script(path: &Path) -> io::Result<String> {
    // UTF-16 takes up to twice the space.
    const MAX_FILE_BYTES: usize = 2 * MAX_CHECKER_BYTES;
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE_BYTES {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, CheckerTooLarge));
    }
    muster_base::text::decode(&bytes)
}

/// Parses `HOST:PORT` or `[IPV6]:PORT`.
pub fn parse_address(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    let is_host_byte = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(host) => Some(host).filter(|host| host.parse::<Ipv6Addr>().is_ok()),
        None => Some(host).filter(|host| !host.is_empty() && host.bytes().all(is_host_byte)),
    };
    host.filter(|host| validate::ip(host).is_ok()).map(|host| (host.to_owned(), port))
}

fn service(
    section: &mut SectionReader<'_>,
    namespace: &str,
    group: &str,
    file: &Path,
) -> Option<DeclaredService> {
    if section.location_of("name").is_none() {
        section.problem("name", "is required");
    }
    let service = name(section, "name", |text| NameRules::Relaxed.check(validate::service, text));
    let namespace = name(section, "namespace", validate::namespace).unwrap_or_else(|| namespace.into());
    let group = name(section, "group", |text| NameRules::Relaxed.check(validate::group, text))
        .unwrap_or_else(|| group.into());
    let ephemeral = section.get("ephemeral", false);
    let protect_threshold = section.optional_within("protect-threshold", &(0.0..=1.0));
    let mut metadata = pairs(section, "metadata");
    for (setting, key) in [("facts", KEY_FACTS), ("metrics", KEY_METRICS)] {
        let Some(names) = read_facts(section, setting) else { continue };
        if metadata.insert(key.into(), Vec::from_iter(names).join(",")).is_some() {
            section.problem(setting, format!("is also set as the metadata {key}"));
        }
    }
    if let Some(is_declared) = section.optional::<bool>("single-primary")
        && metadata.insert(KEY_SINGLE_PRIMARY.into(), is_declared.to_string()).is_some()
    {
        section.problem("single-primary", format!("is also set as the metadata {KEY_SINGLE_PRIMARY}"));
    }
    let mut checks = BTreeMap::new();
    section.list("check", |section| {
        let cluster = cluster(section);
        let check = service_check(section, file);
        if checks.insert(cluster.clone(), check).is_some() {
            section.problem("cluster", format!("cluster {cluster} already has a check"));
        }
    });
    if !checks.is_empty() {
        // An empty service would be removed with its checks.
        metadata.entry(KEY_KEEP.into()).or_insert_with(|| "true".into());
    }
    let mut addresses = BTreeSet::new();
    let instances = section.list("instance", |section| {
        let instance = instance(section)?;
        if ephemeral {
            section.problem("address", "an ephemeral service cannot have persistent instances");
        } else if !addresses.insert((instance.host.clone(), instance.port)) {
            section.problem("address", format!("{}:{} is declared twice", instance.host, instance.port));
        }
        Some(instance)
    });
    let instances = instances.into_iter().flatten().collect();
    let key = ServiceKey::new(&namespace, &group, &service?);
    Some(DeclaredService { key, ephemeral, protect_threshold, metadata, checks, instances })
}

fn service_check(section: &mut SectionReader<'_>, file: &Path) -> ClusterSettings {
    let check = check(section, file).with_batches(section.optional("batches"));
    // An explicit `false` is kept, since it has to override the stored value.
    let [readiness, hide_failing] = options(section, &check);
    check.with_flag(KEY_READINESS, readiness).with_flag(KEY_HIDE_FAILING, hide_failing)
}

/// Reads `readiness` and `hide-failing`.
fn options(section: &mut SectionReader<'_>, check: &ClusterSettings) -> [Option<bool>; 2] {
    ["readiness", "hide-failing"].map(|key| {
        let value = section.optional(key);
        reject_without_check(section, check, key, value == Some(true));
        value
    })
}

/// Reports an option that is set although `check` probes nothing.
fn reject_without_check(
    section: &mut SectionReader<'_>,
    check: &ClusterSettings,
    key: &'static str,
    is_set: bool,
) {
    if is_set && check.checker.is_none() {
        section.problem(key, "needs a check, but the type is NONE");
    }
}

fn binding_scope(section: &mut SectionReader<'_>, namespace: &str, group: &str) -> BindingScope {
    let instances = section.optional::<String>("instances");
    let instances = instances
        .and_then(|name| name.parse().map_err(|error: &str| section.problem("instances", error)).ok());
    let scope = BindingScope {
        namespace: section.get("namespace", namespace.to_owned()),
        group: section.get("group", group.to_owned()),
        service: section.get("service", ANY.to_owned()),
        cluster: section.get("cluster", ANY.to_owned()),
        metadata: pairs(section, "match"),
        instances: instances.unwrap_or_default(),
    };
    if let Err(error) = scope.validate() {
        section.problem("scope", error.to_string());
    }
    scope
}

fn binding(section: &mut SectionReader<'_>, file: &Path) -> DeclaredBinding {
    let [interval, timeout] = [("interval", INTERVAL), ("timeout", TIMEOUT)].map(|(key, (_, range))| {
        let [min, max] = [*range.start(), *range.end()].map(|millis| Duration::from_millis(millis.into()));
        u32::try_from(section.optional_within(key, &(min..=max))?.as_millis()).ok()
    });
    let [rise, fall] =
        [("rise", RISE), ("fall", FALL)].map(|(key, (_, range))| section.optional_within(key, &range));
    let metadata = check_timing::to_metadata([interval, timeout, rise, fall]);
    let settings = ClusterSettings { metadata, ..check(section, file) };
    let [readiness, hide_failing] = options(section, &settings);
    let threshold: Option<f64> = section.optional_within("protect-threshold", &(0.0..=1.0));
    reject_without_check(section, &settings, "protect-threshold", threshold.is_some());
    let check = BoundCheck {
        settings,
        port_key: section.optional("port-key"),
        allow_empty: section.get("allow-empty", false),
        readiness: false,
        protect_threshold: threshold.map(|share| share as f32),
    };
    DeclaredBinding { check, readiness, hide_failing }
}

/// Reads a check, whose setting `script` may come from a file.
fn check(section: &mut SectionReader<'_>, file: &Path) -> ClusterSettings {
    let mut check = read_check(section);
    let script_file = section.optional::<String>("script-file");
    if let Some(name) = &script_file {
        let path = file.parent().unwrap_or(file).join(name);
        match read_script(&path).map(|script| check.checker.settings.insert("script".into(), script)) {
            Ok(None) => {}
            Ok(Some(_)) => section.problem("script-file", "is also set as settings.script"),
            Err(error) => section.problem("script-file", format!("cannot read {}: {error}", path.display())),
        }
    }
    if check.checker.to_json().len() > MAX_CHECKER_BYTES {
        let key = if script_file.is_some() { "script-file" } else { "settings" };
        section.problem(key, CheckerTooLarge.to_string());
    }
    check
}

fn instance(section: &mut SectionReader<'_>) -> Option<DeclaredInstance> {
    let address: Option<String> = section.required("address");
    let cluster = cluster(section);
    let metadata = pairs(section, "metadata");
    let weight = section.optional_within("weight", &(0.0..=MAX_WEIGHT));
    let enabled = section.optional("enabled");
    if let Some(key) = metadata.keys().find(|key| facts::is_reserved(key) || *key == KEY_WARNING) {
        section.problem("metadata", format!("{key} is set by health checks; see the service's facts"));
    }
    if let Err(error) = validate::instance(&cluster, &metadata.iter().collect::<Metadata>()) {
        section.problem("address", error.to_string());
    }
    let address = address?;
    let Some((host, port)) = parse_address(&address) else {
        section.problem("address", format!("must be HOST:PORT or [IPV6]:PORT, is {address:?}"));
        return None;
    };
    Some(DeclaredInstance { host, port, cluster, weight, enabled, metadata })
}

fn cluster(section: &mut SectionReader<'_>) -> String {
    let validate = |name: &str| match validate::clusters(name) {
        Ok(()) if name.contains(',') => Err(InvalidParam::Characters { label: "cluster" }),
        result => result,
    };
    name(section, "cluster", validate).unwrap_or_else(|| DEFAULT_CLUSTER.into())
}

type Validator = fn(&str) -> Result<(), InvalidParam>;

/// Reads an optional name.
fn name(section: &mut SectionReader<'_>, key: &'static str, validate: Validator) -> Option<String> {
    let location = section.location_of(key);
    let text = section.optional::<String>(key)?;
    let problem = match validate(&text) {
        Ok(()) if !text.is_empty() => return Some(text),
        Ok(()) => "must not be empty".into(),
        Err(InvalidParam::TooLong { max, .. }) => format!("is longer than {max} characters"),
        Err(_) => format!("{text:?} has characters that are not allowed"),
    };
    section.problem_at(&location?, key, problem);
    None
}

fn pairs(section: &mut SectionReader<'_>, name: &'static str) -> BTreeMap<String, String> {
    let table = section.free_form(name);
    let mut all = BTreeMap::new();
    flatten(section, name, "", table, &mut all);
    all
}

/// Joins nested keys with dots, since TOML reads `muster.warnings = true` as a table.
fn flatten(
    section: &SectionReader<'_>,
    name: &str,
    prefix: &str,
    table: SettingTable,
    all: &mut BTreeMap<String, String>,
) {
    for (key, entry) in table {
        let key = format!("{prefix}{key}");
        let problem = |message: &str| section.problem_at(&entry.location, &format!("{name}.{key}"), message);
        match entry.node {
            SettingValue::Table(inner) => flatten(section, name, &format!("{key}."), inner, all),
            // 1.10 would become "1.1".
            SettingValue::Float(_) | SettingValue::List(_) => problem("must be a string; put it in quotes"),
            value => {
                if all.insert(key.clone(), value.flattened()).is_some() {
                    problem("is set twice");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"group = "DB"
[[service]]
name = "orders"
facts = ["role"]
metadata = { muster.warnings = true, team = "shop" }
[[service.check]]
type = "HTTP"
port = 9000
settings = { path = "/up", tls = true }
[[service.instance]]
address = "[::1]:80"
weight = 2
"#;

    #[test]
    fn single_primary_is_stored_as_metadata() {
        let services = parse("f", "[[service]]\nname = 'db'\nsingle-primary = true").unwrap().services;
        assert_eq!(services[0].metadata["muster.single-primary"], "true");
    }

    #[test]
    fn declarations_are_read() {
        let [service] = &parse("f", FILE).unwrap().services[..] else { panic!() };
        assert_eq!(service.key, ServiceKey::new("public", "DB", "orders"));
        assert_eq!(
            Vec::from_iter(service.metadata.keys()),
            ["muster.facts", "muster.keep", "muster.warnings", "team"]
        );
        let check = &service.checks["DEFAULT"];
        assert_eq!((check.check_port, check.use_instance_port), (9000, false));
        assert_eq!(check.checker.settings["tls"], "true");
        let instance = &service.instances[0];
        assert_eq!((&*instance.host, instance.weight, instance.enabled), ("::1", Some(2.0), None));
    }

    #[test]
    fn errors_name_their_line() {
        for (from, to, expected) in [
            ("weight", "wieght", "f:12: service.instance.wieght: unknown key; did you mean"),
            ("[::1]:80", "::1:80", "f:11: service.instance.address: must be HOST:PORT"),
            ("[::1]:80", "http://a:80", "f:11: service.instance.address: must be HOST:PORT"),
            ("port = 9000", "script-file = 'no.rhai'", "f:8: service.check.script-file: cannot read no.rhai"),
            ("\"shop\"", "1.10", "f:5: service.metadata.team: must be a string"),
            ("\"role\"", "\"a b\"", "f:4: service.facts: \"a b\" is not the name of a fact"),
            ("\"orders\"", "\"a b\"", "f:3: service.name: \"a b\" has characters"),
            ("facts =", "ephemeral = true\nfacts =", "f:12: service.instance.address: an ephemeral service"),
            (
                "weight = 2",
                "[[service.instance]]\naddress = '[::1]:80'",
                "f:13: service.instance.address: ::1:80 is",
            ),
            ("weight = 2", "[[service]]\nname = 'orders'", "f:13: service.name: orders is declared twice"),
            (FILE, "", "f: service: the file declares no service"),
        ] {
            let error = parse("f", &FILE.replace(from, to)).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
