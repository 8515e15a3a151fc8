//! Builds the rate limits from the settings.

use super::error::StartError;
use crate::rights::{Api, apis};
use muster_protocols::pace::Paces;
use muster_settings::{Settings, nearest};

/// Returns the rate limits of `[limits]`.
///
/// # Errors
/// Fails if a limit names an unknown API.
pub fn paces(settings: &Settings) -> Result<Paces, StartError> {
    let limits = &settings.limits;
    let known = known();
    for api in limits.apis.keys() {
        if !known.iter().any(|(name, path)| name == api || path == api) {
            let names: Vec<&str> = known.iter().map(|(name, _)| name.as_str()).collect();
            let part =
                || names.iter().copied().find(|name| name.to_lowercase().contains(&api.to_lowercase()));
            let near = nearest(api, &names).or_else(part).map(str::to_owned);
            return Err(StartError::UnknownApi { api: api.clone(), near });
        }
    }
    Ok(Paces::new(limits.client, &limits.apis))
}

/// Returns the two names of each API: `METHOD /path` and `/path`, or the gRPC request type twice.
fn known() -> Vec<(String, &'static str)> {
    let name = |api: Api| match api.asked {
        // Liveness requests cannot be limited, or SDKs would disconnect.
        "gRPC" if api.right == "open" => None,
        "gRPC" => Some((api.what.to_owned(), api.what)),
        method => Some((format!("{method} {}", api.what), api.what)),
    };
    apis().filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(api: &str) -> Result<(), String> {
        let text = format!("[limits.apis]\n\"{api}\" = 5");
        let settings = Settings::parse("m.toml", &text, []).unwrap();
        paces(&settings).map(|_| ()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_limit_is_for_something_that_can_be_asked() {
        for api in ["GET /v1/cs/configs", "/v1/cs/configs", "ConfigQueryRequest"] {
            judged(api).unwrap();
        }
        for (api, near) in
            [("GET /v1/cs/config", "GET /v1/cs/configs"), ("ConfigQuery", "ConfigQueryRequest")]
        {
            let error = judged(api).unwrap_err();
            assert!(error.contains(near), "{error}");
        }
        assert!(judged("HealthCheckRequest").is_err());
    }
}
