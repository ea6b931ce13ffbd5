//! The thread that reads messages back from the journal, so that a slow disk holds up neither sockets nor engine.

use crate::cluster::MemberGate;
use crate::handoff::{EngineHandle, Input};
use postroad_durable::read_messages;
use postroad_engine::Wanted;
use postroad_journal::Reader;
use std::io;
use std::sync::mpsc as blocking;
use std::thread::JoinHandle;

/// Reads messages in the order in which they are asked for.
#[derive(Debug)]
pub(crate) struct Loader {
    /// `None` only while the thread is being ended.
    requests: Option<blocking::Sender<Vec<Wanted>>>,
    thread: Option<JoinHandle<()>>,
}

impl Loader {
    /// Starts the thread; what it reads goes to `engine`. Damaged messages are read at the members behind `gate`.
    ///
    /// # Errors
    /// If the system gives no thread.
    pub(crate) fn start(reader: Reader, engine: EngineHandle, gate: Option<MemberGate>) -> io::Result<Self> {
        let (requests, inbox) = blocking::channel::<Vec<Wanted>>();
        let read_all = move || {
            while let Ok(wanted) = inbox.recv() {
                let (loaded, engine) = (read_messages(&reader, &wanted), engine.clone());
                let done = move |loaded| engine.send(Input::Loaded(loaded));
                match &gate {
                    Some(gate) => crate::cluster::repair(gate, wanted, loaded, done),
                    None => done(loaded),
                }
            }
        };
        let thread = std::thread::Builder::new().name("postroad-loader".to_owned()).spawn(read_all)?;
        Ok(Self { requests: Some(requests), thread: Some(thread) })
    }

    /// Has messages read.
    pub(crate) fn load(&self, wanted: Vec<Wanted>) {
        if let Some(requests) = &self.requests {
            // The thread ends only with this.
            let _ = requests.send(wanted);
        }
    }
}

impl Drop for Loader {
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            // The thread does not panic; and if it had, there would be nothing left to do for it.
            let _ = thread.join();
        }
    }
}
