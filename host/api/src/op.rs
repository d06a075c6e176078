//! All operations of the API. Each is declared in the table of its subject.

pub use crate::access::op::*;
pub use crate::approvals::op::*;
pub use crate::checks::op::*;
pub use crate::group::op::*;
pub use crate::members::op::*;
pub use crate::points::op::*;
pub use crate::policies::op::*;
pub use crate::records::op::*;
pub use crate::restore::op::*;
pub use crate::rounds::op::*;
pub use crate::settings::op::*;
pub use crate::standing::op::*;
pub use crate::status::op::*;
pub use crate::time::op::*;
