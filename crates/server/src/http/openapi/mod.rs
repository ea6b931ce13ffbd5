//! `/api/v1/openapi.json`: the table of routes as an OpenAPI 3.1 document. `table` names the types of each route, and `settings`
//! describes settings as people write them.

mod settings;
mod table;

use super::routes::{Path, paths};
use axum::http::header;
use axum::response::IntoResponse;
use postroad_api::Problem;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;

const SCHEMAS: &str = "/components/schemas";

pub(super) async fn show() -> impl IntoResponse {
    static TEXT: LazyLock<String> = LazyLock::new(|| document().to_string());
    ([(header::CONTENT_TYPE, "application/json")], TEXT.as_str())
}

/// The whole document.
fn document() -> Value {
    let mut settings = SchemaSettings::draft2020_12().for_serialize();
    settings.definitions_path = SCHEMAS.into();
    settings.transforms.push(Box::new(RecursiveTransform(join_constants)));
    let (mut types, mut all) = (Types(settings.into_generator()), json!({}));
    // A parameter of OpenAPI holds no slash, so the paths of other brokers stand in the description.
    for route in paths().iter().filter(|route| !route.path.contains("{*")) {
        all[&route.path][route.method.to_lowercase()] = operation(route, &mut types);
    }
    let refusal = json!({ "description": "An error response", "content": as_json(&types.of::<Problem>()) });
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Postroad",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Each path is also available for another broker in the network, under /api/v1/at/BROKER.",
        },
        "security": [{ "basic": [] }, { "bearer": [] }, {}],
        "paths": all,
        "components": {
            "schemas": types.0.take_definitions(true),
            "responses": { "Refusal": refusal },
            "securitySchemes": {
                "basic": { "type": "http", "scheme": "basic" },
                "bearer": { "type": "http", "scheme": "bearer" },
            },
        },
    })
}

/// Turns a choice of constants into an `enum`, because generated clients often accept only the first constant.
fn join_constants(schema: &mut Schema) {
    let Some(choices) = schema.get("oneOf").and_then(Value::as_array) else { return };
    let words: Option<Vec<Value>> = choices.iter().map(|choice| choice.get("const").cloned()).collect();
    let Some(words) = words else { return };
    let mut text = schema.get("description").and_then(Value::as_str).unwrap_or_default().to_owned();
    for choice in choices {
        let about = choice["description"].as_str().unwrap_or_default();
        text.push_str(&format!("\n- {}: {about}", choice["const"]));
    }
    *schema = schemars::json_schema!({ "type": "string", "enum": words, "description": text });
}

fn operation(route: &Path, types: &mut Types) -> Value {
    let parts: Vec<&str> = route.path.split('/').skip(3).collect();
    let table::Shape { query, body, answer } = table::shape(route.method, &parts, types);
    let names = parts.iter().filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let names = names
        .map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } }));
    let words = parts.iter().map(|part| part.replace('{', "by_").replace('}', "").replace(['-', '.'], "_"));
    let content = match parts[..] {
        ["backups", _, "segments", _] => json!({ "application/octet-stream": {} }),
        ["interest", "watch"] => json!({ "text/event-stream": {} }),
        _ => as_json(&answer),
    };
    let mut operation = json!({
        "operationId": format!("{}_{}", route.method.to_lowercase(), words.collect::<Vec<_>>().join("_")),
        "summary": route.does,
        "tags": parts.first().into_iter().collect::<Vec<_>>(),
        "x-right": route.right,
        "parameters": names.chain(query).collect::<Vec<_>>(),
        "responses": {
            "2XX": { "description": "Success", "content": content },
            "default": { "$ref": "#/components/responses/Refusal" },
        },
    });
    if let Some(body) = body {
        operation["requestBody"] = json!({ "content": as_json(&body) });
    }
    operation
}

fn as_json(schema: &Value) -> Value {
    json!({ "application/json": { "schema": schema } })
}

/// The schemas of the document.
struct Types(SchemaGenerator);

impl Types {
    /// The schema of a type as the broker writes it.
    fn of<T: JsonSchema>(&mut self) -> Value {
        self.0.subschema_for::<T>().to_value()
    }

    /// A reference to a schema, which gets this name.
    fn named(&mut self, name: &str, schema: Value) -> Value {
        self.0.definitions_mut().insert(name.to_owned(), schema);
        json!({ "$ref": format!("#{SCHEMAS}/{name}") })
    }
}

/// The schema of a type as the broker reads it, without references.
fn read<T: JsonSchema>() -> Value {
    let mut settings = SchemaSettings::draft2020_12();
    settings.inline_subschemas = true;
    let mut schema = settings.into_generator().subschema_for::<T>().to_value();
    // Generators of clients take a member with a default for one that must be written.
    for member in schema["properties"].as_object_mut().into_iter().flat_map(Map::values_mut) {
        member.as_object_mut().and_then(|member| member.remove("default"));
    }
    schema
}

/// The members of a type as parameters behind `?`.
fn query<T: JsonSchema>() -> Vec<Value> {
    let schema = read::<T>();
    let is_required =
        |name: &String| schema["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
    let members = schema["properties"].as_object().into_iter().flatten();
    members
        .map(|(name, of)| json!({ "name": name, "in": "query", "required": is_required(name), "schema": of }))
        .collect()
}
