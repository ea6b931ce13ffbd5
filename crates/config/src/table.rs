//! Reading one TOML table key by key: types, ranges, unknown keys, all faults reported at once.

use crate::diagnostic::Sink;
use crate::reference::Declared;
use crate::source::{Located, Span, offset_in_string};
use crate::value::{self, quote};
use crate::variables::OPEN;
use postroad_model::definition::Noun;
use postroad_model::fields::{self, Bounds, Fault, Kind, Members, Settings, Word};
use postroad_model::pattern;
use postroad_model::refusal::Code;
use postroad_model::suggest;
use postroad_selector::Selector;
use serde::de::DeserializeOwned;
use serde_json::{Number, Value};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A table that is being read. Every key asked for becomes a known key; [`Table::finish`] reports the rest.
///
/// A reading method returns `None` both for an absent key and for a faulty value, which it has then reported.
pub(crate) struct Table<'t> {
    pub(crate) sink: &'t Sink<'t>,
    entries: &'t DeTable<'t>,
    /// As people write it: `[broker]`, `[[join]]`.
    pub(crate) title: String,
    pub(crate) at: Span,
    known: Vec<&'static str>,
    /// Keys that have an error of their own. No advice names them.
    refused: Vec<&'static str>,
    places: Places,
}

/// Settings that others start from, and where they are written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Base<S> {
    pub(crate) settings: S,
    /// The line of each setting that is written.
    pub(crate) lines: BTreeMap<String, usize>,
}

/// Where the keys of a table were written: the spans of their values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Places {
    at: Span,
    keys: BTreeMap<&'static str, Span>,
}

impl Places {
    /// The value of a key, or the table itself if the key was not written.
    pub(crate) fn of(&self, key: &str) -> Span {
        self.keys.get(key).copied().unwrap_or(self.at)
    }

    /// Whether the key was written.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.keys.contains_key(key)
    }
}

impl<'t> Table<'t> {
    pub(crate) fn new(
        sink: &'t Sink<'t>,
        entries: &'t DeTable<'t>,
        title: impl Into<String>,
        at: Span,
    ) -> Self {
        let places = Places { at, keys: BTreeMap::new() };
        Self { sink, entries, title: title.into(), at, known: Vec::new(), refused: Vec::new(), places }
    }

    /// Whether the key is written with a text.
    pub(crate) fn has_text(&self, key: &str) -> bool {
        self.entries.get(key).is_some_and(|value| value.get_ref().is_str())
    }

    /// Whether the key is written at all.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.entries.get(key).is_some()
    }

    /// Where the value of a key that was asked for is written, or the table itself.
    pub(crate) fn place(&self, key: &str) -> Span {
        self.places.of(key)
    }

    pub(crate) fn get(&mut self, key: &'static str) -> Option<&'t Spanned<DeValue<'t>>> {
        self.known.push(key);
        let value = self.entries.get(key)?;
        self.places.keys.insert(key, value.span().into());
        Some(value)
    }

    /// Records the type of a key for the reference. A later call for the same key refines an earlier one.
    pub(crate) fn declare(&self, key: &'static str, kind: impl FnOnce() -> Kind) {
        if let Some(declared) = &self.sink.declared {
            declared.borrow_mut().push(Declared { table: self.title.clone(), key, kind: kind() });
        }
    }

    /// Records that a key takes one of these words.
    pub(crate) fn declare_words(&self, key: &'static str, words: &[&str]) {
        let word = |word: &&str| Word { word: (*word).to_owned(), help: String::new() };
        self.declare(key, || Kind::Word(words.iter().map(word).collect()));
    }

    /// The text of a string in which variables were replaced. It may stand for a number, true or false.
    fn expanded<'v>(&self, written: &'v Spanned<DeValue<'_>>) -> Option<&'v str> {
        let had_variable = self.sink.source.slice(written.span().into()).contains(OPEN);
        written.get_ref().as_str().filter(|text| had_variable && !text.contains(OPEN))
    }

    /// A value in which such strings are numbers, true or false if they look like it.
    fn typed(&self, written: &Spanned<DeValue<'_>>) -> Value {
        match written.get_ref() {
            DeValue::Array(items) => items.iter().map(|item| self.typed(item)).collect(),
            DeValue::Table(entries) => {
                entries.iter().map(|(key, it)| (key.get_ref().to_string(), self.typed(it))).collect()
            }
            other => {
                let parsed = self.expanded(written).and_then(|text| text.parse::<Value>().ok());
                parsed.filter(|it| it.is_number() || it.is_boolean()).unwrap_or_else(|| json(other))
            }
        }
    }

    fn wrong_kind(&self, key: &str, value: &Spanned<DeValue<'_>>, wanted: &str) {
        let kind = value.get_ref().type_str();
        let message = format!("'{key}' in {} must be {wanted}, not {} {kind}", self.title, article(kind));
        self.sink.error(Code::BadValue, value.span().into(), message, "");
    }

    /// A text.
    pub(crate) fn text(&mut self, key: &'static str) -> Option<Located<String>> {
        self.declare(key, || Kind::Text);
        let written = self.get(key)?;
        match written.get_ref() {
            DeValue::String(text) => Some(Located { value: text.to_string(), span: written.span().into() }),
            _ => {
                self.wrong_kind(key, written, "a string");
                None
            }
        }
    }

    /// `true` or `false`.
    pub(crate) fn boolean(&mut self, key: &'static str) -> Option<bool> {
        self.declare(key, || Kind::Boolean);
        let written = self.get(key)?;
        let value = written.get_ref().as_bool().or_else(|| self.expanded(written)?.parse().ok());
        if value.is_none() {
            self.wrong_kind(key, written, "true or false");
        }
        value
    }

    /// A whole number within a range.
    pub(crate) fn integer<T>(&mut self, key: &'static str, range: RangeInclusive<T>) -> Option<T>
    where
        T: TryFrom<i128> + PartialOrd + std::fmt::Display,
    {
        self.integer_or(key, range, Code::BadValue)
    }

    /// A whole number within a range; out of range has a code of its own.
    pub(crate) fn integer_or<T>(
        &mut self,
        key: &'static str,
        range: RangeInclusive<T>,
        code: Code,
    ) -> Option<T>
    where
        T: TryFrom<i128> + PartialOrd + std::fmt::Display,
    {
        let bound = |bound: &T| bound.to_string().parse().unwrap_or_default();
        self.declare(key, || Kind::Whole(Bounds { least: bound(range.start()), most: bound(range.end()) }));
        let written = self.get(key)?;
        let (wide, number) = match (written.get_ref().as_integer(), self.expanded(written)) {
            (Some(number), _) => {
                (i128::from_str_radix(number.as_str(), number.radix()).ok(), number.to_string())
            }
            (None, Some(text)) => (text.parse().ok(), text.to_owned()),
            (None, None) => {
                self.wrong_kind(key, written, "a whole number");
                return None;
            }
        };
        let value = wide.and_then(|wide| T::try_from(wide).ok()).filter(|value| range.contains(value));
        if value.is_none() {
            let message = format!("'{key}' in {} can't be {}", self.title, quote(&number));
            let advice = format!("use a whole number from {} to {}", range.start(), range.end());
            self.sink.error(code, written.span().into(), message, advice);
        }
        value
    }

    /// A duration such as `"5s"` as milliseconds. A number without a unit is taken so, with a warning.
    pub(crate) fn duration(&mut self, key: &'static str) -> Option<u64> {
        let most = i128::from(u64::MAX);
        self.quantity(key, &Kind::Duration { unit: 1, bounds: Bounds { least: 0, most } })
    }

    /// A size such as `"64KiB"` as bytes, likewise.
    pub(crate) fn size(&mut self, key: &'static str, range: RangeInclusive<u64>) -> Option<u64> {
        let (least, most) = (i128::from(*range.start()), i128::from(*range.end()));
        self.quantity(key, &Kind::Size(Bounds { least, most }))
    }

    fn quantity(&mut self, key: &'static str, kind: &Kind) -> Option<u64> {
        self.declare(key, || kind.clone());
        let written = self.get(key)?;
        let written = json(written.get_ref());
        match kind.take(&written) {
            Ok(value) => {
                kind.warnings(&written)
                    .into_iter()
                    .for_each(|doubt| self.warn(&doubt.within(key, Code::BadValue)));
                value.as_u64()
            }
            Err(faults) => {
                faults.into_iter().for_each(|fault| self.fault(&fault.within(key, Code::BadValue)));
                None
            }
        }
    }

    /// The settings of a thing, over `base`: every key that is one of them is read.
    pub(crate) fn settings<S: Settings>(&mut self, base: &Base<S>) -> Base<S> {
        let (mut values, mut lines) = (Members::new(), base.lines.clone());
        for field in S::fields().iter() {
            let Some(written) = self.get(&field.name) else { continue };
            lines.insert(field.name.clone(), self.sink.source.main_line(written.span().start));
            let value = json(written.get_ref());
            match field.read(&value).or_else(|_| field.read(&self.typed(written))) {
                Ok(held) => {
                    field.warnings(&value).iter().for_each(|doubt| self.warn(doubt));
                    values.insert(field.name.clone(), held);
                }
                Err(faults) => faults.iter().for_each(|fault| self.fault(fault)),
            }
            if let (Kind::Selector, DeValue::String(text)) = (&field.kind, written.get_ref()) {
                self.selector(&field.name, &Located { value: text.to_string(), span: written.span().into() });
            }
        }
        // The selectors of a bridge's `fetch` are in the language of its server.
        if let Some(DeValue::Array(rules)) = self.entries.get("send").map(|rules| rules.get_ref()) {
            for written in rules.iter().filter_map(|rule| rule.get_ref().get("selector")) {
                if let Some(text) = written.get_ref().as_str().filter(|text| !text.trim().is_empty()) {
                    self.selector("send", &Located { value: text.to_owned(), span: written.span().into() });
                }
            }
        }
        self.read_patterns(S::NOUN, &mut values);
        let settings = fields::merge_held(&base.settings, values).unwrap_or_else(|faults| {
            faults.iter().for_each(|fault| self.fault(fault));
            base.settings.clone()
        });
        // Faults in [defaults] were reported there.
        let known = if base.lines.is_empty() { Vec::new() } else { base.settings.conflicts() };
        for fault in settings.conflicts().iter().filter(|fault| !known.contains(fault)) {
            self.fault(fault);
        }
        Base { settings, lines }
    }

    /// Converts the patterns among settings to their stored form, and reports those that have none.
    fn read_patterns(&self, noun: Noun, values: &mut Members) {
        pattern::convert(noun, values).iter().for_each(|fault| self.fault(fault));
    }

    /// Reports a selector that does not parse at its place inside the text.
    pub(crate) fn selector(&self, key: &str, text: &Located<String>) {
        let Err(error) = Selector::parse(&text.value) else { return };
        let raw = self.sink.source.slice(text.span);
        let inside = offset_in_string(raw, error.column.saturating_sub(1)).unwrap_or(0);
        let start = text.span.start + inside;
        let message = format!("the selector in '{key}' does not parse: {error}");
        let advice = format!("the selector is {}", quote(&text.value));
        self.sink.error(Code::FilterSyntax, Span { start, end: start + 1 }, message, advice);
    }

    /// Reports a fault of the model at its place.
    fn fault(&self, fault: &Fault) {
        let (path, title) = (fault.path.as_str(), &self.title);
        let message = match (path.rsplit_once('.'), fault.code) {
            (Some((parent, key)), Code::UnknownKey) => {
                format!("'{parent}' has an unknown key {}", quote(key))
            }
            _ if path.is_empty() => format!("{title} {}", fault.why),
            _ => format!("'{path}' in {title} {}", fault.why),
        };
        self.sink.error(fault.code, self.span_of(path, fault.code), message, fault.advice.as_str());
    }

    /// Reports a doubt about a value that is taken.
    pub(crate) fn warn(&self, Fault { path, code, why, advice, .. }: &Fault) {
        self.sink.warn(
            *code,
            self.span_of(path, *code),
            format!("'{path}' in {} {why}", self.title),
            advice.as_str(),
        );
    }

    /// Where a setting is written, `path` with dots into tables and lists; of an unknown one its key, else its value.
    fn span_of(&self, path: &str, code: Code) -> Span {
        let mut steps = path.split('.');
        let Some(mut value) = steps.next().and_then(|first| self.entries.get(first)) else { return self.at };
        for step in steps {
            let next = match value.get_ref() {
                DeValue::Table(entries) => entries.get_key_value(step),
                DeValue::Array(items) => match step.parse().ok().and_then(|at: usize| items.get(at)) {
                    Some(item) => {
                        value = item;
                        continue;
                    }
                    None => None,
                },
                _ => None,
            };
            match next {
                Some((key, _)) if code == Code::UnknownKey => return key.span().into(),
                Some((_, inner)) => value = inner,
                None => break,
            }
        }
        value.span().into()
    }

    /// A word of an enumeration, `-` and `_` alike.
    pub(crate) fn word<T: DeserializeOwned>(&mut self, key: &'static str) -> Option<T> {
        let text = self.text(key);
        self.declare_words(key, value::words::<T>());
        let text = text?;
        match value::word(&text.value) {
            Ok(value) => Some(value),
            Err(words) => {
                let message = format!("'{key}' in {} can't be {}", self.title, quote(&text.value));
                let mut advice = format!("use one of: {}", words.join(", "));
                if let Some(near) = suggest::nearest(&text.value, words.iter().copied()) {
                    advice.push_str(&format!("; did you mean '{near}'?"));
                }
                self.sink.error(Code::BadValue, text.span, message, advice);
                None
            }
        }
    }

    /// A list of texts, or one text alone.
    pub(crate) fn texts(&mut self, key: &'static str) -> Option<Vec<Located<String>>> {
        self.declare(key, || Kind::Texts);
        let written = self.get(key)?;
        let items: &[Spanned<DeValue<'_>>] = match written.get_ref() {
            DeValue::Array(items) => items.as_ref(),
            DeValue::String(_) => std::slice::from_ref(written),
            _ => {
                self.wrong_kind(key, written, "a list of strings");
                return None;
            }
        };
        let mut texts = Vec::new();
        for item in items {
            match item.get_ref() {
                DeValue::String(text) => {
                    texts.push(Located { value: text.to_string(), span: item.span().into() });
                }
                _ => self.wrong_kind(key, item, "a list of strings"),
            }
        }
        Some(texts)
    }

    /// A table inside this one; `title` is what people call it.
    pub(crate) fn table(&mut self, key: &'static str, title: &str) -> Option<Table<'t>> {
        let written = self.get(key)?;
        match written.get_ref() {
            DeValue::Table(entries) => Some(Table::new(self.sink, entries, title, written.span().into())),
            _ => {
                self.wrong_kind(key, written, &format!("a table, {title}"));
                None
            }
        }
    }

    /// A list of tables inside this one, written `[[key]]` or `key = [{..}]`.
    pub(crate) fn tables(&mut self, key: &'static str, title: &str) -> Vec<Table<'t>> {
        let Some(written) = self.get(key) else { return Vec::new() };
        let Some(items) = written.get_ref().as_array() else {
            self.wrong_kind(key, written, &format!("a list of tables, written as {title}"));
            return Vec::new();
        };
        let mut tables = Vec::new();
        for item in items {
            match item.get_ref() {
                DeValue::Table(entries) => {
                    tables.push(Table::new(self.sink, entries, title, item.span().into()));
                }
                _ => self.wrong_kind(key, item, &format!("a list of tables, written as {title}")),
            }
        }
        tables
    }

    /// Keys of features that exist and are not part of this version: an error of its own for each that is written.
    pub(crate) fn unsupported(&mut self, keys: &[&'static str]) {
        for key in keys {
            self.refused.push(key);
            if let Some((written, _)) = self.entries.get_key_value(*key) {
                let message = format!("'{key}' in {} is not supported by this version", self.title);
                self.sink.error(Code::NotSupported, written.span().into(), message, "remove it");
            }
        }
    }

    /// Reports an absent compulsory key.
    pub(crate) fn missing(&self, code: Code, key: &str, example: &str) {
        let message = format!("{} is missing '{key}'", self.title);
        self.sink.error(code, self.at, message, format!("write {key} = {example}"));
    }

    /// Reports a faulty value that this type can't judge by itself.
    pub(crate) fn bad_value(&self, key: &str, span: Span, why: &str, advice: &str) {
        let message = format!("'{key}' in {} {why}", self.title);
        self.sink.error(Code::BadValue, span, message, advice);
    }

    /// Reports every key that was not asked for, and tells where the others are.
    pub(crate) fn finish(self) -> Places {
        for (key, _) in self.entries {
            let written = key.get_ref().as_ref();
            if !self.known.contains(&written) && !self.refused.contains(&written) && !self.sink.is_full() {
                let message = format!("{} has an unknown key {}", self.title, quote(written));
                let advice = suggest::advice(written, &self.known);
                self.sink.error(Code::UnknownKey, key.span().into(), message, advice);
            }
        }
        self.places
    }
}

/// A value as settings are read. What JSON has no form for, such as a date, stays text.
fn json(written: &DeValue<'_>) -> Value {
    match written {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Boolean(value) => (*value).into(),
        DeValue::Integer(number) => {
            let wide = i128::from_str_radix(number.as_str(), number.radix()).ok();
            let whole = wide.and_then(|wide| {
                i64::try_from(wide).map(Value::from).or_else(|_| u64::try_from(wide).map(Value::from)).ok()
            });
            whole.unwrap_or_else(|| number.to_string().into())
        }
        DeValue::Float(number) => {
            let finite = number.as_str().parse().ok().and_then(Number::from_f64);
            finite.map_or_else(|| number.as_str().into(), Value::Number)
        }
        DeValue::Datetime(time) => time.to_string().into(),
        DeValue::Array(items) => items.iter().map(|item| json(item.get_ref())).collect(),
        DeValue::Table(entries) => Value::Object(members(entries)),
    }
}

/// A table as settings are read.
pub(crate) fn members(entries: &DeTable<'_>) -> Members {
    entries.iter().map(|(key, value)| (key.get_ref().to_string(), json(value.get_ref()))).collect()
}

fn article(noun: &str) -> &'static str {
    if noun.starts_with(['a', 'e', 'i', 'o', 'u']) { "an" } else { "a" }
}
