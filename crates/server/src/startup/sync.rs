//! Makes a broker equal to its file: `config reload --sync`, and the part of that which `changes = "refuse"` implies.

use crate::auth::login::Logins;
use crate::handoff::admin::{AdminError, AdminHandle, ReloadFlags};
use crate::startup::define::{declared, log_steps, until_policies_applied};
use postroad_api::{Exported, Refused, Reload, Step, Thing, Undo, ask};
use postroad_config::Config;
use postroad_model::definition::Noun;
use postroad_model::refusal::Refusal;
use postroad_model::settings::Changes;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The configuration, with definitions that undo run-time changes where the flags or the file ask for that.
pub(super) fn overruling(config: &Config, flags: ReloadFlags) -> Cow<'_, Config> {
    let undo = match config.broker.changes {
        _ if flags.sync => Undo::Everything,
        Changes::Refuse => Undo::Forbidden,
        Changes::Allow => return Cow::Borrowed(config),
    };
    let mut config = config.clone();
    config.definitions.iter_mut().for_each(|defined| defined.written.undo = undo);
    Cow::Owned(config)
}

/// The running definitions that a file lacks, in an order in which they can be deleted.
pub(super) fn surplus(config: &Config, running: &[Exported]) -> Vec<Thing> {
    let defined = config.definitions.iter().map(|it| (it.written.noun, it.written.name.as_str()));
    let in_file: BTreeSet<_> =
        defined.chain(config.users.iter().map(|it| (Noun::User, it.name.as_str()))).collect();
    let is_in_file = |noun, name| {
        in_file.contains(&(noun, name))
            || (matches!(noun, Noun::Queue | Noun::Topic) && in_file.contains(&(Noun::Stream, name)))
    };
    let declared = running.iter().filter(|it| !it.is_implied).map(|it| &it.written);
    let missing = declared.filter(|it| !is_in_file(it.noun, it.name.as_str()));
    let mut things: Vec<_> = missing.map(|it| Thing { noun: it.noun, name: it.name.clone() }).collect();
    things.sort_by_key(|it| match it.noun {
        Noun::Bridge | Noun::Join => 0,
        Noun::Queue | Noun::Channel => 2,
        // These protect the destinations until those are gone.
        Noun::User => 3,
        Noun::Authority | Noun::Topic => 4,
        _ => 1,
    });
    things
}

/// Takes the refused deletions out of a plan, and returns their refusals. ACL entries then stay too: they may protect what is kept.
pub(crate) fn leave_out_refused(removals: &mut Vec<Step>, plan: &mut Reload) -> Vec<Refused> {
    let of_removals = plan.refused.iter().filter(|it| removals.iter().any(|step| step.thing() == it.thing));
    let refused: Vec<Refused> = of_removals.cloned().collect();
    let goes = |thing: &Thing| refused.iter().all(|it| it.thing != *thing && thing.noun != Noun::Authority);
    removals.retain(|step| goes(&step.thing()));
    plan.deleted.retain(goes);
    refused
}

/// Applies the deletions of a plan that has passed its checks. It stops at a step that the engine refuses after all, so that a
/// destination which stays keeps its ACL entries.
pub(crate) async fn prune(
    handle: &AdminHandle,
    logins: &Logins,
    removals: Vec<Step>,
    flags: ReloadFlags,
    outcome: &mut Reload,
) -> Result<(), AdminError> {
    let applied = declared(&*handle.file().applied().ok_or(AdminError::Stopped)?);
    // A backlog that has arrived since the check is kept, as at a plain reload.
    let on_loss = ReloadFlags { sync: false, ..flags }.on_loss();
    for step in removals {
        let thing = step.thing();
        // The file was edited after the plan was made.
        if applied.definitions.contains_key(&(thing.noun, thing.name.clone())) {
            continue;
        }
        match handle.change().await.ask(ask::apply_step(step, on_loss)).await {
            Ok(effect) => {
                log_steps(&effect);
                outcome.add_steps(effect);
            }
            Err(AdminError::Refused(Refusal { code, message, .. })) => {
                outcome.refused.push(Refused { thing, line: 0, code: code.as_str().to_owned(), message });
                break;
            }
            Err(other) => return Err(other),
        }
        match thing.noun {
            Noun::User => logins.know_one(&thing.name, None),
            Noun::Bridge => handle.bridges.follow().await,
            _ => {}
        }
    }
    until_policies_applied(handle).await
}
