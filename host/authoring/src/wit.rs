//! `muster plugin wit`: writes out the plugin interfaces.

use super::{Failure, embedded};
use muster_command::{exit, print_line};
use std::fs;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub struct WitArgs {
    /// Directory to write to; it is created, and files of the same names are overwritten
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(super) fn run(WitArgs { directory }: &WitArgs) -> Result<u8, Failure> {
    let write_all = || {
        fs::create_dir_all(directory)?;
        embedded::WIT.iter().try_for_each(|(name, text)| fs::write(directory.join(name), text))
    };
    write_all().map_err(Failure::file("write to", directory))?;
    let package = embedded::WIT.iter().find_map(|(_, text)| text.lines().next()?.strip_prefix("package "));
    let package = package.unwrap_or_default().trim_end_matches(';');
    print_line(&format!("Wrote {package} to {}. Its worlds are in worlds.wit.", directory.display()));
    Ok(exit::OK)
}
