//! `muster service list`: Nacos's list of services, with their states.

use crate::Failure;
use crate::output::{OutputArgs, or_dash};
use crate::scope::ScopeArgs;
use muster_api::naming::{ListNacosServices, ListedNacosService, NacosServiceSummary};
use muster_api::views::{ListServiceSummaries, ServiceSummary};
use muster_core::base::ids::ServiceKey;
use muster_core::config::WildcardPattern;
use muster_core::naming::ServiceState;
use muster_core::verdicts::concern::ConcernKind;
use muster_core::views::sites::CallDestination;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Requested page size of the service list; the node may return less.
const PAGE_SIZE: usize = 10_000;
/// No more of a pattern is sent to the node, which limits the length of a search.
const MAX_SEARCHED_CHARS: usize = 100;

/// One service. Its summary is missing if it was created or removed between the two requests.
struct Row {
    item: NacosServiceSummary,
    summary: Option<ServiceSummary>,
}

impl Row {
    /// Describes a service that Nacos's list no longer has.
    fn removed(summary: ServiceSummary) -> Self {
        let key = &summary.name.0;
        let item = NacosServiceSummary {
            name: key.name().into(),
            group_name: key.group().into(),
            cluster_count: 0,
            ip_count: 0,
            healthy_instance_count: 0,
            trigger_flag: false.to_string(),
        };
        Self { item, summary: Some(summary) }
    }

    fn state(&self) -> ServiceState {
        self.summary.as_ref().and_then(|one| one.health.state).unwrap_or(ServiceState::Unknown)
    }

    /// Nacos's count includes the new instances that have only failed.
    fn healthy(&self) -> usize {
        let unready = self.summary.as_ref().and_then(|one| one.health.unready);
        self.item.healthy_instance_count.saturating_sub(unready.unwrap_or(0))
    }

    /// Returns the disabled, pending and held-back instances.
    fn counts(&self) -> [Option<usize>; 3] {
        self.summary.as_ref().map_or([None; 3], |ServiceSummary { health, .. }| {
            [health.disabled, health.pending.unwrap_or(0), health.held_back.unwrap_or(0)].map(Some)
        })
    }

    /// Counts the instances whose check gives no verdict, and which therefore keep their last health.
    fn unchecked(&self) -> Option<usize> {
        let concerns = self.summary.as_ref()?.concerns.iter();
        Some(concerns.filter(|one| one.kind == ConcernKind::Unchecked).map(|one| one.instances).sum())
    }

    fn fallback_sites(&self) -> &[String] {
        self.summary.as_ref().map_or(&[], |summary| &summary.fallback_sites)
    }

    /// Names the sites that take calls, and the service clusters to which that is limited.
    fn destination(&self) -> Option<String> {
        let CallDestination { sites, only_clusters, except_clusters, .. } =
            self.summary.as_ref()?.destination.as_ref()?;
        let limits = [("only", only_clusters), ("not", except_clusters)].into_iter();
        let limits = limits.filter(|(_, clusters)| !clusters.is_empty());
        let limits: String =
            limits.map(|(word, names)| [" (", word, " for ", &names.join(", "), ")"].concat()).collect();
        Some(Vec::from_iter(sites.iter().cloned()).join(", ") + &limits)
    }

    fn to_json(&self) -> Value {
        let [disabled, pending, held_back] = self.counts();
        let mut value = json!(self.item);
        value["healthyInstanceCount"] = json!(self.healthy());
        value["disabledInstanceCount"] = json!(disabled);
        value["pendingInstanceCount"] = json!(pending);
        value["heldBackInstanceCount"] = json!(held_back);
        value["uncheckedInstanceCount"] = json!(self.unchecked());
        value["state"] = json!(self.state());
        if !self.fallback_sites().is_empty() {
            value["fallbackSites"] = json!(self.fallback_sites());
        }
        value
    }
}

pub(super) async fn run(scope: &ScopeArgs, pattern: &str, output: OutputArgs) -> Result<(), Failure> {
    let mut rows = fetch(scope, pattern).await?;
    let pattern = WildcardPattern::wildcard(pattern);
    rows.retain(|Row { item, .. }| {
        pattern.matches(&item.name) && scope.group.as_ref().is_none_or(|group| item.group_name == *group)
    });
    rows.sort_by_key(|row| row.state() != ServiceState::Down);
    let mut columns = vec!["GROUP", "NAME", "INSTANCES", "HEALTHY", "DISABLED"];
    if rows.iter().map(Row::counts).any(|[_, pending, held_back]| pending.max(held_back) > Some(0)) {
        columns.extend(["PENDING", "HELD-BACK"]);
    }
    let width = columns.len();
    let has_unchecked = rows.iter().any(|row| row.unchecked() > Some(0));
    columns.extend(has_unchecked.then_some("UNCHECKED"));
    columns.push("STATE");
    let has_fallbacks = rows.iter().any(|row| row.destination().is_some());
    columns.extend(has_fallbacks.then_some("CALLS GO TO"));
    let cell = |count: Option<usize>| count.map_or_else(|| "?".to_owned(), |count| count.to_string());
    let to_cells = |row: &Row| {
        let mut cells = vec![row.item.group_name.clone(), row.item.name.clone()];
        cells
            .extend([Some(row.item.ip_count), Some(row.healthy())].into_iter().chain(row.counts()).map(cell));
        cells.truncate(width);
        cells.extend(has_unchecked.then(|| cell(row.unchecked())));
        cells.push(row.state().as_str().to_owned());
        cells.extend(has_fallbacks.then(|| or_dash(row.destination().unwrap_or_default())));
        cells
    };
    output.table(&rows.iter().map(Row::to_json).collect::<Value>(), &columns, rows.iter().map(to_cells))
}

/// Converts a wildcard pattern to the regular expression that Nacos's list takes.
fn name_expression(pattern: &str) -> Option<String> {
    let convert = |character: char| match character {
        '*' => ".*".to_owned(),
        _ if character.is_ascii_alphanumeric() => character.to_string(),
        _ => format!(r"\x{{{:x}}}", u32::from(character)),
    };
    let mut characters = pattern.chars();
    let start: String = characters.by_ref().take(MAX_SEARCHED_CHARS).map(convert).collect();
    let end = if characters.next().is_none() { "$" } else { "" };
    (!WildcardPattern::wildcard(pattern).matches_all()).then(|| format!("(?s)^{start}{end}"))
}

/// Returns the services that match `pattern`, and perhaps others.
async fn fetch(scope: &ScopeArgs, pattern: &str) -> Result<Vec<Row>, Failure> {
    let namespace = scope.namespace_id().await?;
    let mut items = Vec::new();
    for page in 1.. {
        let request = ListNacosServices {
            namespace_id: Some(namespace.clone()),
            service_name_param: name_expression(pattern),
            page_no: Some(page),
            page_size: Some(PAGE_SIZE),
            ..ListNacosServices::default()
        };
        let response = scope.server.call(&request).await?.data;
        items.extend(response.page_items.into_iter().filter_map(|item| match item {
            ListedNacosService::Summary(summary) => Some(summary),
            ListedNacosService::WithInstances(_) => None,
        }));
        if page >= response.pages_available {
            break;
        }
    }
    let request = ListServiceSummaries {
        namespace_id: Some(namespace.clone()),
        name: Some(pattern.to_owned()),
        ..Default::default()
    };
    let summaries = scope.server.call(&request).await?.data.services;
    let mut summaries: BTreeMap<_, _> = summaries.into_iter().map(|one| (one.name.0.clone(), one)).collect();
    let with_summary = |item: NacosServiceSummary| {
        let summary = summaries.remove(&ServiceKey::new(&namespace, &item.group_name, &item.name));
        Row { item, summary }
    };
    let mut rows: Vec<_> = items.into_iter().map(with_summary).collect();
    rows.extend(summaries.into_values().filter(|one| one.removed).map(Row::removed));
    Ok(rows)
}
