//! Which messages go to which neighbour: who wants what, and over which way.

pub(crate) mod advertise;
pub(crate) mod advertised;
pub(crate) mod choice;
pub(crate) mod demand;
pub(crate) mod detour;
pub(crate) mod gossip;
pub(crate) mod hearsay;
pub(crate) mod idle;
pub(crate) mod interest;
pub(crate) mod no_route;
pub(crate) mod plan;
pub(crate) mod replay;
pub(crate) mod stays;
pub(crate) mod stranded;
pub(crate) mod switch_off;
pub(crate) mod switches;
pub(crate) mod wildcards;
