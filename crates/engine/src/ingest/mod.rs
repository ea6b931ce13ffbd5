//! The one way into a store: [`Broker::admit`] may refuse a message, and then [`Broker::enter`] makes an event of it.
//!
//! [`Source::checks`] says which checks each source gets. The files beside this one say what else happens to a message of a
//! `client`, to one that joins and links bring (`arrive`), to one that the broker sends itself (`post`), and to the
//! `copy` that a queue makes.
//!
//! Checks that don't depend on the store come before: the user id (`check_user_id`), permissions and the limits of users (`access`),
//! and what a client asks for (`client::prepare`).
//! A message whose sender would not learn of its refusal becomes a dead letter (`keep_refused`).
//!
//! Some events need no admission, because their message had it and can't be refused any more: a scheduled message that is due,
//! and the broker's own copies for filters, retention, reports and neighbours that are away.

pub(crate) mod arrive;
pub(crate) mod checks;
pub(crate) mod client;
pub(crate) mod copy;
pub(crate) mod event;
mod import;
pub(crate) mod post;

use crate::broker::Broker;
use crate::command::ConnId;
use crate::state::State;
use crate::store::Store;
use checks::{check_message_id, check_put};
use event::Facts;
use postroad_model::id::{BodyId, StoreKey};
use postroad_model::message::Message;
use postroad_model::refusal::Refusal;
use postroad_record::Extra;
use std::sync::Arc;

/// The source of a message that enters a store.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    /// A producer, or an operator who sends.
    Client(ConnId),
    /// A producer in a transaction. Older events make room at the commit.
    Transaction(ConnId),
    /// A join or a link. A message that waits holds up all behind it, so it is taken for as long as possible.
    Forwarded,
    /// A scheduled message repeats in the store that has admitted it.
    Schedule,
    /// A queued program publishes.
    Command,
    /// The broker sends a report, a dead letter that goes on, or a copy for an archive.
    Broker,
    /// A dead letter. Its size is no reason to refuse it: it would never fit, and would hold up all behind it (DLQ-1).
    DeadLetter,
    /// The same, for a client's message that was refused.
    Refused(ConnId),
    /// A neighbour repeats a publication for a broker further on.
    Repeated,
    /// A message takes another way to its broker. Its bytes are on the disk already, and only its leaving makes room.
    Rerouted,
    /// A message returns from a neighbour to the position that it had in its queue. It was counted against the capacity before.
    Returned,
    /// A queue copies a message.
    Copy,
    /// The same for a copy that was admitted before its message was stored.
    AdmittedCopy,
}

/// How much memory the indexes of events may take before a message is refused.
#[derive(Clone, Copy)]
enum Indexes {
    UntilShort,
    UntilFull,
    UntilFullOfDead,
    Any,
}

/// The treatment of a message whose store is at its capacity.
#[derive(Clone, Copy)]
enum Room {
    /// Older events make room for it now, if its store wants that.
    Make,
    /// It is only checked. Older events make room later.
    Check,
    Any,
}

/// Which checks a message gets.
struct Checks {
    /// The queue's setting `put`.
    put: bool,
    size: bool,
    /// The length of the message-id, the memory for messages, and `max_stored`.
    client: bool,
    /// The memory for message-ids and publish keys.
    keys: bool,
    indexes: Indexes,
    /// The connection whose user must leave the last of disk and memory to administrators.
    reserve: Option<ConnId>,
    disk: bool,
    room: Room,
}

impl Source {
    #[rustfmt::skip]
    const fn checks(self) -> Checks {
        use Indexes::{Any, UntilFull, UntilFullOfDead, UntilShort};
        let                            (put,   size,  client, keys,  indexes,         reserve,    disk,  room) = match self {
            Self::Client(conn) =>      (true,  true,  true,   true,  UntilShort,      Some(conn), true,  Room::Make),
            Self::Transaction(conn) => (true,  true,  true,   true,  UntilShort,      Some(conn), true,  Room::Check),
            Self::Forwarded =>         (true,  true,  false,  true,  UntilFull,       None,       true,  Room::Make),
            Self::Schedule =>          (true,  false, false,  true,  UntilFull,       None,       true,  Room::Make),
            Self::Command =>           (true,  true,  false,  true,  Any,             None,       true,  Room::Make),
            Self::Broker =>            (true,  true,  false,  false, Any,             None,       true,  Room::Make),
            Self::DeadLetter =>        (false, false, false,  false, UntilFullOfDead, None,       true,  Room::Make),
            Self::Refused(conn) =>     (false, false, false,  false, UntilFullOfDead, Some(conn), true,  Room::Make),
            Self::Repeated =>          (false, false, false,  false, Any,             None,       true,  Room::Make),
            Self::Rerouted =>          (false, false, false,  false, Any,             None,       false, Room::Make),
            Self::Returned =>          (false, false, false,  false, Any,             None,       true,  Room::Any),
            Self::Copy =>              (true,  true,  false,  true,  UntilFull,       None,       true,  Room::Check),
            Self::AdmittedCopy =>      (false, false, false,  false, Any,             None,       false, Room::Any),
        };
        Checks { put, size, client, keys, indexes, reserve, disk, room }
    }
}

/// The bytes of a message that asks for admission.
#[derive(Clone, Copy)]
pub(crate) enum Body<'a> {
    /// They have just come.
    New(&'a Message),
    /// They are among the bodies.
    Held(BodyId),
}

/// The fate of an admitted message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Stored,
    /// It takes room now, and replaces other events only when it is due.
    Scheduled,
    /// It takes no room: it repeats an event, or nobody needs it.
    Dropped,
}

/// A message that asks for admission.
pub(crate) struct Candidate<'a> {
    pub(crate) body: Body<'a>,
    pub(crate) facts: &'a Facts,
    pub(crate) fate: Fate,
    /// Its topic, where the store is not that topic's channel.
    pub(crate) topic: Option<&'a str>,
    pub(crate) message_id: Option<&'a str>,
    pub(crate) is_retained: bool,
    /// The header of a dead letter, whose fields can be publish keys.
    pub(crate) extra: Option<&'a Arc<Extra>>,
    /// It is going to [`Broker::enter`] with a mark that needs a copy.
    pub(crate) may_be_copied: bool,
}

impl<'a> Candidate<'a> {
    /// A message that is to be stored now.
    pub(crate) const fn new(body: Body<'a>, facts: &'a Facts) -> Self {
        Self {
            body,
            facts,
            fate: Fate::Stored,
            topic: None,
            message_id: None,
            is_retained: false,
            extra: None,
            may_be_copied: false,
        }
    }
}

impl Broker {
    /// Decides whether a store takes a message, and makes room for it.
    ///
    /// # Errors
    /// The refusal of the first check that fails. Only `MSG_TOO_BIG` and `BAD_MESSAGE` hold for ever.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        key: StoreKey,
        source: Source,
        candidate: &Candidate<'_>,
    ) -> Result<(), Refusal> {
        let state = &self.storage.state;
        let size = match candidate.body {
            Body::New(message) => message.len() as u64,
            // A stored message has passed the broker's limit, which may be lower by now. The store's own limit still applies.
            Body::Held(body) => match state.bodies.size(body) {
                size if size > state.settings.max_message_size && state.bodies.on_disk(body) => {
                    state.settings.max_message_size
                }
                size => size,
            },
        };
        self.screen(key, source, size, candidate.message_id)?;
        self.find_room(key, source, candidate)
    }

    /// The first half of [`Self::admit`]. It looks at a message as it was sent, before defaults and labels change it.
    #[inline]
    fn screen(
        &self,
        key: StoreKey,
        source: Source,
        size: u64,
        message_id: Option<&str>,
    ) -> Result<(), Refusal> {
        let (checks, state) = (source.checks(), &self.storage.state);
        let store = &state.stores[key];
        if checks.put {
            check_put(store)?;
        }
        if checks.size {
            state.check_size(store, size)?;
        }
        if checks.client {
            check_message_id(store, message_id)?;
            state.check_memory(store)?;
        }
        Ok(())
    }

    /// The second half.
    #[expect(clippy::inline_always, reason = "it saves copies of the message's facts on the hot path")]
    #[inline(always)]
    fn find_room(&mut self, key: StoreKey, source: Source, candidate: &Candidate<'_>) -> Result<(), Refusal> {
        let (checks, state, facts) = (source.checks(), &self.storage.state, candidate.facts);
        let store = &state.stores[key];
        if candidate.fate == Fate::Dropped {
            return Ok(());
        }
        let knows_id = candidate.message_id.is_some_and(|id| store.recognises(id));
        let message = match candidate.body {
            _ if !knows_id && !store.has_publish_keys() => None,
            Body::New(message) => Some(message),
            Body::Held(body) => state.bodies.get(body),
        };
        match message.filter(|_| checks.keys) {
            Some(message) if knows_id => {
                state.runtime.key_memory.check(store, message, state.settings.memory)?;
            }
            Some(message) => state.check_keys(store, message, facts)?,
            None => {}
        }
        let indexes = &state.runtime.index_memory;
        match checks.indexes {
            Indexes::UntilShort if indexes.is_short() => state.check_backlogs(store, candidate.topic)?,
            Indexes::UntilFull if indexes.is_full() => state.check_backlogs(store, candidate.topic)?,
            Indexes::UntilFullOfDead if indexes.is_full_of_dead() => return Err(indexes.refusal(&store.name)),
            _ => {}
        }
        let replaces = if candidate.fate == Fate::Scheduled {
            state.check_schedule(store)?;
            Vec::new()
        } else {
            message.map_or_else(Vec::new, |message| state.values_for_room(store, message, candidate))
        };
        let durable = checks.disk
            && store.keeps_on_disk(facts.durable || facts.stays_on_disk)
            && !(state.runtime.disk.is_full && feeds_consumers(state, store, source, candidate.body));
        if checks.client && durable && state.has_stored_enough() {
            return Err(state.stored_enough(&store.name));
        }
        match candidate.body {
            Body::New(message) if durable => state.check_fits(&store.name, message.len() as u64)?,
            Body::Held(body)
                if durable
                    && matches!(source, Source::Forwarded | Source::Copy)
                    && !state.bodies.on_disk(body) =>
            {
                state.check_fits(&store.name, state.bodies.size(body))?;
            }
            _ => {}
        }
        if let Some(conn) = checks.reserve {
            self.check_kept_room(conn, durable || candidate.is_retained)?;
        }
        let requires_copy = store.requires_copy();
        let mut room = checks.room;
        if let Source::Client(conn) | Source::Transaction(conn) = source
            && store.blocks_producers()
            && self.takes_into_reserve(key, conn)
        {
            room = Room::Any;
        }
        if requires_copy && candidate.may_be_copied {
            self.admit_copy(key, source, candidate)?;
        }
        let state = &self.storage.state;
        match room {
            Room::Make => self.make_room(key, durable, &replaces),
            Room::Check => state.check_room(&state.stores[key], durable, &replaces).map(drop),
            Room::Any if durable => state.check_disk(&state.stores[key].name),
            Room::Any => Ok(()),
        }
    }
}

/// Whether a full disk lets a message through because it is stored already, and consumers wait for it. Otherwise the backlog of a
/// join, and expired or rejected messages, could never be consumed. The limit keeps the new events within the disk's reserve.
#[cold]
fn feeds_consumers(state: &State, store: &Store, source: Source, body: Body<'_>) -> bool {
    const MOST_WAITING: u64 = 4_096;
    matches!(source, Source::Forwarded | Source::Schedule | Source::DeadLetter | Source::Broker)
        && matches!(body, Body::Held(body) if state.bodies.on_disk(body))
        && !store.consumers.is_empty()
        && store.log.len() < MOST_WAITING
}
