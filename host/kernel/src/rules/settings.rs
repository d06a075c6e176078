//! Changes of the cluster's settings, by an operator or from the supers' config files.

mod change;
pub mod config_file;
pub mod page;
