//! An importer accounts for every value (IMP-17): if one value of a sample changes, so does the result or the report.
//!
//! An entry that only repeats the new value does not count, unless it says that the value has no counterpart.

use super::options;
use crate::{Fate, Fault, Imported, Options};
use postroad_testkit::proves;
use std::collections::BTreeSet;
use std::ops::Range;

type Import = fn(&str, &Options) -> Result<Imported, Fault>;

/// Words that stand in for each other.
const OPPOSITES: &[(&str, &str)] = &[
    ("true", "false"),
    ("YES", "NO"),
    ("ENABLED", "DISABLED"),
    ("REQUIRED", "OPTIONAL"),
    ("ASQMGR", "REQUIRED"),
    ("TCP", "LU62"),
    ("FIFO", "PRIORITY"),
    ("SHARED", "EXCL"),
    ("BESTEF", "MUSTDUP"),
    ("OPEN", "NOTFIXED"),
    ("COMPAT", "NONE"),
    ("FAST", "NORMAL"),
    ("NORMAL", "HIGH"),
    ("OFF", "HIGH"),
    ("TEMPDYN", "PERMDYN"),
    ("PASSTHRU", "BLOCK"),
    ("UNLIMITED", "600"),
    ("ASPUB", "4"),
    ("QMGR", "MANUAL"),
    ("NONE", "ZLIBFAST"),
    ("DEF", "CTX"),
    ("MAP", "NOACCESS"),
    ("ANY_TLS12", "ANY_TLS13"),
    ("TLSv1.3", "TLSv1.2"),
    ("PERSISTENT_TYPE", "RELIABLE_TYPE"),
];

/// Another value of the same kind. An authority is left out instead.
fn other(key: &str, item: &str) -> String {
    let forward = OPPOSITES.iter().find(|(one, _)| *one == item).map(|(_, other)| *other);
    let opposite =
        forward.or_else(|| OPPOSITES.iter().find(|(_, other)| *other == item).map(|(one, _)| *one));
    match (opposite, item.parse::<u64>()) {
        _ if key == "AUTHADD" => "NONE".to_owned(),
        (Some(opposite), _) => opposite.to_owned(),
        (None, Ok(number)) => if number < 2 { number + 1 } else { number / 2 }.to_string(),
        (None, Err(_)) if item.ends_with(char::is_numeric) => format!("{item}1"),
        (None, Err(_)) => format!("X{item}"),
    }
}

/// The place of each value and list item in `KEY(…)` or `key="…"`, with its key. An option in a URL is a value of its own.
fn values(text: &str, [open, close]: [&str; 2]) -> Vec<(String, Range<usize>)> {
    let place = |part: &str| {
        let start = part.as_ptr().addr() - text.as_ptr().addr();
        start..start + part.len()
    };
    let (mut found, mut rest) = (Vec::new(), text);
    while let Some((before, after)) = rest.split_once(open) {
        let key = before.rsplit(char::is_whitespace).next().unwrap();
        let end = if after.starts_with('\'') { after.find("')").map(|at| at + 1) } else { after.find(close) };
        let (list, later) = after.split_at(end.unwrap());
        let (list, url_options) = list.split_once('?').unwrap_or((list, ""));
        found.extend(list.split(',').map(|item| (key.to_owned(), place(item.trim_matches('\'')))));
        let pairs = url_options.split("&amp;").filter_map(|option| option.split_once('='));
        found.extend(pairs.map(|(name, value)| (name.to_owned(), place(value))));
        rest = &later[1..];
    }
    found
}

/// The settings and the verdicts of an import. Comments repeat the report, so they are left out.
fn outcome(import: Import, text: &str) -> Option<(Vec<String>, BTreeSet<String>)> {
    let imported = import(text, &options()).ok()?;
    let settings = imported.config.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    let verdicts = imported.account.entries.iter().filter_map(|entry| match entry.fate {
        Fate::Missing => Some(entry.to_string()),
        Fate::Changed => Some(format!("{} {}", entry.line, entry.note)),
        Fate::Taken | Fate::Needless => None,
    });
    Some((settings, verdicts.collect()))
}

/// The values whose change has no effect, as `KEY=VALUE`.
fn inert(import: Import, sample: &str, brackets: [&str; 2]) -> BTreeSet<String> {
    let original = outcome(import, sample);
    assert!(original.is_some());
    let is_inert = |(key, place): &(String, Range<usize>)| {
        let mut changed = sample.to_owned();
        changed.replace_range(place.clone(), &other(key, &sample[place.clone()]));
        outcome(import, &changed) == original
    };
    let all = values(sample, brackets);
    assert!(all.len() > 40, "{all:?}");
    all.into_iter().filter(is_inert).map(|(key, place)| format!("{key}={}", &sample[place])).collect()
}

#[track_caller]
fn expect(found: &BTreeSet<String>, listed: &[&str]) {
    let listed: BTreeSet<String> =
        listed.iter().flat_map(|line| line.split(' ')).map(str::to_owned).collect();
    let unlisted: Vec<_> = found.difference(&listed).collect();
    let effective: Vec<_> = listed.difference(found).collect();
    assert!(
        unlisted.is_empty() && effective.is_empty(),
        "dropped silently: {unlisted:?}\nnot inert: {effective:?}"
    );
    proves("IMP-17");
}

#[test]
fn every_value_of_a_queue_manager_counts() {
    let found = inert(crate::mqsc, include_str!("samples/queue-manager.mqsc"), ["(", ")"]);
    let listed = [
        // Tuning and statistics.
        "BACKLOG=100 BATCHSZ=50 DISCINT=6000 FAILDLAY=2 HBINT=300 MONQ=OFF NPMSPEED=FAST SHARECNV=10 SHORTRTY=10",
        // Names that no client gives here. The profile of BLOCKADDR is always `*`.
        "CHANNEL=WEB LISTENER=L CHLAUTH=*",
        // Only the imports of other members use a receiver's address. No application connects without a network.
        "CONNAME=ship(1414) CHCKLOCL=OPTIONAL",
        // Events need PERFMEV, which is reported. IBM MQ itself ignores RETINTVL.
        "QDEPTHHI=80 QDPHIEV=DISABLED RETINTVL=1000",
    ];
    expect(&found, &listed);
}

#[test]
fn every_value_of_an_activemq_broker_counts() {
    let found = inert(crate::activemq, include_str!("samples/activemq.xml"), ["=\"", "\""]);
    let listed = [
        // Tuning, and the old broker's own machine.
        "dataDirectory=data dynamicOnly=true maxPageSize=200 schedulePeriodForDestinationPurge=10000 topicPrefetch=100",
        // Features that are always on.
        "advisorySupport=true useJmx=true",
        // The report asks for these: a link's password, and 'manage' for the groups that delete or purge.
        "password=made-up admin=ops",
    ];
    expect(&found, &listed);
}

#[test]
fn every_value_of_a_realm_counts() {
    let found = inert(crate::um, include_str!("samples/realm.xml"), ["=\"", "\""]);
    // Tuning, and a permission for a call that does not exist here.
    expect(&found, &["EnableCaching=true backlog=100 getLastEID=true"]);
}
