//! Jolokia's requests, from a URL or from JSON.

use super::Failure;
use crate::object_name::ObjectName;
use crate::rest::{decoded, parameters};
use postroad_model::name::shorten;
use serde_json::{Map, Value, json};

/// Requests in one bulk request.
const MAX_BULK: usize = 10_000;
/// Attributes, arguments or parts of a path in one request.
const MAX_ITEMS: usize = 256;

/// The requests of one HTTP request.
#[derive(Debug)]
pub struct Requests {
    pub(super) all: Vec<Result<Request, Failure>>,
    /// The response is a list.
    pub(super) is_bulk: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) action: Action,
    /// Selects a part of the value.
    pub(super) path: Vec<String>,
    pub(super) options: Options,
}

#[derive(Clone, Debug)]
pub(super) enum Action {
    Version,
    /// The path of the request selects the MBeans.
    List,
    Search(ObjectName),
    Read(ObjectName, Attributes),
    Exec {
        bean: ObjectName,
        operation: String,
        arguments: Vec<Value>,
    },
}

#[derive(Clone, Debug)]
pub(super) enum Attributes {
    All,
    /// The value is not wrapped in an object.
    One(String),
    Several(Vec<String>),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Options {
    pub(super) is_canonical: bool,
    pub(super) ignores_errors: bool,
}

impl Options {
    /// Other processing parameters only shape the output of Java objects.
    fn set(&mut self, name: &str, value: &str) {
        match name {
            "canonicalNaming" => self.is_canonical = value != "false",
            "ignoreErrors" => self.ignores_errors = value == "true",
            _ => {}
        }
    }
}

impl Requests {
    /// Reads a GET request. `path` is what follows `/api/jolokia`, still percent-encoded.
    #[must_use]
    pub fn of_url(path: &str, query: &str) -> Self {
        let request = read_query(query).and_then(|(options, in_query)| {
            let path = match in_query {
                Some(path) => path,
                None => decoded(path).map_err(|it| Failure::invalid(it.message))?,
            };
            of_path(split(&path), options)
        });
        Self { all: vec![request], is_bulk: false }
    }

    /// Reads a POST request.
    #[must_use]
    pub fn of_json(body: &[u8], query: &str) -> Self {
        let json = serde_json::from_slice(body)
            .map_err(|error| Failure::invalid(format!("Invalid JSON request: {error}")));
        match read_query(query).and_then(|(options, _)| Ok((options, json?))) {
            Ok((_, Value::Array(items))) if items.len() > MAX_BULK => {
                Self::too_large(format!("a bulk request can contain at most {MAX_BULK} requests: split it"))
            }
            Ok((options, Value::Array(items))) => {
                Self { all: items.iter().map(|item| of_object(item, options)).collect(), is_bulk: true }
            }
            Ok((options, one)) => Self { all: vec![of_object(&one, options)], is_bulk: false },
            Err(failure) => Self { all: vec![Err(failure)], is_bulk: false },
        }
    }

    /// A request that is beyond a limit.
    #[must_use]
    pub fn too_large(why: String) -> Self {
        Self { all: vec![Err(Failure::too_large(why))], is_bulk: false }
    }

    /// Whether one of them may change something.
    #[must_use]
    pub fn may_change(&self) -> bool {
        self.all.iter().flatten().any(|request| match &request.action {
            Action::Exec { operation, .. } => !crate::operations::only_reads(operation),
            Action::Version | Action::List | Action::Search(_) | Action::Read(..) => false,
        })
    }
}

/// The processing parameters, and the path if it is given as `p`.
fn read_query(query: &str) -> Result<(Options, Option<String>), Failure> {
    let (mut options, mut path) = (Options { is_canonical: true, ignores_errors: false }, None);
    for (name, value) in parameters(query).map_err(|it| Failure::invalid(it.message))? {
        options.set(&name, &value);
        if name == "p" {
            path = Some(value);
        }
    }
    Ok((options, path))
}

/// The parts between slashes. `!` escapes the next character.
fn split(path: &str) -> Vec<String> {
    let (mut parts, mut part) = (Vec::new(), String::new());
    let mut characters = path.trim_start_matches('/').chars();
    while let Some(character) = characters.next() {
        match character {
            '!' => part.push(characters.next().unwrap_or('!')),
            '/' => parts.push(std::mem::take(&mut part)),
            other => part.push(other),
        }
    }
    parts.extend((!part.is_empty()).then_some(part));
    parts
}

fn of_path(parts: Vec<String>, options: Options) -> Result<Request, Failure> {
    let mut parts = parts.into_iter();
    let kind = parts.next().unwrap_or_else(|| "version".to_owned());
    if kind.eq_ignore_ascii_case("list") {
        return Ok(Request { action: Action::List, path: parts.collect(), options });
    }
    let (bean, member) = (parts.next(), parts.next());
    let attributes = match &member {
        Some(names) if names.contains(',') => {
            Attributes::Several(names.split(',').map(str::to_owned).collect())
        }
        Some(name) if !name.is_empty() => Attributes::One(name.clone()),
        _ => Attributes::All,
    };
    let argument = |text: String| match text.as_str() {
        "[null]" => Value::Null,
        "\"\"" => Value::from(""),
        _ => Value::from(text),
    };
    let (arguments, path) = if kind.eq_ignore_ascii_case("exec") {
        (parts.map(argument).collect(), Vec::new())
    } else {
        (Vec::new(), parts.collect())
    };
    let action = action(&kind, bean.as_deref(), attributes, member.as_deref(), arguments)?;
    Ok(Request { action, path, options })
}

fn of_object(request: &Value, mut options: Options) -> Result<Request, Failure> {
    let kind = request["type"]
        .as_str()
        .ok_or_else(|| Failure::invalid("a request must be an object with a 'type'"))?;
    for (name, value) in request["config"].as_object().into_iter().flatten() {
        options.set(name, &value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    }
    let no_name = || Failure::invalid("'attribute' must be a name or a list of names");
    let attributes = match &request["attribute"] {
        Value::Null => Attributes::All,
        Value::String(name) => Attributes::One(name.clone()),
        Value::Array(names) if names.is_empty() => Attributes::All,
        Value::Array(names) => {
            let names: Option<_> = names.iter().map(|name| name.as_str().map(str::to_owned)).collect();
            Attributes::Several(names.ok_or_else(no_name)?)
        }
        _ => return Err(no_name()),
    };
    let arguments = match &request["arguments"] {
        Value::Null => Vec::new(),
        Value::Array(arguments) => arguments.clone(),
        _ => return Err(Failure::invalid("'arguments' must be a list")),
    };
    let action =
        action(kind, request["mbean"].as_str(), attributes, request["operation"].as_str(), arguments)?;
    Ok(Request { action, path: request["path"].as_str().map(split).unwrap_or_default(), options })
}

fn action(
    kind: &str,
    bean: Option<&str>,
    attributes: Attributes,
    operation: Option<&str>,
    arguments: Vec<Value>,
) -> Result<Action, Failure> {
    if arguments.len() > MAX_ITEMS
        || matches!(&attributes, Attributes::Several(names) if names.len() > MAX_ITEMS)
    {
        return Err(Failure::too_large(format!(
            "a request can contain at most {MAX_ITEMS} attributes or arguments"
        )));
    }
    let bean = || {
        ObjectName::parse(bean.ok_or_else(|| Failure::invalid("the request does not specify an MBean"))?)
            .map_err(Failure::invalid)
    };
    Ok(match kind.to_ascii_lowercase().as_str() {
        "version" => Action::Version,
        "list" => Action::List,
        "search" => Action::Search(bean()?),
        "read" => Action::Read(bean()?, attributes),
        "exec" => {
            let operation =
                operation.ok_or_else(|| Failure::invalid("the request does not specify an operation"))?;
            Action::Exec { bean: bean()?, operation: operation.to_owned(), arguments }
        }
        _ => {
            let text = format!(
                "No type with name '{}' is supported: use read, search, list, exec or version",
                shorten(kind)
            );
            return Err(Failure::invalid(text));
        }
    })
}

impl Request {
    /// The request as the response repeats it. Clients find their request by it.
    pub(super) fn echo(&self) -> Value {
        let mut echo = Map::new();
        let (kind, bean) = match &self.action {
            Action::Version => ("version", None),
            Action::List => ("list", None),
            Action::Search(bean) => ("search", Some(bean)),
            Action::Read(bean, attributes) => {
                let names = match attributes {
                    Attributes::All => None,
                    Attributes::One(name) => Some(json!(name)),
                    Attributes::Several(names) if names.len() == 1 => Some(json!(names[0])),
                    Attributes::Several(names) => Some(json!(names)),
                };
                echo.extend(names.map(|names| ("attribute".to_owned(), names)));
                ("read", Some(bean))
            }
            Action::Exec { bean, operation, arguments } => {
                echo.insert("operation".to_owned(), json!(operation));
                if !arguments.is_empty() {
                    echo.insert("arguments".to_owned(), json!(arguments));
                }
                ("exec", Some(bean))
            }
        };
        echo.insert("type".to_owned(), json!(kind));
        echo.extend(bean.map(|bean| ("mbean".to_owned(), json!(bean.clone().canonical().to_string()))));
        if !self.path.is_empty() {
            let escaped: Vec<_> =
                self.path.iter().map(|part| part.replace('!', "!!").replace('/', "!/")).collect();
            echo.insert("path".to_owned(), json!(escaped.join("/")));
        }
        Value::Object(echo)
    }
}

impl Options {
    pub(super) fn show(self, name: ObjectName) -> String {
        if self.is_canonical { name.canonical() } else { name }.to_string()
    }
}
