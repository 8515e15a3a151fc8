//! `muster config encryption` and `muster config encrypt`.

use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count, rows};
use crate::{Failure, eprint_line, exit, print_line, warn};
use muster_api::configs::{
    EncryptConfigs, EncryptionProgress, GetEncryption, KeyUsage, StoredContents, UnmatchedPattern,
};
use muster_base::escape;

const MAX_NAMED: usize = 10;

fn row(key: String, contents: StoredContents, note: String) -> Vec<String> {
    let StoredContents { versions, proposals, history_records } = contents;
    vec![key, versions.to_string(), proposals.to_string(), history_records.to_string(), note]
}

/// Prints the report.
/// Fails if a secret may be stored in plain text, a member lacks the key of a current one, or the members'
/// first keys differ.
pub(super) async fn report(server: &NodeClient, output: OutputArgs) -> Result<u8, Failure> {
    let found = server.call(&GetEncryption {}).await?;
    let report = found.escaped()?;
    let is_printed = output.print(&found.json)?;
    let has_plain = report.plain != StoredContents::default();
    if !is_printed && !report.keys.is_empty() {
        let keys = report.keys.iter().map(|key| {
            let note = match (key.lacked_by.is_empty(), key.first) {
                (false, _) => format!("missing on {}", key.lacked_by.join(", ")),
                (true, true) => "encrypts".to_owned(),
                (true, false) if !key.first_on.is_empty() => {
                    format!("encrypts on {}", key.first_on.join(", "))
                }
                (true, false) if key.contents == StoredContents::default() => {
                    "needed only by older backups".to_owned()
                }
                (true, false) => "decrypts".to_owned(),
            };
            row(key.fingerprint.clone(), key.contents, note)
        });
        let plain = has_plain.then(|| row("none".into(), report.plain, "plain text".into()));
        rows(&["KEY", "VERSIONS", "PROPOSALS", "HISTORY", "STATE"], keys.chain(plain));
    }
    let mut problems = Vec::new();
    if report.keys.is_empty() {
        problems.push("nothing is encrypted: set config.encryption.keys".to_owned());
    }
    if !report.plain_configs.is_empty() {
        let (named, rest) = report.plain_configs.split_at(report.plain_configs.len().min(MAX_NAMED));
        let more = if rest.is_empty() { "" } else { ", and more" };
        problems
            .push(format!("in plain text until you run `muster config encrypt`: {}{more}", named.join(", ")));
    }
    for (count, what) in [
        (report.plain.proposals, "waiting proposals in plain text"),
        (report.plain.history_records, "history records and ended proposals in plain text"),
        (report.plain_digests, "audit log entries with the MD5 of a plain text"),
    ] {
        problems.extend((count > 0).then(|| format!("{what}: {count}; run `muster config encrypt`")));
    }
    for UnmatchedPattern { what, advice, unknown_namespace } in &report.unmatched {
        if *unknown_namespace {
            problems.push(format!("{what}: {advice}"));
        } else {
            warn(format!("{what}: {advice}"));
        }
    }
    let is_needed = |key: &&KeyUsage| key.first || key.contents.versions + key.contents.proposals > 0;
    for key in report.keys.iter().filter(is_needed).filter(|key| !key.lacked_by.is_empty()) {
        problems.push(format!("add the key {} on {}", key.fingerprint, key.lacked_by.join(", ")));
    }
    for key in report.keys.iter().filter(|key| !key.first && !key.first_on.is_empty()) {
        problems.push(format!(
            "the key {} is the first on {}, but not here: give all members config.encryption.keys in the \
             same order",
            key.fingerprint,
            key.first_on.join(", ")
        ));
    }
    for missing in &report.missing_members {
        problems.push(format!("the keys of {} are unknown: {}", missing.member, missing.reason));
    }
    problems.iter().for_each(|problem| eprint_line(&format!("muster: {problem}")));
    Ok(if problems.is_empty() { exit::OK } else { exit::FAILED })
}

/// Encrypts batches until nothing is left, or a batch makes no progress.
pub(super) async fn encrypt(server: &NodeClient) -> Result<u8, Failure> {
    let mut total = 0;
    let mut plain = 0;
    let mut records = 0;
    let encrypting = crate::Progress::counting("Encrypting", "contents", None);
    let EncryptionProgress { key, remaining, failures, .. } = loop {
        let progress = match server.call(&EncryptConfigs {}).await {
            Ok(progress) => progress.data,
            Err(reason) if total + records == 0 => return Err(reason.into()),
            Err(reason) => {
                return Err(Failure::failed(format!(
                    "{reason}\nat least {} were encrypted; run it again",
                    total + records
                )));
            }
        };
        total += progress.encrypted;
        plain += progress.were_plain;
        records += progress.records;
        if progress.remaining == 0 || progress.encrypted + progress.records == 0 {
            break progress;
        }
        encrypting.set(total + records);
    };
    drop(encrypting);
    print_line(&format!("Encrypted {} with the key {}.", count(total, "version"), escape::line(&key)));
    if records > 0 {
        print_line(&format!("Records rewritten in the history, the proposals and the audit log: {records}."));
    }
    if plain > 0 {
        warn(format!(
            "{plain} had been stored in plain text, which remains in older backups, and for \
             some time in the data directories. Change those passwords."
        ));
    }
    if total > plain {
        warn("keep a copy of the other keys for as long as you keep older backups");
    }
    if remaining > 0 {
        let failures = escape::lines(&failures.join("\n")).to_string();
        return Err(Failure::failed(format!("{remaining} could not be encrypted:\n{failures}")));
    }
    Ok(exit::OK)
}
