//! MQMD and data as an AMQP message (MQI-8).
//!
//! A field goes where JMS and the broker look for it. Those without such a place travel in the annotation [`DESCRIPTOR`].

use crate::charset::Charset;
use crate::convert::{Target, is_little};
use crate::reason::{Result, fail};
use crate::rfh2::{self, Properties};
use crate::{field, ids};
use libmqm_sys as mq;
use postroad_client::codec::message::{self, Body, Header, Message, MessageId};
use postroad_client::codec::value::Timestamp;
use postroad_client::codec::{Map, Symbol, Value};
use postroad_model::address::{Address, at_broker};
use postroad_model::report::ReportOptions;

/// The annotation with a list of the integer fields of [`numbers`], then the text fields of [`texts`], then `AccountingToken`.
pub(crate) const DESCRIPTOR: &str = "x-opt-mqmd";
/// The annotation with the MQRFH2 headers as they were put.
pub(crate) const HEADERS: &str = "x-opt-mqrfh2";
/// Bytes of MQMDE.
pub(crate) const EXTENSION_LENGTH: usize = 72;

/// The report options that JMS shows, with the bits of each.
pub(crate) const REPORTS: [(&str, i32); 9] = [
    ("JMS_IBM_Report_Exception", mq::MQRO_EXCEPTION_WITH_FULL_DATA),
    ("JMS_IBM_Report_Expiration", mq::MQRO_EXPIRATION_WITH_FULL_DATA),
    ("JMS_IBM_Report_COA", mq::MQRO_COA_WITH_FULL_DATA),
    ("JMS_IBM_Report_COD", mq::MQRO_COD_WITH_FULL_DATA),
    ("JMS_IBM_Report_PAN", mq::MQRO_PAN),
    ("JMS_IBM_Report_NAN", mq::MQRO_NAN),
    ("JMS_IBM_Report_Pass_Msg_ID", mq::MQRO_PASS_MSG_ID),
    ("JMS_IBM_Report_Pass_Correl_ID", mq::MQRO_PASS_CORREL_ID),
    ("JMS_IBM_Report_Discard_Msg", mq::MQRO_DISCARD_MSG),
];

pub(crate) const fn numbers(md: &mut mq::MQMD) -> [&mut i32; 9] {
    let mq::MQMD {
        Report,
        Encoding,
        CodedCharSetId,
        Priority,
        PutApplType,
        MsgSeqNumber,
        Offset,
        MsgFlags,
        OriginalLength,
        ..
    } = md;
    [Report, Encoding, CodedCharSetId, Priority, PutApplType, MsgSeqNumber, Offset, MsgFlags, OriginalLength]
}

pub(crate) const fn texts(md: &mut mq::MQMD) -> [&mut [mq::MQCHAR]; 7] {
    let mq::MQMD {
        Format,
        UserIdentifier,
        ApplIdentityData,
        PutApplName,
        PutDate,
        PutTime,
        ApplOriginData,
        ..
    } = md;
    [Format, UserIdentifier, ApplIdentityData, PutApplName, PutDate, PutTime, ApplOriginData]
}

pub(crate) fn now_ms() -> i64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis().try_into().unwrap_or(i64::MAX))
}

/// The address of a queue. A blank queue manager, and `own`, mean the broker of the connection.
pub(crate) fn queue_address(name: &str, manager: &str, own: &str) -> String {
    let broker = Some(manager.to_owned()).filter(|it| !it.is_empty() && it != own);
    let written =
        || Address { name: crate::open::present_name(name), broker, ..Address::default() }.to_string();
    ids::referenced(name).unwrap_or_else(written)
}

/// Moves the fields of an MQMDE at the beginning of the data into the descriptor, and returns the data behind it.
pub(crate) fn without_extension<'d>(md: &mut mq::MQMD, data: &'d [u8]) -> Result<&'d [u8]> {
    if !field::is(&md.Format, mq::MQFMT_MD_EXTENSION) {
        return Ok(data);
    }
    let split = data.split_at_checked(EXTENSION_LENGTH).filter(|_| data.starts_with(b"MDE "));
    let (extension, rest) =
        split.ok_or_else(|| fail(mq::MQRC_MDE_ERROR, "the data does not begin with MQMDE"))?;
    let read = if is_little(md.Encoding) { i32::from_le_bytes } else { i32::from_be_bytes };
    let number = |at: usize| read(extension[at..at + 4].try_into().unwrap_or_default());
    let next = Target::of(md).then(number(16), number(12));
    (md.CodedCharSetId, md.Encoding) = (next.ccsid, next.encoding);
    field::set(&mut md.Format, &extension[20..28]);
    md.GroupId.copy_from_slice(&extension[32..56]);
    [md.MsgSeqNumber, md.Offset, md.MsgFlags, md.OriginalLength] = [56, 60, 64, 68].map(number);
    Ok(rest)
}

/// The message for a descriptor whose defaults are resolved. `properties` come from message handles.
pub(crate) fn encode(md: &mq::MQMD, data: &[u8], properties: Properties, broker: &str) -> Result<Message> {
    let (mut format, mut target) = (field::bytes(&md.Format), Target::of(md));
    let (mut data, mut all, mut annotations) = (data, Properties::new(), Map::new());
    if format == b"MQHRF2" && !target.charset().is_some_and(Charset::is_ebcdic) {
        let headers = rfh2::read(data, target)?;
        if !headers.are_command() {
            annotations
                .insert(Symbol::from_static(HEADERS), Value::Binary(data[..headers.length].to_vec().into()));
            (data, format, all) = (&data[headers.length..], headers.format, headers.properties);
            target = headers.data.unwrap_or(target);
        }
    }
    properties.into_iter().for_each(|(name, value)| rfh2::set(&mut all, &name, value));
    // Text is sent as a string only if the same bytes can be restored from it.
    let charset = target.charset().filter(|_| format == b"MQSTR");
    let text = charset.and_then(|it| {
        it.decode(data).filter(|text| it == Charset::Utf8 || it.encode(text).as_deref() == Some(data))
    });
    let mut fields = fields(md, broker, &mut all);
    fields.content_type = text.is_none().then(|| Symbol::from_static("application/octet-stream"));
    annotate(md, text.is_some(), fields.reply_to.as_deref(), &mut annotations);
    add_vendor_properties(md, &format, &mut all);
    let ttl = u64::try_from(md.Expiry).ok().map(|tenths| tenths * 100);
    let header = Header {
        durable: md.Persistence == mq::MQPER_PERSISTENT,
        priority: md.Priority.min(9).try_into().unwrap_or(Header::DEFAULT_PRIORITY),
        ttl: ttl.and_then(|ms| ms.try_into().ok()),
        ..Header::default()
    };
    // AMQP's time to live ends at 49 days.
    fields.absolute_expiry_time =
        ttl.filter(|_| header.ttl.is_none()).map(|ms| Timestamp(now_ms() + ms.cast_signed()));
    Ok(Message {
        header: Some(header),
        message_annotations: Some(annotations),
        properties: Some(fields),
        application_properties: Some(
            all.into_iter().map(|(name, value)| (Value::String(name), value)).collect(),
        ),
        body: text
            .map_or_else(|| Body::Data(vec![data.to_vec().into()]), |text| Body::Value(Value::String(text))),
        ..Message::default()
    })
}

/// The properties section. It takes the properties that are fields of AMQP.
fn fields(md: &mq::MQMD, broker: &str, properties: &mut Properties) -> message::Properties {
    let mut take = |name: &str| {
        let at = properties.iter().position(|(known, value)| known == name && value.as_str().is_some())?;
        properties.remove(at).1.as_str().map(str::to_owned)
    };
    // The descriptor carries the user. The property of a message that is passed on names its first sender, and would be refused.
    take("JMSXUserID");
    let (queue, manager) = (field::text(&md.ReplyToQ), field::text(&md.ReplyToQMgr));
    let reply_to = (!queue.is_empty()).then(|| match queue.starts_with("$tmp.") && manager.is_empty() {
        true => at_broker(&queue, broker),
        false => queue_address(&queue, &manager, ""),
    });
    let group_id = ids::sent_group(&md.GroupId);
    let named_correlation = (md.CorrelId == ids::NONE).then(|| take("JMSCorrelationID")).flatten();
    message::Properties {
        message_id: ids::sent(&md.MsgId),
        correlation_id: ids::sent(&md.CorrelId).or(named_correlation.map(MessageId::String)),
        subject: take("JMSType"),
        reply_to,
        creation_time: Some(Timestamp(now_ms())),
        group_sequence: group_id.as_ref().map(|_| md.MsgSeqNumber.cast_unsigned()),
        group_id,
        ..message::Properties::default()
    }
}

fn annotate(md: &mq::MQMD, is_text: bool, reply_to: Option<&str>, annotations: &mut Map) {
    let mut add = |name, value| annotations.insert(Symbol::from_static(name), value);
    let mut copy = *md;
    let mut list: Vec<Value> = numbers(&mut copy).map(|number| Value::Int(*number)).into();
    list.extend(texts(&mut copy).map(|text| Value::Binary(field::bytes(text).into())));
    let token = md.AccountingToken.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    list.push(Value::Binary(md.AccountingToken[..token].to_vec().into()));
    add(DESCRIPTOR, Value::List(list));
    add("x-opt-jms-msg-type", Value::Byte(if is_text { 5 } else { 3 }));
    if let Some(address) = reply_to {
        let kind = i8::from(address.starts_with("topic://")) + if address.contains("$tmp.") { 2 } else { 0 };
        add("x-opt-jms-reply-to", Value::Byte(kind));
    }
    if md.Report & mq::MQRO_PASS_DISCARD_AND_EXPIRY != 0 {
        let options = ReportOptions::from_bits(mq::MQRO_PASS_DISCARD_AND_EXPIRY.cast_unsigned());
        add("x-opt-postroad-report", Value::String(options.to_string()));
    }
}

/// The fields that IBM's JMS classes show as properties.
fn add_vendor_properties(md: &mq::MQMD, format: &[u8], properties: &mut Properties) {
    let mut add = |name, value| rfh2::set(properties, name, value);
    add("JMS_IBM_Format", String::from_utf8_lossy(&field::padded(format, 8)).into_owned().into());
    add("JMS_IBM_MsgType", Value::Int(md.MsgType));
    add("JMSXAppID", field::text(&md.PutApplName).into());
    if md.Feedback != mq::MQFB_NONE {
        add("JMS_IBM_Feedback", Value::Int(md.Feedback));
    }
    if md.MsgFlags & mq::MQMF_LAST_MSG_IN_GROUP != 0 {
        add("JMS_IBM_Last_Msg_In_Group", Value::Bool(true));
    }
    for (name, bits) in REPORTS.into_iter().filter(|(_, bits)| md.Report & bits != 0) {
        add(name, Value::Int(md.Report & bits));
    }
}
