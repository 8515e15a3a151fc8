//! Lists of services, as the commands about sites print them.

use crate::print_line;
use muster_base::escape;
use muster_core::ServiceKey;

/// Maximum number of services that a list names.
const MAX_NAMED: usize = 20;

pub(super) fn label(service: &ServiceKey) -> String {
    format!("{}/{}/{}", service.namespace(), service.group(), service.name())
}

pub(super) fn print_some(heading: &str, lines: &[impl ToString]) {
    print_first(heading, lines, lines.len());
}

/// Prints the first `lines` of a list that has `total`.
pub(super) fn print_first(heading: &str, lines: &[impl ToString], total: usize) {
    print_line(heading);
    lines
        .iter()
        .take(MAX_NAMED)
        .for_each(|line| print_line(&format!("- {}", escape::line(&line.to_string()))));
    if total > MAX_NAMED {
        print_line(&format!("- and {} more", total - MAX_NAMED));
    }
}
