//! Connection handles, and the threads that work on a connection (MQI-2, MQI-4, MQI-14).
//!
//! Each connection has a runtime without threads, which the calling thread drives, so a call wakes no other thread. Between calls, a
//! keeper thread drives it now and then for the heartbeats.

use crate::callback::Callbacks;
use crate::channel::{ConnectRequest, Plan};
use crate::reason::{Result, Warning, fail};
use crate::session::Session;
use crate::{field, ids, properties};
use libmqm_sys as mq;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, TryLockError, Weak};
use std::thread::{JoinHandle, ThreadId};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// The time between the keeper's turns.
const TICK: Duration = Duration::from_millis(250);

static CONNECTIONS: Mutex<BTreeMap<i32, Arc<Connection>>> = Mutex::new(BTreeMap::new());

/// Runs first on each thread of the library. The C interface blocks the application's signals in it.
pub static ON_THREAD_START: OnceLock<fn()> = OnceLock::new();

pub(crate) fn start_thread() {
    ON_THREAD_START.get().into_iter().for_each(|prepare| prepare());
}

thread_local! {
    static IS_IN_CALL: Cell<bool> = const { Cell::new(false) };
}

/// Marks its thread as being within a verb. A verb in a signal handler would wait for the one that it has interrupted.
struct InCall;

impl InCall {
    fn enter() -> Result<Self> {
        match IS_IN_CALL.replace(true) {
            true => Err(fail(mq::MQRC_CALL_IN_PROGRESS, "")),
            false => Ok(Self),
        }
    }
}

impl Drop for InCall {
    fn drop(&mut self) {
        IS_IN_CALL.set(false);
    }
}

/// No code leaves these states half changed, so a panic in another call does not spoil them.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A handle of any kind. One counter serves all, so that a stale handle, or one of another kind, is never valid.
pub(crate) fn next_handle() -> i32 {
    static NEXT: AtomicI32 = AtomicI32::new(0);
    (NEXT.fetch_add(1, Ordering::Relaxed) & i32::MAX) % (i32::MAX - 100) + 100
}

pub(crate) struct Connection {
    pub(crate) handle: i32,
    /// A child of `fork` must not use its parent's socket.
    process: u32,
    /// For a handle that is not shared: its thread, and what it has asked for.
    owner: Option<(ThreadId, String)>,
    id: [u8; 24],
    password: Option<String>,
    /// Whether a call waits while another thread uses the handle.
    blocks: bool,
    session: Mutex<Session>,
    pub(crate) callbacks: Callbacks,
    /// True while another thread wants the dispatcher of callbacks to stop waiting.
    pub(crate) interrupt: watch::Sender<bool>,
    keeper: Mutex<Option<(mpsc::Sender<()>, JoinHandle<()>)>>,
    runtime: Runtime,
}

impl Connection {
    pub(crate) fn of(handle: i32) -> Result<Arc<Self>> {
        let found = lock(&CONNECTIONS).get(&handle).filter(|it| it.process == std::process::id()).cloned();
        found.ok_or_else(|| fail(mq::MQRC_HCONN_ERROR, "the connection handle is not valid in this process"))
    }

    /// Runs a verb of the application.
    pub(crate) fn call<T>(handle: i32, verb: impl AsyncFnMut(&mut Session) -> Result<T>) -> Result<T> {
        let connection = Self::of(handle)?;
        connection.callbacks.check_not_active()?;
        connection.run(connection.blocks, verb)
    }

    /// Runs `verb`, and again after a reconnection.
    pub(crate) fn run<T>(
        &self,
        blocks: bool,
        mut verb: impl AsyncFnMut(&mut Session) -> Result<T>,
    ) -> Result<T> {
        let _call = InCall::enter()?;
        let mut session = match self.session.try_lock() {
            Ok(session) => session,
            Err(TryLockError::WouldBlock) if !blocks => {
                return Err(fail(mq::MQRC_CALL_IN_PROGRESS, "another thread is using the connection handle"));
            }
            Err(_) => lock(&self.session),
        };
        self.runtime.block_on(async {
            if session.reconnects() {
                // A loss that is noticed before the verb leaves no outcome in doubt. One turn polls the socket, one reads it.
                tokio::task::yield_now().await;
                tokio::task::yield_now().await;
            }
            loop {
                match verb(&mut session).await {
                    Err(failure) if failure.reason == mq::MQRC_CONNECTION_BROKEN && session.reconnects() => {
                        Box::pin(session.reconnect(self.interrupt.subscribe())).await?;
                    }
                    result => return result,
                }
            }
        })
    }
}

/// Serves a connection between calls, until `stop` is dropped. It holds no lock, so that no call finds the handle in use.
fn keep(connection: &Weak<Connection>, forwarders: &Arc<()>, stop: &mpsc::Receiver<()>) {
    start_thread();
    // The session and this thread hold two references, and each forwarding subscription one more.
    let is_forwarding = || Arc::strong_count(forwarders) > 2;
    while stop.recv_timeout(if is_forwarding() { Duration::ZERO } else { TICK })
        == Err(RecvTimeoutError::Timeout)
    {
        let Some(connection) = connection.upgrade() else { return };
        let turn = if is_forwarding() { TICK / 5 } else { Duration::from_millis(1) };
        connection.runtime.block_on(async { tokio::time::sleep(turn).await });
    }
}

/// `MQCONN` and `MQCONNX`: the handle, and the connection's id.
pub fn connect(request: &ConnectRequest) -> Result<(i32, [u8; 24], Warning)> {
    let _call = InCall::enter()?;
    let plan = Plan::of(request)?;
    let is_shared = request.options & (mq::MQCNO_HANDLE_SHARE_BLOCK | mq::MQCNO_HANDLE_SHARE_NO_BLOCK) != 0;
    // The order of a table's channels can change between two calls.
    let urls: BTreeSet<_> = plan.targets.iter().map(|target| format!("{:?}", target.options.url)).collect();
    let owner = (!is_shared).then(|| (std::thread::current().id(), format!("{} {urls:?}", request.manager)));
    let process = std::process::id();
    let is_same = |it: &&Arc<Connection>| owner.is_some() && it.owner == owner && it.process == process;
    let earlier: Vec<_> = lock(&CONNECTIONS).values().filter(is_same).cloned().collect();
    let password = plan.targets.first().and_then(|it| it.options.url.password.clone());
    for earlier in earlier {
        // Callbacks hold the session while they wait.
        let is_broken = earlier.session.try_lock().is_ok_and(|session| session.is_broken());
        // Subprograms connect again to share their caller's unit of work. Another password must be checked, though.
        if !is_broken && earlier.password == password {
            return Ok((earlier.handle, earlier.id, Some(mq::MQRC_ALREADY_CONNECTED)));
        }
    }
    let no_resources = |error: std::io::Error| fail(mq::MQRC_RESOURCE_PROBLEM, error.to_string());
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder
        .on_thread_start(start_thread)
        .enable_io()
        .enable_time()
        .thread_keep_alive(Duration::ZERO)
        .max_io_events_per_tick(16);
    let runtime = builder.build().map_err(no_resources)?;
    let id = ids::fresh();
    let session = runtime.block_on(Box::pin(Session::connect(plan)))?;
    let (handle, forwarders) = (next_handle(), Arc::clone(&session.forwarders));
    let connection = Arc::new(Connection {
        handle,
        process,
        owner,
        id,
        password,
        blocks: request.options & mq::MQCNO_HANDLE_SHARE_NO_BLOCK == 0,
        session: Mutex::new(session),
        callbacks: Callbacks::default(),
        interrupt: watch::Sender::new(false),
        keeper: Mutex::new(None),
        runtime,
    });
    let (weak, (stop, stopped)) = (Arc::downgrade(&connection), mpsc::channel());
    let keeper = std::thread::Builder::new().name("mqi-keeper".to_owned());
    *lock(&connection.keeper) =
        Some((stop, keeper.spawn(move || keep(&weak, &forwarders, &stopped)).map_err(no_resources)?));
    lock(&CONNECTIONS).insert(handle, connection);
    Ok((handle, id, None))
}

/// `MQDISC`. It commits the unit of work, as in IBM MQ, and the handle is gone even if that fails.
pub fn disconnect(handle: i32) -> Result<Warning> {
    // The last callbacks may call verbs, so this only checks.
    drop(InCall::enter()?);
    let connection = Connection::of(handle)?;
    crate::callback::end_all(&connection);
    let ended = connection.run(connection.blocks, async |session| Ok(session.end().await))?;
    lock(&CONNECTIONS).remove(&handle);
    properties::forget(handle);
    let keeper = lock(&connection.keeper).take();
    if let Some((stop, thread)) = keeper {
        drop(stop);
        thread.join().map_err(|_| fail(mq::MQRC_UNEXPECTED_ERROR, "the connection thread failed"))?;
    }
    match ended {
        Err(failure) if failure.reason == mq::MQRC_BACKED_OUT => Ok(Some(failure.reason)),
        other => other.map(|()| None),
    }
}

/// `MQCMIT`.
pub fn commit(handle: i32) -> Result<()> {
    Connection::call(handle, async |session| session.commit().await)
}

/// `MQBACK`.
pub fn back_out(handle: i32) -> Result<()> {
    Connection::call(handle, async |session| session.back_out().await)
}

/// `MQBEGIN`, which fails as it does in IBM's clients.
pub fn begin(handle: i32) -> Result<()> {
    Connection::of(handle)?;
    Err(fail(
        mq::MQRC_ENVIRONMENT_ERROR,
        "global units of work (XA) are not supported: use the syncpoint options and MQCMIT",
    ))
}

/// `MQSTAT`.
pub fn status(handle: i32, kind: i32, status: &mut mq::MQSTS) -> Result<()> {
    Connection::call(handle, async |session| {
        (status.CompCode, status.Reason) = (mq::MQCC_OK, mq::MQRC_NONE);
        match kind {
            mq::MQSTAT_TYPE_ASYNC_ERROR => {
                let puts = std::mem::take(&mut session.asynchronous_puts);
                (status.PutSuccessCount, status.PutWarningCount, status.PutFailureCount) =
                    (puts.succeeded, 0, puts.failed);
                if let Some((reason, object)) = puts.first_failure {
                    (status.CompCode, status.Reason) = (mq::MQCC_FAILED, reason);
                    field::set(&mut status.ObjectName, object);
                }
            }
            mq::MQSTAT_TYPE_RECONNECTION | mq::MQSTAT_TYPE_RECONNECTION_ERROR => {
                field::set(&mut status.ObjectQMgrName, &session.broker);
                if session.is_broken() {
                    (status.CompCode, status.Reason) = match session.reconnects() {
                        true => (mq::MQCC_WARNING, mq::MQRC_RECONNECTING),
                        false => (mq::MQCC_FAILED, mq::MQRC_RECONNECT_FAILED),
                    };
                }
            }
            _ => return Err(fail(mq::MQRC_STAT_TYPE_ERROR, format!("{kind} is not a valid status type"))),
        }
        Ok(())
    })
}
