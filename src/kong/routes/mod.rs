//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod draft;
mod expression;
mod matching;
pub(crate) mod path_regex;
pub(crate) mod path_template;
mod priority;
