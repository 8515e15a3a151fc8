//! Tests for truncated and modified backups.

use super::*;
use muster_core::persist::{Command, MemoryRows};
use muster_core::{Instance, ServiceKey};
use proptest::prelude::*;
use std::sync::LazyLock;

fn header() -> BackupHeader {
    let (version, group) = ("0.1.0".to_owned(), Some("00000000000000ab".to_owned()));
    BackupHeader { version, created_at: 1_700_000_000_000, node: 7, group, index: Some(41) }
}

/// Builds a backup with a service, `count` instances and a file in two chunks.
fn build_backup(count: u16) -> Vec<u8> {
    let mut rows = MemoryRows::default();
    let service = ServiceKey::new("", "", "orders");
    rows.run(&Command::CreateService { service: service.clone(), metadata: Default::default() });
    for port in 0..count {
        let instance = Instance { ephemeral: false, ..Instance::new("127.0.0.1", port) };
        rows.run(&Command::RegisterInstance { service: service.clone(), instance });
    }
    let mut bytes = Vec::new();
    let mut writer = BackupWriter::new(&mut bytes, &header()).unwrap();
    for (key, row) in rows.0 {
        writer.row(&muster_core::persist::RowChange { key, row: Some(row) }).unwrap();
    }
    for from in [0, 3] {
        writer.file(&FileChunk { name: "a.wasm".into(), from, size: 6, base64: "AAAA".into() }).unwrap();
    }
    let BackupStats { rows, bytes: size } = writer.finish().unwrap();
    assert_eq!((rows, size), (u64::from(count) + 1, bytes.len() as u64));
    bytes
}

/// Returns the number of rows and file chunks.
fn read(bytes: &[u8]) -> Result<(usize, usize), ReadError> {
    let (mut rows, mut files) = (0, 0);
    for item in BackupReader::new(bytes) {
        match item? {
            BackupItem::Row(_) => rows += 1,
            BackupItem::File(_) => files += 1,
        }
    }
    Ok((rows, files))
}

fn verify_streamed(bytes: &[u8], batch: usize) -> Result<VerifiedBackup, ReadError> {
    let mut verifier = BackupVerifier::default();
    bytes.chunks(batch).try_for_each(|batch| verifier.feed(batch))?;
    verifier.finish()
}

#[test]
fn backup_round_trips() {
    for count in [0, 10, 997, 2_500] {
        let bytes = build_backup(count);
        assert_eq!(read(&bytes).unwrap(), (usize::from(count) + 1, 2));
        let expected = VerifiedBackup {
            header: header(),
            rows: u64::from(count) + 1,
            bytes: bytes.len() as u64,
            keys: [].into(),
            files: ["a.wasm".into()].into(),
        };
        for batch in [1, 100, 1 << 20] {
            assert_eq!(verify_streamed(&bytes, batch).unwrap(), expected);
        }
    }
}

static SMALL: LazyLock<Vec<u8>> = LazyLock::new(|| build_backup(12));
static LARGE: LazyLock<Vec<u8>> = LazyLock::new(|| build_backup(3_000));

#[test]
fn truncated_backup_is_rejected() {
    for end in 0..SMALL.len() {
        assert!(read(&SMALL[..end]).is_err(), "{end}");
        assert!(verify_streamed(&SMALL[..end], 64).is_err(), "{end}");
    }
    let lines: Vec<usize> =
        SMALL.iter().enumerate().filter(|(_, byte)| **byte == b'\n').map(|(at, _)| at).collect();
    let error = read(&SMALL[..=lines[4]]).unwrap_err().to_string();
    assert_eq!(error, "is not complete: it ends with line 5, and its end mark is missing");
}

proptest! {
    #[test]
    fn changed_byte_is_detected(at in any::<prop::sample::Index>(), change in 1..=255u8) {
        let mut bytes = SMALL.clone();
        let at = at.index(bytes.len());
        bytes[at] ^= change;
        prop_assert!(read(&bytes).is_err(), "byte {}", at);
        prop_assert!(verify_streamed(&bytes, 64).is_err(), "byte {}", at);
    }

    #[test]
    fn missing_or_duplicate_lines_are_detected(
        at in any::<prop::sample::Index>(),
        other in any::<prop::sample::Index>(),
    ) {
        let lines: Vec<&[u8]> = SMALL.split_inclusive(|byte| *byte == b'\n').collect();
        let (at, other) = (at.index(lines.len()), other.index(lines.len()));
        let mut without = lines.clone();
        without.remove(at);
        // Without its header, a backup must not pass as an export.
        prop_assert!(read(&without.concat()).is_err(), "without line {}", at + 1);
        let mut twice = lines.clone();
        twice.insert(other, lines[at]);
        prop_assert!(read(&twice.concat()).is_err(), "line {} again before {}", at + 1, other + 1);
    }
}

proptest! {
    // Each case reads thousands of lines.
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn damage_is_located_within_a_thousand_lines(line in 1..3_000usize) {
        let mut lines: Vec<Vec<u8>> = LARGE.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
        let text = String::from_utf8(lines[line].clone()).unwrap();
        prop_assume!(text.contains("\"weight\":1.0"));
        lines[line] = text.replace("\"weight\":1.0", "\"weight\":2.0").into_bytes();
        let error = read(&lines.concat()).unwrap_err();
        let ReadError::Corrupt { from, to } = error else { panic!("{error:?}") };
        prop_assert!((from..=to).contains(&(line as u64 + 1)) && to - from <= 1_001, "{}: {} to {}", line, from, to);
    }
}

#[test]
fn invalid_inputs_have_distinct_errors() {
    let error = |bytes: &[u8]| read(bytes).unwrap_err().to_string();
    assert_eq!(error(b""), "is empty");
    assert!(error(&[0x1f, 0x8b, 8, 0]).contains("gunzip"));
    assert!(error(b"[node]\nid = 1\n").starts_with("line 1: "));
    let text = String::from_utf8(SMALL.clone()).unwrap();
    let newer =
        text.replace("\"format\":1,\"version\":\"0.1.0\"", "\"format\":2,\"colour\":1,\"version\":\"9.0.0\"");
    assert!(error(newer.as_bytes()).contains("has format 2") && error(newer.as_bytes()).contains("9.0.0"));
    assert!(error(&[&SMALL[..], &SMALL[..]].concat()).contains("follows the end mark"));

    let mut failed = Vec::new();
    let writer = BackupWriter::new(&mut failed, &header()).unwrap();
    writer.fail("the file is closed").unwrap();
    assert_eq!(error(&failed), "is not complete: the node failed after line 1: the file is closed");
}

#[test]
fn export_is_readable_but_not_verifiable() {
    let text = String::from_utf8(SMALL.clone()).unwrap();
    let rows: Vec<&str> = text.lines().filter(|line| line.contains("\"value\"")).collect();
    let export = rows.join("\n");
    let mut reader = BackupReader::new(export.as_bytes());
    assert!(matches!(reader.next(), Some(Ok(BackupItem::Row(_)))));
    assert!(reader.header().is_none());
    assert_eq!(read(export.as_bytes()).unwrap(), (13, 0));
    assert!(verify_streamed(export.as_bytes(), 64).is_err());
}
