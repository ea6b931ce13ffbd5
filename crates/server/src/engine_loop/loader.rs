//! The threads that read messages back from the journal, so that a slow disk holds up neither sockets nor engine.

use crate::cluster::MemberGate;
use crate::handoff::{EngineHandle, Input};
use postroad_durable::{read_messages, try_read_messages};
use postroad_engine::{Loaded, Wanted};
use postroad_journal::Reader;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc as blocking};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The pause before a failed read is repeated.
pub(crate) const RETRY: Duration = Duration::from_millis(100);
/// The time after which a member asks the others for messages that it fails to read.
const ASK_OTHERS_AFTER: Duration = Duration::from_secs(1);
/// The same if the whole disk fails. By then the leader has handed over, if another member can lead.
const HANDED_OVER_AFTER: Duration = Duration::from_secs(10);
/// The time for which a read must fail, while other parts of the disk can be read, before its message counts as damaged.
const GIVE_UP_AFTER: Duration = Duration::from_secs(60);

/// Reads messages in the order in which they are asked for. Those that fail are retried on a second thread.
#[derive(Debug)]
pub(crate) struct Loader {
    /// `None` only while the threads are being ended.
    requests: Option<blocking::Sender<Vec<Wanted>>>,
    is_ending: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Loader {
    /// Starts the threads; what they read goes to `engine`. Damaged messages are read at the members behind `gate`.
    ///
    /// # Errors
    /// If the system gives no thread.
    pub(crate) fn start(reader: Reader, engine: EngineHandle, gate: Option<MemberGate>) -> io::Result<Self> {
        let (requests, inbox) = blocking::channel::<Vec<Wanted>>();
        let (retries, failures) = blocking::channel::<Vec<Wanted>>();
        let is_ending = Arc::new(AtomicBool::new(false));
        let retry_all = {
            let (reader, engine, is_ending) = (reader.clone(), engine.clone(), Arc::clone(&is_ending));
            move || {
                let mut reader = PatientReader::new(&reader, gate.as_ref());
                let read = |wanted: Vec<_>| reader.read(&wanted, || is_ending.load(Ordering::Relaxed));
                failures.into_iter().map_while(read).for_each(|loaded| engine.send(Input::Loaded(loaded)));
            }
        };
        let read_all = move || {
            for wanted in inbox {
                let mut loaded = read_messages(&reader, &wanted);
                let failed = wanted.iter().zip(&loaded).filter(|(_, read)| read.bytes.is_err());
                let failed: Vec<_> = failed.map(|(wanted, _)| *wanted).collect();
                loaded.retain(|read| read.bytes.is_ok());
                engine.send(Input::Loaded(loaded));
                if !failed.is_empty() && retries.send(failed).is_err() {
                    return;
                }
            }
        };
        let named = |name: &str| std::thread::Builder::new().name(format!("postroad-{name}"));
        let threads = vec![named("loader").spawn(read_all)?, named("reread").spawn(retry_all)?];
        Ok(Self { requests: Some(requests), is_ending, threads })
    }

    /// Has messages read.
    pub(crate) fn load(&self, wanted: Vec<Wanted>) {
        if let Some(requests) = &self.requests {
            // The thread ends only with the engine.
            let _ = requests.send(wanted);
        }
    }
}

impl Drop for Loader {
    fn drop(&mut self) {
        self.requests = None;
        self.is_ending.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // The thread does not panic; and if it had, there would be nothing left to do for it.
            let _ = thread.join();
        }
    }
}

/// Reads messages until the result is final, here or at the members behind a gate.
pub(crate) struct PatientReader<'r> {
    reader: &'r Reader,
    gate: Option<&'r MemberGate>,
    /// An error has lasted, so the others are asked at once from then on.
    has_asked_others: bool,
}

impl<'r> PatientReader<'r> {
    pub(crate) const fn new(reader: &'r Reader, gate: Option<&'r MemberGate>) -> Self {
        Self { reader, gate, has_asked_others: false }
    }

    /// `None` if the caller or this member's role has ended.
    pub(crate) fn read(&mut self, wanted: &[Wanted], is_cancelled: impl Fn() -> bool) -> Option<Vec<Loaded>> {
        let began = Instant::now();
        let (mut readable_since, mut is_logged) = (began, false);
        // Failed attempts count as one read that hangs.
        let mut failing = None;
        while !is_cancelled() {
            let (mut loaded, may_pass) = try_read_messages(self.reader, wanted);
            let Some(reason) = loaded.iter().find_map(|read| read.bytes.clone().err()) else {
                return Some(loaded);
            };
            if may_pass && !self.reader.is_disk_readable() {
                readable_since = Instant::now();
                failing.get_or_insert_with(|| self.reader.start_read());
            } else {
                failing = None;
            }
            let patience = if failing.is_some() { HANDED_OVER_AFTER } else { ASK_OTHERS_AFTER };
            self.has_asked_others |= began.elapsed() >= patience;
            if let Some(gate) = self.gate.filter(|_| !may_pass || self.has_asked_others) {
                loaded = crate::cluster::repair(gate, wanted.to_vec(), loaded, &is_cancelled)?;
            }
            if !may_pass
                || loaded.iter().all(|read| read.bytes.is_ok())
                || readable_since.elapsed() >= GIVE_UP_AFTER
            {
                return Some(loaded);
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::error!(reason, "failed to read stored messages: retrying");
            }
            std::thread::sleep(RETRY);
        }
        None
    }
}
