//! Finds the alarms that hold, from the table alone. Each condition is checked independently of the others.

use super::catalog::{Standby, Usage};
use super::{ActiveAlarm, Condition};
use crate::cluster::MemberView;
use crate::stats::{BridgeLine, ClientLine, LinkLine, StoreLine, Table};
use postroad_api::{MachineView, MemberState, SiteView, StatusView, StoreKind};
use postroad_model::id::WallMs;

/// Milliseconds that a link, bridge, join or member may be interrupted before that is an alarm.
const PATIENCE: u64 = 3_000;
/// Milliseconds after which a client that answers nothing stands still, and a queue without consumers is left alone.
const STILL: u64 = 60_000;

/// Milliseconds for which a queue may wait for another broker. A failover to another route or consumer takes less.
const FAILOVER: u64 = 10_000;

/// Milliseconds of lag from which a standby site is an alarm.
const STANDBY_LAG: u64 = 10_000;

/// The part of a limit for memory above which its use is an alarm.
const MEMORY_PERCENT: u64 = 80;

/// Milliseconds before its expiry from which a certificate is an alarm.
const EXPIRES_SOON: u64 = 14 * 24 * 3_600_000;

/// Subscriptions that have this alarm at one time. A fleet may have many thousands of sleeping devices.
const UNATTENDED_SUBSCRIPTIONS: usize = 100;

/// This budget raises `MEMORY_LOW` instead of `BUDGET_LOW`.
const MESSAGE_MEMORY: &str = "message_memory_bytes";

/// All alarms except those of [`of_store`]. They are checked in every round.
pub(in crate::stats) fn of_broker(table: &Table) -> Vec<ActiveAlarm> {
    let Some(status) = table.status() else { return Vec::new() };
    let mut found = Found { now: table.at(), alarms: Vec::new() };
    found.resources(table, status);
    table.members.iter().for_each(|member| found.member(table, member));
    found.voters(&table.members);
    table.sites.iter().for_each(|site| found.site(site));
    found.standalone(table, status);
    table.links().for_each(|link| found.link(link));
    table.bridges.iter().for_each(|bridge| found.bridge(bridge));
    found.backlogs(table, status);
    table.clients().for_each(|client| found.client(client));
    found.alarms
}

/// The alarms that follow from a store's counters. They are checked only in the rounds that count the store.
pub(in crate::stats) fn of_store(table: &Table, line: &StoreLine) -> Vec<ActiveAlarm> {
    let mut found = Found { now: table.at(), alarms: Vec::new() };
    let store = &line.count;
    let rate = line.refused.rate();
    if rate > 0.0 {
        found.raise(Condition::MessagesRefused { store, rate });
    }
    let has_backlog = store.kind == StoreKind::Queue && store.depth > 0 && !store.transmission;
    if has_backlog && store.dead_letters {
        let is_default = table.status().is_some_and(|status| status.dead_letter_queue == *store.name);
        found.raise_after(0, store.oldest, Condition::DeadLetters { queue: store, is_default });
    }
    let needs_consumer = has_backlog && !store.dead_letters && !table.is_archive(&store.name);
    if needs_consumer && (store.consumers == 0 || store.paused) {
        let waited_ms = table.at().saturating_sub(store.oldest);
        found.raise_after(STILL, store.oldest, Condition::QueueUnattended { queue: store, waited_ms });
    }
    found.alarms
}

struct Found {
    now: WallMs,
    alarms: Vec<ActiveAlarm>,
}

impl Found {
    /// Raises an alarm whose start is unknown. The table keeps the time of the first round that found it.
    fn raise(&mut self, condition: Condition<'_>) {
        self.raise_after(0, self.now, condition);
    }

    /// Raises an alarm if its condition has lasted for `delay_ms`.
    fn raise_after(&mut self, delay_ms: u64, since: WallMs, condition: Condition<'_>) {
        if self.now.saturating_sub(since) >= delay_ms {
            self.alarms.push(condition.since(since));
        }
    }

    const fn ago(&self, ms: u64) -> WallMs {
        self.now.saturating_sub(ms)
    }

    fn resources(&mut self, table: &Table, status: &StatusView) {
        if status.disk_full {
            self.raise(Condition::DiskFull { table });
        }
        self.machine(
            table,
            None,
            table.machine.unwrap_or_default(),
            Some((status.message_memory, status.message_memory_limit)),
        );
        for budget in status.budgets.iter().filter(|it| it.is_low() && it.name != MESSAGE_MEMORY) {
            self.raise(Condition::BudgetLow { budget });
        }
        let left = table.certificates.expires.map(|expires| expires.saturating_sub(self.now));
        if let Some(left_ms) = left.filter(|left| *left < EXPIRES_SOON) {
            self.raise(Condition::CertificateExpires { left_ms });
        }
        if let Some(fault) = &table.certificates.fault {
            self.raise(Condition::CertificateUnusable { fault: fault.to_string() });
        }
    }

    /// The disk and memory of this process or of a follower. `messages` is the memory for messages, and its limit.
    fn machine(
        &mut self,
        table: &Table,
        follower: Option<&MemberView>,
        machine: MachineView,
        messages: Option<(u64, u64)>,
    ) {
        if let Some(free_bytes) = machine.disk_free_bytes.filter(|free| *free < machine.disk_low_bytes) {
            self.raise(Condition::DiskLow { table, follower, free_bytes });
        }
        let near = |(used, limit): (u64, u64)| {
            (used > limit / 100 * MEMORY_PERCENT).then_some(Usage { used, limit })
        };
        let process = machine.memory_bytes.zip(machine.memory_limit_bytes).and_then(near);
        let messages = messages.and_then(near);
        if process.is_some() || messages.is_some() {
            self.raise(Condition::MemoryLow { follower, process, messages });
        }
    }

    fn health(&mut self, table: &Table, view: &MemberView) {
        let is_follower = view.role != "leader";
        if is_follower && view.disk_full {
            self.raise(Condition::MemberDiskFull { view });
        }
        let Some(health) = view.health.filter(|health| health.state != MemberState::Unreachable) else {
            return;
        };
        if is_follower {
            self.machine(table, Some(view), health.machine, None);
        }
        if !view.disk_full {
            self.raise_after(
                crate::cluster::SLOW_FOR_MS,
                self.ago(health.slow_for_ms),
                Condition::MemberSlow { view, sync_ms: health.sync_ms },
            );
        }
        if view.role == "voter" && view.reached {
            self.raise_after(STILL, self.ago(health.lag_ms), Condition::MemberBehind { view });
        }
    }

    /// Two voters need each other, so they are less available than one.
    fn voters(&mut self, members: &[MemberView]) {
        let Some(required) = members.iter().find_map(|view| view.concerns.min_voters) else { return };
        let voters = members.iter().filter(|view| view.role != "copy").count();
        if voters == 2 || voters < required.into() {
            self.raise(Condition::TooFewVoters { voters, required: required.into() });
        }
    }

    /// The faults of a follower that would show only once it leads. The leader's own certificate has the alarms of any broker.
    fn outlook(&mut self, view: &MemberView) {
        let concerns = &view.concerns;
        if let Some(left_ms) = concerns.certificate_left_ms.filter(|left| *left < EXPIRES_SOON) {
            self.raise(Condition::MemberCertificateExpires { view, left_ms });
        }
        if concerns.certificate_unusable {
            self.raise(Condition::MemberCertificateUnusable { view });
        }
        if concerns.has_wrong_clock() {
            self.raise(Condition::MemberClock { view, offset_ms: concerns.clock_offset_ms });
        }
    }

    fn member(&mut self, table: &Table, view: &MemberView) {
        self.health(table, view);
        if view.role != "leader" {
            self.outlook(view);
        }
        if view.too_old {
            self.raise(Condition::MemberTooOld { view });
        } else {
            self.raise_after(PATIENCE, self.ago(view.silent_ms), Condition::MemberSilent { view });
        }
        if let Some(damage) = &view.concerns.damage {
            self.raise(Condition::MemberDamaged { view, damage });
        }
        if view.differs {
            self.raise(Condition::MemberDiffers { view });
        }
        if let Some(host) = view.twin {
            self.raise(Condition::MemberTwice { view, host });
        }
        if let Some(parts) = view.concerns.file_differs.as_ref().filter(|parts| !parts.is_empty()) {
            self.raise(Condition::MemberFileDiffers { view, parts: parts.join(", ") });
        }
    }

    fn site(&mut self, view: &SiteView) {
        let site = &view.name;
        if let Some(lag_ms) = view.lag_ms {
            self.raise_after(STANDBY_LAG, self.ago(lag_ms), Condition::StandbyBehind { site, lag_ms });
        }
        let standby = match (view.replication, view.role) {
            ("blocked", _) => Standby::Blocking,
            ("degraded", "standby") => Standby::Lagging,
            ("degraded", _) => Standby::Missing,
            _ => return,
        };
        self.raise(Condition::StandbyNotSynchronous { site, standby });
    }

    fn standalone(&mut self, table: &Table, status: &StatusView) {
        match table.called_as_member {
            Some((cluster, at)) if self.now.saturating_sub(at) < PATIENCE => {
                self.raise_after(0, at, Condition::MemberExpected { cluster: Some(cluster) });
            }
            _ if status.is_lost_member => self.raise(Condition::MemberExpected { cluster: None }),
            _ => {}
        }
    }

    fn link(&mut self, link: &LinkLine) {
        if link.enabled && !link.runs() {
            let waiting = link.view.waiting + link.view.given;
            self.raise_after(PATIENCE, link.since, Condition::LinkCut { link, waiting });
        }
        if let Ok(refused_ms @ 1..) = u64::try_from(link.refused_for.as_millis()) {
            let flows = link.view.flows.iter().filter(|flow| !flow.refused.is_empty());
            let waiting = flows.clone().map(|flow| flow.waiting + flow.given).sum();
            let reasons = flows.map(|flow| flow.refused.as_str()).collect();
            self.raise_after(STILL, self.ago(refused_ms), Condition::LinkRefused { link, reasons, waiting });
        }
        if !link.view.warning.is_empty() {
            self.raise_after(0, link.since, Condition::LinkWarned { link });
        }
    }

    fn bridge(&mut self, bridge: &BridgeLine) {
        let view = &bridge.view;
        let waiting = view.waiting + view.given;
        if bridge.enabled && !bridge.runs() && view.since > 0 {
            self.raise_after(PATIENCE, view.since, Condition::BridgeCut { bridge, waiting });
        }
        if bridge.enabled
            && bridge.runs()
            && let Some(since) = bridge.refused_since
        {
            self.raise_after(PATIENCE, since, Condition::BridgeRefused { bridge, waiting });
        }
        if !view.session_warning.is_empty() {
            self.raise_after(0, view.since, Condition::BridgeSession { bridge });
        }
    }

    fn backlogs(&mut self, table: &Table, status: &StatusView) {
        for view in &status.blocked {
            self.raise_after(FAILOVER, self.ago(view.waited_ms), Condition::QueueBlocked { view });
        }
        let unserved = status.unserved.iter().filter_map(|name| table.store(StoreKind::Queue, name));
        for queue in unserved.map(|line| &line.count).filter(|queue| queue.depth > 0) {
            self.raise_after(PATIENCE, queue.oldest, Condition::XmitqUnserved { queue });
        }
        for broker in &status.absent {
            self.raise_after(STILL, broker.oldest, Condition::BrokerAbsent { broker });
        }
        let unattended = table
            .pubsub
            .backlogs()
            .filter_map(|(number, line)| Some((*number, line, line.unattended_since?)))
            .filter(|(.., since)| *since <= table.at().saturating_sub(STILL));
        for (number, line, since) in unattended.take(UNATTENDED_SUBSCRIPTIONS) {
            let waited_ms = self.now.saturating_sub(line.oldest);
            self.raise_after(STILL, since, Condition::SubscriptionUnattended { number, line, waited_ms });
        }
        for view in &status.stopped {
            self.raise(Condition::SubscriptionStopped { view });
        }
        for view in &table.leftovers {
            self.raise(Condition::BacklogKept { view });
        }
        if let Some(first) = table.refused.first() {
            self.raise(Condition::DefinitionRefused { first, definitions: table.refused.len() as u64 });
        }
        for line in table.joins() {
            if let Some(since) = line.waits_since {
                self.raise_after(PATIENCE, since, Condition::JoinWaits { join: &line.view });
            }
        }
        if status.in_doubt > 0 {
            self.raise(Condition::TransactionInDoubt { transactions: status.in_doubt });
        }
    }

    fn client(&mut self, client: &ClientLine) {
        let now = self.now;
        let stalled =
            client.holding().filter(|(since, end)| end.window == 0 && now.saturating_sub(*since) >= STILL);
        if let Some((since, longest)) = stalled.clone().min_by_key(|(since, _)| *since) {
            let stalled = stalled.map(|(_, end)| end).collect();
            self.raise_after(
                0,
                since,
                Condition::ClientStuck { client, stalled, longest, held_ms: now - since },
            );
        }
    }
}
