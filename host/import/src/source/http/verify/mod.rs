//! Compares what clients get from a source and from Muster.
//!
//! It has its own listings and reads responses as they are sent, so that it cannot repeat a mistake
//! of the import.

mod compare;
mod listing;
mod side;

pub use side::Endpoint;

use super::Server;
use crate::source::selection::Selection;
use futures_util::{StreamExt, stream};
use muster_core::base::ids::PUBLIC;
use muster_core::config::ConfigKey;
use side::{Fault, Generation, Name, Side};
use std::collections::BTreeSet;
use std::time::Duration;

/// Items that are read at the same time.
const CONCURRENCY: usize = 8;
/// Pause before differences are read again. It exceeds the default interval of `--follow`.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Consecutive items without a response, after which a server counts as down.
const MAX_UNANSWERED: usize = 2 * CONCURRENCY;

/// An item that differs, or that could not be read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
pub struct ItemProblem {
    /// `config`, `service` or `listing`.
    pub kind: &'static str,
    /// `NAMESPACE/GROUP/NAME`, or what was listed.
    pub name: String,
    /// The difference or failure. It has no contents and no metadata values.
    pub reason: String,
}

/// The result of [`Server::verify`].
#[derive(Debug, Default)]
pub struct Verification {
    /// Configurations that were read from both sides.
    pub configs: usize,
    /// Services whose instance lists were read from both sides.
    pub services: usize,
    /// The items that differed in two readings.
    pub differences: Vec<ItemProblem>,
    /// The items that could not be compared.
    pub unreadable: Vec<ItemProblem>,
    /// The items that the source does not have or cannot list.
    pub notes: Vec<&'static str>,
}

enum Item {
    /// `has_literal` is set if Nacos 1 or 2 lists it under the tenant `public`, which is not its default one.
    Config {
        name: Name,
        has_literal: bool,
    },
    Service(Name),
}

impl Item {
    fn finding(&self, reason: String) -> ItemProblem {
        let (kind, name) = match self {
            Self::Config { name, .. } => ("config", name),
            Self::Service(name) => ("service", name),
        };
        ItemProblem { kind, name: format!("{}/{}/{}", name.namespace, name.group, name.name), reason }
    }
}

struct Sides<'a, T> {
    source: Side<'a, Server>,
    target: Side<'a, T>,
}

impl<T: Endpoint> Sides<'_, T> {
    /// Reads an item from both sides, and describes each difference.
    async fn differences(&self, item: &Item) -> Result<Vec<String>, Fault> {
        let source = &self.source;
        let target = &self.target;
        match item {
            Item::Config { name, has_literal } => {
                let (theirs, ours) = tokio::try_join!(source.content(name), target.content(name))?;
                let literal = if *has_literal { source.literal_content(name).await? } else { None };
                Ok(compare::contents(&name.name, theirs.as_deref(), literal.as_deref(), ours.as_deref()))
            }
            Item::Service(name) => {
                let (theirs, ours) = tokio::try_join!(source.instances(name), target.instances(name))?;
                Ok(compare::instances(theirs, ours))
            }
        }
    }

    /// Compares `items`, and passes each result to `record`. Fails if a server has stopped responding.
    async fn compare(
        &self,
        items: Vec<Item>,
        mut record: impl FnMut(Item, Result<Vec<String>, Fault>),
    ) -> Result<(), Fault> {
        let read = |item| async move {
            let result = self.differences(&item).await;
            (item, result)
        };
        let mut results = stream::iter(items).map(read).buffer_unordered(CONCURRENCY);
        let mut unanswered = 0;
        while let Some((item, result)) = results.next().await {
            unanswered = if matches!(result, Err(Fault::Unanswered { .. })) { unanswered + 1 } else { 0 };
            match result {
                Err(fault) if unanswered >= MAX_UNANSWERED => return Err(fault),
                result => record(item, result),
            }
        }
        Ok(())
    }
}

impl Verification {
    /// Returns whether everything was read, and nothing differs.
    pub const fn has_passed(&self) -> bool {
        self.differences.is_empty() && self.unreadable.is_empty()
    }

    /// Returns a listing, or records its failure and returns an empty one.
    fn listed<L: Default>(&mut self, name: &str, listing: Result<L, Fault>) -> L {
        listing.unwrap_or_else(|fault| {
            self.unreadable.push(ItemProblem {
                kind: "listing",
                name: name.into(),
                reason: fault.to_string(),
            });
            L::default()
        })
    }

    fn record(&mut self, item: &Item, result: Result<Vec<String>, Fault>) {
        match result {
            Ok(reasons) => {
                self.configs += usize::from(matches!(item, Item::Config { .. }));
                self.services += usize::from(matches!(item, Item::Service(_)));
                self.differences.extend(reasons.into_iter().map(|reason| item.finding(reason)));
            }
            Err(fault) => self.unreadable.push(item.finding(fault.to_string())),
        }
    }

    /// Removes from `selection` the half that a source with `functionMode` does not serve.
    async fn skip_missing_half(&mut self, source: &Side<'_, Server>, selection: &mut Selection) {
        match self.listed("the source's mode", source.only_function().await).as_deref() {
            Some("config") => {
                selection.naming = false;
                self.notes.push("services were not compared: the source runs with functionMode=config");
            }
            Some(_) => {
                selection.configs = false;
                self.notes.push("configurations were not compared: the source runs with functionMode=naming");
            }
            None => {}
        }
    }

    /// Returns the namespaces that either side declares or uses.
    async fn namespaces(
        &mut self,
        sides: &Sides<'_, impl Endpoint>,
        selection: &Selection,
    ) -> BTreeSet<String> {
        let Sides { source, target } = sides;
        let mut ids = self.listed("namespaces", source.namespaces().await);
        ids.extend(self.listed("namespaces", target.namespaces().await));
        if source.listings == Generation::V3 {
            if !source.endpoint.version().starts_with("muster") {
                self.notes
                    .push("Nacos 3 does not list namespaces that were never created: name them with -n");
            }
            return ids;
        }
        if selection.configs {
            ids.extend(self.listed("namespaces with configurations", source.config_tenants().await));
        }
        if selection.naming {
            ids.extend(self.listed("namespaces with services", source.service_namespaces().await));
        }
        ids
    }

    /// Returns what either side lists in a namespace.
    async fn items(
        &mut self,
        sides: &Sides<'_, impl Endpoint>,
        selection: &Selection,
        id: &str,
    ) -> Vec<Item> {
        let Sides { source, target } = sides;
        let mut items = Vec::new();
        if selection.configs {
            let what = format!("configurations of {id}");
            let mut names = self.listed(&what, source.configs(id).await);
            names.extend(self.listed(&what, target.configs(id).await));
            let mut literal = BTreeSet::new();
            if id == PUBLIC && source.listings == Generation::V1 {
                literal = self.listed(&what, source.literal_configs().await);
                names.extend(literal.iter().cloned());
            }
            names.retain(|name| selection.has_config(&ConfigKey::new(id, &name.group, &name.name)));
            items.extend(
                names.into_iter().map(|name| Item::Config { has_literal: literal.contains(&name), name }),
            );
        }
        if selection.naming {
            let what = format!("services of {id}");
            let mut names = self.listed(&what, source.services(id).await);
            names.extend(self.listed(&what, target.services(id).await));
            items.extend(names.into_iter().map(Item::Service));
        }
        items
    }

    async fn run(
        &mut self,
        sides: &Sides<'_, impl Endpoint>,
        mut selection: Selection,
        progress: &mut dyn FnMut(usize),
    ) -> Result<(), Fault> {
        self.skip_missing_half(&sides.source, &mut selection).await;
        let is_selected = !selection.namespaces.is_empty();
        let ids = if is_selected {
            selection.namespaces.iter().map(|id| side::namespace(id).to_owned()).collect()
        } else {
            self.namespaces(sides, &selection).await
        };
        let mut suspects = Vec::new();
        let mut read = 0;
        for id in ids {
            let failures = self.unreadable.len();
            let items = self.items(sides, &selection, &id).await;
            // A misspelt namespace must not pass as verified.
            if is_selected && items.is_empty() && failures == self.unreadable.len() {
                let is_known = sides.source.namespaces().await.map(|known| known.contains(&id));
                self.listed(
                    &id,
                    is_known.and_then(|is_known| is_known.then_some(()).ok_or(Fault::NoNamespace)),
                );
            }
            let record = |item, result: Result<Vec<String>, Fault>| {
                read += 1;
                progress(read);
                if result.as_ref().is_ok_and(Vec::is_empty) {
                    self.record(&item, result);
                } else {
                    suspects.push(item);
                }
            };
            sides.compare(items, record).await?;
        }
        if !suspects.is_empty() {
            tokio::time::sleep(SETTLE_TIME).await;
        }
        let record = |item, result| {
            read += 1;
            progress(read);
            self.record(&item, result);
        };
        sides.compare(suspects, record).await
    }
}

impl Server {
    /// Reads every selected configuration and instance list from this server and from `target`, a Muster, as
    /// an HTTP client does. `progress` gets the number of readings so far.
    pub async fn verify(
        &self,
        target: &impl Endpoint,
        selection: Selection,
        progress: &mut dyn FnMut(usize),
    ) -> Verification {
        // Muster is read through the same API as the source, because that is the one that clients use.
        let reads = if self.0.is_v3 { Generation::V3 } else { Generation::V1 };
        let sides = Sides {
            source: Side { endpoint: self, label: "the source", listings: reads, reads },
            target: Side { endpoint: target, label: "Muster", listings: Generation::V3, reads },
        };
        let mut verification = Verification::default();
        let outcome = Box::pin(verification.run(&sides, selection, progress)).await;
        verification.listed("all remaining items", outcome);
        verification.differences.sort();
        verification.unreadable.sort();
        verification
    }
}
