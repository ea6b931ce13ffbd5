//! XA: a transaction manager prepares a branch, and later commits it or rolls it back, over any connection (OW-15 to OW-17).
//!
//! Each connection that works for a branch has a transaction of its own, a *part*. The prepare makes one transaction of the parts.
//! That one belongs to no connection and has no timeout.

use crate::access::Subject;
use crate::admin::{Response, TransactionRequest, TransactionView};
use crate::broker::Broker;
use crate::channel::reader::Pending;
use crate::client::composite::outcomes;
use crate::client::redelivery::Return;
use crate::command::{ConnId, ConsumerKey, Settlement, TxnNo};
use crate::effect::{Effect, Step};
use crate::transaction::coordinator::Coordinator;
use crate::transaction::{
    Enlisted, MAX_COMMITS, MAX_OPEN, MAX_TOGETHER, Taken, Transaction, Transactions, check_size, prepared,
    rolled_back,
};
use postroad_engine_api::{XaAnswer, XaError, XaOrder};
use postroad_model::definition::Right;
use postroad_model::login::user_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Decision, PreparedBranch, Record, Xid};
use std::collections::BTreeSet;

/// Branches that are not prepared. Those whose parts were lost count until there are so many.
const MAX_BRANCHES: usize = 100_000;
/// Parts of one branch.
const MAX_PARTS: usize = 1_000;
/// Milliseconds after which a prepared branch is an alarm.
const IN_DOUBT_AFTER: u64 = 60_000;
/// Destinations that operators are shown of one branch.
const SHOWN: usize = 8;

/// A branch that is not prepared. It outlives a lost part, so that the other parts are not committed without it.
#[derive(Debug)]
pub(super) struct Branch {
    user: String,
    parts: Vec<Part>,
}

#[derive(Debug)]
struct Part {
    asker: Asker,
    txn: TxnNo,
    accepted: Vec<(ConsumerKey, u64, u64)>,
}

/// A prepared branch, with the connections that wait for its end.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) transaction: Transaction,
    askers: Vec<Asker>,
}

impl Held {
    pub(super) fn is_awaited_by(&self, conn: ConnId) -> bool {
        self.askers.iter().any(|(asker, _)| *asker == conn)
    }
}

/// A connection, and the tag of its order.
type Asker = (ConnId, u64);
type Answer = Result<XaAnswer, (XaError, String)>;

impl Transactions {
    /// Keeps a prepared transaction. It counts against the limits of all together.
    pub(super) fn hold(&mut self, xid: Xid, transaction: Transaction, askers: Vec<Asker>) {
        self.operations += transaction.operations;
        self.cost += transaction.cost;
        self.held_operations += transaction.operations;
        self.held_cost += transaction.cost;
        self.held.insert(xid, Held { transaction, askers });
    }

    fn release(&mut self, xid: &Xid) -> Option<Held> {
        let held = self.held.remove(xid)?;
        self.operations -= held.transaction.operations;
        self.cost -= held.transaction.cost;
        self.held_operations -= held.transaction.operations;
        self.held_cost -= held.transaction.cost;
        Some(held)
    }

    /// Prepared branches have no timeout, so they leave half of the limits of all together to other transactions.
    fn check_held(&self, more: &Transaction) -> Result<(), Refusal> {
        let (operations, cost) = (MAX_TOGETHER / 2, MAX_COMMITS / 2);
        if self.held_operations + more.operations <= operations && self.held_cost + more.cost <= cost {
            return Ok(());
        }
        let text = format!(
            "prepared transactions are limited to {operations} messages and acknowledgements and {} MiB of commit data in \
             total: commit or roll back in-doubt transactions",
            cost >> 20
        );
        Err(Refusal::new(Code::LimitReached, "transaction", text))
    }
}

/// The limits of one transaction hold for all parts together (TX-6).
fn check_sum<'a>(parts: impl Iterator<Item = &'a Transaction>) -> Result<(), Refusal> {
    let (operations, cost, searched) =
        parts.fold((0, 0, 0), |sum, it| (sum.0 + it.operations, sum.1 + it.cost, sum.2 + it.searched));
    check_size(operations, cost, searched)
}

fn unknown(xid: &Xid) -> (XaError, String) {
    (XaError::Unknown, format!("the transaction {xid} has already completed or was never started"))
}

fn duplicate(xid: &Xid) -> (XaError, String) {
    (XaError::Duplicate, format!("the transaction id {xid} is already in use"))
}

fn refused(reason: &Refusal) -> (XaError, String) {
    (XaError::RolledBack, rolled_back(reason).message)
}

impl Coordinator<'_> {
    /// Carries out a manager's order. The answer waits for all that the engine has recorded: it may tell of an earlier step.
    pub(crate) fn xa(&mut self, conn: ConnId, tag: u64, order: XaOrder) {
        let Ok(user) = self.broker.clients.open(conn).map(|open| open.client.user.clone()) else {
            return;
        };
        let is_end = matches!(order, XaOrder::End { .. });
        let answer = match order {
            XaOrder::End { xid, txn, accepted } => {
                self.add_part(user, xid, Part { asker: (conn, tag), txn, accepted })
            }
            XaOrder::Recover => Ok(XaAnswer::InDoubt(self.in_doubt_for(&user))),
            XaOrder::Prepare { xid, .. }
            | XaOrder::Commit { xid, .. }
            | XaOrder::RollBack(xid)
            | XaOrder::Forget(xid)
                if self.owner_of(&xid).is_none_or(|owner| !self.may_decide(&user, owner)) =>
            {
                Err(unknown(&xid))
            }
            XaOrder::Prepare { xid, stamp } => self.prepare(xid, stamp),
            XaOrder::Commit { xid, one_phase } => self.commit_branch(xid, one_phase),
            XaOrder::RollBack(xid) => self.roll_back_branch(xid),
            XaOrder::Forget(xid) => self.forget_decision(xid),
        };
        let answer = Box::new(answer.unwrap_or_else(|(error, text)| XaAnswer::Failed(error, text)));
        let work = &mut self.broker.storage.work;
        work.emit(if is_end { Step(0) } else { work.latest_step() }, Effect::Xa { conn, tag, answer });
    }

    fn owner_of(&self, xid: &Xid) -> Option<&str> {
        let prepared = &self.broker.state().prepared;
        let user = prepared.branches.get(xid).map(|branch| &branch.user);
        let user = user.or_else(|| self.broker.transactions.branches.get(xid).map(|branch| &branch.user));
        user.or_else(|| prepared.decision(xid).map(|decision| &decision.user)).map(String::as_str)
    }

    /// Application servers may recover as another user than their programs.
    fn may_decide(&self, user: &str, owner: &str) -> bool {
        user_name(user) == user_name(owner)
            || self.broker.state().verdict(user, Right::Manage, &Subject::Broker).allowed
    }

    fn in_doubt_for(&self, user: &str) -> Vec<Xid> {
        let prepared = &self.broker.state().prepared;
        let all = prepared.branches.iter().map(|(xid, branch)| (xid, branch.user.as_str()));
        let visible = all.chain(prepared.heuristic()).filter(|(_, owner)| self.may_decide(user, owner));
        visible.map(|(xid, _)| xid.clone()).collect()
    }

    /// Two users have two branches, because each decides only its own.
    fn add_part(&mut self, user: String, xid: Xid, part: Part) -> Answer {
        let is_foreign = self.owner_of(&xid).is_some_and(|owner| user_name(owner) != user_name(&user));
        let Transactions { branches, open, .. } = &mut self.broker.transactions;
        if branches.len() >= MAX_BRANCHES {
            branches.retain(|_, branch| branch.parts.iter().any(|part| open.contains_key(&part.txn)));
        }
        let is_full =
            branches.get(&xid).map_or(branches.len() >= MAX_BRANCHES, |it| it.parts.len() >= MAX_PARTS);
        let refusal = if is_foreign {
            (XaError::Duplicate, format!("the transaction {xid} belongs to another user"))
        } else if is_full {
            let text = format!(
                "XA limit reached: at most {MAX_BRANCHES} open transactions, and at most {MAX_PARTS} xa_start calls for each"
            );
            (XaError::RolledBack, text)
        } else {
            if let Some(transaction) = open.get_mut(&part.txn).filter(|it| it.conn == part.asker.0) {
                transaction.part_tag = Some(part.asker.1);
            }
            branches.entry(xid).or_insert(Branch { user, parts: Vec::new() }).parts.push(part);
            return Ok(XaAnswer::Done);
        };
        self.drop_part(&part);
        Err(refusal)
    }

    /// Rolls back the oldest part that waits for its prepare, if a connection has reached its limit of transactions. A `failover:`
    /// client resends every branch that another connection has completed, and no manager will ask for those again.
    pub(super) fn make_room_for_transaction(&mut self, conn: ConnId) {
        let transactions = &mut self.broker.transactions;
        if transactions.of(conn).count() < MAX_OPEN {
            return;
        }
        let Some((txn, tag)) = transactions.of(conn).find_map(|(txn, it)| Some((txn, it.part_tag?))) else {
            return;
        };
        // The branch keeps its entry for the part, so its prepare fails.
        self.drop_part(&Part { asker: (conn, tag), txn, accepted: Vec::new() });
        self.tell_parts([(conn, tag)], true);
    }

    fn drop_part(&mut self, part: &Part) {
        if let Ok(transaction) = self.broker.transactions.take(part.asker.0, part.txn) {
            self.undo(transaction, Return::Failed);
        }
    }

    /// Rolls back a branch that is not prepared; whether there was one. Its deliveries have never left their consumers.
    fn drop_branch(&mut self, xid: &Xid) -> bool {
        let Some(branch) = self.broker.transactions.branches.remove(xid) else { return false };
        branch.parts.iter().for_each(|part| self.drop_part(part));
        self.tell_parts(branch.parts.iter().map(|part| part.asker), true);
        true
    }

    fn tell_parts(&mut self, askers: impl IntoIterator<Item = Asker>, are_back: bool) {
        let work = &mut self.broker.storage.work;
        for (conn, tag) in askers {
            let answer = Box::new(XaAnswer::PartEnded { are_back });
            work.emit(work.step_under_way(), Effect::Xa { conn, tag, answer });
        }
    }

    /// Makes one transaction of the parts of a branch, if all of it can be committed. Else the branch is rolled back.
    fn gather(&mut self, xid: &Xid) -> Result<Held, (XaError, String)> {
        let parts = &self.broker.transactions.branches.get(xid).ok_or_else(|| unknown(xid))?.parts;
        let check = |part: &Part| {
            if !self.broker.transactions.open.contains_key(&part.txn) {
                let text = "a connection used by the transaction was closed before the prepare phase";
                return Err(Refusal::new(Code::TxnUnknown, "transaction", text));
            }
            self.check_outcomes(part.asker.0, part.txn, &part.accepted)
        };
        let all = parts.iter().filter_map(|part| self.broker.transactions.open.get(&part.txn));
        let together = || if parts.len() > 1 { check_sum(all) } else { Ok(()) };
        if let Err(reason) = parts.iter().try_for_each(check).and_then(|()| together()) {
            let accepted: Vec<_> = parts.iter().flat_map(|part| part.accepted.iter().copied()).collect();
            self.drop_branch(xid);
            crate::client::composite::outcomes::end_stale(self.broker, &accepted);
            return Err(refused(&reason));
        }
        let (mut whole, mut askers) = (None::<Transaction>, Vec::new());
        for part in self.broker.transactions.branches.remove(xid).into_iter().flat_map(|branch| branch.parts)
        {
            for (consumer, first, last) in part.accepted {
                self.settle(consumer, (first, last), Settlement::Accepted, false, part.txn);
            }
            askers.push(part.asker);
            if let Ok(transaction) = self.broker.transactions.take(part.asker.0, part.txn) {
                match &mut whole {
                    Some(whole) => whole.absorb(transaction),
                    None => whole = Some(transaction),
                }
            }
        }
        let mut held = Held { transaction: whole.ok_or_else(|| unknown(xid))?, askers };
        self.drop_late_replies(&mut held.transaction);
        match held.transaction.failed.take() {
            None => Ok(held),
            Some(reason) => {
                self.undo_held(held, true);
                Err(refused(&reason))
            }
        }
    }

    fn prepare(&mut self, xid: Xid, stamp: u64) -> Answer {
        let prepared = &self.broker.state().prepared;
        let held = prepared.branches.get(&xid).map(|branch| branch.stamp);
        let earlier = held.or_else(|| prepared.decision(&xid).map(|decision| decision.stamp));
        // After a lost connection the client repeats the whole branch, up to the order that was not answered.
        let is_repeated = stamp != 0 && earlier == Some(stamp);
        if is_repeated || held.is_some() {
            let has_work = self.drop_branch(&xid);
            return if has_work && !is_repeated { Err(duplicate(&xid)) } else { Ok(XaAnswer::Done) };
        }
        let mut held = self.gather(&xid)?;
        if held.transaction.operations == 0 {
            self.tell_parts(held.askers, false);
            return Ok(XaAnswer::ReadOnly);
        }
        if let Err(reason) = self.broker.transactions.check_held(&held.transaction) {
            self.undo_held(held, true);
            return Err(refused(&reason));
        }
        self.write_deferred(&mut held.transaction);
        let branch = Box::new(prepared::durable_part(&mut self.broker.storage, &held.transaction, stamp));
        self.broker.storage.record(Record::Prepared { xid: xid.clone(), branch }, true);
        self.broker.transactions.hold(xid, held.transaction, held.askers);
        Ok(XaAnswer::Done)
    }

    fn commit_branch(&mut self, xid: Xid, one_phase: bool) -> Answer {
        if self.resolve(&xid, true, false) {
            return Ok(XaAnswer::Done);
        }
        if one_phase && self.broker.transactions.branches.contains_key(&xid) {
            let Held { transaction, askers } = self.gather(&xid)?;
            self.make_true(transaction, None);
            self.tell_parts(askers, false);
            return Ok(XaAnswer::Done);
        }
        if self.broker.state().prepared.decision(&xid).is_none() {
            return Err((XaError::Protocol, format!("the transaction {xid} is not prepared")));
        }
        self.drop_branch(&xid);
        self.agree(xid, true)
    }

    fn roll_back_branch(&mut self, xid: Xid) -> Answer {
        let is_heuristic = self.broker.state().prepared.decision(&xid).is_some_and(|it| it.is_heuristic);
        if self.resolve(&xid, false, false) || (self.drop_branch(&xid) && !is_heuristic) {
            return Ok(XaAnswer::Done);
        }
        self.agree(xid, false)
    }

    /// A manager decides a branch that was decided before.
    fn agree(&mut self, xid: Xid, is_commit: bool) -> Answer {
        let earlier = self.broker.state().prepared.decision(&xid).map(|it| (it.is_heuristic, it.is_commit));
        match (earlier, is_commit) {
            (Some((false, true)), true) => Ok(XaAnswer::Done),
            (Some((true, earlier)), _) if earlier == is_commit => self.forget_decision(xid),
            (Some((true, true)), _) => {
                Err((XaError::HeuristicCommit, format!("an operator has committed the transaction {xid}")))
            }
            (Some((true, false)), _) => Err((
                XaError::HeuristicRollback,
                format!("an operator has rolled back the transaction {xid}"),
            )),
            _ => Err(unknown(&xid)),
        }
    }

    /// A commit stays known as the manager's own, if its client may send the branch again.
    fn forget_decision(&mut self, xid: Xid) -> Answer {
        let Some(earlier) = self.broker.state().prepared.decision(&xid).filter(|it| it.is_heuristic) else {
            return Err((
                XaError::Protocol,
                format!("the transaction {xid} was not heuristically completed"),
            ));
        };
        let decision = (earlier.is_commit && earlier.stamp != 0)
            .then(|| Decision { is_heuristic: false, ..earlier.clone() });
        self.broker.storage.record(Record::Resolved { xid, decision }, true);
        Ok(XaAnswer::Done)
    }

    /// Ends a prepared branch; whether there was one. Nothing refuses that.
    fn resolve(&mut self, xid: &Xid, is_commit: bool, is_heuristic: bool) -> bool {
        let Some(mut held) = self.broker.transactions.release(xid) else { return false };
        self.drop_branch(xid);
        let PreparedBranch { user, stamp, .. } = &self.broker.state().prepared.branches[xid];
        let decision = Decision { user: user.clone(), stamp: *stamp, is_commit, is_heuristic };
        let decision = (is_heuristic || (is_commit && *stamp != 0)).then_some(decision);
        let record = Record::Resolved { xid: xid.clone(), decision };
        if !is_commit {
            self.broker.storage.record(record, true);
            // After an operator's rollback the client does not redeliver by itself.
            self.undo_held(held, !is_heuristic);
            return true;
        }
        let puts = std::mem::take(&mut held.transaction.puts);
        let (puts, orphans): (Vec<_>, Vec<_>) =
            puts.into_iter().partition(|put| self.store_of(put).is_some());
        if let Some(store) = orphans.first().map(|put| &put.name) {
            let messages = orphans.len();
            tracing::warn!(%xid, %store, messages, "dropping messages of a prepared transaction: their queue or channel was deleted");
        }
        self.forget_puts(orphans);
        self.make_true(Transaction { puts, ..held.transaction }, Some(record));
        self.tell_parts(held.askers, false);
        true
    }

    /// Rolls back a branch that has taken deliveries from their consumers.
    fn undo_held(&mut self, Held { mut transaction, askers }: Held, to_consumers: bool) {
        if to_consumers {
            transaction.outcomes.retain(|enlisted| !self.reopen(enlisted));
        }
        self.undo(transaction, Return::Failed);
        self.tell_parts(askers, to_consumers);
    }

    /// Makes deliveries open at their consumer again; false if that is gone.
    fn reopen(&mut self, enlisted: &Enlisted) -> bool {
        let broker = &mut *self.broker;
        let Some(consumer) = broker.clients.consumers.get_mut(enlisted.consumer) else { return false };
        for &(tag, id) in &enlisted.closed {
            if let Taken::Reader(reader) = enlisted.source {
                let Some(reader) = broker.storage.state.readers.get_mut(reader) else { continue };
                if reader.pending().get(&id) != Some(&Pending::Enlisted) {
                    continue;
                }
                reader.set_pending(id, Pending::Delivered(tag));
            }
            consumer.reopen(tag, id);
        }
        broker.note_window(enlisted.consumer);
        outcomes::reopen(broker, enlisted.consumer, enlisted.closed.iter().map(|&(tag, _)| tag));
        true
    }
}

/// The prepared branches that have waited too long for their managers.
pub(crate) fn count_in_doubt(broker: &Broker) -> u64 {
    let state = broker.state();
    let is_old = |branch: &&PreparedBranch| state.now.wall.saturating_sub(branch.at) >= IN_DOUBT_AFTER;
    state.prepared.branches.values().filter(is_old).count() as u64
}

/// Carries out an operator's request.
pub(crate) fn answer(broker: &mut Broker, request: TransactionRequest) -> Result<Response, Refusal> {
    let mut all = broker.transactions.held.keys();
    let TransactionRequest::Decide { id, is_commit } = request else {
        let mut items: Vec<_> = all.map(|xid| view(broker, xid)).collect();
        items.sort_by_key(|view| view.prepared);
        return Ok(Response::Transactions { items });
    };
    let Some(xid) = all.find(|xid| xid.to_string() == id).cloned() else {
        let text = format!(
            "there is no prepared transaction with id '{id}': the transaction manager may have completed it"
        );
        return Err(Refusal::new(Code::TxnUnknown, id, text));
    };
    let items = vec![view(broker, &xid)];
    Coordinator::new(broker).resolve(&xid, is_commit, true);
    Ok(Response::Transactions { items })
}

fn view(broker: &Broker, xid: &Xid) -> TransactionView {
    let (state, transaction) = (broker.state(), &broker.transactions.held[xid].transaction);
    let sent = transaction.puts.iter().map(|put| put.admitted.destination().unwrap_or(&put.name));
    let read = transaction.outcomes.iter().filter_map(|it| state.store(it.store)).map(|store| &*store.name);
    let destinations: BTreeSet<&str> = sent.chain(read).collect();
    TransactionView {
        id: xid.to_string(),
        user: user_name(&transaction.client.user).to_owned(),
        client: transaction.client.id.clone(),
        prepared: state.prepared.branches[xid].at,
        sends: transaction.puts.len() as u64,
        acknowledgements: transaction.acknowledgements() as u64,
        destinations: destinations.into_iter().take(SHOWN).map(str::to_owned).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Client, LinkNo};
    use crate::transaction::MAX_SEARCHED;

    fn sized(operations: usize, cost: usize, searched: u64) -> Transaction {
        let (id, user, address) = Default::default();
        let client = Client { id, user, address, protocol: "", sole: false, checks_user_id: false };
        Transaction { operations, cost, searched, ..Transaction::new((ConnId(0), LinkNo(0)), client, 0) }
    }

    #[test]
    fn the_parts_of_a_branch_share_the_limit_of_copies() {
        let part = sized(1, 1, MAX_SEARCHED / 2);
        assert!(check_sum([&part, &sized(1, 1, 1)].into_iter()).is_ok());
        assert!(check_sum([&part, &part].into_iter()).unwrap_err().message.contains("copies"));
    }

    #[test]
    fn prepared_branches_leave_room_for_other_transactions() {
        for full in [sized(MAX_TOGETHER / 2, 0, 0), sized(0, MAX_COMMITS / 2, 0)] {
            let (mut all, xid) = (Transactions::default(), Xid { format: 1, global: vec![], branch: vec![] });
            assert!(all.check_held(&full).is_ok());
            all.hold(xid.clone(), full, Vec::new());
            assert!(all.check_held(&sized(1, 1, 0)).is_err() && all.check_together().is_ok());
            assert!(all.release(&xid).is_some() && all.check_held(&sized(1, 1, 0)).is_ok());
        }
    }
}
