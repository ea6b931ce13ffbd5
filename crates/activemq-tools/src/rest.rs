//! ActiveMQ's REST interface for messages, `/api/message` (AMT-4).

use crate::{Access, Audited, Backend, Identity, qualified, unqualified};
use bytes::Bytes;
use percent_encoding::{CONTROLS, percent_decode_str, utf8_percent_encode};
use postroad_adapter::activemq::set_jms_header;
use postroad_adapter::{Body, Destination, Draft, id_of, id_text};
use postroad_api::StoreKind;
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::{self, Source};
use postroad_model::message::{Incoming, Message};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use serde_json::Value;

/// Milliseconds that a receive waits at most, and by default.
const MAX_WAIT_MS: u64 = 20_000;
/// Parameters of one request.
const MAX_PARAMETERS: usize = 1_000;
/// Bytes of the properties of a message that become headers of the response.
const MAX_HEADERS: usize = 32 << 10;
/// Headers of a response. Common HTTP clients fail beyond 100, when the message is acknowledged already.
const MAX_HEADER_COUNT: usize = 80;
/// Beginnings of the headers that mean something to HTTP clients, proxies or browsers. No property may set them.
const RESERVED: [&str; 24] = [
    "access-control-",
    "alt-svc",
    "cache-control",
    "clear-site-data",
    "connection",
    "content-",
    "cross-origin-",
    "expires",
    "keep-alive",
    "link",
    "location",
    "pragma",
    "proxy-",
    "refresh",
    "set-cookie",
    "strict-transport-",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "www-authenticate",
    "x-accel-",
    "x-content-type-",
    "x-frame-",
    "x-sendfile",
];

fn invalid(object: &str, text: impl Into<String>) -> Refusal {
    Refusal::new(Code::BadValue, object, text)
}

/// Decodes a part of a URL.
pub(crate) fn decoded(text: &str) -> Result<String, Refusal> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded
        .map(Into::into)
        .map_err(|_| invalid("URL", format!("'{}' is not valid UTF-8 after decoding", shorten(text))))
}

/// A body in UTF-8, if its content type says that it is in ISO 8859-1, as older Java clients do. Any other body is left as it is.
#[must_use]
pub fn in_utf8(body: Bytes, content_type: &str, is_form: bool) -> Bytes {
    let is_latin = |part: &str| part.trim().replace('"', "").eq_ignore_ascii_case("charset=iso-8859-1");
    if !content_type.split(';').any(is_latin) {
        return body;
    }
    let text: String = body.iter().copied().map(char::from).collect();
    if !is_form {
        return text.into();
    }
    let mut parts = text.split('%');
    let mut form = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.get(..2).and_then(|hex| u8::from_str_radix(hex, 16).ok()).filter(|byte| !byte.is_ascii()) {
            Some(byte) => form.extend(std::iter::once(char::from(byte)).chain(part.chars().skip(2))),
            None => form.extend(["%", part]),
        }
    }
    form.into()
}

/// The names and values of a query or a form.
pub(crate) fn parameters(text: &str) -> Result<Vec<(String, String)>, Refusal> {
    let pairs = postroad_model::url::parameters(text).filter(|pair| !pair.text.is_empty());
    if pairs.clone().count() > MAX_PARAMETERS {
        return Err(invalid(
            "parameters",
            format!("a request can contain at most {MAX_PARAMETERS} parameters"),
        ));
    }
    pairs
        .map(|it| Ok((decoded(&it.name.replace('+', " "))?, decoded(&it.value.replace('+', " "))?)))
        .collect()
}

/// A request to `/api/message`.
#[derive(Clone, Debug)]
pub struct Request {
    kind: StoreKind,
    name: String,
    parameters: Vec<(String, String)>,
    body: Vec<u8>,
}

/// The consumer that a request asks for.
#[derive(Clone, Debug)]
pub struct Receive {
    /// Its destinations.
    pub sources: Vec<Source>,
    /// Milliseconds to wait for a message.
    pub wait_ms: u64,
    /// The client id and the name of a subscription that keeps a topic's messages between requests.
    pub subscription: Option<(String, String)>,
    /// That subscription ends with this request.
    pub is_last: bool,
    /// The destination with its scheme.
    pub resource: String,
}

impl Request {
    /// Reads a request. `path` is what follows `/api/message`, still percent-encoded; `is_form` comes from its content type.
    ///
    /// # Errors
    /// `BAD_VALUE` if it names no destination, or a parameter is not UTF-8.
    pub fn parse(path: &str, query: &str, is_form: bool, body: &[u8]) -> Result<Self, Refusal> {
        let mut request = Self {
            kind: StoreKind::Channel,
            name: String::new(),
            parameters: parameters(query)?,
            body: body.to_vec(),
        };
        // `curl -d TEXT` calls any text a form. It is one only if the body has a field, here or in the query.
        let has_field = body.split(|byte| *byte == b'&').any(|field| field.starts_with(b"body="));
        if is_form && (has_field || request.get("body").is_some()) {
            let form =
                std::str::from_utf8(body).map_err(|_| invalid("body", "the form is not valid UTF-8"))?;
            request.parameters.extend(parameters(form)?);
        }
        if let Some(text) = request.get("body") {
            request.body = text.as_bytes().to_vec();
        }
        let name = match request.get("destination").filter(|name| !name.is_empty()) {
            Some(name) => name.to_owned(),
            None => decoded(path.strip_prefix('/').unwrap_or(path))?.replace('/', "."),
        };
        let is_topic = request.get("type").is_none_or(|kind| kind.eq_ignore_ascii_case("topic"));
        let (kind, name) = unqualified(&name, if is_topic { StoreKind::Channel } else { StoreKind::Queue });
        if name.is_empty() {
            return Err(invalid(
                "destination",
                "specify a destination: /api/message/NAME?type=queue, or ?destination=queue://NAME",
            ));
        }
        Ok(Self { kind, name: name.to_owned(), ..request })
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    fn is_set(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether a POST ends the subscription of a `clientId`, and sends nothing.
    #[must_use]
    pub fn unsubscribes(&self) -> bool {
        self.get("action") == Some("unsubscribe") && self.get("clientId").is_some()
    }

    /// Sends the message, and returns its id once it is stored.
    ///
    /// # Errors
    /// `BAD_VALUE` for a header, or the engine's refusal.
    pub async fn send(self, backend: &impl Backend) -> Result<String, Refusal> {
        let targets = dialect::split(&self.name)?.into_iter().map(|name| {
            let (kind, name) = unqualified(name, self.kind);
            backend.identity().address(kind, name)
        });
        let targets = targets.collect::<Result<Vec<_>, _>>()?;
        let headers = self
            .parameters
            .into_iter()
            .filter(|(name, _)| !matches!(name.as_str(), "destination" | "type" | "body"));
        // ActiveMQ's producer overwrites this field from `JMSTimeToLive`.
        let headers =
            headers.filter(|(name, _)| name != "JMSExpiration").map(|(name, value)| (name, value.into()));
        let body =
            String::from_utf8(self.body).map_or_else(|it| Body::Data(it.into_bytes().into()), Body::Text);
        let draft = Draft { body, durable: true, priority: Some(5), ..Draft::default() };
        Outgoing::new(backend, targets, draft, headers)?.send(backend).await
    }

    /// The consumer of a GET or DELETE.
    ///
    /// # Errors
    /// `BAD_VALUE` for `readTimeout`, or `BAD_ADDRESS`.
    pub fn receive(&self, identity: &Identity) -> Result<Receive, Refusal> {
        let wait = self.get("readTimeout").map(str::parse::<i64>).transpose();
        let wait =
            wait.map_err(|_| invalid("readTimeout", "readTimeout must be a whole number of milliseconds"))?;
        let is_queue = self.kind == StoreKind::Queue;
        let kind = Some(if is_queue { Kind::Queue } else { Kind::Topic });
        let sources =
            dialect::split(&self.name)?.into_iter().map(|name| identity.names.destination(name, kind));
        let client = self.get("clientId").filter(|_| !is_queue);
        Ok(Receive {
            sources: sources.collect::<Result<_, _>>()?,
            wait_ms: wait.and_then(|ms| u64::try_from(ms).ok()).map_or(MAX_WAIT_MS, |ms| ms.min(MAX_WAIT_MS)),
            subscription: client.map(|id| (format!("rest:{id}"), self.name.clone())),
            is_last: self.is_set("oneShot"),
            resource: format!("{}://{}", if is_queue { "queue" } else { "topic" }, self.name),
        })
    }

    /// The headers and the body of the response that carries a message. `source` is its stored destination, if that is known.
    #[must_use]
    pub fn response(&self, source: Option<&str>, message: &Message) -> (Vec<(String, String)>, Bytes) {
        let draft = Draft::of(message);
        let content_type = match &draft.body {
            _ if self.is_set("xml") => "application/xml",
            _ if self.is_set("json") => "application/json",
            Body::Text(text) if text.starts_with('<') => "application/xml; charset=utf-8",
            Body::Text(_) => "text/plain; charset=utf-8",
            Body::Data(_) => "application/octet-stream",
        };
        let mut headers = vec![
            ("content-type".to_owned(), content_type.to_owned()),
            ("destination".to_owned(), qualified(self.kind, source.unwrap_or(&self.name))),
        ];
        let id = draft.message_id.map(id_text).filter(|id| id.len() <= MAX_HEADERS / 8);
        headers.extend(id.map(|id| ("id".to_owned(), id)));
        let mut room = MAX_HEADERS;
        for (name, value) in draft.properties {
            let lower = name.to_ascii_lowercase();
            let is_token = !name.is_empty()
                && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.$".contains(&it));
            let is_reserved =
                RESERVED.iter().any(|it| lower == *it || (it.ends_with('-') && lower.starts_with(it)))
                    || matches!(lower.as_str(), "id" | "destination" | "set-cookie2");
            let size = name.len() + utf8_percent_encode(&value, CONTROLS).map(str::len).sum::<usize>() + 4;
            if is_token && !is_reserved && size <= room && headers.len() < MAX_HEADER_COUNT {
                room -= size;
                headers.push((name, value));
            }
        }
        for (_, value) in &mut headers {
            *value = utf8_percent_encode(value, CONTROLS).to_string();
        }
        (headers, draft.body.into_bytes(message))
    }
}

/// A message that a tool sends, with its destinations.
#[derive(Debug)]
pub(crate) struct Outgoing {
    id: String,
    draft: Draft,
    targets: Vec<Address>,
}

impl Outgoing {
    /// Completes a draft with headers and properties as tools name them.
    pub(crate) fn new(
        backend: &impl Backend,
        targets: Vec<Address>,
        mut draft: Draft,
        headers: impl Iterator<Item = (String, Value)>,
    ) -> Result<Self, Refusal> {
        let id = format!("ID:postroad-{:032x}:1:1:1:1", backend.unique());
        let now = backend.now();
        draft.message_id = Some(id_of(&id));
        draft.created_at = Some(now.cast_signed());
        let mut seen = std::collections::BTreeSet::new();
        for (name, value) in headers.filter(|(_, value)| !value.is_null()) {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if name == "JMSTimeToLive" {
                let ttl = text.trim().parse::<u64>().ok().filter(|it| *it < 1 << 62);
                let ttl = ttl.ok_or_else(|| {
                    invalid(&name, format!("invalid value for {name}: '{}'", shorten(&text)))
                })?;
                draft.expires_at = (ttl > 0).then(|| (now + ttl).cast_signed()).or(draft.expires_at);
            } else if !set_jms_header(&mut draft, &name, &text)? {
                // Of two parameters with one name the later counts.
                if !seen.insert(name.clone()) {
                    draft.typed_properties.retain(|(known, _)| *known != name);
                }
                if !draft.add_property(&name, value) {
                    draft.add_property(&name, text.into());
                }
            }
        }
        if let Some(Destination { name, is_queue }) = &draft.reply_to {
            backend
                .identity()
                .address(if *is_queue { StoreKind::Queue } else { StoreKind::Channel }, name)?;
        }
        draft.read_group_properties();
        Ok(Self { id, draft, targets })
    }

    fn draft_for(&self, to: &Address) -> Draft {
        Draft { to: Destination::written_at(to), ..self.draft.clone() }
    }

    /// Sends it, and returns its id once it is stored. All destinations get it, or none (DIA-3).
    pub(crate) async fn send(self, backend: &impl Backend) -> Result<String, Refusal> {
        if let [to] = &self.targets[..] {
            backend.send(to, self.draft_for(to).encode().into()).await?;
        } else {
            let mut copies = Vec::new();
            for to in &self.targets {
                let copy = self.draft_for(to).into_incoming()?;
                dialect::check_copies(
                    copy.message.len(),
                    self.targets.len(),
                    backend.identity().max_message_size,
                )?;
                copies.push(Incoming { to: Some(to.to_string()), ..copy });
            }
            backend.send_to_each(copies).await?;
        }
        for to in &self.targets {
            let kind = if to.kind == Some(Kind::Queue) { StoreKind::Queue } else { StoreKind::Channel };
            let resource = qualified(kind, &to.name);
            let action = format!("Send a message: to {resource}");
            backend.audit(Audited { access: Access::Send, action, resource, count: Some(1) }).await;
        }
        Ok(self.id)
    }
}
