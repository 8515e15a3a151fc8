//! Formats the arguments of commands that a message asks the reader to run.

use muster_core::base::ids::DEFAULT_GROUP;
use std::borrow::Cow;

/// Quotes `text` for a POSIX shell, if necessary.
pub fn quote(text: &str) -> Cow<'_, str> {
    if !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "/._-:@".contains(c)) {
        return text.into();
    }
    format!("'{}'", text.replace('\'', r"'\''")).into()
}

/// Returns the arguments that select a service or a configuration. The namespace is always named, since
/// `MUSTER_NAMESPACE` may select another one.
pub fn select(namespace: &str, group: &str, name: &str) -> String {
    let group = if group == DEFAULT_GROUP { String::new() } else { format!(" -g {}", quote(group)) };
    let end_of_options = if name.starts_with('-') { " --" } else { "" };
    format!("-n {}{group}{end_of_options} {}", quote(namespace), quote(name))
}

/// Returns the command that ends the evacuation of `scope`.
pub fn end_evacuation(scope: &muster_core::sites::EvacuationScope) -> String {
    let mut words = vec!["muster site evacuate --undo".to_owned()];
    words.extend(scope.services.iter().map(|name| format!("--service={}", quote(name))));
    words.push(format!("-n {}", quote(&scope.namespace)));
    words.extend((scope.group != "*").then(|| format!("-g {}", quote(&scope.group))));
    words.join(" ")
}

/// Returns the command that ends the drain of a host.
pub fn end_host_drain(drain: &muster_core::model::host_drain::HostDrain) -> String {
    let is_pattern = drain.namespace.contains('*');
    let namespace = if is_pattern { String::new() } else { format!(" -n {}", quote(&drain.namespace)) };
    format!("muster instance drain --undo{namespace} {}", quote(&drain.host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_argument() {
        assert_eq!(select("public", DEFAULT_GROUP, "a.yaml"), "-n public a.yaml");
        assert_eq!(select("dev", "a b", "-$(it's)"), r"-n dev -g 'a b' -- '-$(it'\''s)'");
    }
}
