//! Bridges to other servers. A bridge is a client here, and the server runs its connection. The engine keeps its durable
//! subscriptions in step with its definition, so that messages wait from the moment when it is defined.

use crate::admin::{BridgeFlowView, BridgeView, Response};
use crate::broker::Broker;
use crate::client::consume::parse_selector;
use crate::client::{Conn, bridge_of, bridge_positions};
use crate::command::{BRIDGE_PROTOCOL, BridgeRequest, Client, ConnId, ConsumerSource, ConsumerSpec};
use crate::definition::bridge::{Served, client_id, served_by, subscription, subscriptions_of, successor};
use crate::effect::{BridgeNews, Effect, Step};
use crate::engine::Engine;
use crate::manage::definitions;
use crate::state::State;
use crate::store::Store;
use crate::subscription::leftover;
use crate::topic::{retained, settings};
use crate::view::DESTINATION_BROKER;
use crate::{definition, federation};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{BridgeProtocol, BridgeSettings, FetchPosition, Noun, Outlet, Plain};
use postroad_model::id::{ObjectKey, WallMs};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::PublisherDedupe;
use postroad_record::{Fact, Leftover, MadeBy, Owner, Record};
use postroad_resolver::{Ask, Intent, Place, resolve};

/// The connection in whose name the engine makes the subscriptions of a bridge. No socket has it.
const NO_SOCKET: ConnId = ConnId(u64::MAX);

/// Makes or alters a bridge; whether it is new.
pub(super) fn define(
    broker: &mut Broker,
    name: &str,
    settings: &BridgeSettings,
    made_by: MadeBy,
) -> Result<bool, Refusal> {
    settings.send.iter().try_for_each(|rule| parse_selector(rule.selector.as_deref()).map(drop))?;
    let before = definition::plain::<BridgeSettings>(&broker.storage.state, name).cloned();
    let (outlets, is_same) = (settings.outlets(), before.as_ref() == Some(settings));
    federation::check_bridge(&broker.storage.state, name, settings)?;
    let keys = settings.position_keys();
    let inherited = before.as_ref().map(|before| settings.inherited_positions(before)).unwrap_or_default();
    let created = definitions::define(&mut broker.storage, name, settings.clone().wrap(), made_by)?;
    let mut heirs = Vec::new();
    if let Some(before) = before.filter(|_| !is_same) {
        let heir = |it| subscription(&broker.storage.state, name, &it).zip(successor(&it, &before, settings));
        heirs.extend(before.outlets().into_iter().filter_map(heir));
        hang_up(broker, name);
        unsubscribe(broker, name, before.outlets().iter().filter(|outlet| !outlets.contains(outlet)));
        hand_over(broker, name, &before, settings);
    }
    for (key, earlier_keys) in inherited {
        bridge_positions::inherit(&mut broker.storage, name, key, &earlier_keys);
    }
    bridge_positions::retain(&mut broker.storage, name, &keys);
    subscribe(broker, name, &outlets);
    for (earlier, outlet) in heirs {
        if let Some(heir) = subscription(&broker.storage.state, name, &outlet) {
            federation::on_subscription_replaced(&mut broker.storage, earlier, heir);
        }
    }
    Ok(created)
}

/// Ends the connection and the subscriptions of a bridge that is about to be deleted.
pub(super) fn end(broker: &mut Broker, name: &str) {
    let outlets =
        definition::plain::<BridgeSettings>(&broker.storage.state, name).map(BridgeSettings::outlets);
    hang_up(broker, name);
    unsubscribe(broker, name, outlets.iter().flatten());
    bridge_positions::retain(&mut broker.storage, name, &[]);
}

/// Starts or stops a bridge. Its subscriptions go on filling.
pub(super) fn enable(engine: &mut Engine, name: &str, enabled: bool) -> Result<Response, Refusal> {
    let defined = definition::defined(engine.state(), Noun::Bridge, name)?;
    let (made_by, held) = (defined.made_by, BridgeSettings::unwrap(&defined.definition).cloned());
    if let Some(held) = held.filter(|held| held.enabled != enabled) {
        definition::check_switchable(engine.state(), Noun::Bridge, name)?;
        let definition = BridgeSettings { enabled, ..held }.wrap();
        engine.storage().record(Record::Defined { name: name.to_owned(), definition, made_by }, true);
        hang_up(&mut engine.broker, name);
    }
    definitions::definition_response(engine.state(), Noun::Bridge, name, false)
}

fn hang_up(broker: &mut Broker, name: &str) {
    let id = client_id(name);
    let own = broker.clients.conns.iter().filter(|(_, conn)| conn.client.id == id);
    for conn in own.map(|(&conn, _)| conn).collect::<Vec<_>>() {
        let refusal = Refusal::new(Code::IllegalState, name, "the bridge was stopped or altered");
        broker.hang_up(conn, refusal);
    }
}

fn unsubscribe<'a>(broker: &mut Broker, name: &str, outlets: impl Iterator<Item = &'a Outlet>) {
    for outlet in outlets {
        let Some(key) = subscription(&broker.storage.state, name, outlet) else { continue };
        if !leftover::keep(broker, key, Noun::Bridge, name) {
            broker.delete_object_now(key);
        }
    }
}

/// Gives the backlogs of changed rules to their successors.
fn hand_over(broker: &mut Broker, name: &str, before: &BridgeSettings, after: &BridgeSettings) {
    for outlet in before.outlets() {
        for object in leftover::before(&broker.storage.state, Noun::Bridge, name, &outlet.subscription) {
            if let Some(next) = successor(&outlet, before, after) {
                let leftover = Leftover {
                    successor: next.subscription,
                    ..broker.storage.state.facts.leftovers[&object].clone()
                };
                broker.storage.record_fact(Fact::Leftover { object, leftover: Some(leftover) });
            }
        }
    }
}

/// The subscriptions of the rules that new settings remove or change.
pub(super) fn replaced(state: &State, name: &str, after: &BridgeSettings) -> Vec<ObjectKey> {
    let kept = after.outlets();
    subscriptions_of(state, name, |outlet, _| !kept.contains(outlet))
}

/// The subscriptions whose backlog new settings may forward, although none of their rules has selected it.
pub(super) fn inherited(state: &State, name: &str, after: &BridgeSettings) -> Vec<ObjectKey> {
    let mut found = replaced(state, name, after);
    for outlet in after.outlets() {
        found.extend(leftover::before(state, Noun::Bridge, name, &outlet.subscription));
    }
    found
}

/// A new channel may be one that a bridge has named before.
pub(super) fn subscribe_all(broker: &mut Broker) {
    let all = broker.storage.state.definitions.range((Noun::Bridge, String::new())..);
    let outlets = all
        .map_while(|((_, name), it)| Some((name.clone(), BridgeSettings::unwrap(&it.definition)?.outlets())));
    for (name, outlets) in outlets.collect::<Vec<_>>() {
        subscribe(broker, &name, &outlets);
    }
}

/// Makes the subscriptions that are missing. One that is refused is tried again when the bridge attaches.
fn subscribe(broker: &mut Broker, name: &str, outlets: &[Outlet]) {
    let id = client_id(name);
    let client = Client {
        user: id.clone(),
        id,
        address: String::new(),
        protocol: BRIDGE_PROTOCOL,
        sole: false,
        checks_user_id: false,
    };
    broker.clients.admit(NO_SOCKET, Conn::new(client));
    for outlet in outlets {
        let state = &broker.storage.state;
        let Ok(spec) = spec_of(state, outlet) else { continue };
        if spec.durable.is_some()
            && subscription(state, name, outlet).is_none()
            && let Err(refusal) = broker.make_subscription(NO_SOCKET, &spec)
        {
            tracing::warn!(bridge = name, from = %outlet.address, error = %refusal, "bridge failed to subscribe");
        }
    }
    broker.clients.forget(NO_SOCKET);
}

fn place_of(state: &State, address: &str, intent: Intent) -> Result<(Address, Place), Refusal> {
    let address = Address::parse(address, None)?;
    let place = resolve(state, &Ask::new(&address, intent), &mut ())?;
    Ok((address, place))
}

/// The consumer of an outlet: that of a queue or a named object, else a durable subscriber.
fn spec_of(state: &State, outlet: &Outlet) -> Result<ConsumerSpec, Refusal> {
    if let Some(Served { xmitq, broker }) = served_by(state, outlet)? {
        // The queue may also hold messages for other brokers. Their names have no quotes.
        let own = format!("{DESTINATION_BROKER} = '{broker}'");
        let selector =
            outlet.selector.as_ref().map_or_else(|| own.clone(), |text| format!("{own} AND ({text})"));
        let address = Address { name: xmitq, kind: Some(Kind::Queue), ..Address::default() };
        return Ok(ConsumerSpec {
            selector: Some(selector),
            ..ConsumerSpec::new(ConsumerSource::Address(address))
        });
    }
    let (address, place) = place_of(state, &outlet.address, Intent::Get)?;
    let subscribes = match place {
        Place::Dynamic(name) => {
            let text = format!(
                "'{name}' is a template: the source of a bridge must be a queue, a channel or topics"
            );
            return Err(Refusal::new(Code::QType, name, text));
        }
        Place::Queue(_) | Place::Make(Kind::Queue, _) | Place::Away { .. } => false,
        _ => address.object.is_none(),
    };
    let durable = subscribes.then(|| outlet.subscription.clone());
    Ok(ConsumerSpec {
        durable,
        selector: outlet.selector.clone(),
        ..ConsumerSpec::new(ConsumerSource::Address(address))
    })
}

/// Does what only a bridge may ask.
pub(crate) fn perform(broker: &mut Broker, conn: ConnId, request: BridgeRequest) {
    let state = &broker.storage.state;
    let Some(name) = broker.clients.conns.get(&conn).and_then(|conn| bridge_of(&conn.client)) else { return };
    match request {
        BridgeRequest::Consume { link, outlet } => {
            // A connection with earlier settings must not bring a deleted subscription back.
            let held = definition::plain::<BridgeSettings>(state, name);
            let spec = match held.is_some_and(|held| held.enabled && held.outlets().contains(&outlet)) {
                true => spec_of(state, &outlet),
                false => Err(Refusal::new(Code::IllegalState, name, "the bridge was stopped or altered")),
            };
            match spec {
                Ok(spec) => {
                    match leftover::before(state, Noun::Bridge, name, &outlet.subscription).first() {
                        // Its deletion detaches the bridge, which then comes back for the next subscription.
                        Some(&earlier) => broker.open_leftover(conn, link, earlier, &spec),
                        None => broker.open_consumer(conn, link, &spec),
                    }
                }
                Err(refusal) => broker.storage.work.refuse_link(conn, link, refusal),
            }
            for &consumer in broker.clients.conns[&conn].consumers.iter() {
                broker.clients.consumers[consumer].is_bridge = true;
            }
        }
        BridgeRequest::RefreshCredit { producer } => broker.replenish(producer, Step(0)),
        BridgeRequest::PublishUnlessCarried { producer, tag, message, senders } => {
            federation::publish_unless_carried(broker, producer, tag, message, &senders);
        }
        BridgeRequest::LoadPosition { link, key } => {
            if let Some(position) = state.bridge_positions.get(name, &key) {
                let news = Box::new(BridgeNews::Position { link, position });
                broker.storage.work.emit(Step(0), Effect::Bridge { conn, news });
            }
        }
        BridgeRequest::StorePosition { key, offset } => {
            let held = definition::plain::<BridgeSettings>(state, name);
            let is_new = offset.is_some() || state.bridge_positions.get(name, &key).is_none();
            if is_new && held.is_some_and(|held| held.position_keys().contains(&key)) {
                let position = offset.map_or(FetchPosition::Since(state.now.wall), FetchPosition::Offset);
                bridge_positions::store(&mut broker.storage, name, key, Some(position));
            }
        }
        BridgeRequest::ForgetRetained { topic } => {
            // The message itself follows, and is refused for the same reason.
            if settings::topic_to_publish(state, &topic).is_ok() {
                retained::forget_retained(broker, &topic);
            }
        }
    }
}

/// The number of the messages that wait, and when the oldest came.
type Backlog = (u64, Option<WallMs>);

fn backlog_in(store: &Store) -> Backlog {
    (store.log.len(), store.log.oldest().map(|(_, arrived)| arrived))
}

fn backlog_of(state: &State, key: ObjectKey) -> Backlog {
    let object = &state.objects[&key];
    let unread = || {
        let (log, low) = (&state.store(object.store)?.log, state.readers.get(object.reader)?.lowest_need()?);
        let later = state.facts.leftovers.get(&key).map_or(0, |it| log.len_from(low.max(it.last + 1)));
        Some((log.len_from(low) - later, log.first_from(low).map(|entry| entry.event().arrived)))
    };
    let (count, oldest) = state.backlog(key).map(backlog_in).or_else(unread).unwrap_or_default();
    let (kept, oldest_kept) = state.kept_for(object.reader);
    (count + kept, oldest.or(oldest_kept.map(|(_, arrived)| arrived)))
}

fn store_at<'s>(state: &'s State, place: &Place) -> Option<&'s Store> {
    match place {
        Place::Queue(name) => state.store(*state.queues.get(name.as_str())?),
        Place::Channel(name) => state.store(*state.channels.get(name.as_str())?),
        _ => None,
    }
}

fn backlog_at(state: &State, outlet: &Outlet) -> Option<Backlog> {
    if let Some(served) = served_by(state, outlet).ok()? {
        return store_at(state, &Place::Queue(served.xmitq)).map(backlog_in);
    }
    let (address, place) = place_of(state, &outlet.address, Intent::Get).ok()?;
    let store = store_at(state, &place)?;
    match &address.object {
        Some(object) => Some(backlog_of(state, state.find_object(store.key, &Owner::Native, object)?)),
        None => store.is_queue().then(|| backlog_in(store)),
    }
}

/// The part of a bridge's state that the stores know. The server adds that of its connection.
pub(super) fn view(state: &State, name: &str, settings: &BridgeSettings) -> BridgeView {
    let mut view = BridgeView::default();
    let targets = settings.send.iter().map(|rule| match rule.served_broker() {
        Some(_) => rule.target_for("*"),
        None => rule.target().to_owned(),
    });
    let targets = targets.chain(settings.topics_out().map(|topics| topics.remote()));
    for (outlet, to) in settings.outlets().into_iter().zip(targets) {
        let own = subscription(state, name, &outlet).map(|key| backlog_of(state, key));
        let (mut waiting, mut oldest) = own.or_else(|| backlog_at(state, &outlet)).unwrap_or_default();
        for key in leftover::before(state, Noun::Bridge, name, &outlet.subscription).into_iter().rev() {
            let (count, arrived) = backlog_of(state, key);
            waiting += count;
            oldest = arrived.or(oldest);
        }
        view.oldest_ms = view.oldest_ms.max(oldest.map(|arrived| state.now.wall.saturating_sub(arrived)));
        let (from, subscribes) = (outlet.address, own.is_some());
        view.flows.push(BridgeFlowView {
            sends: true,
            from,
            to,
            subscribes,
            waiting,
            ..BridgeFlowView::default()
        });
    }
    let fetched = settings.fetch.iter().map(|rule| (rule.from.clone(), rule.target().to_owned()));
    let subscribed =
        settings.topics_in().map(|topics| (topics.remote(), format!("topic://{}", topics.local())));
    let mut counted = Vec::new();
    for (from, to) in fetched.chain(subscribed) {
        let store = place_of(state, &to, Intent::Put).ok().and_then(|(_, place)| store_at(state, &place));
        if let Some(store) = store.filter(|store| !counted.contains(&store.key)) {
            counted.push(store.key);
            view.duplicates_total += store.counters.deduplicated_total;
        }
        view.flows.push(BridgeFlowView { from, to, ..BridgeFlowView::default() });
    }
    view
}

/// Addresses of a bridge that lead nowhere here, and stores that would keep repeated messages.
pub(super) fn warnings(state: &State, settings: &BridgeSettings) -> Vec<String> {
    let outlets = settings.outlets();
    let sent =
        outlets.iter().filter_map(|outlet| spec_of(state, outlet).err()).map(|refusal| refusal.message);
    let fetched = settings.fetch.iter().filter_map(|rule| match place_of(state, rule.target(), Intent::Put) {
        Err(refusal) => Some(refusal.message),
        Ok((_, place)) => {
            let store = store_at(state, &place).filter(|store| store.publisher_dedupe() != PublisherDedupe::MessageId)?;
            let name = &store.name;
            Some(format!("'{name}' will store duplicates if the server redelivers messages: set its publisher_dedupe to message-id"))
        }
    });
    let may_loop = settings.speaks() == BridgeProtocol::Mqtt311
        && settings.topics_in().next().is_some()
        && settings.server_name.is_none()
        && state.federation.has_links();
    let looping = may_loop.then(|| {
        "MQTT 3.1.1 does not support loop detection: if a linked broker has a bridge to the same server, use mqtt5 or \
         set the same server_name on both bridges"
            .to_owned()
    });
    sent.chain(fetched).chain(looping).collect()
}
