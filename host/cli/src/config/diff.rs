//! `muster config diff`.

use super::{ConfigKeyArgs, content, list, read_text};
use crate::output::{OutputArgs, print_raw};
use crate::{Failure, exit};
use muster_api::configs::{ConfigRecordOperation, GetConfig, GetConfigState};
use serde_json::json;
use similar::TextDiff;
use std::path::PathBuf;

/// Arguments of `config diff`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigDiffArgs {
    #[command(flatten)]
    pub(super) config: ConfigKeyArgs,
    /// History record to compare from [default: the newest]
    #[arg(value_name = "ID", conflicts_with = "file")]
    one: Option<u64>,
    /// History record to compare to [default: the current content]
    #[arg(value_name = "ID", conflicts_with = "file")]
    other: Option<u64>,
    /// Compare the current content with this file; - is standard input
    #[arg(long, value_name = "FILE|-")]
    file: Option<PathBuf>,
    /// Print the differences of a secret
    #[arg(long)]
    reveal: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Printed in place of the differences of a secret.
pub(super) const HIDDEN: &str = "The contents differ. This is a secret: pass --reveal to see how.\n";

async fn is_secret(config: &ConfigKeyArgs) -> Result<bool, Failure> {
    let request = GetConfigState { config: config.params(), version: None, consistency: None };
    Ok(config.scope.server.call(&request).await?.data.secret)
}

/// Returns the content of the formal release, or an empty string if there is none.
async fn current_content(config: &ConfigKeyArgs) -> Result<String, Failure> {
    let found = config.scope.server.find(&GetConfig { config: config.params(), consistency: None }).await?;
    Ok(found.map(|found| found.data.content.into_owned()).unwrap_or_default())
}

/// Returns the content before change `number`, or an empty string if that change created it.
async fn content_before(
    config: &ConfigKeyArgs,
    number: u64,
    changes: &[(u64, ConfigRecordOperation)],
) -> Result<String, Failure> {
    match changes.iter().find(|(other, _)| *other == number) {
        None => Err(Failure::failed(format!("the history has no record {number} of the formal release"))),
        Some((_, ConfigRecordOperation::Insert)) => Ok(String::new()),
        Some(_) => Ok(content::fetch_record(config, number).await?.data.content.into()),
    }
}

pub(super) async fn run(
    ConfigDiffArgs { config, one: from, other: to, file, reveal, output }: ConfigDiffArgs,
) -> Result<u8, Failure> {
    let (old, new, names) = if let Some(file) = &file {
        (
            current_content(&config).await?,
            read_text(Some(file))?,
            [config.name.clone(), file.display().to_string()],
        )
    } else {
        let changes = list::formal_changes(&config).await?;
        let newest = changes.first().map(|(number, _)| *number);
        let from =
            from.or(newest).ok_or_else(|| Failure::failed(format!("{} has no history", config.name)))?;
        let old = content_before(&config, from, &changes).await?;
        match to {
            Some(to) => {
                (old, content_before(&config, to, &changes).await?, [from, to].map(|n| format!("before {n}")))
            }
            None => (old, current_content(&config).await?, [format!("before {from}"), "now".into()]),
        }
    };
    let diff = if old != new && !reveal && is_secret(&config).await? {
        HIDDEN.to_owned()
    } else {
        TextDiff::from_lines(&old, &new).unified_diff().header(&names[0], &names[1]).to_string()
    };
    if !output.print(&json!({"from": names[0], "to": names[1], "equal": old == new, "diff": diff}))? {
        print_raw(&diff)?;
    }
    Ok(if old == new { exit::OK } else { exit::FAILED })
}
