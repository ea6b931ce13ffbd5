//! `/metrics`: OpenMetrics text, from the table of statistics.

use super::body::Params;
use super::errors::ApiResult;
use super::{App, ServerInfo};
use crate::auth::login::Caller;
use crate::handoff::visible::Visible;
use crate::observe::{Histogram, Timings};
use crate::stats::{AlarmCode, BridgeLine, Details, LinkLine, Table};
use axum::Extension;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use postroad_api::{
    BudgetView, InterestedView, JoinState, JoinView, LineView, MachineView, MemberHealth, MemberView,
    ObjectView, RightOn, SiteView, StatusView, StoreCount, StoreKind,
};
use postroad_model::definition::Right;
use std::collections::BTreeSet;
use std::fmt::{Display, Write};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// The older text format of Prometheus, for scrapers that ask for it.
const PLAIN_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Stores that have series in one scrape, and likewise joins and named objects.
const MOST_OF_A_KIND: usize = 2_000;
/// Topics that have series in one scrape. Their names often contain ids, and each one stays in the scraper's index.
const MOST_TOPICS: usize = 100;

/// A family: its name without prefix and `_total`, whether it counts, what it means, and its value.
type Family<V> = (&'static str, bool, &'static str, fn(&V) -> i128);

const STORES: &[Family<StoreCount>] = &[
    ("store_depth", false, "Events currently stored", |s| s.depth.into()),
    ("store_bytes", false, "Size of the stored messages in bytes", |s| s.bytes.into()),
    ("store_consumers", false, "Consumers attached", |s| s.consumers as i128),
    ("store_in_delivery", false, "Unacknowledged deliveries", |s| s.in_delivery.into()),
    ("store_scheduled", false, "Scheduled messages", |s| s.scheduled.into()),
    ("store_paused", false, "1 if the queue is paused, otherwise 0", |s| s.paused.into()),
    ("store_last_event_id", false, "Highest event id assigned", |s| s.last_event_id.into()),
    ("store_stored", true, "Events added to the store", |s| s.counters.stored_total.into()),
    ("store_delivered", true, "Deliveries sent", |s| s.counters.delivered_total.into()),
    ("store_acked", true, "Events acknowledged by consumers", |s| s.counters.acked_total.into()),
    ("store_redelivered", true, "Redeliveries sent", |s| s.counters.redelivered_total.into()),
    ("store_returned", true, "Deliveries returned by consumers", |s| s.counters.returned_total.into()),
    ("store_expired", true, "Events expired", |s| s.counters.expired_total.into()),
    ("store_evicted", true, "Events evicted by the capacity limit", |s| s.counters.evicted_total.into()),
    ("store_refused", true, "Publish attempts refused", |s| s.counters.refused_total.into()),
    ("store_deduplicated", true, "Messages dropped as duplicates by message-id", |s| {
        s.counters.deduplicated_total.into()
    }),
    ("store_dead_lettered", true, "Events dead-lettered", |s| s.counters.dead_lettered_total.into()),
    ("store_undecidable", true, "Events too old for duplicate detection", |s| {
        s.counters.undecidable_total.into()
    }),
    ("store_copies_dropped", true, "Copies for copy_to that could not be stored", |s| {
        s.counters.copies_dropped_total.into()
    }),
];

const JOINS: &[Family<JoinView>] = &[
    ("join_lag_events", false, "Source events not yet forwarded", |j| j.lag_events.into()),
    ("join_forwarded", true, "Events stored at the destination", |j| j.counters.forwarded_total.into()),
    ("join_filtered", true, "Events that did not match the filter", |j| j.counters.filtered_total.into()),
    ("join_duplicate", true, "Events dropped as duplicates", |j| j.counters.duplicate_total.into()),
    ("join_hop_stopped", true, "Events stopped by the hop limit", |j| j.counters.hop_stopped_total.into()),
    ("join_split_horizon", true, "Events skipped because they already passed through the destination", |j| {
        j.counters.split_horizon_total.into()
    }),
    ("join_expired", true, "Events that expired", |j| j.counters.expired_total.into()),
    ("join_dead_lettered", true, "Events refused permanently", |j| j.counters.dead_lettered_total.into()),
    ("join_retried", true, "Retries because the destination was blocked", |j| {
        j.counters.retried_total.into()
    }),
    (
        "join_hop_refresh_missed",
        true,
        "Hop limit updates ignored because the event was already removed",
        |j| j.counters.hop_refresh_missed_total.into(),
    ),
];

const LINKS: &[Family<LinkLine>] = &[
    ("link_up", false, "Whether the link is running", |l| l.runs().into()),
    ("link_enabled", false, "Whether the link is enabled", |l| l.enabled.into()),
    ("link_waiting", false, "Messages not yet sent to the peer broker", |l| l.view.waiting.into()),
    ("link_unconfirmed", false, "Messages that the peer broker has not confirmed", |l| l.view.given.into()),
    ("link_oldest_seconds", false, "Age of the oldest message pending for the peer broker", |l| {
        (l.view.oldest_ms.unwrap_or(0) / 1_000).into()
    }),
    ("link_forwarded", true, "Messages that the peer broker has confirmed", |l| {
        l.view.forwarded_total.into()
    }),
];

const LINES: &[Family<(String, LineView)>] = &[
    ("link_rate_bytes", false, "Highest recent rate to the peer broker, in bytes per second", |(_, l)| {
        l.bytes_per_second.into()
    }),
    ("link_window_bytes", false, "Maximum number of bytes in flight to the peer broker", |(_, l)| {
        l.window_bytes.into()
    }),
    ("link_full", false, "Whether messages wait for the link's line", |(_, l)| l.is_full.into()),
    ("link_compressing", false, "Whether the link compresses what it sends", |(_, l)| {
        l.is_compressing.into()
    }),
    ("link_sent_bytes", true, "Bytes sent on the current connection, after compression", |(_, l)| {
        l.sent_bytes.into()
    }),
    (
        "link_sent_uncompressed_bytes",
        true,
        "Bytes sent on the current connection, before compression",
        |(_, l)| l.sent_uncompressed_bytes.into(),
    ),
    (
        "link_received_bytes",
        true,
        "Bytes received on the current connection, before decompression",
        |(_, l)| l.received_bytes.into(),
    ),
    (
        "link_received_uncompressed_bytes",
        true,
        "Bytes received on the current connection, after decompression",
        |(_, l)| l.received_uncompressed_bytes.into(),
    ),
];

const BRIDGES: &[Family<BridgeLine>] = &[
    ("bridge_up", false, "Whether the bridge is connected", |b| b.runs().into()),
    ("bridge_enabled", false, "Whether the bridge is enabled", |b| b.enabled.into()),
    ("bridge_waiting", false, "Messages not yet sent to the server", |b| b.view.waiting.into()),
    ("bridge_unconfirmed", false, "Messages that the server has not confirmed", |b| b.view.given.into()),
    ("bridge_oldest_seconds", false, "Age of the oldest message pending for the server", |b| {
        (b.view.oldest_ms.unwrap_or(0) / 1_000).into()
    }),
    ("bridge_forwarded", true, "Messages that the server has confirmed", |b| {
        b.view.counters.forwarded_total.into()
    }),
    ("bridge_fetched", true, "Messages fetched from the server", |b| b.view.counters.fetched_total.into()),
    ("bridge_repeated", true, "Messages resent after a failure", |b| b.view.counters.repeated_total.into()),
    ("bridge_looped", true, "Messages not sent back to their source, to prevent loops", |b| {
        b.view.counters.looped_total.into()
    }),
    ("bridge_rejected", true, "Messages that the server refused permanently", |b| {
        b.view.counters.rejected_total.into()
    }),
];

/// Metrics of a channel and a neighbour.
const INTEREST: &[Family<(String, InterestedView)>] = &[
    ("interest_subscribed", false, "Whether the peer broker has subscribers", |(_, to)| {
        to.subscribers.into()
    }),
    ("interest_waiting", false, "Events waiting to be sent to the peer broker", |(_, to)| to.waiting.into()),
    ("interest_forwarded", true, "Events forwarded to the peer broker", |(_, to)| to.forwarded_total.into()),
];

const OBJECTS: &[Family<ObjectView>] = &[
    ("object_backlog", false, "Events in the backlog", |o| o.backlog.into()),
    ("object_bytes", false, "Size of the backlog in bytes", |o| o.bytes.into()),
    ("object_oldest_seconds", false, "Age of the oldest event in the backlog", |o| {
        (o.oldest_ms.unwrap_or(0) / 1_000).into()
    }),
    ("object_delivered", true, "Deliveries sent", |o| o.delivered.into()),
    (
        "object_outstanding_events",
        false,
        "Unacknowledged events, or -1 if the named object is not shared",
        |o| o.outstanding_events.into(),
    ),
    ("object_in_delivery", false, "Unacknowledged deliveries", |o| o.in_delivery.into()),
    ("object_stranded", false, "Events that the consumer rejected or skipped", |o| o.stranded.into()),
    ("object_last_event_id", false, "Event id up to which all events are acknowledged", |o| {
        o.last_event_id.into()
    }),
    ("object_consumers", false, "Consumers attached", |o| o.consumers.len() as i128),
    ("object_redelivered", true, "Redeliveries sent", |o| o.redelivered.into()),
    ("object_dead_lettered", true, "Events dead-lettered", |o| o.dead_lettered.into()),
    ("object_skipped", true, "Events removed from the backlog before delivery", |o| o.skipped_events.into()),
];

const BROKER: &[Family<StatusView>] = &[
    ("messages_in", true, "Messages accepted from clients, bridges and links", |b| {
        b.messages_in_total.into()
    }),
    ("messages_out", true, "Deliveries to clients, bridges and links", |b| b.messages_out_total.into()),
    ("messages_unrouted", true, "Publications from clients that nothing subscribed to or stored", |b| {
        b.unrouted_total.into()
    }),
    ("messages_skipped", true, "Messages that subscriptions lost to a limit or to expiry", |b| {
        b.skipped_total.into()
    }),
    ("connections", false, "Connections", |b| b.connections as i128),
    ("transactions_in_doubt", false, "XA transactions prepared more than a minute ago", |b| {
        b.in_doubt.into()
    }),
    ("mqtt_dropped", true, "QoS 0 messages dropped because too many were pending for a client", |b| {
        b.mqtt_dropped_total.into()
    }),
    ("channels", false, "Channels defined", |b| b.channels as i128),
    ("queues", false, "Queues defined", |b| b.queues as i128),
    ("joins", false, "Joins defined", |b| b.joins as i128),
    ("named_objects", false, "Named objects", |b| b.named_objects as i128),
    ("events", false, "Events in all stores", |b| b.events.into()),
    ("messages", false, "Stored messages, each counted once", |b| b.messages as i128),
    ("message_bytes", false, "Size of all stored messages in bytes", |b| b.message_bytes.into()),
    ("message_memory_bytes", false, "Size of the messages in memory in bytes", |b| b.message_memory.into()),
    (
        "message_memory_limit_bytes",
        false,
        "Memory limit for messages, above which producers are blocked",
        |b| b.message_memory_limit.into(),
    ),
    ("journal_wait_seconds", false, "Duration of the current journal write stall", |b| {
        (b.journal_wait_ms / 1_000).into()
    }),
];

const BUDGETS: &[Family<BudgetView>] = &[
    ("budget_used", false, "Current usage of a broker-wide resource budget", |b| b.used.into()),
    ("budget_limit", false, "Limit of a broker-wide resource budget", |b| b.limit.into()),
];

/// The leader's view of each member, with the member's number as text.
const MEMBERS: &[Family<(String, MemberView)>] = &[
    ("member_reached", false, "Whether the member responds to its leader", |(_, m)| m.reached.into()),
    ("member_behind_entries", false, "Replication lag of the member, in log entries", |(_, m)| {
        m.behind.into()
    }),
    ("member_healthy", false, "Whether the member responds, is up to date and can write", |(_, m)| {
        m.is_healthy().into()
    }),
];

/// The members' own reports.
const MEMBER_HEALTH: &[Family<(String, MemberHealth)>] = &[
    ("member_disk_free_bytes", false, "Free space on the member's data disk", |(_, h)| {
        h.machine.disk_free_bytes.unwrap_or(0).into()
    }),
    ("member_memory_bytes", false, "Resident memory of the member", |(_, h)| {
        h.machine.memory_bytes.unwrap_or(0).into()
    }),
    ("member_lag_seconds", false, "Time for which the member has been catching up", |(_, h)| {
        (h.lag_ms / 1_000).into()
    }),
];

const SITES: &[Family<SiteView>] = &[
    ("site_active", false, "1 if this is the active site, 0 if it is a standby", |s| {
        (s.role != "standby").into()
    }),
    ("site_lag_seconds", false, "Age of the oldest log entry not yet replicated to the site", |s| {
        (s.lag_ms.unwrap_or(0) / 1_000).into()
    }),
    ("site_synchronous", false, "1 if replication to the site is currently synchronous", |s| {
        (s.replication == "sync").into()
    }),
];

/// The figures that each process has of its own, also as a follower.
pub(crate) struct Process<'p> {
    pub(crate) name: &'p str,
    pub(crate) started: Instant,
    pub(crate) machine: MachineView,
    /// In wall-clock milliseconds.
    pub(crate) certificate_expires: Option<u64>,
    pub(crate) sync: &'p Histogram,
}

/// `?prefix=`: only stores whose names begin so, with their joins and named objects.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(default)]
pub(super) struct ScrapeParams {
    prefix: String,
}

/// Everything that is counted, for a scraper.
pub(super) async fn metrics(
    app: App,
    caller: Option<Extension<Caller>>,
    headers: HeaderMap,
    Params(ScrapeParams { prefix }): Params<ScrapeParams>,
) -> ApiResult<Response> {
    let mut visible = Visible::default();
    if let Some(asker) = super::rights::Asker::of(&app, caller.as_deref(), None) {
        asker.require(Right::View, RightOn::Any).await?;
        visible = asker.admin.filtered().await?.visible;
    }
    let details = app.info.statistics.details(&app.admin).await?;
    Ok(Page::asked_by(&headers).of(&app.info, &details, prefix, &visible).end())
}

/// The page of a member that does not lead. It has no series of stores, so that a sum over all members counts each store once.
pub(crate) fn follower_metrics(
    headers: &HeaderMap,
    has_leader: bool,
    process: Option<&Process<'_>>,
) -> Response {
    let mut page = Page::asked_by(headers);
    page.role(Some((false, has_leader)));
    if let Some(process) = process {
        page.process(process);
    }
    page.end()
}

/// A metric, as the manual shows it.
#[derive(Clone, Debug)]
pub struct Metric {
    /// Its name, as queries write it.
    pub name: String,
    /// Its type.
    pub kind: &'static str,
    /// Its meaning.
    pub help: &'static str,
}

/// All metrics, for the manual.
#[must_use]
pub fn metric_list() -> Vec<Metric> {
    Page::default()
        .of(&ServerInfo::new(String::new()), &Details::default(), String::new(), &Visible::default())
        .metrics
}

impl Page {
    fn asked_by(headers: &HeaderMap) -> Self {
        let accepted = headers.get(header::ACCEPT).and_then(|types| types.to_str().ok()).unwrap_or_default();
        Self {
            is_plain: accepted.contains("text/plain") && !accepted.contains("openmetrics"),
            ..Self::default()
        }
    }

    fn of(self, info: &ServerInfo, details: &Details, prefix: String, visible: &Visible) -> Self {
        let (table, mut choice) = (info.statistics.table(), Choice { prefix, omitted: 0 });
        let stores = &choice.among(
            table.stores().map(|line| &line.count).filter(|it| visible.store(it.kind, &it.name)),
            |store| (&store.name, store.depth),
        );
        let joins = &choice
            .among(table.joins().map(|line| &line.view).filter(|it| visible.join(it)), |join| {
                (&join.settings.source, join.lag_events)
            });
        // Clients with random ids would leave new series with each connection.
        let lasting =
            details.objects.iter().filter(|object| object.settings.persistent || object.owner == "native");
        let objects = &choice
            .among(lasting.filter(|it| visible.object(it)), |object| (&object.channel, object.backlog));
        let interest = &choice
            .among(details.interest.iter().filter(|it| visible.channel(&it.0)), |(channel, to)| {
                (channel, to.waiting)
            });
        let Timings { turn, sync, request, spans_dropped, threads, busy_micros } = &*info.statistics.timings;
        let mut page = Self { only_destinations: !visible.broker(), ..self };
        page.process(&Process {
            name: &info.name,
            started: info.started,
            machine: table.machine.unwrap_or_default(),
            certificate_expires: table.certificates.expires,
            sync,
        });
        page.role(info.gate.as_ref().map(|_| (true, true)));
        page.members(&table.members);
        page.table(SITES, &table.sites.iter().collect::<Vec<_>>(), |site| vec![("site", &site.name)]);
        page.table(BROKER, table.status().as_slice(), |_| Vec::new());
        let budgets: Vec<_> = table.status().into_iter().flat_map(|status| &status.budgets).collect();
        page.table(BUDGETS, &budgets, |budget| vec![("budget", &budget.name)]);
        page.table(STORES, stores, |s| vec![("kind", kind_word(s.kind)), ("name", &s.name)]);
        page.table(OBJECTS, objects, |o| {
            vec![("channel", &o.channel), ("owner", &o.owner), ("name", &o.name)]
        });
        page.table(JOINS, joins, |j| vec![("join", &j.name)]);
        page.join_states(joins);
        page.traffic(&table, &choice.prefix, visible);
        page.connections(&info.statistics.connections);
        page.table(INTEREST, interest, |(channel, to)| vec![("channel", channel), ("neighbour", &to.broker)]);
        page.family(
            "omitted",
            "gauge",
            "Stores, joins and named objects omitted from this scrape by the series limit",
        );
        page.sample("omitted", &[], choice.omitted);
        page.statistics(&table, details, stores);
        page.histogram("engine_turn_seconds", "Time that the engine spent on one batch of commands", turn);
        page.histogram(
            "engine_request_seconds",
            "Time that the engine spent on one management or statistics request",
            request,
        );
        let busy = std::time::Duration::from_micros(busy_micros.load(Ordering::Relaxed));
        page.family(
            "engine_busy_seconds",
            "counter",
            "Time that the engine's thread was busy, including socket I/O",
        );
        page.sample("engine_busy_seconds_total", &[], busy.as_secs_f64());
        page.gauge("threads", "Threads currently serving connections", Some(threads.load(Ordering::Relaxed)));
        page.family("spans_dropped", "counter", "Trace spans not delivered to the collector");
        page.sample("spans_dropped_total", &[], spans_dropped.load(Ordering::Relaxed));
        page
    }
}

/// Chooses the things that get series. Clients can make stores by the ten thousand, and a page of all would take gigabytes.
struct Choice {
    prefix: String,
    omitted: usize,
}

impl Choice {
    /// `about` gives the store of each thing, and its backlog: the longest ones stay.
    fn among<'t, T>(&mut self, all: impl Iterator<Item = &'t T>, about: fn(&T) -> (&str, u64)) -> Vec<&'t T> {
        let mut chosen: Vec<&T> = all.filter(|thing| about(thing).0.starts_with(&self.prefix)).collect();
        if chosen.len() > MOST_OF_A_KIND {
            chosen.sort_by_key(|thing| std::cmp::Reverse(about(thing).1));
            self.omitted += chosen.drain(MOST_OF_A_KIND..).len();
        }
        chosen
    }
}

const fn kind_word(kind: StoreKind) -> &'static str {
    match kind {
        StoreKind::Channel => "channel",
        StoreKind::Queue => "queue",
    }
}

/// The text as it grows. Writing to a string can't fail, so the results of `write!` say nothing.
#[derive(Default)]
struct Page {
    text: String,
    metrics: Vec<Metric>,
    /// It has the older format, which knows fewer types and names each family as its samples.
    is_plain: bool,
    /// The caller may view some destinations, but not the broker.
    only_destinations: bool,
}

impl Page {
    fn table<V>(
        &mut self,
        families: &[Family<V>],
        items: &[&V],
        labels: fn(&V) -> Vec<(&'static str, &str)>,
    ) {
        for (name, counts, help, value) in families {
            self.family(name, if *counts { "counter" } else { "gauge" }, help);
            let sample = if *counts { format!("{name}_total") } else { (*name).to_owned() };
            for item in items {
                self.sample(&sample, &labels(item), value(item));
            }
        }
    }

    fn members(&mut self, views: &[MemberView]) {
        let members: Vec<_> = views.iter().map(|view| (view.member.to_string(), view.clone())).collect();
        self.table(MEMBERS, &members.iter().collect::<Vec<_>>(), |(number, _)| vec![("member", number)]);
        let reports: Vec<_> =
            members.into_iter().filter_map(|(number, view)| Some((number, view.health?))).collect();
        self.table(MEMBER_HEALTH, &reports.iter().collect::<Vec<_>>(), |(number, _)| {
            vec![("member", number)]
        });
        self.family(
            "member_sync_seconds",
            "gauge",
            "Duration of the member's latest journal sync, or of its current disk stall",
        );
        for (number, health) in &reports {
            self.sample(
                "member_sync_seconds",
                &[("member", number)],
                Duration::from_millis(health.sync_ms).as_secs_f64(),
            );
        }
    }

    fn traffic(&mut self, table: &Table, prefix: &str, visible: &Visible) {
        self.gauge(
            "backlog",
            "Messages waiting in queues and subscriptions",
            Some(table.backlog(visible).messages),
        );
        let topics =
            table.pubsub.topics.iter().filter(|(name, _)| name.starts_with(prefix) && visible.channel(name));
        let mut topics: Vec<_> = topics.collect();
        if topics.len() > MOST_TOPICS {
            // With a topic for each request, every scrape would create new series.
            topics.retain(|(_, line)| line.published.total > 1);
            topics.sort_by(|(_, a), (_, b)| {
                b.activity.total_cmp(&a.activity).then(b.published.total.cmp(&a.published.total))
            });
        }
        self.family(
            "topic_published",
            "counter",
            "Publications on each of the 100 busiest recently used topics",
        );
        for (name, line) in topics.into_iter().take(MOST_TOPICS) {
            self.sample("topic_published_total", &[("topic", name)], line.published.total);
        }
    }

    fn connections(&mut self, log: &crate::observe::ConnectionLog) {
        let counters = log.counters();
        self.family("connections_opened", "counter", "Connections opened, by protocol");
        for (protocol, count) in &counters.opened {
            self.sample("connections_opened_total", &[("protocol", protocol)], count);
        }
        self.family("connections_closed", "counter", "Connections closed or refused, by protocol and cause");
        for ([protocol, cause], count) in &counters.closed {
            self.sample("connections_closed_total", &[("protocol", protocol), ("cause", cause)], count);
        }
        self.family(
            "http_refused",
            "counter",
            "REST requests and WebSocket handshakes refused, by HTTP status",
        );
        for (status, count) in &counters.refused_requests {
            self.sample("http_refused_total", &[("status", &status.to_string())], count);
        }
    }

    fn join_states(&mut self, joins: &[&JoinView]) {
        self.family("join_state", "stateset", "State of the join");
        for join in joins {
            for state in JoinState::ALL {
                let labels = [("join", join.name.as_str()), ("postroad_join_state", state.as_str())];
                self.sample("join_state", &labels, i128::from(join.state == state));
            }
        }
    }

    fn statistics(&mut self, table: &Table, details: &Details, stores: &[&StoreCount]) {
        self.table(LINKS, &table.links().collect::<Vec<_>>(), |link| vec![("link", &link.name)]);
        let lines: Vec<_> =
            table.links().filter_map(|link| Some((link.name.to_string(), link.view.transport?))).collect();
        self.table(LINES, &lines.iter().collect::<Vec<_>>(), |(name, _)| vec![("link", name)]);
        self.family(
            "link_round_trip_seconds",
            "gauge",
            "Round-trip time to the peer broker, without queueing",
        );
        for (name, ms) in lines.iter().filter_map(|(name, line)| Some((name, line.round_trip_ms?))) {
            self.sample(
                "link_round_trip_seconds",
                &[("link", name)],
                Duration::from_millis(ms).as_secs_f64(),
            );
        }
        self.table(BRIDGES, &table.bridges.iter().collect::<Vec<_>>(), |bridge| {
            vec![("bridge", &bridge.name)]
        });
        self.family("store_stranded", "gauge", "Messages that match no attached consumer's selector");
        for queue in stores.iter().filter(|store| store.kind == StoreKind::Queue) {
            let stranded = details.stranded.get(&queue.name).unwrap_or(&0);
            self.sample("store_stranded", &[("kind", "queue"), ("name", &queue.name)], stranded);
        }
        self.family("store_oldest_seconds", "gauge", "Age of the oldest event");
        for count in stores {
            let age = if count.depth == 0 { 0 } else { table.at().saturating_sub(count.oldest) / 1_000 };
            self.sample(
                "store_oldest_seconds",
                &[("kind", kind_word(count.kind)), ("name", &count.name)],
                age,
            );
        }
        self.family("clients", "gauge", "Client connections by protocol");
        for protocol in ["amqp", "mqtt", "stomp", "openwire"] {
            let count = table.clients().filter(|client| client.count.protocol == protocol).count();
            self.sample("clients", &[("protocol", protocol)], count);
        }
        self.family("alarms", "gauge", "Active alarms by code");
        for &code in AlarmCode::ALL {
            self.sample(
                "alarms",
                &[("code", code.as_str())],
                table.alarms().filter(|alarm| alarm.code == code).count(),
            );
        }
        self.family("store_alarm", "gauge", "1 for each active alarm on a queue or channel, by code");
        let listed: BTreeSet<(&str, &str)> =
            stores.iter().map(|it| (kind_word(it.kind), &*it.name)).collect();
        for alarm in table.alarms().map(|it| &it.view).filter(|it| listed.contains(&(&*it.noun, &*it.object)))
        {
            self.sample(
                "store_alarm",
                &[("kind", &alarm.noun), ("name", &alarm.object), ("code", &alarm.code)],
                1,
            );
        }
    }

    fn process(&mut self, process: &Process<'_>) {
        let Process { name, started, machine, certificate_expires, sync } = process;
        self.family("build", "info", "Version of the broker");
        self.sample("build_info", &[("version", env!("CARGO_PKG_VERSION")), ("broker", name)], 1);
        self.gauge("uptime_seconds", "Broker uptime in seconds", Some(started.elapsed().as_secs()));
        self.gauge(
            "disk_size_bytes",
            "Size of the disk that contains the data directory",
            machine.disk_bytes,
        );
        self.gauge("disk_free_bytes", "Free space on the data disk", machine.disk_free_bytes);
        self.gauge(
            "memory_bytes",
            "Resident memory of the process, excluding mapped files",
            machine.memory_bytes,
        );
        self.gauge("memory_limit_bytes", "Memory limit of the container", machine.memory_limit_bytes);
        let expires = certificate_expires.map(|time| time / 1_000);
        self.gauge(
            "certificate_expiry_timestamp_seconds",
            "Expiry time of the broker's certificate",
            expires,
        );
        self.histogram(
            "journal_sync_seconds",
            "Time to sync a batch to the local disk; confirmations wait for the sync",
            sync,
        );
    }

    /// Whether a member leads, and whether it knows a leader. `None` at a single broker.
    fn role(&mut self, role: Option<(bool, bool)>) {
        self.gauge(
            "member_leads",
            "Whether this member is the cluster leader",
            role.map(|role| role.0.into()),
        );
        self.gauge(
            "member_has_leader",
            "Whether this member knows the current leader",
            role.map(|role| role.1.into()),
        );
    }

    fn gauge(&mut self, name: &str, help: &'static str, value: Option<u64>) {
        self.family(name, "gauge", help);
        if let Some(value) = value {
            self.sample(name, &[], value);
        }
    }

    fn histogram(&mut self, name: &str, help: &'static str, histogram: &Histogram) {
        self.family(name, "histogram", help);
        for (bound, count) in histogram.buckets() {
            let label = bound.map_or_else(|| "+Inf".to_owned(), |seconds| seconds.to_string());
            self.sample(&format!("{name}_bucket"), &[("le", &label)], count);
            if bound.is_none() {
                self.sample(&format!("{name}_count"), &[], count);
            }
        }
        self.sample(&format!("{name}_sum"), &[], histogram.sum().as_secs_f64());
    }

    fn family(&mut self, name: &str, kind: &'static str, help: &'static str) {
        let ending = match kind {
            "counter" => "_total",
            "info" => "_info",
            _ => "",
        };
        self.metrics.push(Metric { name: format!("postroad_{name}{ending}"), kind, help });
        let (name, kind) = match kind {
            "info" | "stateset" if self.is_plain => (format!("{name}{ending}"), "gauge"),
            _ if self.is_plain => (format!("{name}{ending}"), kind),
            _ => (name.to_owned(), kind),
        };
        let _ = writeln!(self.text, "# TYPE postroad_{name} {kind}\n# HELP postroad_{name} {help}.");
    }

    fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        if self.only_destinations
            && name != "omitted"
            && !labels.iter().any(|(label, _)| matches!(*label, "name" | "channel" | "join" | "topic"))
        {
            return;
        }
        let _ = write!(self.text, "postroad_{name}");
        for (at, (label, text)) in labels.iter().enumerate() {
            let open = if at == 0 { '{' } else { ',' };
            let _ = write!(self.text, "{open}{label}=\"{}\"", escape(text));
        }
        let close = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.text, "{close} {value}");
    }

    fn end(mut self) -> Response {
        self.text.push_str("# EOF\n");
        ([(header::CONTENT_TYPE, if self.is_plain { PLAIN_TYPE } else { CONTENT_TYPE })], self.text)
            .into_response()
    }
}

fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}
