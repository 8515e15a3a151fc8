//! The container image's defaults, and the environment variables of the Nacos image.
//!
//! Names like `MODE` are too common to read everywhere, so all of this is off unless [`SWITCH`] is set,
//! except the search for variables that turn on logins. A variable only fills a setting that the file and
//! `MUSTER_SECTION__KEY` leave unset.

mod logins;
mod members;
#[cfg(test)]
mod tests;
mod unused;

use super::tree::{self, InvalidSetting, SettingLocation, SettingTable};
use muster_base::secret::is_well_known;
use std::io;
use std::net::IpAddr;
use std::num::NonZeroU16;

/// The variable that the image sets to `true`.
const SWITCH: &str = "MUSTER_CONTAINER";
const DATA_DIR: &str = "/var/lib/muster";
/// Exists once a node has stored data in [`DATA_DIR`].
const DATA_FILE: &str = "/var/lib/muster/muster.redb";
const PLUGIN_DIR: &str = "/etc/muster/plugins";
/// Where deployments of Nacos mount their volume.
const NACOS_DATA_DIR: &str = "/home/nacos/data";
/// Base64 digits of the shortest token secret, 32 bytes.
const MIN_TOKEN_SECRET_DIGITS: usize = 43;
const DEFAULT_PORT: u16 = 8848;

/// The inputs of the translation besides variables.
pub(super) struct Machine<'a> {
    /// Returns the addresses of the network interfaces.
    addresses: &'a dyn Fn() -> Vec<IpAddr>,
    read_file: &'a dyn Fn(&str) -> io::Result<Vec<u8>>,
    exists: &'a dyn Fn(&str) -> bool,
}

impl Machine<'_> {
    /// The machine that the process runs on.
    pub(super) const LOCAL: Self = Self {
        addresses: &|| {
            if_addrs::get_if_addrs().unwrap_or_default().iter().map(if_addrs::Interface::ip).collect()
        },
        read_file: &|path| std::fs::read(path),
        exists: &|path| std::path::Path::new(path).exists(),
    };
}

/// Returns whether the process runs in the container image.
pub(super) fn is_enabled(variables: &[(String, String)]) -> bool {
    value_of(variables, SWITCH).and_then(parse_flag) == Some(true)
}

/// Fills unset keys of `table`. Returns the errors, and a hint for each variable that has no effect.
pub(super) fn apply(
    table: &mut SettingTable,
    variables: &[(String, String)],
    machine: &Machine<'_>,
) -> (Vec<InvalidSetting>, Vec<String>) {
    let mut image = Translation { table, variables, problems: Vec::new(), hints: Vec::new() };
    let is_access_chosen = tree::get(image.table, "access.clients").is_some();
    if image.flag(SWITCH) == Some(true) {
        image.data_dir(machine);
        // A mount at /etc/muster hides the image's directory, and a missing one would stop the start.
        if (machine.exists)(PLUGIN_DIR) {
            image.set_default(SWITCH, "plugins.directory", PLUGIN_DIR);
        }
        let port = image.http((machine.addresses)().iter().any(IpAddr::is_ipv6));
        image.access();
        logins::check(&mut image, Some(machine), is_access_chosen);
        members::apply(&mut image, port, machine.addresses);
        unused::report(&mut image);
    } else {
        logins::check(&mut image, None, is_access_chosen);
    }
    (image.problems, image.hints)
}

/// Returns a variable, unless it is blank or a link that Kubernetes injected for a Service of that name
/// (`NACOS_SERVER_PORT=tcp://10.96.0.7:8848`).
fn value_of<'v>(variables: &'v [(String, String)], name: &str) -> Option<&'v str> {
    let value = variables.iter().find(|(found, _)| found == name)?.1.trim();
    let is_link = name.ends_with("_PORT") && value.contains("://");
    (!value.is_empty() && !is_link).then_some(value)
}

/// Parses a boolean as Spring does.
fn parse_flag(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// Returns whether `text` has the form of a token secret of Nacos, and is not a sample.
fn is_token_secret(text: &str) -> bool {
    let digits: String = text.trim_end_matches('=').split_ascii_whitespace().collect();
    !is_well_known(text)
        && digits.len() >= MIN_TOKEN_SECRET_DIGITS
        && digits.bytes().all(|digit| digit.is_ascii_alphanumeric() || b"+/".contains(&digit))
}

struct Translation<'a> {
    table: &'a mut SettingTable,
    variables: &'a [(String, String)],
    problems: Vec<InvalidSetting>,
    hints: Vec<String>,
}

impl<'a> Translation<'a> {
    fn get(&self, name: &str) -> Option<&'a str> {
        value_of(self.variables, name)
    }

    /// Returns the parsed variable. Records an error if it is set and not `expected`.
    fn parse<T>(&mut self, name: &str, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let text = self.get(name)?;
        let parsed = parse(text);
        if parsed.is_none() {
            self.refuse(name, &format!("must be {expected}, is {text:?}"));
        }
        parsed
    }

    fn flag(&mut self, name: &str) -> Option<bool> {
        self.parse(name, "true or false", parse_flag)
    }

    /// Returns whether `name` is the word `yes` rather than `no`.
    fn choice(&mut self, name: &str, yes: &str, no: &str) -> Option<bool> {
        self.parse(name, &format!("{yes} or {no}"), |text| {
            [no, yes].iter().position(|word| text.eq_ignore_ascii_case(word)).map(|index| index == 1)
        })
    }

    fn refuse(&mut self, name: &str, message: &str) {
        let location = Some(SettingLocation::Variable(name.to_owned()));
        self.problems.push(InvalidSetting { location, key: String::new(), message: message.to_owned() });
    }

    fn ignore(&mut self, name: &str, reason: &str) {
        self.hints.push(format!("ignoring {name}: {reason}"));
    }

    fn set_default(&mut self, name: &str, key: &str, value: &str) {
        tree::set_default(self.table, key, value, name);
    }

    /// Sets `key`, or reports that Muster's own setting takes precedence.
    fn set(&mut self, name: &str, key: &str, value: &str) {
        match tree::get(self.table, key).map(|own| own.text() == Some(value)) {
            None => self.set_default(name, key, value),
            Some(true) => {}
            Some(false) => self.ignore(name, &format!("the setting {key} takes precedence")),
        }
    }

    /// Sets the default data directory.
    /// Refuses to begin there while the volume is mounted where Nacos had it.
    fn data_dir(&mut self, machine: &Machine<'_>) {
        if tree::get(self.table, "node.data-dir").is_none() && (machine.exists)(NACOS_DATA_DIR) {
            if (machine.exists)(DATA_FILE) {
                self.ignore(NACOS_DATA_DIR, &format!("the data is in {DATA_DIR}, which needs a volume"));
            } else {
                let message = format!(
                    "{NACOS_DATA_DIR} exists, but the data would be stored in {DATA_DIR} and could be lost \
                     with the container. Mount a volume at {DATA_DIR} instead, or choose a directory with \
                     MUSTER_NODE__DATA_DIR"
                );
                self.problems.push(InvalidSetting { location: None, key: String::new(), message });
            }
        }
        self.set_default(SWITCH, "node.data-dir", DATA_DIR);
    }

    /// Returns the HTTP port.
    fn http(&mut self, has_ipv6: bool) -> u16 {
        // `[::]` accepts IPv4 too.
        let any = if has_ipv6 { "[::]" } else { "0.0.0.0" };
        let names = ["NACOS_APPLICATION_PORT", "NACOS_SERVER_PORT"];
        let name = names.into_iter().find(|name| self.get(name).is_some()).unwrap_or(names[0]);
        if let Some(port) = self.parse(name, "a port", |text| text.parse::<NonZeroU16>().ok()) {
            self.set(name, "http.bind", &format!("{any}:{port}"));
        }
        self.set_default(SWITCH, "http.bind", &format!("{any}:{DEFAULT_PORT}"));
        if let Some(path) = self.get("SERVER_SERVLET_CONTEXTPATH") {
            self.set("SERVER_SERVLET_CONTEXTPATH", "http.context-path", path.trim_end_matches('/'));
        }
        if let Some(is_enabled) = self.flag("NACOS_CONSOLE_UI_ENABLED") {
            self.set("NACOS_CONSOLE_UI_ENABLED", "http.console", &is_enabled.to_string());
        }
        let bind = tree::get(self.table, "http.bind").and_then(|bind| bind.text());
        bind.and_then(|bind| bind.rsplit_once(':')?.1.parse().ok()).unwrap_or(DEFAULT_PORT)
    }

    /// Refuses a kind of login that is not set up, since its users would be locked out.
    fn system_type(&mut self) {
        let name = "NACOS_AUTH_SYSTEM_TYPE";
        let kind = self.get(name).unwrap_or("nacos").to_ascii_lowercase();
        let message = match kind.as_str() {
            "nacos" => return,
            "ldap" | "oidc" if tree::get(self.table, &format!("access.{kind}")).is_some() => return,
            "ldap" => {
                "needs [access.ldap]: set MUSTER_ACCESS__LDAP__URLS, __BASE, __BIND_DN and __BIND_PASSWORD"
            }
            "oidc" => {
                "needs [access.oidc]: set MUSTER_ACCESS__OIDC__ISSUER, __CLIENT_ID, __CLIENT_SECRET and \
                 __CONSOLE_URL"
            }
            _ => "must be nacos, ldap or oidc. Remove it, and create users with `muster access user add`",
        };
        self.refuse(name, message);
    }

    fn access(&mut self) {
        for (name, key) in
            [("NACOS_AUTH_ENABLE", "access.clients"), ("NACOS_AUTH_ADMIN_ENABLE", "access.administration")]
        {
            if let Some(is_enabled) = self.flag(name) {
                self.set(name, key, if is_enabled { "login" } else { "open" });
            }
        }
        let name = "NACOS_AUTH_TOKEN_EXPIRE_SECONDS";
        if let Some(seconds) = self.parse(name, "a number of seconds", |text| text.parse::<u32>().ok()) {
            self.set(name, "access.token-ttl", &format!("{seconds}s"));
        }
        let name = "NACOS_AUTH_TOKEN";
        let has_logins =
            tree::get(self.table, "access.clients").and_then(|mode| mode.text()) == Some("login");
        match self.get(name) {
            Some(_) if !has_logins => self.ignore(name, "clients need no login; remove it"),
            Some(secret) if is_token_secret(secret) => self.set(name, "access.nacos-token-secret", secret),
            Some(_) => self.ignore(
                name,
                "it is a published sample, or not 32 bytes in Base64, so the tokens that Nacos issued are \
                 not accepted. Remove it: Muster generates its own signing key",
            ),
            None => {}
        }
        self.system_type();
        if self.flag("NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE") == Some(true) {
            self.refuse(
                "NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE",
                "would let anyone skip the login by sending a User-Agent. Remove it, and give the caller a \
                 key (`muster access key add`)",
            );
        }
        if self.get("NACOS_SECURITY_IGNORE_URLS").is_some() {
            self.refuse(
                "NACOS_SECURITY_IGNORE_URLS",
                "would exempt paths from the login. Remove it: the health routes and the console's files \
                 need none, and other callers can use a key (`muster access key add`)",
            );
        }
    }
}
