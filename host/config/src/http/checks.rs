//! Checks contents without publishing them.

use super::{Call, ConfigHttpState, common, filter, review};
use crate::PublishError;
use crate::admission::{Purpose, Run, Verdict};
use crate::change::{Edit, Publication};
use muster_api::configs::{
    CheckConfig, CheckStoredConfigs, ConfigCheck, ConfigName, MAX_STORED_CHECKS, StoredConfigCheck,
};
use muster_core::config::{ConfigKey, ConfigType, PublishMetadata};
use muster_core::model::name_rules::NameRules;
use muster_protocols::http::{ApiError, HttpRoutes, V3};
use muster_protocols::route;
use std::time::Duration;

/// The time after which a request checks no further content.
const CHECK_TIME: Duration = Duration::from_millis(500);
/// More than the longest names need. It bounds the work before they are counted.
const MAX_BODY_BYTES: usize = 2 << 20;

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    route!(table, V3, untyped CheckConfig => async check_sent);
    route!(table, V3, untyped CheckStoredConfigs => async check_stored);
}

/// Checks a content, whose parameters are read as those of a publish.
async fn check_sent(call: &Call<'_>) -> Result<ConfigCheck, ApiError> {
    let key = common::key(call)?;
    let content = call.params.raw("content").ok_or_else(|| ApiError::missing("content"))?;
    let kind = common::kind(call.params.get("type"), &key);
    check(call, key, content, kind).await
}

async fn check_stored(call: &Call<'_>) -> Result<Vec<StoredConfigCheck>, ApiError> {
    let too_many =
        || ApiError::illegal(format!("a request checks at most {MAX_STORED_CHECKS} configurations"));
    if call.body.len() > MAX_BODY_BYTES {
        return Err(too_many());
    }
    let CheckStoredConfigs { namespace_id, configs } = call.parse()?;
    if configs.len() > MAX_STORED_CHECKS {
        return Err(too_many());
    }
    let namespace = filter::namespace(namespace_id.as_deref().unwrap_or_default().trim())?;
    let mut results = Vec::new();
    for ConfigName { group_name, data_id } in configs {
        if !results.is_empty() && call.started.elapsed() > CHECK_TIME {
            break;
        }
        // Short contents are parsed on this thread.
        tokio::task::yield_now().await;
        NameRules::Relaxed.config(group_name.trim(), data_id.trim())?;
        let key = ConfigKey::new(&namespace, group_name.trim(), data_id.trim());
        call.authorize(&key)?;
        let found = call.app.configs.version(&key, "").await?;
        let plain = found.as_ref().and_then(|found| Some((found.content(), found.version()?)));
        let mut result = StoredConfigCheck { exists: found.is_some(), check: None };
        if let Some((content, version)) = plain.filter(|(_, version)| version.encrypted_key.is_empty()) {
            result.check = Some(check(call, key, content, Some(version.kind)).await?);
        }
        results.push(result);
    }
    Ok(results)
}

async fn check(
    call: &Call<'_>,
    key: ConfigKey,
    content: &str,
    kind: Option<ConfigType>,
) -> Result<ConfigCheck, ApiError> {
    let metadata = PublishMetadata { kind, ..PublishMetadata::default() };
    let edit =
        Edit::from(Publication { key, content: content.to_owned(), metadata, gray: None, cas_md5: None });
    let author = common::author(call);
    let run = Run::Dry { reveal: false };
    let mut admission = call.app.configs.admit(edit.into(), &author, Purpose::Apply, run).await?;
    let Verdict { approval, refusal, kind, syntax_error, validation, .. } =
        admission.verdicts.pop().unwrap_or_default();
    if let Some(error @ (PublishError::Invalid(_) | PublishError::Secret(_))) = refusal {
        return Err(error.into());
    }
    Ok(ConfigCheck {
        kind: kind.into(),
        rejected: refusal.is_some(),
        refusal_cause: refusal.as_ref().map(Into::into),
        refusal: refusal.map(|error| error.to_string()),
        approvers: approval.map(|rule| rule.approvers().to_owned()),
        error: syntax_error.map(review::syntax_error),
        findings: validation.findings,
        skipped: validation.skipped,
    })
}
