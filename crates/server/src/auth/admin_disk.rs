//! The last of the disk is kept for administrators (AU-19). The engine is told when the free space has fallen to that, and when there is
//! more again.

use crate::http::AdminHandle;
use postroad_api::ask;
use postroad_config::{Config, SecurityMode};
use postroad_journal::DiskCapacity;
use std::time::Duration;

/// Bytes that are kept unless `admin_disk` says otherwise, but no more than one of so many parts of the disk.
const KEPT: (u64, u64) = (256 << 20, 16);
/// No disk fills faster, in bytes a millisecond. That says when to look again.
const FASTEST: u64 = 1 << 20;

/// Watches the disk of the data folder, where users log in.
pub(crate) fn watch(config: &Config, engine: AdminHandle) -> impl Future<Output = ()> + use<> {
    let (folder, setting) = (config.data_dir.clone(), config.limits.admin_disk);
    let is_wanted = config.security.mode == SecurityMode::Secure && setting != Some(0);
    let mut was_low = false;
    async move {
        if !is_wanted {
            return;
        }
        loop {
            let DiskCapacity { total, free } = match DiskCapacity::of(&folder) {
                Ok(disk) => disk,
                Err(error) => {
                    return tracing::warn!(%error, "failed to read the free disk space: no space is reserved for administrators");
                }
            };
            let kept = setting.unwrap_or(KEPT.0.min(total / KEPT.1));
            let is_low = free < kept;
            if std::mem::replace(&mut was_low, is_low) != is_low {
                match is_low {
                    true => tracing::warn!(
                        free,
                        kept,
                        "the disk is almost full: only administrators can store messages"
                    ),
                    false => tracing::info!("disk space recovered: accepting messages from all users again"),
                }
                if engine.ask(ask::disk_low(is_low)).await.is_err() {
                    return;
                }
            }
            let pause = if is_low { 500 } else { ((free - kept) / FASTEST).clamp(50, 5_000) };
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
    }
}
