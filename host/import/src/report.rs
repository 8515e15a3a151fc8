//! The plan of an import, as text and as JSON.

use super::entry::{Kind, Label};
use super::left_out::{Cause, LeftOut};
use crate::source::{Effect, Notice};
use muster_base::escape;
use muster_command::columns::table;
use muster_core::migration::import::{ImportResult, ImportStatus};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Items of a list beyond this number appear only in JSON.
const MAX_LISTED: usize = 50;
/// Names that a note lists in text. JSON has all.
const MAX_EXAMPLES: usize = 10;

const COLUMNS: [(ImportStatus, &str); 6] = [
    (ImportStatus::New, "new"),
    (ImportStatus::Changed, "changed"),
    (ImportStatus::Unchanged, "unchanged"),
    (ImportStatus::Conflicting, "conflicting"),
    (ImportStatus::Refused, "refused"),
    (ImportStatus::Skipped, "skipped"),
];

#[derive(Default)]
pub(super) struct Report {
    counts: BTreeMap<(Kind, String), BTreeMap<ImportStatus, u64>>,
    pub conflicts: Vec<(Label, String)>,
    pub left_out: Vec<LeftOut>,
    /// Versions whose content does not match the MD5 that the source has stored.
    pub md5_mismatches: Vec<(Label, String)>,
    /// Kinds of data that the source does not reveal.
    pub unknown: Vec<String>,
    pub notes: Vec<String>,
    /// The names of items, by reason code.
    reasons: BTreeMap<String, Vec<String>>,
}

/// Explains a result.
pub(super) fn reason(result: &ImportResult) -> &str {
    match result.code.as_str() {
        _ if !result.message.is_empty() => &result.message,
        "written-here" => "it was written on Muster, and differs",
        "deleted-here" => "it was deleted on Muster",
        "newer-here" => "an earlier import brought a newer version",
        "differs" => "it differs on Muster",
        "registered-here" => "it was registered on Muster, or imported by release 0.4.0 or older",
        "own-role" => {
            "Muster has its own role of that name, or an approval rule names it. Rename the role on one \
             side; or merge the two with --apply --on-conflict overwrite, which gives the holders of each \
             the permissions of both. Assigning it by hand can merge them too"
        }
        "ambiguous" => {
            "the source has different contents under the namespaces '' and 'public', which are one on \
             Muster. Make them equal or delete one; --on-conflict overwrite takes the later one"
        }
        "later-of-two" => {
            "of different contents under the namespaces '' and 'public', the later one is taken"
        }
        "default-password" => {
            "users with the password `nacos` are locked, so clients that use it could not log in. Before the \
             cut-over, change the password in Nacos and in those clients and import again; or set a new one \
             with `muster access user password NAME` on a node's machine"
        }
        "no-password" => {
            "users of LDAP, disabled users and users without a bcrypt hash are locked, so their clients \
             could not log in. Before the cut-over, configure [access.ldap], with which LDAP_NAME logs in as \
             NAME and keeps its roles; give the others a password with `muster access user password NAME`"
        }
        "unusable-hash" => {
            "users whose hash is not bcrypt with a cost of 4 to 12 are locked. Set a password with \
             `muster access user password NAME` before the cut-over"
        }
        "own-password" => {
            "users that would be locked keep their password on Muster, which their clients must use"
        }
        "encrypted" => {
            "encrypted configurations are copied as cipher text with their keys. Muster does not decrypt \
             them, so HTTP readers and 1.x clients get the cipher text; only 2.x clients with the plugin can \
             use them. To make them readable for all, see \"Secrets from Nacos\" in the manual"
        }
        "not-encrypted" => {
            "these are stored in plain text although their names begin with cipher-; set \
             config.encryption.keys first"
        }
        "other-user" => {
            "roles of users that are not imported are not assigned; resolve the user and import again"
        }
        "unused-role" => {
            "permissions of roles that no imported user gets are not copied; assign the role in the source, \
             or resolve its conflict, and import again"
        }
        "unusual-pattern" => {
            "these permissions are not of the form NAMESPACE:GROUP:KIND/NAME, and may match other resources \
             than in Nacos, because * stays within one part. Test them with `muster access check`"
        }
        "first-administrator" => {
            "Muster has no administrator yet. After the import, administration from other machines needs the \
             login of an imported one"
        }
        "other-name" => "namespaces that exist keep their name on Muster",
        "expired" => "history older than config.history is left out",
        "own-history" => "history of configurations that have later changes on Muster is left out",
        "ephemeral-disabled" | "ephemeral-weight" => {
            "weights, flags and metadata that operators set on ephemeral instances are kept only if --follow \
             runs while the providers move, and those do not register values of their own. Nacos does not \
             say who set these"
        }
        "copied-to-source" => "these instances of Muster will be registered in Nacos",
        "long-metadata" => {
            "when exported to Nacos with the link's marks, these instances have more than the 1,024 \
             characters of metadata that Nacos 2.3 and later take by default. Shorten it, or consumers on \
             Nacos lose them once they are on Muster"
        }
        "persistent-here" => "these persistent instances are not copied to Nacos: register them there too",
        "ephemeral-settings" => {
            "settings of ephemeral services expire while they have no instances: keep --follow running until \
             the cut-over"
        }
        "ephemeral-check" => "checks of ephemeral services are left out, because Nacos does not run them",
        code => code,
    }
}

impl Report {
    pub(super) fn add(&mut self, label: Label, result: &ImportResult) {
        let counts = self.counts.entry((label.kind, label.namespace.clone())).or_default();
        *counts.entry(result.status).or_default() += 1;
        match result.status {
            ImportStatus::Conflicting => self.conflicts.push((label, reason(result).to_owned())),
            ImportStatus::Refused => self.left_out.push(LeftOut::refused(label, result, reason(result))),
            _ if !result.code.is_empty() => self.note(&result.code, label.name),
            _ => {}
        }
    }

    pub(super) fn forget_writes(&mut self) {
        self.counts.clear();
        self.conflicts.clear();
    }

    /// Adds `name` to the note with this reason code.
    pub(super) fn note(&mut self, code: &str, name: String) {
        self.reasons.entry(code.to_owned()).or_default().push(name);
    }

    pub(super) fn add_notice(&mut self, notice: &Notice) {
        match notice.kind.effect() {
            Effect::Note => self.notes.push(notice.to_string()),
            Effect::Unknown => self.unknown.push(notice.to_string()),
            Effect::Loss { .. } => self.left_out.extend(LeftOut::from_notice(notice)),
        }
    }

    /// Returns the items that are left out for this cause.
    pub(super) fn left_out_by(&self, cause: Cause) -> impl Iterator<Item = &LeftOut> {
        self.left_out.iter().filter(move |item| item.cause == cause)
    }

    pub(super) fn total(&self, status: ImportStatus) -> u64 {
        self.counts.values().filter_map(|counts| counts.get(&status)).sum()
    }

    fn all_notes(&self, max_names: usize) -> Vec<String> {
        let notes = self.reasons.iter().map(|(code, names)| {
            let count = names.len();
            let names = &names[..names.len().min(max_names)];
            let reason = reason(&ImportStatus::Skipped.because(code)).to_owned();
            // History records have only numbers for names.
            if matches!(code.as_str(), "expired" | "own-history") {
                return format!("{reason}: {count} record{}", if count == 1 { "" } else { "s" });
            }
            let more = if count > names.len() {
                format!(" and {} more", count - names.len())
            } else {
                String::new()
            };
            format!("{reason}: {}{more}", names.join(", "))
        });
        self.notes.iter().cloned().chain(notes).collect()
    }

    pub(super) fn to_json(&self) -> Value {
        let counts = self.counts.iter().map(|((kind, namespace), counts)| {
            let mut row =
                json!({ "kind": kind.as_str(), "namespace": (!namespace.is_empty()).then_some(namespace) });
            for (status, name) in COLUMNS {
                row[name] = counts.get(&status).copied().unwrap_or_default().into();
            }
            row
        });
        let list = |cause| self.left_out_by(cause).map(LeftOut::to_json).collect::<Value>();
        let unavailable = self.left_out_by(Cause::Unavailable).map(LeftOut::to_string);
        json!({
            "counts": counts.collect::<Value>(),
            "conflicts": list_json(&self.conflicts),
            "leftOut": self.left_out.iter().map(LeftOut::to_json).collect::<Value>(),
            "refused": list(Cause::Refused),
            "failed": list(Cause::Failed),
            "md5Mismatches": list_json(&self.md5_mismatches),
            "unavailable": unavailable.chain(self.unknown.clone()).collect::<Value>(),
            "notes": self.all_notes(usize::MAX),
        })
    }

    pub(super) fn to_text(&self) -> String {
        let header = ["kind", "namespace"].into_iter().chain(COLUMNS.map(|(_, name)| name));
        let mut rows = vec![header.map(str::to_uppercase).collect::<Vec<_>>()];
        for ((kind, namespace), counts) in &self.counts {
            let names =
                [kind.as_str(), if namespace.is_empty() { "-" } else { namespace }].map(str::to_owned);
            let numbers =
                COLUMNS.map(|(status, _)| counts.get(&status).copied().unwrap_or_default().to_string());
            rows.push(names.into_iter().chain(numbers).collect());
        }
        let mut text = table(&rows);
        let labelled =
            |items: &[(Label, String)]| listed(items.iter().map(|(label, why)| format!("{label}: {why}")));
        let sections = [
            ("Conflicts", labelled(&self.conflicts)),
            ("Left out", listed(self.left_out.iter())),
            ("Not known, because the source does not reveal it", self.unknown.clone()),
            ("Imported as they are, but not verified", labelled(&self.md5_mismatches)),
            ("Notes", self.all_notes(MAX_EXAMPLES)),
        ];
        for (title, lines) in sections.iter().filter(|(_, lines)| !lines.is_empty()) {
            text.extend(["\n\n", title, ":"]);
            lines.iter().for_each(|line| text.extend(["\n  ", &escape::line(line)]));
        }
        text
    }
}

fn list_json(items: &[(Label, String)]) -> Value {
    let item = |(label, reason): &(Label, String)| {
        json!({
            "kind": label.kind.as_str(),
            "name": label.name,
            "reason": reason,
        })
    };
    items.iter().map(item).collect()
}

pub(super) fn listed(mut items: impl Iterator<Item: ToString>) -> Vec<String> {
    let mut lines: Vec<_> = items.by_ref().take(MAX_LISTED).map(|item| item.to_string()).collect();
    let more = items.count();
    lines.extend((more > 0).then(|| format!("and {more} more; -o json lists all")));
    lines
}
