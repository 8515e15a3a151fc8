//! Fuzzes the reader of SQL dumps.

use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_import::source::{Dump, DumpOptions, Error, Record, Selection};
use std::collections::HashSet;
use std::fmt::Write;
use std::path::Path;
use tempfile::NamedTempFile;

/// Statements and tables that the samples lack.
const OTHER_STATEMENTS: &str = r#"\connect nacos
CREATE TABLE users (username text, password text); ALTER TABLE users ADD COLUMN enabled bool;
INSERT INTO users VALUES ('dana', E'\u00e9\x41\101', b'1'), ('kim', $x$a$x$, 'f'::bool) ON CONFLICT DO NOTHING;
INSERT IGNORE INTO config_info_beta (id, data_id, content, beta_ips) VALUES (-1, 'a', X'41', '127.0.0.1');
INSERT INTO config_info_gray (data_id, content, gray_name, gray_rule) VALUES ('a', 'x', 'g', '{"type":"tag","expr":"t"}');
INSERT INTO his_config_info (data_id, content, op_type, gmt_create) VALUES ('a', 'x', 'I', '2024-03-01T10:00:00.5+08');
UPDATE config_info_beta SET content = 'y' WHERE (id IN (-1, NULL)) AND tenant_id IS NULL; TRUNCATE roles;
DELIMITER ;;
CREATE TRIGGER t ;;
DELIMITER ;
"#;

fn read(file: &Path, bytes: &[u8]) -> Result<Vec<Record>, Error> {
    std::fs::write(file, bytes).expect("written");
    let options =
        DumpOptions { time_zone: Some("+08:00".into()), allow_garbled: true, ..DumpOptions::default() };
    let dump = Dump::open(file, &options, &mut |_, _| {})?;
    let mut records = Vec::new();
    let mut sink = |record| {
        records.push(record);
        Ok(())
    };
    dump.for_each(&Selection::default(), &mut sink).expect("a dump that was opened can be read");
    Ok(records)
}

#[test]
fn a_mutated_dump_is_rejected_at_an_existing_line_or_read_completely() {
    let directory = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../dumps")).expect("samples");
    let mut paths: Vec<_> = directory.map(|entry| entry.expect("an entry").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "sql"));
    paths.sort();
    let mut seeds: Vec<Vec<u8>> = paths.iter().map(|path| std::fs::read(path).expect("a sample")).collect();
    seeds.push(OTHER_STATEMENTS.into());
    seeds.push(format!("\u{feff}{OTHER_STATEMENTS}").encode_utf16().flat_map(u16::to_le_bytes).collect());
    let file = NamedTempFile::new().expect("a file").into_temp_path();
    assert!(seeds.iter().all(|seed| read(&file, seed).is_ok()));
    for_each_input::<(u8, Vec<Mutation>)>(|(which, edits)| {
        // A few edits, because many leave nothing that parses.
        let edits = &edits[..edits.len().min(1 + edits.len() % 3)];
        let bytes = apply(&seeds[usize::from(*which) % seeds.len()], edits);
        match read(&file, &bytes) {
            Ok(records) => {
                let mut keys = HashSet::new();
                for record in records {
                    if let Record::Config(config) = record {
                        assert!(keys.insert(config.version.key));
                    }
                }
            }
            Err(Error::Dump { line, .. }) => {
                assert!((1..=bytes.split(|byte| *byte == b'\n').count() as u64).contains(&line));
            }
            Err(error) => assert!(matches!(error, Error::File(_)), "{error}"),
        }
    });
}

#[test]
fn any_content_survives_each_way_of_quoting() {
    const PIECES: [&str; 16] =
        ["'", "\"", "\\", "\n", "\r", "\t", "\0", ";", "--", "/*", "),(", "`", "$$", "N", "订", "\\."];
    let file = NamedTempFile::new().expect("a file").into_temp_path();
    for_each_input::<Vec<u8>>(|picks| {
        let content: String = picks.iter().map(|pick| PIECES[usize::from(*pick) % PIECES.len()]).collect();
        let escaped =
            content.replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r").replace('\t', r"\t");
        let hex = content.bytes().fold(String::new(), |mut hex, byte| {
            write!(hex, "{byte:02x}").expect("written to memory");
            hex
        });
        let insert = |table, value| format!("INSERT INTO {table} (data_id, content) VALUES ('a', {value});");
        for dump in [
            insert("`config_info`", format!("'{}'", escaped.replace('\'', r"\'"))),
            insert("\"config_info\"", format!("'{}'", content.replace('\'', "''"))),
            insert("config_info", format!("E'{}'", escaped.replace('\'', "''"))),
            insert("config_info", format!("X'{hex}'")),
            format!("COPY config_info (data_id, content) FROM stdin;\na\t{escaped}\n\\.\n"),
        ] {
            let records = read(&file, dump.as_bytes()).expect(&dump);
            assert!(
                matches!(&records[0], Record::Config(config) if config.version.content == content),
                "{dump}"
            );
        }
    });
}
