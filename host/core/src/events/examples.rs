//! An example of each kind of event, for trying hooks.

use super::event::{Event, InstanceEvent, PluginEvent, ProposalLocation, ReleaseNote, Subject};
use super::kind::EventKind;
use super::reasons::Reason;
use super::track::Counts;
use crate::base::ids::{DEFAULT_GROUP, PUBLIC, ServiceKey};
use crate::base::time::Millis;
use crate::config::{ConfigKey, Md5};
use crate::model::instance::{Cause, Instance};
use crate::verdicts::plugin::PluginKind;
use std::sync::Arc;

const NAME: &str = "example";
const MEMBER: &str = "127.0.0.1:8848";
/// Needs escaping in most formats.
const MESSAGE: &str = "a \"made-up\" reason (\u{793a}\u{4f8b})";

impl Event {
    /// Returns an event with the subject that real ones of its kind have.
    pub fn example(at: Millis, kind: EventKind) -> Self {
        let subject = match kind.as_str().split('.').next().unwrap_or_default() {
            "instance" | "service" => naming_subject(kind),
            "member" if matches!(kind, EventKind::MemberDiverged | EventKind::MemberConverged) => {
                Subject::Difference(MEMBER.into(), Reason::new("settings", MESSAGE))
            }
            "member" => Subject::Member(MEMBER.into()),
            "rollout" | "plugin" => Subject::Plugin(Box::new(PluginEvent {
                kind: PluginKind::HealthCheck,
                name: NAME.into(),
                version: (kind != EventKind::PluginChanged).then(|| "1.0.0".into()),
                reason: matches!(kind, EventKind::RolloutPaused | EventKind::RolloutRolledBack)
                    .then(|| Reason::new("", MESSAGE)),
            })),
            "config" | "release" => config_subject(kind),
            "namespace" => Subject::Namespace(NAME.into()),
            _ => Subject::Access("user", Some(NAME.into())),
        };
        Self { at, kind, subject }
    }
}

fn naming_subject(kind: EventKind) -> Subject {
    let (healthy, cause) = match kind {
        EventKind::ServiceDown => (0, Some(Cause::Check)),
        EventKind::InstanceUnhealthy | EventKind::ServiceUp => (1, Some(Cause::Check)),
        EventKind::InstanceHealthy => (2, Some(Cause::Check)),
        EventKind::InstanceRemoved => (2, Some(Cause::Request)),
        _ => (2, None),
    };
    let service = ServiceKey::new(PUBLIC, DEFAULT_GROUP, NAME);
    let counts = Counts { healthy, total: 2 };
    let has_reason = cause == Some(Cause::Check) || kind == EventKind::ServiceUnchecked;
    let reason = match kind {
        EventKind::ServiceFallback => Some(Reason::new("failure", "its calls go to east")),
        EventKind::ServiceFallbackEnded => {
            Some(Reason::new("returned", "its calls have returned to this site"))
        }
        _ => has_reason.then(|| Reason::new("http.status", MESSAGE)),
    };
    if kind.as_str().starts_with("service") {
        return Subject::Service { service, counts, cause, reason, is_stop: false };
    }
    let instance = |role: &str, weight| {
        let metadata = [("role".to_owned(), role.to_owned())].into_iter().collect();
        Arc::new(Instance { metadata, weight, ..Instance::new("127.0.0.1", 8080) })
    };
    let previous = match kind {
        EventKind::InstanceMetadata => Some(instance("replica", 1.0)),
        EventKind::InstanceChanged => Some(instance("primary", 2.0)),
        _ => None,
    };
    let instance = instance("primary", 1.0);
    Subject::Instance(InstanceEvent { service, instance, previous, counts, cause, reason })
}

fn config_subject(kind: EventKind) -> Subject {
    let outcome = match kind {
        EventKind::ReleaseCompleted => Some("approved"),
        EventKind::ReleaseAborted => Some("rejected"),
        _ => None,
    };
    let message = Some(MESSAGE.into());
    let location = ProposalLocation::default();
    let release = ReleaseNote { id: "1".into(), message, outcome, edits: 1, location };
    Subject::Config {
        key: ConfigKey::new(PUBLIC, DEFAULT_GROUP, "example.yaml"),
        gray: None,
        md5: (kind != EventKind::ConfigDeleted).then_some(Md5([0xab; 16])),
        user: Some(NAME.into()),
        change: 1,
        release: kind.as_str().starts_with("release").then(|| Box::new(release)),
    }
}
