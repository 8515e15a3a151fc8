//! Applies commands to users, roles and API keys.

use super::{Change, Reply, Row, RowKey, Rows, put, remove};
use crate::access::{ADMINISTRATOR, AccessKey, AccessRow, Act, Role, User};
use std::collections::BTreeMap;

fn key(key: AccessKey) -> RowKey {
    RowKey::Access(key)
}

/// Buffers changes on top of the stored rows.
struct Draft<'r, R> {
    rows: &'r R,
    changed: BTreeMap<AccessKey, Option<AccessRow>>,
}

impl<R: Rows> Draft<'_, R> {
    fn get(&self, of: &AccessKey) -> Result<Option<AccessRow>, R::Error> {
        if let Some(changed) = self.changed.get(of) {
            return Ok(changed.clone());
        }
        Ok(match self.rows.get(&key(of.clone()))? {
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

    /// Deletes a role without users, so that a later role of the same name does not inherit its permissions.
    fn put_role(&mut self, name: &str, role: Role) {
        let row = (!role.users.is_empty()).then_some(AccessRow::Role(role));
        self.changed.insert(AccessKey::Role(name.to_owned()), row);
    }

    fn bind(&mut self, role: &str, name: &str, mut user: User) -> Result<(), R::Error> {
        let mut bound = self.role(role)?;
        bound.users.insert(name.to_owned());
        user.roles.insert(role.to_owned());
        self.put_role(role, bound);
        self.put_user(name, user);
        Ok(())
    }

    fn unbind(&mut self, role: &str, name: &str) -> Result<(), R::Error> {
        let mut bound = self.role(role)?;
        bound.users.remove(name);
        self.put_role(role, bound);
        if let Some(mut user) = self.user(name)? {
            user.roles.remove(role);
            self.put_user(name, user);
        }
        Ok(())
    }

    fn act(&mut self, act: &Act) -> Result<Reply, R::Error> {
        match act {
            Act::Begin { tokens, policy } => {
                for (of, row) in [
                    (AccessKey::Policy, AccessRow::Policy(*policy)),
                    (AccessKey::Tokens, AccessRow::Tokens(tokens.clone())),
                ] {
                    if self.get(&of)?.is_none() {
                        self.changed.insert(of, Some(row));
                    }
                }
            }
            Act::CreateUser { name, user } => {
                if user.is_administrator() && !self.role(ADMINISTRATOR)?.users.is_empty() {
                    return Ok(Reply::Forbidden);
                }
                if self.user(name)?.is_some() {
                    return Ok(Reply::Exists);
                }
                let roles = user.roles.clone();
                self.put_user(name, user.clone());
                for role in roles {
                    self.bind(&role, name, user.clone())?;
                }
            }
            Act::SetPassword { name, password, epoch } => {
                let Some(user) = self.user(name)? else { return Ok(Reply::Missing) };
                self.put_user(name, User { password: password.clone(), epoch: *epoch, ..user });
            }
            Act::DeleteUser { name } => {
                let Some(user) = self.user(name)? else { return Ok(Reply::Missing) };
                if user.is_administrator() {
                    return Ok(Reply::Forbidden);
                }
                for role in &user.roles {
                    self.unbind(role, name)?;
                }
                self.changed.insert(AccessKey::User(name.clone()), None);
            }
            Act::Bind { role, user: name } => {
                let Some(user) = self.user(name)? else { return Ok(Reply::Missing) };
                if user.roles.contains(role) {
                    return Ok(Reply::Exists);
                }
                self.bind(role, name, user)?;
            }
            Act::Unbind { role, user } => {
                let bound = self.role(role)?.users;
                let gone: Vec<String> = match user {
                    Some(user) => bound.get(user).cloned().into_iter().collect(),
                    None => bound.iter().cloned().collect(),
                };
                if role == ADMINISTRATOR && !gone.is_empty() && gone.len() == bound.len() {
                    return Ok(Reply::Forbidden);
                }
                for name in gone {
                    self.unbind(role, &name)?;
                }
            }
            Act::Allow { role, permission } => {
                let mut allowed = self.role(role)?;
                if allowed.users.is_empty() {
                    return Ok(Reply::Missing);
                }
                allowed.permissions.insert(permission.clone());
                self.put_role(role, allowed);
            }
            Act::Deny { role, permission } => {
                let mut denied = self.role(role)?;
                if !denied.permissions.remove(permission) {
                    return Ok(Reply::Missing);
                }
                self.put_role(role, denied);
            }
            Act::CreateKey { name, key } => {
                let of = AccessKey::Key(name.clone());
                if self.get(&of)?.is_some() {
                    return Ok(Reply::Exists);
                }
                self.changed.insert(of, Some(AccessRow::Key(key.clone())));
            }
            Act::DeleteKey { name } => {
                let of = AccessKey::Key(name.clone());
                if self.get(&of)?.is_none() {
                    return Ok(Reply::Missing);
                }
                self.changed.insert(of, None);
            }
        }
        Ok(Reply::Done)
    }
}

/// Computes the reply and the row changes for `act`.
///
/// # Errors
/// Fails if `rows` cannot be read.
pub(super) fn run<R: Rows>(rows: &R, act: &Act) -> Result<(Reply, Vec<Change>), R::Error> {
    let mut draft = Draft { rows, changed: BTreeMap::new() };
    let reply = draft.act(act)?;
    if reply != Reply::Done {
        return Ok((reply, Vec::new()));
    }
    let change = |(of, row): (AccessKey, Option<AccessRow>)| match row {
        Some(row) => put(key(of), Row::Access(Box::new(row))),
        None => remove(key(of)),
    };
    Ok((reply, draft.changed.into_iter().map(change).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Hidden, Permission, Policy};
    use crate::persist::{Command, MemoryRows};
    use crate::time::Millis;

    fn user(roles: &[&str]) -> User {
        User {
            password: Hidden("h".into()),
            epoch: 1,
            roles: roles.iter().map(|role| (*role).to_owned()).collect(),
            created: Millis(1),
        }
    }

    fn act(rows: &mut MemoryRows, act: Act) -> Reply {
        rows.run(&Command::Access(Box::new(act))).0
    }

    fn create(rows: &mut MemoryRows, name: &str, roles: &[&str]) -> Reply {
        act(rows, Act::CreateUser { name: name.into(), user: user(roles) })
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
    fn a037_there_is_one_first_administrator() {
        let mut rows = MemoryRows::default();
        assert_eq!(create(&mut rows, "nacos", &[ADMINISTRATOR]), Reply::Done);
        assert_eq!(create(&mut rows, "other", &[ADMINISTRATOR]), Reply::Forbidden);
        assert_eq!(create(&mut rows, "nacos", &[]), Reply::Exists);
        assert!(role(&rows, ADMINISTRATOR).unwrap().users.contains("nacos"));
    }

    #[test]
    fn a030_a031_the_last_administrator_stays() {
        let mut rows = MemoryRows::default();
        create(&mut rows, "nacos", &[ADMINISTRATOR]);
        create(&mut rows, "dana", &[]);
        let unbind =
            |user: Option<&str>| Act::Unbind { role: ADMINISTRATOR.into(), user: user.map(Into::into) };
        assert_eq!(act(&mut rows, Act::DeleteUser { name: "nacos".into() }), Reply::Forbidden);
        assert_eq!(act(&mut rows, unbind(None)), Reply::Forbidden);
        assert_eq!(
            act(&mut rows, Act::Bind { role: ADMINISTRATOR.into(), user: "dana".into() }),
            Reply::Done
        );
        assert_eq!(act(&mut rows, unbind(Some("nacos"))), Reply::Done);
        assert_eq!(act(&mut rows, unbind(Some("dana"))), Reply::Forbidden);
        assert_eq!(act(&mut rows, Act::DeleteUser { name: "nacos".into() }), Reply::Done);
    }

    #[test]
    fn a033_a_role_is_there_while_somebody_has_it() {
        let mut rows = MemoryRows::default();
        create(&mut rows, "dana", &[]);
        let allow = || Act::Allow { role: "r".into(), permission: Permission::new("dev:*:*", "r").unwrap() };
        assert_eq!(act(&mut rows, allow()), Reply::Missing);
        let bind = || Act::Bind { role: "r".into(), user: "dana".into() };
        assert_eq!((act(&mut rows, bind()), act(&mut rows, bind())), (Reply::Done, Reply::Exists));
        assert_eq!(act(&mut rows, allow()), Reply::Done);
        assert_eq!(role(&rows, "r").unwrap().permissions.len(), 1);
        assert_eq!(act(&mut rows, Act::DeleteUser { name: "dana".into() }), Reply::Done);
        assert_eq!(role(&rows, "r"), None);
        assert_eq!(rows, MemoryRows::default());
    }

    #[test]
    fn what_a_group_began_with_stays() {
        let mut rows = MemoryRows::default();
        let begin =
            |tokens: &str, login| Act::Begin { tokens: Hidden(tokens.into()), policy: Policy { login } };
        act(&mut rows, begin("a", true));
        let first = rows.clone();
        assert_eq!(act(&mut rows, begin("b", false)), Reply::Done);
        assert_eq!(rows, first);
    }

    #[test]
    fn no_secret_is_in_a_debug_text() {
        let act = Act::CreateUser { name: "dana".into(), user: user(&[]) };
        assert!(format!("{act:?}").contains("password: hidden"));
    }
}
