//! The `files` interface: read-only access to the files that the manifest names, within one directory.

use crate::bindings::since_v0_1_8::files::{Content, FileError, Host};
use crate::policy::call_scope::CallScope;
use crate::sandbox::guest_state::GuestState;
use crate::trace::HostCallSource;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use std::{
    fs::File,
    io::{self, Read as _},
    path::{Component, Path},
    sync::Arc,
};
use tokio::time::Instant;

const MAX_FILE_BYTES: u64 = 1 << 20;

impl Host for GuestState {
    async fn read(&mut self, name: String) -> wasmtime::Result<Result<Content, FileError>> {
        let started = Instant::now();
        let pending = match self.call.begin_host_call("files.read", |_| json!({"name": name}))? {
            HostCallSource::Replayed(result) => return Ok(result),
            HostCallSource::Live(pending) => pending,
        };
        let result = match &self.call.scope {
            CallScope::Lookup(dir, ..) if dir.names.contains(&name) => {
                let dir = Arc::clone(dir);
                let name = name.clone();
                let reading = tokio::task::spawn_blocking(move || read_within(&dir.path, &name));
                self.call.wait(reading).await.unwrap_or(Err(FileError::Unreadable))
            }
            // No manifest change would help; the caller supplies the hint.
            CallScope::Lookup(dir, ..) if dir.withheld.contains(&name) => {
                self.call.deny_withheld();
                Err(FileError::Denied)
            }
            CallScope::Lookup(dir, ..) => {
                let granted = dir.names.clone();
                self.call.deny_name("files", granted, &name);
                Err(FileError::Denied)
            }
            _ => Err(FileError::Denied),
        };
        self.call.log_host_call("files.read", started, || match &result {
            Ok(content) => format!("{name}: {} bytes", content.bytes.len()),
            Err(error) => format!("{name}: {error}"),
        });
        self.call.end_host_call(&pending, started, || result.clone());
        Ok(result)
    }
}

/// Reads `dir`/`name`, following symbolic links only if they resolve within `dir`.
fn read_within(dir: &Path, name: &str) -> Result<Content, FileError> {
    let is_plain_path = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
    if !is_plain_path || name.contains('\0') {
        return Err(FileError::Denied);
    }
    let dir = dir.canonicalize().map_err(file_error)?;
    let path = dir.join(name).canonicalize().map_err(file_error)?;
    if !path.starts_with(&dir) {
        return Err(FileError::Denied);
    }
    // Opening a FIFO would block forever.
    if !path.metadata().map_err(file_error)?.is_file() {
        return Err(FileError::Unreadable);
    }
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(file_error)?;
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).map_err(file_error)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(FileError::TooLarge);
    }
    let stamp = hex::encode(&Sha256::digest(&bytes)[..16]);
    Ok(Content { bytes, stamp })
}

fn file_error(error: io::Error) -> FileError {
    match error.kind() {
        io::ErrorKind::NotFound => FileError::Missing,
        _ => FileError::Unreadable,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::symlink};

    fn simplify(result: Result<Content, FileError>) -> Result<Vec<u8>, String> {
        result.map(|content| content.bytes).map_err(|error| format!("{error:?}"))
    }

    #[test]
    fn paths_outside_the_directory_are_denied() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("conf");
        fs::create_dir_all(dir.join("sub")).unwrap();
        fs::write(root.path().join("secret"), "no").unwrap();
        fs::write(dir.join("sub/list"), "yes").unwrap();
        symlink("../secret", dir.join("escape")).unwrap();
        symlink("sub/list", dir.join("inside")).unwrap();
        symlink("..", dir.join("up")).unwrap();
        let read = |name: &str| simplify(read_within(&dir, name));
        let denied = format!("{:?}", FileError::Denied);
        for name in ["../secret", "/etc/passwd", "escape", "up/secret", "sub/../../secret", "./sub/../list\0"]
        {
            assert_eq!(read(name), Err(denied.clone()), "{name:?}");
        }
        assert_eq!(read("sub/list"), Ok(b"yes".to_vec()));
        assert_eq!(read("inside"), Ok(b"yes".to_vec()), "links within the directory are allowed");
        assert_eq!(read("absent"), Err(format!("{:?}", FileError::Missing)));
        assert_eq!(read("sub"), Err(format!("{:?}", FileError::Unreadable)));
    }

    #[test]
    fn file_over_one_mebibyte_is_rejected() {
        let root = tempfile::tempdir().unwrap();
        let write = |size| fs::write(root.path().join("f"), vec![0; size]).unwrap();
        write(1 << 20);
        assert!(read_within(root.path(), "f").is_ok());
        write((1 << 20) + 1);
        assert_eq!(simplify(read_within(root.path(), "f")), Err(format!("{:?}", FileError::TooLarge)));
    }

    #[test]
    fn the_stamp_changes_with_the_content() {
        let root = tempfile::tempdir().unwrap();
        let stamp = |text| {
            fs::write(root.path().join("f"), text).unwrap();
            read_within(root.path(), "f").map(|content| content.stamp).ok()
        };
        assert_eq!(stamp("a"), stamp("a"));
        assert_ne!(stamp("a"), stamp("b"));
    }
}
