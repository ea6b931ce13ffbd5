//! Settings as JSON schemas, in the form in which people write them: `"5s"`, `"64KiB"`. The console makes its forms of these.
//!
//! `x-kind` tells kinds of text apart, `x-default` is the default, and `x-once` marks what counts only when the thing is made.

use postroad_model::fields::{Field, Fields, Kind};
use serde_json::{Map, Value, json};

/// The schema of some settings. Each may be `null`: that brings back its default, or says that it is not set.
pub(super) fn schema(fields: &Fields) -> Value {
    let properties: Map<String, Value> =
        fields.iter().map(|field| (field.name.clone(), of_field(field))).collect();
    let required: Vec<&str> =
        fields.iter().filter(|field| field.required).map(|field| field.name.as_str()).collect();
    json!({ "type": "object", "properties": properties, "required": required })
}

fn of_field(field: &Field) -> Value {
    let quantity = |kind: &str| json!({ "type": ["string", "integer", "null"], "x-kind": kind });
    let text = |kind: &str| json!({ "type": ["string", "null"], "x-kind": kind });
    let mut schema = match &field.kind {
        Kind::Boolean => json!({ "type": ["boolean", "null"] }),
        Kind::Whole(_) => json!({ "type": ["integer", "null"] }),
        Kind::Number { .. } => json!({ "type": ["number", "null"] }),
        Kind::Duration { .. } => quantity("duration"),
        Kind::Size(_) => quantity("size"),
        Kind::Start => quantity("start"),
        Kind::Word(words) => {
            let words = words.iter().map(|word| json!(word.word)).chain([Value::Null]);
            json!({ "type": ["string", "null"], "enum": words.collect::<Vec<_>>() })
        }
        Kind::Text | Kind::Name => text("text"),
        Kind::QueueName => text("queue"),
        Kind::Selector => text("selector"),
        Kind::Texts => json!({ "type": ["array", "null"], "items": { "type": "string" } }),
        Kind::Table(fields) => {
            let mut table = schema(fields);
            table["type"] = json!(["object", "null"]);
            table
        }
        Kind::Tables(fields) => json!({ "type": ["array", "null"], "items": schema(fields) }),
    };
    schema["description"] = json!(field.help);
    schema["x-default"] = field.show(&field.default);
    if field.once {
        schema["x-once"] = true.into();
    }
    schema
}
