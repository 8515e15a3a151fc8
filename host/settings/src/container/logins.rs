//! Finds the ways to turn on logins in Nacos that Muster does not translate, so that none leaves
//! the node open.
//!
//! They stop the start instead of being obeyed: Spring's order of precedence is not reproduced here, and a
//! refusal halts a rolling update before it locks out clients.

use super::{Machine, Translation, parse_flag};
use crate::nacos::is_spelling_of;
use crate::tree::{self, InvalidSetting, SettingLocation, SettingValue};
use muster_base::text::decode_lossy;
use serde_json::Value;
use std::io::ErrorKind;

const PROPERTY: &str = "nacos.core.auth.enabled";
/// Besides the property: the image's variable, a common misspelling of it, and the variable of r-nacos.
const SWITCHES: [&str; 4] =
    [PROPERTY, "NACOS_AUTH_ENABLE", "NACOS_AUTH_ENABLED", "RNACOS_ENABLE_OPEN_API_AUTH"];
/// The files that the Nacos image reads.
pub(super) const FILES: [&str; 3] = [
    "/home/nacos/conf/application.properties",
    "/home/nacos/conf/custom.properties",
    "/home/nacos/init.d/custom.properties",
];

/// `is_chosen` tells whether Muster's own settings name `access.clients`. `machine` is `None` outside the
/// image, where no variable is translated and Nacos's files belong to another program.
pub(super) fn check(image: &mut Translation<'_>, machine: Option<&Machine<'_>>, is_chosen: bool) {
    let mut sources = Vec::new();
    for (name, value) in
        image.variables.iter().filter(|(name, _)| machine.is_none() || name != "NACOS_AUTH_ENABLE")
    {
        if variable_turns_on(image, name, value) {
            sources
                .push((Some(SettingLocation::Variable(name.clone())), "turns on logins in Nacos".to_owned()));
        }
    }
    for (machine, file) in machine.into_iter().flat_map(|machine| FILES.map(|file| (machine, file))) {
        match (machine.read_file)(file) {
            Ok(bytes) if file_turns_on(image, &decode_lossy(&bytes)) => {
                sources.push((None, format!("{file} turns on logins in Nacos")));
            }
            Ok(_) => {}
            // Docker mounts a directory in place of a file that does not exist.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::IsADirectory
                ) =>
            {
                continue;
            }
            Err(error) => sources
                .push((None, format!("{file} is unreadable ({error}) and may turn on logins in Nacos"))),
        }
        image.ignore(
            file,
            "write settings as MUSTER_SECTION__KEY, or mount a file at /etc/muster/muster.toml",
        );
    }
    if tree::get(image.table, "access.clients").and_then(SettingValue::text) == Some("login") {
        return;
    }
    for (location, finding) in sources {
        let consequence = if is_chosen {
            "but the setting access.clients takes precedence"
        } else {
            "but they are off here. Set MUSTER_ACCESS__CLIENTS=login, or MUSTER_ACCESS__CLIENTS=open to \
             admit clients without a login"
        };
        let problem =
            InvalidSetting { location, key: String::new(), message: format!("{finding}, {consequence}") };
        if is_chosen {
            image.hints.push(problem.to_string());
        } else {
            image.problems.push(problem);
        }
    }
}

fn variable_turns_on(image: &Translation<'_>, name: &str, value: &str) -> bool {
    if is_spelling_of(name, "spring.application.json") {
        return serde_json::from_str(value).is_ok_and(|json| json_turns_on(image, "", &json));
    }
    // Several variables hold options for Java or for Nacos.
    let words = value.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
    let options =
        words.filter_map(|word| word.strip_prefix("-D").or_else(|| word.strip_prefix("--"))?.split_once('='));
    options.chain([(name, value)]).any(|(name, value)| turns_on(image, name, value))
}

fn json_turns_on(image: &Translation<'_>, path: &str, json: &Value) -> bool {
    match json {
        Value::Object(members) => {
            members.iter().any(|(name, member)| json_turns_on(image, &format!("{path}.{name}"), member))
        }
        _ => turns_on(image, path, &json.to_string()),
    }
}

fn file_turns_on(image: &Translation<'_>, text: &str) -> bool {
    let lines = text.lines().map(str::trim);
    let mut entries = lines
        .filter(|line| !line.starts_with(['#', '!']))
        .filter_map(|line| line.split_once(['=', ':', ' ', '\t']));
    entries.any(|(name, value)| turns_on(image, name, value.trim_start_matches(['=', ':', ' ', '\t'])))
}

/// Returns whether `name` is a login switch, and `value` is neither blank nor certainly false.
fn turns_on(image: &Translation<'_>, name: &str, value: &str) -> bool {
    if !SWITCHES.iter().any(|switch| is_spelling_of(name, switch)) {
        return false;
    }
    let mut value = value.trim().trim_matches(['"', '\'']);
    if let Some(placeholder) = value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) {
        let (variable, default) = placeholder.split_once(':').unwrap_or((placeholder, ""));
        value = image.get(variable).unwrap_or(default);
    }
    !value.is_empty() && parse_flag(value) != Some(false)
}
