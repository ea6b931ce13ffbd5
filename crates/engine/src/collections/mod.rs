//! Data structures that know no broker.

pub(crate) mod interner;
pub(crate) mod ranges;
pub(crate) mod slots;
pub(crate) mod table;
