//! The stages of each tier. Within a tier the longest come first, so that the last ones to end are short.

use crate::interop::{self, Part};
use crate::report::Report;
use crate::workspace::Workspace;
use crate::{
    activemq, deployment, fuzz, instructions, jms, lint, on_cluster, releases, rust, sim, slow, soak, tidy,
};

/// A group of stages. Tiers run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// Formatting, linters and licences. No test runs if one of them fails.
    Checks,
    /// `cargo xtask test`.
    Test,
    /// The other tests of `cargo xtask ci`.
    Rest,
    /// `cargo xtask ci --long`: stages that need an optimised build, other brokers, or up to 15 minutes.
    Long,
}

impl Tier {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Checks => "checks",
            Self::Test => "test",
            Self::Rest => "ci",
            Self::Long => "long",
        }
    }

    pub(super) fn is_long(self) -> bool {
        self == Self::Long
    }
}

type Work = dyn Fn(&Workspace, &mut Report) -> Result<(), String> + Sync;

/// A piece of work with one result.
pub(super) struct Stage {
    pub(super) name: String,
    pub(super) tier: Tier,
    /// The other stages of its tier start only when this one has passed.
    pub(super) prepares: bool,
    pub(super) run: Box<Work>,
}

/// The list while it is built.
struct Stages {
    all: Vec<Stage>,
    tier: Tier,
}

impl Stages {
    fn add(
        &mut self,
        name: impl Into<String>,
        run: impl Fn(&Workspace, &mut Report) -> Result<(), String> + Sync + 'static,
    ) {
        self.all.push(Stage { name: name.into(), tier: self.tier, prepares: false, run: Box::new(run) });
    }

    fn prepare(&mut self, name: &str, run: fn(&Workspace, &mut Report) -> Result<(), String>) {
        self.all.push(Stage { name: name.into(), tier: self.tier, prepares: true, run: Box::new(run) });
    }
}

/// All stages, in the order in which they start.
pub(super) fn all() -> Vec<Stage> {
    let mut stages = Stages { all: Vec::new(), tier: Tier::Checks };
    stages.prepare("fmt", rust::fmt);
    stages
        .prepare("tidy", |workspace, report| tidy::run(workspace).map(|passed| report.step("tidy", passed)));
    stages.add("clippy", |workspace, report| rust::clippy(workspace, &[], report));
    stages.add("lint", lint::run);
    stages.add("deny", rust::deny);

    stages.tier = Tier::Test;
    stages.prepare("build", |workspace, _| rust::build(workspace, false).map(drop));
    stages.prepare("first clients", |workspace, _| interop::install_first(workspace));
    stages.add("cargo test", |workspace, report| rust::test(workspace, &[], report));
    stages.add("first python", |workspace, report| interop::part(workspace, "python", Part::First, report));
    stages.add("first java", |workspace, report| interop::part(workspace, "java", Part::First, report));

    stages.tier = Tier::Rest;
    stages.prepare("clients", |workspace, _| interop::install(workspace));
    stages.add("python", |workspace, report| interop::part(workspace, "python", Part::Rest, report));
    for suite in ["java", "console"] {
        stages.add(suite, move |workspace, report| interop::part(workspace, suite, Part::Rest, report));
    }
    stages.add("neighbours", |workspace, report| interop::neighbours(workspace, "not long", report));
    stages.add("parity", interop::parity_tests);
    stages.add("soaks", soak::ci);
    stages.add("activemq", activemq::ci);
    stages.add("mqi", |workspace, report| interop::mqi(workspace, &[], report));
    stages.add("jms", jms::test);
    stages.add("cluster sample", on_cluster::sample);
    // These keep every core busy. The stages above mostly wait, so they are the ones to run beside `python`.
    stages.add("engine and simulator", slow::sample);
    stages.add("slow tests", slow::unoptimised);
    for suite in ["node", "go"] {
        stages.add(suite, move |workspace, report| interop::part(workspace, suite, Part::Rest, report));
    }

    stages.tier = Tier::Long;
    add_long(&mut stages);
    add_cluster(&mut stages);
    stages.all
}

fn add_long(stages: &mut Stages) {
    stages.prepare("debug build", |workspace, _| rust::build(workspace, false).map(drop));
    // The release build is too long for one stage. The hot paths need its engine, and not its server.
    stages.prepare("release engine", |workspace, _| instructions::build(workspace).map(drop));
    // Their workspace shares no build with this one, so this compiles the engine and most other crates once more.
    stages.add("fuzz targets", fuzz::check);
    stages.add("release build", |workspace, _| rust::build(workspace, true).map(drop));
    stages.add("optimised build", |workspace, _| slow::build_optimised(workspace).map(drop));
    stages.add("optimised tests", slow::optimised);
    stages.add("long python", |workspace, report| interop::part(workspace, "python", Part::Long, report));
    let previous = releases::VERSION;
    stages.add(format!("build of {previous}"), |workspace, _| releases::build(workspace).map(drop));
    stages.add(format!("beside {previous}"), releases::beside);
    stages.add(format!("clients of {previous}"), releases::clients);
    stages.add("instructions", |workspace, report| instructions::run(workspace, &[], report));
    stages.add("activemq stomp", activemq::stomp);
    stages.add("bridges", interop::bridges);
    stages.add("active directory", interop::active_directory);
    stages.add("generated client", interop::generated_client);
    stages.add("kubernetes", deployment::kubernetes);
    stages.add("packages", deployment::packages);
    stages.add("mixed networks", |workspace, report| interop::neighbours(workspace, "long", report));
    stages.add("long mqi", |workspace, report| interop::mqi(workspace, &["-mlong".into()], report));
    stages.add("many queues", interop::many_queues);
    stages.add("attacks", |workspace, report| interop::attacks(workspace, &[], report));
    for (name, test) in [
        ("large network", "long_large_network.py"),
        ("generated changes", "long_generated_changes.py"),
        ("standby soak", "long_standby.py"),
        ("maintenance", "long_maintenance.py"),
        ("rolling restarts", "long_rolling_restarts.py"),
        ("leader changes", "long_leader_changes.py"),
        ("publication order", "long_publication_order.py"),
        ("import logins", "long_import_logins.py"),
        ("large state", "long_large_state.py"),
        ("device memory", "test_devices.py::test_a_silent_device_takes_little_memory"),
    ] {
        stages.add(name, move |workspace, report| interop::optimised(workspace, test, report));
    }
    for (name, arguments) in soak::LONG {
        stages.add(*name, move |workspace, report| soak::long(workspace, arguments, report));
    }
    stages.add("sim checkers", sim::checkers);
    stages.add("simulator build", |workspace, _| sim::build(workspace));
    for (name, arguments) in sim::LONG {
        stages.add(*name, move |workspace, report| sim::long(workspace, arguments, report));
    }
    stages.add("a thousand brokers", sim::large_networks);
    for piece in 1..=sim::TWIN_PIECES {
        let name = format!("twins {piece}/{}", sim::TWIN_PIECES);
        stages.add(name, move |workspace, report| sim::twins(workspace, piece, report));
    }
}

fn add_cluster(stages: &mut Stages) {
    for (name, subjects) in on_cluster::PYTHON {
        stages.add(format!("cluster {name}"), move |workspace, report| {
            on_cluster::python(workspace, subjects, report)
        });
    }
    for suite in ["java", "node", "go"] {
        stages.add(format!("cluster {suite}"), move |workspace, report| {
            on_cluster::suite(workspace, suite, report)
        });
    }
    stages.add("cluster mqi", on_cluster::mqi);
    stages.add("cluster jms", jms::test_on_cluster);
    stages.add("cluster parity", |workspace, report| on_cluster::parity(workspace, "", report));
    stages.add("client failover", on_cluster::client_pages);
    stages.add("cookbook failover", on_cluster::cookbook);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stage_has_a_name_of_its_own() {
        let mut names: Vec<String> =
            all().into_iter().map(|stage| stage.name.replace([' ', '/'], "-")).collect();
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
    }
}
