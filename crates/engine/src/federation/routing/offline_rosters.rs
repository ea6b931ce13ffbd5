//! The exchange of the rosters of offline brokers. A broker that is new, or was offline itself, thus keeps publications for
//! them too, and learns that they were renamed or retired.
//!
//! Hearsay only adds filters. One too many costs disk until its broker is back; one too few would lose publications.

use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::ownership::lost_relay;
use crate::federation::ownership::lost_relay::Arrivals;
use crate::federation::ownership::{orderly_stop, slow_links};
use crate::federation::peer::connection::Link;
use crate::federation::peer::retire;
use crate::federation::peer::roster;
use crate::federation::peer::roster::Roster;
use crate::federation::publication::known_channels;
use crate::federation::publication::order::floor;
use crate::federation::publication::order::floor::Floor;
use crate::federation::publication::rebuilt_hub;
use crate::federation::publication::receipts;
use crate::federation::publication::receipts::{Question, Receipt};
use crate::federation::routing::trace;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::definition::Operators;
use postroad_model::id::BrokerId;
use postroad_model::name::check_broker_name;
use postroad_network::Control;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Bytes of filters in one message. JSON may take six times as many, and each may be listed twice.
const PIECE: usize = 64 * 1024;
/// Bytes that one neighbour is told in a second.
const PER_TICK: usize = 1024 * 1024;
/// Bytes that a message takes besides its filters.
const HEAD: usize = 200;

/// The text of [`Control::Keeping`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Word {
    Roster(Piece),
    Question(Question),
    Receipt(Receipt),
    Sent(Arrivals),
    Arrived(Arrivals),
    /// The sender begins an orderly stop.
    Stopping,
    /// The sender has no further question for a neighbour that stops.
    Settled,
    /// The sender measures the round-trip time of the link.
    Ping,
    Pong,
    /// A receiver asks an entry broker which publications may be delivered.
    AskFloor(Floor),
    Floor(Floor),
}

/// A roster, with some of its filters.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Piece {
    id: BrokerId,
    name: String,
    term: u32,
    filters: Vec<String>,
    /// From a leaf: those of the filters under which that hub had durable subscriptions of its own.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    own: BTreeSet<String>,
    /// Those of the filters that name a channel there which takes publications.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    channels: BTreeSet<String>,
    /// A broker that is not retired has this name, or had it. The neighbour may not have heard of that one yet.
    name_lives: bool,
    /// Its former names. The neighbour may know it under one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    former: Vec<String>,
    /// The broker that has taken over its name, if it is retired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    successor: Option<String>,
}

/// How far a neighbour was told a roster.
#[derive(Debug)]
enum Told {
    UpTo(Arc<str>),
    All,
}

/// What neighbours were told since each broker is away.
#[derive(Debug, Default)]
pub(crate) struct OfflineRosters {
    told: BTreeMap<BrokerId, BTreeMap<ConnId, Told>>,
}

impl OfflineRosters {
    /// A roster has changed.
    pub(crate) fn tell_again(&mut self, broker: BrokerId) {
        self.told.remove(&broker);
    }
}

pub(crate) fn say(storage: &mut Storage, conn: ConnId, word: &Word) {
    trace::tell(storage, conn, &Control::Keeping { text: word.text() });
}

/// The brokers whose rosters neighbours may lack: they are unreachable, or a connected neighbour has their name.
fn absent_brokers(state: &mut State) -> Vec<BrokerId> {
    let (own, federation) = (BrokerId(state.broker_id), &mut state.federation);
    let connected = || federation.peers.links.values().filter(|link| link.conn.is_some());
    let neighbours: BTreeSet<BrokerId> = connected().filter_map(Link::peer).collect();
    let names: BTreeSet<(&str, BrokerId)> =
        connected().filter_map(|link| link.neighbour_name().zip(link.peer())).collect();
    // A connected neighbour has its name. The table keeps a broker until all its neighbours see that it is dead.
    let is_replaced = |id: BrokerId, name: &str| {
        names.range((name, BrokerId([0; 16]))..).take_while(|it| it.0 == name).any(|it| it.1 != id)
    };
    let mut is_there = |id| {
        neighbours.contains(&id) || federation.routing.network.as_mut().is_some_and(|it| it.is_joined(id))
    };
    let others = federation.peers.rosters.all.iter().filter(|(id, _)| **id != own);
    others
        .filter(|(id, roster)| !is_there(**id) || is_replaced(**id, &roster.name))
        .map(|(id, _)| *id)
        .collect()
}

/// Tells each neighbour, or only a `new` one, the rosters of absent brokers that it was not told yet. A leaf keeps no publications for
/// others. So its links carry only retirements, and the rosters with the neighbour's own name, which tell it that it replaces a broker.
/// The rosters of `withheld` are left for a later call.
pub(crate) fn tell_rosters(storage: &mut Storage, new: Option<BrokerId>, withheld: &[BrokerId]) {
    let mut absent = absent_brokers(&mut storage.state);
    let state = &storage.state;
    absent.retain(|id| !withheld.contains(id));
    let federation = &state.federation;
    let mut by_name = BTreeMap::<&str, Vec<BrokerId>>::new();
    for id in absent.iter().filter(|id| !federation.is_leaf() || rebuilt_hub::is_replaced(state, **id)) {
        by_name.entry(&federation.peers.rosters.all[id].name).or_default().push(*id);
    }
    let retired: Vec<BrokerId> =
        absent.iter().copied().filter(|id| federation.peers.rosters.all[id].is_retired()).collect();
    let rosters_for = |link: &Link| {
        if !federation.is_leaf() && !link.leads_to_leaf() {
            return absent.clone();
        }
        let mut brokers =
            link.neighbour_name().and_then(|name| by_name.get(name)).cloned().unwrap_or_default();
        brokers.extend(&retired);
        brokers
    };
    let to_tell = federation.peers.links.values().filter(|link| new.is_none() || link.peer() == new);
    let to_tell: BTreeMap<ConnId, Vec<BrokerId>> =
        to_tell.filter_map(|link| Some((link.conn?, rosters_for(link)))).collect();
    storage.state.federation.routing.offline_rosters.told.retain(|id, told| {
        if new.is_none() {
            told.retain(|conn, _| to_tell.contains_key(conn));
        }
        absent.binary_search(id).is_ok()
    });
    for (conn, brokers) in to_tell {
        let mut bytes = 0;
        for broker in brokers {
            while bytes < PER_TICK
                && let Some(piece) = next_piece(storage, conn, broker)
            {
                bytes += HEAD + piece.filters.iter().map(String::len).sum::<usize>();
                say(storage, conn, &Word::Roster(piece));
            }
        }
    }
}

fn next_piece(storage: &mut Storage, conn: ConnId, id: BrokerId) -> Option<Piece> {
    let federation = &mut storage.state.federation;
    let (roster, told) = (
        federation.peers.rosters.all.get(&id)?,
        federation.routing.offline_rosters.told.entry(id).or_default(),
    );
    let from = match told.get(&conn) {
        Some(Told::All) => return None,
        Some(Told::UpTo(last)) => Bound::Excluded(Arc::clone(last)),
        None => Bound::Unbounded,
    };
    let (mut filters, mut bytes, mut end) = (Vec::new(), 0, Told::All);
    let is_predecessor = federation.routing.leaf.is_some() && !roster.is_retired();
    let summary: BTreeSet<Arc<str>>;
    let known = if is_predecessor {
        // A leaf has only the summary of its hub's predecessor, which covers all durable subscriptions that the predecessor knew.
        summary = federation.publications.remote.durable_filters().cloned().collect();
        &summary
    } else if roster.name == storage.state.settings.name {
        // Other brokers must not keep publications for that summary.
        summary = BTreeSet::new();
        &summary
    } else {
        &roster.filters
    };
    for filter in known.range::<Arc<str>, _>((from, Bound::Unbounded)) {
        filters.push(filter.to_string());
        bytes += filter.len() + 3;
        if bytes >= PIECE {
            end = Told::UpTo(Arc::clone(filter));
            break;
        }
    }
    told.insert(conn, end);
    let name_lives = !federation.peers.rosters.is_retired(&roster.name);
    let (name, former) = (roster.name.clone(), roster.former.clone());
    let successor =
        federation.peers.rosters.renamed(&name).filter(|_| roster.is_retired()).map(str::to_owned);
    let term = roster.term;
    let own =
        filters.iter().filter(|it| rebuilt_hub::is_own_filter(&storage.state, id, it)).cloned().collect();
    let is_channel = |filter: &&String| known_channels::is_open(&storage.state, id, &filter.as_str().into());
    let channels = filters.iter().filter(is_channel).cloned().collect();
    Some(Piece { id, name, term, filters, own, channels, name_lives, former, successor })
}

impl Word {
    pub(crate) fn text(&self) -> String {
        // Invariant: these types have no maps, and nothing else fails to be written.
        serde_json::to_string(self).expect("a word is JSON")
    }
}

/// A neighbour says something about kept publications.
pub(super) fn hear_keeping(broker: &mut Broker, conn: ConnId, text: &str) {
    match serde_json::from_str(text) {
        Ok(Word::Roster(piece)) => hear_roster(broker, conn, piece),
        Ok(Word::Question(question)) => {
            receipts::hear_about_publications(&mut broker.storage, conn, question);
        }
        Ok(Word::Receipt(receipt)) => receipts::hear_receipt(broker, conn, receipt),
        Ok(Word::Sent(question)) => lost_relay::hear_question(&mut broker.storage, conn, question),
        Ok(Word::Arrived(reply)) => lost_relay::hear_reply(broker, conn, reply),
        Ok(Word::Stopping) => orderly_stop::hear_stopping(&mut broker.storage, conn),
        Ok(Word::Settled) => orderly_stop::hear_settled(&mut broker.storage, conn),
        Ok(Word::Ping) => slow_links::hear_ping(&mut broker.storage, conn),
        Ok(Word::Pong) => slow_links::hear_pong(&mut broker.storage.state, conn),
        Ok(Word::AskFloor(request)) => floor::hear_request(broker, conn, request),
        Ok(Word::Floor(reply)) => floor::hear_reply(&mut broker.storage, reply),
        // Words of a later version are passed over.
        Err(error) => {
            tracing::debug!(%error, "failed to parse a peer's status update about publications stored for offline brokers");
        }
    }
}

fn hear_roster(broker: &mut Broker, conn: ConnId, piece: Piece) {
    let Piece { id, name, term, filters, own, channels, name_lives, former, successor } = piece;
    let state = &mut broker.storage.state;
    let is_others = id != BrokerId(state.broker_id) && check_broker_name(&name).is_ok();
    if !is_others || (name != state.settings.name && state.federation.is_there(id)) {
        return;
    }
    // A neighbour's word may be outdated, so it changes no name that is in use.
    let may_rename = name != state.settings.name && state.federation.heir_of(id).is_none();
    let state = &broker.storage.state;
    let Some(link) = state.federation.peers.of_conn(conn) else { return };
    let known = state.federation.peers.rosters.all.get(&id).map(|roster| roster.term);
    let is_predecessor = name == state.settings.name;
    if state.federation.is_leaf()
        && known.is_none()
        && !is_predecessor
        && !state.federation.peers.lead_to(&name)
    {
        return;
    }
    // A neighbour with limited rights retires nobody here.
    let term = if state.is_limited(link) { known.unwrap_or(0) } else { term.min(u32::MAX - 2) };
    let was_renamed = |it: &Roster| {
        former.contains(&it.name) && !it.former.contains(&name) && !it.is_retired() && it.term == term
    };
    let was_renamed = may_rename
        && !state.is_limited(link)
        && state.federation.peers.rosters.all.get(&id).is_some_and(was_renamed);
    // A redirection needs the same permission as the operator's command.
    let successor = successor.filter(|_| state.operators_of(link) == Operators::Manage);
    let is_report = is_predecessor && link.leads_to_leaf() && term % 2 == 0;
    let is_kept = |filter: &String| match is_predecessor {
        true => !state.is_limited(link) || state.may_bring_topic(conn, filter),
        false => may_go_there(broker, link, filter),
    };
    let mut filters: Vec<String> = filters.into_iter().filter(is_kept).collect();
    // The subscribers of a predecessor come back here, if at all. Only a leaf tells of those at other brokers.
    let returning =
        if is_predecessor && !link.leads_to_leaf() { std::mem::take(&mut filters) } else { Vec::new() };
    match known {
        Some(known) if term < known => return,
        Some(_) if was_renamed => roster::meet(&mut broker.storage, id, &name, false),
        Some(_) => roster::set_term(&mut broker.storage, id, term),
        None => roster::remember(&mut broker.storage, id, &name, Vec::new(), term),
    }
    if term % 2 == 1 && known != Some(term) {
        retire::follow_retirement(broker, id, name_lives, successor);
    }
    if is_predecessor {
        roster::note_predecessor(&mut broker.storage.state);
    }
    for filter in returning.iter().filter(|_| term % 2 == 0) {
        rebuilt_hub::set_own_filter(&mut broker.storage, id, filter, true);
    }
    if is_report {
        rebuilt_hub::note_report(&mut broker.storage, id, filters.iter().filter(|it| own.contains(*it)));
    }
    for filter in filters {
        let federation = &mut broker.storage.state.federation;
        let heir = federation.heir_of(id).and_then(|heir| federation.peers.rosters.all.get(&heir));
        if heir.is_none_or(|heir| !heir.filters.contains(filter.as_str())) {
            if roster::keep_filter(&mut broker.storage, id, &filter) && channels.contains(&filter) {
                known_channels::note_hearsay(&mut broker.storage, id, &filter.into());
            }
            broker.storage.work.end_long_step();
        }
    }
}

/// Whether publications for a filter could leave over a link.
fn may_go_there(broker: &Broker, link: &Link, filter: &str) -> bool {
    let may_hear = link.neighbour_name().is_some_and(|to| broker.storage.state.may_hear(to, filter));
    link.sends() && link.limits.may_cross(filter) && may_hear
}
