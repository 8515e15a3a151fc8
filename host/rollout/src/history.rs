//! Rollout history for operators: who installed each version, its stages, and why it was rolled back or
//! replaced.
//!
//! It is persisted in `stories.json` in the plugin store. Nothing depends on it: a lost or unreadable file is
//! ignored.

use crate::plugins::Identity;
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_core::Millis;
use muster_core::audit::By;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Digests, Reason, Seen, Stage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

pub(crate) const FILE: &str = "stories.json";
/// Maximum number of versions with a history, per plugin.
const STORIES: usize = 12;
/// Maximum number of entries per version. The oldest is dropped, except the first, which records how the
/// version arrived.
const STEPS: usize = 16;
/// Maximum length of a reason, which may contain plugin output.
const LETTERS: usize = 2_000;

/// An event in the history of a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// An operator installed it on this node.
    Sent(By),
    /// Found in this node's plugin directory.
    Found,
    /// Activated from the plugin directory at startup, without earlier history.
    Loaded,
    /// Activated from the plugin directory by a lookup switch.
    Switched,
    /// Installed on another member.
    Passed,
    /// Activated by the cluster while this node was offline.
    Missed,
    /// An operator requested this action.
    Asked(By, &'static str),
    /// Passed validation; whether that included simulated failing targets.
    Fits(bool),
    /// Entered a stage, with the statistics of the previous one.
    Entered(Stage, Seen),
    /// The canary share was increased because it contained no probed target.
    Widened(u16),
    /// Ready on this node.
    Ready,
    /// Activated, replacing the given version.
    Activated(Option<String>),
    /// Passed probation.
    Settled,
    /// Rolled back.
    Failed(Stage, Reason, Option<String>),
    /// Replaced by the given version.
    Replaced(String),
    /// Active again after its successor was rolled back.
    Back,
}

/// A formatted event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Step {
    /// Wall-clock time.
    at: Millis,
    text: String,
    /// The member that reported the reason. Displayed with its current address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    member: Option<u64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    why: String,
}

/// The history of one version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Story {
    pub(crate) digests: Digests,
    /// The version string that the plugin reports, once known.
    pub(crate) version: Option<String>,
    steps: Vec<Step>,
}

/// The histories of a plugin's versions, most recently updated last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stories(Arc<Vec<Story>>);

impl Stories {
    /// Starts the history of a version, discarding any earlier one.
    pub(crate) fn begin(&mut self, digests: &Digests, date: Millis, event: Event) {
        Arc::make_mut(&mut self.0).retain(|one| one.digests != *digests);
        self.tell(digests, date, event);
    }

    pub(crate) fn tell(&mut self, digests: &Digests, date: Millis, event: Event) {
        let all = Arc::make_mut(&mut self.0);
        let known = all.iter().position(|one| one.digests == *digests).map(|at| all.remove(at));
        let mut story =
            known.unwrap_or_else(|| Story { digests: digests.clone(), version: None, steps: Vec::new() });
        if story.steps.len() == STEPS {
            story.steps.remove(1);
        }
        story.steps.push(Step::new(date, event));
        all.push(story);
        if all.len() > STORIES {
            all.remove(0);
        }
    }

    pub(crate) fn has(&self, digests: &Digests) -> bool {
        self.0.iter().any(|one| one.digests == *digests)
    }

    pub(crate) fn is_called(&mut self, digests: &Digests, version: String) {
        if let Some(story) = Arc::make_mut(&mut self.0).iter_mut().find(|one| one.digests == *digests) {
            story.version = Some(version);
        }
    }

    pub(crate) fn all(&self) -> Arc<Vec<Story>> {
        self.0.clone()
    }
}

impl Story {
    /// Returns the time and text of each entry. `member` maps a member id to its name.
    pub(crate) fn lines(&self, member: impl Fn(u64) -> String) -> impl Iterator<Item = (Millis, String)> {
        self.steps.iter().map(move |step| {
            let by = step.member.map(|id| format!("member {}: ", member(id))).unwrap_or_default();
            (step.at, format!("{}{by}{}", step.text, step.why))
        })
    }
}

impl Step {
    fn new(at: Millis, event: Event) -> Self {
        let step = |text: String| Self { at, text, member: None, why: String::new() };
        step(match event {
            Event::Sent(by) => format!("installed {}", who(&by)),
            Event::Found => "found in plugins.directory".into(),
            Event::Loaded => "activated at startup, from plugins.directory".into(),
            Event::Switched => "activated by a lookup switch, from plugins.directory".into(),
            Event::Passed => "installed through another member".into(),
            Event::Missed => "activated by the other members while this one was offline".into(),
            Event::Asked(by, what) => format!("{what} {}", who(&by)),
            Event::Fits(true) => "validated: detected all simulated failures".into(),
            Event::Fits(false) => "validated: accepts all settings in use".into(),
            Event::Entered(Stage::Shadow, _) => {
                "shadow: runs alongside the active version, which decides".into()
            }
            Event::Entered(Stage::Canary { share }, seen) => {
                format!("canary: {}decides for {} % of the targets", compared(seen), f64::from(share) / 10.0)
            }
            Event::Entered(stage, _) => stage.word().into(),
            Event::Widened(share) => {
                format!(
                    "canary: no target in its share was probed; now decides for {} % of the targets",
                    f64::from(share) / 10.0
                )
            }
            Event::Ready => "ready on this member; activates once ready on all".into(),
            Event::Activated(Some(former)) => format!("active, replacing {former}"),
            Event::Activated(None) => "active, the first version".into(),
            Event::Settled => "passed probation".into(),
            Event::Failed(stage, reason, example) => {
                let example = example.map(|text| format!(" ({text})")).unwrap_or_default();
                let (member, why) = match reason {
                    Reason::Member { node, why } => (Some(node), why),
                    own => (None, own.to_string()),
                };
                let text = format!("rolled back in {}: ", stage.word());
                return Self { at, text, member, why: (why + &example).chars().take(LETTERS).collect() };
            }
            Event::Replaced(by) => format!("replaced by {by}"),
            Event::Back => "active again".into(),
        })
    }
}

/// Formats a rollback reason. `member` maps a member id to its name.
pub(crate) fn why(reason: &Reason, member: impl Fn(u64) -> String) -> String {
    match reason {
        Reason::Member { node, why } => format!("member {}: {why}", member(*node)),
        own => own.to_string(),
    }
}

fn who(by: &By) -> String {
    match &by.name {
        Some(name) => format!("by {name} at {}", by.from),
        None => format!("by an anonymous user at {}", by.from),
    }
}

fn compared(seen: Seen) -> String {
    match (seen.compared(), seen.disagreed) {
        (0, _) => String::new(),
        (all, 0) => format!("agreed with the active version {all} times; "),
        (all, other) => format!("disagreed with the active version {other} of {all} times; "),
    }
}

/// Returns a label with version string and digest prefix, since version strings need not be unique.
pub(crate) fn named(version: Option<&str>, digests: Option<&Digests>) -> String {
    let sha256 = digests.map_or("bundled", |digests| digests.component.get(..12).unwrap_or_default());
    version.map_or_else(|| sha256.to_owned(), |version| format!("{version} ({sha256})"))
}

/// The stored history of one plugin.
#[derive(Serialize, Deserialize)]
pub(crate) struct Chapter {
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) versions: Vec<Story>,
}

/// All histories, ready to be written to disk.
pub(crate) struct Diary {
    pub(crate) path: PathBuf,
    pub(crate) chapters: Vec<Chapter>,
}

impl Diary {
    /// Reads the histories saved before the last restart.
    pub(crate) fn read(folder: &Path) -> BTreeMap<Identity, Stories> {
        let path = folder.join(FILE);
        let read = fs::read(&path).and_then(|text| Ok(serde_json::from_slice::<Vec<Chapter>>(&text)?));
        let chapters = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "failed to read the rollout history; discarding it");
            }
            Vec::new()
        });
        let named = chapters.into_iter().filter_map(|Chapter { kind, name, versions }| {
            Some(((PluginKind::of_world(&kind)?, name), Stories(Arc::new(versions))))
        });
        named.collect()
    }

    /// Writes the file. Blocks on the disk.
    pub(crate) fn write(&self) {
        if self.chapters.is_empty() {
            return;
        }
        let text = serde_json::to_vec(&self.chapters).map_err(io::Error::from);
        let written = text.and_then(|text| atomic_file::write(&self.path, &text, DEFAULT_MODE, Fsync::Never));
        if let Err(error) = written {
            tracing::warn!(path = %self.path.display(), %error, "failed to save the rollout history");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(name: &str) -> Digests {
        Digests { component: format!("{name}-1234567890"), manifest: name.into(), signature: None }
    }

    fn texts(stories: &Stories, of: &str) -> Vec<String> {
        let all = stories.all();
        let story = all.iter().find(|one| one.digests == version(of)).unwrap();
        story.lines(|id| format!("10.0.0.{id}:8848")).map(|(_, text)| text).collect()
    }

    #[test]
    fn a_version_is_told_from_its_coming_to_its_end() {
        let mut stories = Stories::default();
        let by = By { name: Some("dana".into()), from: "10.0.0.9".into() };
        stories.begin(&version("one"), Millis(1), Event::Sent(by));
        let seen = Seen { agreed: 20, disagreed: 1, ..Seen::default() };
        let why = Reason::Member { node: 2, why: "trapped in 1 of 3 calls (x.py, line 3: NameError)".into() };
        for step in [
            Event::Fits(true),
            Event::Entered(Stage::Shadow, Seen::default()),
            Event::Entered(Stage::Canary { share: 55 }, seen),
            Event::Activated(Some(named(Some("1.0.0"), None))),
            Event::Failed(Stage::Probation, why, None),
        ] {
            stories.tell(&version("one"), Millis(2), step);
        }
        assert_eq!(
            texts(&stories, "one"),
            [
                "installed by dana at 10.0.0.9",
                "validated: detected all simulated failures",
                "shadow: runs alongside the active version, which decides",
                "canary: disagreed with the active version 1 of 21 times; decides for 5.5 % of the targets",
                "active, replacing 1.0.0 (bundled)",
                "rolled back in probation: member 10.0.0.2:8848: trapped in 1 of 3 calls (x.py, line 3: NameError)",
            ]
        );
        stories.begin(&version("one"), Millis(3), Event::Found);
        assert_eq!(texts(&stories, "one"), ["found in plugins.directory"], "the history starts over");
    }

    #[test]
    fn stories_are_bounded_and_keep_how_they_began() {
        let mut stories = Stories::default();
        stories.begin(&version("long"), Millis(1), Event::Found);
        for _ in 0..3 * STEPS {
            stories.tell(&version("long"), Millis(2), Event::Back);
        }
        let endless = Event::Failed(Stage::Validated, Reason::Refused("é".repeat(3 * LETTERS)), None);
        stories.tell(&version("long"), Millis(2), endless);
        let last = texts(&stories, "long").pop().unwrap();
        assert_eq!(last.matches('é').count(), LETTERS);
        let told = texts(&stories, "long");
        assert_eq!((told.len(), told[0].as_str()), (STEPS, "found in plugins.directory"));
        for nth in 0..2 * STORIES {
            stories.begin(&version(&nth.to_string()), Millis(3), Event::Found);
        }
        assert_eq!(stories.all().len(), STORIES);
    }
}
