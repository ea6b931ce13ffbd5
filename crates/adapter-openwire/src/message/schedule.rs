//! The properties with which a client asks for repeated deliveries (OW-18).

use crate::fault::Fault;
use postroad_amqp_codec::Value;
use postroad_model::annotations::Repeat;
use postroad_model::refusal::Code;

/// This one stays in the message, as for other protocols. Deliveries over OpenWire leave it out.
pub(super) const DELAY: &str = "AMQ_SCHEDULED_DELAY";
const PERIOD: &str = "AMQ_SCHEDULED_PERIOD";
const REPEAT: &str = "AMQ_SCHEDULED_REPEAT";
const CRON: &str = "AMQ_SCHEDULED_CRON";

/// Takes the schedule out of the properties, if they have one.
pub(super) fn take(properties: &mut Vec<(String, Value)>) -> Result<Option<Repeat>, Fault> {
    let is_own = |(name, _): &(String, Value)| matches!(name.as_str(), PERIOD | REPEAT | CRON);
    if !properties.iter().any(is_own) {
        return Ok(None);
    }
    let find = |wanted: &str| properties.iter().find(|(name, _)| name == wanted).map(|(_, value)| value);
    let bad = |name, what| Fault::new(Code::BadMessage, format_args!("the property {name} must be {what}"));
    let number = |name| {
        let number = match find(name) {
            None | Some(Value::Null) => Some(0),
            Some(&Value::Long(number)) => Some(number),
            Some(&Value::Int(number)) => Some(number.into()),
            Some(&Value::Short(number)) => Some(number.into()),
            Some(&Value::Byte(number)) => Some(number.into()),
            Some(Value::String(text)) => text.parse().ok(),
            Some(_) => None,
        };
        number.ok_or_else(|| bad(name, "a whole number"))
    };
    let ms = |name| u64::try_from(number(name)?).map_err(|_| bad(name, "0 or more milliseconds"));
    let (delay, period) = (ms(DELAY)?, ms(PERIOD)?);
    let count = match number(REPEAT)? {
        -1 => None,
        count => Some(u32::try_from(count).map_err(|_| bad(REPEAT, "a count, or -1 for no end"))?),
    };
    let cron = match find(CRON) {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(cron)) => cron.trim().to_owned(),
        Some(_) => return Err(bad(CRON, "a string")),
    };
    properties.retain(|property| !is_own(property));
    let wait = if delay > 0 { delay } else { period };
    Ok(Some(Repeat { cron, wait, period, count, ..Repeat::default() }))
}
