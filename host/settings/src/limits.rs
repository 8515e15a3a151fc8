//! `[limits]`: rate limits per client address.

use super::reader::SectionReader;
use super::values::FromSetting;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// `[limits]`, in requests per second.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RateLimitSettings {
    /// Limit for all requests together; `None` means unlimited.
    pub client: Option<NonZeroU32>,
    /// Limits for single APIs, keyed by `METHOD /path`, `/path` or gRPC request type.
    pub apis: BTreeMap<String, NonZeroU32>,
}

impl RateLimitSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let client = section.optional("client");
        let mut apis = BTreeMap::new();
        for (api, entry) in section.free_form("apis") {
            match NonZeroU32::read(&entry.node) {
                Ok(limit) => {
                    apis.insert(api, limit);
                }
                Err(expected) => {
                    let message = format!("must be {expected}, is {}", entry.node.describe());
                    section.problem_at(&entry.location, &format!("apis.{api}"), message);
                }
            }
        }
        Self { client, apis }
    }
}
