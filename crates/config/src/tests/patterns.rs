//! Each pattern of a process setting matches as it does in a policy, or is reported.

use super::read;
use crate::{Code, Severity};
use postroad_model::pattern::{BrokerPatterns, Pattern};

/// A setting with `@` in place of its pattern, and whether it applies to a name.
type Setting = (&'static str, fn(&BrokerPatterns, &str) -> bool);

fn any(patterns: &[Pattern], name: &str) -> bool {
    patterns.iter().any(|pattern| pattern.matches(name))
}

const RETAIN: Setting = ("retain_topics = ['@']", |all, name| any(&all.retain_topics, name));
const CREATE: Setting =
    ("[auto_create]\nenabled = true\nmatch = ['@']", |all, name| any(&all.auto_create_queues, name));
const DELETE: Setting =
    ("[auto_create]\ndelete_match = ['@']", |all, name| any(&all.delete_unused_queues, name));
const CHANNELS: Setting =
    ("[auto_create]\nenabled = true\nchannels = ['@']", |all, name| any(&all.auto_create_channels, name));
const SEND: Setting =
    ("[[interest.rules]]\ncan_send = true\nchannels = '@'", |all, name| any(&all.can_send, name));
const RECEIVE: Setting =
    ("[[interest.rules]]\ncan_receive = true\nchannels = '@'", |all, name| any(&all.can_receive, name));
const ZONE: Setting =
    ("[[zone]]\nname = 'z'\nmembers = ['A']\nchannels = ['@']", |all, name| any(&all.zone_channels, name));
const VIRTUAL: Setting =
    ("[[virtual_topic]]\ntopic = '@'", |all, name| all.virtual_topics[0].has_topic(name));
const PREFIX: Setting =
    ("[[virtual_topic]]\nprefix = '@'", |all, name| all.virtual_topics[0].split(name).is_some());

/// The severity of the finding about the pattern, and whether the name matches.
type Outcome = (Option<Severity>, bool);

const MATCHES: Outcome = (None, true);
const MISSES: Outcome = (None, false);
const REFUSED: Outcome = (Some(Severity::Error), false);

fn check(settings: &[Setting], patterns: &[&str], name: &str, expected: Outcome) {
    for (template, applies) in settings {
        for pattern in patterns {
            let text = template.replace('@', pattern);

            let (config, report) = read(&format!("[broker]\n{text}"));
            let finding = report.diagnostics.iter().find(|it| it.code == Code::BadValue);
            assert!(finding.is_none_or(|it| it.message.contains(pattern)), "{report}");
            let matches = config.is_some_and(|it| applies(&BrokerPatterns::new(&it.broker), name));
            assert_eq!((finding.map(|it| it.severity), matches), expected, "{text}");
        }
    }
}

#[test]
fn the_usual_syntax_has_its_own_separator() {
    let (dotted, slashed) = ([RETAIN, CREATE, DELETE, VIRTUAL], [CHANNELS, SEND, RECEIVE, ZONE]);
    check(&dotted, &["a.>", "a.*", ">", "a.b"], "a.b", MATCHES);
    check(&dotted, &["a.>", "a.*", "a"], "a/b", MISSES);
    check(&slashed, &["a/#", "a/+", "#", "a/b"], "a/b", MATCHES);
    check(&slashed, &["a/#", "a/+", "a"], "a.b", MISSES);
    check(&[PREFIX], &["C.*.", "C", ""], "C.app.topic", MATCHES);
}

#[test]
fn the_other_syntax_applies_too() {
    check(&[RETAIN, CREATE, DELETE, VIRTUAL], &["a.#", "a.+", "#"], "a.b", MATCHES);
    check(&[RETAIN, VIRTUAL], &["a/#", "+/b"], "a/b", MATCHES);
    check(&[RETAIN, VIRTUAL, ZONE], &["+/$dots/a.>"], "a.b", MATCHES);
    check(&[CHANNELS, SEND, RECEIVE, ZONE], &["a.>", "a.*", ">"], "a.b", MATCHES);
    check(&[CHANNELS, SEND, RECEIVE, ZONE], &["*", ">"], "$topics", MISSES);
    check(&[CHANNELS], &["a.#"], "a.b", MATCHES);
    check(&[PREFIX], &["C.+."], "C.app.topic", MATCHES);
}

#[test]
fn a_misplaced_wildcard_is_refused() {
    check(&[RETAIN, VIRTUAL], &["a#", "#/b", "topic://a/b"], "a/b", REFUSED);
    check(&[CREATE, DELETE], &["a/#", "#.b", "queue://a/b"], "a/b", REFUSED);
    check(&[CHANNELS, SEND, RECEIVE, ZONE], &["a/*", "a*", "a/>"], "a/b", REFUSED);
    check(&[SEND, RECEIVE, ZONE], &["/a/#", ""], "a/b", REFUSED);
    check(&[PREFIX], &["C.#.", "C.#"], "C.app.topic", REFUSED);
    check(&[VIRTUAL], &["a.>.c"], "a.b", REFUSED);
    check(&[RETAIN, CREATE, DELETE, VIRTUAL], &["a*", "a..b", "a..#", ""], "a.b", REFUSED);
}

#[test]
fn a_level_wildcard_in_a_dead_letter_rule_is_reported() {
    for (pattern, codes) in [("a.>", &[Code::BadValue][..]), ("a/#", &[Code::BadValue]), ("a.*", &[])] {
        let (config, report) = read(&format!("[[dlq_rule]]\naction = 'return'\ndest = '{pattern}'"));
        assert!(config.is_some(), "{report}");
        assert_eq!(report.diagnostics.iter().map(|it| it.code).collect::<Vec<_>>(), codes);
    }
}

#[test]
fn a_false_interest_setting_is_reported_if_it_is_overridden_for_all_its_channels() {
    let rule = |pattern: &str, value: bool| {
        format!("[[interest.rules]]\nchannels = '{pattern}'\ncan_send = {value}\n")
    };
    let policy =
        |pattern: &str, value: bool| format!("[[policy]]\nchannel = '{pattern}'\ncan_send = {value}\n");
    let defaults = "[defaults.channel]\ncan_send = false\n".to_owned();
    let (plain, own) = ("[[channel]]\nname = 'a/b'\n", "[[channel]]\nname = 'a/b'\ncan_send = true\n");
    let own_and_other = format!("{own}[[channel]]\nname = 'a/c'\n");
    for (off, on, channels, warnings) in [
        (defaults.clone(), String::new(), own, 1),
        (defaults.clone(), String::new(), &own_and_other, 0),
        (defaults.clone(), rule("a/#", true), plain, 1),
        (defaults.clone(), rule("a/#", true), "", 0),
        (defaults, rule("#", true), "", 1),
        (rule("a/#", false), String::new(), own, 1),
        (rule("a/#", false), rule("a/b", true), plain, 1),
        (rule("a/#", false), rule("#", true), plain, 0),
        (rule("a/#", false), policy("#", true), plain, 1),
        (rule("a/#", false), policy("a/#", true), "", 1),
        (policy("a/#", false), String::new(), own, 1),
        (policy("a/#", false), policy("a/b", true), plain, 1),
        (policy("a/#", false), policy("#", true), plain, 0),
        (policy("a/#", false), rule("a/b", true), plain, 0),
    ] {
        let file = format!("{off}{on}{channels}");
        let (_, report) = read(&file);
        let found: Vec<_> = report.diagnostics.iter().map(|it| (it.code, it.severity)).collect();
        assert_eq!(found, vec![(Code::BadValue, Severity::Warning); warnings], "{file}");
    }
}
