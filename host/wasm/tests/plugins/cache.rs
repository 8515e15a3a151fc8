//! The compiled code cache, which loads only what this installation wrote.

use crate::support::*;
use muster_wasm::PluginHostOptions;
use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

async fn start(dir: &Path) -> HostFixture {
    HostFixture::with(PluginHostOptions { cache_dir: Some(dir.to_owned()), ..options() }).await
}

fn compiled(dir: &Path) -> Vec<PathBuf> {
    let Ok(files) = fs::read_dir(dir) else { return Vec::new() };
    let paths = files.flatten().map(|file| file.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "cwasm")).collect()
}

fn modified(path: &Path) -> std::time::SystemTime {
    fs::metadata(path).unwrap().modified().unwrap()
}

#[tokio::test]
async fn second_start_uses_cached_code() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("cache");
    start(&dir).await.assert_still_serves().await;
    let [file] = compiled(&dir).try_into().unwrap();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&dir), mode(&file), mode(&dir.join("key"))), (0o700, 0o600, 0o600));
    let before = modified(&file);
    start(&dir).await.assert_still_serves().await;
    assert_eq!(compiled(&dir), std::slice::from_ref(&file));
    assert_eq!(modified(&file), before, "the component was recompiled");
}

#[tokio::test]
async fn least_recently_used_code_is_evicted_unless_in_use() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("cache");
    let fixture = start(&dir).await;
    let [good] = compiled(&dir).try_into().unwrap();
    let touch = |path: &Path, second| {
        let at = UNIX_EPOCH + Duration::from_secs(second);
        let file = fs::File::options().create(true).append(true).open(path).unwrap();
        file.set_times(fs::FileTimes::new().set_accessed(at)).unwrap();
        file
    };
    let (large, small) = (dir.join("large.cwasm"), dir.join("small.cwasm"));
    drop(touch(&good, 0));
    // A sparse file of 512 MiB.
    touch(&large, 1).set_len(512 << 20).unwrap();
    fs::write(&small, b"1").unwrap();
    drop(touch(&small, 2));
    fixture.check("does_nothing").await;
    assert_eq!((good.exists(), large.exists(), small.exists()), (true, false, true));
    fixture.assert_still_serves().await;
}

/// Modifies the cache's only file, restarts, and returns whether the file was replaced.
async fn replaced_after(change: impl FnOnce(&Path, &Path)) -> bool {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("cache");
    start(&dir).await;
    let [file] = compiled(&dir).try_into().unwrap();
    let original = fs::read(&file).unwrap();
    change(&dir, &file);
    start(&dir).await.assert_still_serves().await;
    let rewritten = fs::read(&file).unwrap();
    rewritten.len() == original.len() && start(&dir).await.host.health_check("good").is_some()
}

#[tokio::test]
async fn modified_file_is_recompiled() {
    let change = |_: &Path, file: &Path| {
        let mut bytes = fs::read(file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(file, bytes).unwrap();
    };
    assert!(replaced_after(change).await);
}

#[tokio::test]
async fn short_empty_and_foreign_files_are_recompiled() {
    assert!(replaced_after(|_, file| fs::write(file, b"short").unwrap()).await);
    assert!(replaced_after(|_, file| fs::write(file, b"").unwrap()).await);
    // Authenticated with another node's key.
    assert!(replaced_after(|dir, _| fs::write(dir.join("key"), [7; 32]).unwrap()).await);
    assert!(replaced_after(|dir, _| fs::write(dir.join("key"), b"damaged").unwrap()).await);
}

#[tokio::test]
async fn renamed_file_is_rejected() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("cache");
    let fixture = start(&dir).await;
    let [good] = compiled(&dir).try_into().unwrap();
    fixture.check("does_nothing").await;
    let other = compiled(&dir).into_iter().find(|path| *path != good).unwrap();
    let original = fs::read(&good).unwrap();
    fs::write(&good, fs::read(&other).unwrap()).unwrap();
    let fixture = start(&dir).await;
    fixture.assert_still_serves().await;
    assert_eq!(fs::read(&good).unwrap().len(), original.len(), "the correct code was restored");
}

#[tokio::test]
async fn world_writable_file_is_rejected() {
    let make_world_writable = |_: &Path, file: &Path| {
        fs::set_permissions(file, fs::Permissions::from_mode(0o666)).unwrap();
    };
    assert!(replaced_after(make_world_writable).await);
}

#[tokio::test]
async fn non_private_directory_is_not_used() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("cache");
    fs::create_dir(&dir).unwrap();
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)).unwrap();
    start(&dir).await.assert_still_serves().await;
    assert!(compiled(&dir).is_empty());
    let link = root.path().join("link");
    let real = root.path().join("real");
    fs::create_dir(&real).unwrap();
    fs::set_permissions(&real, fs::Permissions::from_mode(0o700)).unwrap();
    std::os::unix::fs::symlink(&real, &link).unwrap();
    start(&link).await.assert_still_serves().await;
    assert!(compiled(&real).is_empty(), "the cache followed a symbolic link");
}
