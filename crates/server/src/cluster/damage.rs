//! Messages that are damaged on the leader's disk are read at another member, where they have the same numbers.

use crate::cluster::MemberGate;
use crate::cluster::call::{self, SECRET};
use crate::cluster::{FromMember, Transport};
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_cluster::Position;
use postroad_durable::read_messages;
use postroad_engine::{Loaded, Wanted};
use postroad_journal::Reader;
use postroad_model::id::BodyId;
use postroad_model::message::Message;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The path at which a follower hands out messages.
pub(crate) const MESSAGES: &str = "/cluster/messages";
/// Messages of one request.
const AT_ONCE: usize = 256;
/// Bytes of an answer at most. The callers ask for far less at a time.
const LONGEST: usize = super::transport::LONGEST as usize;
/// How long a member may take for its answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// The time between two attempts.
const REST: Duration = Duration::from_millis(100);

/// A leader's request for messages.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Lacking {
    /// The numbers are those of this entry's leader. A member answers when it has applied the entry.
    pub(super) at: Position,
    pub(super) bodies: Vec<BodyId>,
}

/// The answer: messages in base64, by number.
pub(crate) type Spares = BTreeMap<u64, String>;

/// Reads those of the messages that are sound on this disk.
pub(super) fn spares(reader: &Reader, wanted: &[Wanted]) -> Spares {
    let sound = read_messages(reader, wanted).into_iter().filter_map(|Loaded { body, bytes }| {
        let message = Message::from_stored(bytes.ok()?, 0).ok()?;
        Some((body.0, STANDARD.encode(message.bytes())))
    });
    sound.collect()
}

/// Replaces the messages that could not be read by those of other members. A message stays damaged only if no member that answers
/// has it. Blocks. `None` if this member leads no more, or the caller has ended.
pub(crate) fn repair(
    gate: &MemberGate,
    wanted: Vec<Wanted>,
    mut loaded: Vec<Loaded>,
    is_cancelled: impl Fn() -> bool,
) -> Option<Vec<Loaded>> {
    let (gate, (done, repaired)) = (gate.clone(), std::sync::mpsc::channel());
    gate.transport().clone().spawn(async move {
        for (wanted, loaded) in wanted.chunks(AT_ONCE).zip(loaded.chunks_mut(AT_ONCE)) {
            let mut entry = None;
            while !ask_all(&gate, wanted, loaded, &mut entry).await {
                if gate.is_closed() {
                    return;
                }
                tokio::time::sleep(REST).await;
            }
        }
        // The caller may have ended.
        let _ = done.send(loaded);
    });
    loop {
        match repaired.recv_timeout(REST) {
            Err(std::sync::mpsc::RecvTimeoutError::Timeout) if !is_cancelled() => {}
            repaired => return repaired.ok(),
        }
    }
}

/// Asks one member after the other; whether the result is final. All attempts name the `entry` of the first: under load no
/// member has applied the very latest one.
async fn ask_all(
    gate: &MemberGate,
    wanted: &[Wanted],
    loaded: &mut [Loaded],
    entry: &mut Option<Position>,
) -> bool {
    let damaged =
        wanted.iter().zip(&*loaded).find_map(|(wanted, read)| Some((*wanted, read.bytes.clone().err()?)));
    let Some((first, reason)) = damaged else { return true };
    let Some((at, members)) = gate.answer(|answer| FromMember::Damaged(first, reason, answer)).await else {
        return false;
    };
    let at = *entry.get_or_insert(at);
    let mut have_all_answered = true;
    for member in members {
        let bodies: Vec<_> = loaded.iter().filter(|read| read.bytes.is_err()).map(|read| read.body).collect();
        if bodies.is_empty() {
            return true;
        }
        let asked =
            tokio::time::timeout(PATIENCE, ask(gate.transport(), &member, Lacking { at, bodies })).await;
        let Ok(Some(spares)) = asked else {
            have_all_answered = false;
            continue;
        };
        for read in loaded.iter_mut() {
            if let Some(Ok(bytes)) = spares.get(&read.body.0).map(|text| STANDARD.decode(text)) {
                read.bytes = Ok(bytes.into());
            }
        }
    }
    have_all_answered
}

/// `None` if the member can't answer now. The packets to it tell operators why.
async fn ask(transport: &Transport, member: &str, lacking: Lacking) -> Option<Spares> {
    let request = Request::post(MESSAGES)
        .header(SECRET, transport.common().secrets.shown())
        .header(header::CONTENT_TYPE, "application/json")
        .body(Body::from(serde_json::json!(lacking).to_string()));
    let answer = call::ask(member, transport.certificates(), request.ok()?).await.ok();
    let answer = answer.filter(|answer| answer.status() == StatusCode::OK)?;
    serde_json::from_slice(&axum::body::to_bytes(Body::new(answer), LONGEST).await.ok()?).ok()
}
