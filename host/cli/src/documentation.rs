//! `muster completion` and `muster man`, both generated from the command definitions.

use super::{Failure, exit};
use std::io::{self, Write};
use std::path::Path;

pub(super) fn print_completion(
    shell: clap_complete::Shell,
    mut command: clap::Command,
) -> Result<u8, Failure> {
    // The generator panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "muster", &mut script);
    match io::stdout().write_all(&script) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Failure::new(exit::FAILED, error)),
        _ => Ok(exit::OK),
    }
}

pub(super) fn write_man_pages(directory: &Path, command: clap::Command) -> Result<u8, Failure> {
    let written =
        std::fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(command, directory));
    written.map_err(|error| Failure::new(exit::FAILED, format!("{}: {error}", directory.display())))?;
    Ok(exit::OK)
}
