//! The joins of a realm as `[[join]]`.
//!
//! The vendor describes `ChannelJoinSet` and `ChannelJoinEntry`, without `archival`. A join is disabled if it has an attribute that is not understood.

use super::Importer;
use crate::Fate;
use crate::document::Head;
use crate::xml::{Element, children, tag};
use postroad_model::address::{Address, Kind};
use postroad_model::name::normalise_channel_name;
use postroad_model::settings::JoinSettings;
use postroad_selector::Selector;
use std::collections::BTreeMap;

/// The attributes that are understood, in lower case.
const ATTRIBUTES: [&str; 6] = ["from", "to", "filter", "hopcount", "archival", "allowpurge"];

/// The name of an attribute as the element spells it.
fn spelling<'d>(element: Element<'d>, name: &'d str) -> &'d str {
    element.attributes().map(|it| it.name()).find(|it| it.eq_ignore_ascii_case(name)).unwrap_or(name)
}

impl Importer<'_> {
    /// Imports the joins anywhere in a realm, once its stores are defined. One that is listed at both of its ends is one join.
    pub(super) fn joins(&mut self, realm: Element<'_>) {
        let mut written: BTreeMap<String, JoinSettings> = BTreeMap::new();
        for set in realm.descendants().filter(|set| set.is_element() && tag(*set).ends_with("JoinSet")) {
            self.reading.container(set);
            for element in children(set) {
                match self.join(element).and_then(|join| self.write_join(join, &mut written)) {
                    Ok(note) => self.reading.whole(element, Fate::Changed, note),
                    Err(why) => {
                        self.reading.whole(
                            element,
                            Fate::Missing,
                            &format!("{why}: see 'postroad join create'"),
                        );
                    }
                }
            }
        }
    }

    fn join(&mut self, element: Element<'_>) -> Result<JoinSettings, String> {
        let reading = &mut self.reading;
        let mut store =
            |name| reading.text(element, spelling(element, name)).map(|it| normalise_channel_name(&it));
        let (Some(source), Some(name)) = (store("from"), store("to")) else {
            return Err("the importer does not support this join format".to_owned());
        };
        let kind = match self.stores.get(&name) {
            Some(kind) if self.stores.get(&source) == Some(&Kind::Channel) && source != name => *kind,
            _ => return Err("a join must connect a channel to another store in this realm".to_owned()),
        };
        let filter =
            reading.text(element, spelling(element, "filter")).filter(|text| !text.trim().is_empty());
        if let Some(Err(error)) = filter.as_deref().map(Selector::parse) {
            return Err(format!("the filter does not parse: {error}"));
        }
        let usual = JoinSettings::default();
        Ok(JoinSettings {
            source,
            destination: Address {
                name,
                kind: (kind == Kind::Channel).then_some(kind),
                ..Address::default()
            }
            .to_string(),
            filter,
            max_hops: reading
                .number(element, spelling(element, "hopcount"), 0..=u8::MAX)
                .unwrap_or(usual.max_hops),
            archive: reading.flag(element, spelling(element, "archival")) == Some(true),
            propagate_purge: reading.flag(element, spelling(element, "allowpurge")) == Some(true),
            enabled: children(element).next().is_none()
                && element
                    .attributes()
                    .all(|it| ATTRIBUTES.iter().any(|name| name.eq_ignore_ascii_case(it.name()))),
            ..usual
        })
    }

    fn write_join(
        &mut self,
        join: JoinSettings,
        written: &mut BTreeMap<String, JoinSettings>,
    ) -> Result<&'static str, String> {
        let note = match join.enabled {
            true => "mapped to a [[join]]: verify its settings against the realm",
            false => {
                "mapped to a disabled [[join]], because the importer did not recognise all its settings: review it, then set enabled = true"
            }
        };
        let name = format!("{}->{}", join.source, join.destination.trim_start_matches("channel://"));
        match written.get(&name) {
            Some(earlier) if *earlier == join => {}
            Some(_) => return Err("another join has the same source and destination".to_owned()),
            None if join.archive && join.destination.starts_with("channel://") => {
                return Err("the destination of an archive join must be a queue".to_owned());
            }
            None => {
                let defined = self.out.define(Head::Join, &name, &join, &JoinSettings::default());
                defined.map_err(|refusal| refusal.message)?;
                written.insert(name, join);
            }
        }
        Ok(note)
    }
}
