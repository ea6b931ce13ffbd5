//! Values on the command line: durations and typed properties.

use crate::commands::print;
use postroad_client::codec::Value;
pub(crate) use postroad_model::fields::unit::duration;

/// An application property of the command line.
#[derive(Clone, Debug)]
pub(crate) struct Property {
    pub(super) key: String,
    pub(super) value: Value,
    /// The value as it was typed.
    written: String,
}

impl Property {
    /// Its key and value for REST. A number that would lose characters stays the text that was typed. So does any number for a key
    /// that `has_type` already: the broker reads the text as that type.
    pub(crate) fn to_json(&self, has_type: impl Fn(&str) -> bool) -> (String, serde_json::Value) {
        let value = match &self.value {
            Value::Double(_) if has_type(&self.key) => self.written.as_str().into(),
            Value::Bool(truth) => (*truth).into(),
            Value::Long(number) if self.warning().is_none() => (*number).into(),
            Value::Double(number) if self.warning().is_none() => (*number).into(),
            other => other.as_str().unwrap_or(&self.written).into(),
        };
        (self.key.clone(), value)
    }

    /// A warning if the value is a number that has lost characters, as a postcode or a version would.
    pub(super) fn warning(&self) -> Option<String> {
        let Self { key, value, written } = self;
        let sent = match value {
            Value::Long(number) => number.to_string(),
            Value::Double(number) if number.fract() == 0.0 => format!("{number:.1}"),
            Value::Double(number) => number.to_string(),
            _ => return None,
        };
        (sent != *written).then(|| {
            format!(
                "property '{key}' is sent as the number {sent}. To send the text {written}, write --property \"{key}='{written}'\""
            )
        })
    }
}

/// Writes the warnings of these properties to standard error.
pub(super) fn warn_of(properties: &[Property]) {
    print::warnings(&properties.iter().filter_map(Property::warning).collect::<Vec<_>>());
}

/// An application property, `key=value`: a whole number, a number with a point, `true` or `false` have that type; all
/// else is a string, and so is what stands in single quotes.
pub(crate) fn property(text: &str) -> Result<Property, String> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE")?;
    if key.is_empty() {
        return Err("the key is empty: expected KEY=VALUE".to_owned());
    }
    Ok(Property { key: key.to_owned(), value: typed(value), written: value.to_owned() })
}

fn typed(text: &str) -> Value {
    if let Some(quoted) = text.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')) {
        return quoted.into();
    }
    if let Ok(flag) = text.parse::<bool>() {
        return flag.into();
    }
    if let Ok(number) = text.parse::<i64>() {
        return number.into();
    }
    match text.parse::<f64>() {
        Ok(number) if text.contains('.') && number.is_finite() => number.into(),
        _ => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_have_types() {
        let value = |text| property(text).map(|it| it.value);
        assert_eq!(property("a=b=c").map(|it| (it.key, it.value)), Ok(("a".to_owned(), "b=c".into())));
        assert_eq!(value("a=5"), Ok(Value::Long(5)));
        assert_eq!(value("a=5.5"), Ok(Value::Double(5.5)));
        assert_eq!(value("a=true"), Ok(Value::Bool(true)));
        assert_eq!(value("a='5'"), Ok("5".into()));
        assert_eq!(value("a="), Ok("".into()));
        assert_eq!(value("a=inf"), Ok("inf".into()));
        assert!(value("a").is_err() && value("=1").is_err());
    }
}
