//! Validation of the options, before the first connection.

use std::time::Duration;

use super::super::failure::{Failure, usage};
use super::{BenchArgs, payload};

/// The limit of `--duration` and `--warmup`. Their sum must fit into 64 bits of nanoseconds.
const MAX_DAYS: u64 = 36_500;

/// The lowest rate, in messages per second.
const MIN_RATE: f64 = 0.0001;

/// The largest body, in bytes. No broker setting allows a larger message.
const MAX_SIZE: usize = 1 << 30;

/// Refuses options that can't work, and warns about unused addresses.
pub(super) fn options(args: &BenchArgs) -> Result<(), Failure> {
    ranges(args)?;
    clients(args)?;
    let addresses = args.addresses;
    for (role, count) in [("producer", args.producers), ("consumer", args.consumers)] {
        if (1..addresses).contains(&count) {
            eprintln!(
                "warning: only {count} of {addresses} addresses have a {role}: set --{role}s to at least {addresses}"
            );
        }
    }
    Ok(())
}

fn ranges(args: &BenchArgs) -> Result<(), Failure> {
    if args.rate.is_some_and(|rate| !rate.is_finite() || rate <= 0.0) {
        return Err(usage("the rate can't be 0", "set --rate to a value above 0"));
    }
    if let Some(rate) = args.rate.filter(|rate| *rate < MIN_RATE) {
        let what = format!("a rate of {rate:e} messages per second is too low");
        return Err(usage(what, format!("set --rate to at least {MIN_RATE}")));
    }
    if args.size < payload::STAMP_LEN {
        let what = format!("a body of {} bytes is too small to contain the timestamp", args.size);
        return Err(usage(what, "set --size to at least 16"));
    }
    if args.size > MAX_SIZE {
        let what = format!("a body of {} bytes is too large", args.size);
        return Err(usage(what, format!("set --size to at most {MAX_SIZE}")));
    }
    for (flag, time) in [("--duration", args.duration), ("--warmup", args.warmup)] {
        if time > Duration::from_secs(MAX_DAYS * 86_400) {
            let what = format!("{flag} of {} seconds is too long", time.as_secs());
            return Err(usage(what, format!("set {flag} to at most {MAX_DAYS}d")));
        }
    }
    Ok(())
}

fn clients(args: &BenchArgs) -> Result<(), Failure> {
    if args.producers == 0 && args.consumers == 0 && args.idle == 0 {
        return Err(usage(
            "no producers or consumers to run",
            "set --producers or --consumers to at least 1",
        ));
    }
    if args.producers == 0 && args.messages.is_some() {
        return Err(usage("--messages requires at least one producer", "set --producers to at least 1"));
    }
    let messages = args.messages.unwrap_or(u64::MAX);
    let used_addresses = u64::from(args.addresses.min(args.producers)).min(messages);
    if args.copies() > 0 && u64::from(args.consumers) < used_addresses {
        let what =
            format!("address '{}' would have a producer but no consumer", args.address_for(args.consumers));
        return Err(usage(
            what,
            format!("set --consumers to at least {used_addresses}, or to 0 to build a backlog"),
        ));
    }
    // Transactions are not limited by `--ahead`.
    let is_limited = args.transaction.is_none() && args.ahead.is_some_and(|ahead| ahead < messages);
    if is_limited && args.producers > 0 && args.consumers == 0 {
        return Err(usage(
            "--ahead requires at least one consumer",
            "set --consumers to at least 1, or omit --ahead",
        ));
    }
    Ok(())
}
