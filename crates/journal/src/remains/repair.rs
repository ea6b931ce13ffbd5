//! Restoring one wrong byte of a frame from its checksum. Else a flipped bit would cost a whole piece of a checkpoint.
//!
//! A CRC is linear: the difference between the stored checksum and the computed one depends only on the error and its distance from the
//! end. Other damage gives such a difference by chance. The sizes below keep that chance under 1 in 4,000.

use crate::frame::{FRAME_HEADER, FrameHeader, Mask};

/// Bytes of the longest frame in which a flipped bit is repaired.
pub(super) const LONGEST: usize = 128 << 10;
/// The same for a byte with several flipped bits.
const LONGEST_FOR_BYTES: usize = 4 << 10;
/// The polynomial of CRC-32C, lowest bit first.
const POLYNOMIAL: u32 = 0x82f6_3b78;
/// Where the length stands in a frame's header.
const LENGTH_AT: usize = 4;

/// Repairs the frame at the beginning of `bytes`, and says which byte was wrong. `None`: nothing is changed.
pub(super) fn repair(bytes: &mut [u8], mask: Mask) -> Option<usize> {
    let header = FrameHeader::parse(bytes)?;
    let (at, error) = locate(bytes, &header, mask).or_else(|| wrong_length(bytes, &header, mask))?;
    *bytes.get_mut(at)? ^= error;
    Some(at)
}

/// The wrong byte and its wrong bits, if the length is right.
fn locate(bytes: &[u8], header: &FrameHeader, mask: Mask) -> Option<(usize, u8)> {
    let length = FRAME_HEADER + header.length as usize;
    let checked = bytes.get(4..length).filter(|_| length <= LONGEST)?;
    let mut difference = mask.checksum(checked) ^ header.checksum;
    let is_likely = |error: &u8| error.is_power_of_two() || (*error != 0 && length <= LONGEST_FOR_BYTES);
    let mut in_checksum = difference.to_le_bytes().into_iter().enumerate().filter(|(_, error)| *error != 0);
    if let (Some(found), None) = (in_checksum.next(), in_checksum.next()) {
        return Some(found);
    }
    (4..length).rev().find_map(|at| {
        for _ in 0..8 {
            let was_odd = difference >> 31;
            difference = (difference ^ (was_odd * POLYNOMIAL)) << 1 | was_odd;
        }
        u8::try_from(difference).ok().filter(is_likely).map(|error| (at, error))
    })
}

/// The flipped bit of the length with which the checksum is right.
fn wrong_length(bytes: &[u8], header: &FrameHeader, mask: Mask) -> Option<(usize, u8)> {
    (0..32_usize).find_map(|bit| {
        let length = header.length ^ (1 << bit);
        let mut frame = bytes.get(..FRAME_HEADER + length as usize)?.to_vec();
        frame.get_mut(LENGTH_AT..LENGTH_AT + 4)?.copy_from_slice(&length.to_le_bytes());
        (mask.checksum(frame.get(4..)?) == header.checksum).then_some((LENGTH_AT + bit / 8, 1 << (bit % 8)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::seal;
    use crate::ids::{JournalId, Label, Lsn, SegmentNumber};

    #[test]
    fn any_bit_is_restored_and_two_wrong_bytes_are_not() {
        let mask = Mask::of(JournalId([1; 16]));
        let mut frame: Vec<u8> = (0..100).collect();
        seal(&mut frame, mask, Lsn(7), SegmentNumber::new(1, 1), Label::kind(1));
        for bit in 0..frame.len() * 8 {
            let mut damaged = frame.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(repair(&mut damaged, mask), Some(bit / 8));
            assert_eq!(damaged, frame);
        }
        let mut damaged = frame.clone();
        damaged[50] ^= 0xff;
        assert_eq!((repair(&mut damaged, mask), &damaged), (Some(50), &frame));
        damaged[50] ^= 1;
        damaged[60] ^= 1;
        assert_eq!(repair(&mut damaged, mask), None);
    }
}
