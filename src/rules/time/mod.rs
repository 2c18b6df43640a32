//! Instants, and the periods that divide time into windows.

mod calendar;
mod instant;
mod window;
mod zone;

pub use instant::{Now, UnixMillis};
pub(crate) use window::DurationText;
pub use window::{Period, Window};
