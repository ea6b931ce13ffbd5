//! Links that the engine does not count against a client's memory: those to the coordinator, and those that were refused or ended and whose
//! detach the client has not answered.

use crate::adapter::Adapter;
use crate::refusal::with_reason;
use postroad_amqp_codec::error::condition;
use postroad_wire::{Budget, Share};
use std::sync::Arc;

/// Bytes that such a link takes at most, with its name and an unfinished order.
const COST: usize = 3 * 1024;
/// So many of them never count, and so many attaches at least come between two counts.
const FEW: usize = 16;

/// The memory of one connection for such links.
#[derive(Debug)]
pub(crate) struct Loose {
    share: Share,
    attaches_to_count: usize,
}

impl Loose {
    pub(crate) fn new(budget: &Arc<Budget>) -> Self {
        Self { share: Share::of(budget), attaches_to_count: FEW }
    }
}

impl Adapter {
    /// The client has attached a link. Now and then the loose ones are counted, and the connection ends if there is no room for them.
    pub(crate) fn count_loose_links(&mut self) {
        self.loose.attaches_to_count -= 1;
        if self.loose.attaches_to_count > 0 {
            return;
        }
        let all = self.amqp.link_count();
        // A count looks at all links.
        self.loose.attaches_to_count = FEW.max(all / 8);
        let loose = all.saturating_sub(self.links.known_to_engine());
        if !self.loose.share.resize(loose.saturating_sub(FEW) * COST) {
            let text = format!(
                "the broker has no room for {loose} links that are coordinators, or wait for your detach: answer each detach"
            );
            let (address, client) = self.who();
            tracing::warn!(
                address,
                client,
                links = loose,
                "a client keeps too many links that carry nothing, and is disconnected"
            );
            self.shut_down(with_reason(condition::RESOURCE_LIMIT_EXCEEDED, "LIMIT_REACHED", &text));
        }
    }
}
