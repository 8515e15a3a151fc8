//! Copies users with their password hashes, roles and permissions from another server.

use crate::nacos_tokens::{PASSWORD_CHANGED, may_use_nacos_tokens};
use crate::passwords::LOCKED_PREFIX;
use crate::users::validate_name;
use crate::{AccessControl, AccessError};
use muster_api::import_items::{AccessItem, OTHER_HOLDERS};
use muster_core::access::{AccessCommand, Permission, RedactedString, User};
use muster_core::migration::import::{ImportResult, ImportStatus};
use muster_core::persist::outcome::{CreateOutcome, UpdateOutcome};
use ring::digest::{SHA256, digest};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// The password that Nacos up to 2.3 gives its administrator.
const DEFAULT_PASSWORD: &str = "nacos";
/// Anyone can make the node verify a hash, and each step doubles that work. Nacos uses 10.
const BCRYPT_COSTS: RangeInclusive<u32> = 4..=12;

/// Returns the epoch of an imported hash.
/// Any other password change draws a random one, which tells them apart.
fn imported_epoch(hash: &str) -> u64 {
    let digest = digest(&SHA256, hash.as_bytes());
    let epoch = digest.as_ref().iter().take(8).fold(0, |epoch, byte| epoch << 8 | u64::from(*byte));
    // Anyone who knows the default password can get a token from Nacos.
    if hash.starts_with(LOCKED_PREFIX) { epoch | PASSWORD_CHANGED } else { epoch }
}

fn is_imported(user: &User) -> bool {
    user.epoch == imported_epoch(&user.password.0)
}

/// Returns whether a token that `user` got in an earlier `epoch` is still valid, because only an import has
/// replaced the hash.
///
/// The source salts a password anew whenever it is set, so another hash does not mean another password. Such
/// tokens last until they expire, as they do in Nacos.
pub(crate) fn outlives_import(user: &User, epoch: u64) -> bool {
    epoch & PASSWORD_CHANGED != PASSWORD_CHANGED && is_imported(user) && may_use_nacos_tokens(user)
}

/// Returns a hash that no password has. It depends on the source's, so that a repeated import recognizes it.
fn locked_hash(source: Option<&RedactedString>) -> String {
    let source = digest(&SHA256, source.map_or("", |hash| hash.0.as_str()).as_bytes());
    format!("{LOCKED_PREFIX}{:.30}.", hex::encode(source))
}

fn is_acceptable(hash: &str) -> bool {
    ["$2a$", "$2b$", "$2y$"].iter().any(|version| hash.starts_with(version))
        && hash.len() == 60
        && hash.is_ascii()
        && hash.parse::<bcrypt::HashParts>().is_ok_and(|parts| BCRYPT_COSTS.contains(&parts.get_cost()))
}

fn exact_name(name: &str, field: &'static str) -> Result<(), AccessError> {
    if validate_name(name, field)? == name { Ok(()) } else { Err(AccessError::InvalidName) }
}

impl AccessControl {
    /// Compares `item` with the stored data, and writes it unless `dry_run` is set.
    ///
    /// # Errors
    /// Fails if the change cannot be committed.
    pub async fn import(
        &self,
        item: &AccessItem,
        dry_run: bool,
        overwrite: bool,
    ) -> Result<ImportResult, AccessError> {
        match self.import_item(item, dry_run, overwrite).await {
            Err(error @ AccessError::Propose(_)) => Err(error),
            Err(error) => Ok(ImportResult::refused("invalid", error)),
            result => result,
        }
    }

    async fn import_item(
        &self,
        item: &AccessItem,
        dry_run: bool,
        overwrite: bool,
    ) -> Result<ImportResult, AccessError> {
        let accounts = &self.0.accounts;
        let (is_delete, exists) = match item {
            AccessItem::User(name, hash) => {
                return self.import_user(name, hash.as_ref(), dry_run, overwrite).await;
            }
            AccessItem::CompareRole(role, users, permissions) => {
                return Ok(self.compare_role(role, users, permissions));
            }
            AccessItem::DeleteUser(name) => match accounts.user(name) {
                Some(entry) if !is_imported(&entry.user) => {
                    return Ok(ImportStatus::Conflicting.because("written-here"));
                }
                entry => (true, entry.is_some()),
            },
            AccessItem::Role(user, role) | AccessItem::DeleteRole(user, role) => {
                exact_name(role, "role")?;
                let exists = accounts.user(user).is_some_and(|entry| entry.user.roles.contains(role));
                (matches!(item, AccessItem::DeleteRole(..)), exists)
            }
            AccessItem::Permission(role, resource, action)
            | AccessItem::DeletePermission(role, resource, action) => {
                let permission = Permission::new(resource, action)?;
                permission.check_grantable()?;
                (matches!(item, AccessItem::DeletePermission(..)), accounts.is_granted(role, &permission))
            }
        };
        if exists != is_delete {
            return Ok(ImportStatus::Unchanged.into());
        }
        match item {
            _ if dry_run => {}
            AccessItem::User(..) | AccessItem::CompareRole(..) => {}
            AccessItem::DeleteUser(name) => {
                self.delete_user(name).await?;
            }
            AccessItem::Role(user, role) => self.assign_role(role, user).await?,
            AccessItem::DeleteRole(user, role) => {
                self.unassign_role(role, Some(user)).await?;
            }
            AccessItem::Permission(role, resource, action)
            | AccessItem::DeletePermission(role, resource, action) => {
                self.set_permission(role, Permission::new(resource, action)?, !is_delete).await?;
            }
        }
        Ok(if is_delete { ImportStatus::Changed } else { ImportStatus::New }.into())
    }

    fn compare_role(
        &self,
        name: &str,
        users: &BTreeSet<String>,
        permissions: &[(String, String)],
    ) -> ImportResult {
        let Some(role) = self.0.accounts.role(name) else { return ImportStatus::New.into() };
        let permissions: BTreeSet<_> = permissions
            .iter()
            .filter_map(|(resource, action)| Permission::new(resource, action).ok())
            .collect();
        let status = if !role.permissions.is_subset(&permissions) {
            ImportStatus::Conflicting
        } else if role.users.is_empty() {
            // Merging gives nobody a permission that the source does not give.
            ImportStatus::New
        } else {
            ImportStatus::Unchanged
        };
        status.because(if role.users.is_subset(users) { "" } else { OTHER_HOLDERS })
    }

    async fn import_user(
        &self,
        name: &str,
        source: Option<&RedactedString>,
        dry_run: bool,
        overwrite: bool,
    ) -> Result<ImportResult, AccessError> {
        exact_name(name, "username")?;
        let current = self.0.accounts.user(name);
        let stored = current.as_ref().map(|entry| entry.user.password.0.as_str());
        let locked = locked_hash(source);
        let (hash, code) = match source {
            None => (locked, "no-password"),
            Some(RedactedString(hash)) if stored == Some(hash) => (hash.clone(), ""),
            Some(RedactedString(hash)) if !is_acceptable(hash) => (locked, "unusable-hash"),
            Some(_) if stored == Some(&locked) => (locked, "default-password"),
            Some(RedactedString(hash)) => {
                let is_default = self.0.passwords.matches(DEFAULT_PASSWORD, hash).await;
                if is_default { (locked, "default-password") } else { (hash.clone(), "") }
            }
        };
        let result = match &current {
            None => ImportStatus::New.because(code),
            Some(_) if stored == Some(&hash) => ImportStatus::Unchanged.because(code),
            // A source that hides its hashes must not lock a user that a dump brought.
            Some(entry) if is_imported(&entry.user) && source.is_some() => {
                ImportStatus::Changed.because(code)
            }
            // The user has the new password that the import asked for.
            Some(_) if !code.is_empty() => ImportStatus::Unchanged.because("own-password"),
            Some(_) => ImportStatus::Conflicting.because("written-here"),
        };
        if dry_run || !result.status.is_written(overwrite) {
            return Ok(result);
        }
        let name = name.to_owned();
        let epoch = imported_epoch(&hash);
        let password = RedactedString(hash);
        let is_done = if current.is_some() {
            let command = AccessCommand::SetPassword { name, password, epoch };
            self.propose::<UpdateOutcome>(command).await? == UpdateOutcome::Done
        } else {
            let user = User { password, epoch, roles: BTreeSet::new(), created: self.0.clock.date() };
            self.propose::<CreateOutcome>(AccessCommand::CreateUser { name, user }).await?
                == CreateOutcome::Done
        };
        if !is_done {
            return Err(AccessError::Rejected("the user was changed during the import: repeat it".into()));
        }
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bcrypt_hashes_of_bounded_cost_are_accepted() {
        let hash = bcrypt::hash("secret", 4).unwrap();
        let with = |prefix: &str| format!("{prefix}{}", &hash[7..]);
        for prefix in ["$2a$04$", "$2b$10$", "$2y$12$"] {
            assert!(is_acceptable(&with(prefix)), "{prefix}");
        }
        for prefix in ["$2x$10$", "$2a$13$", "$2a$03$", "$2a$10$x", "$2a$é$", ""] {
            assert!(!is_acceptable(&with(prefix)), "{prefix}");
        }
    }

    #[test]
    fn a_locked_hash_is_well_formed_and_matches_no_password() {
        let locked = locked_hash(None);
        assert!(is_acceptable(&locked));
        assert_eq!(imported_epoch(&locked) & PASSWORD_CHANGED, PASSWORD_CHANGED);
        assert_ne!(locked, locked_hash(Some(&RedactedString("other".into()))));
        assert!(!bcrypt::verify("", &locked).unwrap());
    }
}
