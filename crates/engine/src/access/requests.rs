//! The permissions that each management request needs. The matches have no catch-all arm, so a new request must declare its own.

use super::addresses::as_written;
use super::{Subject, refuse_unless};
use crate::admin::{
    Backlog, ConsoleRequest, DeletedRequest, InterestRequest, MonitorRequest, NetworkRequest, ObjectChange,
    ObjectQuery, PlanRequest, PolicyRequest, Proposal, Request, Resend, Selection, SettingsView, StoreKind,
    Thing, TopicRequest, TransactionRequest, Written, settled,
};
use crate::definition;
use crate::definition::holdings::Holder;
use crate::state::State;
use crate::store::deleted;
use crate::store::role::WAY_QUEUE;
use crate::topic::virtual_topic;
use postroad_access::Verdict;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right::{Browse, Manage, Receive, Send, View};
use postroad_model::definition::{
    AliasSettings, BridgeSettings, Definition, Noun, Plain, PolicySettings, PolicyTarget, RemoteSettings,
    Right, StreamSettings, SubscriptionSettings, TopicSettings,
};
use postroad_model::inherit::{NAME_PLACEHOLDER, OUTLETS, outlet_topic};
use postroad_model::name::normalise_channel_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings};
use postroad_record::{MadeBy, Owner, StoreDefinition};
use postroad_resolver::{Ask, Intent, Place, resolve};

type Checked = Result<(), Refusal>;

/// Anybody may ask: the server removes from the response what the principal may not view.
const FILTERED: Checked = Ok(());

/// A principal that uses the management API.
pub(crate) struct Operator<'a> {
    pub(crate) state: &'a State,
    pub(crate) principal: &'a str,
}

fn channel(name: &str) -> Subject {
    Subject::Topics(normalise_channel_name(name))
}

fn store(kind: StoreKind, name: &str) -> Subject {
    match kind {
        StoreKind::Queue => Subject::Queue(name.to_owned()),
        StoreKind::Channel => channel(name),
    }
}

fn internal() -> Checked {
    Err(Refusal::new(
        Code::NotAuthorized,
        "request",
        "this request is reserved for the broker's internal use",
    ))
}

impl Operator<'_> {
    /// Refuses a request for which the principal lacks a permission.
    #[expect(clippy::too_many_lines, reason = "it names every request, so that none is forgotten")]
    pub(crate) fn authorize(&self, request: &Request) -> Checked {
        use Request as R;
        match request {
            R::PutChannel { name, settings } => self.put_channel(name, settings),
            R::PutQueue { name, settings, .. } => self.put_queue(name, settings),
            R::ShowStore { kind, name } => self.inspect(&store(*kind, name)),
            R::PurgeStore { kind, name, selection } => {
                self.manage_selected(&store(*kind, name), selection)?;
                self.change_letters(&store(*kind, name), selection, selection.reads_properties())
            }
            R::DeleteStore { kind, name, .. } => {
                self.need(Manage, &store(*kind, name))?;
                self.change_letters(&store(*kind, name), &Selection::default(), false)
            }
            R::CancelScheduled { kind, name, .. } => self.need(Manage, &store(*kind, name)),
            R::BrowseStore { kind, name, .. }
            | R::SearchStore { kind, name, .. }
            | R::ListScheduled { kind, name, .. } => self.need(Browse, &store(*kind, name)),
            R::Resend { queue, selection, to } => self.resend(queue, selection, to),
            // The destination is checked when it is known.
            R::Repair { kind, name, event, .. } => {
                self.need(Manage, &store(*kind, name))?;
                self.browse_message(&store(*kind, name), *event)?;
                self.change_letters(
                    &store(*kind, name),
                    &Selection { from: Some(*event), to: Some(*event), filter: None },
                    false,
                )
            }
            R::CreateObject { channel, name, settings } => self.put_object(channel, name, settings),
            R::ChangeObject { channel, name, change: ObjectChange::Settings(settings), .. } => {
                self.need_for_object(Manage, channel)?;
                self.put_object(channel, name, settings)
            }
            R::ChangeObject { channel, owner, name, .. } | R::DeleteObject { channel, owner, name, .. } => {
                if self.covers_session(Manage, channel, owner.as_deref(), name) {
                    return Ok(());
                }
                self.check_wide(channel, owner.as_deref())?;
                self.need_for_object(Manage, channel)
            }
            R::PurgeObject { channel, owner, name, selection } => {
                if !selection.reads_properties()
                    && self.covers_session(Manage, channel, owner.as_deref(), name)
                {
                    return Ok(());
                }
                self.check_wide(channel, owner.as_deref())?;
                self.sources(channel).try_for_each(|source| self.manage_selected(&source, selection))
            }
            R::BrowseObject { channel, owner, .. } => {
                self.check_wide(channel, owner.as_deref())?;
                self.need_for_object(Browse, channel)
            }
            R::ShowObject { channel, owner, name }
                if self.covers_session(View, channel, owner.as_deref(), name) =>
            {
                Ok(())
            }
            R::ShowObject { channel: name, .. } => self.sources(name).try_for_each(|it| self.inspect(&it)),
            R::Interest(
                InterestRequest::Show { channel: name } | InterestRequest::Explain { channel: name, .. },
            ) => self.inspect_channel(name),
            // An empty list would tell a denied channel from a missing one. A filter's list is filtered.
            R::ListObjects { channel: Some(name) }
            | R::PageObjects { query: ObjectQuery { channel: Some(name), .. }, .. }
                if !name.contains(['+', '#', '$']) =>
            {
                self.inspect_channel(name)
            }
            R::CreateJoin { settings, .. } | R::AlterJoin { settings, .. } => self.put_join(settings),
            R::PutDefinition { name, definition: Definition::Policy(policy) } => {
                self.change_policy(name, Some(policy))
            }
            R::PutDefinition { name, definition } => self.put_definition(name, definition),
            R::Explain { address, intent } => self.explain(address, *intent),
            R::Trace { address, .. } => {
                self.need(View, &Subject::Broker).and_then(|()| self.explain(address, Intent::Put))
            }
            R::Plan(request) => self.plan(request),
            R::Policy(request) => self.policy(request),
            R::Topic(request) => self.topic(request),
            R::Network(request) => self.network(request),
            R::Console(request) => self.console(request),
            R::ListStores { .. }
            | R::ListObjects { .. }
            | R::PageObjects { .. }
            | R::ShowJoin { .. }
            | R::ListJoins { .. }
            | R::PageJoins { .. }
            | R::ShowDefinition { .. }
            | R::ListDefinitions { .. }
            | R::Interest(InterestRequest::List { .. })
            | R::Status => FILTERED,
            R::ExplainRight { user, .. }
            | R::Visibility { principal: user }
            | R::Grants { principal: user }
                if user == self.principal =>
            {
                Ok(())
            }
            R::ExplainRight { .. } | R::ListDifferences { .. } => self.inspect(&Subject::Broker),
            R::DeleteDefinition { noun, name } => {
                self.need(Manage, &Subject::Broker)?;
                self.delete(&Thing { noun: *noun, name: name.clone() })
            }
            R::DeleteJoin { name, drain: false, .. } => {
                self.delete(&Thing { noun: Noun::Join, name: name.clone() })
            }
            R::DeleteJoin { .. } | R::EnableJoin { .. } | R::EnableBridge { .. } | R::Link { .. } => {
                self.need(Manage, &Subject::Broker)
            }
            R::As { .. }
            | R::Audited(_)
            | R::Visibility { .. }
            | R::Grants { .. }
            | R::Configure(_)
            | R::Unconfigure { .. }
            | R::ListConfigured
            | R::Compare(_)
            | R::Export { .. }
            | R::SetUsers(_)
            | R::AdmitCompanyUser { .. }
            | R::SetCompanySources(_)
            | R::DiskLow(_)
            | R::ReclaimSpace(_)
            | R::CountObjects { .. }
            | R::SetBroker(_)
            | R::Applying(_)
            | R::Separate
            | R::Claimed { .. } => internal(),
        }
    }

    /// The sources that a request for a named object can mean: `/pay/x` is the channel `pay/x`, but as a topic filter it is another topic.
    fn sources(&self, name: &str) -> impl Iterator<Item = Subject> {
        let mut filters = self.state.objects.values().filter_map(|object| object.settings.topics.as_ref());
        let is_filter = name != normalise_channel_name(name) && filters.any(|topics| topics.filter == name);
        std::iter::once(channel(name)).chain(is_filter.then(|| Subject::Topics(name.to_owned())))
    }

    /// Whether these names mean an MQTT session, and the principal has a permission for all of its filters. That does not suffice to
    /// read its backlog, or to change one that may hold messages of earlier filters.
    fn covers_session(&self, right: Right, channel: &str, owner: Option<&str>, name: &str) -> bool {
        let Some(client) =
            owner.filter(|_| channel == crate::channel::fanout::TOPICS && name == crate::session::OBJECT)
        else {
            return false;
        };
        let (state, owner) = (self.state, Owner::Client(client.to_owned()));
        let Some(filters) = crate::session::session_filters(state, &owner) else { return false };
        let object = state.find_durable(&owner, name).or_else(|| state.find_volatile(&owner, name));
        let is_mixed = |key| crate::session::subscribe::may_hold_unsubscribed(state, key, 100_000);
        filters.keys().next().is_some()
            && filters.keys().all(|filter| self.verdict(right, &Subject::Topics(filter.clone())).allowed)
            && (right == View || !object.is_some_and(is_mixed))
    }

    /// Internal channels, and the wildcard subscriptions that serve definitions and bridges, belong to the managers of the broker.
    fn check_wide(&self, channel: &str, owner: Option<&str>) -> Checked {
        let is_clients = owner.is_some_and(|id| !id.starts_with(postroad_model::definition::BRIDGE_CLIENT));
        if channel.starts_with('$') || (channel.contains(['+', '#', '$']) && !is_clients) {
            self.need(Manage, &Subject::Broker)?;
        }
        Ok(())
    }

    fn need_for_object(&self, right: Right, name: &str) -> Checked {
        self.sources(name).try_for_each(|source| self.need(right, &source))
    }

    fn plan(&self, request: &PlanRequest) -> Checked {
        match request {
            // `manage::plan` checks each step, and each backlog.
            PlanRequest::Check(..) | PlanRequest::Bridge(_, None, _) => self.need(Manage, &Subject::Broker),
            PlanRequest::Bridge(name, Some(bridge), _) => {
                self.put_definition(name, &Definition::Bridge(bridge.clone()))
            }
            PlanRequest::Apply(..)
            | PlanRequest::Leftovers
            | PlanRequest::RemovedUsers
            | PlanRequest::Identify { .. } => internal(),
        }
    }

    /// Discarding a backlog needs the permission to purge its source.
    pub(crate) fn discard(&self, holder: Holder) -> Checked {
        let (kind, name) = holder.source(self.state);
        self.need(Manage, &store(kind, name))
    }

    /// The permission to decide where a backlog is sent.
    pub(crate) fn forward(&self, holder: Holder) -> Checked {
        let (kind, name) = holder.source(self.state);
        self.need(Receive, &store(kind, name))
    }

    /// The permission to delete a definition, by a command or by `--sync`.
    pub(crate) fn delete(&self, thing: &Thing) -> Checked {
        let name = thing.name.as_str();
        match thing.noun {
            Noun::Queue => return self.need(Manage, &store(StoreKind::Queue, name)),
            Noun::Channel | Noun::NamedObject => {
                return self.need(Manage, &channel(name.split("::").next().unwrap_or(name)));
            }
            Noun::Policy => return self.change_policy(name, None),
            noun => self.change_definition(noun, name)?,
        }
        let stored = self.state.definitions.get(&(thing.noun, thing.name.clone()));
        if let Some(Definition::Subscription(subscription)) = stored.map(|it| &it.definition) {
            self.need(Manage, &Subject::Topics(subscription.topic.clone()))?;
            self.need(Manage, &self.state.subject_written(&subscription.to, Some(Kind::Queue)))?;
        }
        definition::holdings::of(self.state, thing).into_iter().try_for_each(|holder| {
            match self.discard(holder) {
                Err(_) if holder.loss(self.state, thing).is_none() => Ok(()),
                checked => checked,
            }
        })
    }

    /// The permission to undo run-time changes of a definition in the file: that of the command with the file's settings.
    pub(crate) fn redefine(&self, written: &Written) -> Checked {
        // Invalid settings are refused when they are applied.
        fn read<S: postroad_model::fields::Settings>(written: &Written) -> S {
            settled(None, None, &written.settings).unwrap_or_default()
        }
        let Written { noun, name, .. } = written;
        let definition = match noun {
            Noun::Queue => return self.define_queue(name),
            Noun::Join => return self.put_join(&read(written)),
            Noun::Policy => return self.change_policy(name, Some(&read(written))),
            Noun::Alias => read::<AliasSettings>(written).wrap(),
            Noun::Remote => read::<RemoteSettings>(written).wrap(),
            Noun::Bridge => read::<BridgeSettings>(written).wrap(),
            Noun::Topic => read::<TopicSettings>(written).wrap(),
            Noun::Stream => read::<StreamSettings>(written).wrap(),
            Noun::Subscription => read::<SubscriptionSettings>(written).wrap(),
            Noun::Channel
            | Noun::NamedObject
            | Noun::BrokerAlias
            | Noun::Link
            | Noun::Template
            | Noun::Authority
            | Noun::User => {
                return self.delete(&Thing { noun: *noun, name: name.clone() });
            }
        };
        self.put_definition(name, &definition)
    }

    fn policy(&self, request: &PolicyRequest) -> Checked {
        match request {
            PolicyRequest::Inherited { noun: Noun::Queue, name } => {
                self.inspect(&Subject::Queue(name.clone()))
            }
            PolicyRequest::Inherited { name, .. } => self.inspect(&channel(name)),
            PolicyRequest::Discards { proposal, .. } => match &**proposal {
                Proposal::Policy(name, policy) => self.change_policy(name, policy.as_ref()),
                Proposal::Store(name, settings) => match &**settings {
                    SettingsView::Queue(settings) => self.put_queue(name, settings),
                    SettingsView::Channel(settings) => self.put_channel(name, settings),
                },
                Proposal::File(_) | Proposal::Sync(_) | Proposal::Definitions(_) => internal(),
            },
            PolicyRequest::Advance => FILTERED,
            PolicyRequest::Configure(_) | PolicyRequest::Sync(_) => internal(),
        }
    }

    /// A policy reaches destinations that do not exist yet, so it needs `manage` for the broker, and for its old and new pattern.
    fn change_policy(&self, name: &str, new: Option<&PolicySettings>) -> Checked {
        self.need(Manage, &Subject::Broker)?;
        let old = definition::plain::<PolicySettings>(self.state, name);
        for (target, pattern) in old.into_iter().chain(new).filter_map(PolicySettings::pattern) {
            self.parts_of(target, pattern).iter().try_for_each(|part| self.need(Manage, part))?;
        }
        let Some((new, (target, pattern))) = new.and_then(|new| Some((new, new.pattern()?))) else {
            return Ok(());
        };
        let mut outlets = OUTLETS
            .iter()
            .filter_map(|setting| Some((*setting, new.values.get(*setting)?.as_str()?)))
            .filter(|(_, outlet)| !outlet.is_empty());
        outlets.try_for_each(|(setting, outlet)| {
            let sources = self.parts_of(target, pattern);
            sources.iter().try_for_each(|source| self.need_either(Receive, Browse, source))?;
            if let Some(topic) = outlet_topic(outlet) {
                // A name may have slashes and dots, so no narrower filter covers all that `{name}` stands for.
                let topics = if topic.contains(NAME_PLACEHOLDER) { "#" } else { topic };
                return self.need(Send, &Subject::Topics(topics.to_owned()));
            }
            // A bare name in `copy_to` may also lead to a channel.
            if setting == "copy_to" && outlet.contains(NAME_PLACEHOLDER) {
                self.need(Send, &Subject::Topics("#".to_owned()))?;
            } else if setting == "copy_to" {
                self.need_for_all(Send, outlet, Intent::Put)?;
            }
            // `{name}` stands for any number of levels, and may be part of one.
            let outlets = match outlet.split_once(NAME_PLACEHOLDER) {
                Some((before, "")) if before.ends_with('.') && target == PolicyTarget::Queue => {
                    format!("{before}{pattern}")
                }
                Some((before, _)) => {
                    before.rsplit_once('.').map_or(">".to_owned(), |(it, _)| format!("{it}.>"))
                }
                None if self.state.protection_changes(outlet) => {
                    self.need(Manage, &Subject::Queue(outlet.to_owned()))?;
                    outlet.to_owned()
                }
                None => outlet.to_owned(),
            };
            self.parts_of(PolicyTarget::Queue, &outlets).iter().try_for_each(|part| self.need(Send, part))
        })
    }

    /// Subjects that together stand for all destinations of a policy's pattern.
    fn parts_of(&self, target: PolicyTarget, pattern: &str) -> Vec<Subject> {
        match (target, self.state.policy(self.principal)) {
            (PolicyTarget::Queue, Some(policy)) => {
                policy.queue_samples(pattern).into_iter().map(Subject::Queue).collect()
            }
            (PolicyTarget::Queue, None) => Vec::new(),
            _ => vec![Subject::Topics(pattern.to_owned())],
        }
    }

    fn topic(&self, request: &TopicRequest) -> Checked {
        match request {
            TopicRequest::Status { .. } => FILTERED,
            TopicRequest::Match { topic, .. } => self.inspect(&Subject::Topic(topic.clone())),
            TopicRequest::Clear { topic } => self.need(Manage, &Subject::Topics(topic.clone())),
            TopicRequest::Retained { topic } => self.need(Browse, &Subject::Topic(topic.clone())),
            TopicRequest::Tail { topic, .. } => self.need(Browse, &Subject::Topics(topic.clone())),
            TopicRequest::Figures(_) => internal(),
        }
    }

    fn network(&self, request: &NetworkRequest) -> Checked {
        match request {
            NetworkRequest::Demand | NetworkRequest::Resting => FILTERED,
            NetworkRequest::Routes { queue, .. } => self.need(View, &Subject::Queue(queue.clone())),
            NetworkRequest::Suspend(_) => self.need(Manage, &Subject::Broker),
            NetworkRequest::Retire(order) if order.disposal.is_some() => self.need(Manage, &Subject::Broker),
            NetworkRequest::Sharing(queue) if !self.verdict(View, &Subject::Broker).allowed => {
                self.inspect(&Subject::Queue(queue.clone()))
            }
            NetworkRequest::Topology
            | NetworkRequest::Activity
            | NetworkRequest::Instances
            | NetworkRequest::Sharing(_)
            | NetworkRequest::Retire(_) => self.inspect(&Subject::Broker),
        }
    }

    fn console(&self, request: &ConsoleRequest) -> Checked {
        use ConsoleRequest as C;
        match request {
            C::CheckJoin { settings, .. } => self.put_join(settings),
            C::Send { address, .. } => {
                if !self.verdict(Manage, &Subject::Any).allowed {
                    self.state.check_connect(self.principal)?;
                }
                self.send_to(&self.state.operators_address(Address::parse(address, None)?))
            }
            C::Custody { kind, name, .. } => self.inspect(&store(*kind, name)),
            C::Body { kind, name, event, .. } => self.browse_message(&store(*kind, name), *event),
            C::Deleted(DeletedRequest::Undelete { number, name }) => {
                self.deleted(*number, true, name.as_deref())
            }
            C::Deleted(DeletedRequest::Forget { number }) => self.deleted(*number, false, None),
            C::Publications { .. } | C::Deleted(DeletedRequest::List) | C::Count(_) => FILTERED,
            C::Transactions(TransactionRequest::List) => self.inspect(&Subject::Broker),
            // The request carries the principal's permissions, and the other broker decides.
            C::AskBroker { .. } => Ok(()),
            C::Drain { backlog, .. } => self.drain(backlog),
            C::Transactions(TransactionRequest::Decide { .. }) | C::CloseClient { .. } => {
                self.need(Manage, &Subject::Broker)
            }
            C::Monitor(request) => self.monitor(request),
            C::AnswerBroker { .. } => internal(),
        }
    }

    fn monitor(&self, request: &MonitorRequest) -> Checked {
        use MonitorRequest as M;
        match request {
            M::Destinations { .. } | M::Destination { .. } | M::Consumers { .. } => FILTERED,
            M::Totals => self.need(View, &Subject::Broker),
            M::Message { queue, event } => self.browse_message(&Subject::Queue(queue.clone()), *event),
            M::Provide { kind: StoreKind::Queue, name } => self.define_queue(name),
            M::Provide { kind, name } => self.need(Manage, &store(*kind, name)),
            // `manage::jobs` checks the destination of each message.
            M::Jobs { for_removal: false, .. } => self.need(Browse, &Subject::Any),
            M::Jobs { for_removal: true, .. } | M::CancelJobs(_) => self.need(Manage, &Subject::Any),
        }
    }

    /// The verdict for the queue that a name means, or for any other subject. A `deny` for either spelling holds.
    fn verdict(&self, right: Right, subject: &Subject) -> Verdict {
        let literal = self.literal_verdict(right, subject);
        let is_denied = !literal.allowed && literal.entry.is_some();
        match subject {
            Subject::Queue(name) if name.starts_with('/') && !is_denied => {
                self.literal_verdict(right, &Subject::Queue(self.state.queue_meant(name).to_owned()))
            }
            _ => literal,
        }
    }

    /// For a name that the broker stores and later looks up as it is written.
    fn need_literal(&self, right: Right, queue: &str) -> Checked {
        let subject = Subject::Queue(queue.to_owned());
        refuse_unless(self.literal_verdict(right, &subject), self.principal, right, &subject)
    }

    /// A manager of the whole broker could grant itself anything, so only a `deny` stops it.
    fn literal_verdict(&self, right: Right, subject: &Subject) -> Verdict {
        match self.state.verdict(self.principal, right, subject) {
            Verdict { allowed: false, entry: None } => {
                self.state.verdict(self.principal, Manage, &Subject::Broker)
            }
            decided => decided,
        }
    }

    pub(crate) fn need(&self, right: Right, subject: &Subject) -> Checked {
        refuse_unless(self.verdict(right, subject), self.principal, right, subject)
    }

    fn need_either(&self, first: Right, second: Right, subject: &Subject) -> Checked {
        if self.verdict(second, subject).allowed { Ok(()) } else { self.need(first, subject) }
    }

    /// The number of messages that a selector matches reveals their properties.
    fn manage_selected(&self, subject: &Subject, selection: &Selection) -> Checked {
        self.need(Manage, subject)?;
        if selection.reads_properties() { self.need_either(Receive, Browse, subject) } else { Ok(()) }
    }

    /// The queue of a virtual topic is a subscription, and its settings decide where the publications go on to (VT-5).
    fn define_queue(&self, name: &str) -> Checked {
        self.need(Manage, &Subject::Queue(name.to_owned()))?;
        let topics = virtual_topic::topics_to_receive(self.state, self.state.queue_meant(name));
        topics.map_or(Ok(()), |topics| self.need(Receive, &topics))
    }

    /// Reading settings is part of changing them.
    fn inspect(&self, subject: &Subject) -> Checked {
        self.need_either(View, Manage, subject)
    }

    /// An address that leads nowhere needs the permission for what it may mean later.
    fn need_at(&self, right: Right, address: &Address, intent: Intent) -> Checked {
        let subject = self.state.subject_to_check(address, intent, |it| self.verdict(right, it));
        let subject = subject.unwrap_or_else(|| match address.kind {
            Some(Kind::Topic | Kind::Channel) => channel(&address.name),
            _ => Subject::Queue(address.name.clone()),
        });
        self.need(right, &subject)
            .map_err(|refusal| as_written(refusal, self.principal, right, address, &subject))
    }

    /// The error for a missing channel tells whether a queue has its name.
    fn inspect_channel(&self, name: &str) -> Checked {
        self.inspect(&channel(name))?;
        let queue = Subject::Queue(name.to_owned());
        let is_channel = self.state.channels.contains_key(normalise_channel_name(name).as_str());
        if !is_channel && self.verdict(View, &queue).entry.is_some() { self.inspect(&queue) } else { Ok(()) }
    }

    pub(crate) fn send_to(&self, address: &Address) -> Checked {
        self.need_at(Send, address, Intent::Put)
    }

    fn explain(&self, address: &str, intent: Intent) -> Checked {
        let address = Address::parse(address, None)?;
        self.need_at(View, &address, intent)?;
        // The response names the target of an alias.
        match resolve(self.state, &Ask::new(&address, intent), &mut ()) {
            Ok(Place::Queue(target)) if target != address.name => self.need(View, &Subject::Queue(target)),
            _ => Ok(()),
        }
    }

    /// Each message's destination is checked when it is moved. Choosing the destination amounts to reading the messages.
    fn resend(&self, queue: &str, selection: &Selection, to: &Resend) -> Checked {
        let queue = Subject::Queue(queue.to_owned());
        self.manage_selected(&queue, selection)?;
        let Resend::Forward(address) = to else { return Ok(()) };
        self.need_either(Receive, Browse, &queue)?;
        // A malformed address is reported for each message.
        Address::parse(address, None).map_or(Ok(()), |address| self.send_to(&address))
    }

    fn deleted(&self, number: u64, is_restored: bool, new_name: Option<&str>) -> Checked {
        let deleted = deleted::find(self.state, number)?;
        let kind = if deleted.is_queue() { StoreKind::Queue } else { StoreKind::Channel };
        let subject = match kind {
            StoreKind::Queue => store(kind, &deleted.name),
            StoreKind::Channel => Subject::DeletedChannel(deleted.name.to_string()),
        };
        if !self.verdict(Manage, &subject).allowed {
            // The usual refusal would reveal the name.
            let text =
                format!("access to deleted store {number} requires the permission 'manage' for its name");
            return Err(Refusal::new(Code::NotAuthorized, number.to_string(), text));
        }
        if deleted.is_queue() && is_restored {
            self.define_queue(new_name.unwrap_or(&deleted.name))?;
        }
        let Some(renamed) = new_name.filter(|name| **name != *deleted.name).map(|name| store(kind, name))
        else {
            return Ok(());
        };
        self.need_either(Receive, Browse, &subject)?;
        self.divert_letters(&subject)?;
        if let Subject::Queue(name) = &renamed {
            self.need_literal(Manage, name)?;
            self.need_literal(Send, name)?;
        }
        self.need(Manage, &renamed)?;
        self.need(Send, &renamed)
    }

    /// A setting that names a destination needs `send` there, unless it keeps its value or has the configured default.
    fn outlet<S>(
        &self,
        source: &Subject,
        [new, old, default]: [&S; 3],
        kind: Option<Kind>,
        setting: fn(&S) -> Option<&str>,
    ) -> Checked {
        let is_chosen = setting(new) != setting(old) && setting(new) != setting(default);
        let Some(name) = setting(new).filter(|name| is_chosen && !name.is_empty()) else { return Ok(()) };
        if self.state.queue_meant(name) != name {
            self.need_literal(Send, name)?;
        }
        for target in self.outlet_targets(name, kind) {
            self.need(Send, &target)?;
            // An outlet inherits nothing that discards messages, so naming it can change its settings.
            if self.state.protection_changes(name) {
                self.need(Manage, &target)?;
            }
        }
        self.may_divert(source, name, kind)
    }

    /// A user who may read an outlet could read the source's messages there.
    fn may_divert(&self, source: &Subject, outlet: &str, kind: Option<Kind>) -> Checked {
        let may_read = |target: Subject| {
            [Receive, Browse].iter().any(|right| self.state.verdict(self.principal, *right, &target).allowed)
        };
        if self.outlet_targets(outlet, kind).any(may_read) {
            self.need_either(Receive, Browse, source).and_then(|()| self.divert_letters(source))
        } else {
            Ok(())
        }
    }

    fn outlet_targets(&self, name: &str, kind: Option<Kind>) -> impl Iterator<Item = Subject> {
        let is_channel =
            kind.is_none() && self.state.channels.contains_key(normalise_channel_name(name).as_str());
        is_channel.then(|| channel(name)).into_iter().chain([self.state.subject_written(name, kind)])
    }

    fn put_queue(&self, name: &str, new: &QueueSettings) -> Checked {
        let name = self.state.queue_meant(name);
        let source = Subject::Queue(name.to_owned());
        self.define_queue(name)?;
        let default = &self.state.resolver().inherited(self.state.new_heir(name, MadeBy::Operator, false)).0;
        let stored = self.state.queues.get(name).map(|key| self.state.stores[*key].definition());
        let old: &QueueSettings = if let Some(StoreDefinition::Queue(old)) = &stored { old } else { default };
        // Such a queue attracts messages that are addressed to other names.
        if (new.transmission && !old.transmission) || (new.stream && !old.stream) {
            self.need(Manage, &Subject::Broker)?;
        }
        // These settings send messages to the outlets, whoever has chosen those.
        let limits = |it: &QueueSettings| {
            (it.ttl, it.expiry_default, it.expiry_max, it.capacity, it.max_bytes, it.honour_capacity)
        };
        if limits(new) != limits(old) {
            self.change_letters(&source, &Selection::default(), false)?;
            new.expiry_queue.iter().try_for_each(|to| self.may_divert(&source, to, Some(Kind::Queue)))?;
            new.dead_event_store.iter().try_for_each(|to| self.may_divert(&source, to, None))?;
        }
        // Each setting of a trigger decides what is written to the initiation queue, or how often.
        let trigger = new.active_trigger().filter(|new| Some(*new) != old.active_trigger());
        if let Some(queue) = trigger.and_then(|trigger| trigger.initiation_queue.as_deref()) {
            self.need_literal(Send, queue)?;
        }
        // Senders need no permission for the copy, and its readers may be at another broker.
        if let Some(to) =
            new.copy_to.as_ref().filter(|_| new.copy_to != old.copy_to && new.copy_to != default.copy_to)
        {
            self.need_either(Receive, Browse, &source)?;
            self.divert_letters(&source)?;
            self.need_for_all(Send, to, Intent::Put)?;
        }
        self.outlet(&source, [new, old, default], None, |it| it.dead_event_store.as_deref())?;
        self.outlet(&source, [new, old, default], Some(Kind::Queue), |it| it.expiry_queue.as_deref())?;
        self.outlet(&source, [new, old, default], Some(Kind::Queue), |it| {
            it.redelivery.dead_letter_queue.as_deref()
        })
    }

    fn put_channel(&self, name: &str, new: &ChannelSettings) -> Checked {
        let source = channel(name);
        self.need(Manage, &source)?;
        let normal = normalise_channel_name(name);
        let default =
            &self.state.resolver().inherited(self.state.new_heir(&normal, MadeBy::Operator, false)).0;
        let key = self.state.channels.get(normal.as_str());
        let stored = key.map(|key| self.state.stores[*key].definition());
        let old: &ChannelSettings =
            if let Some(StoreDefinition::Channel(old)) = &stored { old } else { default };
        let limits = |it: &ChannelSettings| (it.ttl, it.capacity, it.max_bytes, it.honour_capacity);
        if limits(new) != limits(old) {
            new.dead_event_store.iter().try_for_each(|to| self.may_divert(&source, to, None))?;
        }
        self.outlet(&source, [new, old, default], None, |it| it.dead_event_store.as_deref())
    }

    fn put_object(&self, of: &str, name: &str, new: &NamedObjectSettings) -> Checked {
        let source = channel(of);
        self.need(Manage, &source)?;
        let store = self.state.channels.get(normalise_channel_name(of).as_str());
        let heir = store.and_then(|store| self.state.object_heir(*store, &Owner::Native, new));
        let default = &self.state.resolver().inherited(heir).0;
        let key = store.and_then(|store| self.state.find_object(*store, &Owner::Native, name));
        let old = key.map_or(default, |key| &*self.state.objects[&key].settings);
        // Its backlog counts the events that the selector matches.
        if new.selector.is_some() && new.selector != old.selector {
            self.need_either(Receive, Browse, &source)?;
        }
        self.outlet(&source, [new, old, default], Some(Kind::Queue), |it| it.expiry_queue.as_deref())?;
        self.outlet(&source, [new, old, default], Some(Kind::Queue), |it| {
            it.redelivery.dead_letter_queue.as_deref()
        })
    }

    fn put_join(&self, join: &JoinSettings) -> Checked {
        self.need(Manage, &Subject::Broker)?;
        self.need(Receive, &channel(&join.source))?;
        self.need(Send, &self.state.subject_written(&join.destination, None))
    }

    fn drain(&self, backlog: &Backlog) -> Checked {
        self.need(Manage, &Subject::Broker)?;
        match backlog {
            Backlog::Queue { name } => self.need(Send, &self.state.subject_written(name, Some(Kind::Queue))),
            Backlog::Scheduled { name, is_topic } => {
                let kind = if *is_topic { Kind::Topic } else { Kind::Queue };
                self.need(Send, &self.state.subject_written(name, Some(kind)))
            }
            Backlog::Subscription { topic, .. } | Backlog::Neighbour { topic, .. } => {
                self.need(Send, &Subject::Topics(self.state.federation.local_topic(topic).to_string()))
            }
        }
    }

    /// A bridge itself may do everything, so its rules need the permissions of its author.
    fn put_bridge(&self, bridge: &BridgeSettings) -> Checked {
        for outlet in bridge.outlets() {
            match outlet.served_broker() {
                // It gets the messages for any queue, as a reader of this internal queue would. The transmission queue may not exist yet.
                Some(broker) => self.need(Receive, &Subject::Queue(format!("{WAY_QUEUE}{broker}")))?,
                None => self.need_for_all(Receive, &outlet.address, Intent::Get)?,
            }
        }
        for rule in &bridge.fetch {
            self.need_for_all(Send, rule.target(), Intent::Put)?;
        }
        bridge.topics_in().try_for_each(|topics| self.need(Send, &Subject::Topics(topics.local())))
    }

    /// Checks everything that an address can mean, now or once its destination exists: a queue, a topic, or all topics of a filter.
    fn need_for_all(&self, right: Right, address: &str, intent: Intent) -> Checked {
        let address = Address::parse(address, None)?;
        if address.kind != Some(Kind::Queue) && !self.state.queues.contains_key(address.name.as_str()) {
            self.need(right, &Subject::Topics(address.name.clone()))?;
        }
        match resolve(self.state, &Ask::new(&address, intent), &mut ()) {
            Ok(Place::Topics(filter)) => self.need(right, &Subject::Topics(filter)),
            _ => self.need_at(right, &address, intent),
        }
    }

    /// A topic object or a stream decides what happens to the publications on its topic.
    fn manage_topic_of(&self, name: &str, definition: &Definition) -> Checked {
        let topic = |string: &str| self.need(Manage, &Subject::Topic(string.to_owned()));
        match definition {
            Definition::Topic(settings) => topic(settings.string_of(name)),
            Definition::Stream(stream) => {
                topic(if stream.topic_string.is_empty() { name } else { &stream.topic_string })?;
                self.need(Manage, &Subject::Queue(name.to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// A definition with the name of a queue gets the messages that are sent to that name.
    fn change_definition(&self, noun: Noun, name: &str) -> Checked {
        self.need(Manage, &Subject::Broker)?;
        if noun.is_queue_like() {
            return self.need_literal(Manage, name);
        }
        let stored = self.state.definitions.get(&(noun, name.to_owned()));
        stored.map_or(Ok(()), |stored| self.manage_topic_of(name, &stored.definition))
    }

    fn put_definition(&self, name: &str, definition: &Definition) -> Checked {
        self.change_definition(definition.noun(), name)?;
        self.manage_topic_of(name, definition)?;
        let send = |to: &str| self.need(Send, &self.state.subject_written(to, None));
        match definition {
            Definition::Subscription(subscription) => {
                self.need(Receive, &Subject::Topics(subscription.topic.clone()))?;
                send(&subscription.to)
            }
            Definition::Alias(alias) => send(&alias.target),
            Definition::Remote(remote) => send(&remote.queue),
            Definition::Bridge(bridge) => self.put_bridge(bridge),
            Definition::Template(template) => self.put_queue(name, &template.0),
            Definition::Policy(_)
            | Definition::BrokerAlias(_)
            | Definition::Link(_)
            | Definition::Topic(_)
            | Definition::Authority(_)
            | Definition::Stream(_)
            | Definition::User(_) => Ok(()),
        }
    }
}
