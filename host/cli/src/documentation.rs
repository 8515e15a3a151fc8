//! `muster completion` and `muster man`, both generated from the command definitions.

use super::{Failure, exit};
use std::fs;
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
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Failure::failed(error)),
        _ => Ok(exit::OK),
    }
}

pub(super) fn write_man_pages(directory: &Path, command: clap::Command) -> Result<u8, Failure> {
    let mut command = command.disable_help_subcommand(true);
    command.build();
    let written = fs::create_dir_all(directory).and_then(|()| write_pages(directory, &command));
    written.map_err(|error| Failure::failed(format!("{}: {error}", directory.display())))?;
    Ok(exit::OK)
}

fn write_pages(directory: &Path, command: &clap::Command) -> io::Result<()> {
    let man = clap_mangen::Man::new(command.clone());
    let mut page = Vec::new();
    man.render(&mut page)?;
    // The generated title omits an empty date, which shifts the later fields. Long words such as JSON
    // examples cannot be justified, so align to the left.
    let name = command.get_display_name().unwrap_or(command.get_name()).to_uppercase();
    let title =
        format!(".TH {name} 1 \"\" \"muster {}\" \"Muster Manual\"\n.ad l", env!("CARGO_PKG_VERSION"));
    let page = String::from_utf8_lossy(&page);
    let lines: Vec<&str> =
        page.lines().map(|line| if line.starts_with(".TH ") { &title } else { line }).collect();
    fs::write(directory.join(man.get_filename()), lines.join("\n") + "\n")?;
    command
        .get_subcommands()
        .filter(|child| !child.is_hide_set())
        .try_for_each(|child| write_pages(directory, child))
}
