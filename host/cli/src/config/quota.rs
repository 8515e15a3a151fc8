//! `muster config quota`.

use super::ScopeArgs;
use crate::Failure;
use crate::output::OutputArgs;
use muster_api::namespaces::{CapacityScope, GetCapacity, SetCapacity};
use muster_core::base::ids::PUBLIC;

#[derive(Debug, clap::Args)]
pub(crate) struct QuotaArgs {
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    /// Maximum number of configurations; 0 means unlimited
    #[arg(long = "max-count", value_name = "COUNT")]
    most: Option<u64>,
    /// Maximum content size in bytes; 0 means 10 MiB
    #[arg(long, value_name = "BYTES")]
    max_size: Option<u64>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(
    QuotaArgs { scope: args, most: quota, max_size, output }: QuotaArgs,
) -> Result<(), Failure> {
    let scope = match (args.namespace.as_str(), args.group) {
        (PUBLIC | "", group) => {
            CapacityScope { group_name: Some(group.unwrap_or_default()), namespace_id: None }
        }
        (id, None) => CapacityScope { group_name: None, namespace_id: Some(id.to_owned()) },
        (_, Some(_)) => {
            return Err(Failure::failed("a namespace has one quota for all its groups: omit --group"));
        }
    };
    if quota.is_some() || max_size.is_some() {
        let request =
            SetCapacity { scope: scope.clone(), quota, max_size, max_aggr_count: None, max_aggr_size: None };
        args.server.call(&request).await?;
    }
    let capacity = args.server.call(&GetCapacity { scope }).await?;
    let enforced = capacity.data.set.unwrap_or_default();
    let limit = |number: u64| if number == 0 { "any".to_owned() } else { number.to_string() };
    let row = vec![capacity.data.usage.to_string(), limit(enforced.quota), limit(enforced.max_size)];
    output.table(&capacity.json, &["CONFIGURATIONS", "MAX COUNT", "MAX SIZE"], std::iter::once(row))
}
