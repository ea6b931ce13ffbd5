//! The definitions that do not work as they are written, and those whose permissions change, for `upgrade check`.

use crate::access::stopped::subscriptions;
use crate::admin::StoppedView;
use crate::engine::Engine;
use crate::federation;
use crate::upgrade::{Migration, Report};

impl Engine {
    /// The users, ACL entries and subscriptions that release 0.7 treats differently.
    #[must_use]
    pub fn access_changes(&self) -> Vec<Migration> {
        Report::of_access(self.state()).into_list()
    }

    /// The definitions that permissions, filters or misspelt patterns stop.
    #[must_use]
    pub fn stopped_definitions(&self) -> Vec<StoppedView> {
        let state = self.state();
        let mut stopped: Vec<StoppedView> = subscriptions(state).collect();
        stopped.extend(federation::stopped_links(state));
        for ((noun, name), defined) in &state.definitions {
            let view = |reason| StoppedView { noun: noun.as_str().to_owned(), name: name.clone(), reason };
            stopped.extend(postroad_model::pattern::warnings(&defined.definition).into_iter().map(view));
        }
        stopped
    }
}
