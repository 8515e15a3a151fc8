//! Events as English sentences, for hooks that notify people.

use super::event::{Event, InstanceEvent, ReleaseNote, Subject};
use super::kind::EventKind;
use super::track::Counts;
use crate::model::instance::Cause;

const MAX_LISTED_CHANGES: usize = 5;
/// Maximum length of a note before a link. Chat messages cut long lines.
const MAX_NOTE_BYTES: usize = 120;

impl Event {
    /// Describes the event in one sentence. It contains users' text, unescaped.
    pub fn summary(&self) -> String {
        let sentence = format!("{} {}", self.subject_text(), self.predicate());
        let counts = match &self.subject {
            Subject::Instance(InstanceEvent { counts, cause: Some(_), .. })
            | Subject::Service { counts, cause: Some(_), is_stop: false, .. } => Some(counts),
            _ => None,
        };
        let counts = counts.map(|Counts { healthy, total }| format!("; {healthy} of {total} healthy"));
        let detail = self.detail().map(|detail| format!(": {detail}"));
        let link = self.release().and_then(|release| Some(format!(" {}", release.location.link.as_ref()?)));
        [Some(sentence), detail, counts, link].into_iter().flatten().collect()
    }

    fn release(&self) -> Option<&ReleaseNote> {
        match &self.subject {
            Subject::Config { release, .. } => release.as_deref(),
            _ => None,
        }
    }

    fn subject_text(&self) -> String {
        let resource = self.resource();
        let namespace = self.release().and_then(|release| release.location.namespace_name.as_deref());
        let name =
            format!("{} ({}/{})", resource.name, namespace.unwrap_or(resource.namespace), resource.group);
        match &self.subject {
            Subject::Instance(event) => format!("Instance {} of {name}", event.instance.address()),
            Subject::Service { .. } => format!("Service {name}"),
            Subject::Member(address) | Subject::Difference(address, _) => format!("Member {address}"),
            Subject::Plugin(plugin) => match &plugin.version {
                Some(version) => format!("Plugin {} {version}", plugin.name),
                None => format!("Plugin {}", plugin.name),
            },
            Subject::Config { gray: Some(gray), .. } => {
                format!("Gray version {gray} of configuration {name}")
            }
            Subject::Config { release: Some(release), .. } => {
                let more = (release.edits > 1).then(|| format!(" and {} more", release.edits - 1));
                format!("Change {} of configuration {name}{}", release.id, more.unwrap_or_default())
            }
            Subject::Config { .. } => format!("Configuration {name}"),
            Subject::Namespace(id) => format!("Namespace {id}"),
            Subject::Access(kind, Some(name)) => format!("The {kind} {name}"),
            Subject::Access(kind, None) => format!("The access {kind}"),
        }
    }

    fn predicate(&self) -> String {
        let predicate = match self.kind {
            EventKind::InstanceUnhealthy => "is unhealthy",
            EventKind::InstanceHealthy | EventKind::ServiceUp => "has recovered",
            EventKind::InstanceAdded => "was registered",
            EventKind::InstanceRemoved => "was removed",
            EventKind::ServiceDown if matches!(self.subject, Subject::Service { is_stop: true, .. }) => {
                "was stopped"
            }
            EventKind::ServiceDown => "has no healthy instance left",
            EventKind::ServiceNoPrimary => "has no confirmed primary",
            EventKind::ServiceMultiplePrimaries => "has more than one primary",
            EventKind::ServiceSinglePrimary => "has one primary again",
            EventKind::ServiceUnchecked => "has a health check that gives no verdicts",
            EventKind::ServiceChecked => "no longer has a health check without verdicts",
            EventKind::ServiceFallback if self.reason().is_some_and(|one| one.code() == "evacuation") => {
                "is evacuated"
            }
            EventKind::ServiceFallback => "falls back",
            EventKind::ServiceFallbackEnded => "no longer falls back",
            EventKind::MemberDown => "is down",
            EventKind::MemberUp => "is up again",
            EventKind::MemberDiverged => "differs from the others",
            EventKind::MemberConverged => "agrees with the others again",
            EventKind::RolloutPaused => "is paused and needs a decision",
            EventKind::RolloutActivated => "is now active",
            EventKind::RolloutRolledBack => "was rolled back",
            EventKind::ConfigPublished => "was published",
            EventKind::ConfigDeleted => "was deleted",
            EventKind::ReleaseProposed => "was proposed for approval",
            EventKind::ReleaseCompleted | EventKind::ReleaseAborted => {
                &format!("was {}", self.release().and_then(|release| release.outcome).unwrap_or("ended"))
            }
            EventKind::InstanceMetadata
            | EventKind::InstanceChanged
            | EventKind::ServiceChanged
            | EventKind::MemberChanged
            | EventKind::PluginChanged
            | EventKind::NamespaceChanged
            | EventKind::AccessChanged => "changed",
        };
        match &self.subject {
            Subject::Config { user: Some(user), .. } => format!("{predicate} by {user}"),
            _ => predicate.to_owned(),
        }
    }

    fn detail(&self) -> Option<String> {
        if let Some(reason) = self.reason() {
            return reason.parts().last().map(|(_, text)| text.to_owned());
        }
        if let Some(release) = self.release() {
            let note = release.message.as_deref()?;
            let is_cut = release.location.link.is_some() && note.len() > MAX_NOTE_BYTES;
            return Some(if is_cut {
                format!("{}…", &note[..note.floor_char_boundary(MAX_NOTE_BYTES)])
            } else {
                note.into()
            });
        }
        let changes = self.changes();
        if !changes.is_empty() {
            let show = |value: &Option<String>| value.clone().unwrap_or_else(|| "(none)".into());
            let listed = changes.iter().take(MAX_LISTED_CHANGES);
            let listed = listed.map(|c| format!("{} from {} to {}", c.key, show(&c.before), show(&c.after)));
            let more = (changes.len() > MAX_LISTED_CHANGES).then(|| "…".to_owned());
            return Some(listed.chain(more).collect::<Vec<_>>().join(", "));
        }
        let is_recovery = matches!(self.kind, EventKind::InstanceHealthy | EventKind::ServiceUp);
        let detail = match self.cause()? {
            Cause::Heartbeat if is_recovery => "heartbeats resumed",
            Cause::Heartbeat => "heartbeats stopped",
            Cause::Connection => "the connection was lost",
            Cause::Check | Cause::Request => return None,
        };
        Some(detail.to_owned())
    }
}
