//! The engine: commands in, effects and records out, tasks in between.

mod checkpoint;
mod costly;
mod generation;
mod handover;
mod invariants;
pub(crate) mod journal;
mod lifecycle;
mod replay;
pub(crate) mod salvage;

use crate::broker::Broker;
use crate::client::composite::turns;
use crate::client::{Clients, arguments, presence, sign_on, watch};
use crate::command::Command;
use crate::federation;
use crate::manage::object_pages::ObjectOrder;
use crate::manage::rules::Rules;
use crate::manage::{bridges, rules, waiting};
use crate::message::Reads;
use crate::report::Reporter;
use crate::scheduler::output::Output;
use crate::scheduler::{Now, Task, Work};
use crate::session::SessionManager;
use crate::state::State;
use crate::state::clock::REVIEW_MS;
use crate::state::draft::Draft;
use crate::state::runtime::Runtime;
use crate::storage::Storage;
use crate::store::{Kind, Store, unused};
use crate::subscription::leftover;
use crate::topic::mq::command;
use crate::topic::mq::ineffective::Warned;
use crate::transaction::Transactions;
use crate::transaction::coordinator::Coordinator;
use postroad_model::id::StoreKey;
use postroad_model::settings::BrokerSettings;
use postroad_record::Fact;
use std::sync::Arc;

/// Stores whose events are cooled in one turn.
const STORES_COOLED: usize = 4;

/// The deterministic heart of a broker: no I/O, no clock, no threads. The same commands at the same times give
/// the same effects, byte for byte.
#[derive(Debug)]
pub struct Engine {
    /// Stores and clients.
    pub(crate) broker: Broker,
    /// Rules for dead letters.
    pub(crate) rules: Rules,
    /// The order of the latest list of named objects, which its next pages use.
    pub(crate) object_order: ObjectOrder,
    /// The checkpoint that is being encoded.
    pub(crate) draft: Option<Box<Draft>>,
    /// See [`Self::checkpoint_work`].
    pub(crate) checkpoint_work: u64,
    /// The steps that pass before the invariants are checked again. `None` if they are not checked.
    steps_until_check: Option<usize>,
}

impl Engine {
    /// An empty broker. `seed` is fresh randomness of this start: store identities are drawn from it.
    #[must_use]
    pub fn new(settings: BrokerSettings, seed: [u8; 16]) -> Self {
        let mut storage = Storage { state: State::new(settings), work: Work::new(seed) };
        storage.state.fanout.filters.reseed(u64::from_le_bytes([0, 1, 2, 3, 4, 5, 6, 7].map(|at| seed[at])));
        Self {
            broker: Broker {
                storage,
                clients: Clients::default(),
                reads: Reads::default(),
                warned: Warned::default(),
                transactions: Transactions::default(),
            },
            rules: Rules::default(),
            object_order: ObjectOrder::default(),
            draft: None,
            checkpoint_work: 0,
            steps_until_check: cfg!(test).then_some(0),
        }
    }

    /// Handles one command; its records are one step, or several where many messages would make that too large.
    pub fn handle(&mut self, now: Now, command: Command) {
        self.storage().set_now(now);
        self.perform(command);
        watch::tell_of_stores(&mut self.broker);
        self.storage().work.commit();
        self.check_invariants_if_enabled();
    }

    /// Whether a command must wait, because this broker is a leaf that has yet to hear of its session or subscription. The caller keeps
    /// it and the later commands of its connection, and asks again. The wait ends within five seconds.
    #[inline]
    pub fn must_wait(&mut self, now: Now, command: &Command) -> bool {
        federation::holds_command(&mut self.broker, now, command)
    }

    /// Does up to `budget` pieces of waiting work; whether more can run now.
    pub fn run(&mut self, now: Now, budget: usize) -> bool {
        self.storage().set_now(now);
        self.storage().ring_timers();
        self.broker.feed_starved();
        self.broker.watch_memory();
        crate::client::holdings::watch(&mut self.broker);
        self.storage().watch_indexes();
        let State { runtime: Runtime { key_memory, .. }, stores, now, .. } = &mut self.broker.storage.state;
        key_memory.count(stores, *now);
        key_memory.free_discarded();
        self.state().turn.begin_turn();
        let left_out = self.state().turn.take_left_out();
        if left_out > 0 {
            tracing::warn!(
                left_out,
                "selector evaluation limit exceeded for messages with large properties: they match no consumer, and become dead letters of joins and durable subscriptions"
            );
        }
        // Commands have searched the index of filters in their own time.
        self.state().fanout.filters.take_steps();
        self.run_tasks(budget);
        if self.broker.next_costly_task().is_some() {
            self.run_costly_tasks(budget);
        }
        self.broker.review_delivery_memory();
        self.broker.has_tasks() || self.state().runtime.key_memory.has_work()
    }

    /// Runs tasks in their order. While costly work waits, and for one round after it, those of clients may look at little:
    /// clients can have thousands of tasks, and a task that comes behind them must not wait a turn for each.
    fn run_tasks(&mut self, budget: usize) {
        for _ in 0..budget {
            let Storage { state, work } = self.storage();
            if state.turn.is_turn_over() {
                return;
            }
            let Some(task) = work.tasks.pop_front() else { return };
            let follows_costly = work.round > 0 || !work.costly.is_empty();
            work.round = work.round.saturating_sub(1);
            let is_of_client = match task {
                Task::FanOut(store) => state.fanout.log != Some(store),
                _ => matches!(task, Task::Dispatch(_) | Task::Feed(_) | Task::Browse(_)),
            };
            self.do_piece(task, follows_costly && is_of_client);
            let Storage { state, work } = self.storage();
            if is_of_client && !follows_costly && state.turn.have_looked_enough() {
                work.round = work.tasks.len();
            }
        }
    }

    /// Goes on with costly work, if each of the other tasks had its turn since the last time.
    ///
    /// Thousands of tasks may wait, so only the first keeps messages in memory. It keeps its place while they are read.
    fn run_costly_tasks(&mut self, budget: usize) {
        let Storage { state, work } = self.storage();
        if work.round > 0 && !work.tasks.is_empty() {
            return;
        }
        state.turn.begin_turn();
        for _ in 0..budget {
            let Some(task) = self.broker.next_costly_task() else { break };
            self.storage().work.costly.pop_front();
            let reads = std::mem::take(&mut self.storage().work.costly_reads);
            self.do_piece(task, false);
            if reads < self.broker.reads_for_one_turn(task) {
                self.storage().work.put_first(task);
                self.storage().work.costly_reads = reads + 1;
            }
            if self.state().turn.is_turn_over() {
                break;
            }
        }
        self.storage().work.round = self.storage().work.tasks.len();
    }

    fn do_piece(&mut self, task: Task, is_quick: bool) {
        self.storage().work.queued.remove(&task);
        self.state().turn.set_quick(is_quick);
        let more = self.run_task(task);
        let Storage { state, work } = self.storage();
        // All publications on topics share one task, so that never waits with the costly ones.
        let is_shared = matches!(task, Task::FanOut(store) if state.fanout.log == Some(store));
        let is_costly =
            state.turn.have_looked_enough() && !is_shared && (more || work.queued.contains(&task));
        if is_costly {
            work.put_off(task);
        } else if more {
            work.schedule(task);
        }
        state.turn.set_quick(false);
        self.broker.had_its_turn(task);
        watch::tell_of_stores(&mut self.broker);
        self.storage().work.commit();
        self.check_invariants_if_enabled();
    }

    /// Moves what the last turns produced into `out`, which must be empty.
    pub fn take_output(&mut self, out: &mut Output) {
        self.broker.send_loads();
        waiting::retry_requests(self);
        self.storage().keep_requests();
        watch::tell_of_stores(&mut self.broker);
        let limits = self.state().body_limits();
        self.broker.storage.state.bodies.evict(limits);
        self.cool_some_stores();
        let State { stores, now, .. } = &mut self.broker.storage.state;
        stores.rest_some(now.mono);
        std::mem::swap(&mut self.storage().work.out, out);
    }

    /// Moves what there is so far into `out`, behind what is in it, in the midst of a turn.
    pub fn take_so_far(&mut self, out: &mut Output) {
        out.append(&mut self.storage().work.out);
    }

    /// Steps that [`Self::take_output`] would give now.
    #[must_use]
    pub const fn steps_waiting(&self) -> usize {
        self.broker.storage.work.out.steps.len()
    }

    /// Cools the events of a few stores, each in its turn.
    fn cool_some_stores(&mut self) {
        for _ in 0..STORES_COOLED {
            let Some(store) = self.broker.storage.state.stores.first_from(self.broker.reads.cool_from) else {
                self.broker.reads.cool_from = StoreKey(0);
                return;
            };
            store.log.cool();
            self.broker.reads.cool_from = StoreKey(store.key.0.saturating_add(1));
        }
    }

    /// The monotonic time at which `run` is to be called next, if nothing else happens before.
    #[must_use]
    pub fn next_deadline(&self) -> Option<u64> {
        if self.broker.has_tasks() {
            return Some(self.state().now.mono);
        }
        let wall =
            self.broker.storage.work.wall_timers.first().map(|&(at, _)| {
                self.state().now.mono.saturating_add(at.saturating_sub(self.state().now.wall))
            });
        let mono = self.broker.storage.work.mono_timers.first().map(|&(at, _)| at);
        [wall, mono].into_iter().flatten().min()
    }

    /// Bytes that messages may take in memory.
    #[must_use]
    pub const fn memory_limit(&self) -> u64 {
        self.broker.storage.state.settings.memory
    }

    /// Bytes of the messages held, each counted once, wherever they are.
    #[must_use]
    pub const fn message_bytes(&self) -> u64 {
        self.state().bodies.bytes()
    }

    /// Gives the hash tables another seed. Nothing that can be seen may change by it, which is what a simulator tries.
    pub fn rehash(&mut self, seed: u64) {
        self.storage().state.fanout.filters.reseed(seed);
        self.broker.storage.state.stores.change_awake(|store| {
            if let Kind::Channel(channel) = &mut store.kind {
                channel.readers.filtered.reseed(seed);
            }
        });
    }

    /// Says whether the disk has no room for more.
    pub const fn set_disk_full(&mut self, full: bool) {
        self.broker.storage.state.runtime.disk.is_full = full;
    }

    /// The durable state, to look at.
    pub(crate) const fn state(&self) -> &State {
        &self.broker.storage.state
    }

    /// The stores with the step under way.
    pub(crate) const fn storage(&mut self) -> &mut Storage {
        &mut self.broker.storage
    }

    #[expect(clippy::too_many_lines, reason = "it names every command, so that none is forgotten")]
    fn perform(&mut self, command: Command) {
        if !crate::access::commands::admit(&mut self.broker, &command) {
            return;
        }
        match command {
            Command::Connect { conn, client } => self.broker.connect(conn, client),
            Command::Disconnect { conn } => self.broker.disconnect(conn),
            Command::SetDisconnectCause { conn, cause } => self.broker.set_disconnect_cause(conn, cause),
            Command::Flush { conn } => self.broker.flush_replies(conn),
            Command::Bridge { conn, ask } => bridges::perform(&mut self.broker, conn, *ask),
            Command::SignOn { conn, client } => sign_on::sign_on(&mut self.broker, conn, *client),
            Command::SignOff { conn, link } => sign_on::sign_off(&mut self.broker, conn, link),
            Command::WatchTemporaries { conn, link } => self.broker.watch_temporaries(conn, link),
            Command::Watch { conn, link, watch } => {
                watch::watch(&mut self.broker, conn, link, watch.map(|it| *it));
            }
            Command::AnnounceProducer { conn, label, destination } => {
                presence::announce(&mut self.broker, conn, label, destination);
            }
            Command::PublishOnce { producer, tag, message, number } => {
                self.broker.publish_once(producer, tag, message, &number);
            }
            Command::Commit(commit) => Coordinator::new(&mut self.broker).commit_with(*commit),
            Command::Xa { conn, tag, order } => Coordinator::new(&mut self.broker).xa(conn, tag, *order),
            Command::OpenProducer { conn, link, target } => self.broker.open_producer(conn, link, &target),
            Command::Publish { producer, tag, message, settled, txn: None } => {
                self.broker.publish(producer, tag, message, settled);
            }
            Command::PublishToEach(send) => Coordinator::new(&mut self.broker).publish_to_each(*send),
            Command::DeclareQueue { conn, wanted } => {
                arguments::declare(&mut self.broker, conn, &wanted.0, &wanted.1);
            }
            Command::KeepTemporary(maker) => self.broker.keep_temporary(maker),
            Command::CloseProducer { producer } => self.broker.close_producer(producer),
            Command::OpenConsumer { conn, link, spec } => self.broker.open_consumer(conn, link, &spec),
            Command::Credit { consumer, limit, drain } => self.broker.credit(consumer, limit, drain),
            Command::AcknowledgeIndividually { consumer } => self.broker.acknowledge_individually(consumer),
            Command::Settle { consumer, first, last, outcome, confirm, txn: None } => {
                self.broker.settle(consumer, first, last, outcome, confirm);
                self.storage().watch_indexes();
            }
            Command::Publish { producer, tag, message, settled, txn: Some(txn) } => {
                Coordinator::new(&mut self.broker).publish(producer, tag, *message, settled, txn);
            }
            Command::Settle { consumer, first, last, outcome, confirm, txn: Some(txn) } => {
                Coordinator::new(&mut self.broker).settle(consumer, (first, last), outcome, confirm, txn);
            }
            Command::Declare { conn, link, tag } => {
                Coordinator::new(&mut self.broker).declare(conn, link, tag);
            }
            Command::Discharge { conn, link, tag, txn, end } => {
                Coordinator::new(&mut self.broker).discharge((conn, link), tag, txn, end);
            }
            Command::TolerateRefusals { conn, txn } => {
                Coordinator::new(&mut self.broker).tolerate_refusals(conn, txn);
            }
            Command::MarkRollbackOnly { conn, txn, refusal } => {
                Coordinator::new(&mut self.broker).spoil(conn, txn, refusal);
            }
            Command::Confirm { conn, link, tag } => self.broker.confirm_outcomes(conn, link, tag),
            Command::CloseCoordinator { conn, link } => Coordinator::new(&mut self.broker).close(conn, link),
            Command::Written { conn, bytes } => self.broker.written(conn, bytes),
            Command::CloseConsumer { consumer, mode, leftover } => {
                self.broker.close_consumer(consumer, mode, leftover);
                self.storage().watch_indexes();
            }
            Command::FindSubscription { conn, link, name, global } => {
                self.broker.find_subscription(conn, link, &name, global);
            }
            Command::ExpireSubscription { conn, name } => self.broker.expire_subscription(conn, &name),
            Command::DeleteSubscription { conn, link, name, global } => {
                self.broker.delete_subscription(conn, link, &name, global);
            }
            link @ (Command::Link { .. }
            | Command::CallerRefused { .. }
            | Command::LinkLost { .. }
            | Command::Line { .. }
            | Command::Foreign { .. }
            | Command::CallFailed { .. }
            | Command::OpenFlow { .. }
            | Command::ForgetFlow { .. }
            | Command::Arrive { .. }
            | Command::Flow { .. }
            | Command::ControlReceived { .. }) => federation::on_command(&mut self.broker, link),
            Command::Loaded { loaded } => {
                self.broker.take_loaded(loaded);
                waiting::retry_requests(self);
            }
            Command::Session { conn, ask } => SessionManager::new(&mut self.broker).perform(conn, *ask),
            Command::Admin { reply, request } => {
                self.state().turn.begin_turn();
                waiting::take_request(self, reply, *request);
            }
        }
    }

    fn run_task(&mut self, task: Task) -> bool {
        if !self.is_current(task) {
            return false;
        }
        match task {
            Task::Dispatch(store) if self.state().takes_commands(store) => {
                command::run_commands(&mut self.broker, store)
            }
            Task::Dispatch(store) if federation::holds_dispatch(self.storage(), store) => false,
            Task::Dispatch(store) => self.broker.dispatch_queue(store),
            Task::FanOut(store) => self.broker.fan_out(store),
            Task::Feed(reader) => self.broker.feed(reader),
            Task::Join(join) => self.broker.run_join(join),
            Task::Trim(store) => self.broker.trim(store),
            Task::Expire(store) => self.broker.expire(store),
            Task::Evict(store) => self.broker.evict(store),
            Task::Reap(store) => self.broker.reap(store),
            Task::Lapse(object) => self.broker.lapse(object),
            Task::DeleteUnused => unused::delete_some(&mut self.broker),
            Task::Limit(object) => self.broker.apply_limits(object),
            Task::LapseAll => self.broker.expire_after_start(),
            Task::Rebalance(store) => self.broker.rebalance_groups(store),
            Task::RetryCopies(store) => self.broker.retry_copies(store),
            Task::Undelay(store) => self.storage().undelay(store),
            Task::Due(store) => self.broker.release_due(store),
            Task::Browse(consumer) => self.broker.feed_browser(consumer),
            Task::EndTurn(composite) => {
                turns::end_turn(&mut self.broker, composite);
                false
            }
            Task::Unblock(store) => self.broker.unblock(store),
            Task::Release(store) => self.broker.release_producers(store),
            Task::Job(job) => self.broker.run_job(job),
            Task::BacklogCount(number) => self.broker.go_on_counting(number),
            // `retry_requests` and `review_delivery_memory` carry these out.
            Task::Request(_) | Task::DeliveryMemory => false,
            Task::PlanRoutes(_) | Task::Link(_) | Task::Talk | Task::Retire => {
                federation::run_task(&mut self.broker, task)
            }
            Task::Compact => self.broker.compact(),
            Task::Carry => self.broker.carry_loaded(),
            Task::Spill => self.broker.spill(),
            Task::MeasureIndexes => self.storage().measure_indexes(),
            Task::ApplyRules => rules::apply_rules(self),
            Task::Report => Reporter::new(&mut self.broker).run(),
            Task::Trigger(queue) => crate::trigger::run(&mut self.broker, queue),
            Task::Sessions => SessionManager::new(&mut self.broker).run(),
            Task::ForgetDelays => self.storage().forget_delays(),
            Task::ClockSteps => self.review_clock_steps(),
            Task::Leftovers => leftover::sweep(&mut self.broker),
            Task::ApplyPolicies => crate::manage::policies::apply_some(&mut self.broker),
            Task::Replenish(producer) => {
                self.broker.replenish(producer, self.broker.storage.work.step_under_way());
                false
            }
            Task::EndIdle => {
                Coordinator::new(&mut self.broker).end_idle();
                false
            }
        }
    }

    /// Whether the thing that a task is about is still there: it may have been deleted while the task waited. All that a task
    /// does relies on this.
    fn is_current(&self, task: Task) -> bool {
        let state = self.state();
        match task {
            Task::Feed(reader) => state.readers.get(reader).is_some(),
            Task::Join(join) => state.joins.contains_key(&join),
            Task::Lapse(object) | Task::Limit(object) => state.objects.contains_key(&object),
            Task::Browse(consumer) => self.broker.clients.consumers.get(consumer).is_some(),
            // A store in memory leaves its number to the next one, which may be of the other kind.
            Task::FanOut(key) | Task::Trim(key) => {
                state.store(key).is_some_and(|store| !store.deleted && store.channel().is_some())
            }
            Task::Dispatch(key) | Task::Undelay(key) | Task::Rebalance(key) => {
                state.store(key).is_some_and(|store| !store.deleted && store.is_queue())
            }
            // A job removes the events of a deleted store.
            _ => task.store().is_none_or(|key| state.store(key).is_some_and(|store| !store.deleted)),
        }
    }
}

impl Engine {
    /// Forgets the steps of the clock when no message from before them is left.
    pub(crate) fn review_clock_steps(&mut self) -> bool {
        let Storage { state, work } = &mut self.broker.storage;
        if state.stores.awake().any(Store::predates_step)
            || self.broker.transactions.predates(&state.clock_steps)
        {
            work.wake_by(state.now.mono.saturating_add(REVIEW_MS), Task::ClockSteps);
            return false;
        }
        let stepped = state.stores.awake().filter(|store| store.durations.predates_step(0));
        for key in stepped.map(|store| store.key).collect::<Vec<StoreKey>>() {
            state.stores[key].durations.forget_steps();
        }
        state.clock_steps = Arc::default();
        self.storage().record_fact(Fact::ClockSteps(None));
        false
    }
}
