//! Operators' requests that wait for their responses.
//!
//! A response waits until the steps before it are durable. If the journal stalls, inquiries about the broker's state are answered
//! without that: an operator needs them most then, and they confirm nothing.

use crate::handoff::mailbox::EffectSender;
use postroad_durable::DurableEngine;
use postroad_engine::Step;
use postroad_engine::admin::Response;
use postroad_model::refusal::Refusal;
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// Milliseconds that an inquiry waits before the journal counts as stalled.
const PATIENCE_MS: u64 = 1_000;

type Answer = oneshot::Sender<Result<Response, Refusal>>;

/// The open requests, by the numbers of their replies. Times are monotonic milliseconds.
#[derive(Debug, Default)]
pub(super) struct Calls {
    waiting: BTreeMap<u64, Answer>,
    /// The inquiries among them, and when each was made.
    inquiries: BTreeMap<u64, u64>,
    /// The last step that a stalled journal has confirmed, and since when it stalls.
    stall: Option<(Step, u64)>,
    /// When the inquiries were last looked at.
    looked_at: u64,
}

impl Calls {
    /// Adds a request. `inquired_at` is present for an inquiry about the broker's state.
    pub(super) fn add(&mut self, number: u64, answer: Answer, inquired_at: Option<u64>) {
        self.waiting.insert(number, answer);
        self.inquiries.extend(inquired_at.map(|at| (number, at)));
    }

    /// When the next inquiry has waited long enough.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.inquiries.values().map(|at| at + PATIENCE_MS).find(|due| *due > self.looked_at)
    }

    /// Sends all responses that may be sent.
    pub(super) fn answer(&mut self, engine: &mut DurableEngine<EffectSender>, now: impl FnOnce() -> u64) {
        while let Some(reply) = engine.take_reply() {
            self.send(reply.number, reply.result);
        }
        if self.inquiries.is_empty() {
            return;
        }
        let now = now();
        self.looked_at = now;
        self.stall.take_if(|(confirmed, _)| *confirmed != engine.confirmed());
        for (number, at) in self.inquiries.clone() {
            if self.stall.is_none() && now < at + PATIENCE_MS {
                return;
            }
            let Some(mut result) = engine.take_reply_early(number) else { continue };
            let (_, since) = *self.stall.get_or_insert((engine.confirmed(), at));
            if let Ok(Response::Status(status)) = &mut result {
                status.journal_wait_ms = now - since;
            }
            self.send(number, result);
        }
    }

    fn send(&mut self, number: u64, result: Result<Response, Refusal>) {
        self.inquiries.remove(&number);
        if let Some(answer) = self.waiting.remove(&number) {
            // The caller may have gone away; then nobody wants the answer.
            let _ = answer.send(result);
        }
    }
}
