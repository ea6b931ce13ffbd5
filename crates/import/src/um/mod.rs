//! The XML of a Universal Messaging realm, as `runUMTool ExportRealmXML` and the Enterprise Manager write it: its channels,
//! queues and durable subscriptions here, and the rest in the modules below.

mod access;
mod groups;
mod interfaces;
mod jndi;
mod joins;

use crate::document::{Document, Head};
use crate::xml::{self, Element, Reading, children, tag};
use crate::{Fate, Fault, Imported, Options};
use postroad_model::address::Kind;
use postroad_model::fields::unit::show_size;
use postroad_model::name::{check_broker_name, check_object_name, normalise_channel_name};
use postroad_model::settings::{
    ChannelSettings, FilterBinding, NamedObjectSettings, ObjectType, PublishKey, QueueSettings, Retention,
    StoreType,
};
use postroad_selector::Selector;
use std::collections::BTreeMap;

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
    "confirmed events are always stored on disk, and large backlogs are not kept in memory",
)];

/// The user that the imported broker starts with.
const ADMINISTRATOR: &str = "postroad";

/// Imports the text.
pub(super) fn import(text: &str, options: &Options) -> Result<Imported, Fault> {
    let wrapped = xml::wrap(text)?;
    let document = xml::parse(&wrapped)?;
    let root = document.root_element();
    let mut importer = Importer {
        reading: Reading::new(&wrapped, options),
        out: Document::default(),
        stores: BTreeMap::new(),
        bindings: BTreeMap::new(),
        groups: groups::Groups::default(),
        filter_binding: FilterBinding::Object,
        needs_logins: false,
    };
    let Some(realm) = children(root).find(|element| tag(*element) == "NirvanaRealm") else {
        return Err(Fault::new(
            1,
            "no 'NirvanaRealm' element found: export the realm with 'runUMTool ExportRealmXML'",
        ));
    };
    importer.realm(realm, options);
    let Importer { reading, out, bindings, .. } = importer;
    let account = reading.finish(root);
    Ok(Imported {
        config: out.text("a Universal Messaging realm", &account),
        account,
        jndi: jndi::properties(&bindings),
    })
}

struct Importer<'o> {
    reading: Reading<'o>,
    out: Document,
    /// The stores that were defined. Channels and queues of a realm share their names.
    stores: BTreeMap<String, Kind>,
    /// The JNDI names.
    bindings: BTreeMap<String, jndi::Binding>,
    groups: groups::Groups,
    /// That of shared durables.
    filter_binding: FilterBinding,
    /// The realm has ACLs or interfaces. A broker without users would let everybody do everything.
    needs_logins: bool,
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
            None => {
                self.reading.note(realm, Fate::Changed, "not a valid broker name: specify one with --name");
            }
        }
        for name in ["name", "exportDate", "comment", "version", "buildInfo"] {
            self.reading.attribute(realm, name, Fate::Needless, "");
        }
        children(realm)
            .filter(|set| tag(*set) == "RealmConfiguration")
            .for_each(|set| self.configuration(set));
        // The host list of an interface can name groups.
        children(realm)
            .filter(|set| tag(*set) == "RealmSecurityGroupSet")
            .for_each(|set| self.security_groups(set));
        let mut channels = BTreeMap::new();
        for set in children(realm) {
            match tag(set) {
                "ChannelSet" => channels.extend(self.store_set(set, "ChannelEntry")),
                "QueueSet" => {
                    self.store_set(set, "QueueEntry")
                        .iter()
                        .for_each(|(name, entry)| self.queue_acl(*entry, name));
                }
                "RealmPermissionSet" => self.realm_acl(set),
                "RealmInterfaces" => self.interfaces(set),
                _ if children(set).next().is_none() && set.attributes().len() == 0 => {
                    self.reading.container(set);
                }
                "DataGroupSet" => {
                    self.reading.whole(set, Fate::Missing, "data groups are not supported: use topics");
                }
                _ if children(set).any(|entry| tag(entry) == "RealmEntry") => {
                    self.reading.whole(
                        set,
                        Fate::Missing,
                        "define a [[link]] to each other realm: see 'postroad link create'",
                    );
                }
                _ => {}
            }
        }
        self.channel_acls(&channels);
        self.joins(realm);
        self.group_users();
        if self.out.count(Head::Listener) > 0 {
            self.out.http_listener();
        }
        if self.needs_logins {
            self.out.administrator(ADMINISTRATOR).comment(
                "The administrator. Realm exports contain no passwords: create other users with 'postroad user create'.",
            );
        }
    }

    /// The settings of the realm server.
    fn configuration(&mut self, set: Element<'_>) {
        for item in set.descendants().filter(|item| item.is_element() && tag(*item) == "ConfigItem") {
            match item.attribute("name") {
                Some("MaxBufferSize") => {
                    if let Some(size) = self.reading.number(item, "value", 1 << 10..=1_u64 << 30) {
                        self.out.table(Head::Broker).set("max_message_size", show_size(size));
                        self.reading.whole(item, Fate::Taken, "max_message_size");
                    }
                }
                Some("SharedDurableFilterBound") => {
                    if self.reading.flag(item, "value") == Some(false) {
                        self.filter_binding = FilterBinding::Consumer;
                    }
                    self.reading.whole(item, Fate::Taken, "filter_binding");
                }
                _ => {}
            }
        }
        self.reading.whole(
            set,
            Fate::Missing,
            "other realm server settings are not imported: see 'postroad manual settings'",
        );
    }

    /// The entries of a set whose stores were defined, by their names.
    fn store_set<'d>(&mut self, set: Element<'d>, entry_tag: &str) -> BTreeMap<String, Element<'d>> {
        self.reading.container(set);
        let entries = children(set).filter(|entry| tag(*entry) == entry_tag);
        entries.filter_map(|entry| Some((self.store(entry, entry_tag == "QueueEntry")?, entry))).collect()
    }

    /// A channel or a queue; its name if it was defined. UM describes both by the attributes of a channel.
    fn store(&mut self, entry: Element<'_>, is_queue: bool) -> Option<String> {
        let attributes = children(entry).find(|element| tag(*element).ends_with("AttributesEntry"))?;
        let written = self.reading.text(attributes, "name").unwrap_or_default();
        let name = normalise_channel_name(&written);
        if self.stores.contains_key(&name) {
            self.reading.whole(entry, Fate::Missing, "another store has the same name");
            return None;
        }
        self.reading.container(entry);
        let mut settings = ChannelSettings::default();
        self.attributes(attributes, &mut settings);
        if !is_queue && self.reading.flag(attributes, "jmsEngine") == Some(true) {
            settings.retention = Retention::Interest;
            self.reading.attribute(attributes, "jmsEngine", Fate::Taken, "retention = \"interest\"");
        }
        self.reading.attribute(attributes, "jmsEngine", Fate::Needless, "");
        children(entry).for_each(|element| self.part(element, &name, &mut settings));
        let mut durables = BTreeMap::new();
        for set in children(entry).filter(|_| !is_queue) {
            match tag(set) {
                "DurableSet" => children(set).for_each(|element| self.durable(element, &mut durables)),
                "ChannelKeySet" => {
                    settings.publish_keys.extend(children(set).filter_map(|key| self.key(key)));
                }
                _ => continue,
            }
            self.reading.container(set);
        }
        let defined = if is_queue {
            let ChannelSettings { store_type, ttl, capacity, honour_capacity, .. } = settings;
            let base = QueueSettings::default();
            let settings = QueueSettings { store_type, ttl, capacity, honour_capacity, ..base.clone() };
            self.out.define(Head::Queue, &name, &settings, &base).map(|_| "[[queue]]")
        } else {
            self.out.define(Head::Channel, &name, &settings, &ChannelSettings::default()).map(|table| {
                // A realm exchanges events only over joins, or once interest is switched on.
                table.set("can_send", false).set("can_receive", false);
                durables.iter().for_each(|(name, settings)| table.named_object(name, settings));
                "[[channel]]"
            })
        };
        match defined {
            Ok(head) => self.reading.note(attributes, Fate::Taken, head),
            Err(refusal) => {
                self.reading.whole(entry, Fate::Missing, &refusal.message);
                return None;
            }
        }
        self.stores.insert(name.clone(), if is_queue { Kind::Queue } else { Kind::Channel });
        self.reading.attribute(attributes, "name", Fate::Taken, "name");
        Some(name)
    }

    /// A durable subscription becomes a named object, which collects events until its consumer comes.
    fn durable(&mut self, element: Element<'_>, durables: &mut BTreeMap<String, NamedObjectSettings>) {
        let reading = &mut self.reading;
        let Some(name) = reading.text(element, "name").filter(|_| tag(element) == "durableEntry") else {
            return;
        };
        let selector = reading.text(element, "selector").filter(|text| !text.trim().is_empty());
        if let Err(refusal) = check_object_name(&name) {
            return reading.whole(element, Fate::Missing, &refusal.message);
        } else if let Some(Err(error)) = selector.as_deref().map(Selector::parse) {
            return reading.whole(element, Fate::Missing, &format!("the selector does not parse: {error}"));
        } else if durables.contains_key(&name) {
            return reading.whole(
                element,
                Fate::Missing,
                "another durable subscription on this channel has the same name",
            );
        }
        let is_shared = reading.flag(element, "shared") == Some(true);
        let object_type = if reading.flag(element, "serial") == Some(true) {
            let note = "consumers receive events round-robin, and must acknowledge each individually";
            reading.attribute(element, "serial", Fate::Changed, note);
            ObjectType::Serial
        } else if is_shared {
            ObjectType::Shared
        } else {
            ObjectType::Exclusive
        };
        if reading.number(element, "outstandingEvents", 0..=u64::MAX).is_some_and(|count| count > 0) {
            let note = "the backlog is not imported: consume it in the realm before you migrate";
            reading.attribute(element, "outstandingEvents", Fate::Missing, note);
        }
        if reading.flag(element, "persistent") == Some(false) {
            reading.attribute(element, "persistent", Fate::Changed, "the durable is imported as persistent");
        }
        let note = "[[channel.named_object]]";
        reading.known(element, &[(&["EID", "outstandingEvents", "clusterWide"], Fate::Needless, "")]);
        reading
            .known(element, &[(&["name", "shared", "serial", "persistent", "selector"], Fate::Taken, note)]);
        reading.note(element, Fate::Taken, note);
        let mut settings = NamedObjectSettings { object_type, selector, ..NamedObjectSettings::default() };
        if object_type != ObjectType::Exclusive && settings.selector.is_none() {
            settings.filter_binding = self.filter_binding;
        }
        durables.insert(name, settings);
    }

    fn key(&mut self, element: Element<'_>) -> Option<PublishKey> {
        let name = self.reading.text(element, "keyName")?;
        let depth = self.reading.number(element, "keyDepth", 1..=u32::MAX)?;
        self.reading.whole(element, Fate::Taken, "publish_keys");
        Some(PublishKey { name, depth })
    }

    /// An element beside the attributes of a store.
    fn part(&mut self, element: Element<'_>, store: &str, settings: &mut ChannelSettings) {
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
            "EventsSet" if store == jndi::CONTEXT => self.jndi_names(element),
            "EventsSet" => {
                reading.whole(element, Fate::Missing, "events are not imported: consume them in the realm");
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
        let has_events = element.attribute("EID").is_some_and(|id| id != "0" && id != "-1");
        let fate = if has_events { Fate::Changed } else { Fate::Needless };
        reading.attribute(element, "EID", fate, "event ids begin at 1, unless you set first_event_id");
        let (fate, note) = if reading.flag(element, "clusterWide") == Some(true) {
            (
                Fate::Changed,
                "a cluster replicates all channels and queues to every member: see 'postroad serve --join'",
            )
        } else {
            (Fate::Needless, "")
        };
        reading.attribute(element, "clusterWide", fate, note);
        let merge = reading.flag(element, "mergeEngine") == Some(true);
        let (fate, note) = if merge {
            (Fate::Missing, "the merge engine is not supported: events are not merged")
        } else {
            (Fate::Needless, "")
        };
        reading.attribute(element, "mergeEngine", fate, note);
        let known = |text: &str| match text {
            "PERSISTENT_TYPE" => Some(StoreType::Persistent),
            "RELIABLE_TYPE" | "SIMPLE_TYPE" => Some(StoreType::Reliable),
            "MIXED_TYPE" => Some(StoreType::Mixed),
            "TRANSIENT_TYPE" => Some(StoreType::Transient),
            _ => None,
        };
        if let Some(store_type) = reading.parsed(element, "type", known, "is not a supported type") {
            settings.store_type = store_type;
            reading.attribute(element, "type", Fate::Taken, "type");
        }
    }
}
