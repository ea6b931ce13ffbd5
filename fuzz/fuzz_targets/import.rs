//! Any text as a configuration of ActiveMQ, IBM MQ or Universal Messaging: a configuration that a broker takes, or a reason in a line of the text.
#![no_main]

use libfuzzer_sys::fuzz_target;
use postroad_import::{Beside, Options, activemq, mqsc, um};

fuzz_target!(|text: &str| {
    let beside = Beside { login_config: Some(text.to_owned()), ..Beside::default() };
    assert!(!beside.property_files(text, &Options::default().properties).is_empty());
    let lines = text.split('\n').count();
    for import in [activemq, mqsc, um] {
        match import(text, &Options::default()) {
            Ok(imported) => {
                let (config, report) = postroad_config::parse(
                    "imported.toml",
                    &imported.config,
                    &postroad_config::Options::default(),
                );
                assert!(config.is_some(), "{report}\n{}", imported.config);
                assert!(imported.account.entries.iter().all(|entry| (1..=lines).contains(&entry.line)));
            }
            Err(fault) => assert!((1..=lines).contains(&fault.line), "{fault}"),
        }
    }
});
