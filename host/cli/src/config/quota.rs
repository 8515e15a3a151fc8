//! `muster config quota`.

use super::{ConfigScopeArgs, Fields, PATH, encode_query};
use crate::output::{OutputArgs, rows};
use http::Method;
use hyper::body::Bytes;
use muster_core::ids::PUBLIC;

#[derive(Debug, clap::Args)]
pub(crate) struct QuotaArgs {
    #[command(flatten)]
    pub(super) scope: ConfigScopeArgs,
    /// Maximum number of configurations; 0 means unlimited
    #[arg(long = "max-count", alias = "most", value_name = "COUNT")]
    most: Option<u64>,
    /// Maximum content size in bytes; 0 means 10 MiB
    #[arg(long, value_name = "BYTES")]
    max_size: Option<u64>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(
    QuotaArgs { scope: args, most: max_count, max_size, output }: QuotaArgs,
) -> Result<(), String> {
    let scope: Fields<'_> = match (args.namespace.as_str(), args.group.as_deref()) {
        (PUBLIC | "", group) => vec![("groupName", group.unwrap_or_default())],
        (namespace, None) => vec![("namespaceId", namespace)],
        (_, Some(_)) => return Err("a namespace has one quota for all its groups: omit --group".into()),
    };
    let limits = [("quota", max_count), ("maxSize", max_size)];
    let limits = limits.map(|(name, number)| Some((name, number?.to_string())));
    let mut fields = scope.clone();
    fields.extend(limits.iter().flatten().map(|(name, number)| (*name, number.as_str())));
    let path = format!("{PATH}/capacity?");
    if fields.len() > scope.len() {
        args.server.request(Method::POST, &format!("{path}{}", encode_query(fields)), Bytes::new()).await?;
    }
    let capacity =
        args.server.request(Method::GET, &format!("{path}{}", encode_query(scope)), Bytes::new()).await?;
    if output.print(&capacity)? {
        return Ok(());
    }
    // Nacos reports defaults for unset limits, but they are not enforced.
    let limit = |name: &str| match capacity["set"][name].as_u64() {
        None | Some(0) => "any".to_owned(),
        Some(number) => number.to_string(),
    };
    let row = vec![capacity["usage"].to_string(), limit("quota"), limit("maxSize")];
    rows(["CONFIGURATIONS", "MAX COUNT", "MAX SIZE"], std::iter::once(row));
    Ok(())
}
