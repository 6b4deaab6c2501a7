//! What a pod needs to run pgherd in somebody else's image, and PostgreSQL on a read-only root file system.

use k8s_openapi::api::core::v1::{Container, ResourceRequirements, SecurityContext, VolumeMount};
use pgherd_core::agent_api::paths;

use super::files::{Files, empty, mount, read_only};

/// The emptyDir with pgherd's program.
pub const RUN: &str = "run";
/// The init container that brings the program.
pub const INSTALL: &str = "install";

/// A folder that PostgreSQL writes to, and whose content goes with the pod.
#[derive(Clone, Copy, Debug)]
pub enum ScratchFolder {
    Temporary,
    Socket,
    SharedMemory,
}

/// The path of pgherd's program in the containers that follow [`INSTALL`].
#[must_use]
pub fn program() -> String {
    format!("{}/bin/pgherd", paths::RUN)
}

/// Copies the static program into the pod and writes a passwd entry, so that any image can run it.
#[must_use]
pub fn build_install_container(
    pgherd_image: &str,
    resources: Option<ResourceRequirements>,
    security: SecurityContext,
) -> Container {
    Container {
        name: INSTALL.to_owned(),
        image: Some(pgherd_image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        args: Some(vec!["agent-install".to_owned()]),
        volume_mounts: Some(vec![mount(RUN, paths::RUN)]),
        resources,
        security_context: Some(security),
        ..Container::default()
    }
}

impl Files {
    /// The folder that [`INSTALL`] fills.
    pub fn add_program(&mut self) {
        self.add_writable(empty(RUN, None), paths::RUN);
    }

    /// The program, the passwd entry that PostgreSQL and libpq insist on, and these folders in this order.
    pub fn add_server(&mut self, folders: [ScratchFolder; 3]) {
        self.add_program();
        self.add_mount(VolumeMount { sub_path: Some("passwd".to_owned()), ..read_only(RUN, "/etc/passwd") });
        for folder in folders {
            match folder {
                ScratchFolder::Temporary => self.add_writable(empty("tmp", None), "/tmp"),
                ScratchFolder::Socket => self.add_writable(empty("socket", None), paths::POSTGRES_SOCKET),
                ScratchFolder::SharedMemory => self.add_writable(empty("shm", Some("Memory")), "/dev/shm"),
            }
        }
    }
}
