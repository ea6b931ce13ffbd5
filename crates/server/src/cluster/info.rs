//! The facts that a member tells of itself when it joins or connects, and whether two members can work together.

use crate::cluster::duplicates::Process;
use postroad_cluster::PROTOCOL;
use postroad_config::{Config, SecurityMode};
use postroad_durable::member::FORMAT;
use postroad_model::id::BrokerId;
use postroad_model::release::{COMPATIBILITY, is_current};
use serde::{Deserialize, Serialize};

/// A member's facts. Later versions may add some.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MemberInfo {
    /// The URL at which it is reached.
    pub(crate) address: String,
    /// The program's version, for operators.
    pub(crate) version: String,
    /// The versions of its packets and its records.
    formats: (u8, u8),
    /// The highest level of records that it reads.
    #[serde(default)]
    pub(crate) level: u8,
    /// Whether it asks clients for a login.
    pub(super) secure: bool,
    /// The port of each AMQP listener at the host of `address`, and whether it has TLS.
    #[serde(default)]
    pub(super) amqp: Vec<(u16, bool)>,
    /// Tells this process from another one on a copy of its folder.
    #[serde(default)]
    pub(crate) process: Process,
    /// Its `[cluster] site`.
    #[serde(default)]
    pub(super) site: Option<String>,
    /// The id of the broker whose data it has.
    #[serde(default)]
    pub(crate) broker: Option<BrokerId>,
    /// The generation of that data.
    #[serde(default)]
    pub(crate) generation: u64,
    /// The newest compatibility value that it knows. Releases before 0.5 name none.
    #[serde(default)]
    newest_compatibility: Option<String>,
    /// The compatibility value at which it always runs. Release 0.7 names none, and runs at the cluster's.
    #[serde(default)]
    compatibility: Option<String>,
    /// The file with which it started.
    #[serde(flatten)]
    pub(super) file: super::Fingerprint,
}

/// Why another machine can't be a member beside this one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error(
        "Postroad {} (formats {:?}) can't form a cluster with Postroad {} (formats {:?}): install the same version on all members",
        .0[0].version, .0[0].formats, .0[1].version, .0[1].formats
    )]
    Version(Box<[MemberInfo; 2]>),
    #[error(
        "the member at {0} would require no authentication if it became the leader: use the same [security] settings on all members"
    )]
    Open(String),
    #[error(
        "the member at {0} would receive the cluster's messages without TLS: set `tls = true` on its HTTP listener"
    )]
    Plain(String),
    #[error(
        "the member at {address} runs Postroad {version}, which is too old for this cluster: stop it, upgrade it to release 0.8 or \
         later, and start it"
    )]
    OlderRelease { address: String, version: String },
    #[error(
        "the member at {address} runs Postroad {version} at a compatibility below 0.7: stop all members, upgrade them to release \
         0.8 or later, and then start them"
    )]
    OlderCompatibility { address: String, version: String },
}

impl Mismatch {
    /// Whether an upgrade of the other member resolves it.
    pub(crate) const fn is_too_old(&self) -> bool {
        matches!(self, Self::OlderRelease { .. } | Self::OlderCompatibility { .. })
    }
}

impl MemberInfo {
    /// Whether a single broker has `[cluster] site` or `advertise`, which only a member needs.
    pub(crate) const fn is_configured(&self) -> bool {
        self.site.is_some() || !self.address.is_empty()
    }

    /// The info of this process.
    pub(crate) fn new(config: &Config, address: String) -> Self {
        let secure = config.security.mode != SecurityMode::Open;
        Self {
            address,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            formats: (PROTOCOL, FORMAT),
            level: postroad_durable::LEVEL,
            secure,
            amqp: Vec::new(),
            process: Some(uuid::Uuid::new_v4().as_u64_pair().0),
            site: config.cluster.site.clone(),
            broker: None,
            generation: 0,
            newest_compatibility: Some(COMPATIBILITY.to_owned()),
            compatibility: Some(COMPATIBILITY.to_owned()),
            file: super::Fingerprint::default(),
        }
    }

    /// Whether the others reach it with TLS.
    pub(crate) fn has_tls(&self) -> bool {
        self.address.starts_with("https://")
    }

    /// Host and port of its AMQP listener with TLS, or without.
    pub(super) fn listener(&self, tls: bool) -> Option<(String, u16)> {
        let (port, _) = self.amqp.iter().find(|(_, has_tls)| *has_tls == tls)?;
        Some((self.address.parse::<axum::http::Uri>().ok()?.host()?.to_owned(), *port))
    }

    /// Checks that both can be members of one cluster. `shared` is the compatibility value in the cluster's settings.
    pub(crate) fn check(&self, other: &Self, shared: Option<&str>) -> Result<(), Mismatch> {
        let weaker = |is_strong: bool| if is_strong { other } else { self }.address.clone();
        let (address, version) = (other.address.clone(), other.version.clone());
        if !other.newest_compatibility.as_deref().is_some_and(is_current) {
            Err(Mismatch::OlderRelease { address, version })
        } else if !other.compatibility.as_deref().or(shared).is_some_and(is_current) {
            Err(Mismatch::OlderCompatibility { address, version })
        } else if self.formats != other.formats {
            Err(Mismatch::Version(Box::new([other.clone(), self.clone()])))
        } else if self.secure != other.secure {
            Err(Mismatch::Open(weaker(self.secure)))
        } else if self.has_tls() != other.has_tls() {
            Err(Mismatch::Plain(weaker(self.has_tls())))
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn own() -> MemberInfo {
        MemberInfo::new(&Config::development("A"), "http://a.example:8161".to_owned())
    }

    /// The facts of a member of an earlier release, which knows this compatibility value.
    fn earlier(newest: Option<&str>) -> MemberInfo {
        let mut info = json!(own());
        info.as_object_mut().unwrap().remove("compatibility");
        info["newest_compatibility"] = json!(newest);
        serde_json::from_value(info).unwrap()
    }

    #[test]
    fn release_0_7_reads_its_own_value() {
        assert_eq!(json!(own())["newest_compatibility"], "0.7");
    }

    #[test]
    fn a_release_before_0_7_is_refused() {
        for newest in [None, Some("0.5"), Some("0.6")] {
            let checked = own().check(&earlier(newest), Some("0.7"));
            assert!(matches!(checked, Err(Mismatch::OlderRelease { .. })), "{newest:?}");
        }
    }

    #[test]
    fn release_0_7_is_a_member_only_of_a_cluster_at_0_7() {
        own().check(&earlier(Some("0.7")), Some("0.7")).unwrap();
        for shared in [None, Some("0.3"), Some("0.6")] {
            let checked = own().check(&earlier(Some("0.7")), shared);
            assert!(matches!(checked, Err(Mismatch::OlderCompatibility { .. })), "{shared:?}");
            own().check(&own(), shared).unwrap();
        }
    }
}
