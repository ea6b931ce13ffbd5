//! The `compatibility` value that brokers, cluster members and clients exchange, and that configurations may still name.
//!
//! Up to release 0.7, that value selected a broker's behaviour. This release has one behaviour: that of 0.7 at the value `0.7`.

/// The value that this broker reports to peers, members and clients. Release 0.7 can't parse a higher one, and takes a missing one
/// for an older release.
pub const COMPATIBILITY: &str = "0.7";

/// The values that the setting, its flag and its variable accept, oldest first. None has an effect.
pub const ACCEPTED: [&str; 8] = ["0.2", "0.3", "0.4", "0.5", "0.6", "0.7", "0.8", "latest"];

/// Whether a broker at this value behaves as this one does, or is newer.
#[must_use]
pub fn is_current(compatibility: &str) -> bool {
    let version = |text: &str| {
        let (major, minor) = text.split_once('.')?;
        Some((major.parse::<u32>().ok()?, minor.parse::<u32>().ok()?))
    };
    compatibility == "latest" || version(compatibility) >= version(COMPATIBILITY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compared_as_versions() {
        for value in ["0.7", "0.8", "0.10", "1.0", "latest"] {
            assert!(is_current(value), "{value}");
        }
        for value in ["0.2", "0.6", "", "7", "new"] {
            assert!(!is_current(value), "{value}");
        }
    }
}
