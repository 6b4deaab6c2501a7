//! The network between the instance, the Job and the store. `run.sh` builds it, and this file limits and counts its traffic.

use clap::ValueEnum;
use pgherd_e2e::Result;
use tokio::process::Command;

use crate::{
    peers::{PGHERD, PGHERD_LOCAL, Peer},
    place::{Host, Side, Testbed},
};

/// How fast the instance and the Job can each send and receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Link {
    /// As fast as the processors allow.
    Unlimited,
    /// 1 Gbit/s in each direction.
    Gigabit,
    /// Through [`crate::hosted`], with 16 processes and asynchronous archiving for pgBackRest.
    Hosted,
}

impl Link {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Unlimited => "no limit",
            Self::Gigabit => "1 Gbit/s",
            Self::Hosted => "hosted store",
        }
    }

    /// Whether this peer is configured for this link.
    pub(crate) fn serves(self, peer: &Peer) -> bool {
        self != Self::Hosted || [PGHERD, PGHERD_LOCAL, "earlier", "pgbackrest"].contains(&peer.name)
    }

    /// Sets this speed for both directions of both hosts, and gives the tools their configuration for it.
    pub(crate) async fn apply(self, place: &Testbed) -> Result<()> {
        let folder = if self == Self::Hosted { "/work/keys/hosted/." } else { "/work/keys/direct/." };
        place.run(Side::Other, &["cp", "-r", folder, "/work/keys"]).await?;
        let rate = (self == Self::Gigabit).then_some("1gbit");
        for host in [Host::Instance, Host::Job] {
            limit_sending(host, rate).await?;
            limit_device(Host::Store, host.name(), rate).await?;
        }
        Ok(())
    }
}

/// Limits what a host sends to a rate in the notation of `tc`. None removes the limit.
pub(crate) async fn limit_sending(host: Host, rate: Option<&str>) -> Result<()> {
    limit_device(host, "eth0", rate).await
}

async fn limit_device(host: Host, device: &str, rate: Option<&str>) -> Result<()> {
    let mut command = Command::new("nsenter");
    command.arg(host.nsenter_flag()).args(["tc", "qdisc", "replace", "dev", device, "root"]);
    match rate {
        Some(rate) => command.args(["tbf", "rate", rate, "burst", "1mb", "latency", "100ms"]),
        None => command.arg("noqueue"),
    };
    let status = command.status().await?;
    if status.success() { Ok(()) } else { Err(format!("limiting {device} of the {}: {status}", host.name()).into()) }
}

/// How many bytes have left the instance so far, headers included.
pub(crate) fn bytes_from_instance() -> Result<u64> {
    let devices = std::fs::read_to_string("/proc/net/dev")?;
    parse_received(&devices, Host::Instance.name()).ok_or_else(|| "/proc/net/dev lacks the instance's link".into())
}

fn parse_received(devices: &str, device: &str) -> Option<u64> {
    let counters = devices.lines().filter_map(|line| line.split_once(':')).find(|(name, _)| name.trim() == device)?.1;
    counters.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_received_bytes_of_one_device_are_read_from_the_kernel_s_table() {
        let devices = "Inter-|   Receive\n    lo:      10 1 0\ninstance: 729000 12 0\n   job:    5 1 0\n";
        assert_eq!(parse_received(devices, "instance"), Some(729_000));
        assert_eq!(parse_received(devices, "eth0"), None);
    }
}
