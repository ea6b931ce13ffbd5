//! Bugs that are put back on purpose, to see that the checkers find them.

use super::Input;
use postroad_engine::admin::Request;
use postroad_engine::{Command, Effect, Settlement};
use postroad_model::definition::Definition;
use postroad_model::refusal::Code;
use postroad_record::{Record, Removal};

/// Bugs that can be put back on purpose, to see that they are found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sabotage {
    /// None.
    #[default]
    None,
    /// What is written counts as durable before it is synced.
    EarlyEffects,
    /// Sent marks are left out of the journal.
    NoSentMark,
    /// Messages that were given to a neighbour are free as soon as the connection is cut.
    FreedAtCut,
    /// Messages on an old connection of a link are taken although there is a new one.
    OldLineKept,
    /// A flow reserves a block of numbers, and takes them all for given after a start.
    NumbersInBlocks,
    /// Brokers give no receipts for publications, so none is repeated that the ways have lost.
    NoReceipts,
    /// A broker that was set up anew hears nothing of absent ones, and so nothing of its predecessor.
    NoHearsay,
    /// A broker on a copy of a running broker's folder is taken for that one.
    CopyAccepted,
    /// What waits for a retired broker is removed, and its dead letters are left out of the journal.
    NoDeadLetters,
    /// Nothing notes how far a journal was synced, so one that has lost its tail counts as sound.
    NoWitness,
    /// One of several equal routes counts as longer.
    NeglectedRoute,
    /// What a commit takes from queues is recorded a step after what it puts there.
    SplitCommit,
    /// The position of a shared object is recorded without the event that it passed.
    NoCopies,
    /// What is accepted in a transaction is free for others.
    FreeEnlisted,
    /// What is sent in a transaction is stored at once, and a refusal does not spoil the commit.
    EarlySends,
    /// Authority entries are left out of the journal.
    ForgottenRights,
    /// A leader decides before it has applied all of its log.
    EarlyLeader,
    /// A leader tells what is on its own disk only.
    OwnDisk,
    /// A leader's checkpoint counts before its entries are safe.
    UnsafeCheckpoint,
    /// A leader hands things out until it hears that it is deposed.
    NoLease,
    /// A member that has lost entries votes as before.
    ForgetfulMember,
    /// A follower answers before its sync.
    HastyFollower,
    /// Followers are not told which messages are gone.
    NoSwept,
    /// Synchronous replication confirms without the standby.
    NoStandbyWait,
    /// The standby member with the oldest log takes over.
    StaleCandidate,
    /// A batch of entries from the leader's journal loses the steps of its first entry.
    HollowBackfill,
    /// A leader extends its lease by its own failure timeout, whatever the others have promised.
    OwnTimeoutLease,
    /// A change of policies is recorded as complete without the new settings of the stores.
    SkippedPolicy,
    /// A change of policies never reaches the existing destinations.
    StalledPolicy,
    /// Messages are dispatched as if they had no group id.
    IgnoredGroups,
    /// Two deliveries to one consumer change places.
    SwappedDeliveries,
    /// The removal of consumed messages is left out of the journal.
    ForgottenAcks,
    /// Publications lose their order stamps on each link.
    NoOrderStamps,
    /// An entry broker reports that it keeps no earlier publication, although it does.
    HastyFloor,
    /// A leaf behaves like an ordinary broker.
    RelayingLeaf,
    /// A broker makes no copies for the queues of virtual topics.
    NoVirtualCopies,
    /// The journal has copies without their origins and without the subscription's position, so a start copies publications again.
    RepeatedCopies,
}

/// The input that a bug would add to a start.
pub(super) fn sabotage_start(sabotage: Sabotage) -> Option<Input> {
    // Policies wait while a configuration file is being applied, and this one never ends.
    (sabotage == Sabotage::StalledPolicy).then(|| Input::Admin(Box::new(Request::Applying(true))))
}

/// Does to a command what a bug would do.
pub(super) fn sabotage_command(sabotage: Sabotage, command: &mut Command) {
    match (sabotage, command) {
        (Sabotage::FreeEnlisted, Command::Settle { outcome, txn: txn @ Some(_), .. }) => {
            *txn = None;
            *outcome = Settlement::Released;
        }
        (Sabotage::EarlySends, Command::Publish { txn, .. }) => *txn = None,
        _ => {}
    }
}

/// Does to the effects for one connection what a bug would do.
pub(super) fn sabotage_effects(sabotage: Sabotage, effects: &mut [Effect]) {
    if sabotage != Sabotage::SwappedDeliveries {
        return;
    }
    for pair in effects.as_chunks_mut::<2>().0 {
        if let [Effect::Deliver(first), Effect::Deliver(second)] = pair
            && first.link == second.link
        {
            std::mem::swap(&mut first.tag, &mut second.tag);
            pair.swap(0, 1);
        }
    }
}

/// Does to the records of a step what a bug would do. `late` are those that were kept for it.
pub(super) fn sabotage_step(sabotage: Sabotage, payload: &mut Vec<u8>, late: &mut Vec<Record>) {
    let is_of_records = matches!(
        sabotage,
        Sabotage::NoSentMark
            | Sabotage::SplitCommit
            | Sabotage::NoCopies
            | Sabotage::ForgottenRights
            | Sabotage::NumbersInBlocks
            | Sabotage::NoSwept
            | Sabotage::NoDeadLetters
            | Sabotage::SkippedPolicy
            | Sabotage::ForgottenAcks
            | Sabotage::RepeatedCopies
    );
    if !is_of_records {
        return;
    }
    let mut records = postroad_record::decode_step(payload).unwrap_or_default();
    match sabotage {
        Sabotage::NoSentMark => records.retain(|record| !matches!(record, Record::Sent { .. })),
        Sabotage::ForgottenRights => records
            .retain(|record| !matches!(record, Record::Defined { definition: Definition::Authority(_), .. })),
        Sabotage::NoSwept => records.retain(|record| !matches!(record, Record::Swept { .. })),
        Sabotage::NoDeadLetters => records.retain(|record| {
            !matches!(record, Record::Stored { event, .. } if event.extra.as_ref().is_some_and(|it| {
                it.dead.as_ref().is_some_and(|dead| dead.reason == Code::BrokerRetired.as_str())
            }))
        }),
        Sabotage::SkippedPolicy => {
            if records.iter().any(|record| matches!(record, Record::PoliciesApplied)) {
                records.retain(|record| !matches!(record, Record::StoreAltered { .. }));
            }
        }
        Sabotage::RepeatedCopies => forget_copying(&mut records),
        Sabotage::ForgottenAcks => {
            records.retain(|record| !matches!(record, Record::Removed { why: Removal::Consumed, .. }));
        }
        Sabotage::NumbersInBlocks => reserve_numbers(&mut records),
        Sabotage::SplitCommit => {
            let puts = records.iter().any(|record| matches!(record, Record::Stored { .. }));
            let is_take = |record: &Record| matches!(record, Record::Removed { why: Removal::Consumed, .. });
            let (now, later) = records.into_iter().partition(|record| !(puts && is_take(record)));
            records = now;
            records.extend(std::mem::replace(late, later));
        }
        _ => {
            let moved: Vec<u64> = records.iter().filter_map(passed).collect();
            let is_copy =
                |record: &Record| matches!(record, Record::Stored { event, .. } if moved.contains(&event.id));
            records.retain(|record| !is_copy(record));
        }
    }
    payload.clear();
    records.iter().for_each(|record| postroad_record::append(record, payload));
}

/// Leaves out all that tells a start which publications were copied.
fn forget_copying(records: &mut Vec<Record>) {
    records.retain(|it| {
        !matches!(it, Record::ObjectMoved { .. } | Record::Removed { why: Removal::Unneeded, .. })
    });
    for record in records {
        if let Record::Stored { event, .. } = record
            && let Some(extra) = &mut event.extra
        {
            std::sync::Arc::make_mut(extra).origin = None;
        }
    }
}

/// The event behind which a named object stands now.
fn passed(record: &Record) -> Option<u64> {
    match record {
        Record::ObjectMoved { low, .. } => low.checked_sub(1),
        _ => None,
    }
}

/// Lets each flow that these records make take 100 numbers above its floor for given.
fn reserve_numbers(records: &mut [Record]) {
    let mut floor = 0;
    // The floor follows its flow.
    for record in records.iter_mut().rev() {
        match record {
            Record::NumbersUsed { flow: Some(_), last } => floor = *last,
            Record::FlowMade { sent, .. } => *sent = std::mem::take(&mut floor).max(*sent) + 100,
            _ => {}
        }
    }
}
