//! Reads the parts of views that the REST interface writes in another form than the engine holds them.

use crate::LinkView;
use postroad_model::fields::{Described, Members, held};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

/// One of a few fixed words. Under this name serde does not try to borrow it from the input.
pub(crate) type Word = &'static str;

/// A store's setting `first_event_id` stands beside the id of its oldest event, so it has another name there.
const FIRST_ID: (&str, &str) = ("first_event_id", "configured_first_event_id");

/// Any word, also one of a newer broker. Each is kept once, until the program ends.
pub(crate) fn word<'de, D: Deserializer<'de>>(from: D) -> Result<Word, D::Error> {
    static WORDS: Mutex<BTreeSet<Word>> = Mutex::new(BTreeSet::new());
    let (word, mut words) =
        (String::deserialize(from)?, WORDS.lock().unwrap_or_else(PoisonError::into_inner));
    let word = words.get(word.as_str()).copied().unwrap_or_else(|| word.leak());
    words.insert(word);
    Ok(word)
}

pub(crate) fn store_settings<S: Serializer>(settings: &impl Serialize, to: S) -> Result<S::Ok, S::Error> {
    let mut members = held(settings);
    let first = members.remove(FIRST_ID.0).map(|first| (FIRST_ID.1.to_owned(), first));
    to.collect_map(members.into_iter().chain(first))
}

/// Settings as people write them, among other members. One whose value only a newer broker knows keeps its default.
pub(crate) fn settings<'de, D: Deserializer<'de>, S: Described>(from: D) -> Result<S, D::Error> {
    /// Passes over the members that `S` does not know.
    #[derive(Deserialize)]
    struct Among<S> {
        #[serde(flatten)]
        settings: S,
    }
    let read = |(name, written): (String, Value)| {
        let name = if name == FIRST_ID.1 { FIRST_ID.0.to_owned() } else { name };
        match S::fields().get(&name).filter(|_| !written.is_null()).map(|field| field.read(&written)) {
            Some(held) => Some((name, held.ok()?)),
            None => Some((name, written)),
        }
    };
    let members = Members::deserialize(from)?.into_iter().filter_map(read).collect();
    Among::deserialize(Value::Object(members)).map(|among| among.settings).map_err(Error::custom)
}

/// Of all definitions only links have a state.
pub(crate) fn link<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Box<LinkView>>, D::Error> {
    let members = Some(Members::deserialize(from)?).filter(|members| members.contains_key("state"));
    members.map(|members| serde_json::from_value(members.into())).transpose().map_err(Error::custom)
}

/// Application properties, which are an object there.
pub(crate) fn pairs<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<(String, String)>, D::Error> {
    Ok(BTreeMap::deserialize(from)?.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use crate::{Alarm, JoinState, LinkState, Severity};
    use postroad_model::settings::QueueSettings;
    use serde_json::{from_value, json};

    #[test]
    fn the_words_and_members_of_a_newer_broker_are_read() {
        assert_eq!(from_value::<LinkState>(json!("asleep")).unwrap(), LinkState::Unknown);
        assert_eq!(from_value::<JoinState>(json!("asleep")).unwrap(), JoinState::Unknown);
        assert_eq!(
            from_value::<Alarm>(json!({"severity": "dire", "new": 1})).unwrap().severity,
            Severity::Bad
        );
        let shown = json!({"type": "etched", "max_message_size": "2000GiB", "max_priority": 3, "new": 1});
        let read: QueueSettings = super::settings(shown).unwrap();
        assert_eq!(read, QueueSettings { max_priority: 3, ..QueueSettings::default() });
    }
}
