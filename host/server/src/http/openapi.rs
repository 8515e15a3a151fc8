//! `/v3/admin/muster/openapi.json`: the description of the admin API, merged from the fragments in `openapi/`.

use super::V3;
use bytes::Bytes;
use muster_protocols::http::HttpCall;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply::{self, ResponseBody};
use muster_protocols::http::router::{GET, HttpResult, HttpRoutes, RouteHandler};
use saphyr::{LoadableYamlNode, Scalar, Yaml};
use serde_json::{Map, Value, json};
use std::sync::OnceLock;

const PATH: &str = "/v3/admin/muster/openapi.json";

macro_rules! fragments {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("../../openapi/", $name, ".yaml")))),*] };
}

const FRAGMENTS: &[(&str, &str)] = fragments![
    "access", "configs", "events", "facts", "import", "lookup", "members", "naming", "overview", "plugins",
    "seeds"
];

/// The sections that a fragment may add entries to.
const SECTIONS: [&str; 3] = ["/paths", "/components/schemas", "/components/parameters"];

/// The document, which is built at the first request.
pub(crate) struct OpenApi {
    context_path: String,
    json: OnceLock<Result<Bytes, String>>,
}

impl OpenApi {
    pub(crate) fn new(context_path: &str) -> Self {
        Self { context_path: context_path.to_owned(), json: OnceLock::new() }
    }
}

pub(super) fn routes(table: &mut HttpRoutes<'_, OpenApi>) {
    table.public(V3, GET, PATH, RouteHandler::Immediate(get));
}

fn get(call: &HttpCall<'_, OpenApi>) -> HttpResult {
    let build = || Ok(document(&call.app.context_path, FRAGMENTS)?.to_string().into());
    let json = call.app.json.get_or_init(build).as_ref().map_err(ApiError::server_error)?;
    Ok(reply::json_body(ResponseBody::new(json.clone())))
}

fn document(context_path: &str, fragments: &[(&str, &str)]) -> Result<Value, String> {
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Muster admin API",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Times are Unix milliseconds. Query parameters may also be sent as a form.",
        },
        "servers": [{ "url": if context_path.is_empty() { "/" } else { context_path } }],
        "security": [{ "token": [] }, { "password": [] }, {}],
        "paths": {},
        "components": {
            "schemas": {},
            "parameters": {},
            "securitySchemes": {
                "token": { "type": "http", "scheme": "bearer", "description": "A login token or an API key" },
                "password": { "type": "http", "scheme": "basic" },
            },
        },
    });
    for (name, text) in fragments {
        merge(&mut document, text).map_err(|error| format!("{name}.yaml: {error}"))?;
    }
    Ok(document)
}

fn merge(document: &mut Value, text: &str) -> Result<(), String> {
    let yaml = Yaml::load_from_str(text).map_err(|error| error.to_string())?;
    let mut fragment = to_json(yaml.first().ok_or("it is empty")?)?;
    for section in SECTIONS {
        let entries = fragment.pointer_mut(section).map(Value::take);
        if let (Some(Value::Object(entries)), Some(Value::Object(all))) =
            (entries, document.pointer_mut(section))
        {
            for (key, value) in entries {
                if all.insert(key.clone(), value).is_some() {
                    return Err(format!("{section}/{key} is already defined"));
                }
            }
        }
    }
    Ok(())
}

fn to_json(yaml: &Yaml<'_>) -> Result<Value, String> {
    Ok(match yaml {
        Yaml::Value(Scalar::Null) => Value::Null,
        Yaml::Value(Scalar::Boolean(value)) => (*value).into(),
        Yaml::Value(Scalar::Integer(value)) => (*value).into(),
        Yaml::Value(Scalar::FloatingPoint(value)) => value.0.into(),
        Yaml::Value(Scalar::String(text)) => text.as_ref().into(),
        Yaml::Sequence(items) => items.iter().map(to_json).collect::<Result<Vec<_>, _>>()?.into(),
        Yaml::Mapping(entries) => {
            let entry = |(key, value)| -> Result<_, String> {
                let key = to_json(key)?;
                Ok((key.as_str().map_or_else(|| key.to_string(), str::to_owned), to_json(value)?))
            };
            entries.iter().map(entry).collect::<Result<Map<_, _>, _>>()?.into()
        }
        other => return Err(format!("unsupported YAML: {other:?}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_defined_twice_is_an_error() {
        let fragment = "components: {schemas: {Thing: {type: string}}}";
        let error = document("", &[("a", fragment), ("b", fragment)]).unwrap_err();
        assert_eq!(error, "b.yaml: /components/schemas/Thing is already defined");
    }
}
