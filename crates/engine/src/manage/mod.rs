//! Operators' requests: define, show, purge, browse, delete.

pub(crate) mod bridges;
pub(crate) mod browse;
mod budgets;
mod compare;
pub(crate) mod configure;
mod counts;
mod dead_letters;
pub(crate) mod definitions;
pub(crate) mod deleted;
pub(crate) mod discards;
mod export;
pub(crate) mod holdings;
pub(crate) mod jobs;
pub(crate) mod joins;
mod kept_readers;
pub(crate) mod leftovers;
mod monitor;
mod object_changes;
pub(crate) mod object_pages;
mod objects;
mod plan;
pub(crate) mod policies;
mod publications;
mod repair;
pub(crate) mod rules;
mod scheduled;
mod send;
mod separate;
mod stores;
pub(crate) mod topic_views;
pub(crate) mod topics;
pub(crate) mod upgrade_check;
mod views;
pub(crate) mod waiting;

use crate::access::requests::Operator;
use crate::admin::{ConsoleRequest, Request, Response, StatusView};
use crate::broker::Broker;
use crate::engine::Engine;
use crate::federation;
use crate::manage::rules::Rules;
use crate::store::{Store, dead_letter};
use crate::transaction::xa;
use crate::upgrade;
use postroad_model::definition::Noun;
use postroad_model::refusal::Refusal;
use postroad_model::settings::BrokerSettings;
use postroad_record::MadeBy;
use std::collections::BTreeMap;

impl Engine {
    /// The broker's identity and state.
    #[must_use]
    pub fn status(&self) -> StatusView {
        let links = federation::status(self.state());
        StatusView {
            name: self.state().settings.name.clone(),
            broker_id: uuid::Uuid::from_bytes(self.state().broker_id).to_string(),
            compatibility: postroad_model::release::COMPATIBILITY.to_owned(),
            record_level: self.level(),
            oldest_release: upgrade::OLDEST_READER.to_owned(),
            lacks_voters: self.state().runtime.cluster.lacks_voters,
            connections: self.broker.clients.conns.len(),
            channels: self.state().channels.len(),
            queues: self.state().queues.len(),
            joins: self.state().joins.values().filter(|join| join.interested.is_none()).count(),
            links: links.count,
            links_down: links.down,
            links_warned: links.warned,
            unserved: links.unserved,
            stopped: crate::access::stopped::subscriptions(self.state()).take(100).collect(),
            absent: links.absent,
            blocked: links.blocked,
            is_lost_member: self.state().is_lost_member(),
            is_suspended: self.state().facts.is_suspended,
            balance_priority: self.state().settings.balance_priority,
            in_doubt: xa::count_in_doubt(&self.broker),
            mqtt_dropped_total: self.state().sessions.dropped.get(),
            messages_in_total: self.state().runtime.traffic.received,
            messages_out_total: self.state().runtime.traffic.delivered,
            unrouted_total: self.state().runtime.traffic.unrouted,
            skipped_total: self.state().runtime.traffic.skipped,
            named_objects: self.state().objects.len(),
            events: self.state().stores.total().events,
            messages: self.state().bodies.len(),
            message_bytes: self.state().bodies.bytes(),
            message_memory: self.broker.message_memory(),
            message_memory_limit: self.state().settings.memory,
            disk_full: self.state().runtime.disk.is_full,
            journal_wait_ms: 0,
            budgets: budgets::all(&self.broker),
            dead_letter_queue: self.state().settings.dead_letter_queue.clone(),
            max_message_bytes: self.state().settings.max_message_size,
            jobs: self.state().job_views(|_| true),
        }
    }
}

/// Carries out one request; `None` if it is answered later.
fn administer(engine: &mut Engine, reply: u64, request: Request) -> Option<Result<Response, Refusal>> {
    let Request::As { principal, origin, request } = request else {
        return carry_out(engine, reply, request, None).transpose();
    };
    engine.storage().state.admit_remote_user(&principal, &origin);
    let authorized = Operator { state: engine.state(), principal: &principal }.authorize(&request);
    let result = authorized.and_then(|()| carry_out(engine, reply, *request, Some(&principal)));
    engine.storage().state.forget_remote_user();
    result.transpose()
}

fn carry_out(
    engine: &mut Engine,
    reply: u64,
    request: Request,
    by: Option<&str>,
) -> Result<Option<Response>, Refusal> {
    let broker = &mut engine.broker;
    Ok(Some(match request {
        Request::PutChannel { name, settings } => {
            stores::put_channel(broker, &name, settings, MadeBy::Operator)?
        }
        Request::PutQueue { name, settings, force } => {
            stores::put_queue_asked(broker, &name, settings, force)?
        }
        Request::ShowStore { kind, name } => stores::show_store(broker, kind, &name)?,
        Request::ListStores { kind, after, limit } => {
            stores::list_stores(broker, kind, after.as_deref(), limit)
        }
        Request::DeleteStore { kind, name, cascade, force, discard } => {
            stores::delete_store(broker, kind, &name, cascade, force, discard)?
        }
        Request::PurgeStore { kind, name, selection } => {
            return stores::purge_store(broker, reply, kind, &name, selection);
        }
        Request::BrowseStore { kind, name, selection, page } => {
            browse::browse_store(broker, (kind, &name), &selection, None, &page, by)?
        }
        Request::SearchStore { kind, name, selection, text, page } => {
            browse::browse_store(broker, (kind, &name), &selection, Some(&text), &page, by)?
        }
        Request::Resend { queue, selection, to } => {
            dead_letters::resend(broker, &queue, &selection, &to, by)?
        }
        Request::Repair { kind, name, event, repair } => {
            repair::repair(broker, (kind, &name), event, &repair, by)?
        }
        Request::ListScheduled { kind, name, page } => scheduled::list_scheduled(broker, kind, &name, &page)?,
        Request::CancelScheduled { kind, name, number } => {
            scheduled::cancel_scheduled(engine.storage(), kind, &name, number)?
        }
        Request::CreateObject { channel, name, settings } => {
            return objects::create_native(broker, reply, &channel, &name, settings);
        }
        Request::ShowObject { channel, owner, name } => {
            return objects::show_object(broker, reply, &channel, owner, &name);
        }
        Request::ListObjects { channel } => return objects::list_objects(broker, reply, channel.as_deref()),
        Request::CountObjects { from } => return counts::count_objects(broker, reply, from),
        Request::PageObjects { query, after, limit } => {
            return object_pages::page(engine, reply, query, after.as_deref(), limit);
        }
        Request::DeleteObject { channel, owner, name, force, discard } => {
            objects::delete_object(broker, &channel, owner, &name, force, discard)?
        }
        Request::ChangeObject { channel, owner, name, change } => {
            return object_changes::change_object(broker, reply, &channel, owner, &name, change);
        }
        Request::PurgeObject { channel, owner, name, selection } => {
            return objects::purge_object(broker, reply, &channel, owner, &name, selection);
        }
        Request::BrowseObject { channel, owner, name, selection, page } => {
            browse::browse_object(broker, &channel, owner, &name, &selection, &page)?
        }
        Request::Console(ConsoleRequest::Monitor(request)) => monitor::answer(broker, request, by)?,
        Request::Topic(request) => topic_views::answer_about_topics(broker, request, by)?,
        Request::Plan(request) => plan::answer(engine, request, by)?,
        other => return carry_out_for_definitions(engine, reply, other),
    }))
}

/// Requests about joins and other definitions.
fn carry_out_for_definitions(
    engine: &mut Engine,
    reply: u64,
    request: Request,
) -> Result<Option<Response>, Refusal> {
    let broker = &mut engine.broker;
    Ok(Some(match request {
        Request::CreateJoin { name, settings } => {
            joins::create_join(engine.storage(), name, settings, MadeBy::Operator)?
        }
        Request::AlterJoin { name, settings } => joins::alter_join_asked(engine.storage(), &name, settings)?,
        Request::ShowJoin { name } => joins::show_join(engine.state(), &name)?,
        Request::DeleteJoin { name, drain, discard } => {
            return joins::delete_join(broker, reply, &name, drain, discard);
        }
        Request::EnableJoin { name, enabled } => joins::switch_join(broker, &name, enabled)?,
        Request::PutDefinition { name, definition } => {
            definitions::put_definition(engine, &name, definition)?
        }
        Request::DeleteDefinition { noun, name } => definitions::delete_definition(engine, noun, name)?,
        other => return carry_out_for_broker(engine, reply, other),
    }))
}

/// Carries out a request about the broker as a whole, its network and its configuration.
fn carry_out_for_broker(
    engine: &mut Engine,
    reply: u64,
    request: Request,
) -> Result<Option<Response>, Refusal> {
    let response = match request {
        Request::ShowDefinition { noun, name } => {
            definitions::definition_response(engine.state(), noun, &name, false)?
        }
        Request::ListDefinitions { noun, after, limit } => {
            definitions::list_definitions(engine.state(), noun, after, limit)
        }
        Request::ListJoins { store } => joins::list_joins(engine.state(), store.as_deref(), None, usize::MAX),
        Request::PageJoins { store, after, limit } => {
            joins::list_joins(engine.state(), store.as_deref(), after.as_deref(), limit)
        }
        Request::EnableBridge { name, enabled } => bridges::enable(engine, &name, enabled)?,
        Request::Link { name, order } => {
            federation::order_link(&mut engine.broker, &name, order)?;
            definitions::definition_response(engine.state(), Noun::Link, &name, false)?
        }
        Request::Explain { .. } | Request::Trace { .. } | Request::Interest(_) | Request::Network(_) => {
            return federation::on_request(&mut engine.broker, reply, request);
        }
        Request::Configure(written) => {
            let (created, changes) = configure::configure_thing(&mut engine.broker, *written)?;
            Response::Configured { created, changes }
        }
        Request::Unconfigure { noun, name } => configure::unconfigure(engine, noun, name)?,
        Request::Policy(request) => policies::answer(&mut engine.broker, request)?,
        Request::Compare(definitions) => compare::compare_all(engine.state(), &definitions),
        Request::Export { after } => export::page(engine.state(), after.as_ref()),
        Request::ListConfigured => configure::list_configured(engine.state()),
        Request::ListDifferences { after } => configure::list_differences(engine.state(), after),
        Request::SetUsers(users) => set_users(&mut engine.broker, users),
        Request::AdmitCompanyUser { user, groups, issued } => {
            engine.broker.admit_company_user(&user, groups, issued)?
        }
        Request::SetCompanySources(sources) => engine.broker.follow_company_sources(&sources),
        Request::ReclaimSpace(is_wanted) => {
            engine.storage().state.runtime.disk.reclaims_space = is_wanted;
            Response::Done
        }
        Request::DiskLow(is_low) => {
            engine.storage().state.access.is_disk_low = is_low;
            Response::Done
        }
        Request::Applying(begins) => set_applying(&mut engine.broker, begins),
        Request::SetBroker(settings) => set_broker(engine, *settings),
        Request::ExplainRight { user, right, on } => engine.state().right_of(&user, right, on)?,
        Request::Visibility { principal } => engine.state().visibility(&principal),
        Request::Grants { principal } => engine.state().grants(&principal),
        Request::Separate => separate::separate(engine)?,
        Request::Claimed { trusted, configured } => {
            engine.storage().note_claim(trusted, configured);
            Response::Status(Box::new(engine.status()))
        }
        Request::Status => Response::Status(Box::new(engine.status())),
        Request::Console(request) => return serve_console(engine, reply, request),
        other => unreachable!("{other:?} is about a store or a definition"),
    };
    Ok(Some(response))
}

/// The configuration file has these users now. Consumers who lost their right are sent away.
fn set_users(broker: &mut Broker, users: Option<BTreeMap<String, Vec<String>>>) -> Response {
    broker.storage.state.set_people(users);
    broker.review_consumers();
    // Other callers may have an outdated list: a member that begins to lead, or a start without the file.
    if broker.storage.state.runtime.is_half_applied {
        broker.disown_removed_users();
    }
    Response::Configured { created: false, changes: Vec::new() }
}

/// Half of a file may say what neither the old one nor the new one does.
fn set_applying(broker: &mut Broker, begins: bool) -> Response {
    let storage = &mut broker.storage;
    storage.state.runtime.is_half_applied = begins;
    if !begins {
        federation::on_configuration_applied(storage);
        dead_letter::note_dead_letter(storage);
        storage.wake_policies();
    }
    Response::Done
}

/// The configuration file was read again.
fn set_broker(engine: &mut Engine, settings: BrokerSettings) -> Response {
    let state = &mut engine.broker.storage.state;
    let settings = BrokerSettings { defaults: state.settings.defaults.clone(), ..settings };
    let has_new_rules = state.settings.dead_letter_rules != settings.dead_letter_rules;
    if state.settings != settings {
        state.settings = settings;
        state.parse_patterns();
        state.runtime.definitions_changed += 1;
        federation::on_settings_changed(engine.storage());
        if engine.state().stores.of_first_use() > 0 {
            engine.storage().watch_unused();
        }
    }
    if has_new_rules {
        // Those that no rule was for are looked at again.
        engine.rules = Rules::new(&engine.state().settings.dead_letter_rules);
        dead_letter::note_dead_letter(engine.storage());
    }
    Response::Configured { created: false, changes: Vec::new() }
}

fn serve_console(
    engine: &mut Engine,
    reply: u64,
    request: ConsoleRequest,
) -> Result<Option<Response>, Refusal> {
    let response = match request {
        ConsoleRequest::Send { address, message, user } => {
            send::send(&mut engine.broker, &address, &message, user)?
        }
        ConsoleRequest::CheckJoin { name, settings } => {
            joins::new_join(engine.storage(), name, settings)?;
            Response::Done
        }
        ConsoleRequest::Custody { kind, name, event } => {
            let store = stores::store_key(engine.state(), kind, &name)?;
            Response::Custody(engine.broker.clients.custody(engine.state(), store, event))
        }
        ConsoleRequest::Body { kind, name, event, range, whole } => {
            browse::body_piece(&engine.broker, (kind, &name), event, range, whole)?
        }
        ConsoleRequest::Publications { filter, from } => publications::search(engine, filter, from)?,
        ConsoleRequest::Deleted(request) => deleted::answer(engine, request)?,
        ConsoleRequest::Transactions(request) => xa::answer(&mut engine.broker, request)?,
        ConsoleRequest::Count(request) => counts::count(&mut engine.broker, request),
        ConsoleRequest::Monitor(request) => unreachable!("{request:?} is carried out with its principal"),
        ConsoleRequest::CloseClient { number, by } => counts::close_client(&mut engine.broker, number, &by)?,
        ConsoleRequest::Drain { .. }
        | ConsoleRequest::AskBroker { .. }
        | ConsoleRequest::AnswerBroker { .. } => {
            return federation::on_request(&mut engine.broker, reply, Request::Console(request));
        }
    };
    Ok(Some(response))
}

/// Whether a store is temporary, and so no business of operators' lists.
fn is_temporary(store: &Store) -> bool {
    store.owner.is_some()
}
