//! The configuration file, and what operators change beside it.

use super::{Broker, text};

const FILE: &str = "
[[queue]]
name = \"jobs\"
max_delivery_attempts = 10

[[channel]]
name = \"orders\"

[[join]]
source = \"orders\"
destination = \"jobs\"
";

/// The line of FILE's `max_delivery_attempts` in the whole file.
const LINE: usize = 12;

/// A command that must succeed; what it says to people besides.
fn notes(broker: &Broker, arguments: &[&str]) -> String {
    let output = broker.run(arguments);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    text(&output.stderr)
}

#[test]
fn an_operators_change_survives_the_restart() {
    let mut broker = Broker::start(FILE);
    let altered = notes(&broker, &["queue", "alter", "jobs", "--max-delivery-attempts", "3"]);
    let expected = format!(
        "the configuration file sets max_delivery_attempts = 10 (line {LINE}); 3 applies until the file changes"
    );
    assert!(altered.contains(&expected), "{altered}");
    let deleted = notes(&broker, &["join", "delete", "orders->jobs"]);
    assert!(deleted.contains("the configuration file still defines this object (line 17)"), "{deleted}");
    broker.restart();
    assert_eq!(broker.json(&["queue", "show", "jobs"])["max_delivery_attempts"], 3);
    assert!(broker.refuses(&["join", "show", "orders->jobs"]).contains("[JOIN_NOT_FOUND]"));
    let diff = broker.says(&["config", "diff"]);
    let rows: Vec<Vec<&str>> = diff.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows[1], ["join", "orders->jobs", "-", "defined", "17", "deleted"]);
    assert_eq!(rows[2], ["queue", "jobs", "max_delivery_attempts", "10", &LINE.to_string(), "3"]);

    // A word that the file did not say before counts; what it says as before does not.
    broker.configure(&FILE.replace("attempts = 10", "attempts = 5"));
    let reloaded = broker.says(&["config", "reload"]);
    assert!(
        reloaded.contains("queue jobs: max_delivery_attempts is 5, from the file; it was 3\n"),
        "{reloaded}"
    );
    assert!(
        reloaded.ends_with(
            "1 settings differ from the file: see 'postroad config diff'\nconfiguration reloaded\n"
        ),
        "{reloaded}"
    );
    broker.configure(
        &FILE.replace("attempts = 10", "attempts = 5").replace("\"jobs\"\n[[", "\"jobs\"\nmax_hops = 3\n[["),
    );
    broker.restart();
    assert_eq!(broker.json(&["queue", "show", "jobs"])["max_delivery_attempts"], 5);
}

#[test]
fn a_reload_says_what_it_took_and_what_needs_a_restart() {
    let broker = Broker::start(FILE);
    let more = "[limits]\nmax_links = 7\n[[queue]]\nname = \"new\"\n";
    let without_join = FILE.split("[[join]]").next().unwrap();
    broker.configure(&format!("{without_join}{more}"));
    let output = broker.run(&["config", "reload", "--json"]);
    assert_eq!(output.status.code(), Some(1));
    let reloaded: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(reloaded["created"], serde_json::json!([{ "noun": "queue", "name": "new" }]));
    assert_eq!(reloaded["deleted"], serde_json::json!([{ "noun": "join", "name": "orders->jobs" }]));
    assert_eq!(reloaded["needs_restart"], serde_json::json!(["[limits]"]));
    broker.configure("[[queue]]\nname = 5\n");
    let refused = broker.refuses(&["config", "reload"]);
    assert!(refused.contains("must be a string, not an integer"), "{refused}");
    assert_eq!(super::names(&broker.json(&["queue", "list"])), ["DLQ", "jobs", "new"]);
}

#[test]
fn new_users_can_log_in_after_a_reload() {
    let user =
        |name: &str| format!("[[user]]\nname = \"{name}\"\ngroups = [\"admin\"]\npassword = \"s3cret\"\n");
    let broker = Broker::start(&user("jo"));
    let login = ["--user", "mo", "--password", "s3cret"];
    let list = |login: &[&str]| broker.run(&[&["queue", "list"], login].concat()).status.code();
    assert_eq!(list(&login), Some(1));
    broker.configure(&format!("{}{}", user("jo"), user("mo")));
    broker.says(&["config", "reload", "--user", "jo", "--password", "s3cret"]);
    assert_eq!(list(&login), Some(0));
}

#[test]
fn nothing_is_harmed_without_a_word_more() {
    let broker = Broker::start("[[channel]]\nname = \"orders\"\n");
    let taken = broker.refuses(&["queue", "create", "orders"]);
    assert!(
        taken.contains("would go to the new queue instead of the channel") && taken.contains("[NAME_TAKEN]"),
        "{taken}"
    );
    let made = notes(&broker, &["queue", "create", "orders", "--force"]);
    assert!(made.contains("warning: a channel named 'orders' also exists"), "{made}");
    broker.says(&["send", "queue://orders", "a", "--url", &broker.amqp]);
    let full = broker.refuses(&["queue", "delete", "orders"]);
    assert!(full.contains("queue 'orders' contains 1 message") && full.contains("--discard"), "{full}");
    assert_eq!(broker.says(&["queue", "delete", "orders", "--discard"]), "queue 'orders' deleted\n");

    let desk = ["--durable", "rep", "--client-id", "desk", "--url", &broker.amqp];
    let receive =
        |more: &[&str]| broker.run(&[&["receive", "orders", "--timeout", "100ms"], &desk[..], more].concat());
    assert_eq!(receive(&["--selector", "k = 1"]).status.code(), Some(0));
    broker.says(&["publish", "orders", "owed", "--property", "k=1", "--url", &broker.amqp]);
    let refused = text(&receive(&["--selector", "k = 2"]).stderr);
    assert!(
        refused.contains("deletes its backlog of up to 1 messages") && refused.contains("--redefine"),
        "{refused}"
    );
    assert!(text(&receive(&[]).stdout).contains("owed"));
    broker.says(&["publish", "orders", "lost", "--property", "k=1", "--url", &broker.amqp]);
    let redefined = receive(&["--selector", "k = 2", "--redefine"]);
    assert!(text(&redefined.stderr).contains("up to 1 messages"), "{}", text(&redefined.stderr));
    assert_eq!(text(&redefined.stdout), "");
}
