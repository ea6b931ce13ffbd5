//! Why a member can't do something, or can't go on.

use crate::members::MemberId;

/// Another member leads, or may: what was decided here and is not safe may never be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("another member is now the cluster leader")]
pub struct Deposed;

/// A program reads fewer kinds of records than the data may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the data contains records of level {needed}, but this version of Postroad supports only up to level {reads}: install a \
     newer version"
)]
pub struct TooOld {
    reads: u8,
    needed: u8,
}

impl TooOld {
    /// Checks that a program which `reads` records up to a level can read those of the `needed` one.
    ///
    /// # Errors
    /// If it can't.
    pub const fn check(reads: u8, needed: u8) -> Result<(), Self> {
        if reads < needed { Err(Self { reads, needed }) } else { Ok(()) }
    }
}

/// Why a packet can't be taken, or a member can't go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// A member sent what none sends.
    #[error("member {0} sent {1}")]
    Misbehaved(MemberId, String),
    /// This member lacks more than the leader keeps: it is to fetch the state.
    #[error("this member is too far behind to catch up from the leader's log")]
    Behind,
    /// A member is of a version that this one can't work with.
    #[error("cluster protocol version mismatch: member {0} uses version {1}, this member uses version {version}", version = crate::PROTOCOL)]
    Version(MemberId, u8),
    /// This member is one no more.
    #[error("this member was removed from its cluster. Move its data directory aside before rejoining")]
    Removed,
    /// A replica has taken over without this member.
    #[error(
        "this member was replaced: a later generation of the broker has taken over. Run 'postroad site lost DIR' on its data \
         directory to export the unreplicated messages. Then move the directory aside and rejoin with --join"
    )]
    Superseded,
    /// This member had more than it has now: it may have voted, and does not know.
    #[error(
        "this member has lost entries that it had confirmed (confirmed up to {confirmed}, log ends at {last}): its disk is \
         damaged or was restored from a backup. Move its data directory aside and rejoin the cluster. Keep the directory \
         until the cluster is available"
    )]
    Lost {
        /// The last entry that it had confirmed.
        confirmed: u64,
        /// The last one that it has.
        last: u64,
    },
    /// The leader was elected without entries that are safe here, by a member that had lost them.
    #[error(
        "the cluster has lost confirmed entries that this member still has (at least {from} to {safe}): member {leader} was elected \
         leader with the vote of a member whose data directory was outdated. Keep this data directory, and run 'postroad recover' on \
         it to consume its messages. Rejoin the cluster with a new directory"
    )]
    Forked {
        /// The leader.
        leader: MemberId,
        /// The first entry that is known to be another one there.
        from: u64,
        /// The last safe entry here.
        safe: u64,
    },
}

/// Why the members or their leader are not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unchanged {
    /// Another change is under way, or this member does not lead.
    #[error("a membership change or leader election is in progress: try again")]
    Busy,
    /// No member has this number.
    #[error("the cluster has no member {0}: see 'postroad member list'")]
    Unknown(MemberId),
    /// The member is the leader.
    #[error("member {0} is the cluster leader: transfer leadership to another member first")]
    Leads(MemberId),
    /// A member that answers has the address of a new one.
    #[error(
        "member {0} is already running at this address: stop it, or set a different `advertise` address for the new member"
    )]
    AddressInUse(MemberId),
    /// The others would be no majority.
    #[error(
        "removing member {0} would leave no majority of voters reachable: start or remove the unreachable members first"
    )]
    Needed(MemberId),
    /// The member can't be elected.
    #[error("only a reachable voting member can become the leader: see 'postroad member list'")]
    NoCandidate,
    /// No member is known to be at the site.
    #[error("no cluster member belongs to a site with this name: see 'postroad site list'")]
    UnknownSite,
    /// Too few members of the site answer.
    #[error(
        "most of the site's members do not respond: start them, or remove those that are permanently lost"
    )]
    SiteUnreachable,
    /// Too few members of the site are up to date.
    #[error(
        "most of the site's members are still catching up or have a full disk: check 'postroad member list' and try again"
    )]
    SiteBehind,
    /// The new member could not read the log.
    #[error(transparent)]
    TooOld(#[from] TooOld),
}
