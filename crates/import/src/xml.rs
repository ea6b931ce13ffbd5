//! Elements and attributes, each of which must end up in the account.

use crate::account::{Accountant, Fate, Subject, shown};
use crate::{Account, Fault, Options, placeholders};
use roxmltree::{Attribute, Document, Error, ParsingOptions, TextPos};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// An element.
pub(crate) type Element<'d> = roxmltree::Node<'d, 'd>;

/// The element around the whole text, so that a text may hold several blocks.
const WRAPPER: &str = "postroad-import";

/// The beginning of the wrapped text. It declares the prefix that people use for ActiveMQ's elements.
const BEFORE: &str = "<postroad-import xmlns:amq=\"http://activemq.apache.org/schema/core\">";

/// Elements, texts and comments at most. A queue with a policy and rights has about ten.
const MAX_NODES: u32 = 10_000_000;

/// Elements inside of each other at most. A configuration has about ten.
const MAX_DEPTH: usize = 100;

/// Stands for the text in an element, beside the places of its attributes.
const TEXT: usize = usize::MAX;

/// The fate of attributes that have one answer wherever they stand.
pub(crate) type Known = (&'static [&'static str], Fate, &'static str);

/// Makes any text one that has a single root element, with every line where it was.
pub(crate) fn wrap(text: &str) -> Result<String, Fault> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let line = |rest: &str| text[..text.len() - rest.len()].matches('\n').count() + 1;
    let mut rest = text.trim_start();
    loop {
        let ends = [("<?", "?>"), ("<!--", "-->"), ("<!DOCTYPE", ">")];
        let part =
            ends.iter().find_map(|(start, end)| Some((*start, rest.strip_prefix(start)?.split_once(end)?)));
        let Some((start, (inner, after))) = part else { break };
        if start == "<!DOCTYPE" && inner.contains('[') {
            let message =
                "DOCTYPE entities are not supported: expand them with 'xmllint --noent --dropdtd FILE'";
            return Err(Fault::new(line(rest), message));
        }
        rest = after.trim_start();
    }
    Ok(format!("{}{BEFORE}{rest}</{WRAPPER}>", "\n".repeat(line(rest) - 1)))
}

/// Parses wrapped text.
pub(crate) fn parse(wrapped: &str) -> Result<Document<'_>, Fault> {
    let options = ParsingOptions { nodes_limit: MAX_NODES, ..ParsingOptions::default() };
    let line = |place: TextPos| usize::try_from(place.row).unwrap_or(usize::MAX);
    let document = Document::parse_with_options(wrapped, options).map_err(|error| {
        let message = match &error {
            Error::UnexpectedCloseTag(open, close, _) if close == WRAPPER => {
                format!("the file ends before element '{}' is closed", shown(open))
            }
            Error::UnexpectedCloseTag(open, close, _) if open == WRAPPER => {
                format!("</{}> has no opening tag", shown(close))
            }
            Error::UnexpectedCloseTag(open, close, _) => {
                format!("element '{}' is closed by </{}>", shown(open), shown(close))
            }
            Error::UnexpectedEndOfStream | Error::UnclosedRootNode => {
                "the file ends inside an element".to_owned()
            }
            Error::NodesLimitReached => format!("there are more than {MAX_NODES} elements, or they are nested more than {MAX_DEPTH} levels deep"),
            other => format!("invalid XML: {}", shown(&without_place(other))),
        };
        Fault::new(line(error.pos()), message)
    })?;
    // The importers recurse. An element's ancestors include itself, the wrapper and the root.
    if let Some(deep) =
        document.descendants().find(|it| it.is_element() && it.ancestors().nth(MAX_DEPTH + 2).is_some())
    {
        let message = format!("elements are nested more than {MAX_DEPTH} levels deep");
        return Err(Fault::new(line(document.text_pos_at(deep.range().start)), message));
    }
    Ok(document)
}

/// The parser's message without its own line and column.
fn without_place(error: &Error) -> String {
    let text = error.to_string();
    text.split(" at ").next().unwrap_or(&text).to_owned()
}

/// The name of an element, without its prefix.
pub(crate) fn tag<'d>(element: Element<'d>) -> &'d str {
    element.tag_name().name()
}

/// The elements in an element.
pub(crate) fn children<'d>(element: Element<'d>) -> impl Iterator<Item = Element<'d>> {
    element.children().filter(Element::is_element)
}

/// The document while it is read.
pub(crate) struct Reading<'o> {
    options: &'o Options,
    /// Where each line begins.
    lines: Vec<usize>,
    accountant: Accountant,
    /// The parts in the account: an element, and an attribute's place in it or 0 for the element itself.
    seen: BTreeSet<(usize, usize)>,
    /// The attributes whose values were used.
    used: BTreeSet<(usize, usize)>,
    /// Those of them whose real values are not known. Their entries say so, and they are never taken over.
    unknown: BTreeSet<(usize, usize)>,
}

impl<'o> Reading<'o> {
    pub(crate) fn new(wrapped: &str, options: &'o Options) -> Self {
        let breaks = wrapped.bytes().enumerate().filter(|(_, byte)| *byte == b'\n').map(|(at, _)| at + 1);
        let lines = std::iter::once(0).chain(breaks).collect();
        let [seen, used, unknown] = Default::default();
        Self { options, lines, accountant: Accountant::default(), seen, used, unknown }
    }

    fn line_at(&self, position: usize) -> usize {
        self.lines.partition_point(|start| *start <= position)
    }

    /// The line where an element begins.
    pub(crate) fn line(&self, element: Element<'_>) -> usize {
        self.line_at(element.range().start)
    }

    fn subject(&self, element: Element<'_>) -> Subject {
        let names = ["name", "physicalName", "queue", "topic", "username", "brokerName", "class", "resource"];
        let name = names.into_iter().find_map(|name| element.attribute(name));
        let name = name.map_or_else(|| tag(element).to_owned(), |name| format!("{} '{name}'", tag(element)));
        Subject { line: self.line(element), name: shown(&name) }
    }

    /// The value of an attribute, with the values of its placeholders where they are known.
    pub(crate) fn peek(&self, element: Element<'_>, name: &str) -> Option<String> {
        let fill = |value| placeholders::filled(value, &self.options.properties, is_secret(name));
        element.attribute(name).map(fill)
    }

    /// The same for a value that goes into the result. It is noted if it is not the real one.
    pub(crate) fn text(&mut self, element: Element<'_>, name: &str) -> Option<String> {
        let (value, place) = (self.peek(element, name)?, place(element, name)?);
        if let Some(why) = placeholders::unknown(&value).filter(|_| !self.unknown.contains(&place)) {
            self.attribute(element, name, Fate::Missing, why);
            self.unknown.insert(place);
        }
        self.used.insert(place);
        Some(value)
    }

    /// Whether an attribute is `true`, if it is there and known.
    pub(crate) fn is(&self, element: Element<'_>, name: &str) -> Option<bool> {
        self.peek(element, name).as_deref().and_then(boolean)
    }

    /// Notes what became of an element itself.
    pub(crate) fn note(&mut self, element: Element<'_>, fate: Fate, note: &str) {
        let subject = self.subject(element);
        self.accountant.note(&subject, subject.line, "", fate, note);
        self.seen.insert((element.id().get_usize(), 0));
    }

    /// Notes what became of an element that only holds others.
    pub(crate) fn container(&mut self, element: Element<'_>) {
        self.seen.insert((element.id().get_usize(), 0));
    }

    /// Notes what became of an element with everything in it that has no entry of its own. Only values that were used are taken over.
    pub(crate) fn whole(&mut self, element: Element<'_>, fate: Fate, note: &str) {
        let id = element.id().get_usize();
        if fate != Fate::Taken || self.unknown.range((id, 0)..(id, TEXT)).next().is_none() {
            self.note(element, fate, note);
        }
        for inner in element.descendants().filter(Element::is_element) {
            let id = inner.id().get_usize();
            if fate != Fate::Taken {
                self.seen.extend((0..=inner.attributes().len()).chain([TEXT]).map(|at| (id, at)));
            } else if inner == element || self.used.range((id, 0)..(id, TEXT)).next().is_some() {
                self.seen.extend(self.used.range((id, 0)..(id, TEXT)));
                self.seen
                    .extend(["name", "id"].iter().filter_map(|name| place(inner, name)).chain([(id, 0)]));
            }
        }
    }

    /// Notes what became of an attribute, if it is there.
    pub(crate) fn attribute(&mut self, element: Element<'_>, name: &str, fate: Fate, note: &str) {
        let found = element.attributes().enumerate().find(|(_, attribute)| attribute.name() == name);
        if let Some((at, attribute)) = found {
            self.attribute_at(element, at, &attribute, fate, note);
        }
    }

    fn attribute_at(
        &mut self,
        element: Element<'_>,
        at: usize,
        attribute: &Attribute<'_, '_>,
        fate: Fate,
        note: &str,
    ) {
        if fate == Fate::Taken && self.unknown.contains(&(element.id().get_usize(), at + 1)) {
            return;
        }
        let (name, value) = (attribute.name(), attribute.value());
        let value = match value.split_once('?') {
            _ if is_secret(name) && !value.starts_with("${") => "...".to_owned(),
            Some((address, options)) if is_secret(options) => format!("{address}?..."),
            _ => value.to_owned(),
        };
        let (subject, line) = (self.subject(element), self.line_at(attribute.range().start));
        self.accountant.note(&subject, line, &format!("{name}=\"{value}\""), fate, note);
        self.seen.insert((element.id().get_usize(), at + 1));
    }

    /// `true` or `false`; anything else is noted.
    pub(crate) fn flag(&mut self, element: Element<'_>, name: &str) -> Option<bool> {
        self.parsed(element, name, boolean, "must be true or false")
    }

    /// A number within a range; anything else is noted.
    pub(crate) fn number<T>(
        &mut self,
        element: Element<'_>,
        name: &str,
        range: RangeInclusive<T>,
    ) -> Option<T>
    where
        T: FromStr + PartialOrd + Display,
    {
        let why = format!("must be a number from {} to {}", range.start(), range.end());
        self.parsed(
            element,
            name,
            |text| text.trim().parse().ok().filter(|number| range.contains(number)),
            &why,
        )
    }

    /// A value that can be read; anything else is noted.
    pub(crate) fn parsed<T>(
        &mut self,
        element: Element<'_>,
        name: &str,
        read: impl FnOnce(&str) -> Option<T>,
        why: &str,
    ) -> Option<T> {
        let text = self.text(element, name)?;
        let value = read(Some(&text).filter(|text| placeholders::is_known(text))?);
        if value.is_none() {
            self.attribute(element, name, Fate::Missing, &format!("the value {why}"));
        }
        value
    }

    /// Notes attributes that have one answer wherever they stand. A feature that is switched off is not missed.
    pub(crate) fn known(&mut self, element: Element<'_>, known: &[Known]) {
        for (names, fate, note) in known {
            for name in *names {
                if place(element, name).is_some_and(|place| self.seen.contains(&place)) {
                    continue;
                }
                let is_off = *fate == Fate::Missing && self.is(element, name) == Some(false);
                let (fate, note) = if is_off { (Fate::Needless, "") } else { (*fate, *note) };
                self.attribute(element, name, fate, note);
            }
        }
    }

    /// Notes everything that has no entry yet, and closes the account.
    pub(crate) fn finish(mut self, root: Element<'_>) -> Account {
        let note = "not recognised by the importer";
        let mut covered = 0;
        for element in root.descendants().skip(1) {
            if element.range().start < covered {
                continue;
            } else if !element.is_element() {
                self.stray_text(element);
                continue;
            }
            let id = element.id().get_usize();
            if !self.seen.contains(&(id, 0)) {
                covered = element.range().end;
                let subject = self.subject(element);
                self.accountant.note(&subject, subject.line, "", Fate::Missing, note);
                continue;
            }
            for (at, attribute) in element.attributes().enumerate() {
                if !self.seen.contains(&(id, at + 1)) {
                    self.attribute_at(element, at, &attribute, Fate::Missing, note);
                }
            }
        }
        self.accountant.finish()
    }

    fn stray_text(&mut self, node: Element<'_>) {
        let Some(text) = node.text().filter(|text| node.is_text() && !text.trim().is_empty()) else { return };
        if node.parent().is_some_and(|parent| !self.seen.contains(&(parent.id().get_usize(), TEXT))) {
            let blank = &text[..text.len() - text.trim_start().len()];
            let line = self.line_at(node.range().start + blank.len());
            let subject = Subject { line, name: "text between elements".to_owned() };
            self.accountant.note(&subject, line, "", Fate::Missing, "ignored by the importer");
        }
    }
}

/// An attribute by its element and its place there.
fn place(element: Element<'_>, name: &str) -> Option<(usize, usize)> {
    let at = element.attributes().position(|attribute| attribute.name() == name)?;
    Some((element.id().get_usize(), at + 1))
}

fn is_secret(name: &str) -> bool {
    name.to_lowercase().contains("password")
}

/// Spring's words for true and false.
fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}
