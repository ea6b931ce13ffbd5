//! Links as operators see them, and how they start and stop them.

use crate::admin::{FlowView, LinkOrder, LinkView, NeighbourView, Response};
use crate::engine::Engine;
use crate::link::flow::Outflow;
use crate::link::peer::connect::Link;
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use postroad_api::LinkState;
use postroad_model::definition::{Definition, Direction, Noun};
use postroad_model::id::{EventId, FlowKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Record, Removal};

impl Engine {
    pub(super) fn order_link(&mut self, name: &str, order: LinkOrder) -> Result<Response, Refusal> {
        match order {
            LinkOrder::Start => self.enable_link(name, true),
            LinkOrder::Stop => self.enable_link(name, false),
            LinkOrder::Drain => self.drain_link(name),
            LinkOrder::Resolve { queue, delivered } => self.resolve_link(name, queue.as_deref(), delivered),
        }
    }

    /// Lets a link finish what it has under way, and then stops it.
    fn drain_link(&mut self, name: &str) -> Result<Response, Refusal> {
        self.state().defined(Noun::Link, name)?;
        self.state().check_switchable(Noun::Link, name)?;
        let links = &mut self.broker.storage.state.links;
        if let Some(link) = links.names.get(name).and_then(|key| links.table.get_mut(key)) {
            link.is_draining = link.settings.enabled;
        }
        self.stop_drained_links();
        self.state().definition_response(Noun::Link, name, false)
    }

    /// Stops the links that were to finish what they had under way, and have.
    pub(crate) fn stop_drained_links(&mut self) {
        let state = self.state();
        let is_done = |link: &&Link| {
            let mut flows = state.flows_of(link);
            link.is_draining && link.conn.is_some() && flows.all(|flow| state.is_drained(flow))
        };
        let done: Vec<String> =
            state.links.table.values().filter(is_done).map(|link| link.name.to_string()).collect();
        for name in done {
            tracing::info!(link = %name, "link drained: everything that it had under way has arrived");
            if let Err(refusal) = self.enable_link(&name, false) {
                tracing::warn!(link = %name, error = %refusal, "a drained link can't be stopped");
            }
        }
    }

    /// Decides what became of messages that a neighbour was given which is gone.
    fn resolve_link(
        &mut self,
        name: &str,
        queue: Option<&str>,
        delivered: bool,
    ) -> Result<Response, Refusal> {
        self.state().defined(Noun::Link, name)?;
        let state = self.state();
        let link = state.links.named(name);
        if link.is_some_and(|link| link.conn.is_some()) {
            let text = format!("link '{name}' is connected: the neighbour itself says what it has");
            return Err(Refusal::new(Code::IllegalState, name, text));
        }
        let in_doubt = |flow: &&Outflow| flow.line.is_none() && !flow.given.is_empty();
        let flows = link.into_iter().flat_map(|link| state.flows_of(link)).filter(in_doubt);
        let named =
            |flow: &Outflow| state.store(flow.queue).map_or_else(String::new, |store| store.name.to_string());
        let flows: Vec<(String, FlowKey)> = flows.map(|flow| (named(flow), flow.key)).collect();
        let chosen = flows.iter().filter(|(of, _)| queue.is_none_or(|queue| queue == of));
        let chosen: Vec<FlowKey> = chosen.map(|(_, key)| *key).collect();
        if chosen.is_empty() {
            let others: Vec<&str> = flows.iter().map(|(queue, _)| queue.as_str()).collect();
            let others = if others.is_empty() { "no queue".to_owned() } else { others.join(", ") };
            let text = format!("nothing is in doubt there: link '{name}' has such messages of {others}");
            return Err(Refusal::new(Code::NothingInDoubt, name, text));
        }
        for key in chosen {
            let Some(flow) = self.state().links.outflows.get(&key) else { continue };
            let (queue, told) = (flow.queue, flow.told);
            let mut given: Vec<EventId> = flow.given.iter().map(|given| given.event).collect();
            given.sort_unstable();
            tracing::warn!(
                link = name,
                messages = given.len(),
                delivered,
                "an operator decided about messages in doubt"
            );
            if delivered {
                self.broker.take_out(queue, &given, Removal::Forwarded);
            } else {
                self.storage().record(Record::Answered { flow: key, stored: told }, true);
            }
        }
        self.state().definition_response(Noun::Link, name, false)
    }

    /// Starts or stops a link.
    pub(super) fn enable_link(&mut self, name: &str, enabled: bool) -> Result<Response, Refusal> {
        let defined = self.state().defined(Noun::Link, name)?;
        let made_by = defined.made_by;
        if let Definition::Link(settings) = &defined.definition
            && settings.enabled != enabled
        {
            self.state().check_switchable(Noun::Link, name)?;
            let mut settings = settings.clone();
            settings.enabled = enabled;
            let definition = Definition::Link(settings);
            self.storage().record(Record::Defined { name: name.to_owned(), definition, made_by }, true);
        }
        let links = &mut self.broker.storage.state.links;
        let mut link = links.names.get(name).and_then(|key| links.table.get_mut(key));
        if let Some(link) = &mut link {
            link.is_draining = false;
            // Also those of a link that runs already.
            link.warnings.retain(|_, _| !enabled);
        }
        if let Some(link) = link.filter(|link| enabled && link.conn.is_none()) {
            link.call_now();
        }
        self.follow_settings(name);
        // A drain may have held their messages back.
        let flows = self.state().links.named(name).into_iter().flat_map(|link| self.state().flows_of(link));
        for queue in flows.map(|flow| flow.queue).collect::<Vec<_>>() {
            self.storage().work.schedule(Task::Dispatch(queue));
        }
        self.state().definition_response(Noun::Link, name, false)
    }

    /// A link does at once what its new settings ask for, so that the answer says what is true from now on.
    pub(super) fn follow_settings(&mut self, name: &str) {
        let Some(key) = self.state().links.named(name).map(|link| link.key) else { return };
        // If it had to hang up, it calls again.
        if self.run_link(key) {
            self.run_link(key);
        }
    }
}

impl State {
    /// Refuses to delete the last link to a neighbour that may have messages which it has not confirmed: nobody could ask it.
    pub(super) fn check_nothing_in_doubt(&self, name: &str) -> Result<(), Refusal> {
        let Some(link) = self.links.named(name) else { return Ok(()) };
        let to = link.neighbour_name();
        let goes_on = |flow: &&Outflow| {
            let mut others = self.links.table.values().filter(|other| other.key != link.key);
            others.any(|other| other.neighbour_name() == to && self.may_carry(other.key, flow.key))
        };
        let messages: usize =
            self.flows_of(link).filter(|flow| !goes_on(flow)).map(|flow| flow.given.len()).sum();
        if messages == 0 {
            return Ok(());
        }
        let advice = if link.conn.is_some() {
            format!("'postroad link drain {name}' finishes them")
        } else {
            format!("start the link, or decide yourself with 'postroad link resolve {name}'")
        };
        let text = format!(
            "broker '{}' was given {messages} messages over link '{name}' and has not confirmed them: {advice}",
            to.unwrap_or_default()
        );
        Err(Refusal::new(Code::IllegalState, name, text))
    }

    /// The same for new settings with which a link would leave the flows that it has.
    pub(crate) fn check_strands_nothing(&self, name: &str, definition: &Definition) -> Result<(), Refusal> {
        let (Definition::Link(new), Some(link)) = (definition, self.links.named(name)) else { return Ok(()) };
        let is_same_neighbour = new.to.is_empty() || link.neighbour_name() == Some(&new.to);
        let serves_on = new.xmitq == link.settings.xmitq && new.direction != Direction::In;
        if !is_same_neighbour || !serves_on {
            return self.check_nothing_in_doubt(name);
        }
        let may_meet_another = new.to.is_empty() && new.address != link.settings.address;
        self.check_nothing_in_doubt(name).err().filter(|_| may_meet_another).map_or(Ok(()), |mut refusal| {
            refusal.message.push_str(". If it is the same broker at the new address, name it in 'to'");
            Err(refusal)
        })
    }

    /// Whether a flow has nothing under way, and nothing that only its link can send.
    fn is_drained(&self, flow: &Outflow) -> bool {
        let waits = |store: &Store| store.is_transmission() && store.log.len() > 0;
        // What waits on a detour has a link of its own.
        flow.given.is_empty() && !(self.is_own_flow(flow) && self.store(flow.queue).is_some_and(waits))
    }

    pub(super) fn link_view(&self, link: &Link) -> LinkView {
        let mut flows: Vec<FlowView> = self.flows_of(link).filter_map(|flow| self.flow_view(flow)).collect();
        flows.sort_by(|a, b| a.queue.cmp(&b.queue));
        LinkView {
            state: if link.is_draining { LinkState::Draining } else { link.phase.state() },
            since: link.since,
            reason: link.reason.clone(),
            warning: link.warnings.values().map(String::as_str).collect::<Vec<_>>().join("; "),
            neighbour: link.neighbour.as_ref().map(|neighbour| NeighbourView {
                name: neighbour.hello.name.clone(),
                id: neighbour.hello.id.to_string(),
                address: neighbour.address.clone(),
            }),
            forwarded_total: link.forwarded,
            duplicates_total: self.links.known_from(link.peer()),
            next_call_in_ms: link.next_call().map(|next| next.saturating_sub(self.now.mono)),
            waiting: flows.iter().map(|flow| flow.waiting).sum(),
            given: flows.iter().map(|flow| flow.given).sum(),
            oldest_ms: flows.iter().filter_map(|flow| flow.oldest_ms).max(),
            flows,
        }
    }

    /// The flows that a link carries, and those that no other link carries and that it could.
    pub(super) fn flows_of<'s>(&'s self, link: &'s Link) -> impl Iterator<Item = &'s Outflow> {
        let to = link.neighbour_name();
        let flows = self.links.outflows.values().filter(move |flow| Some(&*flow.to) == to);
        flows.filter(|flow| match flow.line {
            Some(line) => link.conn == Some(line.conn),
            None => self.may_carry(link.key, flow.key),
        })
    }

    fn flow_view(&self, flow: &Outflow) -> Option<FlowView> {
        let store = self.store(flow.queue)?;
        let given = flow.given.len() as u64;
        // On a detour only what was given counts: the rest is counted where it belongs.
        let is_own = self.is_own_flow(flow);
        let given_first = || flow.given.front().and_then(|given| store.log.get(given.event));
        let oldest = if is_own { store.log.first() } else { given_first() };
        let oldest = oldest.map(|entry| entry.event.arrived);
        Some(FlowView {
            queue: store.name.to_string(),
            waiting: if is_own { store.log.len().saturating_sub(given) } else { 0 },
            given,
            oldest_ms: oldest.map(|arrived| self.now.wall.saturating_sub(arrived)),
            refused: flow.refused.as_ref().map_or_else(String::new, |refused| refused.reason.clone()),
        })
    }

    /// Why messages can't wait for a link: something else has the name of its transmission queue (RES-7).
    pub(super) fn unservable_queue(&self, name: &str) -> Option<Refusal> {
        let served = self.links.named(name)?.served_queues();
        served.iter().find_map(|queue| self.check_transmission(queue).err())
    }
}
