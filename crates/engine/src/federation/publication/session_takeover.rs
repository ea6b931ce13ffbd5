//! One client id in the network (NS-11). A broker tells a *claim* for each session that uses topics of the network. A broker where the
//! client connects later answers with its own claim. Then the first one ends the old connection, and after a clean start the session.

use crate::federation::ownership;
use crate::federation::publication::subscription;
use crate::federation::publication::subscription::watch;
use crate::scheduler::Task;
use crate::session::manager::SessionManager;
use crate::session::{Session, groups};
use crate::state::State;
use crate::storage::Storage;
use crate::topic::settings::before_wildcards;
use postroad_engine_api::NETWORK;
use postroad_model::definition::SUBSCRIPTION_QUEUE;
use postroad_model::id::{BrokerId, WallMs, digest};
use postroad_model::login::user_name;
use postroad_model::name::MAX_NAME_BYTES;
use postroad_network::{Key, SessionClaim as Claim, Value};
use postroad_record::{SessionChange, SessionKey};
use std::collections::{BTreeMap, BTreeSet};

/// Client ids that one turn reviews.
const AT_ONCE: usize = 256;
/// Maximum size of the topics in a claim.
const TOPIC_BYTES: usize = 4_096;

/// The topics of a claim. A session is shared only where all of its topics cross, so one of them is enough. A claim also has to
/// reach the earlier sessions that it replaces.
fn claim_topics(
    state: &State,
    session: &Session,
    opened: WallMs,
    heard: &[(BrokerId, Claim)],
) -> BTreeSet<String> {
    let mut earlier = heard.iter().map(|(_, claim)| claim).filter(|claim| claim.opened < opened);
    let own = network_topics(state, session)
        .next()
        .map(|topic| state.federation.publications.local.outward_text(topic));
    let topics: BTreeSet<String> =
        earlier.clone().flat_map(|claim| claim.topics.iter().cloned()).chain(own).collect();
    let is_known = earlier.all(|claim| !claim.topics.is_empty());
    if is_known && topics.iter().map(String::len).sum::<usize>() <= TOPIC_BYTES {
        topics
    } else {
        BTreeSet::new()
    }
}

/// This broker's part in the claims.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// Client ids that are to be reviewed.
    due: BTreeSet<String>,
    /// The claims of clean starts, until the other brokers have ended their sessions. The session here may be over before.
    cleaning: BTreeMap<String, Claim>,
}

impl Claims {
    /// Notes that a claim to this client id has changed in the network table.
    pub(crate) fn learn(&mut self, client: &str) {
        self.due.insert(client.to_owned());
    }
}

fn key_for(client: &str) -> Key {
    Key::Session(client.into())
}

/// Whether this broker has a claim to a client id, or would have one if another broker had.
pub(crate) fn has_claim(state: &State, client: &str) -> bool {
    let sessions = &state.sessions;
    sessions.by_client.get(client).is_some_and(|key| sessions.all[key].opened != 0)
        || state.federation.publications.session_claims.cleaning.contains_key(client)
}

/// The claims of other brokers. One that does not read says nothing.
fn hear(state: &State, client: &str) -> Vec<(BrokerId, Claim)> {
    let entries = state.federation.routing.network.iter().flat_map(|network| network.session_claims(client));
    entries.map(|(broker, claim)| (broker, claim.clone())).collect()
}

/// The time by which a session's consumer ranks in the queue of a subscription. The latest connection comes first, so that nothing
/// more is sent to the old broker, even if that one hangs and can't end its connection.
pub(crate) fn rank_of(state: &State, key: SessionKey) -> Option<u64> {
    const LAST: u64 = u64::MAX >> 12;
    let session = state.sessions.all.get(&key).filter(|session| session.opened != 0)?;
    let may_take_over =
        state.knows_users() || hear(state, &session.client).iter().all(|(_, it)| !it.has_login);
    Some(if may_take_over { LAST.saturating_sub(session.opened) } else { LAST })
}

/// A session is about to change.
pub(crate) fn on_session_changing(storage: &mut Storage, key: SessionKey) {
    let sessions = &storage.state.sessions;
    if let Some(session) = sessions.all.get(&key).filter(|it| it.opened != 0 && !storage.work.replaying) {
        storage.state.federation.publications.session_claims.due.insert(session.client.clone());
        storage.work.schedule(Task::Talk);
    }
}

/// Links or settings have changed.
pub(crate) fn review_all_soon(state: &mut State) {
    let claims = &mut state.federation.publications.session_claims;
    let stamped =
        state.sessions.all.values().filter(|session| session.opened != 0).map(|session| &session.client);
    claims.due.extend(stamped.chain(claims.cleaning.keys()).cloned());
}

/// The filters of a session, and the topic of its will, that belong to the network.
fn network_topics<'a>(state: &'a State, session: &'a Session) -> impl Iterator<Item = &'a str> {
    let filters = session.filters.keys().map(|filter| {
        let of_group = || Some(filter.strip_prefix(groups::PREFIX)?.split_once('/')?.1);
        filter.strip_prefix(NETWORK).or_else(of_group).unwrap_or(filter)
    });
    let will = session.will.iter().map(|will| will.topic.as_str());
    filters.chain(will).filter(|topic| subscription::is_of_network(state, before_wildcards(topic)))
}

/// A digest of the filters of a session that do not follow its client to another broker.
fn local_filters(session: &Session) -> Option<u64> {
    let local = session.filters.keys().filter(|filter| !filter.starts_with(NETWORK));
    local.map(|filter| digest(&[filter.as_bytes()])).reduce(u64::wrapping_add)
}

/// Whether a session uses topics of the network, and links let all of them cross to a broker and back.
fn is_shared_with(state: &mut State, key: SessionKey, broker: BrokerId) -> bool {
    let topics = network_topics(state, &state.sessions.all[&key])
        .map(|topic| state.federation.publications.local.outward(topic));
    let queues: Vec<String> = topics.map(|topic| format!("{SUBSCRIPTION_QUEUE}/{topic}")).collect();
    !queues.is_empty() && queues.iter().all(|queue| ownership::circle_of(state, queue).contains(&broker))
}

impl SessionManager<'_> {
    /// Whether the latest connection of a session's client was to another broker, and had filters there that it lacks here.
    pub(in crate::federation) fn lacks_filters(&self, key: SessionKey) -> bool {
        let state = &self.broker.storage.state;
        let session = &state.sessions.all[&key];
        let claims = hear(state, &session.client).into_iter().map(|(_, claim)| claim);
        let own = claims.filter(|claim| !state.knows_users() || claim.user == user_name(&session.user));
        let latest = own.max_by_key(|claim| claim.opened).filter(|claim| claim.opened > session.opened);
        latest
            .and_then(|claim| claim.local_filters)
            .is_some_and(|there| Some(there) != local_filters(session))
    }

    /// Notes the time of a connection, at a broker that has topics of the network.
    pub(in crate::federation) fn stamp(&mut self, key: SessionKey, clean: bool) {
        let state = &mut self.broker.storage.state;
        let session = &state.sessions.all[&key];
        let takes_part = subscription::is_on(state);
        if (!takes_part && session.opened == 0) || session.client.len() > MAX_NAME_BYTES {
            return;
        }
        let (client, user, heard) =
            (session.client.clone(), user_name(&session.user).to_owned(), hear(state, &session.client));
        let latest = heard.iter().map(|(_, claim)| claim.opened).fold(session.opened, WallMs::max);
        let opened = state.runtime.stamp_time.max(latest.saturating_add(1));
        let earlier = state
            .federation
            .publications
            .session_claims
            .cleaning
            .get(&client)
            .filter(|claim| claim.user == user);
        let cleaned = if clean { opened } else { earlier.map_or(session.cleaned, |claim| claim.cleaned) };
        if heard.iter().any(|(_, claim)| claim.opened < cleaned) {
            let has_login = state.knows_users();
            let topics = claim_topics(state, session, opened, &heard);
            state
                .federation
                .publications
                .session_claims
                .cleaning
                .insert(client, Claim { opened, cleaned, user, has_login, topics, local_filters: None });
        }
        self.change(key, SessionChange::Stamped { opened, cleaned });
        on_session_changing(&mut self.broker.storage, key);
    }

    /// Follows the claims of other brokers, and tells those of this one; whether there is more to do.
    pub(in crate::federation) fn review_claims(&mut self) -> bool {
        for _ in 0..AT_ONCE {
            let Some(client) = self.state().federation.publications.session_claims.due.pop_first() else {
                return false;
            };
            if has_claim(self.state(), &client) {
                watch::begin(self.state(), &key_for(&client));
            }
            let heard = hear(self.state(), &client);
            heard.iter().for_each(|(broker, claim)| self.give_way(&client, *broker, claim));
            self.tell_claim(&client, &heard);
            self.broker.storage.work.end_long_step();
        }
        true
    }

    /// Does to a session what a later connection at this broker would do.
    fn give_way(&mut self, client: &str, broker: BrokerId, claim: &Claim) {
        let state = self.state();
        let Some(&key) = state.sessions.by_client.get(client) else { return };
        let session = &state.sessions.all[&key];
        let (is_later, clean) = (claim.opened > session.opened, claim.cleaned > session.opened);
        let is_own = (claim.has_login && user_name(&session.user) == claim.user) || !state.knows_users();
        let has_effect = clean || session.conn.is_some() || session.will.is_some();
        let has_retained_will = session.will.as_ref().is_some_and(|will| will.retain);
        if session.opened == 0 || !(is_later && is_own && has_effect && is_shared_with(state, key, broker)) {
            return;
        }
        tracing::info!(client, broker = %state.federation.peers.rosters.name_of(broker), clean, "MQTT client connected to another broker");
        if has_retained_will {
            // It would replace what the client has retained since.
            self.change(key, SessionChange::Will { will: None });
        }
        self.resume(key, &claim.user, clean);
    }

    fn tell_claim(&mut self, client: &str, heard: &[(BrokerId, Claim)]) {
        let state = self.state();
        let has_login = state.knows_users();
        let any_before = |time: WallMs| heard.iter().any(|(_, claim)| claim.opened < time);
        let cleaning = &mut state.federation.publications.session_claims.cleaning;
        if cleaning.get(client).is_some_and(|claim| !any_before(claim.cleaned)) {
            cleaning.remove(client);
        }
        let session = state.sessions.by_client.get(client).map(|key| &*state.sessions.all[key]);
        let claim = session
            .filter(|it| {
                it.opened != 0 && (any_before(it.opened) || network_topics(state, it).next().is_some())
            })
            .map(|it| Claim {
                opened: it.opened,
                cleaned: it.cleaned,
                user: user_name(&it.user).to_owned(),
                has_login,
                topics: claim_topics(state, it, it.opened, heard),
                local_filters: local_filters(it),
            })
            .or_else(|| state.federation.publications.session_claims.cleaning.get(client).cloned());
        let (key, Some(network)) = (key_for(client), state.federation.routing.network.as_mut()) else {
            return;
        };
        if !network.has_own(&key) {
            if claim.is_none() {
                return;
            } else if network.is_crowded() {
                return tracing::warn!(
                    client,
                    "routing table size limit reached: not announcing this client's MQTT session to linked brokers"
                );
            }
        }
        network.set(key, claim.map(Value::from), state.now.mono);
    }
}
