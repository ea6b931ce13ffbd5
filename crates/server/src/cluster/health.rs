//! The members' health reports: the figures that this process adds to its own, and the form in which operators see them.

use crate::ServeError;
use crate::stats::Machine;
use postroad_api::{MachineView, MemberHealth, MemberState, MemberView};
use postroad_cluster::{Group, Resources};
use std::time::Duration;
use tokio::sync::watch;

/// The time between two measurements.
const INTERVAL: Duration = Duration::from_secs(1);
/// Milliseconds for which a disk must be slow before operators are told.
pub(crate) const SLOW_FOR_MS: u64 = 5_000;

pub(super) fn resources(machine: &Machine) -> Resources {
    let view = machine.measure();
    Resources {
        disk: view.disk_bytes,
        disk_free: view.disk_free_bytes,
        disk_low: view.disk_low_bytes,
        memory: view.memory_bytes,
        memory_limit: view.memory_limit_bytes,
    }
}

/// Measures the machine until the receiver is dropped. That takes a thread, because it blocks while the file system hangs.
pub(super) fn watch_resources(machine: Machine) -> Result<watch::Receiver<Resources>, ServeError> {
    let (latest, receiver) = watch::channel(Resources::default());
    let measure = move || {
        while latest.send(resources(&machine)).is_ok() {
            std::thread::sleep(INTERVAL);
        }
    };
    std::thread::Builder::new()
        .name("postroad-health".to_owned())
        .spawn(measure)
        .map_err(ServeError::Thread)?;
    Ok(receiver)
}

/// A member's report, with the leader's verdict. A member that has fallen silent keeps the cause that it reported last.
pub(super) fn view(group: &Group, member: &MemberView) -> Option<MemberHealth> {
    let health = group.health_of(member.member)?;
    let state = match member {
        _ if health.is_fetching && !health.lacks_space && group.has_transfer() => {
            MemberState::FetchingSnapshot
        }
        _ if member.disk_full => MemberState::DiskFull,
        _ if health.is_stalled() => MemberState::Stalled,
        _ if !member.reached => MemberState::Unreachable,
        _ if health.lag_ms.is_some() => MemberState::CatchingUp,
        _ if health.slow_for_ms >= SLOW_FOR_MS => MemberState::Slow,
        _ => MemberState::Ok,
    };
    let Resources { disk, disk_free, disk_low, memory, memory_limit } = health.resources;
    let machine = MachineView {
        disk_bytes: disk,
        disk_free_bytes: disk_free,
        disk_low_bytes: disk_low,
        memory_bytes: memory,
        memory_limit_bytes: memory_limit,
    };
    let (sync_ms, lag_ms) = (health.latency_ms(), health.lag_ms.unwrap_or(0));
    Some(MemberHealth { state, sync_ms, slow_for_ms: health.slow_for_ms, lag_ms, machine })
}
