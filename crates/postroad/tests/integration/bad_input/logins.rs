//! Logins that are refused.

use super::broker::Broker;
use super::peer::Peer;
use postroad_amqp_codec::frame::write_sasl_frame;
use postroad_amqp_codec::sasl::{SaslBody, SaslCode, SaslInit};
use std::time::{Duration, Instant};

const USERS: &str = "[[user]]\nname = \"jo\"\ngroups = [\"admin\"]\npassword = \"right\"\n";
const OTHERS: &str = "[[user]]\nname = \"al\"\ngroups = [\"admin\"]\npassword = \"right\"\n";
const SASL: &[u8] = b"AMQP\x03\x01\0\0";

/// What comes of a login with SASL PLAIN, and the connection.
pub(crate) fn log_in(broker: &Broker, user: &str, password: &str) -> (SaslCode, Peer) {
    let mut peer = Peer::connect(broker.address);
    let response = format!("\0{user}\0{password}").into_bytes();
    let init = SaslInit {
        mechanism: "PLAIN".into(),
        initial_response: Some(response.into()),
        ..SaslInit::default()
    };
    let mut bytes = SASL.to_vec();
    write_sasl_frame(&mut bytes, &init);
    peer.write(&bytes);
    assert_eq!(&peer.read_exact(8)[..], SASL);
    assert!(matches!(peer.next_sasl(), SaslBody::Mechanisms(_)));
    let SaslBody::Outcome(outcome) = peer.next_sasl() else { panic!("no outcome") };
    (outcome.code, peer)
}

#[test]
fn a_refused_login_is_told_in_one_line() {
    let broker = Broker::start(USERS);
    assert_eq!(log_in(&broker, "jo", "right").0, SaslCode::Ok);
    let (code, peer) = log_in(&broker, "x\n2026-12-17  WARN a line of its own", "wrong");
    assert_eq!(code, SaslCode::Auth);
    let address = peer.socket.local_addr().unwrap().to_string();
    broker.warned_once(&["login refused", r"x\n2026", &address, "unknown user", "protocol=amqp"]);
}

#[test]
fn guessing_a_password_takes_time() {
    let broker = Broker::start(USERS);
    let began = Instant::now();
    for guess in 0..5 {
        assert_eq!(log_in(&broker, "jo", &guess.to_string()).0, SaslCode::Auth);
    }
    assert!(began.elapsed() > Duration::from_millis(1_400), "{:?}", began.elapsed());
    assert_eq!(log_in(&broker, "jo", "right").0, SaslCode::Ok);
    assert_eq!(broker.stop().len(), 5);
}

/// Whoever leaves a company must not go on reading its messages until the broker's next start.
#[test]
fn a_removed_user_is_out_at_once_and_a_new_one_gets_in() {
    let broker = Broker::start(&[USERS, OTHERS].concat());
    let open = |user| {
        let (code, mut peer) = log_in(&broker, user, "right");
        assert_eq!(code, SaslCode::Ok);
        peer.open_on();
        peer
    };
    let (mut leaver, mut other) = (open("jo"), open("al"));
    let new =
        "[[user]]\nname = \"new\"\ngroups = [\"admin\"]\npassword = \"right\"\n[limits]\nmax_sessions = 9\n";
    broker.reload(&[OTHERS, new].concat());
    leaver.expect_close("amqp:unauthorized-access");
    broker.wait_for_all(&["configuration reloaded", "needs_restart=[limits]"]);
    broker.wait_for("user definition changed added=new removed=jo");
    open("new");
    other.is_alive(0);
    assert_eq!(log_in(&broker, "jo", "right").0, SaslCode::Auth);
    // What can't be read changes nothing.
    broker.reload("[[user]]\nname = \"al\"\ngroups = [\"admin\"]\npassword_file = \"missing\"\n");
    broker.wait_for("failed to reload the configuration");
    open("new");
    other.is_alive(1);
}
