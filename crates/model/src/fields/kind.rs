//! How the value of a setting is written, and what of it is allowed.

use super::{Fault, Fields, unit};
use crate::name::{check_queue_name, shorten};
use crate::settings::Start;
use crate::suggest;
use serde_json::Value;

/// How a value is written.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// `true` or `false`.
    Boolean,
    /// A whole number.
    Whole(Bounds),
    /// A number, whole or not.
    Number {
        /// The least.
        least: f64,
        /// The most.
        most: f64,
    },
    /// `"5s"`.
    Duration {
        /// Milliseconds of 1 as it is held.
        unit: u64,
        /// As it is held.
        bounds: Bounds,
    },
    /// `"64KiB"`.
    Size(Bounds),
    /// One of some words.
    Word(Vec<Word>),
    /// Any text.
    Text,
    /// A text that must not be empty.
    Name,
    /// The name of a queue.
    QueueName,
    /// A selector. Who reads it knows the language.
    Selector,
    /// `new`, `all` or an event id.
    Start,
    /// A list of texts, or one text alone.
    Texts,
    /// Further settings.
    Table(Fields),
    /// A list of such tables.
    Tables(Fields),
}

/// The least and the largest whole number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The least.
    pub least: i128,
    /// The largest.
    pub most: i128,
}

/// A word of an enumeration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// The word.
    pub word: String,
    /// The meaning.
    pub help: String,
}

type Read = Result<Value, Vec<Fault>>;

/// Whether a selector has something like `region = "EU"` outside its texts.
fn compares_with_quoted_name(selector: &str) -> bool {
    let mut behind_operators =
        selector.split('\'').step_by(2).flat_map(|code| code.split(['=', '>']).skip(1));
    behind_operators.any(|behind| behind.trim_start().starts_with('"'))
}

impl Bounds {
    /// The advice for a value, in terms of `show`. A bound that only the type has is not mentioned.
    fn advice(self, what: &str, show: impl Fn(u64) -> String) -> String {
        let show = |bound: i128| match u64::try_from(bound) {
            Ok(bound) => show(bound),
            Err(_) => bound.to_string(),
        };
        if self.most >= i128::from(u32::MAX) && what == "a whole number" {
            return format!("specify {what} of at least {}", show(self.least));
        }
        format!("specify {what} from {} to {}", show(self.least), show(self.most))
    }
}

impl Kind {
    /// Reads a written value that is in its bounds, as it is held.
    ///
    /// # Errors
    /// Every fault in it.
    pub fn take(&self, written: &Value) -> Result<Value, Vec<Fault>> {
        let held = self.read(written)?;
        let faults = self.judge(&held);
        if faults.is_empty() { Ok(held) } else { Err(faults) }
    }

    /// Reads a written value, as it is held. Whether it is in its bounds is for [`Self::judge`].
    pub(super) fn read(&self, written: &Value) -> Read {
        let read = match self {
            Self::Boolean => written.as_bool().map(Value::from).ok_or("use true or false"),
            Self::Whole(bounds) => return whole(written, *bounds),
            Self::Number { .. } => written.as_f64().map(Value::from).ok_or("specify a number"),
            Self::Duration { unit, .. } => return duration(written, *unit),
            Self::Size(_) => return size(written),
            Self::Word(words) => return word(written, words),
            Self::Text | Self::Name | Self::QueueName | Self::Selector => {
                written.as_str().map(Value::from).ok_or("specify a quoted string")
            }
            Self::Start => start(written),
            Self::Texts => texts(written).ok_or("specify a list of strings"),
            Self::Table(fields) => match written {
                Value::Object(members) => return fields.read(members).map(Value::Object),
                // The text may be `USER:PASSWORD`, and is not repeated.
                _ if fields.get("password_file").is_some() => {
                    return Err(vec![Fault::new(
                        "",
                        "is not a table",
                        "specify a table with user and password_file",
                    )]);
                }
                _ => Err("specify a table"),
            },
            Self::Tables(fields) => match written {
                Value::Array(items) => return tables(items, fields),
                _ => Err("specify a list of tables"),
            },
        };
        read.map_err(|advice| vec![cannot_be(written, advice)])
    }

    /// The doubts about a written value that is taken: some would read a number without a unit as seconds or KiB.
    #[must_use]
    pub fn warnings(&self, written: &Value) -> Vec<Fault> {
        let unit = match (self, written) {
            (Self::Duration { unit: 1, .. }, _) => "milliseconds",
            (Self::Duration { .. }, _) => "seconds",
            (Self::Size(_), _) => "bytes",
            (Self::Table(fields), Value::Object(members)) => return fields.warnings(members),
            (Self::Tables(fields), Value::Array(items)) => {
                let tables = items.iter().enumerate().filter_map(|(at, item)| Some((at, item.as_object()?)));
                let doubts =
                    |(at, item)| fields.warnings(item).into_iter().map(move |fault| within(fault, at));
                return tables.flat_map(doubts).collect();
            }
            (Self::Selector, Value::String(text)) if compares_with_quoted_name(text) => {
                let why = "contains a double-quoted value, which is treated as a property name";
                return vec![Fault::new("", why, "use single quotes for strings: region = 'EU'")];
            }
            _ => return Vec::new(),
        };
        let doubt = |number| {
            Fault::new(
                "",
                format!("has no unit, and is interpreted as {number} {unit}"),
                format!("write {}", self.show(written)),
            )
        };
        written.as_u64().filter(|number| *number > 0).map(doubt).into_iter().collect()
    }

    /// The faults of a value that is held.
    pub(super) fn judge(&self, held: &Value) -> Vec<Fault> {
        let fault = match self {
            Self::Whole(bounds) => {
                out_of_bounds(held, *bounds, &|number| number.to_string(), "a whole number")
            }
            Self::Duration { unit, bounds } => {
                let show = |number| unit::show_duration(u64::saturating_mul(number, *unit));
                out_of_bounds(held, *bounds, &show, "a duration")
            }
            Self::Size(bounds) => out_of_bounds(held, *bounds, &unit::show_size, "a size"),
            Self::Number { least, most } => held
                .as_f64()
                .filter(|number| !(*least..=*most).contains(number))
                .map(|_| cannot_be(held, number_advice(*least, *most))),
            Self::Name => {
                (held.as_str() == Some("")).then(|| Fault::new("", "has an empty name", "specify a name"))
            }
            Self::QueueName => held
                .as_str()
                .and_then(|name| check_queue_name(name).err())
                .map(|refusal| Fault::new("", "is an empty list", refusal.message).with_code(refusal.code)),
            Self::Table(fields) => return held.as_object().map_or_else(Vec::new, |held| fields.judge(held)),
            Self::Tables(fields) => {
                let items = held.as_array().into_iter().flatten().enumerate();
                let judged = |(at, item): (usize, &Value)| {
                    let faults = item.as_object().map_or_else(Vec::new, |item| fields.judge(item));
                    faults.into_iter().map(move |fault| within(fault, at))
                };
                return items.flat_map(judged).collect();
            }
            Self::Boolean | Self::Word(_) | Self::Text | Self::Selector | Self::Start | Self::Texts => None,
        };
        fault.into_iter().collect()
    }

    /// Held as it is written.
    pub(super) fn show(&self, held: &Value) -> Value {
        let number = held.as_u64();
        match (self, held) {
            (Self::Duration { unit, .. }, _) => number.map_or_else(
                || held.clone(),
                |number| unit::show_duration(number.saturating_mul(*unit)).into(),
            ),
            (Self::Size(_), _) => {
                number.map_or_else(|| held.clone(), |number| unit::show_size(number).into())
            }
            (Self::Table(fields), Value::Object(members)) => Value::Object(fields.show(members)),
            (Self::Tables(fields), Value::Array(items)) => items
                .iter()
                .map(|item| item.as_object().map_or_else(|| item.clone(), |item| fields.show(item).into()))
                .collect(),
            _ => held.clone(),
        }
    }

    /// Text from a command line as a written value.
    #[must_use]
    pub fn written(&self, text: &str) -> Value {
        match self {
            Self::Texts => text.split(',').map(str::trim).collect(),
            Self::Boolean
            | Self::Whole(_)
            | Self::Number { .. }
            | Self::Start
            | Self::Table(_)
            | Self::Tables(_) => serde_json::from_str(text).unwrap_or_else(|_| text.into()),
            _ => text.into(),
        }
    }
}

fn cannot_be(written: &Value, advice: impl Into<String>) -> Fault {
    let shown = match written {
        Value::String(text) => format!("'{}'", shorten(text)),
        other => shorten(&other.to_string()),
    };
    Fault::new("", format!("can't be {shown}"), advice)
}

fn number_advice(least: f64, most: f64) -> String {
    if most < f64::MAX {
        format!("specify a number from {least} to {most}")
    } else {
        format!("specify a number of at least {least}")
    }
}

fn whole_number(value: &Value) -> Option<i128> {
    value.as_i64().map(i128::from).or_else(|| value.as_u64().map(i128::from))
}

fn out_of_bounds(held: &Value, bounds: Bounds, show: &dyn Fn(u64) -> String, what: &str) -> Option<Fault> {
    let number = whole_number(held)?;
    if (bounds.least..=bounds.most).contains(&number) {
        return None;
    }
    let shown = u64::try_from(number).map_or_else(|_| number.to_string(), show);
    Some(Fault::new("", format!("can't be {shown}"), bounds.advice(what, show)))
}

fn whole(written: &Value, bounds: Bounds) -> Read {
    match whole_number(written) {
        Some(_) => Ok(written.clone()),
        None if written.as_str().is_some_and(|text| text.parse::<i128>().is_ok()) => {
            Err(vec![cannot_be(written, "write the number without quotes")])
        }
        None => Err(vec![cannot_be(written, bounds.advice("a whole number", |bound| bound.to_string()))]),
    }
}

/// A duration, held in units of `unit` milliseconds.
fn duration(written: &Value, unit: u64) -> Read {
    let ms = match written {
        Value::String(text) => unit::duration_ms(text),
        Value::Number(number) if number.is_u64() => return Ok(written.clone()),
        _ => Err("specify a duration with a unit, such as \"250ms\" or \"5s\"".to_owned()),
    };
    let ms = ms.map_err(|advice| vec![cannot_be(written, advice)])?;
    if !ms.is_multiple_of(unit) {
        return Err(vec![cannot_be(written, "use whole seconds")]);
    }
    Ok((ms / unit).into())
}

fn size(written: &Value) -> Read {
    let bytes = match written {
        Value::String(text) => unit::size_bytes(text),
        Value::Number(number) if number.is_u64() => return Ok(written.clone()),
        _ => Err("specify a size with a unit, such as \"64KiB\"".to_owned()),
    };
    bytes.map(Value::from).map_err(|advice| vec![cannot_be(written, advice)])
}

/// A word of an enumeration, `-` and `_` alike.
fn word(written: &Value, words: &[Word]) -> Read {
    let text = written.as_str().unwrap_or_default();
    let plain = text.replace('_', "-");
    if let Some(found) = words.iter().find(|word| word.word == plain) {
        return Ok(found.word.as_str().into());
    }
    let known: Vec<&str> = words.iter().map(|word| word.word.as_str()).collect();
    let mut advice = format!("use one of: {}", known.join(", "));
    if let Some(near) = suggest::nearest(text, known.iter().copied()) {
        advice.push_str(&format!("; did you mean '{near}'?"));
    }
    Err(vec![cannot_be(written, advice)])
}

fn start(written: &Value) -> Result<Value, &'static str> {
    let start = serde_json::from_value::<Start>(written.clone()).and_then(serde_json::to_value);
    start.map_err(|_| "use \"new\", \"all\" or an event id")
}

fn texts(written: &Value) -> Option<Value> {
    match written {
        Value::String(_) => Some(vec![written.clone()].into()),
        Value::Array(items) => items.iter().all(Value::is_string).then(|| written.clone()),
        _ => None,
    }
}

fn tables(items: &[Value], fields: &Fields) -> Read {
    let (mut held, mut faults) = (Vec::new(), Vec::new());
    for (at, item) in items.iter().enumerate() {
        let read = match item {
            Value::Object(members) => fields.read(members).map(Value::Object),
            _ => Err(vec![cannot_be(item, "specify a table")]),
        };
        match read {
            Ok(item) => held.push(item),
            Err(found) => faults.extend(found.into_iter().map(|fault| within(fault, at))),
        }
    }
    if faults.is_empty() { Ok(held.into()) } else { Err(faults) }
}

fn within(fault: Fault, at: usize) -> Fault {
    let code = fault.code;
    fault.within(&at.to_string(), code)
}
