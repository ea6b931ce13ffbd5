//! How the brokers of a run are configured: the features that the history uses.
//!
//! A seed gives the same history only with the same profile. All choices that features add come from [`Random::for_features`], so a
//! run without features uses the main stream exactly as its seed always did.

use crate::random::Random;
use std::fmt;

/// Separates the stream that chooses a profile from the streams of the run.
const PROFILE_STREAM: u64 = 0x7072_6f66_696c_6521;

/// A product feature that histories use only on request. A mode ignores the features that it has no checks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Policies give destinations their settings.
    Policies,
    /// Messages have group ids.
    Groups,
    /// Brokers at the edge of a network are leaves.
    Leaves,
    /// Queues get copies of publications.
    VirtualTopics,
}

impl Feature {
    /// All features.
    pub const ALL: [Self; 4] = [Self::Policies, Self::Groups, Self::Leaves, Self::VirtualTopics];

    /// Its name on the command line.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Policies => "policies",
            Self::Groups => "groups",
            Self::Leaves => "leaves",
            Self::VirtualTopics => "virtual-topics",
        }
    }
}

/// A set of features.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Features(u8);

impl Features {
    /// The empty set.
    pub const NONE: Self = Self(0);
    /// Every feature.
    pub const ALL: Self = Self((1 << Feature::ALL.len()) - 1);

    /// This set and one more feature.
    #[must_use]
    pub const fn with(self, feature: Feature) -> Self {
        Self(self.0 | 1 << feature as u8)
    }

    /// Whether the set contains a feature.
    #[must_use]
    pub const fn has(self, feature: Feature) -> bool {
        self.0 & 1 << feature as u8 != 0
    }

    /// Reads `none`, `all`, or names between commas.
    ///
    /// # Errors
    /// If a name is unknown.
    pub fn parse(text: &str) -> Result<Self, String> {
        text.split(',').try_fold(Self::NONE, |features, name| match name {
            "none" => Ok(features),
            "all" => Ok(Self::ALL),
            _ => match Feature::ALL.into_iter().find(|feature| feature.as_str() == name) {
                Some(feature) => Ok(features.with(feature)),
                None => {
                    Err(format!("there is no feature '{name}': write none, all, or some of {}", Self::ALL))
                }
            },
        })
    }
}

impl fmt::Display for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> =
            Feature::ALL.into_iter().filter(|feature| self.has(*feature)).map(Feature::as_str).collect();
        if names.is_empty() { f.write_str("none") } else { f.write_str(&names.join(",")) }
    }
}

/// The configuration of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Profile {
    /// The features in use.
    pub features: Features,
}

impl Profile {
    /// Every feature.
    pub const FULL: Self = Self { features: Features::ALL };

    ///  Each feature is in three seeds of four.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        let mut random = Random::new(seed ^ PROFILE_STREAM);
        let mut features = Features::NONE;
        for feature in Feature::ALL {
            if !random.one_in(4) {
                features = features.with(feature);
            }
        }
        Self { features }
    }

    /// Whether the history uses a feature.
    #[must_use]
    pub const fn has(self, feature: Feature) -> bool {
        self.features.has(feature)
    }
}

/// The arguments of `postroad-sim` that choose this profile.
impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "--features {}", self.features)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_profile_can_be_read_back() {
        for Profile { features } in (1..=100).map(Profile::of_seed) {
            assert_eq!(Features::parse(&features.to_string()), Ok(features));
        }
        assert_eq!(Features::parse(&Features::NONE.to_string()), Ok(Features::NONE));
        assert!(Features::parse("groups,trees").unwrap_err().contains("'trees'"));
    }
}
