//! Members, as lists and details show them.

mod detail;
mod diagnosis;
mod groups;
mod keys;
mod list_labels;
mod lists;
mod nodes;
mod owner;
mod reliability;
mod state;
mod summary;
mod warnings;

pub use detail::*;
pub use diagnosis::*;
pub use groups::*;
pub use keys::*;
pub use lists::*;
pub use nodes::*;
pub use owner::*;
pub use reliability::*;
pub use state::*;
pub use summary::*;
pub use warnings::*;
