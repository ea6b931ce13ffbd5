//! Parts of a command that are accepted and have no effect: the log names each once, with what to do instead (QC-8).

use crate::topic::mq::queued::{Asked, MAX_CORRELATION, user_of};
use postroad_amqp_codec::message::ValueRef;
use postroad_model::address::Address;
use postroad_model::login::user_name;
use std::collections::BTreeSet;
use std::fmt::Display;

const OF_SUBSCRIBERS: &[&str] = &["RegSub", "DeregSub", "ReqUpdate"];
const PERSISTENCES: &[&str] = &["Pers", "NonPers", "PersAsPub", "PersAsQueue"];

/// Fields and options, the commands in which they have an effect, and the advice for all other commands.
const PLACES: [(&[&str], &[&str], &str); 9] = [
    (
        &["RetainPub", "PubTime", "SeqNum", "StringData", "IntData"],
        &["Publish"],
        "use this option in a Publish command",
    ),
    (&["NewPubsOnly", "PubOnReqOnly", "InformIfRet"], &["RegSub"], "use this option in a RegSub command"),
    (PERSISTENCES, &["RegSub"], "use this option in a RegSub command"),
    (&["DeregAll"], &["DeregSub"], "use this option in a DeregSub command"),
    (&["Local"], &["Publish", "RegSub", "DeletePub", "DelPub"], "use this option in a RegSub command"),
    (&["QName", "QMgrName"], OF_SUBSCRIBERS, "specify the publisher's queue as reply-to or in jms.Rto"),
    (&["SubUserData"], &[], "use CorrelAsId to distinguish subscriptions"),
    (&["CorrelId"], &[], "set the correlation id of the message"),
    (&["UserId"], &[], "authenticate as that user"),
];

/// The warnings that were written since the start, by the queue of their command. No sender chooses a text in it.
#[derive(Debug, Default)]
pub(crate) struct Warned(BTreeSet<(String, &'static str, &'static str)>);

impl Warned {
    /// Says that a part of a command has no effect, unless that was said for its queue.
    pub(super) fn say(
        &mut self,
        asked: &Asked<'_>,
        part: &'static str,
        advice: &'static str,
        detail: impl Display,
    ) {
        if self.0.insert((asked.queue.to_owned(), part, advice)) {
            let (queue, command, user) = (asked.queue, &asked.command.name, user_name(user_of(asked)));
            tracing::warn!(queue, command, user, %detail, "{part} has no effect: {advice}");
        }
    }

    /// Looks through the fields and options of a command that the broker `here` has carried out.
    pub(super) fn check(&mut self, asked: &Asked<'_>, here: &str) {
        let command = asked.command.name.as_str();
        let mut persistence = None;
        for (name, value) in &asked.command.fields {
            let is_option = matches!(name.as_str(), "RegOpt" | "PubOpt" | "DelOpt");
            let word = if is_option { value } else { name }.as_str();
            // A program may give a field of its own the name of an option.
            if !is_option && postroad_rfh::is_own(name) {
                continue;
            }
            for (parts, _, advice) in PLACES.iter().filter(|(_, commands, _)| !commands.contains(&command)) {
                if let Some(part) = parts.iter().find(|part| **part == word) {
                    self.say(asked, part, advice, name);
                }
            }
            if PERSISTENCES.contains(&word) && persistence.replace(word).is_some_and(|other| other != word) {
                let advice = "only the last of Pers and NonPers applies: specify only one";
                self.say(asked, "an additional persistence option", advice, word);
            }
            if word == "CorrelAsId" && OF_SUBSCRIBERS.contains(&command) {
                self.check_identity(asked);
            }
        }
        if OF_SUBSCRIBERS.contains(&command) {
            self.check_broker(asked, here);
        }
    }

    fn check_identity(&mut self, asked: &Asked<'_>) {
        let advice = match asked.message.correlation_id() {
            None | Some(ValueRef::Text("")) => "set the correlation id of the message",
            Some(ValueRef::Binary(id)) if id.len() > MAX_CORRELATION => {
                "the binary correlation id exceeds the maximum of 256 bytes"
            }
            Some(_) => return,
        };
        let queue = asked.command.first("QName").or_else(|| asked.message.reply_to());
        self.say(asked, "CorrelAsId", advice, queue.unwrap_or_default());
    }

    /// IBM MQ takes a missing `QName` or `QMgrName` from the reply-to. Here the reply-to counts as a whole, or not at all.
    fn check_broker(&mut self, asked: &Asked<'_>, here: &str) {
        let broker_of = |address| Address::parse(address, None).ok()?.broker;
        let of_reply = asked.message.reply_to().and_then(broker_of);
        let of_reply = of_reply.as_deref().unwrap_or(here);
        match (asked.command.first("QName"), asked.command.first("QMgrName").map(str::trim)) {
            (None, Some(named)) if !named.is_empty() && named != of_reply => {
                self.say(asked, "QMgrName", "also specify QName", named);
            }
            (Some(queue), None) if of_reply != here && broker_of(queue).is_none() => {
                self.say(
                    asked,
                    "the broker in the reply-to address",
                    "specify QMgrName together with QName",
                    queue,
                );
            }
            _ => {}
        }
    }
}
