//! Jolokia's protocol: `read`, `search`, `list`, `exec` and `version`, alone or in bulk (AMT-2, AMT-3).

mod list;
mod request;

pub use request::Requests;

use crate::attributes::Figure;
use crate::beans::{self, Bean, Found};
use crate::object_name::ObjectName;
use crate::view::View;
use crate::{Backend, operations};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use request::{Action, Attributes, Options, Request};
use serde_json::{Map, Value, json};
use std::fmt::Write as _;

/// Bytes of the response to one HTTP request.
pub(crate) const MAX_RESPONSE: usize = 64 << 20;
/// Beans that the requests of one HTTP request may look through together.
const MAX_LOOKS: usize = 1_000_000;
/// The number of looks that an `exec` is charged: it may list all queues again.
const LOOKS_PER_EXEC: usize = 1_000;
/// The limit of the response to requests that may change something, which does not count against the server's limits.
const MAX_RESPONSE_TO_CHANGE: usize = 1 << 20;

/// An error in Jolokia's form.
#[derive(Clone, Debug)]
pub struct Failure {
    status: u16,
    class: &'static str,
    text: String,
}

impl Failure {
    pub(crate) fn invalid(text: impl Into<String>) -> Self {
        Self { status: 400, class: "java.lang.IllegalArgumentException", text: text.into() }
    }

    pub(crate) fn too_large(text: String) -> Self {
        Self { status: 413, ..Self::invalid(text) }
    }

    pub(crate) fn no_bean(name: &ObjectName) -> Self {
        Self { status: 404, class: "javax.management.InstanceNotFoundException", text: name.to_string() }
    }

    fn no_attribute(name: &str) -> Self {
        let text = format!("No such attribute: {}", shorten(name));
        Self { status: 404, class: "javax.management.AttributeNotFoundException", text }
    }

    /// The body of a response.
    #[must_use]
    pub fn json(&self) -> Value {
        json!({ "error_type": self.class, "error": format!("{} : {}", self.class, self.text), "status": self.status })
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let (status, class) = match refusal.code {
            Code::NotAuthorized => (403, "java.lang.SecurityException"),
            Code::UnknownQueue | Code::ChannelNotFound => (404, "javax.management.InstanceNotFoundException"),
            Code::FilterSyntax => (500, "jakarta.jms.InvalidSelectorException"),
            Code::BadName | Code::BadAddress | Code::BadValue => (400, "java.lang.IllegalArgumentException"),
            _ => (500, "jakarta.jms.JMSException"),
        };
        Self { status, class, text: format!("{}: {}", refusal.code, refusal.message) }
    }
}

/// Carries out the requests in their order, and returns the JSON of the response. Each error is reported in it, with HTTP status 200.
pub async fn answer(backend: &impl Backend, requests: Requests) -> String {
    let limit = if requests.may_change() { MAX_RESPONSE_TO_CHANGE } else { MAX_RESPONSE };
    let mut session = Session { backend, view: View::new(backend), looks: 0, limit, room: limit };
    let mut out = String::from(if requests.is_bulk { "[" } else { "" });
    for (index, request) in requests.all.into_iter().enumerate() {
        out.push_str(if index > 0 { "," } else { "" });
        session.room = limit.saturating_sub(out.len());
        let request = match request {
            Ok(request) => request,
            Err(failure) => {
                out.push_str(&failure.json().to_string());
                continue;
            }
        };
        match session.value(&request).await {
            Ok(value) => {
                let (echo, time) = (request.echo(), backend.now() / 1_000);
                // Invariant: writing to a String can't fail.
                let _ =
                    write!(out, r#"{{"request":{echo},"value":{value},"status":200,"timestamp":{time}}}"#);
            }
            Err(failure) => {
                let mut error = failure.json();
                error["request"] = request.echo();
                out.push_str(&error.to_string());
            }
        }
    }
    out + if requests.is_bulk { "]" } else { "" }
}

struct Session<'a, B> {
    backend: &'a B,
    view: View,
    looks: usize,
    /// Bytes that the response may have.
    limit: usize,
    /// Bytes that the response may still grow by.
    room: usize,
}

impl<B: Backend> Session<'_, B> {
    /// The value as JSON text. A tree of the values of many beans would take ten times the memory.
    async fn value(&mut self, request: &Request) -> Result<String, Failure> {
        if self.looks > MAX_LOOKS {
            return Err(Failure::too_large(format!(
                "the requests scan more than {MAX_LOOKS} MBeans in total: send them in separate bulk requests"
            )));
        }
        self.check_room(0)?;
        let Request { action, path, options } = request;
        let value = match action {
            Action::Version => {
                let info =
                    json!({ "product": "postroad", "vendor": "Postroad", "version": self.view.version });
                json!({ "agent": "2.4.0", "protocol": "8.1", "config": { "agentContext": "/api/jolokia" }, "info": info })
            }
            Action::List => return self.list(path, *options).await,
            Action::Search(name) => {
                let Found { broker, beans, .. } = self.find(name).await?;
                beans.values().map(|bean| options.show(bean.name(&broker))).collect()
            }
            Action::Read(name, attributes) if name.is_pattern() => {
                if !path.is_empty() {
                    return Err(Failure::invalid(
                        "an inner path can't be used with an MBean pattern: specify the attributes",
                    ));
                }
                return self.read_all(name, attributes, *options).await;
            }
            Action::Read(name, attributes) => self.read_one(name, attributes, *options).await?,
            Action::Exec { bean, operation, arguments } => {
                let found = beans::find(self.backend, &mut self.view, bean).await?;
                self.looks += found.looks + LOOKS_PER_EXEC;
                let result = operations::execute(self.backend, bean, found, operation, arguments).await;
                self.view = View::new(self.backend);
                result?
            }
        };
        Ok(select(value, path).to_string())
    }

    fn check_room(&self, bytes: usize) -> Result<(), Failure> {
        if bytes < self.room {
            return Ok(());
        }
        Err(Failure::too_large(format!(
            "the response exceeds {} MiB: request fewer attributes or MBeans",
            self.limit >> 20
        )))
    }

    async fn find(&mut self, name: &ObjectName) -> Result<Found, Failure> {
        self.view.require_view(self.backend).await?;
        let found = beans::find(self.backend, &mut self.view, name).await?;
        self.looks += found.looks;
        Ok(found)
    }

    /// The names among `attributes` that a bean has. The parts of the view that they need are loaded.
    async fn prepare(&mut self, bean: &Bean, attributes: &Attributes) -> Result<Vec<&'static str>, Refusal> {
        let mut names = Vec::new();
        for (name, needs) in bean.class().attributes() {
            let is_wanted = match attributes {
                Attributes::All => true,
                Attributes::One(wanted) => wanted == name,
                Attributes::Several(wanted) => wanted.iter().any(|it| it == name),
            };
            if is_wanted {
                self.view.load(self.backend, needs).await?;
                names.push(name);
            }
        }
        Ok(names)
    }

    fn values(&self, bean: &Bean, broker: &str, names: &[&str]) -> Map<String, Value> {
        let value = |name: &&str| Some(((*name).to_owned(), to_json(bean.read(&self.view, name)?, broker)));
        names.iter().filter_map(value).collect()
    }

    async fn read_one(
        &mut self,
        name: &ObjectName,
        attributes: &Attributes,
        options: Options,
    ) -> Result<Value, Failure> {
        let Found { broker, beans, .. } = self.find(name).await?;
        let bean = beans.into_values().next().ok_or_else(|| Failure::no_bean(name))?;
        let names = self.prepare(&bean, attributes).await?;
        let mut values = self.values(&bean, &broker, &names);
        match attributes {
            Attributes::All => {}
            Attributes::One(name) => return values.remove(name).ok_or_else(|| Failure::no_attribute(name)),
            Attributes::Several(wanted) => {
                for missing in wanted.iter().filter(|it| !names.contains(&it.as_str())) {
                    let failure = Failure::no_attribute(missing);
                    if !options.ignores_errors {
                        return Err(failure);
                    }
                    values.insert(
                        missing.clone(),
                        json!(format!("ERROR: {} (class {})", failure.text, failure.class)),
                    );
                }
            }
        }
        Ok(Value::Object(values))
    }

    async fn read_all(
        &mut self,
        name: &ObjectName,
        attributes: &Attributes,
        options: Options,
    ) -> Result<String, Failure> {
        let Found { broker, beans, .. } = self.find(name).await?;
        if beans.is_empty() {
            return Err(Failure::no_bean(name));
        }
        let (mut out, mut prepared) = (String::new(), Vec::new());
        for bean in beans.values() {
            if !prepared.iter().any(|(class, _)| *class == bean.class()) {
                // A pattern leaves out the broker's own figures for a caller who may view only some destinations.
                let names = match self.prepare(bean, attributes).await {
                    Err(refusal) if refusal.code == Code::NotAuthorized && beans.len() > 1 => Vec::new(),
                    names => names?,
                };
                prepared.push((bean.class(), names));
            }
            let names = prepared.iter().find(|(class, names)| *class == bean.class() && !names.is_empty());
            let Some((_, names)) = names else { continue };
            let (key, values) = (json!(options.show(bean.name(&broker))), self.values(bean, &broker, names));
            // Invariant: writing to a String can't fail.
            let _ = write!(out, "{}{key}:{}", if out.is_empty() { '{' } else { ',' }, Value::Object(values));
            self.check_room(out.len())?;
        }
        if out.is_empty() {
            return Err(Failure::invalid(format!("No matching attributes found on the MBeans {name}")));
        }
        Ok(out + "}")
    }
}

fn to_json(figure: Figure, broker: &str) -> Value {
    match figure {
        Figure::Int(number) | Figure::Long(number) | Figure::Millis(number) => number.into(),
        Figure::Mean(number) => number.into(),
        Figure::Flag(is_so) => is_so.into(),
        Figure::Text(text) => text.into(),
        Figure::Beans(beans) => beans
            .iter()
            .map(|bean| json!({ "objectName": bean.name(broker).canonical().to_string() }))
            .collect(),
    }
}

/// The part of a value that a path leads to; null if there is none.
fn select(value: Value, path: &[String]) -> Value {
    path.iter().fold(value, |mut value, step| {
        let part = match step.parse::<usize>() {
            Ok(index) if value.is_array() => value.get_mut(index),
            _ => value.get_mut(step),
        };
        part.map(Value::take).unwrap_or_default()
    })
}
