//! Address tracing: the next brokers on a message's route say how they resolve its address (EXP-3).

use crate::admin::{Leg, Response};
use crate::broker::Broker;
use crate::command::ConnId;
use crate::effect::Step;
use crate::federation::peer::{connection, remote_admin};
use crate::federation::routing::gossip::send_control;
use crate::federation::routing::{network_views, receivers};
use crate::scheduler::Task;
use crate::storage::Storage;
use postroad_model::address::Address;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_network::Control;
use postroad_resolver::{Ask, Explanation, Intent, Place};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Milliseconds that an operator waits for all brokers on the way.
const WITHIN_MS: u64 = 5_000;
/// By how much less each further broker waits, so that it answers before the one that asked it gives up.
const STEP_MS: u64 = 200;
/// Questions without an answer at most.
const MAX_OPEN: usize = 1_000;
/// Bytes of an answer that is passed on, at most.
const MAX_ANSWER: usize = 256 * 1024;

/// The one who asked.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Asker {
    /// An operator of this broker, by the number of the request.
    Operator(u64),
    /// A neighbour, by the number of its question.
    Neighbour {
        /// Its connection.
        conn: ConnId,
        /// Its number there.
        number: u64,
    },
}

/// A question that a neighbour has not answered.
#[derive(Debug)]
struct Question {
    asker: Asker,
    conn: ConnId,
    /// The neighbour's name.
    to: String,
    /// When it counts as unanswered, in monotonic milliseconds.
    due: u64,
    /// How the address is resolved here.
    own: Value,
}

/// The questions without an answer, by number.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    last: u64,
    open: BTreeMap<u64, Question>,
}

impl Questions {
    /// The number of a new question to a neighbour, of whatever kind.
    pub(crate) const fn number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }
}

/// The trace that goes with a question from broker to broker.
struct Trace {
    verbose: bool,
    within_ms: u64,
    /// Names of the brokers that were asked before.
    passed: Vec<Value>,
}

/// Explains an address here and at every broker on the way; the operator is answered when all have, or are too late.
pub(crate) fn trace_address(
    broker: &mut Broker,
    reply: u64,
    written: &str,
    leg: &Leg,
    verbose: bool,
) -> Result<(), Refusal> {
    let address = Address::parse(written, None)?;
    let mut explanation = receivers::resolve(broker.state(), &address, leg.arrival);
    let own = receivers::station(broker, &mut explanation, leg, verbose);
    let trace = Trace { verbose, within_ms: WITHIN_MS, passed: Vec::new() };
    trace_on(&mut broker.storage, Asker::Operator(reply), &explanation, own, trace);
    Ok(())
}

/// A neighbour asks how this broker resolves an address that would arrive from there.
pub(crate) fn hear_question(storage: &mut Storage, conn: ConnId, number: u64, text: &str) {
    // Questions in the format of a later version get no answer, and the broker that asked goes on without one.
    let Ok(question) = serde_json::from_str::<Value>(text) else { return };
    if let Some(request) = question.get("operator") {
        return remote_admin::hear_request(storage, conn, number, request);
    }
    let word = |name: &str| question.get(name).and_then(Value::as_str);
    let (Some(queue), Some(broker)) = (word("queue"), word("broker")) else { return };
    if !storage.state.may_trace(conn, queue) {
        let (code, own) = (Code::NotAuthorized.as_str(), &storage.state.settings.name);
        let message =
            format!("the requesting peer has no permission for '{}' at broker {own}", shorten(queue));
        let error = json!({ "reason": code, "object": shorten(queue), "message": message });
        let station =
            json!({ "at": own, "text": format!("{code} {message}\n"), "notes": [], "error": error });
        return answer_trace(storage, Asker::Neighbour { conn, number }, vec![station]);
    }
    let ask = Ask { queue, broker: Some(broker), kind: None, named_object: false, intent: Intent::Arrive };
    let explanation = network_views::explain_asked(&storage.state, &ask);
    let trace = Trace {
        verbose: question.get("verbose").and_then(Value::as_bool).unwrap_or_default(),
        within_ms: question.get("within_ms").and_then(Value::as_u64).unwrap_or_default().min(WITHIN_MS),
        passed: question.get("passed").and_then(Value::as_array).cloned().unwrap_or_default(),
    };
    let own = explanation.json(trace.verbose);
    trace_on(storage, Asker::Neighbour { conn, number }, &explanation, own, trace);
}

/// Asks the next broker, if the address leads further on.
fn trace_on(
    storage: &mut Storage,
    asker: Asker,
    explanation: &Explanation,
    mut own: Value,
    mut trace: Trace,
) {
    let next = network_views::next_on_way(&storage.state, explanation);
    let name = Value::from(storage.state.settings.name.as_str());
    let ends_here = explanation.result.as_ref().is_ok_and(|place| !matches!(place, Place::Away { .. }));
    let is_loop = !ends_here && trace.passed.contains(&name);
    if is_loop {
        let (code, message) =
            (Code::RouteLoop.as_str(), "the message would loop back to this broker and become a dead letter");
        own["text"] = format!("{}  {code} {message}\n", own["text"].as_str().unwrap_or_default()).into();
        own["error"] = json!({ "reason": code, "object": name, "message": message });
    }
    let may_ask = !is_loop
        && trace.within_ms > STEP_MS
        && storage.state.federation.routing.questions.open.len() < MAX_OPEN;
    let (Some((conn, to)), Ok(Place::Away { queue, broker, .. }), true) =
        (next, &explanation.result, may_ask)
    else {
        return answer_trace(storage, asker, vec![own]);
    };
    if storage.state.federation.peers.of_conn(conn).is_some_and(connection::Link::is_foreign) {
        let text = format!("{queue} at ActiveMQ broker {to}, at least once\n");
        return answer_trace(storage, asker, vec![own, json!({ "at": to, "text": text, "notes": [] })]);
    }
    trace.passed.push(name);
    let text = json!({
        "queue": queue, "broker": broker, "verbose": trace.verbose,
        "within_ms": trace.within_ms - STEP_MS, "passed": trace.passed,
    });
    let due = storage.state.now.mono.saturating_add(trace.within_ms);
    let questions = &mut storage.state.federation.routing.questions;
    let number = questions.number();
    questions.open.insert(number, Question { asker, conn, to, due, own });
    tell(storage, conn, &Control::Ask { number, text: text.to_string() });
    storage.work.wake_at(due, Task::Talk);
}

/// A neighbour answers: how the address is resolved from there on, or what an operator asked.
pub(crate) fn hear_answer(storage: &mut Storage, conn: ConnId, number: u64, text: &str) {
    let open = &mut storage.state.federation.routing.questions.open;
    if open.get(&number).is_none_or(|question| question.conn != conn) {
        return remote_admin::take_answer(storage, Some(conn), number, text.to_owned());
    }
    let Some(question) = open.remove(&number) else { return };
    let further = Some(text).filter(|text| text.len() <= MAX_ANSWER);
    let further = further.and_then(|text| serde_json::from_str::<Vec<Value>>(text).ok());
    let stations = std::iter::once(question.own).chain(further.unwrap_or_default());
    answer_trace(storage, question.asker, stations.collect());
}

/// Goes on without the answers that are too late, or whose link is gone.
pub(crate) fn give_up_questions(storage: &mut Storage) {
    remote_admin::give_up_requests(storage);
    let now = storage.state.now.mono;
    let mut questions = std::mem::take(&mut storage.state.federation.routing.questions.open);
    let over = |question: &Question| {
        question.due <= now || storage.state.federation.peers.of_conn(question.conn).is_none()
    };
    let late: Vec<Question> =
        questions.extract_if(.., |_, question| over(question)).map(|(_, question)| question).collect();
    storage.state.federation.routing.questions.open = questions;
    for Question { asker, to, mut own, .. } in late {
        let note = format!("broker {to} does not respond");
        own["text"] = format!("{}  {note}\n", own["text"].as_str().unwrap_or_default()).into();
        if let Some(notes) = own["notes"].as_array_mut() {
            notes.push(note.into());
        }
        answer_trace(storage, asker, vec![own]);
    }
}

fn answer_trace(storage: &mut Storage, asker: Asker, stations: Vec<Value>) {
    match asker {
        Asker::Operator(reply) => storage.work.answer_operator(reply, Ok(Response::Traced { stations })),
        Asker::Neighbour { conn, number } => {
            let text = storage.state.told_to(conn, Value::Array(stations)).to_string();
            tell(storage, conn, &Control::Answer { number, text });
        }
    }
}

pub(crate) fn tell(storage: &mut Storage, conn: ConnId, control: &Control) {
    send_control(storage, Step(0), conn, control);
}
