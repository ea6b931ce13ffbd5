//! Runs the simulator from the command line: `postroad-sim [--seed N] [--operations N] [--runs N]`.
#![allow(clippy::print_stdout, reason = "a command talks to its user on standard output")]

use postroad_sim::broker::Sabotage;
use postroad_sim::network::Changes;
use postroad_sim::profile::{Features, Profile};
use postroad_sim::run::{Outcome, Plan, run, run_cluster};
use postroad_sim::{disks, network, sites, topics};
use std::process::ExitCode;

const USAGE: &str = "\
usage: postroad-sim [--seed N] [--operations N] [--runs N] [--features LIST]
                    [--links] [--three] [--shares] [--operators] [--branches] [--outages] [--order] [--topics] [--cluster] [--sites]
                    [--disks] [--maintenance] [--changes KIND] [--narrow] [--plain] [--twin] [--keep-going] [--trace N] [--sabotage BUG]

  --seed N         the first seed (default 1); each further run takes the next one
  --operations N   operations of a run (default 2000)
  --runs N         runs (default 1)
  --features LIST  none, all, or some of policies,groups,leaves,virtual-topics; without it each seed has its own choice
  --links          two brokers with links between them; --three: three in a row; --shares: five with three equal ways
  --operators      four brokers that are renamed, replaced, restored, copied and retired; 100 operations are a long history
  --branches       two hubs and three branches, whose consumers of groups, exclusive queues and virtual topics move about
  --outages        three brokers in a row with a backlog of groups and of an exclusive queue; an operation is one short outage
  --order          two hubs and three branches with durable subscribers, whose routes change
  --changes KIND   with --order: the operator changes hubs, roles, filters, interest, joins, switches or all, during backlogs
  --narrow         with one of these seven: lines of 64 kbit/s to 4 Mbit/s with delays and router buffers, large messages, and cuts in transfers
  --topics         users who publish to topics and subscribe to filters, while their rights change
  --cluster        three members in the place of the one broker
  --sites          a cluster at two sites, with planned switches (counted as stops) and forced ones (as starts on another folder)
  --disks          a broker, a cluster or two sites whose disks fill again and again; it ignores --operations
  --maintenance    three or five members with slow, hanging and small disks, slow lines and absences; 500 operations are one incident
  --plain          without transactions and shared objects: the histories that seeds gave before there were any
  --twin           every run twice: both must see the same
  --keep-going     go on after a violation
  --trace N        lines of the trace to show for a violation (default 60)
  --sabotage BUG   put a bug back on purpose, to see it found: early, mark, split, copies, free, sends, skipped, stalled,
                   groups, swapped; with --branches groups, acks, leaf, virtual; with --order stamps, floor;
                   with --links early, freed, line, blocks; with --shares route; with --operators receipts, hearsay, clone, letters, witness;
                   with --topics early, copies, rights, virtual, repeated; with --cluster leader, disk,
                   checkpoint, lease, forgetful, hasty, swept; with --sites standby, candidate; with --maintenance backfill, timeout
";

const NETWORK_MODES: [&str; 7] =
    ["--links", "--three", "--shares", "--operators", "--branches", "--outages", "--order"];

struct Arguments {
    seed: u64,
    operations: u64,
    runs: u64,
    features: Option<Features>,
    run: fn(&Plan) -> Outcome,
    brokers: usize,
    narrow: bool,
    changes: Option<Changes>,
    plain: bool,
    twin: bool,
    keep_going: bool,
    sabotage: Sabotage,
    trace: usize,
}

fn main() -> ExitCode {
    let arguments = match read(std::env::args().skip(1)) {
        Ok(arguments) => arguments,
        Err(text) => {
            eprint!("{text}\n\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    let run = arguments.run;
    let mut total = [0_u64; 9];
    let mut broken = 0_u64;
    for seed in arguments.seed..arguments.seed.saturating_add(arguments.runs) {
        let of_seed = Profile::of_seed(seed);
        let plan = Plan {
            seed,
            profile: Profile { features: arguments.features.unwrap_or(of_seed.features) },
            operations: arguments.operations,
            sabotage: arguments.sabotage,
            calm: false,
            transactions: !arguments.plain,
            brokers: arguments.brokers,
            narrow: arguments.narrow,
            changes: arguments.changes,
            trace: arguments.trace,
        };
        let outcome = run(&plan);
        let tally = outcome.tally;
        let numbers = [
            tally.operations,
            tally.crashes,
            tally.stops,
            tally.damages,
            tally.confirmed,
            tally.delivered,
            tally.steps,
            tally.checkpoints,
            tally.restores,
        ];
        total.iter_mut().zip(numbers).for_each(|(sum, number)| *sum += number);
        let same = !arguments.twin || run(&plan).digest == outcome.digest;
        if outcome.violation.is_some() || !same {
            tell(&plan, &outcome, same);
            broken += 1;
            if !arguments.keep_going {
                break;
            }
        }
    }
    let [operations, crashes, stops, damages, confirmed, delivered, steps, checkpoints, restores] = total;
    println!(
        "{operations} operations, {crashes} crashes, {stops} clean stops, {checkpoints} starts at a checkpoint, {restores} on \
         another folder, {damages} damages reported, {confirmed} durable \
         messages confirmed, {delivered} deliveries, {steps} steps, {broken} violations"
    );
    if broken == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn tell(plan: &Plan, outcome: &Outcome, same: bool) {
    let Plan { seed, profile, .. } = plan;
    if let Some((violation, trace)) = &outcome.violation {
        for line in trace {
            println!("{line}");
        }
        println!(
            "--seed {seed} {profile}: VIOLATION of '{}' after {} operations: {}",
            violation.rule, outcome.tally.operations, violation.text
        );
    }
    if !same {
        println!("--seed {seed} {profile}: VIOLATION of 'twin run': the same seed gave another run");
    }
}

fn read(mut words: impl Iterator<Item = String>) -> Result<Arguments, String> {
    let mut arguments = Arguments {
        seed: 1,
        operations: 2_000,
        runs: 1,
        features: None,
        run,
        brokers: 2,
        narrow: false,
        changes: None,
        plain: false,
        twin: false,
        keep_going: false,
        sabotage: Sabotage::None,
        trace: 60,
    };
    let mut has_links = false;
    while let Some(word) = words.next() {
        has_links |= NETWORK_MODES.contains(&word.as_str());
        let mut number = || {
            let value = words.next().unwrap_or_default();
            value.parse::<u64>().map_err(|_| format!("{word} takes a number, not '{value}'"))
        };
        match word.as_str() {
            "--seed" => arguments.seed = number()?,
            "--operations" => arguments.operations = number()?,
            "--runs" => arguments.runs = number()?,
            "--trace" => arguments.trace = usize::try_from(number()?).unwrap_or(60),
            "--features" => arguments.features = Some(Features::parse(&words.next().unwrap_or_default())?),
            "--branches" => arguments.run = network::run_branches,
            "--outages" => arguments.run = network::run_outages,
            "--order" => arguments.run = network::run_order,
            "--shares" => arguments.run = network::run_shares,
            "--operators" => arguments.run = network::run_operators,
            "--links" => arguments.run = network::run,
            "--topics" => arguments.run = topics::run,
            "--cluster" => arguments.run = run_cluster,
            "--sites" => arguments.run = sites::run,
            "--maintenance" => arguments.run = sites::maintenance::run,
            "--disks" => arguments.run = disks::run,
            "--three" => {
                arguments.run = network::run;
                arguments.brokers = 3;
            }
            "--changes" => arguments.changes = Some(words.next().unwrap_or_default().parse()?),
            "--narrow" => arguments.narrow = true,
            "--plain" => arguments.plain = true,
            "--twin" => arguments.twin = true,
            "--keep-going" => arguments.keep_going = true,
            "--sabotage" => arguments.sabotage = sabotage(&words.next().unwrap_or_default())?,
            other => return Err(format!("there is no option {other}")),
        }
    }
    if arguments.narrow && !has_links {
        return Err(format!("--narrow needs one of {}", NETWORK_MODES.join(", ")));
    }
    Ok(arguments)
}

fn sabotage(name: &str) -> Result<Sabotage, String> {
    Ok(match name {
        "early" => Sabotage::EarlyEffects,
        "mark" => Sabotage::NoSentMark,
        "freed" => Sabotage::FreedAtCut,
        "line" => Sabotage::OldLineKept,
        "receipts" => Sabotage::NoReceipts,
        "hearsay" => Sabotage::NoHearsay,
        "clone" => Sabotage::CopyAccepted,
        "letters" => Sabotage::NoDeadLetters,
        "witness" => Sabotage::NoWitness,
        "route" => Sabotage::NeglectedRoute,
        "blocks" => Sabotage::NumbersInBlocks,
        "leader" => Sabotage::EarlyLeader,
        "disk" => Sabotage::OwnDisk,
        "checkpoint" => Sabotage::UnsafeCheckpoint,
        "lease" => Sabotage::NoLease,
        "forgetful" => Sabotage::ForgetfulMember,
        "hasty" => Sabotage::HastyFollower,
        "swept" => Sabotage::NoSwept,
        "standby" => Sabotage::NoStandbyWait,
        "candidate" => Sabotage::StaleCandidate,
        "backfill" => Sabotage::HollowBackfill,
        "timeout" => Sabotage::OwnTimeoutLease,
        "split" => Sabotage::SplitCommit,
        "copies" => Sabotage::NoCopies,
        "free" => Sabotage::FreeEnlisted,
        "sends" => Sabotage::EarlySends,
        "rights" => Sabotage::ForgottenRights,
        "skipped" => Sabotage::SkippedPolicy,
        "stalled" => Sabotage::StalledPolicy,
        "groups" => Sabotage::IgnoredGroups,
        "swapped" => Sabotage::SwappedDeliveries,
        "acks" => Sabotage::ForgottenAcks,
        "stamps" => Sabotage::NoOrderStamps,
        "floor" => Sabotage::HastyFloor,
        "leaf" => Sabotage::RelayingLeaf,
        "virtual" => Sabotage::NoVirtualCopies,
        "repeated" => Sabotage::RepeatedCopies,
        other => return Err(format!("there is no sabotage '{other}'")),
    })
}
