//! Names the items that only Muster has.
//!
//! Without `--two-way`, nothing records what an earlier run has copied. So an item that was deleted in the
//! source while the command was stopped looks like one that was created on Muster. Both stay, and are named
//! once.

use super::{NacosLink, Stop};
use crate::digests::{Listing, TargetDigests, list_source};
use crate::entry::{EntryId, Kind, Label};
use crate::services;
use crate::source::ServiceName;
use muster_api::Route;
use muster_api::access::{AccountPage, ListPermissions, ListRoles, ListUsers, RolePermission};
use muster_api::common::Page;
use muster_api::views::{ListServiceSummaries, ServiceSummary};
use muster_command::Failure;
use muster_core::access::ADMINISTRATOR;
use std::collections::BTreeSet;

/// Requested page size of the lists of accounts; the node may return less.
const PAGE_SIZE: u32 = 1_000;

impl NacosLink<'_> {
    fn name_leftover(&self, label: &Label) {
        self.status.borrow_mut().add_leftover(format!(
            "{label} is only on Muster; if it was deleted in Nacos, delete it on Muster too"
        ));
    }

    /// Names the configurations that are missing from the source's `listing`.
    pub(super) async fn name_leftover_configs(&self, listing: &Listing) -> Result<(), Stop> {
        if !self.selection.configs || !self.source.has_configs() {
            return Ok(());
        }
        let mut target = TargetDigests::default();
        target.refresh(self.server, &self.selection).await?;
        target.items.retain(|key, item| item.md5.is_some() && !listing.contains_key(key));
        if target.items.is_empty() {
            return Ok(());
        }
        // Paging can miss an item, and the source does not reveal every namespace.
        let second = self.accept(list_source(self.source, &self.selection, &target).await).await?;
        for key in target.items.into_keys().filter(|key| !second.contains_key(key)) {
            self.name_leftover(&EntryId::Version(key, String::new()).label());
        }
        Ok(())
    }

    /// Names the users, roles and permissions that are not among those `shared` with the source.
    /// Administrators are omitted, because every cluster has its own.
    pub(super) async fn name_leftover_accounts(&self, shared: &BTreeSet<EntryId>) -> Result<(), Failure> {
        let users = self.read_pages(|page| ListUsers { username: None, page }).await?;
        let roles = self.read_pages(|page| ListRoles { role: None, username: None, page }).await?;
        let permissions = self.read_pages(|page| ListPermissions { role: None, page }).await?;
        let (administrators, roles): (Vec<_>, Vec<_>) =
            roles.into_iter().partition(|one| one.role == ADMINISTRATOR);
        let is_administrator = |user: &String| administrators.iter().any(|one| one.username == *user);
        let users = users.into_iter().map(|one| one.username).filter(|user| !is_administrator(user));
        let roles = roles.into_iter().map(|one| EntryId::Role(one.username, one.role));
        let permissions = permissions.into_iter().map(|RolePermission { role, permission }| {
            EntryId::Permission(role, permission.resource, permission.action)
        });
        for id in users.map(EntryId::User).chain(roles).chain(permissions).filter(|id| !shared.contains(id)) {
            self.name_leftover(&id.label());
        }
        Ok(())
    }

    async fn read_pages<T, R>(&self, request: impl Fn(AccountPage) -> R) -> Result<Vec<T>, Failure>
    where
        R: Route<Response = Page<T>>,
    {
        let mut items = Vec::new();
        for number in 1.. {
            let page = AccountPage { search: None, page_no: Some(number), page_size: Some(PAGE_SIZE) };
            let page = self.server.call(&request(page)).await?.data;
            items.extend(page.page_items);
            if number as usize >= page.pages_available {
                break;
            }
        }
        Ok(items)
    }

    /// Returns the services of Muster that have persistent instances.
    pub(super) async fn persistent_services(&self) -> Result<BTreeSet<ServiceName>, Failure> {
        let services = self.server.call(&ListServiceSummaries::default()).await?.data.services;
        let name = |ServiceSummary { name, .. }| ServiceName {
            namespace: name.0.namespace().to_owned(),
            group: name.0.group().to_owned(),
            name: name.0.name().to_owned(),
        };
        Ok(services.into_iter().filter(|one| !one.ephemeral && one.health.total > 0).map(name).collect())
    }

    /// Names the persistent instances of a service that the source does not have.
    pub(super) async fn name_leftover_instances(
        &self,
        name: &ServiceName,
        source: Option<&services::DurableService>,
    ) -> Result<(), Failure> {
        let state = services::client(self.server, name).state().await?.filter(|state| !state.ephemeral);
        for instance in state.iter().flat_map(|state| &state.instances) {
            let id = (Kind::Instance, instance.address());
            if !source.is_some_and(|service| service.contains(&id)) {
                self.name_leftover(&services::label(name, &id));
            }
        }
        Ok(())
    }
}
