//! Applies commands to users, roles and API keys.

use super::{Reply, Row, RowChange, RowKey, Rows, put, remove};
use crate::access::{
    ADMINISTRATOR, AccessCommand, AccessKey, AccessRow, RedactedString, Role, User, is_group,
};
use std::collections::BTreeMap;

fn key(key: AccessKey) -> RowKey {
    RowKey::Access(key)
}

/// What becomes of a role that a command leaves without users.
#[derive(Clone, Copy)]
pub(super) enum UnassignedRole {
    /// The rule of releases up to 0.6.0, whose log entries must apply as they did.
    Delete,
    /// It stays while it has permissions, as in Nacos.
    Keep,
}

/// Buffers changes on top of the stored rows.
struct AccessTransaction<'r, R> {
    rows: &'r R,
    unassigned: UnassignedRole,
    changed: BTreeMap<AccessKey, Option<AccessRow>>,
}

impl<R: Rows> AccessTransaction<'_, R> {
    fn get(&self, row_key: &AccessKey) -> Result<Option<AccessRow>, R::Error> {
        if let Some(changed) = self.changed.get(row_key) {
            return Ok(changed.clone());
        }
        Ok(match self.rows.get(&key(row_key.clone()))? {
            Some(Row::Access(row)) => Some(*row),
            _ => None,
        })
    }

    fn user(&self, name: &str) -> Result<Option<User>, R::Error> {
        Ok(match self.get(&AccessKey::User(name.to_owned()))? {
            Some(AccessRow::User(user)) => Some(user),
            _ => None,
        })
    }

    fn role(&self, name: &str) -> Result<Role, R::Error> {
        Ok(match self.get(&AccessKey::Role(name.to_owned()))? {
            Some(AccessRow::Role(role)) => role,
            _ => Role::default(),
        })
    }

    fn put_user(&mut self, name: &str, user: User) {
        self.changed.insert(AccessKey::User(name.to_owned()), Some(AccessRow::User(user)));
    }

    fn exists(&self, role: &Role) -> bool {
        match self.unassigned {
            UnassignedRole::Delete => !role.users.is_empty(),
            UnassignedRole::Keep => !role.is_empty(),
        }
    }

    fn put_role(&mut self, name: &str, role: Role) {
        let row = self.exists(&role).then_some(AccessRow::Role(role));
        self.changed.insert(AccessKey::Role(name.to_owned()), row);
    }

    fn assign_role(&mut self, role: &str, name: &str, mut user: User) -> Result<(), R::Error> {
        let mut assigned = self.role(role)?;
        assigned.users.insert(name.to_owned());
        user.roles.insert(role.to_owned());
        self.put_role(role, assigned);
        self.put_user(name, user);
        Ok(())
    }

    fn unassign_role(&mut self, role: &str, name: &str) -> Result<(), R::Error> {
        let mut assigned = self.role(role)?;
        assigned.users.remove(name);
        self.put_role(role, assigned);
        if let Some(mut user) = self.user(name)? {
            user.roles.remove(role);
            let row = (!is_group(name) || !user.roles.is_empty()).then_some(AccessRow::User(user));
            self.changed.insert(AccessKey::User(name.to_owned()), row);
        }
        Ok(())
    }

    fn apply(&mut self, command: &AccessCommand) -> Result<Reply, R::Error> {
        match command {
            AccessCommand::Initialize { token_secret, policy } => {
                for (row_key, row) in [
                    (AccessKey::Policy, AccessRow::Policy(*policy)),
                    (AccessKey::TokenSecret, AccessRow::TokenSecret(token_secret.clone())),
                ] {
                    if self.get(&row_key)?.is_none() {
                        self.changed.insert(row_key, Some(row));
                    }
                }
            }
            AccessCommand::CreateUser { name, user } => {
                if user.is_administrator() && !self.role(ADMINISTRATOR)?.users.is_empty() {
                    return Ok(Reply::Forbidden);
                }
                if self.user(name)?.is_some() {
                    return Ok(Reply::Exists);
                }
                let roles = user.roles.clone();
                self.put_user(name, user.clone());
                for role in roles {
                    self.assign_role(&role, name, user.clone())?;
                }
            }
            AccessCommand::SetPassword { name, password, epoch } => {
                let Some(user) = self.user(name)?.filter(|_| !is_group(name)) else {
                    return Ok(Reply::Missing);
                };
                self.put_user(name, User { password: password.clone(), epoch: *epoch, ..user });
            }
            AccessCommand::DeleteUser { name } => {
                let Some(user) = self.user(name)? else { return Ok(Reply::Missing) };
                if user.is_administrator() {
                    return Ok(Reply::Forbidden);
                }
                for role in &user.roles {
                    self.unassign_role(role, name)?;
                }
                self.changed.insert(AccessKey::User(name.clone()), None);
            }
            AccessCommand::AssignRole { role, user: name } => {
                let Some(user) = self.user(name)? else { return Ok(Reply::Missing) };
                if user.roles.contains(role) {
                    return Ok(Reply::Exists);
                }
                self.assign_role(role, name, user)?;
            }
            AccessCommand::AssignGroupRole { role, group, at } => {
                if !is_group(group) || (role == ADMINISTRATOR && self.role(role)?.users.is_empty()) {
                    return Ok(Reply::Missing);
                }
                let new =
                    || User { password: RedactedString::default(), epoch: 0, roles: [].into(), created: *at };
                let user = self.user(group)?.unwrap_or_else(new);
                if user.roles.contains(role) {
                    return Ok(Reply::Exists);
                }
                self.assign_role(role, group, user)?;
            }
            AccessCommand::UnassignRole { role, user } => {
                let assigned = self.role(role)?.users;
                let removed: Vec<String> = match user {
                    Some(user) => assigned.get(user).cloned().into_iter().collect(),
                    None => assigned.iter().cloned().collect(),
                };
                // Groups do not count: their provider may be down.
                let is_none_left = || assigned.iter().all(|name| is_group(name) || removed.contains(name));
                if role == ADMINISTRATOR && !removed.is_empty() && is_none_left() {
                    return Ok(Reply::Forbidden);
                }
                for name in removed {
                    self.unassign_role(role, &name)?;
                }
                if user.is_none() && self.exists(&self.role(role)?) {
                    self.put_role(role, Role::default());
                }
            }
            AccessCommand::Grant { role, permission } => {
                let mut record = self.role(role)?;
                if !self.exists(&record) {
                    return Ok(Reply::Missing);
                }
                record.permissions.insert(permission.clone());
                self.put_role(role, record);
            }
            AccessCommand::Revoke { role, permission } => {
                let mut record = self.role(role)?;
                if !record.permissions.remove(permission) {
                    return Ok(Reply::Missing);
                }
                self.put_role(role, record);
            }
            AccessCommand::CreateKey { name, key } => {
                let row_key = AccessKey::Key(name.clone());
                if self.get(&row_key)?.is_some() {
                    return Ok(Reply::Exists);
                }
                self.changed.insert(row_key, Some(AccessRow::Key(key.clone())));
            }
            AccessCommand::DeleteKey { name } => {
                let row_key = AccessKey::Key(name.clone());
                if self.get(&row_key)?.is_none() {
                    return Ok(Reply::Missing);
                }
                self.changed.insert(row_key, None);
            }
        }
        Ok(Reply::Done)
    }
}

/// Computes the reply and the row changes for `command`.
///
/// # Errors
/// Fails if `rows` cannot be read.
pub(super) fn run<R: Rows>(
    rows: &R,
    command: &AccessCommand,
    unassigned: UnassignedRole,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let mut transaction = AccessTransaction { rows, unassigned, changed: BTreeMap::new() };
    let reply = transaction.apply(command)?;
    if reply != Reply::Done {
        return Ok((reply, Vec::new()));
    }
    let change = |(row_key, row): (AccessKey, Option<AccessRow>)| match row {
        Some(row) => put(key(row_key), Row::Access(Box::new(row))),
        None => remove(key(row_key)),
    };
    Ok((reply, transaction.changed.into_iter().map(change).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{AuthPolicy, Permission};
    use crate::base::time::Millis;
    use crate::persist::{Command, MemoryRows};

    fn user(roles: &[&str]) -> User {
        User {
            password: RedactedString("h".into()),
            epoch: 1,
            roles: roles.iter().map(|role| (*role).to_owned()).collect(),
            created: Millis(1),
        }
    }

    fn apply_command(rows: &mut MemoryRows, command: AccessCommand) -> Reply {
        rows.run(&Command::Access(Box::new(command))).0
    }

    fn create(rows: &mut MemoryRows, name: &str, roles: &[&str]) -> Reply {
        apply_command(rows, AccessCommand::CreateUser { name: name.into(), user: user(roles) })
    }

    fn role(rows: &MemoryRows, name: &str) -> Option<Role> {
        match rows.0.get(&key(AccessKey::Role(name.into()))) {
            Some(Row::Access(row)) => match &**row {
                AccessRow::Role(role) => Some(role.clone()),
                _ => None,
            },
            _ => None,
        }
    }

    #[test]
    fn a037_only_one_administrator_can_be_bootstrapped() {
        let mut rows = MemoryRows::default();
        assert_eq!(create(&mut rows, "nacos", &[ADMINISTRATOR]), Reply::Done);
        assert_eq!(create(&mut rows, "other", &[ADMINISTRATOR]), Reply::Forbidden);
        assert_eq!(create(&mut rows, "nacos", &[]), Reply::Exists);
        assert!(role(&rows, ADMINISTRATOR).unwrap().users.contains("nacos"));
    }

    #[test]
    fn a030_a031_last_administrator_cannot_be_removed() {
        let mut rows = MemoryRows::default();
        create(&mut rows, "nacos", &[ADMINISTRATOR]);
        create(&mut rows, "dana", &[]);
        let unassign_role = |user: Option<&str>| AccessCommand::UnassignRole {
            role: ADMINISTRATOR.into(),
            user: user.map(Into::into),
        };
        assert_eq!(
            apply_command(&mut rows, AccessCommand::DeleteUser { name: "nacos".into() }),
            Reply::Forbidden
        );
        assert_eq!(apply_command(&mut rows, unassign_role(None)), Reply::Forbidden);
        assert_eq!(
            apply_command(
                &mut rows,
                AccessCommand::AssignRole { role: ADMINISTRATOR.into(), user: "dana".into() }
            ),
            Reply::Done
        );
        assert_eq!(apply_command(&mut rows, unassign_role(Some("nacos"))), Reply::Done);
        assert_eq!(apply_command(&mut rows, unassign_role(Some("dana"))), Reply::Forbidden);
        assert_eq!(apply_command(&mut rows, AccessCommand::DeleteUser { name: "nacos".into() }), Reply::Done);
    }

    #[test]
    fn a033_the_released_command_deletes_a_role_with_its_last_user() {
        let mut rows = MemoryRows::default();
        create(&mut rows, "dana", &[]);
        let grant = || AccessCommand::Grant {
            role: "r".into(),
            permission: Permission::new("dev:*:*", "r").unwrap(),
        };
        assert_eq!(apply_command(&mut rows, grant()), Reply::Missing);
        let assign_role = || AccessCommand::AssignRole { role: "r".into(), user: "dana".into() };
        assert_eq!(
            (apply_command(&mut rows, assign_role()), apply_command(&mut rows, assign_role())),
            (Reply::Done, Reply::Exists)
        );
        assert_eq!(apply_command(&mut rows, grant()), Reply::Done);
        assert_eq!(role(&rows, "r").unwrap().permissions.len(), 1);
        assert_eq!(apply_command(&mut rows, AccessCommand::DeleteUser { name: "dana".into() }), Reply::Done);
        assert_eq!(role(&rows, "r"), None);
        assert_eq!(rows, MemoryRows::default());
    }

    fn assign_group(rows: &mut MemoryRows, role: &str, group: &str) -> Reply {
        apply_command(
            rows,
            AccessCommand::AssignGroupRole { role: role.into(), group: group.into(), at: Millis(1) },
        )
    }

    fn unassign(rows: &mut MemoryRows, role: &str, user: &str) -> Reply {
        apply_command(rows, AccessCommand::UnassignRole { role: role.into(), user: Some(user.into()) })
    }

    #[test]
    fn a_group_exists_only_while_it_has_roles_and_takes_no_password() {
        let (mut rows, group) = (MemoryRows::default(), "oidc-group:dev");
        assert_eq!(assign_group(&mut rows, "a", "dana"), Reply::Missing);
        let replies = ["a", "a", "b"].map(|role| assign_group(&mut rows, role, group));
        assert_eq!(replies, [Reply::Done, Reply::Exists, Reply::Done]);
        let set_password =
            AccessCommand::SetPassword { name: group.into(), password: RedactedString("h".into()), epoch: 1 };
        assert_eq!(apply_command(&mut rows, set_password), Reply::Missing);
        unassign(&mut rows, "a", group);
        assert!(role(&rows, "b").unwrap().users.contains(group));
        unassign(&mut rows, "b", group);
        assert_eq!(rows, MemoryRows::default());
    }

    #[test]
    fn a_group_is_neither_the_first_nor_the_last_administrator() {
        let (mut rows, group) = (MemoryRows::default(), "ldap-group:platform");
        assert_eq!(assign_group(&mut rows, ADMINISTRATOR, group), Reply::Missing);
        create(&mut rows, "nacos", &[ADMINISTRATOR]);
        assert_eq!(assign_group(&mut rows, ADMINISTRATOR, group), Reply::Done);
        assert_eq!(unassign(&mut rows, ADMINISTRATOR, "nacos"), Reply::Forbidden);
        assert_eq!(unassign(&mut rows, ADMINISTRATOR, group), Reply::Done);
    }

    #[test]
    fn initialize_keeps_existing_rows() {
        let mut rows = MemoryRows::default();
        let initialize = |secret: &str, login| AccessCommand::Initialize {
            token_secret: RedactedString(secret.into()),
            policy: AuthPolicy { login_required: login },
        };
        apply_command(&mut rows, initialize("a", true));
        let first = rows.clone();
        assert_eq!(apply_command(&mut rows, initialize("b", false)), Reply::Done);
        assert_eq!(rows, first);
    }

    #[test]
    fn debug_output_redacts_secrets() {
        let command = AccessCommand::CreateUser { name: "dana".into(), user: user(&[]) };
        assert!(format!("{command:?}").contains("password: hidden"));
    }
}
