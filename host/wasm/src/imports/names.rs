//! The `names` interface: DNS lookups of the names in settings that the manifest grants.

use crate::bindings::since_v0_1_8::names::{Host, NameError, Service};
use crate::net::task::on_task;
use crate::policy::call_scope::CallScope;
use crate::sandbox::guest_state::GuestState;
use crate::sanitize::one_line;
use crate::trace::HostCallSource;
use crate::trace::json::TraceValue;
use muster_client::resolver::dns::{self, DnsError};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::time::Instant;

/// Maximum number of records per call.
const MAX_RECORDS: usize = 1024;
/// Maximum number of SRV targets resolved separately because the response lacked their addresses.
const MAX_TARGETS: usize = 64;

type NameResult<T> = Result<T, NameError>;

struct NameRecords<T> {
    records: Vec<T>,
    /// An AAAA query failed, so IPv6 addresses may be missing.
    lacks_ipv6: bool,
}

impl Host for GuestState {
    async fn addresses(&mut self, key: String) -> wasmtime::Result<NameResult<Vec<String>>> {
        self.look_up("names.addresses", key, |server, name| async move {
            let servers = dns::servers(server).await?;
            let dns::ResolvedAddresses { addresses: resolved, lacks_ipv6 } =
                dns::addresses(&servers, &name, dns::AAAA_TIMEOUT).await?;
            Ok(NameRecords {
                records: limit_records(resolved.iter().map(ToString::to_string).collect())?,
                lacks_ipv6,
            })
        })
        .await
    }

    async fn services(&mut self, key: String) -> wasmtime::Result<NameResult<Vec<Service>>> {
        self.look_up("names.services", key, |server, name| async move {
            let servers = dns::servers(server).await?;
            services(&servers, &name).await
        })
        .await
    }
}

impl GuestState {
    async fn look_up<T, F>(
        &mut self,
        call: &'static str,
        key: String,
        query: impl FnOnce(Option<SocketAddr>, String) -> F + Send,
    ) -> wasmtime::Result<NameResult<Vec<T>>>
    where
        T: Send + Clone + 'static,
        F: Future<Output = NameResult<NameRecords<T>>> + Send + 'static,
        NameResult<Vec<T>>: TraceValue,
    {
        let started = Instant::now();
        let pending = match self.call.begin_host_call(call, |_| json!({"key": key}))? {
            HostCallSource::Replayed(result) => return Ok(result),
            HostCallSource::Live(pending) => pending,
        };
        let result = match self.granted_name(&key) {
            Err(error) => Err(error),
            Ok((name, server)) => {
                let limit = self.call.remaining() + Duration::from_secs(1);
                match self.call.wait(tokio::time::timeout(limit, on_task(query(server, name)))).await {
                    Err(_) => Err(NameError::TimedOut),
                    Ok(None) => Err(NameError::Other("aborted".into())),
                    Ok(Some(result)) => result.map(|resolved| {
                        self.call.lacks_ipv6 |= resolved.lacks_ipv6;
                        resolved.records
                    }),
                }
            }
        };
        self.call.log_host_call(call, started, || match &result {
            Ok(found) => format!("{}: {} records", one_line(&key, 64), found.len()),
            Err(error) => format!("{}: {error}", one_line(&key, 64)),
        });
        self.call.end_host_call(&pending, started, || result.clone());
        Ok(result)
    }

    /// Returns the name in a setting and the server to query. Counts toward the call's connection limit.
    fn granted_name(&mut self, key: &str) -> NameResult<(String, Option<SocketAddr>)> {
        let CallScope::Lookup(_, _, names) = &self.call.scope else { return Err(NameError::Denied) };
        let Some(name) = names.by_key.get(key).cloned() else {
            let granted = names.by_key.keys().cloned().collect();
            self.call.deny_name("names", granted, key);
            return Err(NameError::Denied);
        };
        let server = names.server;
        let Some(name) = name else {
            // Granted, but the setting is empty.
            self.call.deny_withheld();
            return Err(NameError::Denied);
        };
        self.call.charge_connection().ok_or(NameError::Denied)?;
        Ok((name, server))
    }
}

async fn services(servers: &[SocketAddr], name: &str) -> NameResult<NameRecords<Service>> {
    let found = dns::services(servers, name).await?;
    let mut addresses_by_target: BTreeMap<String, BTreeSet<IpAddr>> = BTreeMap::new();
    for (target, address) in found.additional {
        addresses_by_target.entry(target).or_default().insert(address);
    }
    let targets: BTreeSet<&str> = found.services.iter().map(|service| service.target.as_str()).collect();
    let unresolved: Vec<&str> =
        targets.into_iter().filter(|target| !addresses_by_target.contains_key(*target)).collect();
    if found.services.len() > MAX_RECORDS || unresolved.len() > MAX_TARGETS {
        return Err(NameError::TooMany);
    }
    let mut lacks_ipv6 = false;
    for target in unresolved {
        let found =
            dns::addresses(servers, target, dns::RESOLUTION_DELAY).await.map_err(|error| match error {
                DnsError::Missing => NameError::Other(one_line(&format!("{target} has no address"), 256)),
                other => other.into(),
            })?;
        lacks_ipv6 |= found.lacks_ipv6;
        addresses_by_target.insert(target.to_owned(), found.addresses.into_iter().collect());
    }
    let service = |record: dns::SrvRecord| Service {
        addresses: addresses_by_target
            .get(&record.target)
            .into_iter()
            .flatten()
            .map(ToString::to_string)
            .collect(),
        target: record.target,
        port: record.port,
        priority: record.priority,
        weight: record.weight,
    };
    Ok(NameRecords { records: limit_records(found.services.into_iter().map(service).collect())?, lacks_ipv6 })
}

fn limit_records<T>(records: Vec<T>) -> NameResult<Vec<T>> {
    if records.len() > MAX_RECORDS { Err(NameError::TooMany) } else { Ok(records) }
}

impl From<DnsError> for NameError {
    fn from(error: DnsError) -> Self {
        match error {
            DnsError::Missing => Self::Missing,
            DnsError::TimedOut => Self::TimedOut,
            DnsError::BadName => Self::BadName,
            DnsError::ServerFailure(text) | DnsError::Other(text) => Self::Other(one_line(&text, 256)),
        }
    }
}
