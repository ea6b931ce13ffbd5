//! The network path of a link, as its adapter measures it.

use crate::FlowAttach;
use postroad_api::LineView;

/// The state of a link's line, and the progress of its flows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineReport {
    /// The flows that have written since the last report, each with the bytes of all messages that it has written.
    pub written: Vec<(FlowAttach, u64)>,
    /// The bytes of unwritten messages that keep the line busy.
    pub ahead: u64,
    /// The figures for operators. The engine paces its flows by `is_full` and `round_trip_ms`.
    pub view: LineView,
}
