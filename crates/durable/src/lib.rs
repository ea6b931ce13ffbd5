//! The durable engine: engine and journal with the bookkeeping between them, without a thread, a clock or a socket. The server
//! drives it with real ones, the simulator with its own, so that what is simulated is what runs.
//!
//! **What it knows.** Which frames are appended, on their way to the disk, durable; which effects wait for which of them,
//! and for whom they are; when a checkpoint is due; how a start reads the journal back, and how an orderly end is marked.
//!
//! **What it must never know.** What a command, a record or an effect means, beyond whom the effect is for. Who writes
//! batches and when they are synced: it hands them out, and is told. What its owner keeps for a connection.
//!
//! One turn: [`DurableEngine::handle`] for what came in, [`DurableEngine::run`] for a bounded piece of waiting work, [`DurableEngine::flush`]; then
//! [`DurableEngine::take_batch`] for the disk, [`DurableEngine::send_ready`] and [`DurableEngine::take_reply`] for those who wait. Between turns the
//! owner tells what happened to the journal: [`DurableEngine::became_durable`], [`DurableEngine::space`], [`DurableEngine::no_space`],
//! [`DurableEngine::checkpointed`].
//!
//! Where to look: `engine` (the turn), `log` (frames and checkpoints), `outbox` (effects that wait, by connection), `open`
//! (the start), `salvage` (a damaged journal),
//! `conn_ids` (numbers of connections), [`member`] (the same in a cluster), `driven` (the engine, and a simulator's second one).

mod conn_ids;
mod driven;
mod engine;
mod log;
pub mod member;
mod open;
mod outbox;
mod reading_back;
mod salvage;
#[cfg(test)]
mod tests;

pub use conn_ids::ConnIds;
pub use engine::{DurableEngine, DurableError, StopMark};
pub use open::{Frame, OpenError, Opened, OpenedFollower, Reading, Setup, Use, look, open, read};
pub use outbox::{Dial, Reply};
pub use postroad_record::LEVEL;
pub use reading_back::{read_messages, try_read_messages};
pub use salvage::{Findings, Salvage};
