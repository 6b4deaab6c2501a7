//! A cluster of three: c-0 is the primary of term 2, and c-1 and c-2 vote.

use pgherd_core::{
    agent_api::InstanceStatus,
    cluster::register::{Holder, MemberId, Register, Term, Voter, VoterSet},
    postgres::timeline::TimelineId,
};

use crate::pods::{Pod, Pods};

pub(crate) fn status(ordinal: u32) -> InstanceStatus {
    let is_primary = ordinal == 0;
    let phase = if is_primary { "Primary" } else { "Replica" };
    let json = format!(
        r#"{{"pod":"c-{ordinal}","podUid":"u{ordinal}","bootNonce":"n","member":"m{ordinal}","phase":"{phase}","systemId":"7",
            "postgresUp":true,"isPrimary":{is_primary},"term":2,"sealedTerm":0,"history":{{"timeline":3}}}}"#
    );
    serde_json::from_str(&json).expect("a status")
}

pub(crate) fn cluster() -> (Register, Pods) {
    let holder = Holder {
        pod: "c-0".into(),
        pod_uid: "u0".into(),
        boot_nonce: "n".into(),
        address: None,
        member: Some(MemberId("m0".into())),
    };
    let voter = |ordinal| Voter { member: MemberId(format!("m{ordinal}")), pod: format!("c-{ordinal}") };
    let register = Register {
        term: Term(2),
        seal_term: Term(2),
        holder: Some(holder),
        timeline: Some(TimelineId(3)),
        system_id: Some("7".into()),
        quorum: VoterSet { voters: [1, 2].map(voter).into(), acks: 1 },
        ..Register::default()
    };
    let pod = |ordinal| (format!("c-{ordinal}"), Pod { uid: format!("u{ordinal}"), status: Some(status(ordinal)) });
    (register, (0..3).map(pod).collect())
}
