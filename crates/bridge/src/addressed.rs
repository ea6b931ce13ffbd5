//! The links of a rule that serves a transmission queue. Each message names its own queue at the server, so the rule has a link for
//! each queue that it has lately sent to. This is their book-keeping; `amqp` attaches and uses them.

use crate::wire::Loss;
use std::collections::VecDeque;

/// Links that one rule keeps attached.
const MAX_LINKS: usize = 32;

/// Whether every server takes a name for one queue of that name. Otherwise a sender could reach a queue, topic or broker for which
/// it has no permission, by options, prefixes, lists or percent-encoding in the name.
pub(crate) fn is_plain_name(name: &str) -> bool {
    let is_escape =
        |rest: &str| rest.get(..2).is_some_and(|it| it.bytes().all(|digit| digit.is_ascii_hexdigit()));
    !name.starts_with('/')
        && name.chars().all(|c| c.is_alphanumeric() || "._-/%".contains(c))
        && !name.split('%').skip(1).any(is_escape)
}

/// The state of one such rule.
#[derive(Debug, Default)]
pub(crate) struct Addressed {
    /// The address and the slot of each link, the least recently used one first.
    links: VecDeque<(String, usize)>,
    /// The server has refused the latest attach. The message that waits for it fails for that reason.
    refused: Option<(String, Loss)>,
    /// The next message waits for its link, or for credit there.
    pub(crate) is_blocked: bool,
}

impl Addressed {
    /// The slot of the link to an address, which counts as used now.
    pub(crate) fn slot_of(&mut self, address: &str) -> Option<usize> {
        let link = self.links.remove(self.links.iter().rposition(|(known, _)| known == address)?)?;
        let slot = link.1;
        self.links.push_back(link);
        Some(slot)
    }

    /// The slots of its links, the least recently used one first.
    pub(crate) fn slots(&self) -> impl Iterator<Item = usize> {
        self.links.iter().map(|(_, slot)| *slot)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.links.len() >= MAX_LINKS
    }

    pub(crate) fn add(&mut self, address: String, slot: usize) {
        self.links.push_back((address, slot));
    }

    /// Forgets a link. `refusal` is the reason if the server has ended it before it carried a message.
    pub(crate) fn remove(&mut self, slot: usize, refusal: Option<Loss>) {
        self.is_blocked = false;
        let link =
            self.links.iter().position(|(_, known)| *known == slot).and_then(|at| self.links.remove(at));
        if let Some(refused) = link.map(|(address, _)| address).zip(refusal) {
            self.refused = Some(refused);
        }
    }

    /// Why the latest attach to an address has failed. The next message for it tries again.
    pub(crate) fn take_refusal(&mut self, address: &str) -> Option<Loss> {
        self.refused.take().filter(|(known, _)| known == address).map(|(_, loss)| loss)
    }
}
