//! Leftover joins, and the alarm for all leftovers (CFG-13). `subscription::leftover` has the subscriptions.

use crate::access::users::removed_user;
use crate::admin::StoppedView;
use crate::definition;
use crate::join::lifecycle;
use crate::join::lifecycle::Lifecycle;
use crate::state::State;
use crate::storage::Storage;
use crate::subscription::leftover::object_of;
use postroad_model::definition::Noun;
use postroad_model::id::JoinKey;
use postroad_model::mention::Mention;
use postroad_record::{Fact, FileSettings};

/// Leftovers that raise an alarm at most.
const LISTED: usize = 100;

/// Turns a join of the file into a leftover. The changed settings count as the file's, so a file that has the join again resets them.
pub(super) fn keep_join(storage: &mut Storage, key: JoinKey) {
    let join = &storage.state.joins[&key];
    if join.is_leftover() {
        return;
    }
    let name = join.name.clone();
    let settings = Lifecycle::encode_leftover(&join.settings);
    let mut written =
        definition::said(&storage.state, Noun::Join, &name).map(FileSettings::members).unwrap_or_default();
    written.insert("filter".to_owned(), settings.filter.clone().into());
    written.remove("on_block");
    lifecycle::record_altered(storage, key, settings);
    storage.record_fact(Fact::Configured {
        noun: Noun::Join,
        name,
        settings: Some(FileSettings::new(written)),
    });
}

/// The leftovers, and the backlogs of removed users, for the alarm.
pub(super) fn views(state: &State) -> Vec<StoppedView> {
    let joins = state.join_index.leftovers.iter().map(|key| &state.joins[key]);
    let joins = joins.filter(|join| join.interested.is_none()).map(|join| StoppedView {
        noun: Noun::Join.as_str().to_owned(),
        name: join.name.clone(),
        reason: format!(
            "the join has left the configuration file, and has yet to forward events from '{}' to '{}'",
            join.settings.source, join.settings.destination
        ),
    });
    let of_definitions = state.facts.leftovers.iter().filter_map(|(key, it)| {
        Some((object_of(state, *key)?, format!("{} was changed or removed", it.noun.named(&it.name))))
    });
    let of_users = state.objects.values().filter(|_| state.knows_users()).filter_map(|object| {
        let user = removed_user(&object.settings.topics.as_ref()?.user)?;
        let waiting = state.backlog(object.key)?.taken() + state.kept_for(object.reader).0;
        (waiting > 0).then(|| (&**object, format!("the {} was removed", Mention::User(user))))
    });
    let subscriptions = of_definitions.chain(of_users).map(|(object, reason)| StoppedView {
        noun: Noun::Subscription.as_str().to_owned(),
        name: match &object.owner {
            postroad_record::Owner::Client(client) => format!("{} of {client}", object.name),
            _ => object.name.clone(),
        },
        reason,
    });
    joins.chain(subscriptions).take(LISTED).collect()
}
