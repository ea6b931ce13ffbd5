//! The memory allocator of the broker and of the programs that measure it.
//!
//! A binary links it with `use postroad_allocator as _`, and turns on the feature `jemalloc` by default. jemalloc takes minutes to
//! compile, so debug builds for trials and tests use `--no-default-features`, and get the system's allocator.
//!
//! This crate must never know any other crate of the workspace.

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
