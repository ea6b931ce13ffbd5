//! The sites of a cluster, as operators see them.

use crate::shown::{Word, word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A cluster site.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SiteView {
    /// Site name from `[cluster] site`; `default` if not set.
    pub name: String,
    /// `active`, `standby`, or `switching` during a planned switch. A member without a leader reports `unknown` for other sites.
    #[serde(deserialize_with = "word")]
    pub role: Word,
    /// Ids of the cluster members that belong to the site.
    pub members: Vec<u64>,
    /// Number of responding members.
    pub reached: u64,
    /// Age of the oldest log entry not yet replicated to the site, in milliseconds. If there is no leader: the age of this member's
    /// data.
    pub lag_ms: Option<u64>,
    /// For a standby site: `async`, `sync`, `blocked` (confirmations are waiting for a lagging standby), or `degraded` (asynchronous
    /// although `replication` is `sync`). The active site reports `degraded` if there is no standby.
    #[serde(deserialize_with = "word")]
    pub replication: Word,
    /// Generation of the site's data, which rises with each forced takeover: 0 initially, then the takeover time in seconds since 1970
    /// followed by a three-digit member id.
    pub generation: u64,
}

/// The result of a site switch.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SiteSwitch {
    /// Whether this is a forced takeover, because the active site is unreachable.
    pub forced: bool,
    /// For a forced switch: the id of the member with the newest data.
    pub member: Option<u64>,
    /// Time up to which the member has replicated all confirmed messages, in milliseconds since 1970. Later messages may be lost.
    pub complete_at: Option<u64>,
    /// Time elapsed since `complete_at`, in milliseconds.
    pub age_ms: Option<u64>,
    /// Members of the site that did not respond. They must rejoin the cluster.
    pub missing: Vec<u64>,
}
