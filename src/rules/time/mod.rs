//! Instants, and the periods that divide time into windows.
//!
//! - `instant`: wall-clock and monotonic time.
//! - `window`: periods and their windows.
//! - `calendar`, `zone`: billing periods in a time zone.

mod calendar;
mod instant;
mod window;
mod zone;

pub use instant::{Now, UnixMillis};
pub(crate) use window::DurationText;
pub use window::{Period, Window};
