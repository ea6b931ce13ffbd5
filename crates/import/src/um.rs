//! The XML of an Universal Messaging realm, as `runUMTool ExportRealmXML` and the Enterprise Manager write it: its channels.

use crate::document::{Document, Head};
use crate::xml::{self, Element, Reading, children, tag};
use crate::{Fate, Fault, Imported, Options};
use postroad_model::name::{check_broker_name, normalise_channel_name};
use postroad_model::settings::{ChannelSettings, Retention, StoreType};

/// Attributes of a channel's store that say how UM works inside.
const INNER: &[xml::Known] = &[(
    &[
        "SyncOnEachWrite",
        "SyncMaxBatchSize",
        "SyncBatchTime",
        "PerformAutomaticMaintenance",
        "EnableCaching",
        "CacheOnReload",
        "EnableReadBuffering",
        "ReadBufferSize",
        "Priority",
        "EnableMulticast",
        "MultiFileEventsPerSpindle",
        "StampDictionary",
    ],
    Fate::Needless,
    "every event that is confirmed is on disk, and long backlogs take no memory",
)];

/// Imports the text.
pub(super) fn import(text: &str, options: &Options) -> Result<Imported, Fault> {
    let wrapped = xml::wrap(text);
    let document = xml::parse(&wrapped)?;
    let root = document.root_element();
    let mut importer = Importer { reading: Reading::new(&wrapped, options), out: Document::default() };
    let Some(realm) = children(root).find(|element| tag(*element) == "NirvanaRealm") else {
        return Err(Fault::new(
            1,
            "there is no 'NirvanaRealm' here: export the realm with 'runUMTool ExportRealmXML'",
        ));
    };
    importer.realm(realm, options);
    let Importer { reading, out } = importer;
    let account = reading.finish(root);
    Ok(Imported { config: out.text("a realm of Universal Messaging", &account), account })
}

struct Importer<'o> {
    reading: Reading<'o>,
    out: Document,
}

impl Importer<'_> {
    fn realm(&mut self, realm: Element<'_>, options: &Options) {
        let written = self.reading.text(realm, "name");
        let name = options.broker_name.clone().or(written).filter(|name| check_broker_name(name).is_ok());
        match name {
            Some(name) => {
                self.out.table(Head::Broker).set("name", name);
                self.reading.note(realm, Fate::Taken, "[broker] name");
            }
            None => self.reading.note(
                realm,
                Fate::Changed,
                "this can't be the name of a broker: pass one with --name",
            ),
        }
        for name in ["name", "exportDate", "comment", "version", "buildInfo"] {
            self.reading.attribute(realm, name, Fate::Needless, "");
        }
        for set in children(realm).filter(|set| tag(*set) == "ChannelSet") {
            self.reading.container(set);
            children(set).filter(|entry| tag(*entry) == "ChannelEntry").for_each(|entry| self.channel(entry));
        }
        for set in children(realm).filter(|set| tag(*set) == "QueueSet") {
            self.reading.container(set);
            for entry in children(set) {
                let name = entry.descendants().find_map(|part| part.attribute("name")).unwrap_or_default();
                let note = format!(
                    "queues are not imported: define a [[queue]] for '{}'",
                    crate::account::shown(name)
                );
                self.reading.whole(entry, Fate::Missing, &note);
            }
        }
    }

    fn channel(&mut self, entry: Element<'_>) {
        let mut settings = ChannelSettings::default();
        let Some(attributes) = children(entry).find(|element| tag(*element) == "ChannelAttributesEntry")
        else {
            return;
        };
        self.reading.container(entry);
        self.attributes(attributes, &mut settings);
        for element in children(entry) {
            match tag(element) {
                "StorePropertiesEntry" => {
                    self.reading.container(element);
                    self.reading.known(element, INNER);
                    if let Some(honour) = self.reading.flag(element, "HonorCapacityWhenFull") {
                        settings.honour_capacity = honour;
                        self.reading.attribute(
                            element,
                            "HonorCapacityWhenFull",
                            Fate::Taken,
                            "honour_capacity",
                        );
                    }
                }
                "ChannelPermissionSet" => {
                    self.reading.whole(
                        element,
                        Fate::Missing,
                        "rights are not imported: give them with 'postroad authority create'",
                    );
                }
                _ => {}
            }
        }
        let written = self.reading.text(attributes, "name").unwrap_or_default();
        let name = normalise_channel_name(&written);
        let defined = self.out.define(Head::Channel, &name, &settings, &ChannelSettings::default());
        match defined.map(drop) {
            Ok(()) => self.reading.note(attributes, Fate::Taken, "[[channel]]"),
            Err(refusal) => self.reading.note(attributes, Fate::Missing, &refusal.message),
        }
        self.reading.attribute(attributes, "name", Fate::Taken, "name");
    }

    fn attributes(&mut self, element: Element<'_>, settings: &mut ChannelSettings) {
        let reading = &mut self.reading;
        if let Some(ttl) = reading.number(element, "TTL", 0..=u64::MAX) {
            settings.ttl = ttl;
            reading.attribute(element, "TTL", Fate::Taken, "ttl");
        }
        if let Some(capacity) = reading.number(element, "capacity", 0..=u32::MAX) {
            settings.capacity = capacity;
            reading.attribute(element, "capacity", Fate::Taken, "capacity");
        }
        reading.attribute(element, "EID", Fate::Needless, "event ids begin at 1");
        reading.attribute(
            element,
            "clusterWide",
            Fate::Changed,
            "every channel of a cluster is at all its members: see 'postroad serve --join'",
        );
        if reading.flag(element, "jmsEngine") == Some(true) {
            settings.retention = Retention::Interest;
            reading.attribute(element, "jmsEngine", Fate::Taken, "retention = \"interest\"");
        }
        reading.attribute(element, "jmsEngine", Fate::Needless, "");
        let merge = reading.flag(element, "mergeEngine") == Some(true);
        let (fate, note) =
            if merge { (Fate::Missing, "events are not merged") } else { (Fate::Needless, "") };
        reading.attribute(element, "mergeEngine", fate, note);
        let known = |text: &str| match text {
            "PERSISTENT_TYPE" => Some(StoreType::Persistent),
            "RELIABLE_TYPE" => Some(StoreType::Reliable),
            "MIXED_TYPE" => Some(StoreType::Mixed),
            "TRANSIENT_TYPE" | "SIMPLE_TYPE" => Some(StoreType::Transient),
            _ => None,
        };
        if let Some(store_type) = reading.parsed(element, "type", known, "is no type that this version has") {
            settings.store_type = store_type;
            reading.attribute(element, "type", Fate::Taken, "type");
        }
    }
}
