//! Renders a batch as one plain-text chat message.

use crate::format::Format;
use muster_sdk::event_hook::Event;
use std::collections::BTreeMap;

/// Maximum length of one event's line, before escaping.
const MAX_LINE_BYTES: usize = 400;
/// Room for the line that counts the omitted events.
const REMAINDER_BYTES: usize = 200;
/// Maximum number of kinds that this line names.
const MAX_COUNTED_KINDS: usize = 4;

/// WeCom accepts 2,048 bytes. Slack recommends 4,000 characters, which the other receivers accept too.
const fn max_bytes(format: Format) -> usize {
    if matches!(format, Format::WeCom) { 2_048 } else { 4_000 }
}

/// Keeps `text` on one line, and stops it from becoming a mention or a link with another label.
fn escape(format: Format, text: &str) -> String {
    let text = text.replace(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'), " ");
    match format {
        Format::Slack => text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
        // These have no escapes in plain text.
        _ => text.replace('<', "‹").replace('>', "›").replace("](", "] ("),
    }
}

fn line(format: Format, event: &Event) -> String {
    let summary = &event.summary[..event.summary.floor_char_boundary(MAX_LINE_BYTES)];
    format!("\n{}{}", escape(format, summary), if summary.len() < event.summary.len() { "…" } else { "" })
}

/// Returns the title and a line for each event. If not all fit, events about single instances are omitted
/// first, and a last line counts the omitted ones.
pub(crate) fn render(format: Format, title: &str, events: &[Event]) -> String {
    let title = escape(format, title);
    let mut room = max_bytes(format).saturating_sub(title.len() + REMAINDER_BYTES);
    let mut by_importance: Vec<_> = events.iter().enumerate().collect();
    by_importance.sort_by_key(|(_, event)| event.kind.starts_with("instance."));
    let (mut lines, mut omitted) = (BTreeMap::new(), BTreeMap::<&str, usize>::new());
    for (position, event) in by_importance {
        // Once an event is omitted, so are all later ones: a recovery is never shown without its failure.
        match omitted.is_empty().then(|| line(format, event)).filter(|line| line.len() <= room) {
            Some(line) => {
                room -= line.len();
                lines.insert(position, line);
            }
            None => *omitted.entry(&event.kind).or_default() += 1,
        }
    }
    let counts: Vec<_> =
        omitted.iter().take(MAX_COUNTED_KINDS).map(|(kind, count)| format!("{count} {kind}")).collect();
    let more = events.len() - lines.len();
    let remainder = (more > 0).then(|| format!("\n… and {more} more: {}", counts.join(", ")));
    [title].into_iter().chain(lines.into_values()).chain(remainder).collect()
}
