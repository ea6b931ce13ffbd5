//! Reports the patterns of process settings that are invalid, or do not match what they seem to (WC-11).

use crate::source::Located;
use crate::table::Table;
use crate::value::quote;
use postroad_model::fields::Fault;
use postroad_model::pattern::PatternSetting;
use postroad_model::settings::VirtualTopicRule;

/// Reads a key that has one pattern.
pub(super) fn one(table: &mut Table<'_>, key: &'static str, setting: PatternSetting) -> Option<String> {
    table.text(key).map(|written| checked(table, key, setting, written))
}

/// Reads a key that has a list of patterns.
pub(super) fn list(table: &mut Table<'_>, key: &'static str, setting: PatternSetting) -> Option<Vec<String>> {
    Some(table.texts(key)?.into_iter().map(|written| checked(table, key, setting, written)).collect())
}

fn checked(table: &Table<'_>, key: &str, setting: PatternSetting, written: Located<String>) -> String {
    let Located { value: text, span } = written;
    match setting.parse(&text) {
        Ok(_) => {}
        Err(advice) if setting.accepts(&text) => {
            table.bad_value(key, span, &format!("can't contain {}", quote(&text)), &advice);
        }
        Err(_) => {
            let Fault { why, advice, .. } = malformed(key, setting, &text);
            table.bad_value(key, span, &why, &advice);
        }
    }
    text
}

fn malformed(key: &str, setting: PatternSetting, text: &str) -> Fault {
    if setting == PatternSetting::VirtualPrefix
        && let Some(why) = VirtualTopicRule::prefix_fault(text)
    {
        Fault::new(key, why, "use a prefix such as \"Consumer.*.\"")
    } else if setting == PatternSetting::VirtualTopics {
        let advice = "use a single dot-separated pattern, such as \"VirtualTopic.>\"";
        Fault::new(key, format!("can't be {}", quote(text)), advice)
    } else {
        Fault::new(key, format!("can't contain {}", quote(text)), setting.usual_syntax().advice())
    }
}

/// Reads a pattern of a dead-letter rule. As in IBM MQ, its wildcards match characters, not levels.
pub(super) fn glob(table: &mut Table<'_>, key: &'static str) -> Option<String> {
    let text = table.text(key)?.value;
    if text.split(['.', '/']).any(|level| matches!(level, ">" | "#" | "+")) {
        let why = format!("has the pattern {}, in which >, # and + are matched literally", quote(&text));
        table.warn(&Fault::new(key, why, "use * for any text, and ? for one character"));
    }
    Some(text)
}
