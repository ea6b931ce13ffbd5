//! TCP ports that stay free while tests run in parallel.
//!
//! The kernel may reassign an ephemeral port before a broker listens on it, or while the broker restarts. So test ports lie below
//! the ephemeral range. A process reserves a block of them by binding the block's first number as a UDP port, until it exits.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

const RANGE: Range<u16> = 12_000..32_000;
const BLOCK: u16 = 20;
/// After this many ports a process gets its own ports again, oldest first. A hub with 200 branches must fit.
const MOST_PORTS: usize = 1_000;

#[derive(Default)]
struct Reservation {
    claims: Vec<UdpSocket>,
    unused: Range<u16>,
    /// Oldest first.
    issued: VecDeque<u16>,
}

impl Reservation {
    fn next_free(&mut self) -> io::Result<u16> {
        for _ in 0..MOST_PORTS {
            let port = self.next()?;
            self.issued.push_back(port);
            if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
                return Ok(port);
            }
        }
        Err(io::Error::other(format!("all {MOST_PORTS} ports of this process are in use")))
    }

    fn next(&mut self) -> io::Result<u16> {
        if self.issued.len() == MOST_PORTS
            && let Some(oldest) = self.issued.pop_front()
        {
            return Ok(oldest);
        }
        loop {
            match self.unused.next() {
                Some(port) => return Ok(port),
                None => self.claim_block()?,
            }
        }
    }

    /// Searches from the top: the test suites of releases up to 0.4 start at the bottom, and use other locks.
    fn claim_block(&mut self) -> io::Result<()> {
        for first in RANGE.step_by(BLOCK.into()).rev() {
            match UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) {
                Ok(claim) => {
                    self.claims.push(claim);
                    self.unused = first..first + BLOCK;
                    return Ok(());
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::other(format!("other processes have reserved all ports in {RANGE:?}")))
    }
}

/// A TCP port on which nothing listens. No other test process gets it until this one exits.
///
/// # Errors
/// If no port is left.
pub fn reserve_port() -> io::Result<u16> {
    static OWN: Mutex<Option<Reservation>> = Mutex::new(None);
    OWN.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default().next_free()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn two_reservations_share_no_port() {
        let mut reservations = [Reservation::default(), Reservation::default()];
        let ports: BTreeSet<u16> = (0..100).map(|turn| reservations[turn % 2].next_free().unwrap()).collect();
        assert_eq!(ports.len(), 100);
        assert!(ports.iter().all(|port| RANGE.contains(port)));
    }

    #[test]
    fn a_long_run_keeps_to_its_blocks_and_skips_ports_in_use() {
        let mut reservation = Reservation::default();
        let busy = reservation.next_free().unwrap();
        let _listener = TcpListener::bind((Ipv4Addr::LOCALHOST, busy)).unwrap();
        assert!((0..2 * MOST_PORTS).all(|_| reservation.next_free().unwrap() != busy));
        assert_eq!(reservation.claims.len() * usize::from(BLOCK), MOST_PORTS);
    }
}
