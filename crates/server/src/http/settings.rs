//! Settings from JSON, as the model reads them, so that a refusal can say which one is wrong.

use super::errors::{ApiError, ApiResult};
use super::warnings;
use postroad_model::fields::{self, Described, Fault, Members, Settings};
use postroad_model::pattern;
use serde_json::{Value, json};

/// `base` with the members of `body` merged into it (RFC 7396: `null` brings back the default). `owner` is what the body
/// is about, such as `queue 'orders'`.
///
/// # Errors
/// `BAD_VALUE` or `UNKNOWN_KEY`, naming the member and, for an unknown one, the nearest that is known.
pub(super) fn merge<S: Described>(owner: &str, object: &str, base: &S, body: &Members) -> ApiResult<S> {
    let merged = fields::merge(base, body).map_err(|faults| match faults.first() {
        Some(fault) => refusal(owner, object, fault),
        None => ApiError::bad_value(object, "body", format!("{owner} can't be read")),
    })?;
    S::fields().warnings(body).iter().for_each(|doubt| warnings::warn(&doubt.sentence(owner)));
    Ok(merged)
}

/// The settings of the thing that is named so.
///
/// # Errors
/// As [`merge`].
pub(super) fn settings<S: Settings>(name: &str, base: &S, body: &Members) -> ApiResult<S> {
    merge(&S::NOUN.named(name), name, base, body)
}

/// The same for a definition that may have patterns. They get their stored form.
///
/// # Errors
/// As [`merge`], and `BAD_VALUE` for a pattern that has none.
pub(super) fn with_patterns<S: Settings>(name: &str, base: &S, mut body: Members) -> ApiResult<S> {
    match pattern::convert(S::NOUN, &mut body).first() {
        Some(fault) => Err(refusal(&S::NOUN.named(name), name, fault)),
        None => settings(name, base, &body),
    }
}

fn refusal(owner: &str, object: &str, fault: &Fault) -> ApiError {
    let mut detail = json!({ "field": fault.path });
    if let (Some(nearest), Some(detail)) = (&fault.nearest, detail.as_object_mut()) {
        detail.insert("nearest".to_owned(), nearest.as_str().into());
    }
    ApiError::coded(fault.code, object, fault.sentence(owner)).with_detail(detail)
}

/// Takes `name` out of a body whose path names the object already.
///
/// # Errors
/// `BAD_VALUE` if the body speaks of another object than the path.
pub(super) fn drop_name(path_name: &str, body: &mut Members) -> ApiResult<()> {
    match body.remove("name") {
        None => Ok(()),
        Some(name) if name == path_name => Ok(()),
        Some(name) => {
            let text = format!(
                "the name {name} in the body differs from '{path_name}' in the path: objects can't be renamed"
            );
            Err(ApiError::bad_value(path_name, "name", text))
        }
    }
}

/// Takes `name` out of the body of a collection's POST.
///
/// # Errors
/// `BAD_VALUE` if it is no text.
pub(super) fn take_name(body: &mut Members) -> ApiResult<Option<String>> {
    match body.remove("name") {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(name)) => Ok(Some(name)),
        Some(other) => {
            Err(ApiError::bad_value("body", "name", format!("a name must be a string, not {other}")))
        }
    }
}
