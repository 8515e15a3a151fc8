//! `[[hook]]`: event hooks.

use super::reader::{SectionReader, nearest};
use super::scope::{self, Patterns, ScopeKeys};
use muster_base::secret::Secret;
use muster_core::config::WildcardPattern;
use muster_core::events::{EventFilter, EventKind};
use muster_core::verdicts::plugin;
use std::collections::BTreeSet;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
/// Longest delay between two attempts to deliver a batch.
pub const MAX_HOOK_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Maximum number of events in a batch, for which the bundled plugin's limits are sized.
const MAX_BATCH: usize = 1_000;

/// `[[hook]]`: passes the selected events to a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookSettings {
    /// Identifies the hook among the members, and in logs and metrics.
    pub name: String,
    /// Name of the plugin.
    pub plugin: String,
    /// Selects the events.
    pub filter: EventFilter,
    /// The time for which events are collected before a batch is delivered.
    pub batch_delay: Duration,
    /// Minimum time from the end of one attempt to the next.
    pub min_interval: Duration,
    /// Maximum number of events in a batch.
    pub max_batch: usize,
    /// Maximum number of waiting events.
    pub max_queued: usize,
    /// Timeout of one attempt.
    pub timeout: Duration,
    /// Delay before the first retry.
    pub retry_delay: Duration,
    /// URL of an HTTP proxy, or a reference to a secret that holds it.
    pub proxy: Option<Secret>,
    /// The plugin's settings.
    pub settings: plugin::Settings,
}

fn read_kinds(section: &mut SectionReader<'_>) -> Option<BTreeSet<EventKind>> {
    let Patterns(patterns) = section.optional("events")?;
    let names = EventKind::ALL.iter().map(|kind| kind.as_str()).collect::<Vec<_>>();
    let mut kinds = BTreeSet::new();
    for text in patterns {
        let pattern = WildcardPattern::wildcard(&text);
        let matching: Vec<_> =
            EventKind::ALL.iter().copied().filter(|kind| pattern.matches(kind.as_str())).collect();
        if matching.is_empty() {
            let hint = nearest(&text, &names).map_or_else(
                || format!("the events are {}", names.join(", ")),
                |name| format!("did you mean {name:?}?"),
            );
            section.problem("events", format!("{text:?} matches no event; {hint}"));
        }
        kinds.extend(matching);
    }
    Some(kinds)
}

fn read_filter(section: &mut SectionReader<'_>) -> EventFilter {
    let metadata_keys = scope::list(section, "metadata-keys");
    let implied = metadata_keys.is_set().then_some(EventKind::InstanceMetadata);
    let kinds = read_kinds(section).unwrap_or_else(|| EventKind::ALERTS.into_iter().chain(implied).collect());
    if implied.is_some_and(|kind| !kinds.contains(&kind)) {
        section.problem("metadata-keys", "has no effect unless `events` includes \"instance.metadata\"");
    }
    EventFilter { kinds, scope: scope::read(section, ScopeKeys::Lists), metadata_keys }
}

/// Returns the interval that keeps a chat format of `webhook` below the rate limit of its service.
/// A plugin has no state between calls, so it cannot pace itself.
fn default_min_interval(plugin: &str, settings: &plugin::Settings) -> Duration {
    match (plugin, settings.get("format").map(String::as_str)) {
        // They accept 20 messages a minute. The margin covers restarts and changes of the delivering member.
        ("webhook", Some("dingtalk" | "wecom")) => SECOND * 4,
        // Slack accepts one message a second, and Feishu 100 a minute.
        ("webhook", Some("slack" | "feishu")) => SECOND,
        _ => Duration::ZERO,
    }
}

/// Reads all hooks.
pub(super) fn read(root: &mut SectionReader<'_>) -> Vec<HookSettings> {
    let mut names = BTreeSet::new();
    root.list("hook", |section| {
        let plugin: String = section.required("plugin").unwrap_or_default();
        let name = section.get("name", plugin.clone());
        if !names.insert(name.clone()) {
            section.problem("name", format!("another hook is called {name:?}; give each hook its own name"));
        }
        let settings = section.flattened("settings");
        let min_interval = default_min_interval(&plugin, &settings);
        let min_interval = section.within("min-interval", min_interval, &(Duration::ZERO..=SECOND * 300));
        let max_batch = if min_interval.is_zero() { MAX_BATCH / 2 } else { MAX_BATCH };
        HookSettings {
            name,
            plugin,
            filter: read_filter(section),
            batch_delay: section.within("batch-delay", SECOND, &(Duration::ZERO..=SECOND * 300)),
            min_interval,
            max_batch: section.within("max-batch", max_batch, &(1..=MAX_BATCH)),
            max_queued: section.within("max-queued", 20_000, &(1..=1_000_000)),
            timeout: section.within("timeout", SECOND * 10, &(SECOND / 10..=SECOND * 60)),
            retry_delay: section.within("retry-delay", SECOND, &(SECOND / 100..=MAX_HOOK_RETRY_DELAY)),
            proxy: section.optional("proxy"),
            settings,
        }
    })
}

#[cfg(test)]
mod tests {
    use crate::Settings;
    use muster_core::events::EventKind;

    fn parse(text: &str) -> Result<Settings, String> {
        Settings::parse("f", &format!("[[hook]]\nplugin = \"webhook\"\n{text}"), [])
            .map_err(|error| error.to_string())
    }

    #[test]
    fn events_are_selected_by_pattern() {
        let kinds = |text| parse(text).unwrap().hooks.remove(0).filter.kinds;
        assert_eq!(kinds(""), EventKind::ALERTS.into());
        assert_eq!(kinds("events = [\"*.down\"]"), [EventKind::ServiceDown, EventKind::MemberDown].into());
        assert!(kinds("metadata-keys = [\"role\"]").contains(&EventKind::InstanceMetadata));
    }

    #[test]
    fn chat_formats_are_paced_by_default() {
        let interval = |text: &str| parse(text).unwrap().hooks[0].min_interval.as_secs();
        let of_format = |format| interval(&format!("settings = {{ format = \"{format}\" }}"));
        assert_eq!(["json", "slack", "feishu", "dingtalk", "wecom"].map(of_format), [0, 1, 1, 4, 4]);
        assert_eq!(interval("min-interval = \"8s\"\nsettings = { format = \"wecom\" }"), 8);
    }

    #[test]
    fn mistakes_are_errors_that_name_the_fix() {
        for (text, expected) in [
            ("events = [\"service.dwn\"]", "did you mean \"service.down\"?"),
            ("services = []", "one or more names"),
            ("events = [\"member.*\"]\nmetadata-keys = [\"role\"]", "has no effect"),
            ("[[hook]]\nplugin = \"webhook\"", "give each hook its own name"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
