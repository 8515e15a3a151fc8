//! `muster config quota`.

use super::output::{Output, rows};
use super::{Fields, PATH, Place, encoded};
use http::Method;
use hyper::body::Bytes;
use muster_core::ids::PUBLIC;

#[derive(Debug, clap::Args)]
pub(crate) struct Quota {
    #[command(flatten)]
    place: Place,
    /// Maximum number of configurations; 0 means unlimited
    #[arg(long = "max-count", alias = "most", value_name = "COUNT")]
    most: Option<u64>,
    /// Maximum content size in bytes; 0 means 10 MiB
    #[arg(long, value_name = "BYTES")]
    max_size: Option<u64>,
    #[command(flatten)]
    output: Output,
}

pub(super) async fn run(Quota { place, most, max_size, output }: Quota) -> Result<(), String> {
    let of: Fields<'_> = match (place.namespace.as_str(), place.group.as_deref()) {
        (PUBLIC | "", group) => vec![("groupName", group.unwrap_or_default())],
        (namespace, None) => vec![("namespaceId", namespace)],
        (_, Some(_)) => return Err("a namespace has one quota for all its groups: omit --group".into()),
    };
    let given = [("quota", most), ("maxSize", max_size)];
    let given = given.map(|(name, number)| Some((name, number?.to_string())));
    let mut fields = of.clone();
    fields.extend(given.iter().flatten().map(|(name, number)| (*name, number.as_str())));
    let path = format!("{PATH}/capacity?");
    if fields.len() > of.len() {
        place.server.ask(Method::POST, &format!("{path}{}", encoded(fields)), Bytes::new()).await?;
    }
    let found = place.server.ask(Method::GET, &format!("{path}{}", encoded(of)), Bytes::new()).await?;
    if output.print(&found)? {
        return Ok(());
    }
    // Nacos reports defaults for unset limits, but they are not enforced.
    let set = |name: &str| match found["set"][name].as_u64() {
        None | Some(0) => "any".to_owned(),
        Some(number) => number.to_string(),
    };
    let row = vec![found["usage"].to_string(), set("quota"), set("maxSize")];
    rows(["CONFIGURATIONS", "MAX COUNT", "MAX SIZE"], std::iter::once(row));
    Ok(())
}
