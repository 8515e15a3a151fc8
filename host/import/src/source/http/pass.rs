//! One pass over a server.

use super::api::Api;
use super::configs::Fetched;
use crate::source::error::Error;
use crate::source::normalize::undeclared_namespace;
use crate::source::notice::{NoticeKind, Notices};
use crate::source::record::{Record, ServiceName};
use crate::source::selection::Selection;
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;
use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::sync::Arc;
use tokio::sync::mpsc::Sender;
use tokio::task::JoinHandle;

/// Maximum number of concurrent requests, which spares a server that is in production.
const CONCURRENCY: usize = 8;

pub(crate) type RecordSender = Sender<Result<Option<Record>, Error>>;

/// Runs futures as tasks, a few ahead of the consumer, and returns their results in order. As tasks, they do
/// not time out while the consumer is busy.
struct Prefetch<I, T> {
    futures: I,
    running: VecDeque<JoinHandle<Result<T, Error>>>,
}

impl<I, T> Prefetch<I, T>
where
    I: Iterator<Item: Future<Output = Result<T, Error>> + Send + 'static>,
    T: Send + 'static,
{
    const fn new(futures: I) -> Self {
        Self { futures, running: VecDeque::new() }
    }

    #[allow(clippy::disallowed_methods, reason = "the tasks are awaited, or end with their request")]
    async fn next(&mut self) -> Result<Option<T>, Error> {
        let free = CONCURRENCY - self.running.len();
        self.running.extend(self.futures.by_ref().take(free).map(tokio::spawn));
        let Some(task) = self.running.pop_front() else { return Ok(None) };
        task.await.map_err(|_| Error::Interrupted)?.map(Some)
    }
}

pub(super) struct Pass<'a> {
    pub(super) api: &'a Arc<Api>,
    pub(super) selection: &'a Selection,
    pub(super) sender: &'a RecordSender,
    pub(super) notices: Notices,
}

impl Pass<'_> {
    async fn send(&self, record: Record) -> Result<(), Error> {
        self.sender.send(Ok(Some(record))).await.map_err(|_| Error::Interrupted)
    }

    pub(super) async fn run(mut self) -> Result<(), Error> {
        let selection = self.selection;
        let namespaces = self.namespaces().await?;
        if selection.access {
            for record in self.api.access(&mut self.notices).await? {
                self.send(record).await?;
            }
        }
        for namespace in &namespaces {
            if selection.configs {
                self.configs(namespace).await?;
            }
            if selection.naming && self.api.has_naming {
                self.services(namespace).await?;
            }
        }
        if selection.naming && !self.api.has_naming {
            self.notices.add_many(NoticeKind::ConfigOnly, 0, "");
        }
        if selection.configs && !self.api.has_configs {
            self.notices.add_many(NoticeKind::NamingOnly, 0, "");
        } else if selection.configs {
            self.notices.add_many(NoticeKind::NotListedOverHttp, 0, "");
            if self.api.is_v3 {
                self.notices.add_many(NoticeKind::FieldsNotInApi, 0, "");
            }
            if selection.history_since.is_some() {
                self.notices.add_many(NoticeKind::HistoryOfDeleted, 0, "");
            }
        }
        for notice in std::mem::take(&mut self.notices).into_notices(|key| selection.has_config(key)) {
            self.send(Record::Notice(notice)).await?;
        }
        Ok(())
    }

    /// Sends the selected namespaces, and returns their ids.
    async fn namespaces(&mut self) -> Result<BTreeSet<String>, Error> {
        let mut ids = BTreeSet::from([PUBLIC.to_owned()]);
        let api = self.api;
        let selection = self.selection;
        let created = api.namespaces().await?;
        let has_services = selection.naming && api.has_naming;
        let mut used = if has_services { api.service_namespaces().await? } else { Vec::new() };
        if selection.configs && selection.namespaces.is_empty() {
            match api.config_namespaces(&created, true).await? {
                Some(ids) => used.extend(ids),
                None => self.notices.add_many(NoticeKind::NamespacesNotListed, 0, ""),
            }
        }
        for namespace in created.namespaces {
            if self.selection.has_namespace(&namespace.id) && ids.insert(namespace.id.clone()) {
                self.send(Record::Namespace(namespace)).await?;
            }
        }
        for id in &self.selection.namespaces {
            let id = canonical_namespace(id).to_owned();
            if ids.contains(&id) {
                continue;
            }
            if api.digests(&id).await?.is_empty()
                && (!api.has_naming || self.service_names(&id).await?.is_some_and(|names| names.is_empty()))
            {
                return Err(Error::Options(format!("the source has no namespace with the id {id}")));
            }
            used.push(id);
        }
        for id in used {
            if self.selection.has_namespace(&id) && ids.insert(id.clone()) {
                self.notices.add(NoticeKind::UndeclaredNamespace, &id);
                self.send(Record::Namespace(undeclared_namespace(&id))).await?;
            }
        }
        ids.retain(|id| self.selection.has_namespace(id));
        Ok(ids)
    }

    /// Counts the notices of a fetched version, and returns the version.
    fn accept<T>(&mut self, item: impl Display, fetched: Fetched<T>) -> Option<T> {
        let (version, kinds) = match fetched {
            Fetched::Found(version, kinds) => (Some(version), kinds),
            Fetched::Unusable(kind) => (None, vec![kind]),
            Fetched::Missing => (None, Vec::new()),
        };
        for kind in kinds {
            self.notices.add(kind, &item);
        }
        version
    }

    async fn configs(&mut self, namespace: &str) -> Result<(), Error> {
        let api = self.api;
        let since = self.selection.history_since;
        let mut keys = Vec::new();
        for digest in api.digests(namespace).await? {
            self.selection.count_dubbo_metadata(&digest.key, &mut self.notices);
            keys.extend(self.selection.has_config(&digest.key).then_some(digest.key));
        }
        let mut configs = Prefetch::new(keys.into_iter().map(|key| {
            let api = Arc::clone(api);
            async move {
                let config = api.config(&key).await?;
                let beta = api.beta(&key).await?;
                let ids = match since {
                    Some(since) => api.history_ids(&key, since).await?,
                    None => Vec::new(),
                };
                Ok((key, config, beta, ids))
            }
        }));
        let mut entries = Vec::new();
        while let Some((key, config, beta, ids)) = configs.next().await? {
            if matches!(config, Fetched::Missing) {
                self.notices.add(NoticeKind::Vanished, &key);
            }
            let records = [
                self.accept(&key, config).map(Record::Config),
                self.accept(format_args!("{key} (beta)"), beta).map(Record::Gray),
            ];
            for record in records.into_iter().flatten() {
                self.send(record).await?;
            }
            entries.extend(ids.into_iter().map(|id| (key.clone(), id)));
        }
        let mut history = Prefetch::new(entries.into_iter().map(|(key, id)| {
            let api = Arc::clone(api);
            async move { Ok((api.history(&key, id).await?, key)) }
        }));
        while let Some((entry, key)) = history.next().await? {
            let entry = self.accept(format_args!("{key} (history)"), entry);
            if let Some(entry) = entry {
                self.send(Record::History(entry)).await?;
            }
        }
        Ok(())
    }

    /// Returns `None` if the namespace is skipped as unreadable.
    async fn service_names(&self, namespace: &str) -> Result<Option<Vec<ServiceName>>, Error> {
        let read = self.api.service_names(namespace).await;
        let is_skipped =
            self.selection.skip_unreadable_services && read.is_err() && self.api.lists_any_services().await;
        if is_skipped { Ok(None) } else { read.map(Some) }
    }

    async fn services(&mut self, namespace: &str) -> Result<(), Error> {
        let api = self.api;
        let may_skip = self.selection.skip_unreadable_services;
        let Some(names) = self.service_names(namespace).await? else { return Ok(()) };
        let mut services = Prefetch::new(names.into_iter().map(|name| {
            let api = Arc::clone(api);
            async move {
                let read = api.service(&name).await;
                let is_skipped = may_skip && read.is_err() && api.lists_services(&[name.namespace]).await;
                if is_skipped { Ok(None) } else { read }
            }
        }));
        while let Some(detail) = services.next().await? {
            let Some(detail) = detail else { continue };
            for kind in detail.notices {
                let ServiceName { namespace, group, name } = &detail.service.name;
                self.notices.add(kind, format_args!("of {namespace}/{group}/{name}"));
            }
            self.send(Record::Service(detail.service)).await?;
            for instance in detail.instances {
                self.send(Record::Instance(instance)).await?;
            }
        }
        Ok(())
    }
}
