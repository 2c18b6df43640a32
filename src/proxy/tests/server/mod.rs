//! The proxy's lifecycle: `listeners`, `reload` and `shutdown`.

mod listeners;
mod reload;
mod shutdown;
