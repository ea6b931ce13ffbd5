//! Who may send to a temporary queue or topic (AU-16): its maker's user, users who were given a request that names it, and those
//! whom entries allow it. Its name is no right.
//!
//! A request counts only if its own sender could have answered it. Else somebody who knows the name could send a request to himself.

use super::Subject;
use crate::link::peer::connect::Link;
use crate::state::State;
use crate::store::Store;
use postroad_access::Person;
use postroad_model::definition::Right;
use postroad_model::id::StoreKey;
use postroad_model::message::Message;
use postroad_model::refusal::Refusal;
use postroad_record::StoredEvent;
use postroad_resolver::{Ask, Intent, Place, resolve};
use std::cell::RefCell;
use std::collections::BTreeSet;

/// The latest pairs of user and temporary destination that are remembered at least. Twice as many are at most.
const REMEMBERED: usize = 50_000;
/// Bytes of the longest name and broker that are remembered. Real ones are shorter.
const LONGEST: usize = 128;

/// A temporary queue or topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplyTo {
    pub(super) name: String,
    /// Its broker; `None`: this one.
    broker: Option<String>,
    pub(super) is_topic: bool,
}

impl ReplyTo {
    fn key_for(&self, user: &str) -> Box<str> {
        format!("{}@{}\0{user}", self.name, self.broker.as_deref().unwrap_or_default()).into()
    }
}

/// Who was given a request that names which temporary destination: the newer half, and the older one. Nobody tells this broker
/// when a destination of another one ends, so the oldest are forgotten. Deliveries only look at the state, hence the cell.
#[derive(Debug, Default)]
pub(super) struct Requests(RefCell<[BTreeSet<Box<str>>; 2]>);

impl Requests {
    fn note(&self, key: Box<str>) {
        let [newer, older] = &mut *self.0.borrow_mut();
        if newer.insert(key) && newer.len() >= REMEMBERED {
            *older = std::mem::take(newer);
        }
    }

    /// Whether it is remembered. One that is used counts as new.
    fn recall(&self, key: Box<str>) -> bool {
        let is_known = self.0.borrow().iter().any(|half| half.contains(&key));
        if is_known {
            self.note(key);
        }
        is_known
    }
}

/// Whether a name is that of a temporary queue or topic, here or elsewhere.
pub(super) fn is_temporary(name: &str) -> bool {
    name.starts_with("$tmp.")
}

impl State {
    pub(super) fn temporary_named(&self, name: &str) -> Option<&Store> {
        let key = is_temporary(name).then(|| self.queues.get(name).or_else(|| self.channels.get(name)))??;
        self.store(*key)
    }

    /// What a right to send to a temporary destination of this broker, or of another one, is about.
    pub(crate) fn temporary_subject(&self, name: &str, broker: Option<&str>) -> Subject {
        let broker = broker.filter(|broker| *broker != self.settings.name).map(str::to_owned);
        let is_topic = broker.is_none() && self.channels.contains_key(name);
        Subject::Temporary(Box::new(ReplyTo { name: name.to_owned(), broker, is_topic }))
    }

    /// Whether somebody may send there without an entry that says so.
    pub(super) fn may_answer(&self, person: Person<'_>, to: &ReplyTo) -> bool {
        let is_own = || match &to.broker {
            None => {
                let maker = self.temporary_named(&to.name).and_then(Store::maker_user);
                maker == Some(person.user) && self.has_some_right(person)
            }
            Some(broker) => {
                let mut links = self.links.table.values();
                links.any(|link| {
                    link.acts_as() == Some(person.user) && self.leads_over(link, &to.name, broker)
                })
            }
        };
        self.access.requests.recall(to.key_for(person.user)) || is_own()
    }

    /// Whether messages for a queue of another broker leave over this link.
    fn leads_over(&self, link: &Link, queue: &str, broker: &str) -> bool {
        let ask = Ask { queue, broker: Some(broker), kind: None, named_object: false, intent: Intent::Put };
        link.neighbour_name() == Some(broker)
            || matches!(resolve(self, &ask, &mut ()), Ok(Place::Away { xmitq, .. }) if link.served_queues().contains(&xmitq))
    }

    pub(super) fn has_some_right(&self, person: Person<'_>) -> bool {
        let mut allowed = self.access.entries.of(person).flat_map(|(.., entry)| &entry.allow);
        allowed.any(|right| matches!(right, Right::Send | Right::Receive))
    }

    /// Refuses a user who may not send to the temporary destination that was made for its producer.
    pub(crate) fn check_own_temporary(&self, user: &str, store: StoreKey) -> Result<(), Refusal> {
        let store = self.store(store).filter(|store| store.owner.is_some() && self.knows_users());
        store.map_or(Ok(()), |store| {
            self.check_right(user, Right::Send, &self.temporary_subject(&store.name, None))
        })
    }

    /// A user or a neighbour is given a message: it may answer.
    pub(crate) fn note_request(&self, user: &str, event: &StoredEvent, message: &Message) {
        let names_one = message.reply_to().is_some_and(|to| to.contains("$tmp."));
        if names_one
            && event.report_options().may_return()
            && self.person(user).is_some()
            && let Some(Subject::Temporary(to)) = self.subject_of_reply(message)
            && to.name.len() + to.broker.as_ref().map_or(0, String::len) <= LONGEST
        {
            self.access.requests.note(to.key_for(user));
        }
    }
}
