//! The whole state on its way from the leader to a member: pieces, each behind its kind (1 byte) and its length (4 bytes, little-endian).

use crate::cluster::MemberGate;
use crate::cluster::repair;
use bytes::{Buf, Bytes, BytesMut};
use postroad_cluster::MemberId;
use postroad_durable::member::{StateCopy, StateError};
use postroad_durable::read_messages;
use postroad_journal::Reader;
use tokio::sync::{mpsc, oneshot};

/// The path at which a leader hands out its state.
pub(crate) const STATE: &str = "/cluster/state";
/// The kind of a piece with records.
const RECORDS: u8 = 0;
/// The kind of the last piece, which has the member's identity.
pub(super) const END: u8 = 1;

/// Sends the state to a member. Blocks, and reads from the disk.
pub(crate) fn send_state(
    mut copy: StateCopy,
    (reader, gate): (&Reader, &MemberGate),
    member: MemberId,
    to: &mpsc::Sender<Result<Bytes, StateError>>,
) -> Result<(), StateError> {
    let send = |kind: u8, piece: &[u8]| {
        let length = u32::try_from(piece.len()).unwrap_or(u32::MAX).to_le_bytes();
        to.blocking_send(Ok([&[kind], &length[..], piece].concat().into())).is_ok()
    };
    let read = |wanted: &[_]| {
        let (done, repaired) = oneshot::channel();
        repair(gate, wanted.to_vec(), read_messages(reader, wanted), |all| drop(done.send(all)));
        repaired.blocking_recv().ok()
    };
    while let Some(piece) = copy.next(read)? {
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
