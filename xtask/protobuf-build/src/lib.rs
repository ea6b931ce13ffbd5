//! Generates the message types of `raft-proto` without `protoc`.
//!
//! The build script of `raft-proto` calls `protobuf-build`, which runs a `protoc` of the machine or a bundled one. It
//! panics on a current `protoc` in `PROTOC`, and on platforms without a bundled one. This crate has the calls of that
//! one build script, and parses with the Rust parser of the same protobuf release.

use std::path::{Path, PathBuf};
use syn as _;

/// The `.proto` files to generate code for.
#[derive(Debug, Default)]
pub struct Builder {
    files: Vec<PathBuf>,
    includes: Vec<PathBuf>,
}

impl Builder {
    /// A builder without files.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes all files of a folder.
    ///
    /// # Panics
    /// If the folder can't be read. That is how a build script fails.
    pub fn search_dir_for_protos(&mut self, folder: &str) -> &mut Self {
        let entries = std::fs::read_dir(folder).expect("the folder of the .proto files can be read");
        self.files = entries.map(|entry| entry.expect("a .proto file can be listed").path()).collect();
        self
    }

    /// Names the folders in which imports are looked up.
    pub fn includes(&mut self, folders: &[String]) -> &mut Self {
        self.includes = folders.iter().map(PathBuf::from).collect();
        self
    }

    /// Changes nothing: the parser has Google's definitions and `rustproto.proto` built in.
    pub const fn include_google_protos(&mut self) -> &mut Self {
        self
    }

    /// Writes a module for each file, and `mod.rs`, into `OUT_DIR/protos`.
    ///
    /// # Panics
    /// If a file does not parse, or the folder can't be written.
    pub fn generate(&self) {
        let out = Path::new(&std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR")).join("protos");
        std::fs::create_dir_all(&out).expect("OUT_DIR can be written");
        let mut codegen = protobuf_codegen_pure::Codegen::new();
        codegen.out_dir(&out).includes(&self.includes).inputs(&self.files);
        codegen.run().expect("the .proto files parse");
        let stems = self.files.iter().filter_map(|file| file.file_stem());
        let modules: String = stems.map(|stem| format!("pub mod {};\n", stem.display())).collect();
        std::fs::write(out.join("mod.rs"), modules).expect("OUT_DIR can be written");
    }
}
