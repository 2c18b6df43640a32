//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod draft;
mod expression;
mod matching;
mod path_regex;
mod priority;
