//! The XML of a Universal Messaging realm, as `runUMTool ExportRealmXML` and the Enterprise Manager write it: its channels and queues.

use crate::document::{Document, Head};
use crate::xml::{self, Element, Reading, children, tag};
use crate::{Fate, Fault, Imported, Options};
use postroad_model::name::{check_broker_name, normalise_channel_name};
use postroad_model::settings::{ChannelSettings, QueueSettings, Retention, StoreType};

/// Attributes of a store that say how UM works inside.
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
    let wrapped = xml::wrap(text)?;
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
        for set in children(realm) {
            let (is_queue, entry_tag) = match tag(set) {
                "ChannelSet" => (false, "ChannelEntry"),
                "QueueSet" => (true, "QueueEntry"),
                _ => continue,
            };
            self.reading.container(set);
            children(set)
                .filter(|entry| tag(*entry) == entry_tag)
                .for_each(|entry| self.store(entry, is_queue));
        }
    }

    /// A channel or a queue. UM describes both by the attributes of a channel.
    fn store(&mut self, entry: Element<'_>, is_queue: bool) {
        let Some(attributes) = children(entry).find(|element| tag(*element).ends_with("AttributesEntry"))
        else {
            return;
        };
        self.reading.container(entry);
        let mut settings = ChannelSettings::default();
        self.attributes(attributes, &mut settings);
        if !is_queue && self.reading.flag(attributes, "jmsEngine") == Some(true) {
            settings.retention = Retention::Interest;
            self.reading.attribute(attributes, "jmsEngine", Fate::Taken, "retention = \"interest\"");
        }
        self.reading.attribute(attributes, "jmsEngine", Fate::Needless, "");
        children(entry).for_each(|element| self.part(element, &mut settings));
        let written = self.reading.text(attributes, "name").unwrap_or_default();
        let name = normalise_channel_name(&written);
        let defined = if is_queue {
            let ChannelSettings { store_type, ttl, capacity, honour_capacity, .. } = settings;
            let base = QueueSettings::default();
            let settings = QueueSettings { store_type, ttl, capacity, honour_capacity, ..base.clone() };
            self.out.define(Head::Queue, &name, &settings, &base).map(|_| "[[queue]]")
        } else {
            self.out
                .define(Head::Channel, &name, &settings, &ChannelSettings::default())
                .map(|_| "[[channel]]")
        };
        match defined {
            Ok(head) => self.reading.note(attributes, Fate::Taken, head),
            Err(refusal) => self.reading.note(attributes, Fate::Missing, &refusal.message),
        }
        if name == written {
            self.reading.attribute(attributes, "name", Fate::Taken, "name");
        } else {
            self.reading.attribute(
                attributes,
                "name",
                Fate::Changed,
                &format!("programs must write '{name}'"),
            );
        }
    }

    /// An element beside the attributes of a store.
    fn part(&mut self, element: Element<'_>, settings: &mut ChannelSettings) {
        let reading = &mut self.reading;
        match tag(element) {
            "StorePropertiesEntry" => {
                reading.container(element);
                reading.known(element, INNER);
                if let Some(honour) = reading.flag(element, "HonorCapacityWhenFull") {
                    settings.honour_capacity = honour;
                    reading.attribute(element, "HonorCapacityWhenFull", Fate::Taken, "honour_capacity");
                }
            }
            "ChannelPermissionSet" | "QueuePermissionSet" => {
                let note = "rights are not imported: give them with 'postroad authority create'";
                reading.whole(element, Fate::Missing, note);
            }
            _ => {}
        }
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
            "every channel and queue of a cluster is at all its members: see 'postroad serve --join'",
        );
        let merge = reading.flag(element, "mergeEngine") == Some(true);
        let (fate, note) =
            if merge { (Fate::Missing, "events are not merged") } else { (Fate::Needless, "") };
        reading.attribute(element, "mergeEngine", fate, note);
        let known = |text: &str| match text {
            "PERSISTENT_TYPE" => Some(StoreType::Persistent),
            "RELIABLE_TYPE" | "SIMPLE_TYPE" => Some(StoreType::Reliable),
            "MIXED_TYPE" => Some(StoreType::Mixed),
            "TRANSIENT_TYPE" => Some(StoreType::Transient),
            _ => None,
        };
        if let Some(store_type) = reading.parsed(element, "type", known, "is no type that this version has") {
            settings.store_type = store_type;
            reading.attribute(element, "type", Fate::Taken, "type");
        }
    }
}
