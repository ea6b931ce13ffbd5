//! Temporary queues and topics: made by a link for itself, in memory only, gone with it or at the latest with its connection (ADR-9,
//! AMQP part 3, sections 3.5.9 and 3.5.10).

use crate::broker::Broker;
use crate::client::producer::Producer;
use crate::command::{ConnId, Lifetime, LinkNo, TemporaryNode};
use crate::effect::{Effect, Step};
use crate::federation;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::awaited::{RECONNECT_MS, Wait};
pub(crate) use postroad_engine_api::Maker;
use postroad_model::id::StoreKey;
use postroad_model::login::user_name;
use postroad_model::name::check_queue_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{ChannelSettings, QueueSettings, Retention};
use postroad_record::{MadeBy, StoreDefinition};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Properties that only a temporary queue has.
#[derive(Clone, Debug)]
pub(crate) struct Temporary {
    /// The user of the connection that made it.
    user: Box<str>,
    asked: TemporaryNode,
    /// The link that made it, while that is attached.
    maker: Option<Maker>,
    /// That link was detached and not closed, so it still counts as attached.
    is_kept: bool,
    /// Present while its client is reconnecting.
    wait: Option<Wait>,
}

/// The owner of a destination that waits for its client.
const NO_CONNECTION: ConnId = ConnId(u64::MAX);

/// By user: the temporary destinations that its clients have named, and its connections that watch them.
#[derive(Debug, Default)]
pub(crate) struct Watchers(BTreeMap<String, Watched>);

#[derive(Debug, Default)]
struct Watched {
    /// Each name, and whether it is that of a topic.
    named: BTreeMap<Arc<str>, bool>,
    conns: BTreeSet<ConnId>,
}

impl Watchers {
    /// A connection is gone.
    pub(crate) fn forget(&mut self, user: &str, conn: ConnId) {
        if self.0.get_mut(user).is_some_and(|watched| watched.conns.remove(&conn)) {
            self.tidy(user);
        }
    }

    fn tidy(&mut self, user: &str) {
        if self.0.get(user).is_some_and(|watched| watched.named.is_empty() && watched.conns.is_empty()) {
            self.0.remove(user);
        }
    }
}

fn definition_of(asked: TemporaryNode) -> StoreDefinition {
    if asked.is_topic {
        StoreDefinition::Channel(ChannelSettings {
            retention: Retention::Interest,
            ..ChannelSettings::default()
        })
    } else {
        StoreDefinition::Queue(QueueSettings::default())
    }
}

impl Broker {
    /// Creates a temporary queue or topic for a link of a connection. Say which with [`State::made_by`].
    pub(crate) fn create_temporary(&mut self, conn: ConnId, asked: TemporaryNode) -> Option<StoreKey> {
        self.create_owned(conn, asked, definition_of(asked), None)
    }

    /// The same with a name that the client chose (OW-9). Its colon tells it from all that the broker chooses.
    pub(crate) fn create_named_temporary(
        &mut self,
        conn: ConnId,
        asked: TemporaryNode,
        chosen: &str,
    ) -> Result<Option<StoreKey>, Refusal> {
        check_queue_name(chosen)?;
        if !chosen.contains(':') {
            let text = format!(
                "the temporary destination name '{chosen}' must begin with the connection id and a colon"
            );
            return Err(Refusal::new(Code::BadName, chosen, text));
        }
        let name = format!("$tmp.{chosen}");
        if let Some(store) = self.restore_temporary(conn, asked, &name) {
            self.announce_temporary(store, true);
            return Ok(Some(store));
        }
        if !self.storage.state.is_name_free(&name) {
            return Err(Refusal::new(
                Code::NameTaken,
                chosen,
                format!("the temporary destination '{chosen}' already exists"),
            ));
        }
        let store = self.create_owned(conn, asked, definition_of(asked), Some(name));
        store.inspect(|&store| self.announce_temporary(store, true));
        Ok(store)
    }

    /// Gives a client that has reconnected the destination that has waited for it, with its replies.
    fn restore_temporary(&mut self, conn: ConnId, asked: TemporaryNode, name: &str) -> Option<StoreKey> {
        let state = &mut self.storage.state;
        let key = *state.queues.get(name).filter(|_| !asked.is_topic)?;
        let client = self.clients.conns.get_mut(&conn)?;
        let user = user_name(&client.client.user);
        let store = state.store_mut(key)?;
        let is_its_own = |it: &&mut Temporary| it.wait.is_some() && *it.user == *user;
        *store.temporary.as_mut().filter(is_its_own)? =
            Temporary { user: user.into(), asked, maker: None, is_kept: false, wait: None };
        store.owner = Some(conn);
        client.temporaries.insert(key);
        Some(key)
    }

    /// Deletes a temporary destination whose connection has ended, unless a drain has ended it and its client can restore it.
    pub(crate) fn end_temporary(&mut self, conn: ConnId, key: StoreKey) {
        if self.is_drained(conn)
            && self.state().store(key).is_some_and(|store| self.storage.is_restorable(store))
        {
            self.storage.keep_for_client(key);
        } else {
            self.delete_store_now(key);
        }
    }

    /// Tells a connection of the temporary destinations that clients of its user have named, now and from now on.
    pub(crate) fn watch_temporaries(&mut self, conn: ConnId, link: LinkNo) {
        let Some(user) = self.clients.conns.get(&conn).map(|conn| user_name(&conn.client.user)) else {
            return;
        };
        let watched = self.clients.watchers.0.entry(user.to_owned()).or_default();
        watched.conns.insert(conn);
        for (name, &is_topic) in &watched.named {
            self.storage
                .work
                .emit(Step(0), Effect::Temporary { conn, name: Arc::clone(name), is_topic, exists: true });
        }
        self.storage.work.emit(Step(0), Effect::LinkClosed { conn, link });
    }

    /// A store was made, or is deleted. Those who watch hear of it, if it is temporary and a client has named it.
    pub(crate) fn announce_temporary(&mut self, key: StoreKey, exists: bool) {
        let store = &self.storage.state.stores[key];
        let Some(user) = store.maker_user().filter(|_| store.name.contains(':')) else { return };
        let (watched, is_topic) =
            (self.clients.watchers.0.entry(user.to_owned()).or_default(), !store.is_queue());
        if exists {
            watched.named.insert(Arc::clone(&store.name), is_topic);
        } else {
            watched.named.remove(&store.name);
        }
        for &conn in &watched.conns {
            self.storage
                .work
                .emit(Step(0), Effect::Temporary { conn, name: Arc::clone(&store.name), is_topic, exists });
        }
        self.clients.watchers.tidy(user);
        self.storage.replicate_temporary(key, exists);
    }

    /// Creates the queue that a link gets which attaches to a template (RES-L4). It outlives its link while others use it, or
    /// messages are in it.
    pub(crate) fn create_from_template(&mut self, conn: ConnId, settings: QueueSettings) -> Option<StoreKey> {
        let lifetime = Lifetime::OnNoLinksOrMessages;
        let asked = TemporaryNode { lifetime, private: false, is_topic: false };
        self.create_owned(conn, asked, StoreDefinition::Queue(settings), None)
    }

    fn create_owned(
        &mut self,
        conn: ConnId,
        asked: TemporaryNode,
        definition: StoreDefinition,
        name: Option<String>,
    ) -> Option<StoreKey> {
        let user = user_name(&self.clients.conns.get(&conn)?.client.user).into();
        let name = name.unwrap_or_else(|| format!("$tmp.{}", base32(self.storage.work.new_uid().0)));
        let store = self.storage.create_store(&name, definition, MadeBy::FirstUse, false);
        if let Some(state) = self.storage.state.store_mut(store) {
            state.owner = Some(conn);
            state.temporary = Some(Temporary { user, asked, maker: None, is_kept: false, wait: None });
        }
        if let Some(state) = self.clients.conns.get_mut(&conn) {
            state.temporaries.insert(store);
        }
        federation::on_temporary_changed(&mut self.storage, store, true);
        Some(store)
    }

    /// The temporary destination that a link has made stays until its connection ends.
    pub(crate) fn keep_temporary(&mut self, link: Maker) {
        let store = match link {
            Maker::Producer(key) => self.clients.producers.get(key).and_then(Producer::store),
            Maker::Consumer(key) => self.clients.consumers.get(key).map(|consumer| consumer.store),
        };
        if let Some(temporary) =
            store.and_then(|store| self.storage.state.store_mut(store)?.temporary.as_mut())
        {
            temporary.is_kept |= temporary.maker == Some(link);
        }
    }

    /// A link left a store: if it made it, it goes, or goes when nothing is left that its lifetime waits for.
    pub(crate) fn link_left(&mut self, store: StoreKey, link: Maker) {
        self.storage.state.runtime.unused.note_use(store);
        let Some(temporary) = self.storage.state.store_mut(store).and_then(|s| s.temporary.as_mut()) else {
            return;
        };
        if temporary.maker == Some(link) && !temporary.is_kept {
            temporary.maker = None;
        }
        self.reap(store);
    }

    /// Deletes a temporary queue whose life is over.
    pub(crate) fn reap(&mut self, key: StoreKey) -> bool {
        if self.storage.waits_for_client(key) {
            return false;
        }
        let store = &self.storage.state.stores[key];
        let Some(Temporary { asked, maker: None, .. }) = store.temporary else { return false };
        let linked =
            || !self.storage.state.consumers_of(key).is_empty() || !self.producers_of(key).is_empty();
        let holds = store.taken() > 0;
        let over = match asked.lifetime {
            Lifetime::OnClose => true,
            Lifetime::OnNoLinks => !linked(),
            Lifetime::OnNoMessages => !holds,
            Lifetime::OnNoLinksOrMessages => !holds && !linked(),
        };
        if over {
            self.delete_store_now(key);
        }
        false
    }
}

impl Storage {
    /// Lets a temporary queue wait until a client of this user restores it. It is created unless it was `carried`.
    pub(super) fn await_client(&mut self, carried: Option<StoreKey>, name: &str, user: &str) {
        let asked = TemporaryNode { lifetime: Lifetime::OnClose, private: true, is_topic: false };
        let key =
            carried.unwrap_or_else(|| self.create_store(name, definition_of(asked), MadeBy::FirstUse, false));
        self.state.stores[key].temporary =
            Some(Temporary { user: user.into(), asked, maker: None, is_kept: false, wait: None });
        self.keep_for_client(key);
        federation::on_temporary_changed(self, key, true);
    }

    fn keep_for_client(&mut self, key: StoreKey) {
        let store = &mut self.state.stores[key];
        store.owner = Some(NO_CONNECTION);
        if let Some(temporary) = &mut store.temporary {
            temporary.maker = None;
            temporary.wait = Some(Wait::Beginning);
        }
        self.work.schedule(Task::Reap(key));
    }

    /// Whether the client of a temporary queue may still restore it. The queue is looked at again when that time is over.
    fn waits_for_client(&mut self, key: StoreKey) -> bool {
        let now = self.state.now.mono;
        let Some(Temporary { wait: Some(wait), .. }) = &mut self.state.stores[key].temporary else {
            return false;
        };
        let until = match *wait {
            Wait::Beginning => now.saturating_add(RECONNECT_MS),
            Wait::Until(until) => until,
        };
        *wait = Wait::Until(until);
        if now < until {
            self.work.wake_by(until, Task::Reap(key));
        }
        now < until
    }

    /// Something left a store that may outlive its maker no longer.
    pub(crate) fn reap_later(&mut self, store: StoreKey) {
        let orphan = |temporary: &Temporary| temporary.maker.is_none();
        if self.state.store(store).and_then(|s| s.temporary.as_ref()).is_some_and(orphan) {
            self.work.schedule(Task::Reap(store));
        }
    }
}

impl Store {
    /// The user who made it, if it is temporary.
    pub(crate) fn maker_user(&self) -> Option<&str> {
        self.temporary.as_ref().map(|temporary| &*temporary.user)
    }
}

impl State {
    /// Refuses a consumer of another user (AU-16), and one of another connection where the queue was asked for as its client's own.
    pub(crate) fn check_temporary_owner(
        &self,
        key: StoreKey,
        conn: ConnId,
        user: &str,
    ) -> Result<(), Refusal> {
        let store = &self.stores[key];
        let whose = match &store.temporary {
            Some(temporary) if temporary.asked.private && store.owner != Some(conn) => "connection",
            Some(temporary) if self.knows_users() && *temporary.user != *user => "user",
            _ => return Ok(()),
        };
        let name = self.address_of(key);
        let text = format!("the temporary destination '{name}' belongs to another {whose}");
        Err(Refusal::new(Code::NotAuthorized, name, text))
    }

    /// The link that a temporary queue was made for.
    pub(crate) fn made_by(&mut self, store: StoreKey, maker: Maker) {
        if let Some(temporary) = self.store_mut(store).and_then(|s| s.temporary.as_mut()) {
            temporary.maker = Some(maker);
        }
    }
}

/// 128 bits as 26 characters that no protocol treats specially.
fn base32(bytes: [u8; 16]) -> String {
    const DIGITS: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
    let mut number = u128::from_be_bytes(bytes);
    let mut out = [0u8; 26];
    for place in out.iter_mut().rev() {
        *place = DIGITS[usize::try_from(number % 32).unwrap_or(0)];
        number /= 32;
    }
    String::from_utf8_lossy(&out).into_owned()
}
