//! Names the sandboxes of [`pgherd_loader::schema`], in which the agent runs statements as the owners of objects.

use pgherd_loader::schema::Sandbox;
use uuid::Uuid;

/// No user's schema and no other sandbox has this name.
pub fn name_sandbox() -> Sandbox {
    Sandbox::new(&format!("pgherd_sandbox_{}", Uuid::new_v4().simple()))
}
