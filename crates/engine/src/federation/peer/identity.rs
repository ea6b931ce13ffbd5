//! Identity of the neighbour at the other end of a connection, and the link that it belongs to. A broker is known by
//! its name, and the name by the login of the neighbour that calls, or by the address and `to` of the link that calls
//! it.

use crate::command::{Call, Caller, Neighbour};
use crate::federation::flow::sender;
use crate::federation::peer::connection::{Concern, Link, Login};
use crate::federation::peer::operations;
use crate::federation::peer::{filters, roster};
use crate::federation::routing::leaf;
use crate::state::{LinkKey, State};
use crate::storage::Storage;
use postroad_model::definition::{Compression, Definition, Direction, Initiate, LinkSettings, Noun};
use postroad_model::id::BrokerId;
use postroad_model::mention::Mention;
use postroad_model::name::{check_broker_name, shorten};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::{Hello, LineTerms};
use postroad_record::{MadeBy, Record};

/// Milliseconds by which the clocks of two brokers may differ before operators are told. A call may take a minute.
const CLOCKS_MS: u64 = 300_000;

/// Links that this broker makes for callers: for one neighbour, and in all.
const MADE_LINKS: (usize, usize) = (16, 1_000);

/// Callers that were refused of which the reason is remembered.
const REFUSED_CALLERS: usize = 256;

/// A refusal of a neighbour for good: it would not help to take the call of another link.
pub(crate) fn mismatch(name: &str, text: String) -> Refusal {
    Refusal::new(Code::LinkPeerMismatch, shorten(name), text)
}

/// Refuses a caller whose login does not allow that: `allowed` is what the authority entries say. Also one that says another
/// name than its login allows.
pub(crate) fn check_login(neighbour: &Neighbour, allowed: Option<bool>) -> Result<(), Refusal> {
    let (user, name) = (shorten(&neighbour.user), shorten(&neighbour.hello.name));
    let may = |broker: &String| broker == "*" || *broker == neighbour.hello.name;
    let Some(brokers) = &neighbour.speaks_for else { return Ok(()) };
    if allowed == Some(false) || (brokers.is_empty() && allowed.is_none()) {
        let text =
            format!("{} may not connect as a broker: set 'link = true' for that user", Mention::User(&user));
        return Err(Refusal::new(Code::NotAuthorized, user, text));
    }
    // Who has the right by an entry alone is the broker of that name.
    let own = [neighbour.user.clone()];
    let brokers = if brokers.is_empty() { &own[..] } else { &brokers[..] };
    if brokers.iter().any(may) {
        return Ok(());
    }
    let text = format!(
        "{} may connect as broker '{}', but not as '{name}': add brokers = [\"{name}\"] to the user's settings",
        Mention::User(&user),
        brokers.join("' or '")
    );
    Err(Refusal::new(Code::NotAuthorized, name, text))
}

/// The direction of a link that this broker made itself: what the neighbour defines, seen from here (NET-101).
const fn mirrored(theirs: Direction) -> Direction {
    match theirs {
        Direction::Both => Direction::Both,
        Direction::Out => Direction::In,
        Direction::In => Direction::Out,
    }
}

/// The settings of a link that this broker made itself, with those that it takes from the defined end (LNK-28). They are only
/// about the connection: a peer never chooses its own permissions or filters.
fn following(settings: LinkSettings, hello: &Hello) -> LinkSettings {
    let (heartbeat, dead) =
        hello.line.map_or((settings.heartbeat, settings.dead), |it| (it.heartbeat, it.dead));
    LinkSettings { direction: mirrored(hello.direction), heartbeat, dead, ..settings }
}

/// How this end of a link uses its connection. An auto-created link takes compression and bandwidth from its peer.
pub(super) fn line_terms(state: &State, link: &Link, neighbour: Option<&Neighbour>) -> LineTerms {
    let LinkSettings { heartbeat, dead, compression, bandwidth, .. } = *link.settings;
    if let Some(theirs) = neighbour.and_then(|it| it.hello.line).filter(|_| is_made_for_caller(state, link)) {
        return LineTerms { heartbeat, dead, ..theirs };
    }
    LineTerms { heartbeat, dead, compression: compression.or(Some(Compression::Auto)), bandwidth }
}

/// How this broker names the link of a neighbour that it did not know: by the neighbour, and by the link's name there too if
/// that is not our own, as there may be several.
fn own_name_for(hello: &Hello, own: &str) -> String {
    if hello.link == own { hello.name.clone() } else { format!("{}.{}", hello.name, hello.link) }
}

/// The link that a neighbour belongs to; one that called and is not known gets a link of its own.
pub(super) fn place_neighbour(storage: &mut Storage, neighbour: &Neighbour) -> Result<LinkKey, Refusal> {
    if neighbour.call.is_none() {
        // First of all: other refusals name brokers and their addresses.
        check_login(neighbour, storage.state.may_link(&neighbour.user))?;
    }
    check_neighbour(&storage.state, &neighbour.hello)?;
    leaf::check_neighbour(&storage.state, &neighbour.hello)?;
    if !storage.state.knows_users() && neighbour.speaks_for.is_none() {
        check_not_copied(&mut storage.state, &neighbour.hello)?;
    }
    if let Some(call) = &neighbour.call {
        check_id(&storage.state, neighbour)?;
        return called_link(storage, call, neighbour);
    }
    check_id(&storage.state, neighbour)?;
    let hello = &neighbour.hello;
    let Some(key) = waiting_link(&storage.state, hello)? else { return make_link_for(storage, hello) };
    let Some(link) = storage.state.federation.peers.links.get(&key) else { return Ok(key) };
    let (name, settings) = (link.name.to_string(), following(LinkSettings::clone(&link.settings), hello));
    if is_made_for_caller(&storage.state, link) && *link.settings != settings {
        // Its filters are inherited, and are not stored.
        let settings = LinkSettings { include: Vec::new(), exclude: Vec::new(), ..settings };
        let definition = Definition::Link(Box::new(settings));
        if let Err(refusal) = operations::check_strands_nothing(&storage.state, &name, &definition) {
            tracing::warn!(link = %name, error = %refusal, "a peer has changed its link so that it no longer accepts messages: \
                 messages for it remain queued");
        }
        storage.record(Record::Defined { name, definition, made_by: MadeBy::FirstUse }, true);
    }
    Ok(key)
}

/// Keeps on disk which broker a link leads to, and how that has come.
pub(super) fn remember_neighbour(storage: &mut Storage, key: LinkKey, neighbour: &Neighbour) {
    roster::meet(storage, neighbour.hello.id, &neighbour.hello.name, true);
    let (link, hello, login) =
        (&storage.state.federation.peers.links[&key], &neighbour.hello, Login::of(neighbour));
    let is_new = link.met.as_ref().is_none_or(|(name, id)| (name, *id) != (&hello.name, hello.id));
    let met = Record::Met { link: link.name.to_string(), name: hello.name.clone(), id: hello.id };
    let has_new_login = link.login.as_ref() != Some(&login);
    let logged_in = Record::LoggedIn { link: link.name.to_string(), user: login.user };
    for (record, is_news) in [(met, is_new), (logged_in, has_new_login)] {
        if is_news {
            storage.record(record, true);
        }
    }
}

fn make_link_for(storage: &mut Storage, hello: &Hello) -> Result<LinkKey, Refusal> {
    let name = own_name_for(hello, &storage.state.settings.name);
    if storage.state.federation.peers.link_names.contains_key(name.as_str()) {
        let text = format!("link '{name}' already exists for a broker other than '{}'", hello.name);
        return Err(mismatch(&hello.name, text));
    }
    check_made_links(&storage.state, &hello.name)?;
    // Messages for the neighbour wait in a queue of its name.
    sender::check_transmission(&storage.state, &hello.name)?;
    let settings =
        LinkSettings { to: hello.name.clone(), initiate: Initiate::Never, ..LinkSettings::default() };
    let definition = Definition::Link(Box::new(following(settings, hello)));
    definition.check(&name)?;
    storage.record(Record::Defined { name: name.clone(), definition, made_by: MadeBy::FirstUse }, true);
    let link_names = &storage.state.federation.peers.link_names;
    link_names.get(name.as_str()).copied().ok_or_else(|| mismatch(&name, "the link was deleted".into()))
}

/// The link that called a neighbour, if the neighbour is who it should be.
fn called_link(storage: &mut Storage, call: &Call, neighbour: &Neighbour) -> Result<LinkKey, Refusal> {
    let state = &storage.state;
    let link = state.federation.peers.named(&call.link).filter(|link| link.calls == call.number);
    let link = link.ok_or_else(|| mismatch(&call.link, "replaced by another connection".into()))?;
    let (to, name) = (link.settings.to.as_str(), neighbour.hello.name.as_str());
    let (address, said) = (&neighbour.address, shorten(name));
    if !to.is_empty() && to != name {
        let text = format!(
            "expected broker '{to}' at {address}, but found '{said}': correct the address or the 'to' setting of link '{}'",
            link.name
        );
        return Err(mismatch(name, text));
    }
    // Else any broker that is called could take the messages of another one. Without logins any caller can take
    // a link that was made for a caller, so there is nothing to protect: two brokers may simply call each other.
    let mut others = state
        .federation
        .peers
        .links
        .values()
        .filter(|other| other.key != link.key && other.settings.to == name);
    let other = others.find(|other| state.knows_users() || !is_made_for_caller(state, other));
    match other.filter(|_| to.is_empty()) {
        Some(other) => {
            let text = format!(
                "the broker at {address} identifies itself as '{said}', which is already the peer of link '{}': if this is \
                 intended, set to = \"{said}\" for link '{}'",
                other.name, link.name
            );
            // The other link would otherwise carry what this one excludes.
            filters::note_refused_peer(storage, &call.link, Some(name));
            Err(mismatch(name, text))
        }
        None => Ok(link.key),
    }
}

fn is_made_for_caller(state: &State, link: &Link) -> bool {
    let defined = state.definitions.get(&(Noun::Link, link.name.to_string()));
    defined.is_some_and(|defined| defined.made_by == MadeBy::FirstUse)
}

/// Refuses callers that come with ever new names: each leaves a definition here.
fn check_made_links(state: &State, neighbour: &str) -> Result<(), Refusal> {
    let (mut for_it, mut all) = (0, 0);
    for link in state.federation.peers.links.values().filter(|link| is_made_for_caller(state, link)) {
        for_it += usize::from(link.settings.to == neighbour);
        all += 1;
    }
    if for_it < MADE_LINKS.0 && all < MADE_LINKS.1 {
        return Ok(());
    }
    let text = format!(
        "broker '{}' has too many auto-created links ({for_it} for '{}', {all} in total): delete unused links on that broker",
        state.settings.name,
        shorten(neighbour)
    );
    Err(Refusal::new(Code::LimitReached, shorten(neighbour), text))
}

/// The link that is defined here for a neighbour that calls.
fn waiting_link(state: &State, hello: &Hello) -> Result<Option<LinkKey>, Refusal> {
    let links = state.federation.peers.links.values();
    let mut links = links
        .filter(|link| link.settings.to == hello.name || *link.name == *hello.name || link.waits_for(hello));
    // A link that both ends define has one name, or waits to be called.
    let found = links.clone().find(|link| *link.name == *hello.link).or_else(|| {
        let own = own_name_for(hello, &state.settings.name);
        // The neighbour may have noticed the end of its last connection before this broker has.
        let is_its = |link: &&Link| {
            let before =
                link.neighbour.as_ref().filter(|before| before.call.is_none() && link.conn.is_some());
            *link.name == *own
                || before.is_some_and(|it| it.hello.id == hello.id && it.hello.link == hello.link)
        };
        links.clone().find(is_its).or_else(|| links.find(|link| !link.calls_itself() && link.conn.is_none()))
    });
    match found {
        Some(link) if !link.settings.enabled => {
            let text = format!("link '{}' is stopped at broker '{}'", link.name, state.settings.name);
            Err(mismatch(&hello.name, text))
        }
        found => Ok(found.map(|link| link.key)),
    }
}

/// A neighbour must be another broker, with a name that no other broker here has.
fn check_neighbour(state: &State, hello: &Hello) -> Result<(), Refusal> {
    let own = &state.settings.name;
    if hello.id == BrokerId(state.broker_id) {
        let text = format!("the link points to this broker itself ('{own}'): correct the link's address");
        return Err(mismatch(&hello.name, text));
    }
    check_broker_name(&hello.name)?;
    if hello.name == *own {
        let text = format!("two brokers are named '{own}': give one of them another name");
        return Err(mismatch(&hello.name, text));
    }
    let live = state.federation.peers.links.values().filter(|link| link.conn.is_some());
    let mut live = live.filter_map(|link| link.neighbour.as_ref());
    let is_another = |id: BrokerId| id != hello.id && !id.is_same_site(hello.id);
    match live.find(|other| other.hello.name == hello.name && is_another(other.hello.id)) {
        Some(other) => {
            let text = format!(
                "another broker named '{}' is connected from {}: give one of them another name",
                hello.name, other.address
            );
            Err(mismatch(&hello.name, text))
        }
        None => Ok(()),
    }
}

/// An id that is in the network under another name is that of a copied data folder. Where there are logins, `check_id` refuses it.
fn check_not_copied(state: &mut State, Hello { name, id, .. }: &Hello) -> Result<(), Refusal> {
    let federation = &mut state.federation;
    if !federation.is_there(*id) {
        return Ok(());
    }
    let connected =
        federation.peers.links.values().find(|link| link.conn.is_some() && link.peer() == Some(*id));
    let told = || federation.routing.network.as_ref()?.name(*id).map(|name| &**name);
    let other = connected.and_then(Link::neighbour_name).or_else(told);
    let Some(other) = other.filter(|other| !other.is_empty() && other != name) else { return Ok(()) };
    let text = format!(
        "broker '{name}' has the same id as the running broker '{other}': its data directory was copied. Restart the copy \
         with an empty data directory"
    );
    Err(mismatch(name, text))
}

/// Flows are known by the id of their broker, and a login proves only its name. So where there are logins, an id belongs to one name.
fn check_id(state: &State, neighbour: &Neighbour) -> Result<(), Refusal> {
    let Hello { name, id, .. } = &neighbour.hello;
    let is_called = |link: &Link| neighbour.call.as_ref().is_some_and(|call| *call.link == *link.name);
    let owner = state.federation.peers.links.values().filter(|link| !is_called(link)).find_map(|link| {
        let (owner, _) = link.met.as_ref().filter(|(known, its_id)| its_id == id && known != name)?;
        Some((owner, &link.name))
    });
    let has_logins = neighbour.speaks_for.is_some() || state.knows_users();
    let Some((owner, link)) = owner.filter(|_| has_logins) else { return Ok(()) };
    let text = format!(
        "broker '{name}' has the same id as broker '{owner}'. If the broker was renamed, delete link '{link}' at '{}'. If its \
         data directory was copied, restart the copy with an empty data directory",
        state.settings.name
    );
    Err(mismatch(name, text))
}

/// Operators learn of callers that were refused: from the log, and at the link whose neighbour's name was said.
pub(crate) fn note_refused_caller(state: &mut State, caller: &Caller, refusal: &Refusal) {
    let (name, broker) = (caller.name.as_str(), shorten(&caller.name));
    let (from, user) = (&caller.address, shorten(&caller.user));
    let known = &mut state.federation.peers.refused_callers;
    if known.get(&broker) != Some(&refusal.message) {
        tracing::warn!(%broker, %from, %user, code = %refusal.code, error = %refusal, "link refused");
        if known.len() == REFUSED_CALLERS {
            known.clear();
        }
        known.insert(broker, refusal.message.clone());
    }
    let text =
        format!("a connection from {from} ({}) was refused: {}", Mention::User(&user), refusal.message);
    let is_its = |link: &&mut Link| *link.name == *name || link.neighbour_name() == Some(name);
    if let Some(link) = state.federation.peers.links.values_mut().find(is_its) {
        link.note(Concern::Caller, Some(text));
    }
}

/// A warning if the clock of a neighbour is far off. Messages don't suffer: only the time to live that is left crosses
/// a link (ARR-7).
pub(super) fn clock_difference(state: &State, neighbour: &Neighbour) -> Option<String> {
    let (theirs, own) = (neighbour.hello.time, state.now.wall);
    let minutes = theirs.abs_diff(own) / 60_000;
    if theirs.abs_diff(own) < CLOCKS_MS || neighbour.hello.id.is_foreign() {
        return None;
    }
    let (name, way) = (&neighbour.hello.name, if theirs > own { "ahead of" } else { "behind" });
    tracing::warn!(broker = %name, minutes, "a peer's clock is {way} the local clock");
    Some(format!(
        "the clock of broker '{name}' is {minutes} min {way} the local clock: synchronize the clocks"
    ))
}
