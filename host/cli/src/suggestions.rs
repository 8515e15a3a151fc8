//! Improves clap's suggestions for common first mistakes. clap suggests only names with a similar spelling.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};

/// The path of a command, a name that users try after it, and the name that they mean.
const SYNONYMS: [(&str, &str, &str); 3] =
    [("", "start", "serve"), ("", "run", "serve"), ("config", "publish", "set")];

/// Replaces the suggestion in `error`, which arose after the command with the names in `path`.
pub(crate) fn improve(mut error: Error, root: &Command, path: &str) -> Error {
    let typed = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let name = typed(ContextKind::InvalidSubcommand);
            if let Some((.., meant)) = SYNONYMS.iter().find(|entry| (entry.0, entry.1) == (path, &*name)) {
                error.insert(ContextKind::SuggestedSubcommand, ContextValue::String((*meant).into()));
            }
        }
        ErrorKind::UnknownArgument if path == "service check" => {
            let flag = typed(ContextKind::InvalidArg);
            let bind = root.find_subcommand("check").and_then(|check| check.find_subcommand("bind"));
            let mut flags = bind.into_iter().flat_map(Command::get_arguments).filter_map(clap::Arg::get_long);
            // These two have no meaning for one service's check, so a binding is not the remedy.
            if flags
                .any(|name| flag.strip_prefix("--") == Some(name) && !["force", "service"].contains(&name))
            {
                let tip =
                    format!("only a binding has {flag}: `muster check bind TYPE --service NAME {flag}`");
                error.remove(ContextKind::SuggestedArg);
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
        }
        _ => {}
    }
    error
}
