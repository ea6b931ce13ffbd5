//! Linters and type checkers for Python and JavaScript. Java has javac's lint in `interop/java/pom.xml`.
//!
//! They check every file but those of `xtask/lint/exempt.txt`. Tests, which lie in `interop/`, need no types.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::report::Report;
use crate::workspace::Workspace;
use crate::{interop, run};

/// One program that judges files.
struct Check {
    name: &'static str,
    /// Its path among the installed tools, and its arguments before the files.
    words: &'static [&'static str],
    extensions: &'static [&'static str],
    covers_tests: bool,
    /// A file that it must refuse: a check that finds nothing must not pass for one that works.
    faulty: &'static str,
}

const JAVASCRIPT: &[&str] = &["js", "mjs", "cjs"];
const BIOME: &str = "node_modules/.bin/biome";

const CHECKS: [Check; 4] = [
    Check {
        name: "ruff",
        words: &["python/bin/ruff", "check", "--no-cache", "--output-format=concise"],
        extensions: &["py"],
        covers_tests: true,
        faulty: "import os\n",
    },
    Check {
        name: "mypy",
        words: &["python/bin/mypy", "--strict", "--follow-imports=silent", "--cache-dir=/dev/null"],
        extensions: &["py"],
        covers_tests: false,
        faulty: "def twice(number):\n    return 2 * number\n",
    },
    Check {
        name: "biome",
        words: &[BIOME, "ci", "--error-on-warnings", "--colors=off"],
        extensions: JAVASCRIPT,
        covers_tests: true,
        faulty: "export const same = (a, b) => a == b;\n",
    },
    Check {
        name: "tsc",
        words: &[
            "node_modules/.bin/tsc",
            "--allowJs",
            "--checkJs",
            "--noEmit",
            "--strict",
            "--pretty",
            "false",
            "--target",
            "es2025",
            "--module",
            "preserve",
        ],
        extensions: JAVASCRIPT,
        covers_tests: false,
        faulty: "export const twice = (number) => 2 * number;\n",
    },
];

/// Runs each check on its faulty file, and then on the files of the project.
pub(crate) fn run(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let (tools, exempt) = (install(workspace)?, exempt(workspace)?);
    let new = new_files(workspace, &exempt)?;
    for check in &CHECKS {
        let faulty = tools.join("faulty").with_extension(check.extensions[0]);
        std::fs::write(&faulty, check.faulty).map_err(|e| format!("{}: {e}", faulty.display()))?;
        let findings = check.findings(workspace, &tools, &[&faulty], &exempt)?;
        let works = findings.iter().any(|line| line.contains("faulty.") && !line.contains("ignored"));
        report.step(&format!("{} finds a fault", check.name), works);

        let files: Vec<&Path> = new.iter().map(PathBuf::as_path).filter(|file| check.covers(file)).collect();
        println!("{}: {} files", check.name, files.len());
        if !files.is_empty() {
            // The examples run on Node.js, whose global types contradict those of the console's browser.
            let (examples, others): (Vec<&Path>, Vec<&Path>) =
                files.iter().partition(|file| file.starts_with("examples"));
            let mut findings = Vec::new();
            for group in [examples, others].iter().filter(|group| !group.is_empty()) {
                findings.extend(check.findings(workspace, &tools, group, &exempt)?);
            }
            findings.iter().for_each(|line| println!("{line}"));
            report.step(check.name, findings.is_empty());
        }
    }
    Ok(())
}

/// Formats the JavaScript that is checked; true if nothing is left to mend by hand.
pub(crate) fn fix(workspace: &Workspace) -> Result<bool, String> {
    let mut files = new_files(workspace, &exempt(workspace)?)?;
    files.retain(|file| has_extension(file, JAVASCRIPT));
    if files.is_empty() {
        return Ok(true);
    }
    let mut biome = Command::new(install(workspace)?.join(BIOME));
    run::status(biome.args(["check", "--write"]).args(files).current_dir(workspace.root()))
}

impl Check {
    fn covers(&self, file: &Path) -> bool {
        has_extension(file, self.extensions) && (self.covers_tests || !file.starts_with("interop"))
    }

    /// The lines of its complaints; none if it is content.
    fn findings(
        &self,
        workspace: &Workspace,
        tools: &Path,
        files: &[&Path],
        exempt: &BTreeSet<String>,
    ) -> Result<Vec<String>, String> {
        let mut command = Command::new(tools.join(self.words[0]));
        command.args(&self.words[1..]).args(files).current_dir(workspace.root());
        let output = command.output().map_err(|e| format!("{} could not be started: {e}", self.name))?;
        if output.status.success() {
            return Ok(Vec::new());
        }
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if text.trim().is_empty() {
            return Err(format!("{} ended with {}, and said nothing", self.name, output.status));
        }
        Ok(without_exempt(&text, exempt))
    }
}

/// `tsc` also judges the files that a new one imports: `FILE(LINE,COLUMN): …`, with indented lines below.
fn without_exempt(output: &str, exempt: &BTreeSet<String>) -> Vec<String> {
    let mut is_exempt = false;
    let kept = output.lines().filter(|line| {
        if !line.starts_with(' ') {
            is_exempt = line.split_once('(').is_some_and(|(file, _)| exempt.contains(file));
        }
        !is_exempt
    });
    kept.map(str::to_owned).collect()
}

fn has_extension(file: &Path, extensions: &[&str]) -> bool {
    file.extension().is_some_and(|extension| extensions.iter().any(|known| extension == *known))
}

fn sources(workspace: &Workspace) -> PathBuf {
    workspace.root().join("xtask").join("lint")
}

fn exempt(workspace: &Workspace) -> Result<BTreeSet<String>, String> {
    Ok(crate::workspace::read_list(&sources(workspace).join("exempt.txt"))?.into_iter().collect())
}

fn new_files(workspace: &Workspace, exempt: &BTreeSet<String>) -> Result<Vec<PathBuf>, String> {
    let mut files = workspace.files()?;
    files.retain(|file| !exempt.contains(file.to_string_lossy().as_ref()));
    Ok(files)
}

/// Installs the tools in the versions that `xtask/lint` names; their folder.
fn install(workspace: &Workspace) -> Result<PathBuf, String> {
    let (sources, tools) = (sources(workspace), workspace.output().join("lint"));
    interop::python_environment(&tools.join("python"), &sources.join("requirements.txt"))?;
    for name in ["package.json", "package-lock.json"] {
        std::fs::copy(sources.join(name), tools.join(name)).map_err(|e| format!("xtask/lint/{name}: {e}"))?;
    }
    interop::node_modules(&tools)?;
    // The types of rhea and Node.js.
    interop::node_modules(&workspace.root().join("examples/cookbook/javascript"))?;
    Ok(tools)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn complaints_about_exempt_files_are_dropped() {
        let output = "page/old.js(1,2): error TS1\n  because\npage/new.js(3,4): error TS2\n  since\n";
        let exempt = BTreeSet::from(["page/old.js".to_owned()]);
        assert_eq!(without_exempt(output, &exempt), ["page/new.js(3,4): error TS2", "  since"]);
    }

    #[test]
    fn tests_get_linters_and_no_type_checkers() {
        let covering = |file| CHECKS.iter().filter(|c| c.covers(Path::new(file))).map(|c| c.name).collect();
        let found: [Vec<&str>; 3] = ["interop/a.py", "docs/a.py", "crates/console/page/a.js"].map(covering);
        assert_eq!(found, [&["ruff"][..], &["ruff", "mypy"], &["biome", "tsc"]]);
    }
}
