//! Consumers: attach and credit.

use crate::broker::Broker;
use crate::channel::reader::{Position, Reader, ReaderKey, Who};
use crate::client::composite::{parts, turns};
use crate::client::connection_gone;
use crate::client::consumer::{Consumer, Source};
use crate::client::durable_alias;
use crate::command::{ConnId, ConsumerKey, ConsumerSource, ConsumerSpec, Expiry, IfOther, LinkNo, Sharing};
use crate::definition::bridge;
use crate::effect::{Effect, Resolved};
use crate::scheduler::Task;
use crate::session::{Group, check_not_session, groups};
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::temporary::Maker;
use crate::topic::settings;
use crate::topic::subscribe::reader_of;
use crate::trigger;
use crate::{federation, topic, upgrade};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right;
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::ineffective::{NO_LOCAL, UNSEEN, of_identifier};
use postroad_model::name::{check_object_name, normalise_channel_name};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{
    FilterBinding, NamedObjectSettings, ObjectType, OnDefinitionChange, Takeover,
};
use postroad_record::{MadeBy, Owner, Record};
use postroad_resolver::Intent;
use postroad_selector::Selector;

/// Deliveries that a consumer may hold which acknowledges seldom: what one transaction takes (TX-6).
pub(super) const MANY_HELD: u32 = 100_000;

/// The place that a consumer attaches to, decided before anything changes.
enum Place {
    Queue,
    Browser,
    Volatile,
    Object(ObjectKey),
    /// The queue of a subscription of the network.
    Network(StoreKey),
}

impl Place {
    /// The queue that a consumer takes from, if its address has led to `store`.
    fn queue(&self, store: StoreKey, state: &State) -> Option<StoreKey> {
        match self {
            Self::Queue => Some(store),
            Self::Network(queue) => Some(*queue),
            Self::Object(object) => state.object_index.backlogs.get(object).copied(),
            Self::Browser | Self::Volatile => None,
        }
    }
}

impl Broker {
    pub(crate) fn open_consumer(&mut self, conn: ConnId, link: LinkNo, spec: &ConsumerSpec) {
        if let ConsumerSource::Composite(sources) = &spec.source {
            return parts::open(self, conn, link, spec, sources);
        }
        match self.attach_consumer(conn, link, spec) {
            Ok((consumer, resolved)) => {
                let after = self.storage.work.step_for_attach();
                self.storage.work.emit(after, Effect::ConsumerOpened { conn, link, consumer, resolved });
                super::watch::note_attached(self, consumer, spec);
            }
            Err(refusal) => self.storage.work.refuse_link(conn, link, refusal),
        }
    }

    /// Attaches a bridge to a subscription whose backlog it still has to forward.
    pub(crate) fn open_leftover(
        &mut self,
        conn: ConnId,
        link: LinkNo,
        object: ObjectKey,
        spec: &ConsumerSpec,
    ) {
        if let Err(refusal) = self.take_over(object) {
            return self.storage.work.refuse_link(conn, link, refusal);
        }
        let store = self.storage.state.objects[&object].store;
        let consumer = self.attach(conn, link, store, &Place::Object(object), spec, None);
        let resolved = self.storage.state.resolved_for(store, None);
        let after = self.storage.work.step_for_attach();
        self.storage.work.emit(after, Effect::ConsumerOpened { conn, link, consumer, resolved });
    }

    /// Attaches a consumer to one destination. A refused one leaves no auto-created store behind.
    pub(super) fn attach_consumer(
        &mut self,
        conn: ConnId,
        link: LinkNo,
        spec: &ConsumerSpec,
    ) -> Result<(ConsumerKey, Resolved), Refusal> {
        if let Some(spec) = super::start::resolve(self, conn, spec)? {
            let (key, resolved) = self.attach_consumer(conn, link, &spec)?;
            self.clients.consumers[key].shows_event_id = true;
            return Ok((key, resolved));
        }
        if let Some(object) =
            spec.named_object.as_deref().filter(|it| self.storage.state.means_object(it, spec))
        {
            let source = ConsumerSource::Address(object.clone());
            return self.attach_consumer(
                conn,
                link,
                &ConsumerSpec { source, named_object: None, ..spec.clone() },
            );
        }
        let before = self.storage.state.stores.of_first_use();
        let opened = groups::group_of(self, conn, spec).and_then(|group| match group {
            Group::Lasting(spec) => self.try_open_consumer(conn, link, &spec),
            Group::BeginsToLast(name) => self
                .try_open_consumer(conn, link, spec)
                .inspect(|(key, _)| groups::make_lasting(self, *key, &name)),
            Group::Other => self.try_open_consumer(conn, link, spec),
        });
        if opened.is_err()
            && self.storage.state.stores.of_first_use() > before
            && let ConsumerSource::Address(address) = &spec.source
            && let Ok(placed) = self.storage.place(address, Intent::Get)
        {
            self.undo_first_use(placed.store, before);
        }
        opened
    }

    fn try_open_consumer(
        &mut self,
        conn: ConnId,
        link: LinkNo,
        spec: &ConsumerSpec,
    ) -> Result<(ConsumerKey, Resolved), Refusal> {
        // One that was refused may have sent this before it knew.
        self.clients.open(conn)?;
        let selector = self.selector_of(conn, spec)?;
        self.check_budget(conn, selector.as_ref())?;
        if let (Some(selector), Some(conn)) = (&selector, self.clients.conns.get(&conn)) {
            selector.count_in(&[&self.storage.state.runtime.selectors, &conn.selectors]);
        }
        let (mut asked, mut leftover) = (None, None);
        let (store, address, topics) = match &spec.source {
            ConsumerSource::Temporary(wanted) => {
                (self.create_temporary(conn, *wanted).ok_or_else(connection_gone)?, None, None)
            }
            ConsumerSource::Address(address) => {
                let address = &*self.address_meant(conn, address);
                let right = if spec.browse { Right::Browse } else { Right::Receive };
                asked = self.check_address(conn, address, right)?;
                leftover = upgrade::resume_subscription(self, conn, spec, &address.name)?;
                let adopted = durable_alias::address_of_object(self, conn, address, spec);
                self.source_at(conn, adopted.as_ref().unwrap_or(address), spec)?
            }
            ConsumerSource::Composite(_) => {
                let text = "this consumer type supports only one destination";
                return Err(Refusal::new(Code::NotSupported, "source", text));
            }
        };
        self.storage.state.check_temporary_owner(store, conn, self.name_of_user(conn))?;
        let is_plain = address.as_ref().is_some_and(|address| address.object.is_none());
        let is_browser = spec.browse
            && spec.durable.is_none()
            && address.as_ref().and_then(|it| it.kind) != Some(Kind::Topic);
        let of_network = match is_plain && !is_browser {
            true => federation::open_network_subscription(
                self,
                conn,
                (store, topics.as_deref()),
                spec,
                selector.as_ref(),
            )?,
            false => None,
        };
        let store = leftover.map_or(store, |key| self.storage.state.objects[&key].store);
        let place = match (of_network, topics) {
            _ if let Some(key) = leftover => self.take_over(key).map(|()| Place::Object(key))?,
            (Some(queue), _) => Place::Network(queue),
            (None, Some(filter)) => Place::Object(topic::subscribe::subscription_to(
                self,
                conn,
                &filter,
                spec,
                selector.as_ref(),
            )?),
            (None, None) => self.place_of(conn, store, address.as_ref(), spec, selector.as_ref())?,
        };
        let queue = place.queue(store, &self.storage.state);
        let is_sole = queue.map_or(Ok(false), |queue| self.admit_sole(conn, queue, spec.sole))?;
        if let (Place::Queue, Some(topic)) = (&place, &spec.virtual_topic) {
            topic::virtual_topic::by_consumer::fill(self, conn, store, topic)?;
        }
        self.warn_of_ineffective(conn, &place, spec, selector.as_ref());
        let consumer = self.attach(conn, link, store, &place, spec, selector);
        self.clients.sole.extend(queue.filter(|_| is_sole).map(|queue| (queue, consumer)));
        let user = self.storage.state.knows_users().then(|| self.user_of(conn).into());
        if let Some(consumer) = self.clients.consumers.get_mut(consumer) {
            (consumer.asked, consumer.user) = (asked, user);
        }
        self.review_screening(consumer);
        if address.is_none() {
            self.storage.state.made_by(store, Maker::Consumer(consumer));
        }
        Ok((consumer, self.storage.state.resolved_for(store, address.as_ref())))
    }

    fn warn_of_ineffective(
        &mut self,
        conn: ConnId,
        place: &Place,
        spec: &ConsumerSpec,
        selector: Option<&Selector>,
    ) {
        let Some(conn) = self.clients.conns.get_mut(&conn) else { return };
        let gets_own = matches!(place, Place::Queue | Place::Browser) || spec.sharing.is_some();
        let unseen =
            selector.into_iter().flat_map(Selector::identifiers).filter_map(|name| of_identifier(&name));
        conn.warn_of(unseen.chain((spec.no_local && gets_own).then_some(NO_LOCAL)));
    }

    /// The selector of a consumer.
    pub(super) fn selector_of(&self, conn: ConnId, spec: &ConsumerSpec) -> Result<Option<Selector>, Refusal> {
        let Some(selector) = parse_selector(spec.selector.as_deref())? else { return Ok(None) };
        let unseen = selector.identifiers().find(|name| UNSEEN.contains(&&**name));
        match unseen.filter(|_| !upgrade::is_stored_selector(self, conn, spec, &selector)) {
            Some(name) => {
                let text =
                    format!("{name} can't be used in a selector: use a message property set by the sender");
                Err(Refusal::new(Code::FilterSyntax, &*name, text))
            }
            None => Ok(Some(selector)),
        }
    }

    /// Makes the durable subscription of a consumer that attaches later.
    pub(crate) fn make_subscription(&mut self, conn: ConnId, spec: &ConsumerSpec) -> Result<(), Refusal> {
        let ConsumerSource::Address(address) = &spec.source else { return Ok(()) };
        let selector = self.selector_of(conn, spec)?;
        match self.source_at(conn, address, spec)? {
            (_, _, Some(filter)) => {
                topic::subscribe::subscription_to(self, conn, &filter, spec, selector.as_ref()).map(drop)
            }
            (store, address, None) => {
                self.place_of(conn, store, address.as_ref(), spec, selector.as_ref()).map(drop)
            }
        }
    }

    /// The store that an address leads to; the address, if it existed before; and the filter, if the address names
    /// topics.
    fn source_at(
        &mut self,
        conn: ConnId,
        address: &Address,
        spec: &ConsumerSpec,
    ) -> Result<(StoreKey, Option<Address>, Option<String>), Refusal> {
        if let Some(xmitq) = self.transmission_queue_of_bridge(conn, address) {
            return Ok((xmitq, Some(address.clone()), None));
        }
        if let Some(settings) = self.storage.state.template(address, Intent::Get) {
            return Ok((self.create_from_template(conn, settings).ok_or_else(connection_gone)?, None, None));
        }
        settings::check_no_foreign_wildcards(&self.storage.state, address)?;
        if let Some(conn) = self.clients.conns.get_mut(&conn) {
            conn.warn_of(settings::literal_wildcard(address).into_iter());
        }
        if spec.must_exist {
            super::place::check_exists(&self.storage.state, address)?;
        }
        let placed = self.place_for(conn, address, Intent::Get)?;
        let topics = placed.topic.map(|topic| topic.name.to_string());
        let topics = topics.or_else(|| {
            topic::subscribe::read_as_topic(self, conn, placed.store, spec)
                .filter(|_| address.object.is_none())
        });
        if topics.is_none() && address.kind == Some(Kind::Topic) {
            federation::warn_if_closed(&mut self.storage.state, placed.store);
        }
        Ok((placed.store, Some(address.clone()), topics))
    }

    /// Only a bridge takes from a transmission queue, and only one whose rule serves it.
    fn transmission_queue_of_bridge(&self, conn: ConnId, address: &Address) -> Option<StoreKey> {
        let state = &self.storage.state;
        let bridge = super::bridge_of(&self.clients.conns.get(&conn)?.client)?;
        let key = *state.queues.get(address.name.as_str())?;
        bridge::bridges_serving(state, key).any(|name| name == bridge).then_some(key)
    }

    fn place_of(
        &mut self,
        conn: ConnId,
        store: StoreKey,
        address: Option<&Address>,
        spec: &ConsumerSpec,
        selector: Option<&Selector>,
    ) -> Result<Place, Refusal> {
        let is_queue = self.storage.state.store(store).is_some_and(Store::is_queue);
        let native = address.and_then(|a| a.object.clone());
        let subscribes = spec.sharing.is_some() || (spec.durable.is_some() && !spec.may_be_queue);
        if is_queue && (native.is_some() || subscribes) {
            let name = self.storage.state.address_of(store);
            let text = format!(
                "'{name}' is a queue, and only channels have named objects: consume from the queue directly"
            );
            return Err(Refusal::new(Code::ObjectNotAllowedHere, name, text));
        }
        if self.storage.state.takes_commands(store) && !spec.browse {
            let name = self.storage.state.address_of(store);
            let text = format!(
                "'{name}' is the command queue of a publish/subscribe stream: only the broker can consume from it"
            );
            return Err(Refusal::new(Code::GetInhibited, name, text));
        }
        if is_queue {
            return Ok(if spec.browse { Place::Browser } else { Place::Queue });
        }
        if spec.browse && native.is_some() {
            let text = "browsing a named object over AMQP is not supported, because it would consume the events: use \
                        'postroad named-object browse'";
            return Err(Refusal::new(Code::NotSupported, self.storage.state.address_of(store), text));
        }
        // A client that names a topic subscribes, whatever the distribution mode.
        if spec.browse && spec.durable.is_none() && address.and_then(|a| a.kind) != Some(Kind::Topic) {
            return Ok(Place::Browser);
        }
        if let Some(name) = native {
            return self.native_object(store, &name, selector).map(Place::Object);
        }
        let is_temporary = self.storage.state.store(store).is_some_and(|store| store.owner.is_some());
        if let Some(name) = spec.sharing.as_ref().map(|sharing| &sharing.name).or(spec.durable.as_ref())
            && is_temporary
        {
            let text =
                "temporary topics do not support durable or shared subscriptions: use a permanent topic";
            return Err(Refusal::new(Code::ObjectNotAllowedHere, name, text));
        }
        if let Some(sharing) = &spec.sharing {
            return self.shared_object(conn, store, sharing, spec, selector, None).map(Place::Object);
        }
        match &spec.durable {
            Some(name) => self.durable_object(conn, store, name, spec, selector, None).map(Place::Object),
            None => Ok(Place::Volatile),
        }
    }

    /// A native object must exist and be free, or let itself be taken over (EX-1, EX-5).
    fn native_object(
        &mut self,
        store: StoreKey,
        name: &str,
        selector: Option<&Selector>,
    ) -> Result<ObjectKey, Refusal> {
        let channel = self.storage.state.address_of(store);
        let key = self.storage.state.find_object(store, &Owner::Native, name).ok_or_else(|| {
            let text = format!("channel '{channel}' has no named object '{name}': create it first");
            Refusal::new(Code::ObjectNotFound, format!("{channel}::{name}"), text)
        })?;
        self.take_over(key)?;
        self.storage.bind_selector(key, selector)?;
        Ok(key)
    }

    fn take_over(&mut self, key: ObjectKey) -> Result<(), Refusal> {
        // Those who share it compete.
        if self
            .storage
            .state
            .objects
            .get(&key)
            .is_some_and(|o| o.settings.object_type != ObjectType::Exclusive)
        {
            return Ok(());
        }
        let Some(consumer) = self.storage.state.consumer_of(key) else { return Ok(()) };
        let steal = self
            .storage
            .state
            .objects
            .get(&key)
            .is_some_and(|o| o.settings.consumer_takeover == Takeover::Steal);
        if !steal {
            return Err(self.in_use(key, consumer));
        }
        let name = self.storage.state.objects.get(&key).map_or_else(String::new, |o| o.name.clone());
        let text = format!("another consumer took over named object '{name}'");
        self.throw_out(consumer, Refusal::new(Code::Stolen, name, text));
        Ok(())
    }

    /// A client's durable subscription is created by its first consumer, and again by one with another definition
    /// (AM-5, AM-11, AM-18).
    pub(crate) fn durable_object(
        &mut self,
        conn: ConnId,
        store: StoreKey,
        name: &str,
        spec: &ConsumerSpec,
        selector: Option<&Selector>,
        topics: Option<&str>,
    ) -> Result<ObjectKey, Refusal> {
        let client = self.clients.open(conn)?.client.id.clone();
        if client.is_empty() {
            let text = "a durable subscription requires a client id (container-id)";
            return Err(Refusal::new(Code::ClientIdRequired, name, text));
        }
        check_object_name(name)?;
        check_not_session(name)?;
        let owner = Owner::Client(client);
        let wanted = NamedObjectSettings {
            selector: selector.map(|s| s.source().to_owned()),
            no_local: spec.no_local,
            start_event_id: spec.start.unwrap_or_default(),
            expiry_policy: spec.expiry.policy,
            expiry_timeout: spec.expiry.timeout,
            topics: topics.map(|filter| reader_of(filter, self.user_of(conn))),
            ..NamedObjectSettings::default()
        };
        let found = self.storage.state.find_object(store, &owner, name);
        if let Some(key) = found {
            self.adopt_drained(key, conn);
            self.storage.state.check_claim(key, self.user_of(conn))?;
            if self.storage.state.same_definition(key, store, &wanted) {
                self.take_over(key)?;
                self.rebind(key, conn);
                if spec.if_other == IfOther::Redefine {
                    self.storage.change_expiry(key, spec.expiry);
                }
                return Ok(key);
            }
            if spec.if_other != IfOther::Redefine {
                self.storage.state.check_taken(key, store, &wanted, spec.if_other)?;
                self.take_over(key)?;
                self.rebind(key, conn);
                return Ok(key);
            }
        }
        self.make_way(conn, name, found)?;
        let key = self
            .storage
            .create_object(store, owner, name, wanted, MadeBy::FirstUse)
            .ok_or_else(connection_gone)?;
        self.rebind(key, conn);
        Ok(key)
    }

    /// A subscription that came from another broker belongs to its first consumer's user who may have all of its topics (OW-39).
    fn adopt_drained(&mut self, key: ObjectKey, conn: ConnId) {
        let (state, user) = (&self.storage.state, self.user_of(conn));
        let settings = &state.objects[&key].settings;
        let may_have = |filter: &str| !state.knows_users() || state.may_have_all(user, filter);
        // A subscription of the network names no user either, and fills a queue.
        if let Some(topics) = &settings.topics
            && *topics == reader_of(&topics.filter, "")
            && !user.is_empty()
            && may_have(&topics.filter)
        {
            let settings =
                NamedObjectSettings { topics: Some(reader_of(&topics.filter, user)), ..(**settings).clone() };
            self.storage.record(Record::ObjectAltered { object: key, settings }, true);
        }
    }

    /// The subscription that a consumer shares with others: theirs, or a new one (AM-4). Another definition replaces it only
    /// while nobody consumes from it (AM-11).
    pub(crate) fn shared_object(
        &mut self,
        conn: ConnId,
        store: StoreKey,
        Sharing { name, global }: &Sharing,
        spec: &ConsumerSpec,
        selector: Option<&Selector>,
        topics: Option<&str>,
    ) -> Result<ObjectKey, Refusal> {
        let client = self.clients.open(conn)?.client.id.clone();
        check_object_name(name)?;
        check_not_session(name)?;
        let owner = if *global { Owner::Global } else { Owner::Client(client) };
        let persistent = spec.durable.is_some();
        let wanted = NamedObjectSettings {
            object_type: ObjectType::Shared,
            persistent,
            selector: selector.map(|s| s.source().to_owned()),
            start_event_id: spec.start.unwrap_or_default(),
            topics: topics.map(|filter| reader_of(filter, self.user_of(conn))),
            ..NamedObjectSettings::default()
        };
        let found = match persistent {
            true => self.storage.state.find_object(store, &owner, name),
            false => self.storage.state.find_volatile(&owner, name),
        };
        if let Some(key) = found {
            self.storage.state.check_claim(key, self.user_of(conn))?;
            if self.storage.state.same_definition(key, store, &wanted) {
                self.inherit_orphan(key, conn);
                return Ok(key);
            }
        }
        match (persistent, found) {
            (true, _) => self.make_way(conn, name, found)?,
            (false, Some(key)) => self.redefine(key)?,
            (false, None) => {}
        }
        self.storage.create_object(store, owner, name, wanted, MadeBy::FirstUse).ok_or_else(connection_gone)
    }

    /// A new durable subscription, or another one in place of what was found: that goes only if the new one can be stored.
    fn make_way(&mut self, conn: ConnId, name: &str, found: Option<ObjectKey>) -> Result<(), Refusal> {
        self.storage.state.check_disk(name)?;
        match found {
            Some(key) => self.redefine(key),
            None => self.check_first_use(conn),
        }
    }

    /// Another topic, selector or no-local: the old object and its backlog go, unless it is in use or protected.
    pub(crate) fn redefine(&mut self, key: ObjectKey) -> Result<(), Refusal> {
        let is_consumed_elsewhere = federation::is_consumed_elsewhere(&mut self.storage.state, key);
        let object = &self.storage.state.objects[&key];
        let name = object.name.clone();
        let protected = object.settings.on_definition_change == OnDefinitionChange::Refuse
            || object.made_by == MadeBy::Configuration;
        if self.storage.state.consumer_of(key).is_some() || is_consumed_elsewhere || protected {
            let why =
                if protected { "it is protected from redefinition" } else { "it has an active consumer" };
            let text = format!(
                "subscription '{name}' already exists with a different topic, selector, no-local or sharing mode, and {why}"
            );
            return Err(Refusal::new(Code::ObjectKindConflict, name, text));
        }
        tracing::warn!(
            subscription = %name,
            "durable subscription replaced and its backlog deleted: the client changed the topic or selector"
        );
        self.delete_object_now(key);
        Ok(())
    }

    fn attach(
        &mut self,
        conn: ConnId,
        link: LinkNo,
        store: StoreKey,
        place: &Place,
        spec: &ConsumerSpec,
        selector: Option<Selector>,
    ) -> ConsumerKey {
        let mut store = store;
        let source = match place {
            Place::Queue => Source::Queue,
            Place::Network(queue) => {
                store = *queue;
                Source::Queue
            }
            Place::Browser => {
                let up_to = self.storage.state.store(store).map_or(0, Store::last_id);
                let level =
                    self.storage.state.store(store).and_then(Store::queue).map_or(0, |q| q.level(u8::MAX));
                Source::Browser { level, passed: 0, up_to }
            }
            Place::Volatile => Source::Reader(self.volatile_reader(conn, store, spec, selector.clone())),
            Place::Object(object) if self.storage.state.object_index.backlogs.contains_key(object) => {
                store = self.storage.state.object_index.backlogs.get(object).copied().unwrap_or(store);
                if let Some(object) = self.storage.state.objects.get_mut(object) {
                    object.unused_since = None;
                }
                Source::Queue
            }
            Place::Object(object) => match self.storage.state.objects.get(object) {
                Some(object) => Source::Reader(object.reader),
                None => Source::Queue,
            },
        };
        let own_filter = match place {
            Place::Queue | Place::Browser => selector,
            // Mostly the reader has it.
            Place::Object(object) if self.storage.state.has_own_filters(*object) => selector,
            Place::Volatile | Place::Object(_) | Place::Network(_) => None,
        };
        let mut consumer = Consumer::new(conn, link, store, source);
        consumer.filter = own_filter;
        consumer.presettled = spec.presettled;
        consumer.browsed = spec.browse_after.map(Box::new);
        consumer.fails_if_paused = spec.fails_if_paused;
        consumer.prefetch = spec.prefetch;
        consumer.own_window = if spec.holds_many { MANY_HELD } else { 0 };
        let key = self.insert_consumer(consumer, spec.priority);
        if let Some(turn) = self.clients.consumers[key].turn.filter(|_| spec.exclusive) {
            self.storage.state.stores[store].expect_queue_mut().rings.make_exclusive(turn);
        }
        match source {
            Source::Queue | Source::Browser { .. } => {}
            Source::Reader(reader) => {
                if let Some(reader) = self.storage.state.readers.get_mut(reader) {
                    reader.consumer = Some(key);
                    reader.acknowledges_individually = false;
                }
                if let Place::Object(object) = place
                    && let Some(object) = self.storage.state.objects.get_mut(object)
                {
                    object.unused_since = None;
                }
                self.storage.work.schedule(Task::Feed(reader));
            }
        }
        key
    }

    /// Adds a consumer to its connection and its store.
    pub(crate) fn insert_consumer(&mut self, mut consumer: Consumer, priority: i32) -> ConsumerKey {
        let (conn, queue, source) = (consumer.conn, consumer.store, consumer.source);
        let (flow, now) = (consumer.flow, self.storage.state.now.wall);
        consumer.held = self.clients.conns.get(&conn).is_some_and(|state| state.held);
        consumer.is_paused = self.begins_paused(&consumer);
        let key: ConsumerKey = self.clients.consumers.insert(|_| consumer);
        if let Some(state) = self.clients.conns.get_mut(&conn) {
            state.consumers.insert(key);
        }
        if let Some(object) = self.storage.state.store(queue).and_then(|store| store.backlog_of) {
            self.storage.note_attendance(object, true);
        }
        let to = flow.and_then(|flow| self.storage.state.federation.neighbour_of_flow(flow));
        let Some(store) = self.storage.state.store_mut(queue) else { return key };
        store.consumers.insert(key);
        let to = to.filter(|_| !store.is_transmission());
        if let (Source::Queue, Some(state)) = (source, store.queue_mut()) {
            state.unwanted = 0;
            if let Some(to) = to {
                state.routes.attach(&to, key);
                trigger::consumer_attached(&mut self.storage, queue);
                return key;
            }
            let turn = state.rings.attach(key, priority);
            if let Some(consumer) = self.clients.consumers.get_mut(key) {
                consumer.turn = Some(turn);
                if consumer.equality().is_some() {
                    state.rings.index_selectors(turn);
                }
                consumer.since = federation::on_consumer_attached(&mut self.storage, queue, key, now);
            }
            trigger::consumer_attached(&mut self.storage, queue);
        }
        key
    }

    /// A private subscription that ends with its consumer and begins with the next event, unless it names a start.
    fn volatile_reader(
        &mut self,
        conn: ConnId,
        store: StoreKey,
        spec: &ConsumerSpec,
        selector: Option<Selector>,
    ) -> ReaderKey {
        let own = self.clients.conns.get(&conn).map(|c| c.client.id.clone()).filter(|_| spec.no_local);
        let next = self.storage.state.store(store).map_or(1, |s| s.next_id);
        let begin = self.storage.first_event(store, spec.start.unwrap_or_default()).unwrap_or(next);
        let no_local = usize::from(own.is_some());
        let key = self.storage.state.readers.insert(|_| {
            let mut reader = Reader::new(store, Who::Volatile, Position::Behind(begin));
            reader.begin = begin;
            reader.filter = selector;
            reader.no_local = own;
            reader
        });
        if let Some(channel) = self.storage.state.store_mut(store).and_then(|s| s.channel_mut()) {
            channel.readers.all.insert(key);
            channel.readers.no_local += no_local;
        }
        if begin < next {
            self.storage.list_need(key);
            self.storage.work.schedule(Task::Feed(key));
        } else {
            self.storage.reach_tail(key);
        }
        federation::on_subscribers_changed(&mut self.storage, store);
        key
    }

    pub(crate) fn credit(&mut self, key: ConsumerKey, limit: u64, drain: bool) {
        let max_window = self.storage.state.settings.max_window;
        let Some(consumer) = self.clients.consumers.get_mut(key) else {
            return turns::credit(self, key, limit, drain);
        };
        if consumer.fails_if_paused && limit > consumer.sent && self.storage.state.is_paused(consumer.store) {
            return self.throw_out(key, super::sole::paused());
        }
        let decides_releases = !consumer.undecided_releases.is_empty() && limit > consumer.limit;
        consumer.limit = limit;
        consumer.drain = drain;
        let (store, source, window) = (consumer.store, consumer.source, consumer.window(max_window));
        match source {
            Source::Queue => {
                if let Some(queue) = self.storage.state.store_mut(store).and_then(|s| s.queue_mut()) {
                    queue.note_credit(key, window, drain);
                }
                if decides_releases {
                    super::released::decide(self, key);
                }
                self.note_window(key);
                self.storage.work.schedule(Task::Dispatch(store));
            }
            Source::Reader(reader) => self.storage.work.schedule(Task::Feed(reader)),
            Source::Browser { .. } => {
                self.resume_browser(key);
                self.storage.work.schedule(Task::Browse(key));
            }
        }
    }
}

impl Storage {
    /// How a subscription expires is what its present terminus says.
    fn change_expiry(&mut self, key: ObjectKey, expiry: Expiry) {
        let object = &self.state.objects[&key];
        let settings = NamedObjectSettings {
            expiry_policy: expiry.policy,
            expiry_timeout: expiry.timeout,
            ..(*object.settings).clone()
        };
        if settings != *object.settings {
            let durable = settings.persistent;
            self.record(Record::ObjectAltered { object: key, settings }, durable);
        }
    }
}

impl State {
    /// Whether `A::B` means a named object, and not the queue of that name. If neither exists, a channel `A` decides.
    fn means_object(&self, address: &Address, spec: &ConsumerSpec) -> bool {
        let channel = self.channels.get(normalise_channel_name(&address.name).as_str());
        let has_queue = matches!(&spec.source, ConsumerSource::Address(queue) if self.queues.contains_key(queue.name.as_str()));
        let named = channel.zip(address.object.as_deref());
        named.is_some_and(|(channel, name)| {
            !has_queue || self.find_object(*channel, &Owner::Native, name).is_some()
        })
    }

    fn same_definition(&self, key: ObjectKey, store: StoreKey, wanted: &NamedObjectSettings) -> bool {
        self.objects.get(&key).is_some_and(|object| {
            object.store == store
                && object.settings.object_type == wanted.object_type
                && object.settings.selector == wanted.selector
                && object.settings.no_local == wanted.no_local
                && filter_of(&object.settings) == filter_of(wanted)
        })
    }

    /// Refuses a consumer that can't take a durable subscription as it is, with what a change would delete.
    fn check_taken(
        &self,
        key: ObjectKey,
        store: StoreKey,
        wanted: &NamedObjectSettings,
        if_other: IfOther,
    ) -> Result<(), Refusal> {
        let object = &self.objects[&key];
        let says_nothing = wanted.selector.is_none() && !wanted.no_local;
        if if_other == IfOther::Keep && object.store == store && says_nothing {
            return Ok(());
        }
        let name = &object.name;
        let waiting = self.store(object.store).map_or(0, |store| store.log.len_from(object.low));
        let selector = object.settings.selector.as_ref().map_or_else(
            || "has no selector".to_owned(),
            |selector| format!("has the selector \"{selector}\""),
        );
        let text = format!(
            "the durable subscription '{name}' to '{}' already exists and {selector}. Redefining it deletes its backlog of up \
             to {waiting} messages",
            self.address_of(object.store)
        );
        Err(Refusal::new(Code::ObjectKindConflict, name, text))
    }

    /// Whether each consumer of an object may bring a filter of its own.
    fn has_own_filters(&self, object: ObjectKey) -> bool {
        self.objects.get(&object).is_some_and(|object| {
            let is_bound = self.object_index.backlogs.contains_key(&object.key)
                && object.settings.filter_binding == FilterBinding::Object;
            object.owner == Owner::Native && !is_bound
        })
    }

    fn resolved_for(&self, store: StoreKey, address: Option<&Address>) -> Resolved {
        let mut resolved = self.resolved(store);
        resolved.mqi =
            crate::topic::mq::attributes::at(self, address, &super::place::Placed::here(store), None);
        if let Some(object) = address.and_then(|a| a.object.as_deref()) {
            resolved.address = format!("{}::{object}", resolved.address);
        }
        resolved
    }
}

/// The selector of a consumer; blank means none.
pub(crate) fn parse_selector(text: Option<&str>) -> Result<Option<Selector>, Refusal> {
    let Some(text) = text else { return Ok(None) };
    Selector::parse_optional(text).map_err(|error| {
        let message = format!("the selector does not parse {error}");
        Refusal::new(Code::FilterSyntax, postroad_model::name::shorten(text), message)
    })
}

/// The topics of a subscription; `None` for one to a channel.
fn filter_of(settings: &NamedObjectSettings) -> Option<&str> {
    settings.topics.as_ref().map(|topics| topics.filter.as_str())
}
