//! Keywords that become nothing, with the reason.

use super::objects::Attribute;
use crate::Fate;

/// Keywords with one answer; the values for which there is nothing to say are in the second place.
pub(super) type Known = (&'static [&'static str], &'static [&'static str], Fate, &'static str);

/// The fate of an attribute that has no setting.
pub(super) fn fate(known: &[Known], keyword: &str, attribute: &Attribute) -> (Fate, &'static str) {
    match find(known, keyword) {
        _ if attribute.is_blank => (Fate::Needless, ""),
        Some((_, plain, ..)) if plain.contains(&attribute.value.as_str()) => (Fate::Needless, ""),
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
        Fate::Missing,
        "linked brokers share queues of one name: define a [[link]] to each neighbour",
    ),
    (
        &["CLWLPRTY", "CLWLRANK", "CLWLUSEQ", "CLWLWGHT", "CLCHNAME", "DEFBIND"],
        &[],
        Fate::Needless,
        "it counts in clusters only",
    ),
];

/// Those of queues.
pub(super) const QUEUE: &[Known] = &[
    (&["GET"], &["ENABLED"], Fate::Missing, "this version can't stop consumers of a queue"),
    (&["PUT"], &["ENABLED"], Fate::Missing, "this version can't stop producers of a queue"),
    (
        &["DEFPSIST", "DEFPRTY"],
        &["NO", "0"],
        Fate::Missing,
        "the sender of a message says it; an [[alias]] has default_persistent and default_priority",
    ),
    (&["SHARE", "HARDENBO", "NOTRIGGER"], &[], Fate::Needless, ""),
    (&["NOHARDENBO"], &[], Fate::Needless, ""),
    (&["TRIGGER"], &[], Fate::Missing, "the broker starts no programs: let the program wait for messages"),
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
        &[
            "DEFREADA", "DEFPRESP", "DISTL", "NPMCLASS", "RETINTVL", "PROPCTL", "IMGRCOVQ", "MAXFSIZE",
            "SCOPE", "INDXTYPE", "STGCLASS", "TPIPE", "PAGESET",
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

/// Those of the queue manager.
pub(super) const MANAGER: &[Known] = &[
    (
        &[
            "CCSID", "ADOPTCHK", "ADOPTMCA", "IPADDRV", "STRSTPEV", "MAXHANDS", "MAXUMSGS", "MAXPROPL",
            "MARKINT", "SYNCPT", "PLATFORM", "CMDLEVEL", "VERSION", "COMMANDQ", "SCHINIT", "SCMDSERV",
            "TRIGINT", "EXPRYINT", "ACTCHL", "DISTL", "MAXPRTY", "PARENT", "TREELIFE", "IMGINTVL",
            "IMGLOGLN", "IMGRCOVO", "IMGRCOVQ", "IMGSCHED", "ACCTINT", "STATINT", "ACCTMQI", "STATMQI",
            "ACCTCONO", "ACTVCONO", "ACTVTRC", "ACTIVREC", "ROUTEREC", "STATACLS", "MONACLS", "SPLCAP",
            "ADVCAP", "AMQPCAP", "XRCAP", "SUITEB", "INITKEY", "QMNAME", "PSMODE", "PSNPMSG", "PSNPRES",
            "PSRTYCNT", "PSSYNCPT", "PSCLUS", "DEFCLXQ", "CLWLDATA", "CLWLEXIT", "CLWLLEN", "CLWLMRUC",
            "CLWLUSEQ",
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
    (
        &["REPOS", "REPOSNL"],
        &[],
        Fate::Missing,
        "linked brokers share queues of one name: define a [[link]] to each neighbour",
    ),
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
