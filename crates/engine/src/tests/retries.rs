//! Dead letters that go back to their named object, and to nobody else.

use super::script::check;
use postroad_testkit::proves;

/// The definitions, and how the two subscribers attach.
const KINDS: [(&str, &str, &str); 6] = [
    ("channel c\nobject c::a\nobject c::b", "c::a", "c::b"),
    ("channel c retention=interest\nobject c::a\nobject c::b", "c::a", "c::b"),
    ("channel c retention=interest\nobject c::a type=shared\nobject c::b type=shared", "c::a", "c::b"),
    ("channel c retention=interest", "c durable=S conn=X", "c durable=S conn=Y"),
    ("channel c", "c durable=S global=S conn=X", "c durable=S conn=Y"),
    ("channel c", "topic://c/# durable=S conn=X", "topic://c/# durable=S conn=Y"),
];

#[test]
fn a_dead_letter_goes_back_to_its_object_alone() {
    for (definitions, one, other) in KINDS {
        let attach = format!("consume A {one} credit=9\nconsume B {other} credit=9");
        let begin = format!(
            "{definitions}\n{attach}\npublish c 1..3\ngot A = 1 2 3\ngot B = 1 2 3\nack B 1 2 3\nreject A 1\nack A 2 3"
        );
        let end = format!("got A = 1\ngot B =\nstored DLQ =\nack A 1\nrestart\n{attach}\ngot A =\ngot B =");
        check(&format!("{begin}\nretry\n{end}"));
        for restart in ["restart", "restart checkpoint"] {
            check(&format!("{begin}\n{restart}\nretry\n{restart}\n{attach}\n{end}"));
        }
    }
    proves("AK-9");
}

#[test]
fn a_dead_letter_stays_if_its_event_was_purged_or_its_object_is_gone() {
    for change in ["purge c", "delete c::a force"] {
        check(&format!(
            "channel c\nobject c::a\nconsume A c::a credit=9\npublish c 1\nreject A 1\n{change}\nretry 1\nstored DLQ = 1"
        ));
    }
}

#[test]
fn a_dead_letter_stays_while_its_channel_is_full() {
    check(
        "channel c retention=interest capacity=1
         object c::a
         consume A c::a credit=9
         publish c 1
         reject A 1
         publish c 2
         reject A 2
         retry 1
         stored DLQ = 2
         ack A 1
         retry
         got A = 1 2 1 2",
    );
}
