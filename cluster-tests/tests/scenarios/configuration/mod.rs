//! Configuration files, and changes to them while nodes run.
//!
//! - `reload`: reloading the file.
//! - `listeners`: changes of ports and certificates.
//! - `consumers`: consumers and their keys.
//! - `first_mistakes`: the remedies for errors in a first configuration.
//! - `kong`: running a Kong file.

mod consumers;
mod first_mistakes;
mod kong;
mod listeners;
mod reload;
