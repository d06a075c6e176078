//! Options that several commands share, and the parsers of their values.

pub mod confirm;
pub mod connection;
pub mod duration;
mod log_filter;
mod log_writer;
pub mod logs;
pub mod output;
pub mod owner;
pub mod pages;
pub mod publicity;
pub mod resolve;
pub mod source;
pub mod terms;
pub mod values;
