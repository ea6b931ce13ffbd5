//! Any bytes as a file of `queue import`: an object that `serde_json` reads has the same members here.
#![no_main]

use libfuzzer_sys::fuzz_target;
use postroad_text::{JsonObjects, unicode_stream};
use serde_json::{Map, Value};

fn read(bytes: &[u8]) -> std::io::Result<Map<String, Value>> {
    let mut objects = JsonObjects::new(unicode_stream(bytes)?);
    let mut members = Map::new();
    while objects.next_object()? {
        while let Some(name) = objects.next_member()? {
            let value = if objects.is_string()? { objects.string()?.into() } else { objects.value()?.0 };
            members.insert(name, value);
        }
    }
    Ok(members)
}

fuzz_target!(|bytes: &[u8]| {
    let members = read(bytes);
    if let Ok(expected) = serde_json::from_slice(bytes) {
        assert_eq!(members.ok(), Some(expected));
    }
});
