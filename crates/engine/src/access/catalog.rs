//! The definitions that access decisions depend on.

use crate::admin::Response;
use crate::link::JOIN_QUEUE;
use crate::state::State;
use crate::topic::kept::{KEPT_QUEUE, REPEAT_QUEUE};
use crate::topic::network::retained::RETAIN_QUEUE;
use crate::topic::settings;
use postroad_access::{Catalog, Content, Visibility};
use postroad_model::definition::topics_of_queue;
use std::ops::Bound;
use std::sync::Arc;

impl Catalog for State {
    fn object_at(&self, topic: &str) -> Option<&str> {
        self.topics.objects.get(topic).map(String::as_str)
    }

    fn string_of(&self, object: &str) -> Option<&str> {
        settings::string_of_object(self, object)
    }

    fn is_channel(&self, name: &str) -> bool {
        self.channels.contains_key(name)
    }

    fn content_of(&self, queue: &str) -> Option<Content> {
        if !queue.starts_with('$') {
            return self
                .stores
                .peek(*self.queues.get(queue)?)?
                .is_transmission()
                .then_some(Content::Transmission);
        }
        let filter = if let Some(filter) = topics_of_queue(queue) {
            self.topics.abroad.inward(filter).to_string()
        } else if [KEPT_QUEUE, REPEAT_QUEUE, RETAIN_QUEUE].iter().any(|prefix| queue.starts_with(prefix)) {
            "#".to_owned()
        } else {
            let join = self.joins.get(self.join_names.get(queue.strip_prefix(JOIN_QUEUE)?)?)?;
            self.stores.peek(join.source).filter(|source| !source.is_queue())?.name.to_string()
        };
        Some(Content::Topics(filter))
    }
}

impl State {
    /// The names that a principal may see.
    pub(crate) fn visibility(&self, principal: &str) -> Response {
        let internal = self.queues.range::<str, _>((Bound::Included("$"), Bound::Excluded("%")));
        let internal = internal.map(|(name, _)| &**name);
        Response::Visibility(
            self.policy(principal).and_then(|policy| Visibility::of(&policy, internal)).map(Arc::new),
        )
    }
}
