//! Frames that the engine has not answered. A RECEIPT confirms its frame and all before it, so receipts leave in order.

use postroad_engine_api::LinkNo;
use postroad_stomp::Frame;
use std::collections::VecDeque;

/// Frames without an answer before further ones wait.
const UNANSWERED: usize = 2_048;
/// Bytes of a receipt id, and of other names that a client chooses and the adapter keeps.
pub(crate) const MAX_NAME: usize = 1_024;

/// An answer of the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// To a message, an outcome, or the begin or end of a transaction, by its link and its number there.
    Delivery(LinkNo, u64),
    /// A link has begun or ended.
    Link(LinkNo),
}

/// The frames, each with the answer that it still waits for and its receipt id.
#[derive(Debug, Default)]
pub(crate) struct Receipts(VecDeque<(Option<Answer>, Option<String>)>);

impl Receipts {
    pub(crate) fn push(&mut self, awaits: Option<Answer>, frame: &Frame) {
        self.0.push_back((awaits, frame.header("receipt").map(str::to_owned)));
    }

    pub(crate) fn answered(&mut self, answer: Answer) {
        if let Some((awaits, _)) = self.0.iter_mut().find(|(awaits, _)| *awaits == Some(answer)) {
            *awaits = None;
        }
    }

    /// The receipt id of the frame that waits for this answer.
    pub(crate) fn id_of(&self, answer: Answer) -> Option<String> {
        self.0.iter().find(|(awaits, _)| *awaits == Some(answer))?.1.clone()
    }

    /// The next receipt that can be sent.
    pub(crate) fn pop(&mut self) -> Option<String> {
        while self.0.front()?.0.is_none() {
            if let (_, Some(id)) = self.0.pop_front()? {
                return Some(id);
            }
        }
        None
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= UNANSWERED
    }
}
