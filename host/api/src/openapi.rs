//! The OpenAPI document.

use crate::common::{AccessDenial, ErrorBody};
use crate::headers::ERROR_REASON_HEADER;
use crate::reasons::ErrorReason;
use crate::{FAMILIES, Input, Method, Output, Route};
use muster_core::access::AccessRequirement;
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

const JSON: &str = "application/json";

types! {
    /// Get this document.
    pub struct GetDocument {}
}

routes! {
    GetDocument: Get "/v3/admin/muster/openapi.json", Public => Value, output = Output::Json;
}

/// Describes one route.
pub(crate) type Describe = fn(&mut Generators) -> Operation;

pub(crate) struct Generators {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

pub(crate) struct Operation {
    name: String,
    method: Method,
    path: &'static str,
    access: AccessRequirement,
    input: Input,
    output: Output,
    request: Value,
    response: Schema,
}

pub(crate) fn describe<R: Route>(generators: &mut Generators) -> Operation {
    Operation {
        name: R::schema_name().into(),
        method: R::METHOD,
        path: R::PATH,
        access: R::ACCESS,
        input: R::INPUT,
        output: R::OUTPUT,
        request: tidy(R::json_schema(&mut generators.requests)),
        response: generators.responses.subschema_for::<R::Response>(),
    }
}

impl Generators {
    fn new() -> Self {
        let settings = SchemaSettings::draft2020_12();
        let requests = settings.clone().for_deserialize().with(|settings| settings.inline_subschemas = true);
        let responses = settings
            .for_serialize()
            .with(|settings| settings.definitions_path = "/components/schemas".into());
        Self { requests: requests.into_generator(), responses: responses.into_generator() }
    }
}

/// Returns the document for a node whose routes are below `context_path`.
pub fn document(context_path: &str) -> Value {
    let mut generators = Generators::new();
    let mut paths = json!({});
    for (tag, routes) in FAMILIES.iter().chain(&[("Overview", ROUTES)]) {
        for describe in *routes {
            let operation = describe(&mut generators);
            let path = operation.path;
            let method = operation.method.as_str().to_lowercase();
            paths[path][method] = operation.to_json(tag);
        }
    }
    let mut schemas = generators.responses;
    let reason = json!({"content": {JSON: {"schema": schemas.subschema_for::<ErrorReason>()}}});
    let response = |description: &str, schema: Schema| {
        json!({
            "description": description,
            "headers": {ERROR_REASON_HEADER: reason},
            "content": {JSON: {"schema": schema}},
        })
    };
    let responses = json!({
        "Denied": response(
            "The caller is not logged in, or lacks the permission.",
            schemas.subschema_for::<AccessDenial>()
        ),
        "Error": response(
            "An invalid request (4xx), or a node that cannot serve it (5xx).",
            schemas.subschema_for::<ErrorBody>()
        ),
    });
    let schemas = schemas.take_definitions(false).into_iter();
    let schemas: Map<_, _> =
        schemas.map(|(name, schema)| (name, schema.try_into().map_or(Value::Null, tidy))).collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Muster admin API",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Times are Unix milliseconds. Parameters may be sent in the query or as a form.",
        },
        "servers": [{"url": if context_path.is_empty() { "/" } else { context_path }}],
        "security": [{"token": []}, {"password": []}, {}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": responses,
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer", "description": "A login token or an API key"},
                "password": {"type": "http", "scheme": "basic"},
            },
        },
    })
}

impl Operation {
    /// Returns the first paragraph of the doc comment, and the rest.
    fn summary_and_details(&self) -> (&str, &str) {
        let text = self.request["description"].as_str().unwrap_or_default();
        text.split_once("\n\n").unwrap_or((text, ""))
    }

    /// Returns the name and schema of each parameter, and whether it is required.
    fn parameters(&self) -> impl Iterator<Item = (&String, &Value, bool)> {
        let properties = self.request["properties"].as_object().into_iter().flatten();
        properties.map(|(name, schema)| (name, schema, is_required(&self.request["required"], name)))
    }

    fn to_json(&self, tag: &str) -> Value {
        let (summary, details) = self.summary_and_details();
        let mut operation = json!({
            "tags": [tag],
            "operationId": self.name,
            "summary": summary.replace('\n', " ").trim_end_matches('.'),
            "description": details,
            "x-permission": self.access.to_string(),
        });
        let body = |kind: &str, schema: &Value| json!({"content": {kind: {"schema": schema}}});
        let in_query = self.parameters().map(|(name, schema, required)| {
            let description = schema["description"].as_str().unwrap_or_default();
            json!({
                "name": name,
                "in": "query",
                "required": required,
                "description": description,
                "schema": schema,
            })
        });
        match self.input {
            Input::Json => operation["requestBody"] = body(JSON, &self.request),
            Input::Form if self.method.has_form() && self.parameters().next().is_some() => {
                operation["requestBody"] = body("application/x-www-form-urlencoded", &self.request);
            }
            Input::Form => operation["parameters"] = in_query.collect(),
            Input::Upload(kind) => {
                operation["parameters"] = in_query.collect();
                operation["requestBody"] = body(kind, &json!({}));
            }
        }
        let data = tidy(self.response.clone());
        let mut success = match self.output {
            Output::Envelope => {
                let properties =
                    json!({"code": {"type": "integer"}, "message": {"type": "string"}, "data": data});
                body(
                    JSON,
                    &json!({
                        "type": "object",
                        "required": ["code", "message", "data"],
                        "properties": properties,
                    }),
                )
            }
            Output::Json => body(JSON, &data),
            Output::Stream(kind) => body(kind, &if data["type"] == "null" { json!({}) } else { data }),
        };
        success["description"] = "Success.".into();
        operation["responses"] = json!({
            "200": success,
            "403": {"$ref": "#/components/responses/Denied"},
            "default": {"$ref": "#/components/responses/Error"},
        });
        operation
    }
}

fn is_required(required: &Value, name: &str) -> bool {
    required.as_array().is_some_and(|names| names.iter().any(|required| required == name))
}

fn tidy(mut schema: Schema) -> Value {
    RecursiveTransform(forbid_null_in_optional_properties).transform(&mut schema);
    schema.to_value()
}

/// An `Option` that may be omitted is never sent as `null`, but `schemars` allows both.
fn forbid_null_in_optional_properties(schema: &mut Schema) {
    let required = schema.get("required").cloned().unwrap_or_default();
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
    let optional = properties.filter(|(name, _)| !is_required(&required, name));
    for property in optional.filter_map(|(_, property)| property.as_object_mut()) {
        property.retain(|_, value| !value.is_null());
        for key in ["type", "enum", "anyOf"] {
            if let Some(Value::Array(choices)) = property.get_mut(key) {
                choices.retain(|choice| !choice.is_null() && choice != "null" && choice["type"] != "null");
            }
        }
        if let Some(kind) = property.get_mut("type")
            && let Some([only]) = kind.as_array().map(Vec::as_slice)
        {
            *kind = only.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_route_has_a_summary_and_a_name_of_its_own() {
        let (mut generators, mut names, mut routes) = (Generators::new(), BTreeSet::new(), BTreeSet::new());
        for describe in FAMILIES.iter().flat_map(|(_, routes)| *routes) {
            let operation = describe(&mut generators);
            assert_ne!(operation.summary_and_details().0, "", "{} has no doc comment", operation.name);
            assert!(routes.insert((operation.method.as_str(), operation.path)), "{}", operation.path);
            assert!(names.insert(operation.name.clone()), "two routes are named {}", operation.name);
        }
    }

    #[test]
    fn no_two_types_have_the_same_name() {
        // `schemars` numbers the second one, so the console's names would depend on the order of the routes.
        let document = document("");
        let schemas = document["components"]["schemas"].as_object().unwrap();
        let is_numbered =
            |name: &&String| name.strip_suffix('2').is_some_and(|name| schemas.contains_key(name));
        assert_eq!(schemas.keys().filter(is_numbered).collect::<Vec<_>>(), Vec::<&String>::new());
    }
}
