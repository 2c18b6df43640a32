//! Tests of Kong's plugins, consumers and annotations.

mod annotations;
mod consumers;
mod plugins;
