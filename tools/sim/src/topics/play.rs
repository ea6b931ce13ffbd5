//! What happens: users publish and subscribe, rights change, the broker dies; then all subscriptions are read to their ends.

use super::{FILTERS, Hall, Publication, TOPICS, USERS, virtual_topics};
use crate::broker::Input;
use crate::check::Violation;
use crate::check::listeners::matches;
use crate::check::rights::{OBJECTS, may};
use crate::client::{Place, Wanted};
use crate::profile::Feature;
use crate::run::Plan;
use postroad_amqp_codec::state::DeliveryState;
use postroad_engine::admin::Request;
use postroad_journal::MemFault;
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Definition, Noun, Right, TopicSettings};

/// Rounds after which a broker that still has something to do makes no progress.
const ROUNDS: u32 = 5_000;
/// Rounds without any movement after which nothing moves any more.
const QUIET: u32 = 8;
/// The entry that is always there, so that users can do something.
const FOR_ALL: &str = "all";

/// A whole history.
pub(super) fn play(hall: &mut Hall, plan: &Plan) -> Result<(), Violation> {
    for (name, string) in OBJECTS {
        let topic = TopicSettings { topic_string: string.to_owned(), ..TopicSettings::default() };
        ask(hall, &Request::PutDefinition { name: name.to_owned(), definition: Definition::Topic(topic) })?;
    }
    let all = entry(BASE_TOPIC, "anyone", vec![Right::Send, Right::Receive], Vec::new());
    let_them(hall, FOR_ALL, Some(all))?;
    while hall.tally.operations < plan.operations {
        something(hall, plan)?;
        if plan.profile.has(Feature::VirtualTopics) && hall.feature_random.one_in(200) {
            virtual_topics::change(hall)?;
        }
    }
    heal(hall)?;
    virtual_topics::check(hall)
}

fn entry(topic: &str, who: &str, allow: Vec<Right>, deny: Vec<Right>) -> AuthoritySettings {
    AuthoritySettings {
        topic: topic.to_owned(),
        who: who.to_owned(),
        allow,
        deny,
        ..AuthoritySettings::default()
    }
}

/// One small thing, as chance chooses.
fn something(hall: &mut Hall, plan: &Plan) -> Result<(), Violation> {
    let seat = hall.random.index(USERS.len());
    match hall.random.below(100) {
        0..=34 => operate(hall, seat),
        35..=59 => drop(hall.carry(seat)?),
        60..=79 => {
            let (inputs, tasks) = (hall.random.index(6), hall.random.index(20));
            hall.turn(inputs, tasks)?;
        }
        80..=92 => hall.disk_work(false)?,
        93..=94 => {
            let ms = hall.random.below(60);
            hall.now.mono += ms;
            hall.now.wall += ms;
        }
        95 => hall.lose(seat),
        96 if hall.random.one_in(4) => govern(hall)?,
        97 if !plan.calm && hall.random.one_in(6) => match hall.random.below(3) {
            0 => hall.kill(),
            _ => {
                let at = hall.random.range(1, 40);
                hall.node.disk.inject(MemFault::CrashAt(at));
            }
        },
        _ => {}
    }
    hall.revive()
}

fn operate(hall: &mut Hall, seat: usize) {
    hall.tally.operations += 1;
    let Some((client, _)) = &mut hall.seats[seat] else { return hall.connect(seat) };
    if !client.is_ready() {
        return;
    }
    match hall.random.below(10) {
        0 if client.senders.len() < 4 => {
            let topic = hall.random.pick(&TOPICS).copied().unwrap_or("t");
            client.attach_sender(Some(&format!("topic://{topic}")));
        }
        1 if client.receivers.len() < 4 => {
            let (filter, durable) = (hall.random.index(FILTERS.len()), hall.random.one_in(2));
            listen(hall, seat, filter, durable);
        }
        2 if !client.receivers.is_empty() => {
            let at = hall.random.index(client.receivers.len());
            // Closing a durable subscription would end it.
            let _ = client.detach(at, false);
        }
        3..=5 => take(hall, seat),
        _ => publish(hall, seat),
    }
}

/// Subscribes, unless the client does already.
fn listen(hall: &mut Hall, seat: usize, filter: usize, durable: bool) {
    let address = format!("topic://{}", FILTERS[filter]);
    let place = match durable {
        true => Place::Object(address, Some(USERS[seat].0.to_owned()), format!("s{filter}")),
        false => Place::Volatile(address),
    };
    let Some((client, _)) = &mut hall.seats[seat] else { return };
    if client.has_link_to(&place) {
        return;
    }
    if durable {
        hall.subscribed.insert((seat, filter));
    }
    client.attach_receiver(Wanted::at(place));
    client.credit(client.receivers.len() - 1, 20, false);
}

/// Accepts what a subscription has, and lets it have more.
fn take(hall: &mut Hall, seat: usize) {
    let Some((client, _)) = &mut hall.seats[seat] else { return };
    if client.receivers.is_empty() {
        return;
    }
    let at = hall.random.index(client.receivers.len());
    let there = client.receivers[at].held.len();
    client.settle(at, 0, there, &DeliveryState::Accepted);
    client.credit(at, 20, false);
}

fn publish(hall: &mut Hall, seat: usize) {
    let Some((client, _)) = &mut hall.seats[seat] else { return };
    let ready: Vec<usize> = (0..client.senders.len()).filter(|at| client.senders[*at].attached).collect();
    let Some(&at) = hall.random.pick(&ready) else { return };
    let (link, target) = (client.senders[at].link, client.senders[at].target.clone().unwrap_or_default());
    let topic = TOPICS.iter().find(|topic| target == format!("topic://{topic}"));
    let (Some(&topic), true) = (topic, client.amqp.can_send(link)) else { return };
    let durable = !hall.random.one_in(4);
    let (number, bytes) = hall.messages.plain(0, durable);
    hall.publications.push(Publication { by: seat, topic, durable });
    client.send(at, number, &target, bytes, false);
    hall.note(|| format!("{} sends message {number} to {topic}", USERS[seat].0));
}

/// Asks for something until the broker has answered; it may die meanwhile.
pub(super) fn ask(hall: &mut Hall, request: &Request) -> Result<(), Violation> {
    loop {
        hall.revive()?;
        settle(hall)?;
        let before = hall.answered;
        hall.node.push(Input::Admin(Box::new(request.clone())));
        settle(hall)?;
        if hall.answered > before {
            return Ok(());
        }
    }
}

/// Lets an entry count, or none of that name.
fn let_them(hall: &mut Hall, name: &str, settings: Option<AuthoritySettings>) -> Result<(), Violation> {
    let mut entries = hall.rights.last().map(|(_, entries)| entries.clone()).unwrap_or_default();
    let name = name.to_owned();
    let request = match settings {
        Some(settings) => {
            entries.insert(name.clone(), settings.clone());
            Request::PutDefinition { name, definition: Definition::Authority(settings) }
        }
        None => {
            entries.remove(&name);
            Request::DeleteDefinition { noun: Noun::Authority, name }
        }
    };
    hall.note(|| format!("operator: {request:?}"));
    ask(hall, &request)?;
    let next = hall.messages.len();
    hall.rights.push((next, entries));
    Ok(())
}

/// Rights change, while nothing is under way.
fn govern(hall: &mut Hall) -> Result<(), Violation> {
    let known = hall.rights.last().map(|(_, entries)| entries.keys().cloned().collect()).unwrap_or_default();
    let known: Vec<String> = known;
    let others: Vec<String> = known.into_iter().filter(|name| name != FOR_ALL).collect();
    if let Some(name) = hall.random.pick(&others).cloned()
        && hall.random.one_in(2)
    {
        return let_them(hall, &name, None);
    }
    let (user, group) = USERS[hall.random.index(USERS.len())];
    let who = match hall.random.below(3) {
        0 => "anyone".to_owned(),
        1 => format!("group:{group}"),
        _ => format!("user:{user}"),
    };
    let on = [BASE_TOPIC, OBJECTS[0].0, OBJECTS[1].0][hall.random.index(3)];
    let right = if hall.random.one_in(3) { Right::Send } else { Right::Receive };
    let (allow, deny) = if hall.random.one_in(3) { (vec![right], vec![]) } else { (vec![], vec![right]) };
    let name = format!("e{}", hall.random.below(6));
    let_them(hall, &name, Some(entry(on, &who, allow, deny)))
}

/// Lets everything happen that can happen at this moment, or until the broker dies.
fn settle(hall: &mut Hall) -> Result<(), Violation> {
    let mut quiet = 0;
    for _ in 0..ROUNDS {
        let mut moved = hall.turn(usize::MAX, 1_000)?;
        hall.disk_work(true)?;
        for seat in 0..USERS.len() {
            moved |= hall.carry(seat)?;
        }
        let Some(broker) = &hall.node.broker else { return Ok(()) };
        quiet = if !moved && broker.is_idle() { quiet + 1 } else { 0 };
        if quiet == QUIET {
            return Ok(());
        }
    }
    Err(Violation::new("rest", "the broker never comes to rest"))
}

/// Everybody may everything again, and reads to the end what there is.
fn heal(hall: &mut Hall) -> Result<(), Violation> {
    hall.note(|| "healing begins".into());
    // Injected faults stay with the old handle of the disk.
    hall.kill();
    hall.revive()?;
    settle(hall)?;
    let entries: Vec<String> =
        hall.rights.last().map(|(_, e)| e.keys().cloned().collect()).unwrap_or_default();
    for name in entries.iter().filter(|name| *name != FOR_ALL) {
        let_them(hall, name, None)?;
    }
    for seat in 0..USERS.len() {
        hall.connect(seat);
    }
    settle(hall)?;
    // Also those of whose beginning the client never heard.
    for (seat, filter) in hall.subscribed.clone() {
        listen(hall, seat, filter, true);
    }
    probe(hall)?;
    read_all(hall)?;
    for (&(seat, filter), (since, heard)) in &hall.listeners {
        let expected = hall.confirmed.range(since..).copied().filter(|&number| {
            let Some(Publication { topic, .. }) = hall.publication(number) else { return false };
            let allowed = may(hall.rights_of(number), super::person(seat), Right::Receive, topic);
            matches(FILTERS[filter], topic) && allowed
        });
        heard.check_all(FILTERS[filter], expected)?;
    }
    Ok(())
}

/// One more message on each topic.
fn probe(hall: &mut Hall) -> Result<(), Violation> {
    settle(hall)?;
    for topic in TOPICS {
        let Some((client, _)) = &mut hall.seats[0] else { continue };
        client.attach_sender(Some(&format!("topic://{topic}")));
        settle(hall)?;
        let Some((client, _)) = &mut hall.seats[0] else { continue };
        let (number, bytes) = hall.messages.plain(0, true);
        hall.publications.push(Publication { by: 0, topic, durable: true });
        client.send(
            client.senders.len().saturating_sub(1),
            number,
            &format!("topic://{topic}"),
            bytes,
            false,
        );
        settle(hall)?;
    }
    Ok(())
}

fn read_all(hall: &mut Hall) -> Result<(), Violation> {
    loop {
        settle(hall)?;
        let mut taken = 0;
        for (client, _) in hall.seats.iter_mut().flatten() {
            for at in 0..client.receivers.len() {
                let there = client.receivers[at].held.len();
                taken += client.settle(at, 0, there, &DeliveryState::Accepted).len();
                client.credit(at, 100, false);
            }
        }
        if taken == 0 {
            return settle(hall);
        }
    }
}
