//! Checks that this crate has no I/O: its dependencies and its use of `std` are restricted.

/// The build check, which has no code; then shared strings, hex digests, networks, port formatting,
/// JSON schemas, serialization, errors and logging.
const ALLOWED: [&str; 10] = [
    "muster-preflight",
    "arcstr",
    "hex",
    "ipnet",
    "itoa",
    "schemars",
    "serde",
    "serde_json",
    "thiserror",
    "tracing",
];

#[test]
fn core_depends_on_nothing_that_does_io() {
    let manifest = include_str!("../Cargo.toml");
    let section =
        manifest.split("[dependencies]").nth(1).and_then(|rest| rest.split("\n[").next()).unwrap_or("");
    let names: Vec<&str> = section.lines().filter_map(|line| line.split(['.', ' ', '=']).next()).collect();
    let names: Vec<&str> = names.into_iter().filter(|name| !name.is_empty()).collect();
    assert_eq!(names, ALLOWED, "domain logic needs no socket, clock, runtime or lock");
}

#[test]
fn core_reads_no_clock_and_opens_nothing() {
    let banned =
        ["std::fs", "std::net", "std::thread", "std::env", "SystemTime", "Instant::now", "Mutex", "RwLock"];
    let mut seen = 0;
    let mut directories = vec![std::path::PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            for word in banned {
                assert!(!text.contains(word), "{} uses {word}", path.display());
            }
            seen += 1;
        }
    }
    assert!(seen > 10, "only {seen} files were checked");
}
