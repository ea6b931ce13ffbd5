//! The parts of a publisher's header that belong to the publication, and reach its subscribers (QC-14).

use crate::{Command, NAMES, Version};
use chrono::DateTime;
use postroad_amqp_codec::Value;

/// Fields that the broker passes on without reading them.
const PASSED_ON: [&str; 4] = ["PubTime", "SeqNum", "StringData", "IntData"];

/// The fields `Encoding`, `CodedCharSetId` and `Format`, which describe the data behind a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Description {
    /// The byte order of its numbers.
    pub encoding: u32,
    /// The character set of its text.
    pub charset: u32,
    /// The name of its format, with blanks behind it.
    pub format: [u8; 8],
}

impl Description {
    /// Text in UTF-8, or data of which nothing is known.
    #[must_use]
    pub const fn of(is_text: bool) -> Self {
        Self {
            encoding: 273,
            charset: crate::UTF_8,
            format: *if is_text { b"MQSTR   " } else { b"        " },
        }
    }
}

impl Default for Description {
    fn default() -> Self {
        Self::of(false)
    }
}

/// The header of a publication without its topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// Fields in their order, named as in version 2.
    pub fields: Vec<(String, String)>,
    /// Folders besides `psc`.
    pub folders: Vec<String>,
    /// The form of the data.
    pub description: Description,
}

/// An element of one of the folders that have a meaning for all subscribers.
#[derive(Clone, Debug, PartialEq)]
pub struct Element {
    /// The name of its folder.
    pub folder: &'static str,
    /// Its name.
    pub name: String,
    /// Its value as it was written.
    pub text: String,
    /// Its value with its type, or as text if that type is unknown; `None` for a group of elements.
    pub value: Option<Value>,
}

impl Element {
    fn of(folder: &'static str, node: roxmltree::Node<'_, '_>) -> Self {
        let text = node.text().unwrap_or_default().to_owned();
        let is_nil = node
            .attributes()
            .any(|it| it.name() == "nil" && it.namespace().is_some() && matches!(it.value(), "true" | "1"));
        let value = if is_nil { Some(Value::Null) } else { typed(node.attribute("dt"), text.trim()) };
        let value = value.unwrap_or_else(|| Value::String(text.clone()));
        let value = node.first_element_child().is_none().then_some(value);
        Self { folder, name: node.tag_name().name().to_owned(), text, value }
    }
}

impl Content {
    /// The content of a `Publish` command.
    #[must_use]
    pub fn of(command: Command) -> Self {
        let Command { version, mut fields, folders, description, .. } = command;
        fields.retain(|(name, _)| {
            PASSED_ON.contains(&name.as_str()) || (version == Version::One && is_own(name))
        });
        Self { fields, folders, description }
    }

    /// Adds the time of the publication as `YYYYMMDDHHMMSSTH` in UTC, unless the publisher has written one.
    pub fn date(&mut self, wall_ms: u64) {
        if self.fields.iter().all(|(name, _)| name != "PubTime") {
            let (date, time) = date_and_time(wall_ms.cast_signed());
            self.fields.push(("PubTime".to_owned(), date + &time));
        }
    }

    /// The elements of IBM MQ's folders of properties, and the fault of each that is no XML. A program's own names of
    /// version 1 count as elements of `usr`.
    #[must_use]
    pub fn elements(&self) -> Vec<Result<Element, String>> {
        let mut all = Vec::new();
        for (name, text) in self.fields.iter().filter(|(name, _)| is_own(name)).cloned() {
            all.push(Ok(Element { folder: "usr", name, value: Some(Value::String(text.clone())), text }));
        }
        for folder in ["usr", "jms", "mcd", "mq_usr", "mqext", "mqps"] {
            for text in self.folders.iter().filter(|text| crate::is_folder(text, folder)) {
                // Folders use the prefix `xsi` without declaring it.
                let text = format!("<folder xmlns:xsi='xsi'>{text}</folder>");
                match roxmltree::Document::parse(&text) {
                    Ok(document) => {
                        let nodes =
                            document.root_element().first_child().into_iter().flat_map(|it| it.children());
                        all.extend(
                            nodes
                                .filter(roxmltree::Node::is_element)
                                .map(|node| Ok(Element::of(folder, node))),
                        );
                    }
                    Err(error) => all.push(Err(format!("{folder}: {error}"))),
                }
            }
        }
        all
    }
}

/// A time in UTC as IBM MQ writes it: `YYYYMMDD` and `HHMMSSTH`.
#[must_use]
pub fn date_and_time(ms: i64) -> (String, String) {
    let time = DateTime::from_timestamp_millis(ms).unwrap_or_default();
    let hundredths = time.timestamp_subsec_millis() / 10;
    (time.format("%Y%m%d").to_string(), format!("{}{hundredths:02}", time.format("%H%M%S")))
}

/// Whether the name of a field is none of IBM MQ's.
#[must_use]
pub fn is_own(name: &str) -> bool {
    NAMES.iter().all(|(_, known)| *known != name)
}

fn typed(kind: Option<&str>, text: &str) -> Option<Value> {
    match kind? {
        "boolean" => matches!(text, "0" | "1").then(|| Value::Bool(text == "1")),
        "i1" | "i2" | "i4" => text.parse().ok().map(Value::Int),
        "i8" | "int" => text.parse().ok().map(Value::Long),
        "r4" | "r8" => text.parse().ok().map(Value::Double),
        _ => None,
    }
}
