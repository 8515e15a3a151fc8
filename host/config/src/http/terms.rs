//! Muster's own write routes, which take conditions and a comment, and the promotion of a beta release.

use super::history::gray_name;
use super::{Call, ConfigHttpState, common};
use crate::change::{Change, Edit};
use crate::version_of;
use muster_api::configs::{
    ConfigPromotion, ConfigTerms, FormalSinceBeta, GetPromotion, PromoteConfig, RemoveConfig, WriteConfig,
};
use muster_core::config::{ConfigOp, ExpectedVersion, HistoryOp};
use muster_protocols::http::{ApiError, HttpResult, HttpRoutes, V3, codes, reply};
use muster_protocols::{async_handler, route};

pub(super) const MAX_COMMENT_CHARS: usize = 500;
/// Maximum number of history records that are searched for the start of a beta release.
const MAX_SCANNED_RECORDS: usize = 1_000;

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<WriteConfig>(V3, async_handler!(write));
    route!(table, V3, untyped RemoveConfig => async remove);
    route!(table, V3, untyped GetPromotion => async promotion);
    route!(table, V3, untyped PromoteConfig => async promote);
}

/// Returns the parameter `name`, which is a comment or a reason.
pub(super) fn comment(call: &Call<'_>, name: &str) -> Result<Option<Box<str>>, ApiError> {
    call.params.get(name).map(|text| check_comment(name, text)).transpose()
}

pub(super) fn check_comment(name: &str, text: &str) -> Result<Box<str>, ApiError> {
    if text.chars().count() > MAX_COMMENT_CHARS || text.contains(char::is_control) {
        return Err(ApiError::illegal(format!(
            "{name} must be one line of at most {MAX_COMMENT_CHARS} characters"
        )));
    }
    Ok(text.into())
}

/// Returns the change that makes `edit` with the conditions and the comment of the request.
pub(super) fn on_terms(call: &Call<'_>, edit: Edit) -> Result<Change, ApiError> {
    // A condition from an unset variable must not make the write unconditional.
    let is_blank = |name: &&str| call.params.raw(name).is_some() && call.params.get(name).is_none();
    if let Some(name) = ["expectedMd5", "expectedFormalMd5"].into_iter().find(is_blank) {
        return Err(ApiError::illegal(format!("{name} is blank: send an MD5 or 'none', or omit it")));
    }
    let expected = conditions(&edit.op.version(), call.params.deserialize()?)?;
    let keeps_valid = common::keeps_valid(call)?;
    Ok(Change { comment: comment(call, "comment")?, keeps_valid, ..Edit { expected, ..edit }.into() })
}

/// Returns the conditions of an edit of `version`, which is empty for the formal one.
pub(super) fn conditions(version: &str, terms: ConfigTerms) -> Result<Vec<ExpectedVersion>, ApiError> {
    let ConfigTerms { expected_md5, expected_rule, expected_formal_md5, .. } = terms;
    if expected_rule.is_some() && (version.is_empty() || expected_md5.is_none()) {
        return Err(ApiError::illegal("expectedRule applies to a beta release, together with expectedMd5"));
    }
    let conditions = [
        ("expectedMd5", version, expected_md5, expected_rule),
        ("expectedFormalMd5", "", expected_formal_md5, None),
    ];
    let mut expected = Vec::new();
    for (parameter, name, md5, rule) in conditions {
        let Some(md5) = md5 else { continue };
        let md5 = (md5 != "none").then(|| md5.parse()).transpose();
        let md5 = md5.map_err(|_| ApiError::illegal(format!("{parameter} must be an MD5 or 'none'")))?;
        expected.push(ExpectedVersion { name: name.into(), md5, rule: rule.map(Into::into) });
    }
    Ok(expected)
}

async fn write(call: &Call<'_>) -> HttpResult {
    let change = on_terms(call, common::publication(call)?.into())?;
    let warning = common::apply_publish(call, change).await?;
    Ok(common::with_warning(reply::data(&true)?, warning))
}

async fn remove(call: &Call<'_>) -> Result<bool, ApiError> {
    let key = common::key(call)?;
    let gray = common::guards(call)?.for_delete()?;
    let change = on_terms(call, Edit::new(key, ConfigOp::Remove { gray }))?;
    call.app.configs.apply(change, common::author(call)).await?;
    Ok(true)
}

async fn promote(call: &Call<'_>) -> Result<bool, ApiError> {
    let key = common::key(call)?;
    let gray = common::guards(call)?.for_delete()?.ok_or_else(|| ApiError::missing("grayName"))?;
    for name in ["expectedMd5", "expectedFormalMd5"] {
        call.params.get(name).ok_or_else(|| ApiError::missing(name))?;
    }
    let change = on_terms(call, Edit::new(key, ConfigOp::Promote { gray }))?;
    call.app.configs.apply(change, common::author(call)).await?;
    Ok(true)
}

/// Reads from the history what the formal version was when the beta release was created.
async fn promotion(call: &Call<'_>) -> Result<ConfigPromotion, ApiError> {
    let key = common::key(call)?;
    let configs = &call.app.configs;
    let GetPromotion { gray_name: gray, .. } = call.parse()?;
    configs.read_barrier().await.map_err(super::barrier_error)?;
    let config = configs.index().get(&key).filter(|config| version_of(config, &gray).is_some());
    let config =
        config.ok_or_else(|| ApiError::not_found(codes::RESOURCE_NOT_FOUND, "no such beta release"))?;
    let records = configs.history(&key, 0, MAX_SCANNED_RECORDS).await?.records;
    // An imported beta release has no record of its creation, so the search must not pass the end of
    // an earlier one.
    let start = records
        .iter()
        .position(|(_, record)| gray_name(record) == gray && record.operation != HistoryOp::Update)
        .filter(|at| records[*at].1.operation == HistoryOp::Insert);
    let Some(start) = start else {
        return Ok(ConfigPromotion { formal: FormalSinceBeta::Unknown, base_record: None });
    };
    let current = config.formal.as_ref().map(|formal| formal.md5);
    // The first change since then has the content that it replaced, unless it created the version.
    let (base, base_record) = match records[..start].iter().rfind(|(_, record)| record.gray.is_none()) {
        None => (current, None),
        Some((_, record)) if record.operation == HistoryOp::Insert => (None, None),
        Some((number, record)) => (Some(record.version.md5), Some(number.to_string())),
    };
    Ok(if base == current {
        ConfigPromotion { formal: FormalSinceBeta::Unchanged, base_record: None }
    } else {
        ConfigPromotion { formal: FormalSinceBeta::Changed, base_record }
    })
}
