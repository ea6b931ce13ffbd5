//! Processes that run on copies of one member's folder (MEM-14). The one that answers at the member's address is the member.

use postroad_cluster::MemberId;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// How long a second process must call to count, and how long it counts after its last call. A member that has started again looks
/// like one until the connection to its earlier process has ended, which takes less.
const LASTING: Duration = Duration::from_secs(3);

/// The random number of a process.
pub(super) type Process = Option<u64>;

#[derive(Debug)]
struct Calls {
    from: IpAddr,
    first: Instant,
    last: Instant,
}

/// The processes of the other members.
#[derive(Debug, Default)]
pub(super) struct Processes {
    /// The members to which this one has a connection, and the process at its other end.
    reached: BTreeMap<MemberId, Process>,
    /// Calls of other processes in the name of a member.
    refused: BTreeMap<MemberId, Calls>,
}

impl Processes {
    pub(super) fn connected(&mut self, member: MemberId, process: Process) {
        self.reached.insert(member, process);
    }

    pub(super) fn disconnected(&mut self, member: MemberId) {
        self.reached.remove(&member);
    }

    pub(super) fn is_reached(&self, member: MemberId) -> bool {
        self.reached.contains_key(&member)
    }

    /// Whether another process than this one answers at the member's address.
    pub(super) fn is_twin(&self, member: MemberId, process: Process) -> bool {
        matches!((self.reached.get(&member), process), (Some(Some(there)), Some(caller)) if *there != caller)
    }

    /// A call of a second process was refused.
    pub(super) fn refuse(&mut self, member: MemberId, from: IpAddr, now: Instant) {
        let before = self.refused.get(&member).filter(|calls| now < calls.last + LASTING);
        let first = before.map_or(now, |calls| calls.first);
        self.refused.insert(member, Calls { from, first, last: now });
    }

    /// The machine of a second process that keeps calling in the name of this member.
    pub(super) fn twin(&self, member: MemberId, now: Instant) -> Option<IpAddr> {
        let calls = self.refused.get(&member)?;
        (calls.last >= calls.first + LASTING && now < calls.last + LASTING).then_some(calls.from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_that_keeps_calling_is_a_twin() {
        let (mut processes, start, from) =
            (Processes::default(), Instant::now(), IpAddr::from([10, 0, 0, 9]));
        let at = |seconds| start + Duration::from_secs(seconds);
        assert!(!processes.is_twin(2, Some(8)));
        processes.connected(2, Some(7));
        assert_eq!([Some(7), Some(8), None].map(|caller| processes.is_twin(2, caller)), [false, true, false]);
        // Two restarts, and then calls without an end.
        for (second, twin) in [(0, None), (2, None), (10, None), (12, None), (13, Some(from))] {
            processes.refuse(2, from, at(second));
            assert_eq!(processes.twin(2, at(second)), twin);
        }
        assert_eq!(processes.twin(2, at(16)), None);
    }
}
