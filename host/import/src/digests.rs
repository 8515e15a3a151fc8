//! The MD5s of the configurations on both sides of a link.

use super::link::LinkStart;
use super::report::Report;
use crate::source::{Digest, Selection, Server};
use muster_api::migration::{ListMigrationDigests, MigrationDigest};
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use muster_core::base::ids::PUBLIC;
use muster_core::config::{CIPHER_PREFIX, ConfigKey, canonical_namespace};
use muster_core::migration::{Decision, MigrationSide, ThreeWay};
use std::collections::{BTreeMap, BTreeSet};

/// The selected configurations of the source.
pub(super) type Listing = BTreeMap<ConfigKey, Digest>;

/// Lists the source.
/// It may not reveal namespaces that were never created, so those of `target` are searched too.
pub(super) async fn list_source(
    source: &Server,
    selection: &Selection,
    target: &TargetDigests,
) -> Result<Listing, crate::source::Error> {
    let mut namespaces: BTreeSet<_> =
        selection.namespaces.iter().map(|id| canonical_namespace(id).to_owned()).collect();
    if namespaces.is_empty() {
        let used: BTreeSet<_> = target.items.keys().map(ConfigKey::namespace).chain([PUBLIC]).collect();
        namespaces.extend(used.into_iter().map(str::to_owned));
        namespaces.extend(source.namespaces().await?.into_iter().map(|namespace| namespace.id));
    }
    let mut listing = Listing::new();
    for namespace in &namespaces {
        let selected =
            source.digests(namespace).await?.into_iter().filter(|digest| selection.has_config(&digest.key));
        listing.extend(selected.map(|digest| (digest.key.clone(), digest)));
    }
    Ok(listing)
}

/// The selected configurations of Muster, and their bases.
#[derive(Default)]
pub(super) struct TargetDigests {
    revision: Option<String>,
    pub items: BTreeMap<ConfigKey, MigrationDigest>,
}

impl TargetDigests {
    /// Reads them again if anything has changed.
    pub(super) async fn refresh(
        &mut self,
        server: &NodeClient,
        selection: &Selection,
    ) -> Result<(), Failure> {
        let request = ListMigrationDigests { revision: self.revision.clone(), after: None };
        let mut page = server.call(&request).await?.data;
        let revision = Some(page.revision.clone());
        let mut items = BTreeMap::new();
        if revision == self.revision {
            return Ok(());
        }
        loop {
            let selected = page.items.into_iter().filter(|item| selection.has_config(&item.key));
            items.extend(selected.map(|item| (item.key.clone(), item)));
            if page.next.is_none() {
                *self = Self { revision, items };
                return Ok(());
            }
            page = server.call(&ListMigrationDigests { revision: None, after: page.next }).await?.data;
        }
    }

    /// Returns the MD5s of every configuration that either side has or had.
    pub(super) fn compare<'a>(
        &'a self,
        listing: &'a Listing,
    ) -> impl Iterator<Item = (&'a ConfigKey, ThreeWay)> {
        let keys = listing.keys().chain(self.items.keys().filter(|key| !listing.contains_key(key)));
        keys.map(|key| {
            let (muster, base) = self.items.get(key).map(|item| (item.md5, item.base)).unwrap_or_default();
            (key, ThreeWay { nacos: listing.get(key).and_then(|digest| digest.md5), muster, base })
        })
    }
}

/// Adds to the plan what a link does with configurations. With a first copy, the plan lists the rest already.
pub(super) async fn plan(
    (server, source): (&NodeClient, &Server),
    selection: &Selection,
    link: &LinkStart,
    copies_secrets: bool,
    report: &mut Report,
) -> Result<(), Failure> {
    if !source.has_configs() {
        return Ok(());
    }
    let writable = link.writable;
    let has_first_copy = link.has_first_copy();
    report.notes.push(
        match writable {
            MigrationSide::Nacos => {
                "configurations are writable in Nacos, and Muster refuses changes. Only Dubbo's metadata is \
             published in Nacos, until `muster migration switch muster`"
            }
            MigrationSide::Muster => {
                "configurations are writable in Muster, and every change is published or \
            deleted in Nacos"
            }
        }
        .into(),
    );
    let mut target = TargetDigests::default();
    target.refresh(server, selection).await?;
    let listing = list_source(source, selection, &target).await?;
    for (key, md5s) in target.compare(&listing) {
        let is_withheld = !copies_secrets && target.items.get(key).is_some_and(|item| item.secret);
        let is_cipher = key.data_id().starts_with(CIPHER_PREFIX);
        let note = match (md5s.decide(key, writable), md5s.muster) {
            (Decision::CopyTo(MigrationSide::Nacos) | Decision::Defer, Some(_))
                if is_withheld || is_cipher =>
            {
                "these secrets will not be published in Nacos"
            }
            (Decision::CopyTo(MigrationSide::Nacos), Some(_)) => {
                "these configurations will be published in Nacos"
            }
            (Decision::CopyTo(MigrationSide::Nacos), None) => "these configurations will be deleted in Nacos",
            (Decision::Defer, _) => "these configurations will be published in Nacos once Muster is writable",
            (Decision::CopyTo(MigrationSide::Muster), _) if !has_first_copy => {
                "these configurations will be published or deleted in Muster"
            }
            (Decision::Conflict(_), _) if !has_first_copy => {
                "these configurations are in conflict, and stay as they are"
            }
            (Decision::Equal | Decision::CopyTo(_) | Decision::Conflict(_), _) => continue,
        };
        report.note(note, key.to_string());
    }
    Ok(())
}
