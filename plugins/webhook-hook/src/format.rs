//! The kinds of receivers.

use muster_sdk::event_hook::{Duration, Problem, Settings};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Json,
    Slack,
    DingTalk,
    Feishu,
    WeCom,
}

impl Format {
    pub(crate) const NAMES: [&str; 5] = ["json", "slack", "dingtalk", "feishu", "wecom"];
    const ALL: [Self; 5] = [Self::Json, Self::Slack, Self::DingTalk, Self::Feishu, Self::WeCom];

    pub(crate) fn of(settings: &Settings) -> Result<Self, Problem> {
        let index = Self::NAMES.iter().position(|name| *name == settings.text("format"));
        index.map(|index| Self::ALL[index]).ok_or_else(|| Problem::new("format", "is not a known format"))
    }

    /// Returns the pause before a second message in one call. With the default `min-interval` of a hook, two
    /// messages in every call stay below the service's rate limit.
    pub(crate) const fn pause(self) -> Duration {
        Duration::from_secs(if matches!(self, Self::DingTalk | Self::WeCom) { 3 } else { 1 })
    }
}
