//! `MQINQ` and `MQSET`, as the commands `DISPLAY` and `ALTER` (MQI-16).

use crate::connection::Connection;
use crate::open::ObjectKind;
use crate::pcf::names::{self, Name};
use crate::reason::{Failure, Result, Warning, fail, require};
use crate::session::Session;
use crate::{field, log};
use libmqm_sys as mq;
use postroad_mqsc::{Command, Kind, Row, Value, Verb, execute};

/// The attributes that `MQSET` may change, each with the reason for a wrong value.
const SETTABLE: [(i32, i32); 7] = [
    (mq::MQIA_INHIBIT_GET, mq::MQRC_INHIBIT_VALUE_ERROR),
    (mq::MQIA_INHIBIT_PUT, mq::MQRC_INHIBIT_VALUE_ERROR),
    (mq::MQIA_TRIGGER_CONTROL, mq::MQRC_TRIGGER_CONTROL_ERROR),
    (mq::MQIA_TRIGGER_DEPTH, mq::MQRC_TRIGGER_DEPTH_ERROR),
    (mq::MQIA_TRIGGER_MSG_PRIORITY, mq::MQRC_TRIGGER_MSG_PRIORITY_ERR),
    (mq::MQIA_TRIGGER_TYPE, mq::MQRC_TRIGGER_TYPE_ERROR),
    (mq::MQCA_TRIGGER_DATA, mq::MQRC_CHAR_ATTRS_ERROR),
];

/// The values of attributes, in the order of their selectors.
#[derive(Clone, Debug, Default)]
pub struct Attributes {
    /// Those of the selectors `MQIA_*`.
    pub integers: Vec<i32>,
    /// Those of the selectors `MQCA_*`, each padded to its length.
    pub characters: Vec<u8>,
}

fn name_of(selector: i32) -> Result<&'static Name> {
    let name = names::by_id(selector).filter(|it| it.is_selector());
    name.ok_or_else(|| fail(mq::MQRC_SELECTOR_ERROR, format!("the selector {selector} is not supported")))
}

impl Session {
    /// The attributes of an object that is open with this option.
    async fn attributes(&mut self, handle: i32, option: i32, reason: i32) -> Result<Row> {
        let object = self.object(handle)?;
        require(object.options & option != 0, reason, "the object's open options do not allow this call")?;
        let command = match object.kind {
            ObjectKind::Managed => {
                return Ok(vec![
                    ("QUEUE", Value::Text(object.name.clone())),
                    ("TYPE", Value::Word("QLOCAL")),
                ]);
            }
            ObjectKind::Manager => Command::new(Verb::Display, Kind::Manager, ""),
            _ => {
                let name = object.name.clone();
                return Ok(postroad_mqsc::inquire_queue(&self.client, &name).await?);
            }
        };
        let kind = command.kind;
        match execute(&self.client, &command.with("ALL")).await.map_err(Failure::from) {
            // Every client learns these when it connects, so they need no permission.
            Err(failure) if failure.reason == mq::MQRC_NOT_AUTHORIZED => {
                let open = self.client.peer().properties.unwrap_or_default();
                let letters = open.get("postroad:dead-letter-queue").and_then(|it| it.as_str());
                let known = serde_json::json!({ "name": self.broker, "dead_letter_queue": letters });
                Ok(postroad_mqsc::row(kind, &known))
            }
            reply => Ok(reply?.rows.pop().unwrap_or_default()),
        }
    }
}

/// `MQINQ`.
pub fn inquire(connection: i32, handle: i32, selectors: &[i32]) -> Result<(Attributes, Warning)> {
    Connection::call(connection, async |session| {
        let row = session.attributes(handle, mq::MQOO_INQUIRE, mq::MQRC_NOT_OPEN_FOR_INQUIRE).await?;
        let (mut found, mut warning) = (Attributes::default(), None);
        for &selector in selectors {
            let name = name_of(selector)?;
            let value = row.iter().find(|(keyword, _)| *keyword == name.keyword).map(|(_, value)| value);
            warning = warning.or(value.is_none().then_some(mq::MQRC_SELECTOR_NOT_FOR_TYPE));
            match (name.length(), value) {
                (None, value) => found
                    .integers
                    .push(value.and_then(|it| name.number(it)).unwrap_or(mq::MQIAV_NOT_APPLICABLE)),
                (Some(length), Some(value)) => {
                    found.characters.extend(field::padded(value.to_string(), length));
                }
                (Some(length), None) => found.characters.extend(std::iter::repeat_n(b'*', length)),
            }
        }
        Ok((found, warning))
    })
}

/// `MQSET`.
pub fn set(connection: i32, handle: i32, selectors: &[i32], values: &Attributes) -> Result<()> {
    Connection::call(connection, async |session| {
        let row = session.attributes(handle, mq::MQOO_SET, mq::MQRC_NOT_OPEN_FOR_SET).await?;
        let text =
            |keyword| row.iter().find(|it| it.0 == keyword).map(|it| it.1.to_string()).unwrap_or_default();
        let mut command =
            Command::new(Verb::Alter, Kind::of_keyword(&text("TYPE")).unwrap_or(Kind::Local), &text("QUEUE"));
        let (mut integers, mut characters) = (values.integers.iter(), &values.characters[..]);
        for &selector in selectors {
            let name = name_of(selector)?;
            let settable =
                SETTABLE.iter().find(|it| it.0 == selector && row.iter().any(|it| it.0 == name.keyword));
            let &(_, reason) = settable
                .ok_or_else(|| fail(mq::MQRC_SELECTOR_ERROR, format!("{} can't be set", name.keyword)))?;
            let parameter = match name.length() {
                None => name.of_number(
                    *integers
                        .next()
                        .ok_or_else(|| fail(mq::MQRC_INT_ATTR_COUNT_ERROR, "IntAttrs is too short"))?,
                ),
                Some(length) => {
                    let value = characters
                        .split_off(..length)
                        .ok_or_else(|| fail(mq::MQRC_CHAR_ATTR_LENGTH_ERROR, "CharAttrs is too short"))?;
                    Some(name.of_text(value))
                }
            };
            let parameter = parameter
                .ok_or_else(|| fail(reason, format!("the value of {} is not valid", name.keyword)))?;
            let alone = Command { parameters: vec![parameter.clone()], ..command.clone() };
            alone.check().map_err(|error| Failure { reason, ..error.into() })?;
            command.parameters.push(parameter);
        }
        let reply = execute(&session.client, &command).await.map_err(|error| match Failure::from(error) {
            it if it.reason == postroad_mqsc::reason::VALUE => {
                Failure { reason: mq::MQRC_TRIGGER_CONTROL_ERROR, ..it }
            }
            it if it.reason >= 3000 => Failure { reason: mq::MQRC_SELECTOR_ERROR, ..it },
            other => other,
        })?;
        reply.warnings.iter().for_each(|warning| log::notice(warning));
        Ok(())
    })
}
