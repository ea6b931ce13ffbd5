//! The steps of a change of configuration. The engine checks each for permission and loss, in a dry run and when it applies it.

use crate::{Reload, Thing, Written};
use postroad_model::definition::{BridgeSettings, Noun};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A change of one definition.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Applies a definition of the configuration file.
    Define(Written),
    /// A definition has left the file. Queues, channels and named objects stay.
    Release(Thing),
    /// Deletes a definition of any kind.
    Delete(Thing),
}

impl Step {
    /// The definition that it changes.
    #[must_use]
    pub fn thing(&self) -> Thing {
        match self {
            Self::Define(written) => Thing { noun: written.noun, name: written.name.clone() },
            Self::Release(thing) | Self::Delete(thing) => thing.clone(),
        }
    }
}

/// The treatment of a backlog whose definition is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLoss {
    /// The backlog outlasts its definition.
    Keep,
    /// The step is refused.
    Refuse,
    /// The operator has confirmed its deletion.
    Discard,
}

/// The joins, bridges and other definitions that a plan deletes or changes before it deletes destinations.
pub type Removed = BTreeSet<(Noun, String)>;

/// A request about a change of configuration.
#[derive(Clone, Debug, PartialEq)]
pub enum PlanRequest {
    /// Reports what these steps would delete, keep, discard or be refused for.
    Check(Vec<Step>, OnLoss, Arc<Removed>),
    /// Checks and applies one step.
    Apply(Step, OnLoss),
    /// Checks and applies an operator's settings for a bridge. `None` deletes it.
    Bridge(String, Option<Box<BridgeSettings>>, OnLoss),
    /// Lists the backlogs that have outlasted their definitions.
    Leftovers,
    /// Lists the removed file users that still own something.
    RemovedUsers,
    /// Stores the identities of the file's users.
    Identify {
        /// The verifier of each user's credentials, by name.
        verifiers: BTreeMap<String, String>,
        /// The principals of the removed users that are back with the same credentials.
        returned: Vec<String>,
    },
}

/// The response to a [`PlanRequest`].
#[derive(Clone, Debug, PartialEq)]
pub enum Planned {
    /// The effect of steps.
    Effect(Box<Reload>),
    /// Backlogs that have outlasted their definitions.
    Leftovers(Vec<crate::StoppedView>),
    /// Removed users.
    RemovedUsers(Vec<RemovedUser>),
}

/// A user that has left the configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedUser {
    /// Its name.
    pub name: String,
    /// The principal that owns its sessions and subscriptions.
    pub principal: String,
    /// The verifier of its credentials.
    pub verifier: String,
}

impl Reload {
    /// Adds the effect of later steps.
    pub fn add_steps(&mut self, later: Self) {
        self.kept.retain(|it| !later.deleted.contains(it));
        self.created.extend(later.created);
        self.changed.extend(later.changed);
        self.deleted.extend(later.deleted);
        self.kept.extend(later.kept);
        self.refused.extend(later.refused);
        self.discards.extend(later.discards);
    }
}
