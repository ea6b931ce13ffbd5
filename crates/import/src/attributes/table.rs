//! The rows of the table.

use super::Form::{
    Caveat, Converted, Differs, Fixed, Ignored, Ineffective, Number, Shown, State, Text, Words,
};
use super::Kind::{
    Alias, ChannelStatus, ClusterManager, ClusterQueue, Connection, Local, Manager, Model, QueueStatus,
    Remote, Subscription, Topic,
};
use super::{Attribute, Kind, Value, number, put};
use postroad_model::fields::unit::{duration_ms, size_bytes};
use serde_json::Value as Json;

const QUEUES: &[Kind] = &Kind::QUEUES;
const SHARED: &[Kind] = &[Local, Alias, Remote];
const BALANCED: &[Kind] = &[Local, Alias, Remote, ClusterQueue];
const STORES: &[Kind] = &[Local, Model];
const COUNTED: &[Kind] = &[Local, QueueStatus];
const ALL: &[Kind] = &[Local, Alias, Remote, Model, Topic, Subscription, Manager];
const MAX: i64 = 999_999_999;
/// Bytes that a message has besides its data. `max_message_size` counts them, and `MAXMSGL` does not.
const DESCRIPTOR: u64 = 2 << 10;

const ENABLED: super::Words = &[("ENABLED", "true"), ("DISABLED", "false")];
const NOT_SET: super::Words = &[("ENABLED", "false"), ("DISABLED", "true")];
const SWITCH: super::Words =
    &[("ASPARENT", "null"), ("ENABLED", "\"enabled\""), ("DISABLED", "\"disabled\"")];
const SCOPE: super::Words = &[("ASPARENT", "null"), ("ALL", "\"all\""), ("QMGR", "\"broker\"")];
const TRIGGER_TYPES: super::Words =
    &[("FIRST", "\"first\""), ("EVERY", "\"every\""), ("DEPTH", "\"depth\""), ("NONE", "\"off\"")];
#[rustfmt::skip]
const PROPERTIES: super::Words =
    &[("COMPAT", "\"compat\""), ("NONE", "\"none\""), ("ALL", "\"all\""), ("FORCE", "\"force\""), ("V6COMPAT", "\"compat\"")];
#[rustfmt::skip]
const LINK_STATES: super::Words = &[
    ("RUNNING", "\"running\""), ("STOPPED", "\"stopped\""), ("INACTIVE", "\"waiting\""),
    ("BINDING", "\"calling\""), ("STOPPING", "\"draining\""), ("RETRYING", "\"retrying\""),
];

const NO_EVENTS: &str = "event messages are not supported: use the log and the metrics";
const ALWAYS_COUNTED: &str = "statistics are always collected: see 'postroad status' and the metrics";
const EQUAL_INSTANCES: &str = "all instances of a cluster queue have the same rank: use CLWLPRTY";
const NEEDS_MEMBERS: &str =
    "the object is visible to other cluster members only if their import includes this script with --member";
const DEAD_LETTER: &str = "a publication that a subscriber's queue can't accept becomes a dead letter; the publisher is not affected";

/// The `max_message_size` that holds this much data.
#[must_use]
pub fn message_size(max_length: u64) -> u64 {
    max_length.saturating_add(DESCRIPTOR).min(1 << 30)
}

fn text(value: &Json) -> &str {
    value.as_str().unwrap_or_default()
}

fn count(value: &Json) -> Value {
    Value::Number(value.as_i64().unwrap_or_default())
}

/// 0 means no limit in a setting, and is shown as IBM MQ's highest value.
fn limit(value: Option<u64>, highest: i64) -> Value {
    Value::Number(value.filter(|it| *it > 0).and_then(|it| it.try_into().ok()).unwrap_or(highest))
}

fn max_length(it: &Json) -> Value {
    let sizes = [&it["mqi"]["max_length"], &it["max_message_size"]].map(|size| size_bytes(text(size)).ok());
    limit(sizes.into_iter().flatten().filter(|size| *size > 0).min(), 100 << 20)
}

fn set_max_length(value: &str, patch: &mut Json) -> Result<(), String> {
    let length = number(value, 1, 1 << 30)?.unsigned_abs();
    put(patch, "mqi.max_length", format!("{length}B"));
    put(patch, "max_message_size", format!("{}B", message_size(length)));
    Ok(())
}

/// A queue's type and an alias's own setting override the default. Without one, messages for another broker are persistent.
fn persistence(it: &Json) -> Value {
    let is_forced = it["type"] == "persistent" || it["default_persistent"] == true;
    let usual = it.get("reply_only").is_some() || it["stream"] == true;
    Value::Word(if is_forced || it["mqi"]["default_persistent"].as_bool().unwrap_or(usual) {
        "YES"
    } else {
        "NO"
    })
}

/// Release 0.4 stored `DEFSOPT(EXCL)` as `exclusive`, and had no table `mqi`.
fn input_option(it: &Json) -> Value {
    let is_exclusive =
        it["mqi"]["exclusive_input"] == true || (it["mqi"].is_null() && it["exclusive"] == true);
    Value::Word(if is_exclusive { "EXCL" } else { "SHARED" })
}

fn priority(it: &Json) -> Value {
    Value::Number(it["mqi"]["default_priority"].as_i64().or(it["default_priority"].as_i64()).unwrap_or(4))
}

fn set_topic_priority(value: &str, patch: &mut Json) -> Result<(), String> {
    put(patch, "mqi.default_priority", if value == "ASPARENT" { None } else { Some(number(value, 0, 9)?) });
    Ok(())
}

fn set_threshold(value: &str, patch: &mut Json) -> Result<(), String> {
    // Zero means that messages are never set aside. IBM MQ also backs out a message whose listener throws.
    let count = number(value, 0, MAX)?;
    put(patch, "max_delivery_attempts", if count == 0 { -1 } else { count });
    put(patch, "count_released", count > 0);
    Ok(())
}

fn set_cluster(value: &str, patch: &mut Json) -> Result<(), String> {
    put(patch, "mqi.cluster", Some(value).filter(|it| !it.is_empty()));
    // `CLUSNL` may have come first.
    let is_advertised = !value.is_empty() || patch["advertise"] == true;
    put(patch, "advertise", is_advertised);
    if !value.is_empty() {
        put(patch, "balance.pools", vec![value]);
    }
    Ok(())
}

fn set_cluster_list(value: &str, patch: &mut Json) -> Result<(), String> {
    if !value.is_empty() {
        put(patch, "advertise", true);
        // Only the importer knows the names in the list.
        put(patch, "balance.pools", Json::Array(Vec::new()));
    }
    Ok(())
}

/// `CAPEXPRY` counts tenths of a second.
fn expiry(duration: &Json, unset: &'static str) -> Value {
    match duration_ms(text(duration)) {
        Ok(0) => Value::Word("NOLIMIT"),
        Ok(ms) => limit(Some(ms.div_ceil(100)), MAX),
        Err(_) => Value::Word(unset),
    }
}

fn set_expiry(setting: &str, value: &str, patch: &mut Json) -> Result<(), String> {
    let tenths = if matches!(value, "NOLIMIT" | "ASPARENT") { None } else { Some(number(value, 1, MAX)?) };
    put(patch, setting, tenths.map(|tenths| format!("{}ms", tenths * 100)));
    Ok(())
}

/// Before IBM MQ 9.3.1, `CAPEXPRY` was written inside of `CUSTOM`.
fn set_custom(setting: &str, value: &str, patch: &mut Json) -> Result<(), String> {
    match value.to_uppercase().strip_prefix("CAPEXPRY(").and_then(|rest| rest.strip_suffix(')')) {
        Some(tenths) => set_expiry(setting, tenths, patch),
        None if value.is_empty() => Ok(()),
        None => Err("only CAPEXPRY is supported in CUSTOM".to_owned()),
    }
}

fn is_triggered(it: &Json) -> bool {
    !matches!(text(&it["trigger"]["type"]), "" | "off")
}

fn trigger_type(it: &Json) -> Value {
    let kept = it["mqi"].get("trigger_type").filter(|kept| !kept.is_null() && !is_triggered(it));
    let held = kept.unwrap_or(&it["trigger"]["type"]).to_string();
    Value::Word(TRIGGER_TYPES.iter().find(|(_, value)| *value == held).map_or("FIRST", |it| it.0))
}

/// The attributes that `DISPLAY` shows. Each has a number in PCF.
#[rustfmt::skip]
pub(super) const SHOWN: &[Attribute] = &[
    Attribute("DESCR", &[Local, Alias, Remote, Model, Topic, Manager], Ineffective("", "descriptions are not stored")),
    Attribute("PUT", &[Local, Model, Alias], Words("put", ENABLED)),
    Attribute("PUT", &[Remote], Words("reply_only", NOT_SET)),
    Attribute("GET", STORES, Words("paused", NOT_SET)),
    Attribute("GET", &[Alias], Words("get", ENABLED)),
    Attribute("CURDEPTH", COUNTED, State(|it| count(&it["depth"]))),
    Attribute("IPPROCS", COUNTED, State(|it| count(&it["consumers"]))),
    Attribute("OPPROCS", COUNTED, State(|it| count(&it["producers"]))),
    Attribute("MAXDEPTH", STORES, Shown(&Number("capacity", 1, MAX), |it| limit(it["capacity"].as_u64(), MAX))),
    Attribute("MAXMSGL", STORES, Converted("mqi.max_length and max_message_size", max_length, set_max_length)),
    Attribute("DEFPSIST", QUEUES, Shown(&Words("mqi.default_persistent", &[("NO", "false"), ("YES", "true")]), persistence)),
    Attribute("DEFPSIST", &[Topic], Words("mqi.default_persistent", &[("ASPARENT", "null"), ("NO", "false"), ("YES", "true")])),
    Attribute("DEFPRTY", QUEUES, Shown(&Number("mqi.default_priority", 0, 9), priority)),
    Attribute("DEFPRTY", &[Topic], Converted("mqi.default_priority",
        |it| it["mqi"]["default_priority"].as_i64().map_or(Value::Word("ASPARENT"), Value::Number), set_topic_priority)),
    Attribute("PROPCTL", &[Local, Model, Alias], Words("mqi.properties", PROPERTIES)),
    Attribute("MSGDLVSQ", STORES, Words("max_priority", &[("PRIORITY", "9"), ("FIFO", "0")])),
    Attribute("USAGE", &[Local], Words("transmission", &[("NORMAL", "false"), ("XMITQ", "true")])),
    Attribute("USAGE", &[Model], Differs("NORMAL", "a dynamic queue can't be a transmission queue: define a local queue")),
    Attribute("SHARE", STORES, Caveat(&Words("exclusive", &[("SHARE", "false"), ("NOSHARE", "true")]),
        "NOSHARE", "mapped to exclusive: additional consumers wait as standbys, and MQI applications are refused")),
    Attribute("DEFSOPT", STORES, Caveat(&Shown(&Words("mqi.exclusive_input", &[("SHARED", "null"), ("EXCL", "true")]), input_option),
        "EXCL", "mapped to mqi.exclusive_input, which applies only to MQI applications; JMS consumers still share a non-exclusive queue")),
    Attribute("BOTHRESH", STORES, Converted("max_delivery_attempts",
        |it| Value::Number(it["max_delivery_attempts"].as_i64().unwrap_or_default().max(0)), set_threshold)),
    Attribute("BOQNAME", STORES, Text("dead_letter_queue")),
    Attribute("STREAMQ", STORES, Text("copy_to")),
    Attribute("STRMQOS", STORES, Words("copy_required", &[("BESTEF", "false"), ("MUSTDUP", "true")])),
    Attribute("HARDENBO", STORES, Ineffective("HARDENBO", "backout counts of persistent messages are always hardened")),
    Attribute("CAPEXPRY", STORES, Converted("expiry_max", |it| expiry(&it["expiry_max"], "NOLIMIT"), |value, patch| set_expiry("expiry_max", value, patch))),
    Attribute("CAPEXPRY", &[Topic], Converted("max_expiry", |it| expiry(&it["max_expiry"], "ASPARENT"), |value, patch| set_expiry("max_expiry", value, patch))),
    Attribute("NPMCLASS", STORES, Differs("NORMAL", "non-persistent messages do not survive a restart: send them as persistent")),
    Attribute("CLUSTER", SHARED, Converted("advertise", |it| Value::Text(text(&it["mqi"]["cluster"]).to_owned()), set_cluster)),
    Attribute("CLUSTER", &[Topic], Differs("", NEEDS_MEMBERS)),
    Attribute("DEFBIND", BALANCED, Words("balance.bind", &[("OPEN", "\"producer\""), ("NOTFIXED", "\"message\""), ("GROUP", "\"group\"")])),
    Attribute("DEFBIND", &[Model], Ineffective("OPEN", "a model queue can't be in a cluster")),
    Attribute("CLWLPRTY", BALANCED, Number("balance.priority", 0, 9)),
    Attribute("CLWLRANK", SHARED, Differs("0", EQUAL_INSTANCES)),
    Attribute("DEFTYPE", &[Local], State(|it| Value::Word(if text(&it["name"]).starts_with("$tmp.") { "TEMPDYN" } else { "PREDEFINED" }))),
    Attribute("DEFTYPE", &[Model], Differs("TEMPDYN", "a dynamic queue is deleted when its connection closes")),
    Attribute("DEFPRESP", QUEUES, Ineffective("SYNC", "a put is asynchronous only with MQPMO_ASYNC_RESPONSE")),
    Attribute("DEFREADA", &[Local, Model, Alias], Ineffective("NO", "read-ahead is not supported")),
    Attribute("DISTL", &[Local, Model, Manager], Ineffective("NO", "distribution lists are not supported")),
    Attribute("RETINTVL", STORES, Ineffective("999999999", "the attribute is informational only, as in IBM MQ")),
    Attribute("ACCTQ MONQ STATQ", STORES, Ineffective("QMGR", ALWAYS_COUNTED)),
    Attribute("QDEPTHHI", STORES, Ineffective("80", NO_EVENTS)),
    Attribute("QDEPTHLO", STORES, Ineffective("20", NO_EVENTS)),
    Attribute("QDPHIEV QDPLOEV", STORES, Ineffective("DISABLED", NO_EVENTS)),
    // IBM MQ's default is ENABLED, and counts only with PERFMEV.
    Attribute("QDPMAXEV", STORES, Ineffective("DISABLED ENABLED", NO_EVENTS)),
    Attribute("QSVCIEV", STORES, Ineffective("NONE", NO_EVENTS)),
    Attribute("QSVCINT", STORES, Ineffective("999999999", NO_EVENTS)),
    // `TRIGGER` and `TRIGTYPE` are one setting, so the caller combines them.
    Attribute("TRIGGER", &[Local], Shown(&Fixed("TRIGGER NOTRIGGER", "specify this keyword without a value"),
        |it| Value::Word(if is_triggered(it) { "TRIGGER" } else { "NOTRIGGER" }))),
    Attribute("TRIGTYPE", &[Local], Shown(&Words("trigger.type", TRIGGER_TYPES), trigger_type)),
    Attribute("TRIGDPTH", &[Local], Number("trigger.depth", 1, MAX)),
    Attribute("TRIGMPRI", &[Local], Number("trigger.min_priority", 0, 9)),
    Attribute("TRIGDATA", &[Local], Text("trigger.data")),
    Attribute("INITQ", &[Local], Text("trigger.initiation_queue")),
    Attribute("PROCESS", &[Local], Text("trigger.process")),
    Attribute("TARGET", &[Alias], Text("target")),
    Attribute("TARGTYPE", &[Alias], Words("kind", &[("QUEUE", "\"queue\""), ("TOPIC", "\"topic\"")])),
    Attribute("RNAME", &[Remote], Text("queue")),
    Attribute("RQMNAME", &[Remote], Text("broker")),
    Attribute("XMITQ", &[Remote], Text("xmitq")),
    Attribute("TOPICSTR", &[Topic], Text("topic_string")),
    Attribute("PUB", &[Topic], Words("publish", SWITCH)),
    Attribute("SUB", &[Topic], Words("subscribe", SWITCH)),
    Attribute("PUBSCOPE SUBSCOPE", &[Topic], Words("scope", SCOPE)),
    Attribute("TOPICSTR", &[Subscription], Text("topic")),
    Attribute("TOPICOBJ", &[Subscription], Text("topic_object")),
    Attribute("DEST", &[Subscription], Text("queue")),
    Attribute("DESTQMGR", &[Subscription], Text("broker")),
    Attribute("DESTCLAS", &[Subscription], Words("managed", &[("PROVIDED", "false"), ("MANAGED", "true")])),
    Attribute("SELECTOR", &[Subscription], Text("selector")),
    Attribute("WSCHEMA", &[Subscription], Fixed("TOPIC", "use the wildcards + and #")),
    Attribute("DURABLE", &[Subscription], State(|_| Value::Word("YES"))),
    Attribute("STATUS", &[ChannelStatus], Words("state", LINK_STATES)),
    Attribute("CHLTYPE", &[ChannelStatus], State(|it| Value::Word(if it["address"][0].is_null() { "RCVR" } else { "SDR" }))),
    Attribute("CONNAME", &[ChannelStatus], Text("neighbour.address")),
    Attribute("RQMNAME", &[ChannelStatus], Text("neighbour.name")),
    Attribute("MSGS", &[ChannelStatus], State(|it| count(&it["forwarded_total"]))),
    Attribute("XQMSGSA", &[ChannelStatus], State(|it| count(&it["waiting"]))),
    Attribute("CLUSTER", &[ClusterManager, ClusterQueue], Text("pool")),
    Attribute("STATUS", &[ClusterManager], Words("is_reachable", &[("RUNNING", "true"), ("RETRYING", "false")])),
    Attribute("SUSPEND", &[ClusterManager], Words("is_suspended", &[("NO", "false"), ("YES", "true")])),
    Attribute("CLWLPRTY", &[ClusterManager], Number("broker_priority", 0, 9)),
    Attribute("CLUSQMGR", &[ClusterQueue], Text("broker")),
    Attribute("PUT", &[ClusterQueue], Words("is_put_disabled", NOT_SET)),
    Attribute("APPLTAG", &[Connection], Text("application")),
    Attribute("CONNAME", &[Connection], Text("address")),
    Attribute("USERID", &[Connection], Text("user")),
    Attribute("DEADQ", &[Manager], Text("dead_letter_queue")),
    Attribute("QMID", &[Manager], State(|it| Value::Text(text(&it["broker_id"]).to_owned()))),
    Attribute("MAXMSGL", &[Manager], State(|it| limit(it["max_message_bytes"].as_u64().map(|size| size.saturating_sub(DESCRIPTOR)), 4 << 20))),
    Attribute("CCSID", &[Manager], Differs("1208", "set the environment variable MQCCSID for MQI applications that put text in this \
         character set")),
    Attribute("PERFMEV", &[Manager], Fixed("DISABLED", NO_EVENTS)),
    Attribute("MAXHANDS", &[Manager], State(|_| Value::Number(10_000))),
    Attribute("MAXPRTY", &[Manager], State(|_| Value::Number(9))),
    Attribute("PLATFORM", &[Manager], State(|_| Value::Word("UNIX"))),
    Attribute("SYNCPT", &[Manager], State(|_| Value::Word("AVAILABLE"))),
    Attribute("COMMANDQ", &[Manager], State(|_| Value::Text("SYSTEM.ADMIN.COMMAND.QUEUE".to_owned()))),
    // Applications choose structure versions by these two. They name the level of the interface, not a release of Postroad.
    Attribute("CMDLEVEL", &[Manager], State(|_| Value::Number(900))),
    Attribute("VERSION", &[Manager], State(|_| Value::Text("09000000".to_owned()))),
];

/// The attributes that definitions may have besides.
#[rustfmt::skip]
pub(super) const UNSHOWN: &[Attribute] = &[
    Attribute("ALTDATE ALTTIME CRDATE CRTIME OTELPCTL OTELTRAC", ALL, Ignored),
    Attribute("CUSTOM", STORES, Converted("expiry_max", count, |value, patch| set_custom("expiry_max", value, patch))),
    Attribute("CUSTOM", &[Topic], Converted("max_expiry", count, |value, patch| set_custom("max_expiry", value, patch))),
    Attribute("CUSTOM", &[Alias, Remote, Manager], Fixed("", "not supported for this object type")),
    Attribute("CLUSNL", SHARED, Converted("advertise", count, set_cluster_list)),
    Attribute("CLUSTER CLUSNL", &[Model], Fixed("", "a model queue can't be in a cluster")),
    Attribute("CLWLUSEQ", &[Local], Words("balance.prefer_local", &[("QMGR", "true"), ("LOCAL", "true"), ("ANY", "false")])),
    Attribute("CLWLUSEQ", &[Manager], Differs("LOCAL", "it applies to the imported queues: give later ones their own CLWLUSEQ")),
    Attribute("TYPE QTYPE SCOPE CLCHNAME IMGRCOVQ INDXTYPE STGCLASS TPIPE PAGESET", QUEUES, Ignored),
    Attribute("MAXFSIZE", STORES, Fixed("DEFAULT", "limit the size of the queue with max_bytes")),
    Attribute("TRIGGER", &[Model], Fixed("NOTRIGGER", "only a local queue can have a trigger")),
    Attribute("INITQ PROCESS TRIGDATA TRIGDPTH TRIGMPRI TRIGTYPE", &[Model], Ignored),

    Attribute("TYPE CLROUTE COMMINFO DEFPRESP MDURMDL MNDURMDL PROXYSUB", &[Topic], Ignored),
    Attribute("DURSUB", &[Topic], Fixed("YES ASPARENT", "durable subscriptions are always allowed")),
    Attribute("WILDCARD", &[Topic], Fixed("PASSTHRU", "wildcards match all topics that the subscriber may read")),
    Attribute("PMSGDLV NPMSGDLV USEDLQ", &[Topic], Differs("ASPARENT ALLAVAIL YES", DEAD_LETTER)),
    Attribute("MCAST", &[Topic], Fixed("ASPARENT DISABLED", "multicast is not supported")),

    Attribute("SUBID SUBTYPE SELTYPE DISTYPE VARUSER PUBACCT PUBAPPID", &[Subscription], Ignored),
    Attribute("REQONLY", &[Subscription], Fixed("NO", "publications on request are not supported: they are always delivered to the queue")),
    Attribute("EXPIRY", &[Subscription], Fixed("UNLIMITED", "subscriptions do not expire")),
    Attribute("PUBPRTY", &[Subscription], Fixed("ASPUB", "messages keep the priority set by the publisher")),
    Attribute("SUBSCOPE", &[Subscription], Fixed("ALL", "subscriptions have no scope: set scope on a [[topic]]")),
    Attribute("SUBLEVEL", &[Subscription], Fixed("1", "subscription levels are not supported")),
    Attribute("PSPROP", &[Subscription], Fixed("MSGPROP NONE", "to add a header to publications, set 'form' on the [[subscription]]")),
    Attribute("SUBUSER", &[Subscription], Fixed("mqm", "subscriptions in the configuration file are not subject to permissions")),
    Attribute("DESTCORL USERDATA", &[Subscription], Fixed("000000000000000000000000000000000000000000000000",
        "messages keep the correlation id and properties set by the publisher")),

    Attribute("MAXUMSGS", &[Manager], Differs("10000", "the broker's own limits for transactions apply")),
    Attribute("ADOPTCHK ADOPTMCA IPADDRV STRSTPEV MAXPROPL MARKINT SCHINIT SCMDSERV TRIGINT EXPRYINT ACTCHL TREELIFE \
        IMGINTVL IMGLOGLN IMGRCOVO IMGRCOVQ IMGSCHED ACCTINT STATINT ACCTMQI STATMQI ACCTCONO ACTVCONO ACTVTRC ACTIVREC ROUTEREC \
        STATACLS MONACLS SPLCAP ADVCAP AMQPCAP XRCAP INITKEY QMNAME PSNPMSG PSNPRES PSRTYCNT PSSYNCPT PSCLUS DEFCLXQ \
        CLWLDATA CLWLLEN CLWLMRUC", &[Manager], Ignored),
    Attribute("ACCTQ MONQ STATQ MONCHL STATCHL", &[Manager], Ineffective("", ALWAYS_COUNTED)),
    Attribute("AUTHOREV CHADEV CHLEV CMDEV CONFIGEV INHIBTEV LOCALEV LOGGEREV REMOTEEV SSLEV BRIDGEEV", &[Manager], Fixed("DISABLED", NO_EVENTS)),
    Attribute("REPOS REPOSNL", &[Manager], Ineffective("", "linked brokers exchange the network topology automatically")),
    Attribute("PSMODE", &[Manager], Fixed("ENABLED COMPAT", "publish/subscribe is always enabled")),
    Attribute("CLWLEXIT", &[Manager], Fixed("", "exits are not supported")),
    Attribute("CHLAUTH CONNAUTH CHAD CHADEXIT", &[Manager], Fixed("DISABLED NO NONE OFF QMGR 0",
        "users are defined as [[user]]; any authenticated broker can connect")),
    Attribute("SSLFIPS SUITEB", &[Manager], Fixed("NO NONE", "there is no FIPS or Suite B mode: restrict the cipher suites with [tls] ciphers")),
    Attribute("SSLCRLNL", &[Manager], Fixed("", "revocation is not checked by LDAP or OCSP: store the lists in [tls] client_crl")),
    Attribute("SSLKEYR SSLKEYRPWD KEYRPWD SSLCRYP SSLRKEYC CERTLABL CERTVPOL CERTQSGL REVDNS", &[Manager],
        Ineffective("", "this attribute applies only to channels with SSLCIPH, which are reported separately")),
];

/// The rows that replace the others for a transmission queue, which only links consume.
#[rustfmt::skip]
pub(super) const TRANSMISSION: &[Attribute] = &[
    Attribute("TRIGGER INITQ PROCESS TRIGDATA TRIGDPTH TRIGMPRI TRIGTYPE", STORES, Ineffective("NOTRIGGER FIRST 0 1", "links send messages without triggering")),
    Attribute("STREAMQ", STORES, Fixed("", "a transmission queue can't copy its messages")),
    Attribute("SHARE DEFSOPT BOTHRESH BOQNAME MSGDLVSQ CLUSTER CLUSNL", STORES, Ineffective("SHARE SHARED 0 PRIORITY", "a transmission queue is read only by links")),
    Attribute("GET", STORES, Differs("ENABLED", "GET(DISABLED) does not stop a link: set enabled = false on the link")),
];
