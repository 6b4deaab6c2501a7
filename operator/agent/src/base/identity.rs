//! Who this agent is, as the environment says.

use std::net::IpAddr;

/// Who this agent is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The pod's name.
    pub pod: String,
    pub pod_uid: String,
    /// The pod's namespace.
    pub namespace: String,
    /// Chosen at this start.
    pub boot_nonce: String,
    /// The pod's IP; None where the pod was made before it was told.
    pub address: Option<IpAddr>,
}

/// A variable of the environment is missing.
#[derive(Debug, thiserror::Error)]
#[error("the environment variable {0} is not set")]
pub struct MissingVariable(&'static str);

/// Reads `POD_NAME`, `POD_UID`, `POD_NAMESPACE` and `POD_IP`, and chooses a boot nonce.
///
/// # Errors
/// [`MissingVariable`] names the variable that is missing; only `POD_IP` may be.
pub fn observe_identity() -> Result<Identity, MissingVariable> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty()).ok_or(MissingVariable(name));
    let boot_nonce = uuid::Uuid::new_v4().to_string();
    Ok(Identity {
        pod: variable("POD_NAME")?,
        pod_uid: variable("POD_UID")?,
        namespace: variable("POD_NAMESPACE")?,
        boot_nonce,
        address: std::env::var("POD_IP").ok().and_then(|text| text.parse().ok()),
    })
}
