//! Renders a batch as one plain-text chat message.

use crate::format::Format;
use muster_sdk::event_hook::Event;
use std::collections::BTreeMap;

/// Maximum length of one event's line, before escaping.
const MAX_LINE_BYTES: usize = 400;
/// Room for the line that counts the omitted events.
const REMAINDER_BYTES: usize = 260;
/// Maximum number of kinds that this line names.
const MAX_COUNTED_KINDS: usize = 7;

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

/// Orders kinds by importance: outages and rollouts first, and single instances last.
fn rank(kind: &str) -> u8 {
    match kind.split_once('.') {
        Some(("instance", _)) => 2,
        Some(("service" | "member" | "rollout", what)) if what != "changed" => 0,
        _ => 1,
    }
}

/// Counts the most important kinds among `events`.
fn count_kinds<'a>(events: impl Iterator<Item = &'a Event>) -> String {
    let mut counts = BTreeMap::<(u8, &str), usize>::new();
    events.for_each(|event| *counts.entry((rank(&event.kind), &event.kind)).or_default() += 1);
    let listed = counts.iter().take(MAX_COUNTED_KINDS).map(|((_, kind), count)| format!("{count} {kind}"));
    listed.chain((counts.len() > MAX_COUNTED_KINDS).then(|| "…".to_owned())).collect::<Vec<_>>().join(", ")
}

/// Returns a message without any text from the events, in place of one that was refused with `refusal`.
pub(crate) fn render_counts(format: Format, title: &str, events: &[Event], refusal: &str) -> String {
    let title = escape(format, title);
    let counts = count_kinds(events.iter());
    format!("{title}\n{counts}\nThe chat service refused the details ({refusal}). See the console.")
}

/// Returns the title and a line for each event. If not all fit, the least important events are omitted, and a
/// last line counts them.
pub(crate) fn render(format: Format, title: &str, events: &[Event]) -> String {
    let title = escape(format, title);
    let mut room = max_bytes(format).saturating_sub(title.len() + REMAINDER_BYTES);
    let mut by_importance: Vec<_> = events.iter().enumerate().collect();
    by_importance.sort_by_key(|(_, event)| rank(&event.kind));
    let mut lines = BTreeMap::new();
    for (position, event) in &by_importance {
        let line = line(format, event);
        // Once an event is omitted, so are all later ones: a recovery is never shown without its failure.
        let Some(rest) = room.checked_sub(line.len()) else { break };
        room = rest;
        lines.insert(*position, line);
    }
    let omitted = &by_importance[lines.len()..];
    let counts = count_kinds(omitted.iter().map(|(_, event)| *event));
    let remainder = (!omitted.is_empty()).then(|| format!("\n… and {} more: {counts}", omitted.len()));
    [title].into_iter().chain(lines.into_values()).chain(remainder).collect()
}
