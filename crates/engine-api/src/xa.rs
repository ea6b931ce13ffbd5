//! Orders of a transaction manager about the branches of XA transactions, and their answers (OW-15).

use crate::command::{ConsumerKey, TxnNo};
pub use postroad_record::Xid;

/// An order of a transaction manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum XaOrder {
    /// A transaction of this connection has all its work, and becomes a part of a branch. Several connections may add parts.
    /// A second answer, [`XaAnswer::PartEnded`], follows when the branch ends.
    End {
        /// The branch.
        xid: Xid,
        /// The transaction.
        txn: TxnNo,
        /// Deliveries that it accepts: their consumer, the first number and the last.
        accepted: Vec<(ConsumerKey, u64, u64)>,
    },
    /// Makes sure that a branch can be committed, also after a crash.
    Prepare {
        /// The branch.
        xid: Xid,
        /// A digest of this order, if the client sends it again with all the work after a lost connection; else 0.
        stamp: u64,
    },
    /// Commits a branch.
    Commit {
        /// The branch.
        xid: Xid,
        /// True if it need not be prepared.
        one_phase: bool,
    },
    /// Rolls a branch back. Its deliveries stay with their consumers, as far as those are attached (OW-7).
    RollBack(Xid),
    /// Forgets an operator's decision.
    Forget(Xid),
    /// Lists the branches that are prepared, or that an operator has decided.
    Recover,
}

/// The answer to an [`XaOrder`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum XaAnswer {
    /// The order was carried out.
    Done,
    /// The branch had no work. It is over, and needs no commit.
    ReadOnly,
    /// The branches that the manager has yet to end.
    InDoubt(Vec<Xid>),
    /// The order was refused, for this reason.
    Failed(XaError, String),
    /// The branch of a part has ended.
    PartEnded {
        /// True if its deliveries are with their consumers again.
        are_back: bool,
    },
}

/// The error codes of the XA specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XaError {
    /// `XA_RBROLLBACK`: the branch was rolled back.
    RolledBack = 100,
    /// `XA_HEURRB`: an operator has rolled it back.
    HeuristicRollback = 6,
    /// `XA_HEURCOM`: an operator has committed it.
    HeuristicCommit = 7,
    /// `XAER_NOTA`: there is no such branch.
    Unknown = -4,
    /// `XAER_INVAL`: the id is no Xid.
    Invalid = -5,
    /// `XAER_PROTO`: the order does not fit the state of the branch.
    Protocol = -6,
    /// `XAER_DUPID`: another branch has this id.
    Duplicate = -8,
}
