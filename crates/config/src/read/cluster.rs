//! `[cluster]`.

use crate::cluster::{ClusterSettings, member_url};
use crate::table::Table;

/// Reads `[cluster]`.
pub(super) fn cluster(mut table: Table<'_>) -> ClusterSettings {
    let join = table.texts("join").unwrap_or_default();
    let advertise = table.text("advertise");
    let priority = table.integer("priority", 0..=u8::MAX).unwrap_or(0);
    let addresses =
        join.iter().map(|text| ("join", text)).chain(advertise.iter().map(|text| ("advertise", text)));
    for (key, text) in addresses {
        if let Err(advice) = member_url(&text.value, false, 0) {
            table.bad_value(key, text.span, "is no address of a member", &advice);
        }
    }
    table.finish();
    let join = join.into_iter().map(|text| text.value).collect();
    ClusterSettings { join, advertise: advertise.map(|text| text.value), priority }
}
