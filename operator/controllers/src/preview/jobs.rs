//! One Job of each kind that the cluster would run, with its pod. Their configurations name no real backup.

use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use pgherd_core::backup::{
    maker::Maker,
    record::{BackupLocation, ClusterLocation},
};
use pgherd_crds::{
    BackupSchedule, PostgresCluster,
    names::{self, keys},
};
use serde_json::{Value, json};

use super::{Question, build_pod};
use crate::{
    backup::build::{Account, AttemptJob, build_account, build_attempt_job},
    job::{
        DELETION, DUMP, JobKind, RETENTION, VERIFICATION,
        build::NewJob,
        create::JobError,
        store_job::{build_store_job, render_job_name},
    },
    job_api::verification::config::VerifyJobConfig,
    maintenance::verification_job::{DATA, SOCKETS, build_verification_job, find_scratch_claim},
    mirror,
    pod::ids::fit_job,
    postgres_cluster::validate::{ValidatedCluster, ValidatedStore},
    settings::Settings,
    telemetry::error_chain,
};

/// An error is a message for the user.
pub(super) fn add_jobs(
    objects: &mut Vec<Value>,
    cluster: &ValidatedCluster,
    question: &Question,
    settings: &Settings,
) -> Result<(), String> {
    let Some(store) = &cluster.store else { return Ok(()) };
    let Account { account, role, binding } =
        build_account(&cluster.name, &cluster.namespace, &cluster.owner).fitted_to(&question.cluster.spec);
    objects.extend([json!(account), json!(role), json!(binding)]);
    // Jobs run only for a cluster that has a database.
    let mut object = question.cluster.clone();
    object.status.get_or_insert_default().system_id.get_or_insert_with(|| "0".to_owned());
    let jobs = Jobs { cluster, object: &object, store, image: &settings.image };
    let mut built = jobs.build(&question.schedules).map_err(|error| error_chain(&error))?;
    built.extend(mirror::preview_job(&object, cluster.owner.clone(), &settings.image)?);
    for job in built {
        let job = fit_job(&job, settings.assigned_ids && cluster.pods.run_as.is_none());
        objects.push(json!(job));
        objects.extend(job.spec.as_ref().map(|spec| build_pod(&spec.template, &job.name_any(), &json!(job))));
        objects.extend(find_scratch_claim(&job).map(|claim| {
            let labels = claim.metadata.as_ref().and_then(|metadata| metadata.labels.as_ref());
            let metadata = json!({"name": format!("{}-scratch", job.name_any()), "labels": labels});
            json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": claim.spec})
        }));
    }
    Ok(())
}

struct Jobs<'a> {
    cluster: &'a ValidatedCluster,
    object: &'a PostgresCluster,
    store: &'a ValidatedStore,
    /// The image with pgherd's program.
    image: &'a str,
}

impl Jobs<'_> {
    fn build(&self, schedules: &[BackupSchedule]) -> Result<Vec<Job>, JobError> {
        let deletion = self.describe(DELETION, format!("{}-deletion", self.cluster.name), &());
        let mut jobs = vec![self.build_backup()?, build_store_job(&deletion, self.store)?];
        for schedule in schedules {
            let name = schedule.name_any();
            let labels = || vec![(keys::SCHEDULE, name.as_str())];
            if schedule.spec.retention.is_some() {
                let job = self.describe(RETENTION, render_job_name(&name, 'r', ""), &());
                jobs.push(build_store_job(&NewJob { labels: labels(), ..job }, self.store)?);
            }
            let (verify, config) = (schedule.spec.verify.as_ref(), self.configure_test_restore());
            let restores = [verify.map(|_| (VERIFICATION, 'v')), schedule.spec.dump.as_ref().map(|_| (DUMP, 'd'))];
            for (kind, letter) in restores.into_iter().flatten() {
                let job = self.describe(kind, render_job_name(&name, letter, ""), &config);
                let job = NewJob { labels: labels(), image: &self.cluster.image, ..job };
                jobs.push(build_verification_job(&job, self.store, self.image, verify, 0)?);
            }
        }
        Ok(jobs)
    }

    fn describe<'a, Config>(&'a self, kind: JobKind, name: String, config: &'a Config) -> NewJob<'a, Config> {
        let owner = self.cluster.owner.clone();
        NewJob { kind, name, owner, labels: Vec::new(), cluster: self.object, config, image: self.image }
    }

    fn build_backup(&self) -> Result<Job, JobError> {
        let mut job = build_attempt_job(&AttemptJob {
            owner: self.cluster.owner.clone(),
            made_by: Maker::User,
            keeps_all_wal: false,
            attempt: 1,
            source_pod: &names::pod(&self.cluster.name, 0),
            primary: None,
            cluster: self.object,
            store: self.store,
            compression: None,
            max_rate: None,
            incremental: None,
            local: false,
            by_hand_reason: None,
            image: self.image,
        })?;
        job.metadata.name = Some(format!("{}-backup", self.cluster.name));
        Ok(job)
    }

    fn configure_test_restore(&self) -> VerifyJobConfig {
        let (store, cluster) = (self.store.config.clone(), self.cluster.name.clone());
        VerifyJobConfig {
            location: BackupLocation {
                cluster: ClusterLocation { store, cluster, system_id: String::new() },
                backup_id: String::new(),
            },
            backup: String::new(),
            backup_uid: String::new(),
            only_reads: false,
            data: DATA.into(),
            sockets: SOCKETS.into(),
            preload: None,
            parallelism: None,
            database: None,
            statements: Vec::new(),
        }
    }
}
