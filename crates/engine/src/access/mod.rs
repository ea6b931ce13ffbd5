//! Rights of the configuration's users, from the authority entries (the crate `access`).
//!
//! A right is asked for when an address is resolved, never for a message. When users, groups or entries change, producers are
//! placed again with their next message, and consumers that lost their right are closed at once.

mod addresses;
pub(crate) mod audit;
mod branches;
mod catalog;
pub(crate) mod commands;
pub(crate) mod company;
mod dead_letters;
mod former_grants;
pub(crate) mod limits;
mod remote;
mod replies;
pub(crate) mod requests;
mod sharing;
pub(crate) mod stopped;
mod user_id;
pub(crate) mod users;

use crate::admin::{Response, RightOn, RightView};
use crate::broker::Broker;
use crate::channel::reader::ReaderKey;
use crate::client::place::Placed;
use crate::command::ConnId;
use crate::state::State;
use crate::store::role::Role;
use crate::topic::settings;
use crate::topic::settings::before_wildcards;
use crate::topic::virtual_topic;
use crate::{definition, federation, session};
use postroad_access::{
    Entries, On, Person, Policy, Resource, Verdict, string_at, way_of_queue, way_of_topic,
};
use postroad_model::address::unescape;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{BRIDGE_CLIENT, PolicyTarget, Right, UserSettings};
use postroad_model::dialect::is_queue_of_topic;
use postroad_model::id::ObjectKey;
use postroad_model::login::user_name;
use postroad_model::mention::Mention;
use postroad_model::message::Message;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::settings::{BrokerSettings, ObjectType, TopicReader};
use postroad_resolver::{
    Ask, Choice, Instance, Intent, Object, Place, Resolution, Sender, Tables, resolve, resolve_for,
};
use postroad_store::checkpoint::Sink;
use postroad_topics::below;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

/// Users with their groups, and what entries say of them.
#[derive(Debug, Default)]
pub(crate) struct Access {
    pub(crate) entries: Entries,
    /// The groups of each user of the configuration file; `None` while everybody is let in without a login, and may do everything.
    pub(crate) people: Option<BTreeMap<String, Vec<String>>>,
    /// The groups of the users of a directory or a token issuer.
    company: company::CompanyUsers,
    /// The user of another broker whose request is being carried out.
    remote: Option<remote::RemoteUser>,
    /// The new users of sites that have no permission yet, although entries of a deleted user still name them (USR-7).
    waiting_sites: BTreeSet<String>,
    /// The temporary queues that users may answer to.
    requests: replies::Requests,
    /// What users with limits have used up.
    usage: limits::Usage,
    /// The rest of the disk is kept for administrators.
    pub(crate) is_disk_low: bool,
}

impl Access {
    /// The records of a checkpoint.
    pub(crate) fn visit(&self, sink: &mut Sink<'_>) {
        self.company.visit(sink);
        self.requests.visit(sink);
    }
}

/// The entries of a user to whom none applies.
static NO_ENTRIES: LazyLock<Entries> = LazyLock::new(Entries::default);

/// Entries that are looked through for what they say of the topics of one subscription.
const MANY_ENTRIES: usize = 1_000;
/// Filters of one session that are looked through for the same.
const MANY_FILTERS: usize = 64;

/// The part of a filter's publications that a subscriber may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clearance {
    /// All of them.
    All,
    /// Entries tell topics apart: each is looked at.
    Some,
    /// None of them.
    None,
}

/// The thing that a right is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// A queue, by the name that was written.
    Queue(String),
    /// A topic or channel, by its topic string; empty for the root.
    Topic(String),
    /// Every topic of a filter or channel.
    Topics(String),
    /// A channel that can be undeleted.
    DeletedChannel(String),
    /// At least one resource.
    Any,
    /// The broker.
    Broker,
    /// A temporary queue or topic, to send to.
    Temporary(Box<replies::ReplyTo>),
}

impl Subject {
    /// `queue 'Q'`, for sentences.
    pub(crate) fn named(&self) -> String {
        match self {
            Self::Queue(name) => format!("queue '{name}'"),
            Self::Topic(name) if name.is_empty() => "all topics".to_owned(),
            Self::Topic(name) | Self::Topics(name) | Self::DeletedChannel(name) => format!("topic '{name}'"),
            Self::Broker | Self::Any => "this broker".to_owned(),
            Self::Temporary(to) => format!("the temporary destination '{}'", to.name),
        }
    }
}

/// The topic that stands for all of a filter in a question of rights (AU-8). For `A.*` that is `A.>`, so that the right for the topic
/// `A` alone does not count.
fn stem_of(filter: &str) -> String {
    let Some(dotted) = filter.strip_prefix(postroad_topics::DOTTED) else {
        return before_wildcards(filter).to_owned();
    };
    let levels: Vec<&str> = dotted.split('.').take_while(|level| !matches!(*level, "*" | ">")).collect();
    if levels.is_empty() { String::new() } else { format!("{}.>", levels.join(".")) }
}

/// The refusal for a verdict that does not allow something.
pub(crate) fn refuse_unless(
    verdict: Verdict,
    user: &str,
    right: Right,
    subject: &Subject,
) -> Result<(), Refusal> {
    if verdict.allowed {
        return Ok(());
    }
    let user = user_name(user);
    let (word, what) = (right.as_str(), subject.named());
    let decided = verdict
        .entry
        .map_or_else(|| "no ACL entry allows it".to_owned(), |(name, on)| format!("'{name}' on {on}"));
    tracing::warn!(%user, right = word, on = %what, %decided, "permission denied");
    Err(denial(user, right, subject, what))
}

/// The refusal for a missing permission. `what` is the name under which the user may know the subject.
fn denial(user: &str, right: Right, subject: &Subject, what: String) -> Refusal {
    let word = right.as_str();
    let advice = match subject {
        Subject::Temporary(_) => {
            "a temporary destination is accessible only as the reply-to of a request, or with an ACL entry for the queues '$tmp.>'"
        }
        _ => "run 'postroad explain right' for details, or 'postroad authority create' to grant it",
    };
    let text = format!("the {} lacks the permission '{word}' for {what}: {advice}", Mention::User(user));
    Refusal::new(Code::NotAuthorized, what, text)
}

fn of_another_user(subscription: &str) -> Refusal {
    let text = format!(
        "the subscription '{subscription}' belongs to another user: use a different client id, or have an operator delete the subscription"
    );
    Refusal::new(Code::NotAuthorized, subscription, text)
}

/// The definitions as one user sees them: names that the user has no right for are not suggested.
struct SeenBy<'a> {
    state: &'a State,
    user: &'a str,
    right: Right,
}

impl Tables for SeenBy<'_> {
    fn settings(&self) -> &BrokerSettings {
        self.state.settings()
    }

    fn may_create(&self, target: PolicyTarget, name: &str) -> bool {
        self.state.may_create(target, name)
    }

    fn object(&self, name: &str) -> Option<Object<'_>> {
        self.state.object(name)
    }

    fn has_channel(&self, name: &str) -> bool {
        self.state.has_channel(name)
    }

    fn topic_string(&self, object: &str) -> Option<&str> {
        self.state.topic_string(object)
    }

    fn way_to(&self, broker: &str) -> Option<&str> {
        self.state.way_to(broker)
    }

    fn instances(&self, name: &str) -> &[Instance] {
        self.state.instances(name)
    }

    fn is_peer(&self, broker: &str) -> bool {
        self.state.is_peer(broker)
    }

    fn nearest(&self, name: &str) -> Option<&str> {
        self.state.nearest(name).filter(|name| {
            let subject = match self.state.queues.contains_key(*name) {
                true => Subject::Queue((*name).to_owned()),
                false => Subject::Topic((*name).to_owned()),
            };
            self.state.verdict(self.user, self.right, &subject).allowed
        })
    }
}

impl State {
    /// The users are others. `None`: nobody is asked for a right.
    pub(crate) fn set_people(&mut self, people: Option<BTreeMap<String, Vec<String>>>) {
        if self.access.people != people {
            self.warn_of_heirs(people.as_ref());
            self.access.people = people;
            self.runtime.definitions_changed += 1;
        }
    }

    /// Whether users are told apart: else everybody is let in, by whatever name.
    pub(crate) const fn knows_users(&self) -> bool {
        self.access.people.is_some()
    }

    /// Whether a user who once logged in does not exist any more.
    pub(crate) fn was_deleted(&self, user: &str) -> bool {
        let user = user_name(user);
        let is_unknown = self.access.people.as_ref().is_some_and(|people| !people.contains_key(user));
        is_unknown
            && definition::plain::<UserSettings>(self, user).is_none()
            && !self.is_company_user(user)
            && !user.starts_with(BRIDGE_CLIENT)
    }

    /// The facts about a user that rights depend on; `None` if he may do everything. A bridge may: only a manager of the
    /// whole broker can define one.
    pub(crate) fn person<'a>(&'a self, user: &'a str) -> Option<Person<'a>> {
        if let Some(remote) = self.remote_user(user) {
            return Some(remote.person());
        }
        let groups = self.groups_of(user)?;
        Some(Person { user: user_name(user).trim_end_matches(users::DELETED), groups })
            .filter(|person| !person.is_admin() && !user.starts_with(BRIDGE_CLIENT))
    }

    /// Whether a user is an administrator. Without authentication, everybody is.
    pub(crate) fn is_admin(&self, user: &str) -> bool {
        self.groups_of(user).is_none_or(|groups| Person { user, groups }.is_admin())
    }

    /// The groups of a user: those of the file, else those that an operator named, else those of its credentials. `None` if nobody
    /// is asked for a right.
    fn groups_of(&self, principal: &str) -> Option<&[String]> {
        self.access.people.as_ref()?;
        let groups =
            self.local_groups(user_name(principal)).or_else(|| self.access.company.groups(principal));
        Some(groups.map(Vec::as_slice).unwrap_or_default())
    }

    /// Refuses somebody to whom an entry denies to connect, or whom none allows it though one allows it to others.
    pub(crate) fn check_connect(&self, user: &str) -> Result<(), Refusal> {
        let is_asked =
            self.access.entries.allows_some(Right::Connect) || self.access.waiting_sites.contains(user);
        let Verdict { allowed, entry } = self.verdict(user, Right::Connect, &Subject::Broker);
        if allowed || (entry.is_none() && !is_asked) {
            return Ok(());
        }
        self.check_right(user, Right::Connect, &Subject::Broker)
    }

    /// Whether entries let a user connect as a broker; `None` if they say nothing. A company user never may.
    pub(crate) fn may_link(&self, user: &str) -> Option<bool> {
        self.access.people.as_ref()?;
        if self.is_company_user(user) || self.access.waiting_sites.contains(user) {
            return Some(false);
        }
        let Verdict { allowed, entry } = self.verdict(user, Right::Link, &Subject::Broker);
        entry.map(|_| allowed)
    }

    /// The places that decide about a subject, from its name upwards.
    pub(crate) fn way_of_subject(&self, user: &str, subject: &Subject) -> Vec<On> {
        let topic = match subject {
            Subject::Queue(name) => return way_of_queue(name).collect(),
            Subject::Broker | Subject::Any => return vec![On::Broker],
            Subject::Topic(topic) | Subject::Topics(topic) | Subject::DeletedChannel(topic) => topic,
            Subject::Temporary(to) if to.is_topic => &to.name,
            Subject::Temporary(to) => return way_of_queue(&to.name).collect(),
        };
        way_of_topic(&self.access.entries, self, user_name(user), topic)
    }

    /// The policy for a principal; `None` if it may do everything.
    fn policy<'a>(&'a self, principal: &'a str) -> Option<Policy<'a, Self>> {
        if let Some(remote) = self.remote_user(principal) {
            return Some(remote.policy(self));
        }
        let is_waiting = self.access.waiting_sites.contains(principal);
        Some(Policy {
            entries: if is_waiting { &NO_ENTRIES } else { &self.access.entries },
            catalog: self,
            person: self.person(principal)?,
            home: None,
        })
    }

    /// Whether an entry denies a principal this permission for any name.
    pub(crate) fn has_denial(&self, principal: &str, right: Right) -> bool {
        self.policy(principal).is_some_and(|it| {
            it.any_denial(right).is_some() || it.home.is_some_and(|home| home.denies(right))
        })
    }

    /// The decision for every client and operator.
    pub(crate) fn verdict(&self, principal: &str, right: Right, subject: &Subject) -> Verdict {
        let Some(policy) = self.policy(principal) else { return Verdict { allowed: true, entry: None } };
        if self.is_foreign_temporary(policy.person, right, subject) {
            return Verdict { allowed: false, entry: None };
        }
        match subject {
            Subject::Queue(name) => match policy.decide(right, Resource::Queue(name)) {
                granted if granted.allowed && self.wider_filling(principal, right, name).is_some() => {
                    Verdict { allowed: false, entry: None }
                }
                granted if granted.allowed => virtual_topic::guarded_for_user(self, right, name)
                    .map(|topics| self.verdict(principal, Right::Receive, &topics))
                    .filter(|verdict| !verdict.allowed)
                    .unwrap_or(granted),
                verdict => verdict,
            },
            Subject::Topic(topic) => policy.decide(right, Resource::Topic(topic)),
            Subject::Topics(filter) => policy.decide(right, Resource::channel(filter)),
            Subject::DeletedChannel(name) => policy.decide(right, Resource::DeletedChannel(name)),
            Subject::Broker => policy.decide(right, Resource::Broker),
            Subject::Any => Verdict { allowed: policy.allows_any(right), entry: None },
            Subject::Temporary(to) if policy.home.is_some() => policy.decide(
                right,
                if to.is_topic { Resource::Topic(&to.name) } else { Resource::Queue(&to.name) },
            ),
            Subject::Temporary(_) => self.verdict_of(policy.person, right, subject),
        }
    }

    pub(crate) fn verdict_of(&self, person: Person<'_>, right: Right, subject: &Subject) -> Verdict {
        if matches!(subject, Subject::Temporary(to) if self.may_answer(person, to)) {
            return Verdict { allowed: true, entry: None };
        }
        self.access.entries.may(person, right, self.way_of_subject(person.user, subject))
    }

    /// Refuses what a user may not do. The client is told no more than that.
    pub(crate) fn check_right(&self, user: &str, right: Right, subject: &Subject) -> Result<(), Refusal> {
        let verdict = self.verdict(user, right, subject);
        if let (Subject::Queue(queue), false) = (subject, verdict.allowed)
            && let Some(filter) = self.wider_filling(user, right, queue)
        {
            return refuse_unless(verdict, user, Right::Receive, &Subject::Topics(filter.to_owned()));
        }
        if let (Subject::Queue(queue), false) = (subject, verdict.allowed)
            && let Some(topics) = virtual_topic::guarded_for_user(self, right, queue)
            && self.policy(user).is_some_and(|it| it.decide(right, Resource::Queue(queue)).allowed)
        {
            return refuse_unless(verdict, user, Right::Receive, &topics);
        }
        refuse_unless(verdict, user, right, subject)
    }

    /// Refuses a queue wildcard if the user may receive from no queue that it could match.
    pub(crate) fn check_queue_wildcard(&self, user: &str, pattern: &str) -> Result<(), Refusal> {
        let mut parts = self.policy(user).into_iter().flat_map(|policy| policy.queue_samples(pattern));
        if parts.any(|part| self.verdict(user, Right::Receive, &Subject::Queue(part)).allowed) {
            return Ok(());
        }
        self.check_right(user, Right::Receive, &Subject::Queue(pattern.to_owned()))
    }

    /// Whether a subscriber is not to have a publication, though the filter matches it: the entries do not allow it (AU-8).
    pub(crate) fn withholds(&self, user: &str, topic: &str) -> bool {
        !user.is_empty() && !self.verdict(user, Right::Receive, &Subject::Topic(topic.to_owned())).allowed
    }

    /// Refuses to let somebody share a subscription that was made for another user, and may have what this one may not.
    pub(crate) fn check_sharing(&self, key: ObjectKey, user: &str) -> Result<(), Refusal> {
        let Some(object) = self.objects.get(&key) else { return Ok(()) };
        let Some(topics) = object.settings.topics.as_ref().filter(|topics| topics.user != user) else {
            return Ok(());
        };
        let is_same_user = user_name(&topics.user) == user_name(user);
        if self.may_have_all(user, &topics.filter)
            || (is_same_user && self.covers(user, &topics.user, &topics.filter))
        {
            return Ok(());
        }
        let user = user_name(user);
        let (name, filter) = (&object.name, &topics.filter);
        let text = format!(
            "the {} may not receive all topics matching '{filter}', the filter of subscription '{name}'",
            Mention::User(user)
        );
        Err(Refusal::new(Code::NotAuthorized, name, text))
    }

    /// Refuses to let a user take, replace or delete a subscription that is not the user's: a client id is no proof.
    pub(crate) fn check_claim(&self, key: ObjectKey, user: &str) -> Result<(), Refusal> {
        let Some(object) = self.objects.get(&key).filter(|_| self.knows_users()) else { return Ok(()) };
        if let Some(register) = federation::network_subscription_of(self, object) {
            return federation::check_subscriber(self, register, user);
        }
        let Some(topics) = &object.settings.topics else {
            self.check_right(user, Right::Receive, &Subject::Topic(self.address_of(object.store)))?;
            let is_own = self.facts.subscribers.get(&key).is_none_or(|owner| owner == user_name(user));
            return if is_own { Ok(()) } else { Err(of_another_user(&object.name)) };
        };
        let is_shared = object.settings.object_type != ObjectType::Exclusive;
        // Another token of its user resumes it, unless consumers of the earlier one still share it.
        if user_name(&topics.user) == user_name(user) && !(is_shared && self.consumer_of(key).is_some()) {
            return self.check_backlog(key, user);
        }
        if is_shared {
            return self.check_sharing(key, user);
        }
        Err(of_another_user(&object.name))
    }

    /// Finds out what the user of a subscription may have, if entries have changed since that was done: publications need no
    /// look at them then.
    pub(crate) fn clear_reader(&mut self, key: ReaderKey) {
        let now = self.runtime.definitions_changed;
        let Some(reader) = self.readers.get(key).filter(|reader| reader.topics.is_some()) else { return };
        if reader.cleared.is_some_and(|(at, _)| at == now) {
            return;
        }
        let object = reader.who.object().and_then(|object| self.objects.get(&object));
        let topics = object.and_then(|object| object.settings.topics.as_ref());
        let clearance = topics.map_or(Clearance::All, |topics| {
            if let Err(error) = self.check_filling(topics) {
                tracing::warn!(queue = %topics.to, %error, "subscription stopped delivering to its queue");
                return Clearance::None;
            }
            // A session of a device has many filters, and none of its own.
            let filters = object
                .filter(|_| reader.is_session())
                .and_then(|object| session::session_filters(self, &object.owner));
            let is_clear = |filter: &String| self.clearance(&topics.user, filter) == Clearance::All;
            if filters.is_some_and(|filters| filters.len() <= MANY_FILTERS && filters.keys().all(is_clear)) {
                return Clearance::All;
            }
            self.clearance(&topics.user, &topics.filter)
        });
        if let Some(reader) = self.readers.get_mut(key) {
            reader.cleared = Some((now, clearance));
        }
    }

    /// Refuses a subscription for which [`State::may_fill`] is false.
    pub(crate) fn check_filling(&self, topics: &TopicReader) -> Result<(), Refusal> {
        self.barred_queue(topics).map_or(Ok(()), |queue| self.check_right(&topics.user, Right::Send, &queue))
    }

    /// A subscription that a user directed into a queue needs `send` or `manage` there, unless the queue's name determines the topic.
    fn may_fill(&self, topics: &TopicReader) -> bool {
        self.barred_queue(topics).is_none()
    }

    fn barred_queue(&self, topics: &TopicReader) -> Option<Subject> {
        let TopicReader { user, to, filter, .. } = topics;
        if user.is_empty() || to.is_empty() || is_queue_of_topic(&unescape(to), filter) {
            return None;
        }
        let name = Address::parse(to, Some(Kind::Queue)).map_or_else(|_| to.clone(), |address| address.name);
        if Role::of(&name).is_temporary() {
            // It was checked at the start. The request that allowed it may be forgotten by now.
            return None;
        }
        let queue = Subject::Queue(name);
        let send = self.verdict(user, Right::Send, &queue);
        let may_fill =
            send.allowed || (send.entry.is_none() && self.verdict(user, Right::Manage, &queue).allowed);
        (!may_fill).then_some(queue)
    }

    /// The part of a filter's topics that a user may have.
    pub(crate) fn clearance(&self, user: &str, filter: &str) -> Clearance {
        if user.is_empty() || self.person(user).is_none() {
            return Clearance::All;
        }
        if filter.is_empty() {
            return Clearance::Some;
        }
        let root = before_wildcards(filter);
        let is_below = |on: &On| {
            if let On::Exact(topic) = on {
                return root.is_empty() || below(topic, root).is_some();
            }
            let (On::Topic(name) | On::Own(name)) = on else { return false };
            let string = string_at(name, |name| settings::string_of_object(self, name));
            // `A.>` has the topic `A`, and not `A/B`.
            let stem = string.strip_suffix(".>").unwrap_or(string);
            (string != root || matches!(on, On::Own(_))) && (root.is_empty() || below(stem, root).is_some())
        };
        if root != filter {
            let mut others = self.access.entries.topics_with(Right::Receive);
            if others.by_ref().take(MANY_ENTRIES).any(is_below) || others.next().is_some() {
                return Clearance::Some;
            }
        }
        let allowed = self.verdict(user, Right::Receive, &Subject::Topic(root.to_owned())).allowed;
        if allowed { Clearance::All } else { Clearance::None }
    }

    /// The thing that a user needs a right for, to use an address; `None` if the address leads nowhere, or to a temporary
    /// destination to read: that is its maker's.
    pub(crate) fn subject_of(&self, address: &Address, intent: Intent) -> Option<Subject> {
        let Resolution { place, choice } =
            resolve_for(self, &Ask::new(address, intent), &Sender::STEADY, &mut ());
        if let (Err(_), Some(choice)) = (&place, &choice) {
            // The sender may get another instance, which accepts its message.
            let is_broker = self.settings.xmitq_permissions && address.broker.as_ref() == Some(&choice.name);
            return Some(Subject::Queue(if is_broker { &choice.name } else { &address.name }.clone()));
        }
        Some(match place.ok()? {
            Place::Queue(name) | Place::Channel(name) if self.temporary_named(&name).is_some() => {
                return (intent != Intent::Get).then(|| self.temporary_subject(&name, None));
            }
            Place::Away { queue, broker, .. } if Role::of(&queue).is_temporary() => {
                self.temporary_subject(&queue, Some(address.broker.as_ref().unwrap_or(&broker)))
            }
            Place::Away { broker, xmitq, .. }
                if self.settings.xmitq_permissions
                    && address
                        .broker
                        .as_deref()
                        .is_some_and(|it| !it.is_empty() && !Tables::is_own(self, it)) =>
            {
                // The permission must not depend on the instance that is chosen.
                Subject::Queue(match choice {
                    Some(choice) if choice.name == broker => broker,
                    Some(_) => address.name.clone(),
                    None => xmitq,
                })
            }
            Place::Channel(topic) | Place::Topic(topic) | Place::Make(Kind::Topic | Kind::Channel, topic) => {
                Subject::Topic(topic)
            }
            Place::Topics(filter) => Subject::Topic(stem_of(&filter)),
            Place::Queue(_) => Subject::Queue(self.queue_meant(&address.name).to_owned()),
            _ => Subject::Queue(address.name.clone()),
        })
    }

    /// The thing that a sender needs a right for, also if its address leads nowhere yet.
    pub(crate) fn subject_written(&self, text: &str, kind: Option<Kind>) -> Subject {
        let Ok(address) = Address::parse(text, kind) else { return Subject::Queue(text.to_owned()) };
        self.subject_of(&address, Intent::Put).filter(|_| !Role::of(&address.name).is_temporary()).unwrap_or(
            match address.kind {
                Some(Kind::Topic | Kind::Channel) => Subject::Topic(address.name),
                _ => Subject::Queue(address.name),
            },
        )
    }

    /// Refuses a message whose reports would go where its sender may not send: the broker would copy it there for him. One that
    /// asks for none is marked, so that nobody returns it there.
    pub(crate) fn reports_for<'a>(
        &self,
        user: impl FnOnce() -> &'a str,
        asked: ReportOptions,
        message: &Message,
    ) -> Result<ReportOptions, Refusal> {
        // Most messages have no reply-to address, and save the look-up of their sender.
        let user = message.reply_to().map(|_| user()).filter(|user| self.person(user).is_some());
        let Some(user) = user else { return Ok(asked) };
        let Some(subject) = self.subject_of_reply(message) else { return Ok(asked) };
        if asked.needs_reply_to() {
            return self.check_right(user, Right::Send, &subject).map(|()| asked);
        }
        let allowed = self.verdict(user, Right::Send, &subject).allowed;
        Ok(if allowed { asked } else { asked.not_returned() })
    }

    /// The thing that the reply-to of a message names; `None` if nothing can ever be sent there.
    pub(crate) fn subject_of_reply(&self, message: &Message) -> Option<Subject> {
        // An address that does not read gets no reports, which is told later.
        let to = crate::report::reply_address(message).ok()?;
        self.subject_of(&to, Intent::Put).or_else(|| match to.broker.as_deref() {
            Some(broker) if Role::of(&to.name).is_temporary() && broker != self.settings.name => {
                Some(self.temporary_subject(&to.name, Some(broker)))
            }
            _ if Role::of(&to.name).is_temporary() => None,
            // Somebody may make it before the report is sent.
            _ if to.kind == Some(Kind::Topic) => Some(Subject::Topic(to.name)),
            _ => Some(Subject::Queue(to.name)),
        })
    }

    /// The thing that an operator asks about.
    pub(crate) fn subject_meant(&self, on: RightOn, right: Right) -> Result<Subject, Refusal> {
        Ok(match on {
            RightOn::Queue(name) => Subject::Queue(name),
            RightOn::Topic(topic) => Subject::Topics(topic),
            RightOn::Any => Subject::Any,
            RightOn::Broker => Subject::Broker,
            RightOn::Address(text) => {
                let address = Address::parse(&text, None)?;
                let intent = if right == Right::Receive { Intent::Get } else { Intent::Put };
                self.subject_of(&address, intent).unwrap_or(Subject::Queue(address.name))
            }
        })
    }

    /// Answers an operator who asks whether a user has a right.
    pub(crate) fn right_of(&self, user: &str, right: Right, on: RightOn) -> Result<Response, Refusal> {
        let subject = self.subject_meant(on, right)?;
        let is_of_directory = user.starts_with(company::DIRECTORY_USER) && self.remote_user(user).is_none();
        let user = if is_of_directory { user.to_lowercase() } else { user.to_owned() };
        Ok(Response::Right(Box::new(self.explain_right(&user, right, &subject))))
    }

    /// Says what a user may do, and which entry decides.
    pub(crate) fn explain_right(&self, user: &str, right: Right, subject: &Subject) -> RightView {
        let Verdict { allowed, entry } = self.verdict(user, right, subject);
        let groups = self.groups_of(user).map(|groups| {
            groups.iter().filter(|it| postroad_access::groups::is_plain(it)).cloned().collect::<Vec<_>>()
        });
        let reason = match (&entry, &groups) {
            (_, None) => "all operations are allowed: authentication is disabled".to_owned(),
            (Some((name, on)), _) => format!("the ACL entry '{name}' on {on} applies"),
            (None, Some(groups)) if groups.iter().any(|group| group == postroad_access::ADMIN) => {
                "members of the group 'admin' have all permissions".to_owned()
            }
            (None, _) => "no matching ACL entry".to_owned(),
        };
        let is_free = right == Right::Connect && self.check_connect(user).is_ok();
        let (allowed, mut reason) = match (&entry, right) {
            (None, Right::Connect) if is_free && !allowed => {
                (true, "all users may connect as long as no ACL entry grants 'connect'".to_owned())
            }
            (None, Right::Link) if !allowed => {
                (false, "no matching ACL entry: the user's 'link' setting decides this permission".to_owned())
            }
            _ => (allowed, reason),
        };
        if !allowed && entry.is_none() && federation::is_trusted_neighbour(self, user) {
            reason.push_str(". This applies only to inbound connections: on outbound connections, the peer may do everything that no \
                 ACL entry denies");
        }
        if let Subject::Queue(queue) = subject
            && let Some(filter) = self.wider_filling(user, right, queue)
        {
            reason = format!(
                "the queue's subscription to '{filter}' was created with a different OAuth token, and the current token lacks the \
                 permission 'receive' for those topics"
            );
        } else if let Subject::Queue(queue) = subject
            && let Some(topics) = virtual_topic::guarded_for_user(self, right, queue)
            && !self.verdict(user, Right::Receive, &topics).allowed
        {
            "the queue belongs to a virtual topic for which the user has no 'receive' permission"
                .clone_into(&mut reason);
        } else if self.person(user).is_some_and(|person| self.is_foreign_temporary(person, right, subject)) {
            "only the user who created a temporary destination may consume from it".clone_into(&mut reason);
        } else if self.was_deleted(user) {
            reason.push_str(". The user is unknown or has not logged in yet, so no group permissions apply");
        }
        let mut looked_at: Vec<String> =
            self.way_of_subject(user, subject).iter().map(ToString::to_string).collect();
        looked_at.dedup();
        RightView {
            user: user_name(user).to_owned(),
            groups: groups.unwrap_or_default(),
            right: right.as_str(),
            on: subject.named(),
            allowed,
            entry: entry.map(|(name, _)| name),
            looked_at,
            reason,
        }
    }
}

impl Broker {
    /// Refuses an address for which the user of a connection lacks the right. What else is wrong with it is told by who
    /// resolves it.
    pub(crate) fn check_address(
        &self,
        conn: ConnId,
        address: &Address,
        right: Right,
    ) -> Result<Option<(Right, Subject)>, Refusal> {
        let state = &self.storage.state;
        let user = self.clients.conns.get(&conn).map(|conn| conn.client.user.as_str()).unwrap_or_default();
        // An administrator passes, and is asked again when users change.
        if !state.knows_users() {
            return Ok(None);
        }
        let intent = if right == Right::Send { Intent::Put } else { Intent::Get };
        let address = self.address_meant(conn, address);
        let verdict = |subject: &Subject| state.verdict(user, right, subject);
        let Some(subject) = state.subject_to_check(&address, intent, verdict) else { return Ok(None) };
        state
            .check_right(user, right, &subject)
            .map_err(|it| addresses::as_written(it, user, right, &address, &subject))?;
        Ok(Some((right, subject)))
    }

    /// The place of an address that a client wrote. A refusal names nothing for which its user has no right.
    ///
    /// # Errors
    /// The refusal.
    pub(crate) fn place_for(
        &mut self,
        conn: ConnId,
        address: &Address,
        intent: Intent,
    ) -> Result<Placed, Refusal> {
        self.choose_place_for(conn, address, intent, &Sender::STEADY).map(|(placed, _)| placed)
    }

    /// The same for a sender that takes part in load balancing, with the chosen instance.
    pub(crate) fn choose_place_for(
        &mut self,
        conn: ConnId,
        address: &Address,
        intent: Intent,
        sender: &Sender<'_>,
    ) -> Result<(Placed, Option<Choice>), Refusal> {
        let address = &*self.address_meant(conn, address);
        self.storage.choose_place(&Ask::new(address, intent), sender).map_err(|refusal| {
            let (state, user) = (&self.storage.state, self.user_of(conn));
            if state.person(user).is_none() {
                return refusal;
            }
            let right = if intent == Intent::Get { Right::Receive } else { Right::Send };
            let seen = SeenBy { state, user, right };
            resolve(&seen, &Ask::new(address, intent), &mut ()).err().unwrap_or(refusal)
        })
    }

    /// Users, groups or entries have changed: consumers that lost their right are closed, links follow, and whoever may not
    /// connect any more is disconnected.
    pub(crate) fn review_consumers(&mut self) {
        self.storage.review_former_grants();
        let mut refused = Vec::new();
        for (&conn, state) in &self.clients.conns {
            // Neighbours have a right of their own.
            let checked = federation::recheck_login(&self.storage.state, conn)
                .unwrap_or_else(|| self.storage.state.check_connect(&state.client.user));
            if let Err(refusal) = checked {
                refused.push((conn, refusal));
            }
        }
        for (conn, refusal) in refused {
            self.hang_up(conn, refusal);
        }
        let (mut lost, mut consumers) = (Vec::new(), Vec::new());
        for conn in self.clients.conns.values() {
            for key in conn.consumers.iter() {
                let asked = self.clients.consumers.get(*key).and_then(|consumer| consumer.asked.as_ref());
                let checked =
                    asked.map(|(right, on)| self.storage.state.check_right(&conn.client.user, *right, on));
                lost.extend(checked.and_then(Result::err).map(|refusal| (*key, refusal)));
                consumers.push(*key);
            }
        }
        for consumer in consumers {
            self.review_screening(consumer);
        }
        for (consumer, refusal) in lost {
            self.throw_out(consumer, refusal);
        }
        crate::client::composite::parts::follow_permissions(self);
        self.storage.review_groups();
        self.review_sharers();
        federation::on_permissions_changed(self);
    }
}
