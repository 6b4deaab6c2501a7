//! Labels and annotations of `spec.inheritedMetadata` on what pgherd makes.

use kube::api::ObjectMeta;

use super::metadata;
use crate::{pod::extras::inherit, postgres_cluster::validate::ValidatedCluster};

/// Metadata of an owned object that carries them.
pub(super) fn inherited_metadata(cluster: &ValidatedCluster, name: String) -> ObjectMeta {
    inherited(metadata(cluster, name), cluster)
}

/// The metadata with them.
pub(super) fn inherited(mut metadata: ObjectMeta, cluster: &ValidatedCluster) -> ObjectMeta {
    inherit(&mut metadata, &cluster.pods);
    metadata
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::EnvVar;

    use super::*;
    use crate::postgres_cluster::{
        build::{
            BuildInput, Resources, build_resources, labels,
            secrets::{AppRole, build_app_secret, build_ca_secret, build_tls_secret},
        },
        test_support::validated,
    };

    const CARRYING: &str = "{instances: 1, storage: {size: 1Gi}, \
        inheritedMetadata: {labels: {team: shop, app.kubernetes.io/name: mine}, annotations: {note: text}}, \
        serviceAccount: {annotations: {eks.amazonaws.com/role-arn: 'arn:aws:iam::1:role/pg'}}, \
        env: [{name: TZ, value: Europe/Berlin}, {name: PRICE, value: '5$ $(POD_NAME) $$'}]}";

    fn build(cluster: &ValidatedCluster) -> Resources {
        let input = BuildInput {
            cluster,
            replicas: 1,
            protect_primary: false,
            restarted_at: None,
            pgherd_image: "registry/pgherd:dev",
            pooler_image: "registry/pgbouncer",
            operator_namespace: "pgherd-system",
            live_pod: None,
            live: Default::default(),
        };
        build_resources(&input).unwrap()
    }

    fn carries(metadata: &ObjectMeta) -> bool {
        let mut wanted = labels("shop");
        wanted.insert("team".into(), "shop".into());
        metadata.labels.as_ref() == Some(&wanted)
            && metadata.annotations == Some([("note".to_owned(), "text".to_owned())].into())
    }

    #[test]
    fn pods_and_services_carry_them_beside_pgherds_own_and_selectors_do_not() {
        let built = build(&validated(CARRYING));
        let set = built.stateful_set.spec.unwrap();
        let mut of_pods = set.template.metadata.unwrap();
        assert!(of_pods.annotations.as_mut().unwrap().remove(pgherd_crds::names::keys::IMAGES).is_some());
        assert_eq!(
            of_pods.annotations.as_mut().unwrap().remove("kubectl.kubernetes.io/default-container").unwrap(),
            "postgres"
        );
        assert!(carries(&of_pods));
        assert!(!set.selector.match_labels.unwrap().contains_key("team"));
        assert_eq!(built.services.len(), 4);
        for service in built.services {
            assert!(carries(&service.metadata));
            assert!(!service.spec.unwrap().selector.unwrap().contains_key("team"));
        }
    }

    #[test]
    fn the_objects_that_no_client_sees_have_the_labels_too() {
        let Resources { account, role, role_binding, config_map, budgets, network_policy, stateful_set, .. } =
            build(&validated(CARRYING));
        let of_budgets = budgets.into_iter().map(|budget| budget.metadata);
        let others =
            [account.metadata, role.metadata, role_binding.metadata, config_map.metadata, stateful_set.metadata];
        for metadata in others.into_iter().chain(of_budgets).chain(network_policy.map(|policy| policy.metadata)) {
            assert_eq!(metadata.labels.unwrap()["team"], "shop");
        }
    }

    #[test]
    fn the_secrets_with_private_keys_inherit_no_annotation() {
        let (cluster, data) = (validated(CARRYING), Default::default());
        for secret in [build_ca_secret(&cluster, &data), build_tls_secret(&cluster, &data)] {
            assert_eq!(secret.metadata.labels.unwrap()["team"], "shop");
            assert!(!secret.metadata.annotations.unwrap().contains_key("note"));
        }
    }

    #[test]
    fn the_tracking_keys_of_gitops_tools_reach_pods_but_no_claim_and_no_secret() {
        let cluster = validated(
            "{instances: 1, storage: {size: 1Gi}, walStorage: {size: 1Gi}, inheritedMetadata: {\
             labels: {team: shop, app.kubernetes.io/instance: web, kustomize.toolkit.fluxcd.io/name: web}, \
             annotations: {argocd.argoproj.io/tracking-id: web, meta.helm.sh/release-name: web, helm.sh/resource-policy: keep}}}",
        );
        let set = build(&cluster).stateful_set.spec.unwrap();
        assert!(set.template.metadata.unwrap().labels.unwrap().contains_key("app.kubernetes.io/instance"));
        let secret = build_app_secret(&cluster, &AppRole::new("password".into()), "ca", &Default::default()).metadata;
        for metadata in set.volume_claim_templates.unwrap().into_iter().map(|claim| claim.metadata).chain([secret]) {
            let (labels, annotations) = (metadata.labels.unwrap(), metadata.annotations.unwrap());
            assert!(
                labels.values().chain(annotations.values()).all(|value| value != "web"),
                "{labels:?} {annotations:?}"
            );
            assert_eq!([&labels["team"], &annotations["helm.sh/resource-policy"]], ["shop", "keep"]);
            assert_eq!(annotations["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false");
        }
    }

    #[test]
    fn a_service_is_reached_from_where_it_is_said() {
        let spec = CARRYING.replacen(
            '{',
            "{services: {rw: {type: LoadBalancer, annotations: {note: own, dns: db}}, ro: {type: NodePort}}, ",
            1,
        );
        let [rw, ro, r, _] = <[_; 4]>::try_from(build(&validated(&spec)).services).unwrap();
        let annotations = rw.metadata.annotations.clone().unwrap();
        assert_eq!((annotations["note"].as_str(), annotations["dns"].as_str()), ("own", "db"));
        let types = [rw, ro, r].map(|service| service.spec.unwrap().type_.unwrap());
        assert_eq!(types, ["LoadBalancer", "NodePort", "ClusterIP"]);
    }

    #[test]
    fn the_account_has_annotations_of_its_own() {
        let account = build(&validated(CARRYING)).account;
        let annotations = account.metadata.annotations.unwrap();
        assert_eq!(annotations.len(), 1);
        assert_eq!(annotations["eks.amazonaws.com/role-arn"], "arn:aws:iam::1:role/pg");
    }

    #[test]
    fn variables_reach_postgres_as_they_are_written() {
        let pod = build(&validated(CARRYING)).stateful_set.spec.unwrap().template.spec.unwrap();
        let env = pod.containers[0].env.clone().unwrap();
        let variable =
            |name: &str, value: &str| EnvVar { name: name.into(), value: Some(value.into()), ..EnvVar::default() };
        // A kubelet makes one dollar of two, and would put the pod's name for $(POD_NAME).
        let escaped = "5$$ $$(POD_NAME) $$$$";
        assert_eq!(env[env.len() - 2..], [variable("TZ", "Europe/Berlin"), variable("PRICE", escaped)]);
        assert_eq!(env[0].name, "POD_NAME");
    }
}
