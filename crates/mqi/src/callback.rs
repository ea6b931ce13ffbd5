//! `MQCB` and `MQCTL`: a dispatcher gets messages for the registered consumers, and calls them one at a time (MQI-17).

use crate::connection::{Connection, lock};
use crate::get::{BROWSE, Get, Received, UNDER_CURSOR, check_get, reader_for};
use crate::reader::{POLL, Wait};
use crate::reason::{Failure, Result, check_options, fail, require};
use crate::session::Session;
use crate::{field, log};
use futures_util::future::select_all;
use libmqm_sys as mq;
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{JoinHandle, ThreadId};
use std::time::Duration;
use tokio::time::Instant;

/// The key of the event handler among the consumers.
const HANDLER: i32 = mq::MQHO_NONE;
const CALLS: i32 = mq::MQCBDO_START_CALL
    | mq::MQCBDO_STOP_CALL
    | mq::MQCBDO_REGISTER_CALL
    | mq::MQCBDO_DEREGISTER_CALL
    | mq::MQCBDO_EVENT_CALL;

/// The message of a callback.
pub struct Delivered {
    /// Its descriptor.
    pub md: mq::MQMD,
    /// The options of its get.
    pub gmo: mq::MQGMO,
    /// Its data.
    pub data: Vec<u8>,
}

/// The application's function. It gets the connection handle, the message if there is one, and the context.
pub type Callback = Arc<dyn Fn(i32, Option<&mut Delivered>, &mut mq::MQCBC) + Send + Sync>;

#[derive(Clone)]
struct Consumer {
    function: Callback,
    /// The address of `CallbackArea`.
    area: usize,
    options: i32,
    capacity: usize,
    md: mq::MQMD,
    gmo: mq::MQGMO,
    is_suspended: bool,
    /// Its last call has told it that gets are inhibited.
    is_inhibited: bool,
    /// When it is told that there is no message.
    idle_at: Option<Instant>,
}

impl Consumer {
    /// Starts its wait interval. Without `MQGMO_WAIT` it hears of an empty queue once after each message.
    fn wait(&mut self, had_message: bool) {
        let ms = if self.gmo.Options & mq::MQGMO_WAIT == 0 { 0 } else { self.gmo.WaitInterval };
        let ms = u64::try_from(ms).ok().filter(|ms| *ms > 0 || had_message);
        self.idle_at = ms.map(|ms| Instant::now() + Duration::from_millis(ms));
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Stopped,
    Started,
    Suspended,
}

#[derive(Default)]
struct Control {
    phase: Phase,
    consumers: BTreeMap<i32, Consumer>,
    /// The address of `ConnectionArea`.
    area: usize,
    /// The thread that dispatches, until it has made its last call.
    dispatcher: Option<ThreadId>,
    thread: Option<JoinHandle<()>>,
    /// The dispatcher is getting a message or calling the application.
    is_busy: bool,
}

impl Control {
    fn is_dispatcher(&self) -> bool {
        self.dispatcher == Some(std::thread::current().id())
    }

    fn active(&self) -> Vec<(i32, Consumer)> {
        let active = self.consumers.iter().filter(|(handle, it)| **handle != HANDLER && !it.is_suspended);
        active.map(|(handle, it)| (*handle, it.clone())).collect()
    }
}

/// The callbacks of a connection.
#[derive(Default)]
pub(crate) struct Callbacks {
    control: Mutex<Control>,
    changed: Condvar,
}

impl Callbacks {
    /// While consumers run, only their callbacks may use the connection.
    pub(crate) fn check_not_active(&self) -> Result<()> {
        let control = lock(&self.control);
        require(
            control.phase != Phase::Started || control.is_dispatcher(),
            mq::MQRC_HCONN_ASYNC_ACTIVE,
            "callbacks are active: suspend or stop them with MQCTL first",
        )
    }

    fn wait_while<'c>(
        &self,
        control: MutexGuard<'c, Control>,
        holds: impl FnMut(&mut Control) -> bool,
    ) -> MutexGuard<'c, Control> {
        self.changed.wait_while(control, holds).unwrap_or_else(PoisonError::into_inner)
    }
}

/// The facts of one call of the application.
#[derive(Default)]
struct Call {
    kind: i32,
    completion: i32,
    reason: i32,
    state: i32,
    message: Option<(Delivered, usize)>,
}

impl Call {
    fn event(completion: i32, reason: i32, state: i32) -> Self {
        Self { kind: mq::MQCBCT_EVENT_CALL, completion, reason, state, message: None }
    }
}

impl Connection {
    /// Calls a consumer, without any lock: it may call every verb.
    fn invoke(&self, handle: i32, consumer: &Consumer, mut call: Call) {
        let area = lock(&self.callbacks.control).area;
        let lengths = call.message.as_ref().map_or((0, 0), |(message, length)| (*length, message.data.len()));
        let mut context = mq::MQCBC {
            StrucId: Default::default(),
            Version: mq::MQCBC_VERSION_2,
            CallType: call.kind,
            Hobj: handle,
            CallbackArea: std::ptr::with_exposed_provenance_mut(consumer.area),
            ConnectionArea: std::ptr::with_exposed_provenance_mut(area),
            CompCode: call.completion,
            Reason: call.reason,
            State: call.state,
            DataLength: field::length(lengths.0),
            BufferLength: field::length(lengths.1),
            Flags: mq::MQCBCF_NONE,
            ReconnectDelay: mq::MQRD_NO_DELAY,
        };
        field::set(&mut context.StrucId, mq::MQCBC_STRUC_ID.to_bytes());
        (consumer.function)(self.handle, call.message.as_mut().map(|(message, _)| message), &mut context);
        let mut control = lock(&self.callbacks.control);
        if context.ConnectionArea.addr() != area {
            control.area = context.ConnectionArea.expose_provenance();
        }
        if let Some(known) =
            control.consumers.get_mut(&handle).filter(|_| context.CallbackArea.addr() != consumer.area)
        {
            known.area = context.CallbackArea.expose_provenance();
        }
    }

    /// Makes a call of this kind to each consumer that has asked for it with `option`.
    fn announce(&self, option: i32, kind: i32) {
        let consumers = lock(&self.callbacks.control).consumers.clone();
        for (handle, consumer) in consumers.iter().filter(|(_, it)| it.options & option != 0) {
            self.invoke(*handle, consumer, Call { kind, ..Call::default() });
        }
    }

    /// Tells the event handler of the connection's state. Without one, a failure goes to every consumer.
    fn report(&self, completion: i32, reason: i32, state: i32) {
        let consumers = lock(&self.callbacks.control).consumers.clone();
        let tells_all = completion == mq::MQCC_FAILED && !consumers.contains_key(&HANDLER);
        for (handle, consumer) in &consumers {
            if *handle == HANDLER || tells_all || consumer.options & mq::MQCBDO_EVENT_CALL != 0 {
                self.invoke(*handle, consumer, Call::event(completion, reason, state));
            }
        }
    }

    /// Serves the consumers until the connection is stopped. With `ends_when_idle`, also until none is active.
    fn dispatch(&self, ends_when_idle: bool) -> Result<()> {
        self.announce(mq::MQCBDO_START_CALL, mq::MQCBCT_START_CALL);
        let (mut last, mut result) = (HANDLER, Ok(()));
        while result.is_ok() {
            let mut control = lock(&self.callbacks.control);
            control.is_busy = false;
            self.callbacks.changed.notify_all();
            control = self.callbacks.wait_while(control, |it| it.phase == Phase::Suspended);
            if control.phase == Phase::Stopped {
                break;
            }
            control.is_busy = true;
            self.interrupt.send_replace(false);
            let mut active = control.active();
            drop(control);
            // Consumers take turns.
            active.sort_by_key(|(handle, _)| (*handle <= last, *handle));
            result = require(!ends_when_idle || !active.is_empty(), mq::MQRC_NO_CALLBACKS_ACTIVE, "")
                .and_then(|()| self.serve(&active))
                .map(|served| last = served.unwrap_or(last));
        }
        if let Err(failure) = result.as_ref().map_err(Clone::clone)
            && failure.reason != mq::MQRC_NO_CALLBACKS_ACTIVE
        {
            log::report("a callback", &failure);
            lock(&self.callbacks.control).phase = Phase::Stopped;
            self.report(mq::MQCC_FAILED, failure.reason, mq::MQCS_STOPPED);
        }
        self.announce(mq::MQCBDO_STOP_CALL, mq::MQCBCT_STOP_CALL);
        let mut control = lock(&self.callbacks.control);
        (control.phase, control.dispatcher, control.is_busy) = (Phase::Stopped, None, false);
        self.interrupt.send_replace(false);
        self.callbacks.changed.notify_all();
        result
    }

    /// Makes at most one call to a consumer, and returns its handle. It fails only if the connection has.
    fn serve(&self, active: &[(i32, Consumer)]) -> Result<Option<i32>> {
        let next = self.run(true, async |session| match std::mem::take(&mut session.has_reconnected) {
            true => Ok(Err(mq::MQRC_RECONNECTED)),
            false => session.next_call(self, active).await.map(Ok),
        });
        let (at, call) = match next {
            Ok(Ok(Some(found))) => found,
            Ok(Ok(None)) | Err(Failure { reason: mq::MQRC_CALL_INTERRUPTED, .. }) => return Ok(None),
            Ok(Err(event)) => {
                self.report(mq::MQCC_OK, event, mq::MQCS_NONE);
                return Ok(None);
            }
            Err(failure) => return Err(failure),
        };
        let (handle, consumer) = &active[at];
        let had_message = call.message.is_some();
        if let Some(known) = lock(&self.callbacks.control).consumers.get_mut(handle) {
            known.is_suspended = call.state == mq::MQCS_SUSPENDED_USER_ACTION;
            known.is_inhibited = call.state == mq::MQCS_SUSPENDED_TEMPORARY;
            if known.gmo.Options & BROWSE != 0 && call.kind == mq::MQCBCT_MSG_NOT_REMOVED {
                known.gmo.Options = known.gmo.Options & !BROWSE | mq::MQGMO_BROWSE_NEXT;
            }
        }
        self.invoke(*handle, consumer, call);
        lock(&self.callbacks.control).consumers.entry(*handle).and_modify(|known| known.wait(had_message));
        Ok(Some(*handle))
    }
}

/// The call for a consumer's failure, unless that is one of the connection.
fn failed(failure: Failure) -> Result<Call> {
    if failure.reason == mq::MQRC_CONNECTION_BROKEN {
        return Err(failure);
    }
    log::report("a callback", &failure);
    Ok(Call::event(mq::MQCC_FAILED, failure.reason, mq::MQCS_SUSPENDED_USER_ACTION))
}

impl Session {
    /// The call for a consumer's next message, if there is one now.
    async fn try_consumer(
        &mut self,
        connection: i32,
        (handle, consumer): &(i32, Consumer),
    ) -> Result<Option<Call>> {
        let Consumer { mut md, mut gmo, capacity, .. } = *consumer;
        let get = Get { md: &mut md, gmo: &mut gmo, capacity, wait: Wait::No };
        let Received { data, length, warning } = match self.get(connection, *handle, get).await {
            Err(failure) if failure.reason == mq::MQRC_NO_MSG_AVAILABLE => return Ok(None),
            Err(Failure { reason: reason @ mq::MQRC_GET_INHIBITED, .. }) => {
                let call = Call::event(mq::MQCC_WARNING, reason, mq::MQCS_SUSPENDED_TEMPORARY);
                return Ok((!consumer.is_inhibited).then_some(call));
            }
            Err(failure) => return failed(failure).map(Some),
            Ok(received) => received,
        };
        let is_left = warning == Some(mq::MQRC_TRUNCATED_MSG_FAILED);
        Ok(Some(Call {
            kind: if is_left || gmo.Options & BROWSE != 0 {
                mq::MQCBCT_MSG_NOT_REMOVED
            } else {
                mq::MQCBCT_MSG_REMOVED
            },
            completion: warning.map_or(mq::MQCC_OK, |_| mq::MQCC_WARNING),
            reason: warning.unwrap_or_default(),
            state: if is_left { mq::MQCS_SUSPENDED_USER_ACTION } else { mq::MQCS_NONE },
            message: Some((Delivered { md, gmo, data }, length)),
        }))
    }

    /// The next call, with the index of its consumer. `None` if the wait has ended without one.
    async fn next_call(
        &mut self,
        connection: &Connection,
        active: &[(i32, Consumer)],
    ) -> Result<Option<(usize, Call)>> {
        for (at, consumer) in active.iter().enumerate() {
            if let Some(call) = self.try_consumer(connection.handle, consumer).await? {
                return Ok(Some((at, call)));
            }
            if consumer.1.idle_at.is_some_and(|at| at <= Instant::now()) {
                return Ok(Some((
                    at,
                    Call::event(mq::MQCC_FAILED, mq::MQRC_NO_MSG_AVAILABLE, mq::MQCS_NONE),
                )));
            }
        }
        let Some(at) = self.await_arrival(connection, active).await? else { return Ok(None) };
        Ok(self.try_consumer(connection.handle, &active[at]).await?.map(|call| (at, call)))
    }

    /// Waits until one consumer has a message, and returns its index. The others have neither credit nor a message afterwards.
    async fn await_arrival(
        &mut self,
        connection: &Connection,
        active: &[(i32, Consumer)],
    ) -> Result<Option<usize>> {
        let mut until = active.iter().filter_map(|(_, it)| it.idle_at).min();
        let mut readers = Vec::new();
        for (handle, object) in &mut self.objects {
            let Some(at) = active.iter().position(|(known, _)| known == handle) else { continue };
            let Some((reader, wanted)) = reader_for(object, &active[at].1.md, &active[at].1.gmo) else {
                continue;
            };
            // A browser is not woken, and a match at a subscription would be woken again and again by what it passes over.
            let has_match =
                active[at].1.md.MsgId != crate::ids::NONE || active[at].1.md.CorrelId != crate::ids::NONE;
            if active[at].1.is_inhibited {
                until = until.into_iter().chain([Instant::now() + POLL * 5]).min();
            } else if wanted.after.is_none()
                && !(has_match && reader.is_subscription())
                && reader.offer_credit().is_ok()
            {
                readers.push((at, reader));
            } else {
                until = until.into_iter().chain([Instant::now() + POLL]).min();
            }
        }
        let mut interrupt = connection.interrupt.subscribe();
        let arrival = async {
            if readers.is_empty() {
                return std::future::pending().await;
            }
            let (arrived, first, _) =
                select_all(readers.iter_mut().map(|(_, reader)| Box::pin(reader.arrival()))).await;
            (first, arrived)
        };
        let first = tokio::select! {
            first = arrival => Some(first),
            () = until.map_or(Wait::Unlimited, Wait::Until).over() => None,
            _ = interrupt.wait_for(|is_interrupted| *is_interrupted) => None,
            error = self.client.failed() => return Err(error.into()),
        };
        let first = first.map(|(first, _)| readers.swap_remove(first).0);
        for (_, reader) in readers {
            // A link that has failed holds nothing, and its next get reports why.
            drop(reader.withdraw_credit(&self.client).await);
        }
        tokio::task::yield_now().await;
        Ok(first)
    }
}

/// `MQCB`. `descriptors` are those of the gets, which a message consumer needs.
pub fn manage_callback(
    (connection, handle): (i32, i32),
    operation: i32,
    cbd: &mq::MQCBD,
    function: Option<Callback>,
    descriptors: (Option<mq::MQMD>, Option<mq::MQGMO>),
) -> Result<()> {
    let connection = Connection::of(connection)?;
    connection.callbacks.check_not_active()?;
    let key = match cbd.CallbackType {
        mq::MQCBT_EVENT_HANDLER => HANDLER,
        mq::MQCBT_MESSAGE_CONSUMER => {
            Connection::call(connection.handle, async |it| it.object(handle).map(|_| handle))?
        }
        _ => return Err(fail(mq::MQRC_CALLBACK_TYPE_ERROR, "CallbackType is not valid")),
    };
    let unknown = || fail(mq::MQRC_CALLBACK_NOT_REGISTERED, "");
    match operation {
        mq::MQOP_DEREGISTER => forget(&connection, key).then_some(()).ok_or_else(unknown),
        mq::MQOP_SUSPEND | mq::MQOP_RESUME if key != HANDLER => {
            let mut control = lock(&connection.callbacks.control);
            let consumer = control.consumers.get_mut(&key).ok_or_else(unknown)?;
            consumer.is_suspended = operation == mq::MQOP_SUSPEND;
            consumer.wait(false);
            Ok(())
        }
        _ if operation & !mq::MQOP_SUSPEND == mq::MQOP_REGISTER => {
            let mut consumer = consumer(&connection, key, cbd, function, descriptors)?;
            consumer.is_suspended = operation & mq::MQOP_SUSPEND != 0;
            consumer.wait(false);
            let is_new =
                lock(&connection.callbacks.control).consumers.insert(key, consumer.clone()).is_none();
            if is_new && consumer.options & mq::MQCBDO_REGISTER_CALL != 0 {
                connection.invoke(key, &consumer, Call { kind: mq::MQCBCT_REGISTER_CALL, ..Call::default() });
            }
            Ok(())
        }
        _ => Err(fail(mq::MQRC_OPERATION_ERROR, "the Operation parameter is not valid")),
    }
}

fn consumer(
    connection: &Connection,
    key: i32,
    cbd: &mq::MQCBD,
    function: Option<Callback>,
    (md, gmo): (Option<mq::MQMD>, Option<mq::MQGMO>),
) -> Result<Consumer> {
    check_options(cbd.Options, CALLS | mq::MQCBDO_FAIL_IF_QUIESCING, &[])
        .map_err(|it| Failure { reason: mq::MQRC_CBD_OPTIONS_ERROR, ..it })?;
    require(
        field::bytes(&cbd.CallbackName).is_empty(),
        mq::MQRC_MODULE_NOT_FOUND,
        "CallbackName is not supported: set CallbackFunction",
    )?;
    require(
        cbd.MaxMsgLength >= mq::MQCBD_FULL_MSG_LENGTH,
        mq::MQRC_MAX_MSG_LENGTH_ERROR,
        "MaxMsgLength is negative",
    )?;
    require(gmo.is_some() || key == HANDLER, mq::MQRC_GMO_ERROR, "a message consumer requires an MQGMO")?;
    let gmo = gmo.unwrap_or(libmqm_default::MQGMO_DEFAULT);
    if key != HANDLER {
        require(
            gmo.Options & UNDER_CURSOR == 0,
            mq::MQRC_OPTIONS_ERROR,
            "a consumer can't use the message-under-cursor options",
        )?;
        Connection::call(connection.handle, async |session| check_get(session.object(key)?, &gmo))?;
    }
    Ok(Consumer {
        function: function
            .ok_or_else(|| fail(mq::MQRC_CALLBACK_ROUTINE_ERROR, "CallbackFunction is null"))?,
        area: cbd.CallbackArea.expose_provenance(),
        options: cbd.Options,
        capacity: cbd.MaxMsgLength.try_into().unwrap_or(usize::MAX),
        md: md.unwrap_or(mq::MQMD { Version: mq::MQMD_VERSION_2, ..libmqm_default::MQMD_DEFAULT }),
        gmo,
        is_suspended: false,
        is_inhibited: false,
        idle_at: None,
    })
}

/// Deregisters the consumer of a handle; false if it has none.
pub(crate) fn forget(connection: &Connection, handle: i32) -> bool {
    let consumer = lock(&connection.callbacks.control).consumers.remove(&handle);
    if let Some(consumer) = consumer.as_ref().filter(|it| it.options & mq::MQCBDO_DEREGISTER_CALL != 0) {
        connection.invoke(handle, consumer, Call { kind: mq::MQCBCT_DEREGISTER_CALL, ..Call::default() });
    }
    consumer.is_some()
}

/// Stops and deregisters all callbacks.
pub(crate) fn end_all(connection: &Connection) {
    halt(connection, Phase::Stopped);
    let handles: Vec<i32> = lock(&connection.callbacks.control).consumers.keys().copied().collect();
    for handle in handles {
        forget(connection, handle);
    }
}

/// Stops or suspends the dispatcher, and waits for it, unless this is one of its callbacks.
fn halt(connection: &Connection, phase: Phase) {
    let mut control = lock(&connection.callbacks.control);
    if control.dispatcher.is_some() && control.phase != Phase::Stopped {
        control.phase = phase;
    }
    if control.is_dispatcher() {
        return;
    }
    connection.interrupt.send_replace(true);
    connection.callbacks.changed.notify_all();
    control = connection.callbacks.wait_while(control, |it| match phase {
        Phase::Stopped => it.dispatcher.is_some(),
        _ => it.is_busy && it.phase != Phase::Started,
    });
    connection.interrupt.send_replace(false);
    let ended = control.thread.take_if(|_| phase == Phase::Stopped);
    drop(control);
    if ended.is_some_and(|thread| thread.join().is_err()) {
        log::notice("the callback thread failed");
    }
}

/// `MQCTL`.
pub fn control(handle: i32, operation: i32, ctlo: &mq::MQCTLO) -> Result<()> {
    let connection = Connection::of(handle)?;
    check_options(ctlo.Options, mq::MQCTLO_THREAD_AFFINITY | mq::MQCTLO_FAIL_IF_QUIESCING, &[])?;
    let mut control = lock(&connection.callbacks.control);
    match operation {
        mq::MQOP_START | mq::MQOP_START_WAIT => {
            require(
                control.phase == Phase::Stopped && !control.is_dispatcher(),
                mq::MQRC_HCONN_ASYNC_ACTIVE,
                "the connection is already started",
            )?;
            control = connection
                .callbacks
                .wait_while(control, |it| it.dispatcher.is_some() && it.phase == Phase::Stopped);
            require(
                control.dispatcher.is_none(),
                mq::MQRC_HCONN_ASYNC_ACTIVE,
                "the connection is already started",
            )?;
            let mut dispatcher = std::thread::current().id();
            if operation == mq::MQOP_START {
                let own = Arc::clone(&connection);
                // The dispatcher has reported a failure to the callbacks.
                let thread = std::thread::Builder::new()
                    .name("mqi-callbacks".to_owned())
                    .stack_size(8 << 20)
                    .spawn(move || {
                        crate::connection::start_thread();
                        drop(own.dispatch(false));
                    });
                let thread = thread.map_err(|error| fail(mq::MQRC_RESOURCE_PROBLEM, error.to_string()))?;
                dispatcher = thread.thread().id();
                control.thread = Some(thread);
            }
            (control.phase, control.dispatcher, control.is_busy) = (Phase::Started, Some(dispatcher), true);
            control.area = ctlo.ConnectionArea.expose_provenance();
            control.consumers.values_mut().for_each(|consumer| consumer.wait(false));
            drop(control);
            if operation == mq::MQOP_START { Ok(()) } else { connection.dispatch(true) }
        }
        mq::MQOP_SUSPEND | mq::MQOP_RESUME if control.phase == Phase::Stopped => {
            Err(fail(mq::MQRC_OPERATION_NOT_ALLOWED, ""))
        }
        mq::MQOP_RESUME => {
            control.phase = Phase::Started;
            connection.callbacks.changed.notify_all();
            Ok(())
        }
        mq::MQOP_SUSPEND | mq::MQOP_STOP => {
            drop(control);
            halt(&connection, if operation == mq::MQOP_STOP { Phase::Stopped } else { Phase::Suspended });
            Ok(())
        }
        _ => Err(fail(mq::MQRC_OPERATION_ERROR, "the Operation parameter is not valid")),
    }
}
