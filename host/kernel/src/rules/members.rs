//! How nodes become members ([`admission`], [`join`], [`list`]), what their [`owner`]s can ask for, what is counted about
//! them ([`outages`], [`reliability`]), and how they leave ([`goodbye`], [`remove`]).

pub mod admission;
pub mod away;
pub mod facts;
pub mod goodbye;
pub mod join;
pub mod labels;
pub mod list;
pub mod maintenance;
pub mod network_limit;
pub mod outages;
pub mod owner;
pub mod queue;
pub mod reception;
pub mod recovery;
pub mod reliability;
pub mod remove;
mod service;
pub mod unpaid;
