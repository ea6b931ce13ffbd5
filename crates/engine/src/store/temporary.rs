//! Temporary queues and topics: made by a link for itself, in memory only, gone with it or at the latest with its connection (ADR-9,
//! AMQP part 3, sections 3.5.9 and 3.5.10).

use crate::broker::Broker;
use crate::command::{ConnId, ConsumerKey, Lifetime, ProducerKey, TemporaryNode};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::id::StoreKey;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{ChannelSettings, QueueSettings, Retention};
use postroad_record::{MadeBy, StoreDefinition};

/// Properties that only a temporary queue has.
#[derive(Clone, Debug)]
pub(crate) struct Temporary {
    /// The user of the connection that made it.
    user: Box<str>,
    asked: TemporaryNode,
    /// The link that made it, while that is attached.
    maker: Option<Maker>,
}

/// A link that made a temporary queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Maker {
    /// A producer.
    Producer(ProducerKey),
    /// A consumer.
    Consumer(ConsumerKey),
}

impl Broker {
    /// Creates a temporary queue or topic for a link of a connection. Say which with [`State::made_by`].
    pub(crate) fn create_temporary(&mut self, conn: ConnId, asked: TemporaryNode) -> Option<StoreKey> {
        let definition = if asked.is_topic {
            let retention = Retention::Interest;
            StoreDefinition::Channel(ChannelSettings { retention, ..ChannelSettings::default() })
        } else {
            StoreDefinition::Queue(QueueSettings::default())
        };
        self.create_owned(conn, asked, definition)
    }

    /// Creates the queue that a link gets which attaches to a template (RES-L4). It outlives its link while others use it, or
    /// messages are in it.
    pub(crate) fn create_from_template(&mut self, conn: ConnId, settings: QueueSettings) -> Option<StoreKey> {
        let lifetime = Lifetime::OnNoLinksOrMessages;
        let asked = TemporaryNode { lifetime, private: false, is_topic: false };
        self.create_owned(conn, asked, StoreDefinition::Queue(settings))
    }

    fn create_owned(
        &mut self,
        conn: ConnId,
        asked: TemporaryNode,
        definition: StoreDefinition,
    ) -> Option<StoreKey> {
        let user = self.clients.conns.get(&conn)?.client.user.as_str().into();
        let name = format!("$tmp.{}", base32(self.storage.work.new_uid().0));
        let store = self.storage.create_store(&name, definition, MadeBy::FirstUse, false);
        if let Some(state) = self.storage.state.store_mut(store) {
            state.owner = Some(conn);
            state.temporary = Some(Temporary { user, asked, maker: None });
        }
        if let Some(state) = self.clients.conns.get_mut(&conn) {
            state.temporaries.insert(store);
        }
        Some(store)
    }

    /// A link left a store: if it made it, it goes, or goes when nothing is left that its lifetime waits for.
    pub(crate) fn link_left(&mut self, store: StoreKey, link: Maker) {
        self.storage.state.unused.note_use(store);
        let Some(temporary) = self.storage.state.store_mut(store).and_then(|s| s.temporary.as_mut()) else {
            return;
        };
        if temporary.maker == Some(link) {
            temporary.maker = None;
        }
        self.reap(store);
    }

    /// Deletes a temporary queue whose life is over.
    pub(crate) fn reap(&mut self, key: StoreKey) -> bool {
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
        let text = format!("'{name}' is a temporary destination of another {whose}");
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
