//! The operator's consent to a deletion that discards messages.

use super::api::{Api, Path};
use super::failure::Outcome;
use super::print;
use postroad_model::refusal::Code;
use serde_json::Value;
use std::io::{IsTerminal, stdin};

/// Deletes a resource. If the broker refuses because of its messages, an operator at a terminal is asked.
pub(super) fn delete(api: &Api, path: Path, discard: bool) -> Outcome<Value> {
    let losses = [Code::QueueNotEmpty, Code::ChannelNotEmpty, Code::WouldDiscard];
    match api.delete(&path.clone().flag("discard", discard)) {
        Err(failure) if losses.iter().any(|code| failure.code() == code.as_str()) => {
            let question = format!("{}\nContinue, and delete its messages?", failure.what());
            if !(stdin().is_terminal() && print::asks(&question)?) {
                return Err(failure.with_advice("use --discard to delete the messages too"));
            }
            api.delete(&path.flag("discard", true))
        }
        answer => answer,
    }
}
