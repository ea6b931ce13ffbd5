//! Large answers. An answer stays in memory until its client has read it, so those that wait are limited in number and in bytes.

use super::errors::ApiError;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::State;
use axum::http::{Method, header};
use axum::response::{IntoResponse, Response};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Pages of events at one time. Each grows over many turns of the engine.
const AT_ONCE: usize = 8;
/// Answers up to so many bytes are not large.
const SMALL: usize = 64 << 10;
/// Bytes of all large answers that are not read yet.
const UNREAD: u32 = 64 << 20;
/// How long a request waits for its place.
const PATIENCE: Duration = Duration::from_secs(10);

/// The room for large answers. Clones share it.
#[derive(Clone, Debug)]
pub struct Answers {
    places: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
}

impl Default for Answers {
    fn default() -> Self {
        Self { places: Arc::new(Semaphore::new(AT_ONCE)), bytes: Arc::new(Semaphore::new(UNREAD as usize)) }
    }
}

impl Answers {
    /// An empty page, as soon as there is a place for it.
    ///
    /// # Errors
    /// `UNAVAILABLE` if none becomes free.
    pub(super) async fn page(&self) -> Result<Large, ApiError> {
        let place = tokio::time::timeout(PATIENCE, Arc::clone(&self.places).acquire_owned()).await;
        let place = place.map_err(|_| busy())?.map_err(|_| busy())?;
        Ok(Large { json: br#"{"items":["#.to_vec(), items: 0, next: None, place })
    }
}

fn busy() -> ApiError {
    ApiError::unavailable("others have not read their answers yet: try again")
}

/// Refuses to show something large while too many bytes of earlier answers are unread. The answer to a change always goes out.
pub(super) async fn limit_unread(
    State(answers): State<Answers>,
    method: Method,
    answer: Response,
) -> Response {
    let size = answer.body().size_hint().exact().filter(|size| *size > SMALL as u64);
    let Some(size) = size.filter(|_| method == Method::GET) else { return answer };
    let size = u32::try_from(size).unwrap_or(UNREAD).min(UNREAD);
    let Ok(room) = answers.bytes.try_acquire_many_owned(size) else { return busy().into_response() };
    let (head, body) = answer.into_parts();
    match axum::body::to_bytes(body, usize::MAX).await {
        Ok(bytes) => Response::from_parts(head, Body::from(Bytes::from_owner(Sent { bytes, _room: room }))),
        Err(_) => ApiError::odd_answer().into_response(),
    }
}

/// A page that may become large. It is kept as text: a tree of JSON values takes ten times the memory.
#[derive(Debug)]
pub(super) struct Large {
    json: Vec<u8>,
    items: usize,
    /// Where the next page begins.
    pub(super) next: Option<String>,
    place: OwnedSemaphorePermit,
}

impl Large {
    /// Adds an item.
    pub(super) fn push(&mut self, item: &Value) {
        self.json.extend((self.items > 0).then_some(b','));
        self.json.extend_from_slice(item.to_string().as_bytes());
        self.items += 1;
    }

    /// Its items so far.
    pub(super) const fn items(&self) -> usize {
        self.items
    }

    /// Its bytes so far.
    pub(super) const fn bytes(&self) -> usize {
        self.json.len()
    }
}

/// The bytes of a large answer, which give its room back when they are sent.
struct Sent {
    bytes: Bytes,
    _room: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Sent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl IntoResponse for Large {
    fn into_response(self) -> Response {
        let Self { mut json, next, place, .. } = self;
        let end = next.map_or_else(|| "]}".to_owned(), |next| format!(r#"],"next":{}}}"#, Value::from(next)));
        json.extend_from_slice(end.as_bytes());
        let body = match json.len() {
            ..=SMALL => Bytes::from(json),
            _ => Bytes::from_owner(Sent { bytes: json.into(), _room: place }),
        };
        ([(header::CONTENT_TYPE, "application/json")], body).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;

    #[test]
    fn unread_answers_of_any_kind_are_limited_in_bytes() {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
            let answers = Answers::default();
            let ask =
                |method, size| limit_unread(State(answers.clone()), method, vec![0_u8; size].into_response());
            let unread = ask(Method::GET, UNREAD as usize - SMALL).await;
            assert_eq!(ask(Method::GET, SMALL + 1).await.status(), StatusCode::SERVICE_UNAVAILABLE);
            assert_eq!(ask(Method::GET, SMALL).await.status(), StatusCode::OK);
            assert_eq!(ask(Method::POST, SMALL + 1).await.status(), StatusCode::OK);
            drop(unread);
            assert_eq!(ask(Method::GET, UNREAD as usize + 1).await.status(), StatusCode::OK);
        });
    }
}
