//! `muster access key add --out`: creates an API key in a way that can be repeated, and resumed.
//!
//! The node returns a key only once. So the file first gets a placeholder. If a later run finds that, and the
//! key exists, nobody has received the key, and it can be replaced.

use crate::node_api::NodeClient;
use crate::output::date;
use crate::{Failure, print_line};
use http::header::AUTHORIZATION;
use muster_api::access::{ApiKey, CreateKey, DeleteKey, GetCaller, ListKeys};
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_base::text::read_text;
use muster_core::access::Permission;
use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// Succeeds if the key exists as requested, and is in the file at `path`. Replaces no key that was stored.
pub(super) async fn ensure(server: &NodeClient, request: &CreateKey, path: &Path) -> Result<(), Failure> {
    let name = request.name.trim();
    let file = path.display();
    let placeholder = format!("creating the API key {name} was interrupted; repeat the command");
    let stored = read(path).map_err(Failure::file("read", path))?;
    let existing = server.call(&ListKeys {}).await?.data.into_iter().find(|key| key.name == name);
    match existing {
        None if stored.is_empty() => write(path, &placeholder)?,
        None if stored == placeholder => {}
        None => {
            return Err(Failure::failed(format!(
                "there is no API key {name}, but {file} is not empty; remove it, or choose another file"
            )));
        }
        Some(_) if stored == placeholder => drop(server.call(&DeleteKey { name: name.to_owned() }).await?),
        Some(key) => {
            let difference = if !is_as_requested(&key, request) {
                "with other permissions or another lifetime".to_owned()
            } else if is_valid_key(server, name, &stored).await? {
                print_line(&format!("API key {name} already exists, and is in {file}."));
                return Ok(());
            } else {
                format!("but has expired or is not in {file}")
            };
            return Err(Failure::failed(format!(
                "API key {name} already exists, {difference}. Nothing was changed. Choose another name, or \
                 revoke it with `muster access key remove`"
            )));
        }
    }
    let created = server.call(request).await.inspect_err(|failure| {
        // After a refusal, a key of this name would be someone else's.
        if failure.error.is_denied() || failure.error.has_code(muster_api::codes::PARAMETER_VALIDATE_ERROR) {
            drop(fs::remove_file(path));
        }
    });
    let created = created?.data;
    write(path, &created.key)?;
    let expiry = date(created.until.unwrap_or_default());
    print_line(&format!("Created API key {name} in {file}. It expires on {expiry}."));
    Ok(())
}

/// Returns the text of the file, which is empty if there is none.
fn read(path: &Path) -> io::Result<String> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        // Writing replaces the file, which must not happen to a device.
        Ok(metadata) if !metadata.is_file() => Err(io::Error::other("not a regular file")),
        _ => Ok(read_text(path)?.trim().to_owned()),
    }
}

fn write(path: &Path, line: &str) -> Result<(), Failure> {
    atomic_file::write(path, format!("{line}\n").as_bytes(), PRIVATE, Fsync::FileAndDirectory)
        .map_err(Failure::file("write", path))
}

fn is_as_requested(key: &ApiKey, request: &CreateKey) -> bool {
    let items = request.permissions.split(',').map(str::trim).filter(|item| !item.is_empty());
    let parse = |(resource, action)| Permission::new(resource, action).ok();
    let wanted: BTreeSet<_> = items.map(|item| item.rsplit_once('=').and_then(parse)).collect();
    let granted = key.permissions.iter().map(|one| Permission::new(&one.resource, &one.action).ok());
    // The node reads its clock once for each of the two dates.
    let days = key.until.map(|until| until.saturating_sub(key.created).saturating_add(DAY_MS / 2) / DAY_MS);
    wanted == granted.collect() && days == request.days
}

/// Returns whether the node accepts `text` as the key `name`.
async fn is_valid_key(server: &NodeClient, name: &str, text: &str) -> Result<bool, Failure> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(false);
    }
    let header = format!("Bearer {text}");
    match server.send(&GetCaller {}, |request| request.with_header(AUTHORIZATION.as_str(), header)).await {
        Ok(caller) => Ok(caller.data.name == Some(format!("key:{name}"))),
        Err(failure) if failure.error.is_denied() => Ok(false),
        Err(failure) => Err(failure.into()),
    }
}
