//! PCF: a put to the command queue runs a command of `postroad-mqsc`, and its responses go to the reply-to queue (MQI-20).

mod codec;
pub(crate) mod names;

pub(crate) use codec::parse;

use crate::convert::{Target, convert};
use crate::open::{Object, ObjectKind};
use crate::reason::{Failure, Result, fail, require};
use crate::session::Session;
use crate::{encode, field, ids, log};
use codec::{Parameter, Request};
use libmqm_sys::{self as mq, pcf};
use postroad_client::Client;
use postroad_mqsc::{Command, Filter, Kind, Operator, Row, Verb, execute};

/// The parameters of one response.
type Response = Vec<(i32, Parameter)>;

/// Each command with the parameter that names its object.
const COMMANDS: [(i32, Verb, Kind, i32); 19] = [
    (pcf::MQCMD_INQUIRE_Q, Verb::Display, Kind::Queue, mq::MQCA_Q_NAME),
    (pcf::MQCMD_INQUIRE_Q_NAMES, Verb::Display, Kind::Queue, mq::MQCA_Q_NAME),
    (pcf::MQCMD_INQUIRE_Q_STATUS, Verb::Display, Kind::QueueStatus, mq::MQCA_Q_NAME),
    (pcf::MQCMD_CREATE_Q, Verb::Define, Kind::Queue, mq::MQCA_Q_NAME),
    (pcf::MQCMD_CHANGE_Q, Verb::Alter, Kind::Queue, mq::MQCA_Q_NAME),
    (pcf::MQCMD_DELETE_Q, Verb::Delete, Kind::Queue, mq::MQCA_Q_NAME),
    (pcf::MQCMD_CLEAR_Q, Verb::Clear, Kind::Local, mq::MQCA_Q_NAME),
    (pcf::MQCMD_INQUIRE_TOPIC, Verb::Display, Kind::Topic, mq::MQCA_TOPIC_NAME),
    (pcf::MQCMD_CREATE_TOPIC, Verb::Define, Kind::Topic, mq::MQCA_TOPIC_NAME),
    (pcf::MQCMD_CHANGE_TOPIC, Verb::Alter, Kind::Topic, mq::MQCA_TOPIC_NAME),
    (pcf::MQCMD_DELETE_TOPIC, Verb::Delete, Kind::Topic, mq::MQCA_TOPIC_NAME),
    (pcf::MQCMD_CLEAR_TOPIC_STRING, Verb::Clear, Kind::TopicString, mq::MQCA_TOPIC_STRING),
    (pcf::MQCMD_INQUIRE_SUBSCRIPTION, Verb::Display, Kind::Subscription, pcf::MQCACF_SUB_NAME),
    (pcf::MQCMD_CREATE_SUBSCRIPTION, Verb::Define, Kind::Subscription, pcf::MQCACF_SUB_NAME),
    (pcf::MQCMD_CHANGE_SUBSCRIPTION, Verb::Alter, Kind::Subscription, pcf::MQCACF_SUB_NAME),
    (pcf::MQCMD_DELETE_SUBSCRIPTION, Verb::Delete, Kind::Subscription, pcf::MQCACF_SUB_NAME),
    (pcf::MQCMD_INQUIRE_CHANNEL_STATUS, Verb::Display, Kind::ChannelStatus, pcf::MQCACH_CHANNEL_NAME),
    (pcf::MQCMD_INQUIRE_Q_MGR, Verb::Display, Kind::Manager, 0),
    (pcf::MQCMD_PING_Q_MGR, Verb::Display, Kind::Manager, 0),
];

/// The parameters that list the attributes to display.
const ATTRIBUTE_LISTS: [i32; 6] = [
    pcf::MQIACF_Q_ATTRS,
    pcf::MQIACF_Q_STATUS_ATTRS,
    pcf::MQIACF_TOPIC_ATTRS,
    pcf::MQIACF_SUB_ATTRS,
    pcf::MQIACH_CHANNEL_INSTANCE_ATTRS,
    pcf::MQIACF_Q_MGR_ATTRS,
];

/// Integer parameters with the value that holds anyway.
const DEFAULTS: [(i32, i32); 4] = [
    (pcf::MQIACF_Q_STATUS_TYPE, pcf::MQIACF_Q_STATUS),
    (pcf::MQIACH_CHANNEL_INSTANCE_TYPE, mq::MQOT_CURRENT_CHANNEL),
    (pcf::MQIACF_FORCE, pcf::MQFC_NO),
    (pcf::MQIACF_FORCE, pcf::MQFC_YES),
];

const OPERATORS: [(i32, Operator); 8] = [
    (pcf::MQCFOP_LESS, Operator::Less),
    (pcf::MQCFOP_NOT_GREATER, Operator::NotGreater),
    (pcf::MQCFOP_EQUAL, Operator::Equal),
    (pcf::MQCFOP_NOT_EQUAL, Operator::NotEqual),
    (pcf::MQCFOP_NOT_LESS, Operator::NotLess),
    (pcf::MQCFOP_GREATER, Operator::Greater),
    (pcf::MQCFOP_LIKE, Operator::Like),
    (pcf::MQCFOP_NOT_LIKE, Operator::NotLike),
];

/// Runs the command of a message, and sends its responses.
pub(crate) async fn serve(session: &Session, md: &mq::MQMD, data: &[u8]) -> Result<()> {
    require(
        field::is(&md.Format, mq::MQFMT_ADMIN),
        mq::MQRC_FORMAT_ERROR,
        "a command must have the format MQFMT_ADMIN",
    )?;
    let native = convert(&mut md.clone(), data, Target::NATIVE).map_err(|_| {
        fail(
            mq::MQRC_PCF_ERROR,
            "data conversion of the PCF message failed: check Encoding and CodedCharSetId",
        )
    })?;
    let data = native.as_deref().unwrap_or(data);
    let queue = field::text(&md.ReplyToQ);
    let address = encode::queue_address(&queue, &field::text(&md.ReplyToQMgr), &session.broker);
    let mut replies = Object::new(ObjectKind::Queue, mq::MQOO_OUTPUT, &queue, address, &session.broker);
    if !queue.is_empty() {
        replies.sender(&session.client).await?;
    }
    let (reason, mut responses) = match async { run(&session.client, &parse(data)?).await }.await {
        Ok(responses) => (mq::MQRC_NONE, responses),
        Err(failure) if failure.reason == mq::MQRC_CONNECTION_BROKEN || queue.is_empty() => {
            return Err(session.in_doubt(failure));
        }
        Err(failure) => {
            log::report("a PCF command", &failure);
            (failure.reason, Vec::new())
        }
    };
    responses.resize(responses.len().max(1), Response::new());
    let mut reply = mq::MQMD {
        MsgType: mq::MQMT_REPLY,
        Priority: md.Priority,
        Format: md.Format,
        ..libmqm_default::MQMD_DEFAULT
    };
    reply.CorrelId = if md.Report & mq::MQRO_PASS_CORREL_ID == 0 { md.MsgId } else { md.CorrelId };
    (reply.CodedCharSetId, reply.PutApplType) = (Target::NATIVE.ccsid, mq::MQAT_QMGR);
    if md.Report & mq::MQRO_PASS_DISCARD_AND_EXPIRY != 0 {
        reply.Expiry = md.Expiry;
    }
    for (at, response) in responses.iter().enumerate().filter(|_| !queue.is_empty()) {
        reply.MsgId = if md.Report & mq::MQRO_PASS_MSG_ID == 0 { ids::fresh() } else { md.MsgId };
        let data = codec::response(codec::command_of(data), (at + 1, responses.len()), reason, response);
        let message = encode::encode(&reply, &data, Vec::new(), &session.broker)?;
        session.send(&mut replies, &message, None).await.map_err(|failure| session.in_doubt(failure))?;
    }
    Ok(())
}

async fn run(client: &Client, request: &Request) -> Result<Vec<Response>> {
    if request.command == pcf::MQCMD_ESCAPE {
        return escape(client, request).await;
    }
    let mut command = translate(request)?;
    if let Some((_, Parameter::Bytes(id))) =
        request.parameters.iter().find(|(id, _)| *id == pcf::MQBACF_SUB_ID)
    {
        let all = execute(client, &Command::new(Verb::Display, Kind::Subscription, "*")).await?.rows;
        let found = all.iter().map(|row| row[0].1.to_string()).find(|name| ids::digest(name) == id[..]);
        command.name =
            found.ok_or_else(|| fail(mq::MQRC_NO_SUBSCRIPTION, "no subscription with this id exists"))?;
    }
    if command.kind == Kind::Queue && command.verb == Verb::Delete {
        let found = execute(client, &Command::new(Verb::Display, Kind::Queue, &command.name)).await?.rows;
        command.kind =
            found.first().and_then(|row| Kind::of_keyword(&row.get(1)?.1.to_string())).unwrap_or(Kind::Local);
    }
    let reply = execute(client, &command).await?;
    reply.warnings.iter().for_each(|warning| log::notice(warning));
    let mut responses: Vec<Response> = reply.rows.iter().map(|row| response(command.kind, row)).collect();
    match request.command {
        pcf::MQCMD_PING_Q_MGR => responses.clear(),
        pcf::MQCMD_INQUIRE_Q_NAMES => {
            let types = responses.iter().flatten().filter_map(|it| match it {
                (mq::MQIA_Q_TYPE, Parameter::Integer(kind)) => Some(*kind),
                _ => None,
            });
            let names = Parameter::Texts(reply.rows.iter().map(|row| row[0].1.to_string()).collect());
            responses = vec![vec![
                (pcf::MQCACF_Q_NAMES, names),
                (pcf::MQIACF_Q_TYPES, Parameter::Integers(types.collect())),
            ]];
        }
        _ => {}
    }
    Ok(responses)
}

/// `MQCMD_ESCAPE`: one command as MQSC text.
async fn escape(client: &Client, request: &Request) -> Result<Vec<Response>> {
    let Some((_, Parameter::Text(text))) =
        request.parameters.iter().find(|(id, _)| *id == pcf::MQCACF_ESCAPE_TEXT)
    else {
        return Err(fail(pcf::MQRCCF_PARM_MISSING, "MQCACF_ESCAPE_TEXT is missing"));
    };
    let syntax = |text: String| fail(pcf::MQRCCF_PARM_SYNTAX_ERROR, text);
    let script = postroad_mqsc::script(&String::from_utf8_lossy(field::trimmed(text)))
        .map_err(|it| syntax(it.to_string()))?;
    let [(_, command)] = <[_; 1]>::try_from(script)
        .map_err(|_| syntax("the escape text must contain exactly one MQSC command".to_owned()))?;
    let reply = execute(client, &command?).await?;
    let text =
        reply.warnings.iter().fold(reply.to_string(), |text, warning| text + "warning: " + warning + "\n");
    Ok(vec![vec![
        (pcf::MQIACF_ESCAPE_TYPE, Parameter::Integer(pcf::MQET_MQSC)),
        (pcf::MQCACF_ESCAPE_TEXT, Parameter::Text(text.into())),
    ]])
}

fn unsupported(id: i32, parameter: &Parameter) -> Failure {
    let reason = match parameter {
        Parameter::Integer(_) => pcf::MQRCCF_CFIN_PARM_ID_ERROR,
        Parameter::Text(_) => pcf::MQRCCF_CFST_PARM_ID_ERROR,
        _ => pcf::MQRCCF_PARM_SYNTAX_ERROR,
    };
    fail(reason, format!("the parameter {id} is not supported"))
}

/// The MQSC parameter of an integer or a string.
fn setting(kind: Kind, id: i32, parameter: &Parameter) -> Result<(String, Option<String>)> {
    let name = match (kind, id) {
        (Kind::Subscription, mq::MQCA_TOPIC_NAME) => names::by_keyword("TOPICOBJ", kind),
        _ => names::by_id(id),
    };
    match (name, parameter) {
        (Some(name), Parameter::Integer(number)) if name.length().is_none() => name
            .of_number(*number)
            .ok_or_else(|| fail(pcf::MQRCCF_ATTR_VALUE_ERROR, format!("{} can't be {number}", name.keyword))),
        (Some(name), Parameter::Text(text)) if name.length().is_some() => Ok(name.of_text(text)),
        _ => Err(unsupported(id, parameter)),
    }
}

fn translate(request: &Request) -> Result<Command> {
    let known = COMMANDS.iter().find(|it| it.0 == request.command);
    let &(_, verb, kind, subject) = known.ok_or_else(|| {
        fail(pcf::MQRCCF_CFH_COMMAND_ERROR, format!("the command {} is not supported", request.command))
    })?;
    let mut command = Command::new(verb, kind, "");
    let mut lists_attributes = false;
    for (id, parameter) in &request.parameters {
        match parameter {
            Parameter::Text(name) if *id == subject => {
                command.name = String::from_utf8_lossy(field::trimmed(name)).into_owned();
            }
            Parameter::Bytes(_) if *id == pcf::MQBACF_SUB_ID && kind == Kind::Subscription => {}
            Parameter::Integer(value) if DEFAULTS.contains(&(*id, *value)) => {}
            Parameter::Integers(ids) if ATTRIBUTE_LISTS.contains(id) && verb == Verb::Display => {
                lists_attributes = true;
                let keyword = |id: &i32| match names::by_id(*id) {
                    _ if *id == pcf::MQIACF_ALL => "ALL".to_owned(),
                    Some(name) if *id != subject => name.keyword.to_owned(),
                    Some(_) => "TYPE".to_owned(),
                    None => id.to_string(),
                };
                command.parameters.extend(ids.iter().map(|id| (keyword(id), None)));
            }
            Parameter::Filter(operator, value) if command.filter.is_none() => {
                let operator = OPERATORS.iter().find(|it| it.0 == *operator);
                let &(_, operator) = operator.ok_or_else(|| {
                    fail(pcf::MQRCCF_CFSF_OPERATOR_ERROR, "the filter operator is not supported")
                })?;
                let (word, value) = setting(kind, *id, value)?;
                let keyword = names::by_id(*id).map_or("", |name| name.keyword).to_owned();
                command.filter = Some(Filter { keyword, operator, value: value.unwrap_or(word) });
            }
            _ => match setting(kind, *id, parameter)? {
                (keyword, Some(value))
                    if keyword == "TYPE" && (verb != Verb::Display || kind != Kind::Queue) =>
                {
                    command.kind = Kind::of_keyword(&value).filter(|_| kind == Kind::Queue).unwrap_or(kind);
                }
                other => command.parameters.push(other),
            },
        }
    }
    let lacks_type = command.kind == Kind::Queue && matches!(verb, Verb::Define | Verb::Alter);
    require(!lacks_type, pcf::MQRCCF_PARM_COUNT_TOO_SMALL, "MQIA_Q_TYPE is missing")?;
    Ok(if verb == Verb::Display && !lists_attributes { command.with("ALL") } else { command })
}

fn response(kind: Kind, row: &Row) -> Response {
    let parameter = |(keyword, value): &(&str, postroad_mqsc::Value)| {
        let name = names::by_keyword(keyword, kind).filter(|_| *keyword != "TOPICOBJ")?;
        let text = value.to_string();
        let padded =
            name.length().map(|length| Parameter::Text(field::padded(&text, length.max(text.len()))));
        Some((name.id, padded.or_else(|| name.number(value).map(Parameter::Integer))?))
    };
    let mut response: Response = row.iter().filter_map(parameter).collect();
    if kind == Kind::Subscription {
        response.push((pcf::MQBACF_SUB_ID, Parameter::Bytes(ids::digest(&row[0].1.to_string()).into())));
    }
    response
}
