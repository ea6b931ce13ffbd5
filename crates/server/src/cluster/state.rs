//! The whole state on its way from the leader to a member: pieces, each behind its kind (1 byte) and its length (4 bytes, little-endian).

use crate::cluster::MemberGate;
use crate::engine_loop::loader::PatientReader;
use axum::http::{HeaderMap, HeaderName};
use bytes::{Buf, Bytes, BytesMut};
use postroad_cluster::{Group, Health, MemberId, Resources};
use postroad_durable::member::{Room, StateCopy, StateError};
use postroad_journal::Reader;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// The path at which a leader hands out its state.
pub(crate) const STATE: &str = "/cluster/state";
/// The kind of a piece with records.
const RECORDS: u8 = 0;
/// The kind of the last piece, which has the member's identity.
pub(super) const END: u8 = 1;
/// While a read is retried, an empty piece is sent this often, so that the receiver goes on waiting.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// The header of the request with a [`Receiver`], as JSON.
pub(super) const RECEIVER: HeaderName = HeaderName::from_static("postroad-receiver");
/// The header of the response with the estimated size of the snapshot.
pub(crate) const SIZE: HeaderName = HeaderName::from_static("postroad-snapshot-size");

/// The member that asks for a snapshot.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Receiver {
    /// The generation whose state it needs.
    pub(super) generation: u64,
    /// As [`Transfer::floor`](postroad_durable::member::Transfer::floor).
    pub(super) floor: Option<u64>,
    pub(super) has_discarded: bool,
    pub(super) room: Option<Room>,
    /// An earlier attempt has filled its disk.
    pub(super) has_run_out: bool,
    pub(super) resources: Resources,
}

/// Why a member gets no snapshot now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Postponed {
    #[error("the snapshot does not fit on the member's disk: reduce the backlog, or enlarge the disk")]
    NoSpace,
    /// Members that return together must not all be without data at once.
    #[error("the member would have to discard its data, and waits until another member has its snapshot")]
    OneAtATime,
}

impl Receiver {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        headers
            .get(RECEIVER)
            .and_then(|json| serde_json::from_slice(json.as_bytes()).ok())
            .unwrap_or_default()
    }

    /// Checks the member's space, and takes the request as its health report: it sends no packets meanwhile.
    pub(super) fn check(&self, member: MemberId, group: &mut Group) -> Result<(), Postponed> {
        let Some(room) = self.room else { return Ok(()) };
        let bytes = group.health().snapshot_bytes;
        let others = group.members().addresses.keys().filter(|other| **other != member);
        let is_busy =
            others.filter_map(|other| group.health_of(*other)).any(|it| it.is_fetching && !it.lacks_space);
        if is_busy && group.has_transfer() && !self.has_discarded && room.needs_erasure(bytes) {
            return Err(Postponed::OneAtATime);
        }
        let fits = room.holds(bytes);
        let (resources, lacks_space) = (self.resources, self.has_run_out || !fits);
        group.note_health(
            member,
            Some(Health { resources, lacks_space, is_fetching: true, lag_ms: Some(0), ..Health::default() }),
        );
        if !fits {
            return Err(Postponed::NoSpace);
        }
        group.note_transfer();
        Ok(())
    }
}

/// A member's request for a snapshot that is not encoded yet.
#[derive(Debug)]
pub(super) struct CopyRequest {
    pub(super) answer: tokio::sync::oneshot::Sender<Result<StateCopy, Postponed>>,
    /// Its monotonic time in milliseconds.
    pub(super) since: u64,
}

impl CopyRequest {
    /// The request times out after ten seconds, so a busy leader doubles its effort every second.
    pub(super) fn slices_per_turn(&self, now: u64) -> u64 {
        1 << (now.saturating_sub(self.since) / 1_000).min(5)
    }
}

/// Sends the state to a member. Blocks, and reads from the disk.
pub(crate) fn send_state(
    mut copy: StateCopy,
    (reader, gate): (&Reader, &MemberGate),
    member: MemberId,
    to: &mpsc::Sender<Result<Bytes, StateError>>,
) -> Result<(), StateError> {
    let sent_at = Cell::new(Instant::now());
    let send = |kind: u8, piece: &[u8]| {
        sent_at.set(Instant::now());
        let length = u32::try_from(piece.len()).unwrap_or(u32::MAX).to_le_bytes();
        to.blocking_send(Ok([&[kind], &length[..], piece].concat().into())).is_ok()
    };
    let is_gone = || sent_at.get().elapsed() >= KEEP_ALIVE && !send(RECORDS, &[]);
    let mut reader = PatientReader::new(reader, Some(gate));
    while let Some(piece) = copy.next(|wanted| reader.read(wanted, is_gone))? {
        if !send(RECORDS, &piece) {
            // The member has gone; it will ask again.
            return Ok(());
        }
    }
    send(END, &copy.end(member));
    Ok(())
}

/// The next whole piece, with its kind.
pub(super) fn take_piece(buffer: &mut BytesMut) -> Option<(u8, Bytes)> {
    let [kind, length @ ..] = *buffer.first_chunk::<5>()?;
    let length = u32::from_le_bytes(length) as usize;
    (buffer.len() >= 5 + length).then(|| {
        buffer.advance(5);
        (kind, buffer.split_to(length).freeze())
    })
}
