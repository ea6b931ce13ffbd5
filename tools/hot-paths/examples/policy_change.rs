//! Measures one change among 1,000 policies for 10,000 and for 100,000 queues, in the engine alone: the count of the messages
//! that it would discard, and the change itself. Fails if ten times the queues cost more than twelve times as much.
//!
//! `cargo run --release -p postroad-hot-paths --example policy_change`
#![expect(clippy::print_stdout, reason = "it prints its figures")]

use postroad_engine::admin::{PolicyRequest, Proposal, Request, Response};
use postroad_engine::{Command, Effect, Engine, Now, Output, StepBytes};
use postroad_model::definition::{Plain, PolicySettings, PolicyTarget};
use postroad_model::id::StoreKey;
use postroad_model::settings::{BrokerSettings, QueueSettings};
use postroad_record::FramePlace;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use postroad_allocator as _;

const NOW: Now = Now { wall: 1_000_000, mono: 1_000 };
const RUNS: usize = 5;
const POLICIES: usize = 1_000;

/// The response to one request, and the work that it causes.
#[derive(Default)]
struct Cost {
    response: Option<Response>,
    steps: usize,
    largest_step: usize,
}

fn ask(engine: &mut Engine, request: Request) -> Cost {
    let (mut cost, mut out) = (Cost::default(), Output::default());
    engine.handle(NOW, Command::Admin { reply: 0, request: Box::new(request) });
    let mut has_more = true;
    while has_more {
        has_more = engine.run(NOW, 64);
        engine.take_output(&mut out);
        for (_, effect) in out.effects.drain(..) {
            if let Effect::AdminReply { result, .. } = effect {
                cost.response = Some(result.expect("every request of this benchmark is valid"));
            }
        }
        for StepBytes { step, payload } in out.steps.drain(..) {
            engine.placed(step, FramePlace::default());
            engine.became_durable(step);
            cost.steps += 1;
            cost.largest_step = cost.largest_step.max(payload.len());
        }
    }
    cost
}

fn policy(pattern: &str, setting: &str) -> PolicySettings {
    let mut policy = PolicySettings::of(PolicyTarget::Queue, pattern);
    policy.values.insert(setting.to_owned(), 1_000.into());
    policy
}

fn put(pattern: &str, setting: &str) -> Request {
    Request::PutDefinition { name: pattern.to_owned(), definition: policy(pattern, setting).wrap() }
}

fn change_for(queues: usize) -> Duration {
    let mut engine = Engine::new(BrokerSettings::default(), [7; 16]);
    engine.recovered(false);
    engine.bootstrap(0);
    for team in 1..POLICIES {
        ask(&mut engine, put(&format!("team{team}.>"), "capacity"));
    }
    for number in 0..queues {
        let name = format!("team{}.q{number}", number % POLICIES);
        ask(&mut engine, Request::PutQueue { name, settings: QueueSettings::default(), force: false });
    }
    let begun = Instant::now();
    let (proposal, mut from) =
        (Arc::new(Proposal::Policy(">".to_owned(), Some(policy(">", "ttl")))), Some(StoreKey(0)));
    while let Some(first) = from {
        let page = PolicyRequest::Discards { proposal: Arc::clone(&proposal), from: first };
        let Some(Response::Discards { next, .. }) = ask(&mut engine, Request::Policy(page)).response else {
            panic!("the count is refused");
        };
        from = next;
    }
    let cost = ask(&mut engine, put(">", "ttl"));
    let time = begun.elapsed();
    println!("{queues} queues: {time:.2?}, {} steps of at most {} bytes", cost.steps, cost.largest_step);
    time
}

fn main() -> ExitCode {
    // The sizes take turns, so that a change of the machine's speed affects both.
    let (few, many): (Vec<_>, Vec<_>) = (0..RUNS).map(|_| (change_for(10_000), change_for(100_000))).unzip();
    let [few, many] = [few, many].map(|mut times| {
        times.sort_unstable();
        times[RUNS / 2]
    });
    let ratio = many.as_secs_f64() / few.as_secs_f64();
    println!("ratio of the medians: {ratio:.1}");
    if ratio <= 12.0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
