//! Builds the rate limits from the settings.

use super::error::StartError;
use crate::permissions::{ApiPermission, apis};
use muster_protocols::rate_limit::RateLimits;
use muster_settings::{Settings, nearest};

/// Returns the rate limits of `[limits]`.
///
/// # Errors
/// Fails if a limit names an unknown API.
pub fn rate_limits(settings: &Settings) -> Result<RateLimits, StartError> {
    let limits = &settings.limits;
    let apis = known_apis();
    for api in limits.apis.keys() {
        if !apis.iter().any(|(name, path)| name == api || path == api) {
            let names: Vec<&str> = apis.iter().map(|(name, _)| name.as_str()).collect();
            let substring_match =
                || names.iter().copied().find(|name| name.to_lowercase().contains(&api.to_lowercase()));
            let suggestion = nearest(api, &names).or_else(substring_match).map(str::to_owned);
            return Err(StartError::UnknownApi { api: api.clone(), suggestion });
        }
    }
    Ok(RateLimits::new(limits.client, &limits.apis))
}

/// Returns the two names of each API: `METHOD /path` and `/path`, or the gRPC request type twice.
fn known_apis() -> Vec<(String, &'static str)> {
    let name = |api: ApiPermission| match api.method {
        // Liveness requests cannot be limited, or SDKs would disconnect.
        "gRPC" if api.permission == "open" => None,
        "gRPC" => Some((api.target.to_owned(), api.target)),
        method => Some((format!("{method} {}", api.target), api.target)),
    };
    apis().filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn validate(api: &str) -> Result<(), String> {
        let text = format!("[limits.apis]\n\"{api}\" = 5");
        let settings = Settings::parse("m.toml", &text, []).unwrap();
        rate_limits(&settings).map(|_| ()).map_err(|error| error.to_string())
    }

    #[test]
    fn rate_limit_must_name_a_known_api() {
        for api in ["GET /v1/cs/configs", "/v1/cs/configs", "ConfigQueryRequest"] {
            validate(api).unwrap();
        }
        for (api, suggestion) in
            [("GET /v1/cs/config", "GET /v1/cs/configs"), ("ConfigQuery", "ConfigQueryRequest")]
        {
            let error = validate(api).unwrap_err();
            assert!(error.contains(suggestion), "{error}");
        }
        assert!(validate("HealthCheckRequest").is_err());
    }
}
