//! `jms DIR`: the Java library with IBM MQ's JMS class names, for `jakarta.jms` and `javax.jms`, and its tests.

use std::path::Path;
use std::process::Command;

use crate::interop::MAVEN;
use crate::report::{Report, Runner};
use crate::workspace::Workspace;
use crate::{on_cluster, run, rust};

const USAGE: &str = "say `cargo xtask jms DIR`, `cargo xtask jms --test` or `cargo xtask jms --test-cluster`";
const VARIANTS: [&str; 2] = ["jakarta", "javax"];
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The files that name the library's version.
const VERSIONED: [&str; 6] = [
    "clients/jms/pom.xml",
    "clients/jms/jakarta/pom.xml",
    "clients/jms/javax/pom.xml",
    "clients/jms/boot2/pom.xml",
    "clients/jms/boot4/pom.xml",
    "docs/clients/ibm-jms.md",
];

/// Builds the library, and writes each variant with its dependencies into a directory of its own.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), String> {
    let directory = match arguments {
        [directory] if !directory.starts_with('-') => directory,
        _ => return Err(USAGE.to_owned()),
    };
    run::must(maven(workspace)?.args(["--quiet", "-Dmaven.test.skip", "package"]))?;
    lay_out(workspace, Path::new(directory))?;
    println!("\nThe library and its dependencies are in {directory}/jakarta and {directory}/javax.");
    Ok(())
}

/// Tests both variants and IBM's Spring Boot starters against the built broker, and packs the archive of a release.
pub(crate) fn test(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    report.suite("jms", Runner::Surefire, &mut starter_tests(workspace)?)?;
    let release = workspace.output().join("jms").join("release");
    if release.exists() {
        std::fs::remove_dir_all(&release).map_err(|e| format!("{}: {e}", release.display()))?;
    }
    lay_out(workspace, &release)?;
    let mut archive = Command::new(workspace.root().join("packaging/build-jms-archive"));
    report.step("jms archive", run::status(archive.arg(&release).arg(&release))?);
    let mut bill = Command::new(workspace.root().join("packaging/sbom.py"));
    report.step("jms bill of materials", run::status(bill.arg("jms").arg(&release).arg(&release))?);
    Ok(())
}

/// The starters through a follower of a cluster, with TLS, while the leader is killed.
pub(crate) fn test_on_cluster(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut maven = starter_tests(workspace)?;
    maven.args(["-Dgroups=cluster", "-DfailIfNoTests=false"]).env(on_cluster::SWITCH, "1");
    report.suite("cluster jms", Runner::Surefire, &mut maven)
}

/// Builds the broker; the command that tests all modules with it.
fn starter_tests(workspace: &Workspace) -> Result<Command, String> {
    let mut maven = maven(workspace)?;
    maven.env("POSTROAD_BIN", rust::build(workspace, false)?.join("postroad"));
    maven.args(["--fail-at-end", "--activate-profiles=starter", "package"]);
    Ok(maven)
}

/// Maven in the library's directory, once its version is known to be the workspace's.
fn maven(workspace: &Workspace) -> Result<Command, String> {
    for file in VERSIONED {
        let text =
            std::fs::read_to_string(workspace.root().join(file)).map_err(|e| format!("{file}: {e}"))?;
        if library_version(&text) != Some(VERSION) {
            return Err(format!("{file}: set the version of postroad-jms to {VERSION}, as in Cargo.toml"));
        }
    }
    let mut maven = Command::new("mvn");
    maven.args(MAVEN).current_dir(workspace.root().join("clients/jms"));
    Ok(maven)
}

/// The version that follows the first mention of one of the library's artifacts.
fn library_version(xml: &str) -> Option<&str> {
    let (_, rest) = xml.split_once("<artifactId>postroad-jms")?;
    Some(rest.split_once("<version>")?.1.split_once("</version>")?.0)
}

/// Copies the jars of the last build. Jars of another version beside them would conflict on the class path.
fn lay_out(workspace: &Workspace, directory: &Path) -> Result<(), String> {
    for variant in VARIANTS {
        let built = workspace.root().join(format!("target/jms/postroad-jms-{variant}/dist"));
        let target = directory.join(variant);
        let failed = |error| format!("copying {} to {}: {error}", built.display(), target.display());
        std::fs::create_dir_all(&target).map_err(failed)?;
        for present in target.read_dir().map_err(failed)? {
            let name = present.map_err(failed)?.file_name();
            if !built.join(&name).exists() {
                return Err(format!(
                    "{} holds {}: choose an empty directory",
                    target.display(),
                    name.display()
                ));
            }
        }
        for jar in built.read_dir().map_err(failed)? {
            let jar = jar.map_err(failed)?;
            std::fs::copy(jar.path(), target.join(jar.file_name())).map_err(failed)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_that_of_the_library_and_not_of_another_artifact() {
        let other = "<artifactId>starter</artifactId><version>4.1.0</version>";
        let own = "<artifactId>postroad-jms-javax</artifactId>\n  <version>1.2.3</version>";
        assert_eq!(library_version(&format!("{other}{own}{other}")), Some("1.2.3"));
        assert_eq!(library_version(other), None);
    }
}
