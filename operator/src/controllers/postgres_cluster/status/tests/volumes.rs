//! What is said of volumes while the cluster serves.

use super::*;

#[test]
fn a_volume_that_is_nearly_full_is_named_while_the_cluster_is_ready() {
    let mut round = Round::new(MINIMAL, settled(at(1), "1", 0));
    let well = round.next();
    let fill = |round: &mut Round, full: bool| {
        let Some(status) = &mut round.observed.pods[1].answer else { panic!("it answers") };
        status.volume_nearly_full = full;
    };
    fill(&mut round, true);
    let status = round.next();
    assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", Some("VolumeNearlyFull")));
    let message = &condition(&status, "VolumesHaveRoom").message;
    assert!(message.contains("on shop-1:") && message.contains("spec.storage.size"), "{message}");
    assert_eq!(events(&well, &status), ["VolumeNearlyFull"]);
    let answers = round.observed.pods[1].clone();
    round.observed.pods[1] = pod(1, Some("replica"), None);
    assert_eq!(round.next(), status, "a missed answer changes nothing");
    round.observed.pods[1] = answers;
    round.observed.growing.insert("shop-1".to_owned());
    assert!(condition(&round.next(), "VolumesHaveRoom").message.contains("requested already"));
    fill(&mut round, false);
    let status = round.next();
    assert!(status.attention.is_none() && status.conditions.iter().all(|found| found.type_ != "VolumesHaveRoom"));
}
