//! The files of the web console, from the committed build in `dist`.

/// The path below `dist` and the content of each file.
pub static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
