//! TODO: the job of this module.

use crate::resources::objects::ObjectKey;

/// Event messages, each with its object.
pub(crate) type Told = Vec<(ObjectKey, String)>;
