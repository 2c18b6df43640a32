//! Configuration files, and changes to them while nodes run.
//!
//! - `reload`: reloading the file.
//! - `listeners`: changes of ports and certificates.
//! - `consumers`: consumers and their keys.
//! - `kong`: running a Kong file.

mod consumers;
mod kong;
mod listeners;
mod reload;
