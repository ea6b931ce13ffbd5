//! The long stages for what is shipped: the Helm chart on a Kubernetes control plane, and the packages. Both need root.

use std::process::Command;

use crate::interop::Suites;
use crate::report::{Report, Runner};
use crate::run;
use crate::workspace::Workspace;

/// The packages of conda-forge that the test of the chart needs.
const KUBERNETES: [&str; 4] =
    ["kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm=4", "etcd"];

/// Runs the manual's commands for Kubernetes. The control plane is the machine's, or else conda-forge's.
pub(crate) fn kubernetes(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let root = workspace.output().join("kubernetes");
    if !root.join("bin/kube-apiserver").exists() && !run::answers("kube-apiserver", &["--version"]) {
        if !run::answers("micromamba", &["--version"]) {
            return Err(
                "install micromamba, or kube-apiserver, kube-controller-manager, kubectl, etcd and helm"
                    .to_owned(),
            );
        }
        let options =
            ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--prefix"];
        run::must(Command::new("micromamba").args(options).arg(&root).args(KUBERNETES))?;
    }
    let mut pytest = Suites::prepare(workspace, false)?.pytest("python")?;
    pytest.env("POSTROAD_KUBERNETES", root.join("bin")).arg("long_kubernetes.py");
    report.suite("kubernetes", Runner::Pytest, &mut pytest)
}

/// Runs the README's example from the archive on glibc 2.28, from the Debian package and the RPM, and after `cargo install --git`.
pub(crate) fn packages(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let folder = workspace.output().join("packages");
    let script = |name: &str| Command::new(workspace.root().join("packaging").join(name));
    // A directory of its own, because another linker would rebuild everything for the other stages.
    let build = ["cargo", "build", "--release", "--locked", "--package=postroad", "--target-dir"];
    run::must(script("with-sysroot").args(build).arg(folder.join("build")).current_dir(workspace.root()))?;
    let program = folder.join("build/release/postroad");
    for (kind, test) in [("archive", "test-archive"), ("deb", "test-package"), ("rpm", "test-package")] {
        let folder = folder.join(kind);
        let failed = |error| format!("{}: {error}", folder.display());
        if folder.exists() {
            std::fs::remove_dir_all(&folder).map_err(failed)?;
        }
        std::fs::create_dir_all(&folder).map_err(failed)?;
        run::must(script(&format!("build-{kind}")).arg(&program).arg(&folder))?;
        for package in folder.read_dir().map_err(failed)? {
            report.step(
                kind,
                run::status(
                    script("with-sysroot")
                        .arg(script(test).get_program())
                        .arg(package.map_err(failed)?.path()),
                )?,
            );
        }
    }
    for artefact in ["broker", "mqi"] {
        report.step("bill of materials", run::status(script("sbom.py").arg(artefact).arg(&folder))?);
    }
    let mut install = script("test-install");
    install.args(["--debug", "--no-default-features", "--target-dir"]).arg(folder.join("install"));
    report.step("cargo install", run::status(&mut install)?);
    Ok(())
}
