//! The versions on which a proposal is based.
//!
//! A proposal has its own copies, because the history may be pruned before the proposal is forgotten.
//! They are encrypted and removed together with its other texts.

use super::{BaseVersion, Config, ConfigKey, ConfigOp, GrayRule, GrayVersion, ProposedChange, ProposedEdit};

/// Maximum size in bytes of the bases of one proposal.
/// Bounds what a short command, such as a deletion, copies.
pub const MAX_BASE_BYTES: u64 = 4 << 20;

impl BaseVersion {
    /// Copies the version of `config` with the gray name `name`, if it exists.
    pub(crate) fn of(key: &ConfigKey, config: &Config, name: &str) -> Option<Self> {
        let (rule, version) = match name {
            "" => (None, config.formal.clone()?),
            name => config.gray.get(name).cloned().map(|gray| (Some(gray.rule), gray.version))?,
        };
        Some(Self { key: key.clone(), rule, version })
    }

    /// Returns its gray name, which is empty for the formal version.
    pub(crate) fn name(&self) -> String {
        self.rule.as_ref().map(GrayRule::name).unwrap_or_default()
    }

    /// Returns the size of its content and of the other fields that can be long.
    pub(crate) fn bytes(&self) -> u64 {
        let rule = self.rule.as_ref().map_or(0, |rule| rule.expression().len());
        let schema = self.version.annotations.as_ref().and_then(|notes| notes.schema.as_deref());
        self.version.size + (rule + self.version.encrypted_key.len() + schema.map_or(0, str::len)) as u64
    }
}

impl ProposedChange {
    /// Returns the base with the gray name `name`, and the position of its text.
    pub fn base(&self, key: &ConfigKey, name: &str) -> Option<(usize, &BaseVersion)> {
        (self.edits.len()..).zip(&self.bases).find(|(_, base)| base.key == *key && base.name() == name)
    }

    /// Returns the formal version and the edited gray versions on which `edit` is based, if they are known.
    pub fn base_config(&self, edit: &ProposedEdit) -> Option<Config> {
        let mut config =
            Config { id: 0, created: self.at, formal: None, gray: [].into(), appended: Vec::new() };
        for BaseVersion { rule, version, .. } in
            self.bases.iter().filter(|base| base.key == edit.key).cloned()
        {
            match rule {
                Some(rule) => _ = config.gray.insert(rule.name().into(), GrayVersion { rule, version }),
                None => config.formal = Some(version),
            }
        }
        edit.has_base.then_some(config)
    }

    /// Returns the operation that applies `edit` to `current`. New details, such as a description, do not
    /// supersede a proposal, so those that its author has not edited keep their current values.
    pub fn rebased(&self, edit: &ProposedEdit, current: Option<&Config>) -> ConfigOp {
        let mut op = edit.op.clone();
        let name = op.version();
        let current = current.and_then(|config| BaseVersion::of(&edit.key, config, &name));
        let Some(((_, base), current)) = self.base(&edit.key, &name).zip(current) else { return op };
        let old = *base.version.annotations.clone().unwrap_or_default();
        let now = *current.version.annotations.unwrap_or_default();
        match &mut op {
            ConfigOp::Publish { metadata, .. } => {
                metadata.app.take_if(|app| *app == base.version.app);
                metadata.tags.take_if(|tags| *tags == old.tags);
                keep_unedited(&mut metadata.description, old.description.as_deref(), now.description);
                keep_unedited(&mut metadata.usage, old.usage.as_deref(), now.usage);
                keep_unedited(&mut metadata.effect, old.effect.as_deref(), now.effect);
                keep_unedited(&mut metadata.schema, old.schema.as_deref(), now.schema);
            }
            ConfigOp::Annotate { description, tags } => {
                description.take_if(|text| **text == *old.description.as_deref().unwrap_or_default());
                tags.take_if(|tags| *tags == old.tags);
            }
            _ => {}
        }
        op
    }
}

fn keep_unedited(proposed: &mut Option<Box<str>>, base: Option<&str>, current: Option<Box<str>>) {
    if proposed.as_deref().unwrap_or_default() == base.unwrap_or_default() {
        *proposed = current;
    }
}
