//! How handlers reach the engine: a bounded queue of requests, each with the place for its answer.

use crate::handoff::bridges::Bridges;
use crate::handoff::visible::{FilteredPage, Visible};
use crate::startup::define::ReadFile;
use postroad_api::ask::Ask;
use postroad_api::{Access, AccessKind, OnLoss, Origin, Reload, Request, Response};
use postroad_config::Config;
use postroad_model::refusal::{Code, Refusal};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard, mpsc, oneshot};

/// Time limit for reading the state before a change: on a full disk the answer may never come, and others wait.
const READ_WITHIN: Duration = Duration::from_secs(10);

/// One request and where its answer goes.
pub type AdminCall = (Box<Request>, oneshot::Sender<Result<Response, Refusal>>);

/// The paused joins that run only until what waits has been forwarded.
type Drained = BTreeSet<String>;

/// Somebody wants the configuration file to be read again, and waits for what came of it or why it can't be used.
pub type ReloadCall = oneshot::Sender<Result<Reload, String>>;

/// The flags of `config reload`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReloadFlags {
    /// Stored messages may be discarded.
    pub(crate) discard: bool,
    /// Run-time changes are undone, and definitions that the file lacks are deleted.
    pub(crate) sync: bool,
}

impl ReloadFlags {
    /// The treatment of backlogs whose definitions the reload removes.
    pub(crate) const fn on_loss(self) -> OnLoss {
        match self {
            Self { discard: true, .. } => OnLoss::Discard,
            Self { sync: true, .. } => OnLoss::Refuse,
            _ => OnLoss::Keep,
        }
    }
}

/// Asks the engine on behalf of operators. Clones share one queue, and change definitions one after the other.
#[derive(Clone, Debug)]
pub struct AdminHandle {
    sender: mpsc::Sender<AdminCall>,
    changes: Arc<Mutex<Drained>>,
    file: Arc<std::sync::Mutex<Arc<ReadFile>>>,
    reloads: Option<mpsc::Sender<ReloadCall>>,
    /// Held for the whole of an operator's reload.
    reloading: Arc<Mutex<()>>,
    /// The flags of that reload.
    reload_flags: Arc<std::sync::Mutex<ReloadFlags>>,
    /// The connections of bridges.
    pub(crate) bridges: Bridges,
    /// The principal whose permissions the requests need; `None` for the broker's own requests.
    principal: Option<Arc<str>>,
    /// Where the principal has logged in.
    origin: Origin,
    /// The names that responses may contain.
    pub(crate) visible: Visible,
    /// The place for the accesses of its requests, if they are audited.
    accesses: Option<Accesses>,
}

/// The accesses that the engine has granted for one request of an operator, each with its number of changed messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct Accesses(Arc<std::sync::Mutex<Vec<Granted>>>);

type Granted = (Access, Option<u64>);

impl Accesses {
    fn add(&self, access: Access, response: &Response) {
        let count = match response {
            Response::Purged { purged: count } | Response::Resent { resent: count, .. } => Some(*count),
            _ => None,
        };
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push((access, count));
    }

    /// Removes those of one kind.
    pub(crate) fn take(&self, kind: AccessKind) -> Vec<Granted> {
        let mut all = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        all.extract_if(.., |(access, _)| access.kind == kind).collect()
    }
}

/// Why a request has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// The engine refused it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The engine is not running: the broker starts or stops.
    #[error("the broker is starting or stopping: try again")]
    Stopped,
    /// The engine did not answer in time, and nothing was changed.
    #[error("the broker is too busy to respond, and no changes were made: check its log")]
    Busy,
    /// The engine's answer does not fit the request: a fault in the broker.
    #[error("unexpected response type from the broker: please report this")]
    OddAnswer,
}

impl AdminHandle {
    /// A handle on the queue whose other end the engine's owner reads. Each call is to be answered once its records
    /// are durable; one that is dropped unanswered gives [`AdminError::Stopped`]. The queue is bounded: when it is
    /// full, handlers wait.
    #[must_use]
    pub fn new(sender: mpsc::Sender<AdminCall>) -> Self {
        Self {
            sender,
            changes: Arc::default(),
            file: Arc::default(),
            reloads: None,
            reloading: Arc::default(),
            reload_flags: Arc::default(),
            bridges: Bridges::default(),
            principal: None,
            origin: Origin::Local,
            visible: Visible::default(),
            accesses: None,
        }
    }

    /// The same handle, which notes the accesses of its requests.
    pub(crate) fn audited(self, accesses: &Accesses) -> Self {
        Self { accesses: Some(accesses.clone()), ..self }
    }

    /// A handle with the permissions of a principal.
    pub(crate) fn acting_as(&self, principal: &str, origin: Origin) -> Self {
        Self { principal: Some(principal.into()), origin, ..self.unrestricted() }
    }

    /// The principal whose permissions the requests need.
    pub(crate) fn principal(&self) -> Option<&str> {
        self.principal.as_deref()
    }

    /// The same handle, whose responses have only the names that its principal may view.
    pub(crate) async fn filtered(mut self) -> Result<Self, AdminError> {
        if let Some(principal) = self.principal() {
            self.visible = Visible(self.ask(postroad_api::ask::visibility(principal.to_owned())).await?);
        }
        Ok(self)
    }

    /// A handle with all permissions, for responses that are not passed on to the caller as they are.
    pub(crate) fn unrestricted(&self) -> Self {
        Self { principal: None, visible: Visible::default(), ..self.clone() }
    }

    /// The same handle, and where requests to read the configuration file again arrive.
    #[must_use]
    pub fn with_reloads(self) -> (Self, mpsc::Receiver<ReloadCall>) {
        let (sender, calls) = mpsc::channel(1);
        (Self { reloads: Some(sender), ..self }, calls)
    }

    /// Has the configuration file read again.
    ///
    /// # Errors
    /// Why the file can't be used, or that nobody reads one here.
    pub(crate) async fn reload(&self, flags: ReloadFlags) -> Result<Reload, AdminError> {
        let (answer, answered) = oneshot::channel();
        let reloads = self.reloads.as_ref().ok_or(AdminError::Stopped)?;
        let _turn = self.reloading.lock().await;
        *self.reload_flags.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = flags;
        let outcome = async { reloads.send(answer).await.ok().and(answered.await.ok()) }.await;
        outcome
            .ok_or(AdminError::Stopped)?
            .map_err(|why| Refusal::new(Code::BadValue, "configuration", why).into())
    }

    /// The flags of the reload that an operator has requested. They apply to no other reload.
    pub(crate) fn take_reload_flags(&self) -> ReloadFlags {
        std::mem::take(&mut self.reload_flags.lock().unwrap_or_else(std::sync::PoisonError::into_inner))
    }

    /// The configuration file as it was read last.
    pub(crate) fn file(&self) -> Arc<ReadFile> {
        // A panic with the lock left either the old file or the new one, both whole.
        Arc::clone(&self.file.lock().unwrap_or_else(std::sync::PoisonError::into_inner))
    }

    /// Keeps what a file says, once it is applied.
    pub(crate) fn read_file(&self, config: &Config, outcome: &Reload) {
        let next = Arc::new(self.file().then(config, outcome));
        *self.file.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = next;
    }

    /// Asks, and waits for the answer.
    ///
    /// # Errors
    /// The engine's refusal, or that there is no engine to answer.
    pub async fn ask<T>(&self, Ask { name, request, read, .. }: Ask<T>) -> Result<T, AdminError> {
        typed(name, read, self.request_visible(request).await?)
    }

    /// A response with only the names that the principal may view.
    async fn request_visible(&self, request: Request) -> Result<Response, AdminError> {
        if self.visible.is_all() {
            return self.request(request).await;
        }
        let mut page = FilteredPage::new(request);
        loop {
            let added = match self.request(page.request()).await {
                Ok(response) => page.add(&self.visible, response),
                Err(AdminError::Refused(refusal)) => Err(refusal),
                Err(other) => return Err(other),
            };
            if let Some(complete) = added.map_err(|refusal| page.conceal(refusal))? {
                return Ok(complete);
            }
        }
    }

    /// As [`AdminHandle::ask`], but a broker that does not answer soon is busy.
    pub(crate) async fn ask_in_time<T>(&self, ask: Ask<T>) -> Result<T, AdminError> {
        tokio::time::timeout(READ_WITHIN, self.ask(ask)).await.map_err(|_| AdminError::Busy)?
    }

    /// As [`AdminHandle::ask`], with the untyped response.
    ///
    /// # Errors
    /// As [`AdminHandle::ask`].
    pub async fn request(&self, request: Request) -> Result<Response, AdminError> {
        self.answer(self.send(request).await?).await
    }

    /// Begins a change of a definition, once nobody else is at one. Without this, a change of one setting that read the
    /// others before somebody else changed them would write them back.
    pub(crate) async fn change(&self) -> Change<'_> {
        Change { handle: self, drained: self.changes.lock().await }
    }

    async fn send(&self, request: Request) -> Result<Answer, AdminError> {
        let (answer, answered) = oneshot::channel();
        let is_about_bridge = Bridges::are_meant_by(&request);
        let request = match &self.principal {
            Some(principal) => Request::As {
                principal: principal.to_string(),
                origin: self.origin.clone(),
                request: Box::new(request),
            },
            None => request,
        };
        let request = if self.accesses.is_some() { Request::Audited(Box::new(request)) } else { request };
        self.sender.send((Box::new(request), answer)).await.map_err(|_| AdminError::Stopped)?;
        // Here, because the operator may not wait for the answer. The reactor's question comes behind this request.
        if is_about_bridge {
            self.bridges.changed.send_modify(|count| *count += 1);
        }
        Ok(answered)
    }

    async fn answer(&self, answered: Answer) -> Result<Response, AdminError> {
        Ok(match (answered.await.map_err(|_| AdminError::Stopped)??, &self.accesses) {
            (Response::Audited(audited), Some(accesses)) => {
                let (access, response) = *audited;
                accesses.add(access, &response);
                response
            }
            (response, _) => response,
        })
    }
}

type Answer = oneshot::Receiver<Result<Response, Refusal>>;

/// The one place where a response becomes the answer that its request declares.
pub(crate) fn typed<T>(
    name: &str,
    read: fn(Response) -> Option<T>,
    response: Response,
) -> Result<T, AdminError> {
    read(response).ok_or_else(|| {
        tracing::error!(request = name, "unexpected response type from the engine");
        AdminError::OddAnswer
    })
}

/// A change of a definition, while nobody else makes one.
pub(crate) struct Change<'a> {
    handle: &'a AdminHandle,
    drained: MutexGuard<'a, Drained>,
}

impl Change<'_> {
    /// Reads what the change goes out from.
    ///
    /// # Errors
    /// As [`AdminHandle::ask`], or that the answer takes too long.
    pub(crate) async fn read<T>(&self, ask: Ask<T>) -> Result<T, AdminError> {
        self.handle.ask_in_time(ask).await
    }

    /// Asks for the change, and waits for the answer. The engine takes requests in the order in which they were sent,
    /// so the next change begins without the answer, which may never come on a full disk.
    ///
    /// # Errors
    /// As [`AdminHandle::ask`].
    pub(crate) async fn ask<T>(self, Ask { name, request, read, .. }: Ask<T>) -> Result<T, AdminError> {
        typed(name, read, self.request(request).await?)
    }

    /// The same for those who read the response themselves.
    pub(crate) async fn request(self, request: Request) -> Result<Response, AdminError> {
        let answered = self.handle.send(request).await?;
        let handle = self.handle;
        drop(self);
        let mut response = handle.answer(answered).await?;
        handle.visible.filter(&mut response)?;
        Ok(response)
    }

    /// The configuration file as it was read last.
    pub(crate) fn file(&self) -> Arc<ReadFile> {
        self.handle.file()
    }

    /// Notes that a paused join is about to run only until what waits has been forwarded.
    pub(crate) fn begin_drain(&mut self, join: &str) {
        self.drained.insert(join.to_owned());
    }

    /// A join is told whether it is to run. `true` if it was being drained: from now on it is not.
    pub(crate) fn end_drain(&mut self, join: &str) -> bool {
        self.drained.remove(join)
    }
}
