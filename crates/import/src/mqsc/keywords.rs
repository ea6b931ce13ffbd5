//! Keywords of channels and processes that become nothing, with the reason. Other objects have [`crate::attributes`].

use super::objects::Attribute;
use crate::Fate;

/// Keywords with one answer; the values for which there is nothing to say are in the second place.
pub(super) type Known = (&'static [&'static str], &'static [&'static str], Fate, &'static str);

/// The fate of an attribute that has no setting.
pub(super) fn fate(known: &[Known], keyword: &str, attribute: &Attribute) -> (Fate, &'static str) {
    match find(known, keyword) {
        _ if attribute.is_blank() => (Fate::Needless, ""),
        Some((_, plain, ..)) if plain.contains(&attribute.value()) => (Fate::Needless, ""),
        Some((_, _, fate, note)) => (*fate, *note),
        None => (Fate::Missing, "not recognised by the importer"),
    }
}

fn find<'k>(known: &'k [Known], keyword: &str) -> Option<&'k Known> {
    known.iter().chain(EVERYWHERE).find(|(keywords, ..)| keywords.contains(&keyword))
}

/// Those of all objects.
const EVERYWHERE: &[Known] = &[
    (&["ALTDATE", "ALTTIME", "CRDATE", "CRTIME", "OTELPCTL", "OTELTRAC", "TYPE"], &[], Fate::Needless, ""),
    (
        &["MONCHL", "STATCHL"],
        &[],
        Fate::Needless,
        "statistics are always collected: see 'postroad status' and the metrics",
    ),
    (
        &["CLWLRANK", "CLWLWGHT"],
        &["0", "50"],
        Fate::Missing,
        "ranks and weights are not supported for channels",
    ),
    (&["CLWLPRTY"], &["0"], Fate::Needless, "only the priority of a cluster receiver counts"),
];

/// Those of message channels.
pub(super) const CHANNEL: &[Known] = &[
    (
        &[
            "CHLTYPE", "MCATYPE", "MCANAME", "MODENAME", "TPNAME", "SEQWRAP", "KAINT", "DEFCDISP",
            "SHARECNV", "MAXINST", "MAXINSTC",
        ],
        &[],
        Fate::Needless,
        "",
    ),
    (&["TRPTYPE"], &["TCP"], Fate::Missing, "connections use only TCP"),
    (&["PROPCTL"], &["COMPAT", "ALL"], Fate::Missing, "messages cross a link with all their properties"),
    (&["NETPRTY"], &["0"], Fate::Missing, "the route with the lowest cost is used: see the link's cost"),
    (&["SPLPROT"], &["PASSTHRU"], Fate::Missing, "messages are not signed or encrypted"),
    (
        &["BATCHSZ", "BATCHINT", "BATCHLIM", "BATCHHB", "NPMSPEED", "HBINT", "DISCINT"],
        &[],
        Fate::Needless,
        "links batch messages automatically, and stay connected",
    ),
    (
        &["SHORTRTY", "SHORTTMR", "LONGRTY", "LONGTMR"],
        &[],
        Fate::Needless,
        "a disconnected link reconnects after 1 to 30 seconds, with unlimited retries",
    ),
    (&["COMPHDR"], &["NONE"], Fate::Needless, "a link's compression includes its headers"),
    (&["COMPMSG"], &["NONE"], Fate::Missing, "only links between brokers compress"),
    (&["CONVERT"], &["NO"], Fate::Missing, "links do not convert messages"),
    (&["USEDLQ"], &["YES"], Fate::Missing, "undeliverable messages become dead letters"),
    (
        &["MCAUSER", "PUTAUT"],
        &["DEF"],
        Fate::Missing,
        "connections use their authenticated user's permissions",
    ),
    (
        &["SSLCAUTH", "SSLPEER", "CERTLABL", "SSLCIPH"],
        &["REQUIRED", "OPTIONAL"],
        Fate::Missing,
        "configure certificates in [tls]",
    ),
    (
        &[
            "MSGEXIT", "MSGDATA", "RCVEXIT", "RCVDATA", "SCYEXIT", "SCYDATA", "SENDEXIT", "SENDDATA",
            "MREXIT", "MRDATA",
        ],
        &[],
        Fate::Missing,
        "exits are not supported",
    ),
    (&["LOCLADDR"], &[], Fate::Missing, "the operating system selects the local address"),
];

/// Those of listeners.
pub(super) const LISTENER: &[Known] = &[
    (&["TRPTYPE", "BACKLOG"], &[], Fate::Needless, ""),
    (&["CONTROL"], &["QMGR", "STARTONLY"], Fate::Changed, "all listeners start with the broker"),
];

/// Those of channels that become listeners, where they differ from [`CHANNEL`].
pub(super) const CLIENTS: &[Known] = &[
    (&["HBINT", "AMQPKA"], &[], Fate::Needless, "each client negotiates its heartbeats"),
    (&["DISCINT"], &["0"], Fate::Missing, "idle clients stay connected"),
    (&["COMPHDR"], &["NONE"], Fate::Missing, "only links between brokers compress"),
    (&["USECLTID"], &["NO"], Fate::Missing, "permissions depend on the user, not on the client id"),
    (&["TMPMODEL"], &["SYSTEM.DEFAULT.MODEL.QUEUE"], Fate::Missing, "temporary queues have default settings"),
    (&["TMPQPRFX"], &["AMQP.*"], Fate::Missing, "the broker names temporary queues"),
    (
        &["SSLPEER"],
        &[],
        Fate::Missing,
        "a certificate's common name maps to a [[user]] with certificate = true",
    ),
    (&["SCYEXIT", "SENDEXIT", "RCVEXIT"], &[], Fate::Missing, "exits are not supported"),
    (
        &["MAXINST", "MAXINSTC"],
        &["999999999"],
        Fate::Missing,
        "see [limits] max_connections and [[user_limits]]",
    ),
    (&["TPROOT"], &["SYSTEM.BASE.TOPIC"], Fate::Missing, "topic roots are not supported"),
];

/// Those of cluster receivers, likewise.
pub(super) const RECEIVER: &[Known] = &[
    (
        &["CLUSTER", "CLUSNL", "CONNAME"],
        &[],
        Fate::Changed,
        "other members use it when they are imported with --member",
    ),
    (&["MRRTY"], &["10"], Fate::Missing, "links between members have the default message_retry_count"),
    (&["MRTMR"], &["1000"], Fate::Missing, "links between members have the default message_retry_interval"),
    (&["COMPMSG"], &["NONE"], Fate::Needless, "a link compresses while the network is the bottleneck"),
];
