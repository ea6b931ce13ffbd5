//! Any text as an address or pattern: refused, or its printed form means the same.
#![no_main]

use libfuzzer_sys::fuzz_target;
use postroad_model::address::{Address, Kind};
use postroad_model::pattern::{Pattern, Purpose};

fuzz_target!(|input: (u8, &str)| {
    let (hint, text) = input;
    // Any text may reach the log, which masks URLs.
    assert!(postroad_model::url::mask_urls(text) == text || text.contains(['@', '?']));
    let hint = [None, Some(Kind::Queue), Some(Kind::Topic), Some(Kind::Channel)][usize::from(hint % 4)];
    if let Ok(Some((channel, _))) = postroad_model::start_option::split(text) {
        assert!(text.starts_with(channel) && !channel.contains(';'));
    }
    for purpose in [Purpose::Queues, Purpose::Subscription, Purpose::Topics, Purpose::Permission, Purpose::Mqtt] {
        let Ok(pattern) = Pattern::parse(text, purpose) else { continue };
        if let Ok(again) = Pattern::parse(pattern.as_str(), purpose) {
            assert_eq!(again, pattern, "a stored form is converted again");
        }
    }
    let Ok(address) = Address::parse(text, hint) else { return };
    let printed = address.to_string();
    let again = Address::parse(&printed, None);
    assert_eq!(again.as_ref(), Ok(&address), "printed as {printed}");
});
