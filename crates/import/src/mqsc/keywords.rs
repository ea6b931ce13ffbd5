//! Keywords that become nothing, with the reason.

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
        None => (Fate::Missing, "the importer does not know it"),
    }
}

fn find<'k>(known: &'k [Known], keyword: &str) -> Option<&'k Known> {
    known.iter().chain(EVERYWHERE).find(|(keywords, ..)| keywords.contains(&keyword))
}

const OFF: &[&str] = &["DISABLED", "NO", "NONE", "OFF", "QMGR", "0"];

/// Those of all objects.
const EVERYWHERE: &[Known] = &[
    (
        &[
            "ALTDATE", "ALTTIME", "CRDATE", "CRTIME", "DEFTYPE", "CURDEPTH", "IPPROCS", "OPPROCS",
            "OTELPCTL", "OTELTRAC", "TYPE", "QTYPE", "QMID",
        ],
        &[],
        Fate::Needless,
        "",
    ),
    (
        &["STATQ", "MONQ", "ACCTQ", "MONCHL", "STATCHL"],
        &[],
        Fate::Needless,
        "everything is counted: see 'postroad status' and the metrics",
    ),
    (&["CUSTOM"], &[], Fate::Missing, "the importer does not know it"),
    (
        &["CLUSTER", "CLUSNL"],
        &[],
        Fate::Changed,
        "only local queues are advertised: other members reach it as NAME@BROKER, or by a [[remote]] that you define there",
    ),
    (&["CLCHNAME", "DEFBIND"], &[], Fate::Needless, "it counts in clusters only"),
    (
        &["CLWLPRTY", "CLWLRANK", "CLWLUSEQ", "CLWLWGHT"],
        &["0", "50", "QMGR", "LOCAL"],
        Fate::Missing,
        "a message goes to the broker that its address names",
    ),
];

/// Those of queues.
pub(super) const QUEUE: &[Known] = &[
    (
        &["GET", "PUT"],
        &["ENABLED"],
        Fate::Missing,
        "only a local or remote queue can be stopped, by an [[authority]]",
    ),
    (
        &["DEFPSIST", "DEFPRTY"],
        &["NO", "0"],
        Fate::Missing,
        "the sender of a message says it; an [[alias]] has default_persistent and default_priority",
    ),
    (&["SHARE", "HARDENBO", "NOTRIGGER"], &[], Fate::Needless, ""),
    (&["NOHARDENBO"], &[], Fate::Needless, ""),
    (&["TRIGGER"], &[], Fate::Missing, "only a local queue can have a trigger"),
    (
        &["INITQ", "PROCESS", "TRIGDATA", "TRIGDPTH", "TRIGMPRI", "TRIGTYPE"],
        &[],
        Fate::Needless,
        "it counts with TRIGGER only",
    ),
    (
        &["QDEPTHHI", "QDEPTHLO", "QDPHIEV", "QDPLOEV", "QDPMAXEV", "QSVCIEV", "QSVCINT"],
        &[],
        Fate::Needless,
        "there are no event messages: watch the metrics",
    ),
    (
        &["NPMCLASS"],
        &["NORMAL"],
        Fate::Missing,
        "non-persistent messages end with a restart: send them as persistent",
    ),
    (
        &["PROPCTL"],
        &["COMPAT", "ALL", "V6COMPAT"],
        Fate::Missing,
        "consumers get all properties, as properties",
    ),
    (&["MAXFSIZE"], &["DEFAULT"], Fate::Missing, "limit the size of the queue with max_bytes"),
    (
        &[
            "DEFREADA", "DEFPRESP", "DISTL", "RETINTVL", "IMGRCOVQ", "SCOPE", "INDXTYPE", "STGCLASS",
            "TPIPE", "PAGESET",
        ],
        &[],
        Fate::Needless,
        "",
    ),
    (
        &["STREAMQ", "STRMQOS"],
        &["BESTEF"],
        Fate::Missing,
        "a queue has no copies: send to a channel, and join it to both queues",
    ),
];

/// Those of a transmission queue: links take from it without being triggered.
pub(super) const TRANSMISSION: &[Known] = &[
    (
        &[
            "TRIGGER",
            "NOTRIGGER",
            "INITQ",
            "PROCESS",
            "TRIGDATA",
            "TRIGDPTH",
            "TRIGMPRI",
            "TRIGTYPE",
            "SHARE",
            "NOSHARE",
            "DEFSOPT",
        ],
        &[],
        Fate::Needless,
        "links take messages without a trigger",
    ),
    (
        &["BOTHRESH", "BOQNAME", "MSGDLVSQ", "GET"],
        &["0", "PRIORITY", "ENABLED"],
        Fate::Needless,
        "only links take from it",
    ),
];

/// Those of message channels.
pub(super) const CHANNEL: &[Known] = &[
    (
        &[
            "CHLTYPE", "TRPTYPE", "MCATYPE", "MCANAME", "MODENAME", "TPNAME", "SEQWRAP", "PROPCTL", "KAINT",
            "DEFCDISP", "NETPRTY", "SHARECNV", "SPLPROT", "MAXINST", "MAXINSTC",
        ],
        &[],
        Fate::Needless,
        "",
    ),
    (
        &["BATCHSZ", "BATCHINT", "BATCHLIM", "BATCHHB", "NPMSPEED", "HBINT", "DISCINT"],
        &[],
        Fate::Needless,
        "links group messages by themselves, and stay connected",
    ),
    (
        &["SHORTRTY", "SHORTTMR", "LONGRTY", "LONGTMR"],
        &[],
        Fate::Needless,
        "a lost link calls again after 1 to 30 seconds, for ever",
    ),
    (&["MAXMSGL"], &[], Fate::Needless, "the neighbour's max_message_size counts"),
    (&["COMPHDR", "COMPMSG"], &["NONE"], Fate::Missing, "messages cross as they are"),
    (&["CONVERT"], &["NO"], Fate::Missing, "messages cross as they are"),
    (&["USEDLQ"], &["YES"], Fate::Missing, "what can't be delivered becomes a dead letter"),
    (&["MCAUSER", "PUTAUT"], &["DEF"], Fate::Missing, "a connection has the rights of the user who logs in"),
    (
        &["SSLCAUTH", "SSLPEER", "CERTLABL", "SSLCIPH"],
        &["REQUIRED", "OPTIONAL"],
        Fate::Missing,
        "write certificates in [tls]",
    ),
    (
        &[
            "MSGEXIT", "MSGDATA", "RCVEXIT", "RCVDATA", "SCYEXIT", "SCYDATA", "SENDEXIT", "SENDDATA",
            "MREXIT", "MRDATA",
        ],
        &[],
        Fate::Missing,
        "there are no exits",
    ),
    (&["LOCLADDR"], &[], Fate::Missing, "the system chooses the local address"),
];

/// Those of channels for clients that keep somebody out, or give rights.
pub(super) const CLIENTS: &[Known] = &[
    (
        &["SSLPEER"],
        &[],
        Fate::Missing,
        "the common name of a certificate names a [[user]] with certificate = true",
    ),
    (&["SCYEXIT", "SENDEXIT", "RCVEXIT"], &[], Fate::Missing, "there are no exits"),
    (
        &["MAXINST", "MAXINSTC"],
        &["999999999"],
        Fate::Missing,
        "see [limits] max_connections and [[user_limits]]",
    ),
    (&["TPROOT"], &["SYSTEM.BASE.TOPIC"], Fate::Missing, "clients write whole topic strings"),
];

/// Those of topic objects.
pub(super) const TOPIC: &[Known] = &[
    (&["CLUSTER"], &[], Fate::Missing, "take this topic out of exclude at the links of the cluster"),
    (&["DURSUB"], &["YES", "ASPARENT"], Fate::Missing, "every subscription may be durable"),
    (
        &["WILDCARD"],
        &["PASSTHRU"],
        Fate::Missing,
        "wildcards match all topics that the subscriber has the right to",
    ),
    (&["DEFPRTY", "DEFPSIST"], &["ASPARENT", "0", "NO"], Fate::Missing, "the publisher of a message says it"),
    (
        &["PMSGDLV", "NPMSGDLV", "USEDLQ"],
        &["ASPARENT", "ALLAVAIL", "YES"],
        Fate::Changed,
        "a publication that a subscriber's queue can't take becomes a dead letter, and its publisher goes on",
    ),
    (&["MCAST"], &["ASPARENT", "DISABLED"], Fate::Missing, "there is no multicast"),
    (&["CLROUTE", "COMMINFO", "DEFPRESP", "MDURMDL", "MNDURMDL", "PROXYSUB"], &[], Fate::Needless, ""),
];

/// Those of subscriptions.
pub(super) const SUBSCRIPTION: &[Known] = &[
    (
        &["DURABLE", "SUBID", "SUBTYPE", "SELTYPE", "DISTYPE", "VARUSER", "DESTCLAS", "PUBACCT", "PUBAPPID"],
        &[],
        Fate::Needless,
        "",
    ),
    (&["REQONLY"], &["NO"], Fate::Missing, "the queue gets every publication, without asking for it"),
    (&["EXPIRY"], &["UNLIMITED"], Fate::Missing, "it stays until somebody deletes it"),
    (&["PUBPRTY"], &["ASPUB"], Fate::Missing, "messages keep the priority of their publisher"),
    (&["SUBSCOPE"], &["ALL"], Fate::Missing, "a subscription has no scope: write scope at a [[topic]]"),
    (&["SUBLEVEL"], &["1"], Fate::Missing, "no subscriber gets a publication before the others"),
    (&["PSPROP"], &["MSGPROP", "NONE"], Fate::Missing, "write form at a [[subscription]]"),
    (&["SUBUSER"], &["mqm"], Fate::Missing, "what the file defines needs no rights"),
    (
        &["DESTCORL", "USERDATA"],
        &["000000000000000000000000000000000000000000000000"],
        Fate::Missing,
        "messages keep the correlation id and the properties of their publisher",
    ),
];

/// Those of the queue manager.
pub(super) const MANAGER: &[Known] = &[
    (
        &[
            "CCSID", "ADOPTCHK", "ADOPTMCA", "IPADDRV", "STRSTPEV", "MAXHANDS", "MAXUMSGS", "MAXPROPL",
            "MARKINT", "SYNCPT", "PLATFORM", "CMDLEVEL", "VERSION", "COMMANDQ", "SCHINIT", "SCMDSERV",
            "TRIGINT", "EXPRYINT", "ACTCHL", "DISTL", "MAXPRTY", "TREELIFE", "IMGINTVL", "IMGLOGLN",
            "IMGRCOVO", "IMGRCOVQ", "IMGSCHED", "ACCTINT", "STATINT", "ACCTMQI", "STATMQI", "ACCTCONO",
            "ACTVCONO", "ACTVTRC", "ACTIVREC", "ROUTEREC", "STATACLS", "MONACLS", "SPLCAP", "ADVCAP",
            "AMQPCAP", "XRCAP", "SUITEB", "INITKEY", "QMNAME", "PSNPMSG", "PSNPRES", "PSRTYCNT", "PSSYNCPT",
            "PSCLUS", "DEFCLXQ", "CLWLDATA", "CLWLLEN", "CLWLMRUC", "CLWLUSEQ",
        ],
        &[],
        Fate::Needless,
        "",
    ),
    (
        &[
            "AUTHOREV", "CHADEV", "CHLEV", "CMDEV", "CONFIGEV", "INHIBTEV", "LOCALEV", "LOGGEREV", "PERFMEV",
            "REMOTEEV", "SSLEV", "BRIDGEEV",
        ],
        &["DISABLED"],
        Fate::Missing,
        "there are no event messages: read the log and the metrics",
    ),
    (&["REPOS", "REPOSNL"], &[], Fate::Needless, "linked brokers learn the network from each other"),
    (&["PSMODE"], &["ENABLED", "COMPAT"], Fate::Missing, "topics are always there"),
    (&["CLWLEXIT"], &[], Fate::Missing, "there are no exits"),
    (
        &["CHLAUTH", "CONNAUTH", "CHAD", "CHADEXIT"],
        OFF,
        Fate::Missing,
        "users are defined as [[user]]; any broker that logs in may connect",
    ),
    (
        &[
            "SSLKEYR",
            "SSLKEYRPWD",
            "KEYRPWD",
            "SSLCRYP",
            "SSLCRLNL",
            "SSLFIPS",
            "SSLRKEYC",
            "CERTLABL",
            "CERTVPOL",
            "CERTQSGL",
            "REVDNS",
        ],
        &[],
        Fate::Needless,
        "it counts for channels with SSLCIPH, which are listed",
    ),
];
