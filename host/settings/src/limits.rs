//! `[limits]`: rate limits per client address.

use super::reader::Section;
use super::values::FromSetting;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// `[limits]`, in requests per second.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Limit for all requests together; `None` means unlimited.
    pub client: Option<NonZeroU32>,
    /// Limits for single APIs, keyed by `METHOD /path`, `/path` or gRPC request type.
    pub apis: BTreeMap<String, NonZeroU32>,
}

impl Limits {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let client = section.optional("client");
        let mut apis = BTreeMap::new();
        for (api, entry) in section.free("apis") {
            match NonZeroU32::read(&entry.node) {
                Ok(most) => {
                    apis.insert(api, most);
                }
                Err(wanted) => {
                    let message = format!("must be {wanted}, is {}", entry.node.kind());
                    section.problem_at(&entry.place, &format!("apis.{api}"), message);
                }
            }
        }
        Self { client, apis }
    }
}
