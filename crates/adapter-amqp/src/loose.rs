//! Links that the engine does not count against a client's memory: those to the coordinator, and those that were refused or ended and whose
//! detach the client has not answered.

use crate::adapter::Adapter;
use crate::peer::Peer;
use crate::refusal::with_reason;
use postroad_amqp_codec::error::condition;
use postroad_wire::{Budget, Share};
use std::sync::Arc;

/// Bytes that such a link takes at most, with its name and an unfinished order.
const COST: usize = 3 * 1024;
/// Loose links that never count; also the least number of attaches and detaches between two counts.
const FEW: usize = 16;

/// The memory of one connection for such links.
#[derive(Debug)]
pub(crate) struct Loose {
    share: Share,
    changes_to_count: usize,
}

impl Loose {
    pub(crate) fn new(budget: &Arc<Budget>) -> Self {
        Self { share: Share::of(budget), changes_to_count: FEW }
    }
}

impl Adapter {
    /// The client has attached a link. The connection ends if there is no room for its loose ones.
    pub(crate) fn loose_link_came(&mut self) {
        let Err(loose) = self.count_loose_links(false) else { return };
        let text = format!(
            "too many unused AMQP links: {loose} are transaction coordinators or await the client's detach frame. The client must \
             respond to each detach"
        );
        let (address, client) = self.who();
        tracing::warn!(address, client, links = loose, "client disconnected: too many unused AMQP links");
        self.close_with(with_reason(condition::RESOURCE_LIMIT_EXCEEDED, "LIMIT_REACHED", &text));
    }

    /// The client has detached a link, or ended a session with any number of them.
    pub(crate) fn loose_links_went(&mut self, is_session: bool) {
        // A client that answers is not sent away, however many links the broker has ended.
        let _ = self.count_loose_links(is_session);
    }

    /// Counts them, if that is due. The error is their number, where there is no room for them.
    fn count_loose_links(&mut self, is_due: bool) -> Result<(), usize> {
        self.loose.changes_to_count -= 1;
        if self.loose.changes_to_count > 0 && !is_due {
            return Ok(());
        }
        let all = self.amqp.link_count();
        // A count looks at all links.
        self.loose.changes_to_count = FEW.max(all / 8);
        let outflows = self.peer.as_deref().map_or(0, Peer::outflow_count);
        let loose = all.saturating_sub(self.links.known_to_engine() + outflows);
        if self.loose.share.resize(loose.saturating_sub(FEW) * COST) { Ok(()) } else { Err(loose) }
    }
}
