//! Formats the result of a comparison.
//!
//! - `summary`: the terminal table and the JSON object.
//! - `conclusion`: the result in words.
//! - `charts`: the SVG charts.
//! - `html`: the self-contained page, styled by `page.css`.

mod charts;
mod conclusion;
pub(super) mod html;
pub(super) mod summary;
