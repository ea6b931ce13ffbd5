//! The one check of a change of configuration for permission and loss (CFG-12). A dry run reports it, and a change begins with it.

use crate::access::requests::Operator;
use crate::admin::{
    Changed, Discard, OnLoss, PlanRequest, Planned, Refused, Reload, Removed, Response, Step, StoreKind,
    Thing, Written,
};
use crate::broker::Broker;
use crate::client::bridge_of;
use crate::definition::bridge;
use crate::definition::holdings::Holder;
use crate::engine::Engine;
use crate::join::forward::join_backlog;
use crate::manage::configure::{self, Words};
use crate::manage::{bridges, definitions, discards, leftovers, object_changes, stores};
use crate::state::State;
use crate::subscription::leftover;
use crate::{definition, federation};
use postroad_model::definition::{BridgeSettings, Noun, Plain};
use postroad_model::id::{JoinKey, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::Fact;

pub(super) fn answer(
    engine: &mut Engine,
    request: PlanRequest,
    by: Option<&str>,
) -> Result<Response, Refusal> {
    let planned = match request {
        PlanRequest::Check(steps, on_loss, removed) => {
            let checker = Checker { broker: &engine.broker, by, on_loss, removed: &removed };
            let mut plan = Reload::default();
            for step in &steps {
                match checker.check(step) {
                    Ok(verdict) => plan.add_steps(verdict.effect),
                    Err(Refusal { code, message, .. }) => {
                        plan.refused.push(Refused {
                            thing: step.thing(),
                            line: 0,
                            code: code.as_str().to_owned(),
                            message,
                        });
                    }
                }
            }
            Planned::Effect(Box::new(plan))
        }
        PlanRequest::Apply(step, on_loss) => Planned::Effect(Box::new(apply(engine, step, on_loss)?)),
        PlanRequest::Bridge(name, settings, on_loss) => {
            return change_bridge(engine, &name, settings, on_loss, by);
        }
        PlanRequest::Leftovers => Planned::Leftovers(leftovers::views(engine.state())),
        PlanRequest::RemovedUsers => Planned::RemovedUsers(engine.state().removed_users()),
        PlanRequest::Identify { verifiers, returned } => {
            engine.broker.identify_users(verifiers, &returned);
            return Ok(Response::Done);
        }
    };
    Ok(Response::Planned(planned))
}

/// A step that may be applied.
#[derive(Default)]
struct Verdict {
    effect: Reload,
    /// The places whose messages the operator has given up.
    discarded: Vec<Holder>,
}

struct Checker<'a> {
    broker: &'a Broker,
    /// The principal whose permissions apply, besides those of the file's author.
    by: Option<&'a str>,
    on_loss: OnLoss,
    removed: &'a Removed,
}

impl Checker<'_> {
    const fn state(&self) -> &State {
        &self.broker.storage.state
    }

    fn authorize(&self, check: impl FnOnce(Operator<'_>) -> Result<(), Refusal>) -> Result<(), Refusal> {
        self.by.map_or(Ok(()), |principal| check(Operator { state: self.state(), principal }))
    }

    fn check(&self, step: &Step) -> Result<Verdict, Refusal> {
        let (state, thing) = (self.state(), step.thing());
        let is_release = match step {
            Step::Define(written) => return self.check_definition(written, &thing),
            Step::Release(_) => true,
            Step::Delete(_) => false,
        };
        if !definition::exists(state, thing.noun, &thing.name) {
            return Ok(Verdict::default());
        }
        let settled = if thing.noun == Noun::Link {
            federation::check_nothing_in_doubt(state, &thing.name)
        } else {
            Ok(())
        };
        if is_release && (thing.noun.holds_messages() || thing.noun == Noun::Stream || settled.is_err()) {
            return Ok(Verdict {
                effect: Reload { kept: vec![thing], ..Reload::default() },
                ..Verdict::default()
            });
        }
        if !is_release {
            self.authorize(|operator| operator.delete(&thing))?;
        }
        settled?;
        let holders = definition::holdings::of(state, &thing);
        let mut verdict = self.check_loss(&thing, &holders)?;
        match holders[..] {
            [Holder::Store(key)] => self.check_store(&thing, key)?,
            [Holder::Subscription(key)] if thing.noun == Noun::NamedObject => {
                self.confirm(&thing, "its position")?;
                if let Some(consumer) = state.consumer_of(key).filter(|it| self.stays(*it)) {
                    return Err(self.broker.in_use(key, consumer));
                }
            }
            _ => {}
        }
        if !verdict.effect.kept.contains(&thing) {
            verdict.effect.deleted.push(thing);
        }
        Ok(verdict)
    }

    fn check_definition(&self, written: &Written, thing: &Thing) -> Result<Verdict, Refusal> {
        let state = self.state();
        let Some(words) = Words::if_new(state, written) else { return Ok(Verdict::default()) };
        if words.is_undoing && written.undo == crate::admin::Undo::Everything {
            self.authorize(|operator| operator.redefine(written))?;
        }
        if thing.noun != Noun::Bridge {
            match definition::holdings::of(state, thing)[..] {
                [Holder::Store(key)] => {
                    let store = &state.stores[key];
                    let wanted =
                        state.resolver().altered_store(store, configure::wanted_store(state, store, &words)?);
                    stores::check_alteration(store, &wanted)?;
                }
                [Holder::Subscription(key)] if thing.noun == Noun::NamedObject => {
                    let object = &state.objects[&key];
                    if words.settle(&thing.name, Some(&*object.settings))?.0.selector
                        != object.settings.selector
                    {
                        object_changes::check_unused(state, object, "alter")?;
                    }
                }
                _ => {}
            }
            return Ok(Verdict::default());
        }
        let (settings, _) =
            words.settle::<BridgeSettings>(&thing.name, definition::plain(state, &thing.name))?;
        let dropped = bridge::dropped(state, &thing.name, Some(&settings));
        self.check_loss(thing, &dropped.into_iter().map(Holder::Subscription).collect::<Vec<_>>())
    }

    /// Decides what becomes of the messages in places that a step removes.
    fn check_loss(&self, thing: &Thing, holders: &[Holder]) -> Result<Verdict, Refusal> {
        let mut verdict = Verdict::default();
        for &holder in holders {
            let Some(loss) = holder.loss(self.state(), thing) else { continue };
            match (self.on_loss, holder) {
                (OnLoss::Keep, Holder::Join(_)) => verdict.effect.kept.push(thing.clone()),
                (OnLoss::Keep, Holder::Subscription(key)) => {
                    verdict
                        .effect
                        .kept
                        .push(Thing { noun: Noun::Subscription, name: leftover::name_of(key) });
                }
                _ => {
                    self.authorize(|operator| operator.discard(holder))?;
                    verdict.effect.discards.push(loss);
                    verdict.discarded.push(holder);
                }
            }
        }
        if !verdict.effect.discards.is_empty() {
            self.confirm(thing, &listed(&verdict.effect.discards))?;
        }
        Ok(verdict)
    }

    fn confirm(&self, thing: &Thing, loss: &str) -> Result<(), Refusal> {
        if self.on_loss == OnLoss::Discard {
            return Ok(());
        }
        let text = format!(
            "the change of {} would discard {loss}: keep the definition, or confirm with --discard",
            thing.noun.named(&thing.name)
        );
        Err(Refusal::new(Code::WouldDiscard, &thing.name, text))
    }

    /// Refuses to delete a store that is still in use after the plan's earlier steps.
    fn check_store(&self, thing: &Thing, key: StoreKey) -> Result<(), Refusal> {
        let state = self.state();
        let store = &state.stores[key];
        let readers = store.channel().into_iter().flat_map(|channel| &channel.readers.all);
        let objects = readers.filter_map(|reader| state.readers[*reader].who.object());
        let goes = |key: &_| bridge::owner_of(state, *key).is_some_and(|it| self.removes(Noun::Bridge, it));
        if let count @ 1.. = objects.filter(|key| !goes(key)).count() {
            self.confirm(thing, &format!("{count} subscriptions"))?;
        }
        let mut joins = stores::joins_at(state, key);
        joins.retain(|join| !self.removes(Noun::Join, &state.joins[join].name));
        let consumers = store.consumers.iter().filter(|it| self.stays(**it)).count();
        stores::check_unused(state, store, &joins, consumers)?;
        if self.on_loss != OnLoss::Discard {
            check_store_loss(state, key, &joins)?;
        }
        Ok(())
    }

    fn removes(&self, noun: Noun, name: &str) -> bool {
        self.removed.contains(&(noun, name.to_owned()))
    }

    /// Whether a consumer outlasts the bridges and links that the plan removes.
    fn stays(&self, consumer: crate::command::ConsumerKey) -> bool {
        let conn = self.broker.clients.consumers[consumer].conn;
        let bridge = self.broker.clients.conns.get(&conn).and_then(|conn| bridge_of(&conn.client));
        !bridge.is_some_and(|name| self.removes(Noun::Bridge, name))
            && !self.state().federation.link_name(conn).is_some_and(|link| self.removes(Noun::Link, link))
    }
}

/// Checks a command that deletes these places. Its permissions were checked with the request.
pub(super) fn check_command(
    broker: &Broker,
    thing: &Thing,
    holders: &[Holder],
    discard: bool,
) -> Result<(), Refusal> {
    // Counting a backlog can take long.
    if discard {
        return Ok(());
    }
    let checker = Checker { broker, by: None, on_loss: OnLoss::Refuse, removed: &Removed::new() };
    checker.check_loss(thing, holders).map(drop)
}

/// Refuses to delete a store and its joins while they hold messages. A join's backlog can outlast the events in its source.
pub(super) fn check_store_loss(state: &State, key: StoreKey, joins: &[JoinKey]) -> Result<(), Refusal> {
    let store = &state.stores[key];
    let name = &*store.name;
    let named = stores::noun_of(store).named(name);
    let not_empty = if store.is_queue() { Code::QueueNotEmpty } else { Code::ChannelNotEmpty };
    let held = stores::held_by(state, store);
    if held == 0 && state.prepared.sends_to(store) {
        let text = format!(
            "a prepared XA transaction has messages for {named}: commit or roll it back first, or discard the messages"
        );
        return Err(Refusal::new(not_empty, name, text));
    }
    let of_join = |join: &JoinKey| {
        Holder::Join(*join).loss(state, &Thing { noun: Noun::Join, name: state.joins[join].name.clone() })
    };
    let of_joins: Vec<Discard> = joins.iter().filter_map(of_join).collect();
    let contains =
        format!("{named} contains {}", counted(held, if store.is_queue() { "message" } else { "event" }));
    let text = match (held, listed(&of_joins).as_str()) {
        (0, "") => return Ok(()),
        (_, "") => format!("{contains}: purge it first, or use the discard option"),
        (0, waiting) => format!(
            "the joins of {named} have yet to forward {waiting}: wait until they have, or use the discard option"
        ),
        (_, waiting) => {
            format!("{contains}, and its joins have yet to forward {waiting}: use the discard option")
        }
    };
    let waits_for_link = joins.iter().any(|join| federation::join_backlog_on_link(state, *join) > 0);
    Err(Refusal::new(if held > 0 || waits_for_link { not_empty } else { Code::WouldDiscard }, name, text))
}

/// Refuses to make a standby of a join with a backlog, which a standby skips. Events that wait for a link are still sent.
pub(super) fn check_standby(state: &State, key: JoinKey) -> Result<(), Refusal> {
    let (name, backlog) = (&state.joins[&key].name, join_backlog(state, key));
    if backlog == 0 {
        return Ok(());
    }
    let text =
        format!("join '{name}' has yet to forward {backlog} events: wait until it has, or delete the join");
    Err(Refusal::new(Code::WouldDiscard, name, text))
}

/// Names each loss with its count.
fn listed(losses: &[Discard]) -> String {
    let each = losses.iter().map(|it| format!("{} of '{}'", counted(it.messages, "message"), it.name));
    each.collect::<Vec<_>>().join(", ")
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Checks a step, and applies it in the same turn.
pub(super) fn apply(engine: &mut Engine, step: Step, on_loss: OnLoss) -> Result<Reload, Refusal> {
    let checker = Checker { broker: &engine.broker, by: None, on_loss, removed: &Removed::new() };
    let Verdict { mut effect, discarded } = checker.check(&step)?;
    let thing = step.thing();
    if let Step::Define(written) = step {
        let evicted = discards::of_definition(engine.state(), &written);
        if let Some(found) = evicted.filter(|it| it.needs_confirmation && on_loss != OnLoss::Discard) {
            return Err(Discard::refusal(&thing.name, &[found]));
        }
        let (created, changes) = configure::configure_thing(&mut engine.broker, written)?;
        effect.changed.extend(changes.into_iter().map(|change| Changed { thing: thing.clone(), change }));
        effect.created.extend(created.then_some(thing));
    } else if let Some(join) = definition::join_named(engine.state(), &thing.name)
        .filter(|_| thing.noun == Noun::Join && effect.deleted.is_empty())
    {
        let key = join.key;
        leftovers::keep_join(engine.storage(), key);
    } else {
        if definition::said(engine.state(), thing.noun, &thing.name).is_some() {
            engine.storage().record_fact(Fact::Configured {
                noun: thing.noun,
                name: thing.name.clone(),
                settings: None,
            });
        }
        if !effect.deleted.is_empty() {
            delete(engine, thing)?;
        }
    }
    discard(&mut engine.broker, discarded);
    Ok(effect)
}

fn delete(engine: &mut Engine, thing: Thing) -> Result<(), Refusal> {
    let broker = &mut engine.broker;
    match (thing.noun, &definition::holdings::of(&broker.storage.state, &thing)[..]) {
        (Noun::Queue, _) => {
            drop(stores::delete_store(broker, StoreKind::Queue, &thing.name, false, false, true)?);
        }
        (Noun::Channel, _) => {
            drop(stores::delete_store(broker, StoreKind::Channel, &thing.name, false, false, true)?);
        }
        (Noun::Join, [Holder::Join(key)]) => broker.end_join(*key),
        (Noun::NamedObject, [Holder::Subscription(key)]) => broker.delete_object_now(*key),
        (noun, _) => drop(definitions::delete_definition(engine, noun, thing.name)?),
    }
    Ok(())
}

/// Deletes the leftovers of a step that has succeeded. Stores and joins have gone with their definitions.
fn discard(broker: &mut Broker, holders: Vec<Holder>) {
    for holder in holders {
        if let Holder::Subscription(key) = holder {
            broker.delete_object_now(key);
        }
    }
}

fn change_bridge(
    engine: &mut Engine,
    name: &str,
    settings: Option<Box<BridgeSettings>>,
    on_loss: OnLoss,
    by: Option<&str>,
) -> Result<Response, Refusal> {
    // A command that names the bridge also gives up the backlog of a changed filter.
    let dropped = match settings.as_deref() {
        Some(settings) if on_loss == OnLoss::Discard => bridges::replaced(engine.state(), name, settings),
        settings => bridge::dropped(engine.state(), name, settings),
    };
    let checker = Checker { broker: &engine.broker, by, on_loss, removed: &Removed::new() };
    for key in settings.iter().flat_map(|it| bridges::inherited(engine.state(), name, it)) {
        if !dropped.contains(&key) && leftover::backlog_of(engine.state(), key) > 0 {
            checker.authorize(|operator| operator.forward(Holder::Subscription(key)))?;
        }
    }
    let holders: Vec<_> = dropped.into_iter().map(Holder::Subscription).collect();
    // Scripts know this refusal of a command as `ILLEGAL_STATE`.
    let verdict =
        checker.check_loss(&Thing { noun: Noun::Bridge, name: name.to_owned() }, &holders).map_err(|it| {
            if it.code == Code::WouldDiscard { Refusal { code: Code::IllegalState, ..it } } else { it }
        })?;
    let response = match settings {
        Some(settings) => definitions::put_definition(engine, name, settings.wrap())?,
        None => definitions::delete_definition(engine, Noun::Bridge, name.to_owned())?,
    };
    discard(&mut engine.broker, verdict.discarded);
    match response {
        Response::Definition(view) => {
            definitions::definition_response(engine.state(), Noun::Bridge, name, view.created)
        }
        deleted => Ok(deleted),
    }
}
