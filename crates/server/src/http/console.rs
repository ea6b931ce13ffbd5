//! The console's files, at `/`. They hold nothing secret, so no login is needed for them; what they show comes from `/api/v1`.

use super::errors::ApiError;
use axum::Router;
use axum::http::{HeaderName, HeaderValue, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

/// Only our own files: whatever text gets into a page, a browser runs none of it.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The routes of the files.
pub(crate) fn routes() -> Router {
    Router::new()
        .route("/", get(|uri: Uri| async move { file(&uri, "index.html") }))
        .route("/console/{file}", get(|uri: Uri| async move { file(&uri, &uri.path()["/console/".len()..]) }))
}

fn file(uri: &Uri, name: &str) -> Response {
    let Some((content_type, bytes)) = postroad_console::file(name) else {
        return ApiError::no_such_path(uri.path()).into_response();
    };
    let mut response = bytes.into_response();
    for (name, value) in [
        (header::CONTENT_TYPE, content_type),
        // A new version of the broker brings new files.
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (HeaderName::from_static("referrer-policy"), "no-referrer"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
