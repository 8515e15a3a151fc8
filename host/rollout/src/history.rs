//! What became of each version on this node, for operators: who brought it, its stages, and why it went.
//!
//! `stories.json` beside the versions keeps it over a restart. Nothing depends on it: one that is lost or cannot be read is left
//! out.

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
/// Versions of one plugin whose stories are kept.
const STORIES: usize = 12;
/// Steps of one version. Of more, those after the first are dropped: how it came is always told.
const STEPS: usize = 16;
/// Letters of a reason, which may be a plugin's own words.
const LETTERS: usize = 2_000;

/// Something that happened to a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// an operator sent it to this node
    Sent(By),
    /// a file of the folder of this node
    Found,
    /// the same, active at a start before anything was told of it
    Loaded,
    /// the same, made active by a switch of the lookup
    Switched,
    /// from the member that it was sent to
    Passed,
    /// while this node was away
    Missed,
    /// an operator asked for this
    Asked(By, &'static str),
    /// it takes all settings; and whether it was shown ill targets
    Fits(bool),
    /// it goes on, after what was counted in the stage before
    Entered(Stage, Seen),
    /// its share held no target that was checked, so it has a larger one
    Widened(u16),
    /// it is good here
    Ready,
    /// it is active, in place of this one
    Activated(Option<String>),
    /// its probation is over
    Settled,
    /// it was given up
    Failed(Stage, Reason, Option<String>),
    /// this version took its place
    Replaced(String),
    /// the version that took its place was given up
    Back,
}

/// An event in words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Step {
    /// the date
    at: Millis,
    text: String,
    /// the member that found out what follows; it is called by its address of the day
    #[serde(default, skip_serializing_if = "Option::is_none")]
    member: Option<u64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    why: String,
}

/// One version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Story {
    pub(crate) digests: Digests,
    /// its own version, once it is known
    pub(crate) version: Option<String>,
    steps: Vec<Step>,
}

/// The versions of a plugin, the one that something happened to last at the end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stories(Arc<Vec<Story>>);

impl Stories {
    /// A version comes, perhaps again.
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
    /// When what happened, in sentences; `member` says what a member is called.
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
            Event::Loaded => "active when the node started, from plugins.directory".into(),
            Event::Switched => "active when the lookup was switched, from plugins.directory".into(),
            Event::Passed => "installed over another member".into(),
            Event::Missed => "made active by the other members while this one was away".into(),
            Event::Asked(by, what) => format!("{what} {}", who(&by)),
            Event::Fits(true) => "passed no ill target that it was shown".into(),
            Event::Fits(false) => "takes the settings of all that use it".into(),
            Event::Entered(Stage::Shadow, _) => {
                "shadow: runs beside the active version, which decides".into()
            }
            Event::Entered(Stage::Canary { share }, seen) => {
                format!("canary: {}decides for {} % of the targets", compared(seen), f64::from(share) / 10.0)
            }
            Event::Entered(stage, _) => stage.word().into(),
            Event::Widened(share) => {
                format!(
                    "canary: was asked about none of these; decides for {} % of the targets",
                    f64::from(share) / 10.0
                )
            }
            Event::Ready => "good on this member; active once it is good on all".into(),
            Event::Activated(Some(former)) => format!("active, in place of {former}"),
            Event::Activated(None) => "active, the first version".into(),
            Event::Settled => "proved itself".into(),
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

/// Why a version was given up; `member` says what a member is called.
pub(crate) fn why(reason: &Reason, member: impl Fn(u64) -> String) -> String {
    match reason {
        Reason::Member { node, why } => format!("member {}: {why}", member(*node)),
        own => own.to_string(),
    }
}

fn who(by: &By) -> String {
    match &by.name {
        Some(name) => format!("by {name} at {}", by.from),
        None => format!("by somebody at {}", by.from),
    }
}

fn compared(seen: Seen) -> String {
    match (seen.compared(), seen.disagreed) {
        (0, _) => String::new(),
        (all, 0) => format!("judged {all} times as the active version did; "),
        (all, other) => format!("judged {other} of {all} times otherwise than the active version; "),
    }
}

/// As people tell versions apart: the number that it gives itself may be the same.
pub(crate) fn named(version: Option<&str>, digests: Option<&Digests>) -> String {
    let sha256 = digests.map_or("bundled", |digests| digests.component.get(..12).unwrap_or_default());
    version.map_or_else(|| sha256.to_owned(), |version| format!("{version} ({sha256})"))
}

/// What is kept of one plugin.
#[derive(Serialize, Deserialize)]
pub(crate) struct Chapter {
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) versions: Vec<Story>,
}

/// All stories as they are now, on their way to the disk.
pub(crate) struct Diary {
    pub(crate) path: PathBuf,
    pub(crate) chapters: Vec<Chapter>,
}

impl Diary {
    /// What the node told before it was started anew.
    pub(crate) fn read(folder: &Path) -> BTreeMap<Identity, Stories> {
        let path = folder.join(FILE);
        let read = fs::read(&path).and_then(|text| Ok(serde_json::from_slice::<Vec<Chapter>>(&text)?));
        let chapters = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "what became of former versions is not known any more");
            }
            Vec::new()
        });
        let named = chapters.into_iter().filter_map(|Chapter { kind, name, versions }| {
            Some(((PluginKind::of_world(&kind)?, name), Stories(Arc::new(versions))))
        });
        named.collect()
    }

    /// Blocks for as long as the disk does.
    pub(crate) fn write(&self) {
        if self.chapters.is_empty() {
            return;
        }
        let text = serde_json::to_vec(&self.chapters).map_err(io::Error::from);
        let written = text.and_then(|text| atomic_file::write(&self.path, &text, DEFAULT_MODE, Fsync::Never));
        if let Err(error) = written {
            tracing::warn!(path = %self.path.display(), %error, "what became of versions is not kept");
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
                "passed no ill target that it was shown",
                "shadow: runs beside the active version, which decides",
                "canary: judged 1 of 21 times otherwise than the active version; decides for 5.5 % of the targets",
                "active, in place of 1.0.0 (bundled)",
                "rolled back in probation: member 10.0.0.2:8848: trapped in 1 of 3 calls (x.py, line 3: NameError)",
            ]
        );
        stories.begin(&version("one"), Millis(3), Event::Found);
        assert_eq!(texts(&stories, "one"), ["found in plugins.directory"], "it has another story now");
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
