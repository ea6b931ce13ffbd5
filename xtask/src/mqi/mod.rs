//! `mqi DIR`: the MQI library, its other names, C headers and COBOL copybooks, laid out as applications expect them (MQI-1).
//!
//! The headers and copybooks are generated from the crates `libmqm-sys` and `libmqm-default` (Apache-2.0).

mod copybooks;
mod headers;
mod interface;
mod pubsub;

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::run;
use crate::rust::cargo;
use crate::workspace::Workspace;
use interface::Interface;

const USAGE: &str = "say `cargo xtask mqi DIR [--library FILE]`";
const ORIGIN: &str =
    "Generated for Postroad's MQI library. From libmqm-sys and libmqm-default. Apache License 2.0.";
pub(crate) const LIBRARY: &str = "libmqm_r.so";
const COBOL_LIBRARY: &str = "libmqmcb.so";
const OTHER_NAMES: [(&str, [&str; 3]); 2] = [
    (LIBRARY, ["libmqm.so", "libmqic.so", "libmqic_r.so"]),
    (COBOL_LIBRARY, ["libmqmcb_r.so", "libmqicb.so", "libmqicb_r.so"]),
];

/// Lays out an optimised build, or the library that is named.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), String> {
    let (folder, library) = match arguments {
        [folder] if !folder.starts_with('-') => (folder, build_release(workspace)?),
        [folder, flag, library] if flag == "--library" => (folder, PathBuf::from(library)),
        _ => return Err(USAGE.to_owned()),
    };
    lay_out(workspace, &library, Path::new(folder))?;
    println!(
        "\nThe library is in {folder}/lib64, headers in {folder}/inc, copybooks in {folder}/inc/cobcpy64."
    );
    Ok(())
}

/// Builds the optimised library; its path.
pub(crate) fn build_release(workspace: &Workspace) -> Result<PathBuf, String> {
    run::must(cargo(workspace).args(["build", "--release", "--locked", "--package=postroad-mqi-c"]))?;
    Ok(workspace.cargo_target().join("release").join(LIBRARY))
}

pub(crate) fn lay_out(workspace: &Workspace, library: &Path, folder: &Path) -> Result<(), String> {
    if !cfg!(all(target_os = "linux", target_pointer_width = "64", target_endian = "little")) {
        return Err("the MQI library is for 64-bit little-endian Linux".to_owned());
    }
    let interface = read_interface(workspace)?;
    let (libraries, includes) = (folder.join("lib64"), folder.join("inc"));
    let is_ours = |header: String| header.contains(ORIGIN);
    if libraries.join(LIBRARY).exists()
        && !std::fs::read_to_string(includes.join("cmqc.h")).is_ok_and(is_ours)
    {
        return Err(format!("{} holds another MQ installation: choose an empty folder", folder.display()));
    }
    for (name, text) in headers::all(&interface) {
        replace(&includes.join(name), |path| std::fs::write(path, &text))?;
    }
    for (name, text) in copybooks::all(&interface) {
        replace(&includes.join("cobcpy64").join(name), |path| std::fs::write(path, &text))?;
    }
    std::fs::metadata(library).map_err(|e| format!("{}: {e}", library.display()))?;
    replace(&libraries.join(LIBRARY), |path| std::fs::copy(library, path).map(drop))?;
    let source = libraries.join("cobol.c");
    replace(&source, |path| std::fs::write(path, headers::cobol_entry_points(&interface)))?;
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-O1", "cobol.c", "-L.", "-lmqm_r", "-o", COBOL_LIBRARY]);
    run::must(compile.arg(format!("-Wl,-rpath,$ORIGIN,-soname,{COBOL_LIBRARY}")).current_dir(&libraries))?;
    std::fs::remove_file(&source).map_err(|e| format!("{}: {e}", source.display()))?;
    for (target, names) in OTHER_NAMES {
        names.iter().try_for_each(|name| {
            replace(&libraries.join(name), |path| std::os::unix::fs::symlink(target, path))
        })?;
    }
    Ok(())
}

/// Makes a new file. A running program keeps the old one.
fn replace(path: &Path, make: impl Fn(&Path) -> std::io::Result<()>) -> Result<(), String> {
    let attempt = || {
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        if path.symlink_metadata().is_ok() {
            std::fs::remove_file(path)?;
        }
        make(path)
    };
    attempt().map_err(|e| format!("{}: {e}", path.display()))
}

fn read_interface(workspace: &Workspace) -> Result<Interface, String> {
    let platform = format!("--filter-platform={}-unknown-linux-gnu", std::env::consts::ARCH);
    let metadata =
        run::output(cargo(workspace).args(["metadata", "--format-version=1", "--locked", &platform]))?;
    let metadata: serde_json::Value =
        serde_json::from_str(&metadata).map_err(|e| format!("cargo metadata: {e}"))?;
    let read = |package: &str, file: &str| {
        let found = metadata["packages"].as_array().into_iter().flatten().find(|it| it["name"] == package);
        let manifest =
            found.and_then(|it| it["manifest_path"].as_str()).ok_or(format!("{package} is no dependency"))?;
        let path =
            Path::new(manifest).with_file_name(format!("src/pregen/{}-linux{file}", std::env::consts::ARCH));
        std::fs::read_to_string(&path).map_err(|e| format!("{}: {e}", path.display()))
    };
    let mut mqi = interface::part(&read("libmqm-sys", "/mqi.rs")?)?;
    // Only exits call this one.
    mqi.functions.retain(|(name, _)| name != "MQXCNVC");
    // Some values of MQCD's fields are declared with the exits.
    mqi.constants.extend(interface::part(&read("libmqm-sys", "/exits.rs")?)?.constants);
    let pcf = interface::part(&read("libmqm-sys", "/pcf.rs")?)?;
    let mqai = interface::part(&read("libmqm-sys", "/mqai.rs")?)?;
    Ok(Interface {
        mqi,
        pcf,
        mqai,
        initial: interface::initial_values(&read("libmqm-default", "-defaults.rs")?),
    })
}
