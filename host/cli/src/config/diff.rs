//! `muster config diff`.

use super::{ConfigKeyArgs, content, list, read_text};
use crate::exit;
use crate::output::{OutputArgs, print_raw};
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
    #[command(flatten)]
    output: OutputArgs,
}

/// Returns the content before change `number`, or an empty string if that change created it.
async fn content_before(
    config: &ConfigKeyArgs,
    number: u64,
    records: &[serde_json::Value],
) -> Result<String, String> {
    let id = number.to_string();
    let record = records.iter().find(|record| record["id"] == id.as_str());
    if record.ok_or_else(|| format!("the history has no record {number} of the formal release"))?["opType"]
        == "I"
    {
        return Ok(String::new());
    }
    content::record_content(config, number).await
}

pub(super) async fn run(
    ConfigDiffArgs { config, one: from, other: to, file, output }: ConfigDiffArgs,
) -> Result<u8, String> {
    let (old, new, names) = if let Some(file) = &file {
        (config.content().await?, read_text(Some(file))?, [config.name.clone(), file.display().to_string()])
    } else {
        let mut records = list::history_records(&config).await?;
        // Beta releases have their own history.
        records.retain(|record| record["publishType"] == "formal");
        let newest = || records.first()?["id"].as_str()?.parse().ok();
        let from = from.or_else(newest).ok_or_else(|| format!("{} has no history", config.name))?;
        let old = content_before(&config, from, &records).await?;
        match to {
            Some(to) => {
                (old, content_before(&config, to, &records).await?, [from, to].map(|n| format!("before {n}")))
            }
            None => (old, config.content().await?, [format!("before {from}"), "now".into()]),
        }
    };
    let diff = TextDiff::from_lines(&old, &new).unified_diff().header(&names[0], &names[1]).to_string();
    if !output.print(&json!({"from": names[0], "to": names[1], "equal": old == new, "diff": diff}))? {
        print_raw(&diff)?;
    }
    Ok(if old == new { exit::OK } else { exit::FAILED })
}
