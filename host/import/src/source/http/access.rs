//! Reads users, role bindings and permissions.

use super::api::{Api, PAGE_SIZE, text};
use crate::source::error::Error;
use crate::source::normalize;
use crate::source::notice::Notices;
use crate::source::record::{Permission, Record, RoleBinding};
use serde_json::Value;

/// Reads the members that identify an item.
fn identity<const N: usize>(item: &Value, names: [&str; N]) -> Option<([String; N], ())> {
    names.iter().all(|name| item[name].is_string()).then(|| (names.map(|name| text(item, name)), ()))
}

impl Api {
    pub(super) async fn access(&self, notices: &mut Notices) -> Result<Vec<Record>, Error> {
        let query = [("search", "accurate")];
        let user = |item: &Value| Some((item["username"].as_str()?.to_owned(), text(item, "password")));
        let users =
            self.list(self.pick("/v1/auth/users", "/v3/auth/user/list"), &query, PAGE_SIZE, &user).await?;
        let role = |item: &Value| identity(item, ["username", "role"]);
        let roles =
            self.list(self.pick("/v1/auth/roles", "/v3/auth/role/list"), &query, PAGE_SIZE, &role).await?;
        let permission = |item: &Value| identity(item, ["role", "resource", "action"]);
        let path = self.pick("/v1/auth/permissions", "/v3/auth/permission/list");
        let permissions = self.list(path, &query, PAGE_SIZE, &permission).await?;

        let users = users.iter().map(|(name, hash)| Record::User(normalize::user(name, hash, true, notices)));
        let roles = roles.into_keys().map(|[user, role]| Record::Role(RoleBinding { user, role }));
        let permissions = permissions
            .into_keys()
            .map(|[role, resource, action]| Record::Permission(Permission { role, resource, action }));
        Ok(users.chain(roles).chain(permissions).collect())
    }
}
