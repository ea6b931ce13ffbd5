//! Values on the command line: durations and typed properties.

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
    /// Its key and value for REST. A number with a point stays the text that was typed for a key that `has_type` already:
    /// the broker reads the text as that type.
    pub(crate) fn to_json(&self, has_type: impl Fn(&str) -> bool) -> (String, serde_json::Value) {
        let value = match &self.value {
            Value::Double(_) if has_type(&self.key) => self.written.as_str().into(),
            Value::Bool(truth) => (*truth).into(),
            Value::Long(number) => (*number).into(),
            Value::Double(number) => (*number).into(),
            other => other.as_str().unwrap_or(&self.written).into(),
        };
        (self.key.clone(), value)
    }
}

/// An application property, `key=value`: a whole number, a number with a point, `true` or `false` have that type; all
/// else is a string, and so is what stands in single quotes. A number that would lose characters, as a postcode or a version
/// would, is a string too.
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
    match (text.parse::<i64>(), text.parse::<f64>()) {
        (Ok(number), _) if number.to_string() == text => number.into(),
        (_, Ok(number)) if text.contains('.') && with_point(number) == text => number.into(),
        _ => text.into(),
    }
}

fn with_point(number: f64) -> String {
    if number.fract() == 0.0 { format!("{number:.1}") } else { number.to_string() }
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
