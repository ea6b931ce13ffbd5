//! Operators' requests: define, show, purge, browse, delete.

mod browse;
mod configure;
mod counts;
mod dead_letters;
mod definitions;
pub(crate) mod deleted;
mod excerpt;
mod interest;
mod joins;
mod kept_readers;
mod links;
mod network;
mod object_changes;
mod objects;
mod publications;
pub(crate) mod retire;
mod routes;
pub(crate) mod rules;
mod scheduled;
mod send;
mod separate;
mod stores;
mod topics;
mod views;

use crate::admin::{ConsoleRequest, Request, Response, StatusView};
use crate::engine::Engine;
use crate::manage::rules::Rules;
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use postroad_model::refusal::Refusal;
use postroad_model::settings::BrokerSettings;
use postroad_record::MadeBy;
use postroad_resolver::Intent;
use std::collections::BTreeMap;

impl Engine {
    /// Carries out one request; `None` if it is answered later.
    pub(crate) fn administer(&mut self, reply: u64, request: Request) -> Option<Result<Response, Refusal>> {
        self.carry_out(reply, request).transpose()
    }

    fn carry_out(&mut self, reply: u64, request: Request) -> Result<Option<Response>, Refusal> {
        let response = match request {
            Request::PutChannel { name, settings } => self.put_channel(&name, settings, MadeBy::Operator)?,
            Request::PutQueue { name, settings, force } => self.put_queue_asked(&name, settings, force)?,
            Request::ShowStore { kind, name } => self.show_store(kind, &name)?,
            Request::ListStores { kind, after, limit } => self.list_stores(kind, after.as_deref(), limit),
            Request::DeleteStore { kind, name, cascade, force, discard } => {
                self.delete_store(kind, &name, cascade, force, discard)?
            }
            Request::PurgeStore { kind, name, selection } => {
                return self.purge_store(reply, kind, &name, selection);
            }
            Request::BrowseStore { kind, name, selection, page } => {
                self.browse_store(kind, &name, &selection, &page)?
            }
            Request::Resend { queue, selection, to } => self.resend(&queue, &selection, &to)?,
            Request::ListScheduled { kind, name, page } => self.list_scheduled(kind, &name, &page)?,
            Request::CancelScheduled { kind, name, number } => {
                self.storage().cancel_scheduled(kind, &name, number)?
            }
            Request::CreateObject { channel, name, settings } => {
                return self.create_native(reply, &channel, &name, settings);
            }
            Request::ShowObject { channel, owner, name } => {
                return self.show_object(reply, &channel, owner, &name);
            }
            Request::ListObjects { channel } => return self.list_objects(reply, channel.as_deref()),
            Request::DeleteObject { channel, owner, name, force } => {
                self.delete_object(&channel, owner, &name, force)?
            }
            Request::ChangeObject { channel, owner, name, change } => {
                return self.change_object(reply, &channel, owner, &name, change);
            }
            Request::PurgeObject { channel, owner, name, selection } => {
                return self.purge_object(reply, &channel, owner, &name, selection);
            }
            Request::BrowseObject { channel, owner, name, selection, page } => {
                self.browse_object(&channel, owner, &name, &selection, &page)?
            }
            Request::CreateJoin { name, settings } => {
                self.storage().create_join(name, settings, MadeBy::Operator)?
            }
            Request::AlterJoin { name, settings } => self.storage().alter_join_asked(&name, settings)?,
            Request::ShowJoin { name } => self.state().show_join(&name)?,
            Request::ListJoins { store } => self.state().list_joins(store.as_deref())?,
            Request::DeleteJoin { name, drain } => return self.delete_join(reply, &name, drain),
            Request::EnableJoin { name, enabled } => self.switch_join(&name, enabled)?,
            Request::PutDefinition { name, definition } => self.put_definition(&name, definition)?,
            Request::DeleteDefinition { noun, name } => self.delete_definition(noun, name)?,
            Request::Interest(request) => self.state().answer_interest(request)?,
            Request::ShowDefinition { noun, name } => self.state().definition_response(noun, &name, false)?,
            Request::ListDefinitions { noun, after, limit } => {
                self.state().list_definitions(noun, after, limit)
            }
            other => return self.carry_out_for_broker(reply, other),
        };
        Ok(Some(response))
    }

    /// Carries out a request about the broker as a whole, its network and its configuration.
    fn carry_out_for_broker(&mut self, reply: u64, request: Request) -> Result<Option<Response>, Refusal> {
        let response = match request {
            Request::Link { name, order } => self.order_link(&name, order)?,
            Request::Explain { address, intent } => {
                Response::Explained(Box::new(self.explained(&address, intent)?))
            }
            Request::Trace { address, verbose } => {
                let explanation = self.explained(&address, Intent::Put)?;
                self.storage().trace_address(reply, &explanation, verbose);
                return Ok(None);
            }
            Request::Topic(request) => self.answer_about_topics(request)?,
            Request::Network(request) => return self.answer_network(reply, request),
            Request::Configure(written) => self.configure_thing(*written)?,
            Request::Unconfigure { noun, name } => self.unconfigure(noun, &name),
            Request::ListConfigured => self.state().list_configured(),
            Request::ListDifferences { after } => self.state().list_differences(after),
            Request::SetUsers(users) => self.set_users(users),
            Request::AdmitCompanyUser { user, groups } => self.broker.admit_company_user(&user, groups)?,
            Request::DiskLow(is_low) => {
                self.storage().state.access.is_disk_low = is_low;
                Response::Done
            }
            Request::Applying(begins) => self.set_applying(begins),
            Request::SetBroker(settings) => self.set_broker(&settings),
            Request::ExplainRight { user, right, on } => self.state().right_of(&user, right, on)?,
            Request::Separate => self.separate()?,
            Request::Claimed { trusted } => {
                self.storage().state.note_claim(trusted);
                Response::Status(Box::new(self.status()))
            }
            Request::Status => Response::Status(Box::new(self.status())),
            Request::Console(request) => return self.serve_console(reply, request),
            other => unreachable!("{other:?} is about a store or a definition"),
        };
        Ok(Some(response))
    }

    /// The configuration file has these users now. Consumers who lost their right are sent away.
    fn set_users(&mut self, users: Option<BTreeMap<String, Vec<String>>>) -> Response {
        self.broker.storage.state.set_people(users);
        self.broker.review_consumers();
        Response::Configured { created: false, changes: Vec::new() }
    }

    /// Half of a file may say what neither the old one nor the new one does.
    fn set_applying(&mut self, begins: bool) -> Response {
        let storage = self.storage();
        storage.state.is_half_applied = begins;
        if !begins {
            storage.state.links.interest.look_again();
            storage.work.schedule(Task::Talk);
            storage.note_dead_letter();
        }
        Response::Done
    }

    /// The configuration file was read again.
    fn set_broker(&mut self, settings: &BrokerSettings) -> Response {
        let state = &mut self.broker.storage.state;
        let has_new_rules = state.settings.dead_letter_rules != settings.dead_letter_rules;
        if state.settings.follow(settings) {
            state.definitions_changed += 1;
            let channels = state.channels.keys().cloned();
            channels.for_each(|channel| state.links.interest.look_at(channel));
            self.storage().work.schedule(Task::Talk);
        }
        if has_new_rules {
            // Those that no rule was for are looked at again.
            self.rules = Rules::new(&settings.dead_letter_rules);
            self.storage().note_dead_letter();
        }
        Response::Configured { created: false, changes: Vec::new() }
    }

    fn serve_console(&mut self, reply: u64, request: ConsoleRequest) -> Result<Option<Response>, Refusal> {
        let response = match request {
            ConsoleRequest::Send { address, message, user } => self.send(&address, &message, user)?,
            ConsoleRequest::CheckJoin { name, settings } => {
                self.storage().new_join(name, settings)?;
                Response::Done
            }
            ConsoleRequest::Custody { kind, name, event } => {
                let store = self.state().store_key(kind, &name)?;
                Response::Custody(self.broker.clients.custody(self.state(), store, event))
            }
            ConsoleRequest::Publications { filter, from } => publications::search(self, filter, from)?,
            ConsoleRequest::Deleted(request) => deleted::answer(self, request)?,
            ConsoleRequest::Count(request) => self.count(request),
            ConsoleRequest::CloseClient { number, by } => self.close_client(number, &by)?,
            ConsoleRequest::AskBroker { broker, text } => {
                return Ok(self.storage().ask_broker(reply, broker, text));
            }
            ConsoleRequest::AnswerBroker { number, text } => self.storage().answer_broker(number, text),
        };
        Ok(Some(response))
    }

    /// The broker's identity and state.
    #[must_use]
    pub fn status(&self) -> StatusView {
        StatusView {
            name: self.state().settings.name.clone(),
            broker_id: uuid::Uuid::from_bytes(self.state().broker_id).to_string(),
            connections: self.broker.clients.conns.len(),
            channels: self.state().channels.len(),
            queues: self.state().queues.len(),
            joins: self.state().joins.values().filter(|join| join.interested.is_none()).count(),
            links: self.state().links.table.len(),
            links_down: self.state().links.named_where(|link| !link.runs()),
            links_warned: self.state().links.named_where(|link| !link.warnings.is_empty()),
            unserved: self.state().unserved_queues(),
            absent: self.state().absent_brokers(),
            named_objects: self.state().objects.len(),
            events: self
                .state()
                .stores
                .awake()
                .filter(|store| !store.deleted)
                .map(|store| store.log.len())
                .sum(),
            messages: self.state().bodies.len(),
            message_bytes: self.state().bodies.bytes(),
            disk_full: self.state().disk_full,
            dead_letter_queue: self.state().settings.dead_letter_queue.clone(),
            jobs: self.state().job_views(|_| true),
        }
    }
}

impl State {
    /// Whether a store is temporary, and so no business of operators' lists.
    fn is_temporary(store: &Store) -> bool {
        store.owner.is_some()
    }
}
