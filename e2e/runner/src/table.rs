//! The table of all tests. Each part has one row, with its sets, its cost in minutes on two cores, its command and its needs.
//!
//! The release check runs the rows in this order. `make suites` fails if it leaves a test or a fault out.

use clap::ValueEnum;

use crate::{
    Error,
    part::{
        Cluster::{Own, Shared},
        Ignored::{self, Included, LeftOut, Only},
        Part, Set,
        Set::{Main, More, Quick, Release},
        Tests, Work,
    },
};

/// The test programs of a part, and which of their ignored tests run.
type Programs = (&'static str, Ignored);

/// Only a developer starts such a part.
const BY_HAND: &[Set] = &[];

pub(crate) fn list_parts() -> Vec<Part> {
    [checks(), faults(), with_servers(), on_kubernetes(), elsewhere(), by_hand()].concat()
}

/// The parts with these names, in the order of the names.
pub(crate) fn find_parts<'a>(parts: &[&'a Part], names: &[String]) -> Result<Vec<&'a Part>, Error> {
    let known = || parts.iter().map(|part| part.name).collect::<Vec<_>>().join(" ");
    let find = |name: &String| {
        let found = parts.iter().copied().find(|part| part.name == name);
        found.ok_or_else(|| Error::UnknownPart { name: name.clone(), known: known() })
    };
    names.iter().enumerate().filter(|(at, name)| !names[..*at].contains(name)).map(|(_, name)| find(name)).collect()
}

pub(crate) fn render(parts: &[Part]) -> String {
    let rows = parts.iter().map(|part| {
        let sets = part.sets.iter().filter_map(|set| Some(set.to_possible_value()?.get_name().to_owned()));
        let (minutes, sets, needs) =
            (part.cost.as_secs() / 60, sets.collect::<Vec<_>>().join(" "), part.needs.join(" "));
        format!("{}\n", format!("{:16}{minutes:>7}  {sets:15}{needs}", part.name).trim_end())
    });
    format!("{:16}minutes  {:15}needs\n{}", "part", "sets", rows.collect::<String>())
}

#[rustfmt::skip]
fn checks() -> Vec<Part> {
    let unit = "not binary(/^(agent|streams|verification|model|sim|e2e)$/)";
    let scripted = "test(/^admission_tests::clients_follow_failovers_/) | test(/^departures::a_replica_that_/)";
    vec![
        command("formatting", &[Quick, Release], 1, "make fmt-check"),
        command("scripts", &[Quick, Release], 1, "make test-scripts"),
        command("drift", &[Quick, Release], 1, "make drift").reading_pages(),
        command("alerts", &[Quick, Release], 1, "make alerts").reading_pages(),
        suite("unit", &[Quick, Release], 2, ("--tests", LeftOut), unit).options("--status-level slow").reading_pages(),
        simulation("sim-quick", &[Quick, Release], 1, "test(/^a_cluster_heals_/)", "1", "10"),
        // In this seed and in the scripted cases, a replica has missed a restore or commits.
        simulation("sim-missed", &[Quick], 1, &format!("test(/^a_cluster_heals_/) | {scripted}"), "14", "1"),
        // This seed once found a fault that none of the first ten shows.
        simulation("sim-64", &[Quick], 1, "test(/^a_cluster_heals_/)", "64", "1"),
        // `make test` runs this beside the tests on Kubernetes.
        command("lint", &[Release], 8, "make lint").needs("test-packages"),
        command("suites", &[More, Release], 1, "make suites"),
    ]
}

#[rustfmt::skip]
fn faults() -> Vec<Part> {
    vec![
        fault_part("primary", &[Release], 20, "--group primary"),
        fault_part("control-plane", &[Release], 25, "--group control-plane"),
        fault_part("succession", &[Release], 25, "--group succession"),
        fault_part("surroundings", &[Release], 25, "--group surroundings"),
        fault_part("slow-node", &[Release], 5, "--group slow-node"),
        fault_part("disks", &[Release], 35, "--group disks"),
        fault_part("changes", &[Release], 35, "--group changes").needs("load-former"),
        fault_part("defaults", &[Release], 25, "--group defaults"),
        fault_part("store", &[Release], 30, "--group store"),
        fault_part("cuts", &[Release], 20, "cuts --first 1 --runs 36").needs("load-former").together(4),
        fault_part("pairs", &[Release], 12, "pairs --first 1 --runs 8").needs("load-former load-pgvector").together(3),
        fault_part("retirements", &[Release], 5, "pairs --first 1000 --runs 3").needs("load-former load-pgvector").together(3),
        // Its minutes include the build of the last release.
        command("upgrade", &[Release], 35, "make e2e-upgrade").needs("test-cluster").with(EMBEDDED).on(Own),
        command("soak", &[Release], 45, "make soak").needs("test-cluster load-pooler").with(EMBEDDED).on(Shared),
    ]
}

/// These modules need PostgreSQL 17.
const NEED_17: &str = "test(/^(incremental|lives|consumers::copies)::/)";
/// CI has time only for these modules, which cover backups, restores and failovers.
const MAIN_MODULES: &str = "binary(=verification) & test(/^(restore|prune|dumps)::/)
    | binary(=streams) & (
        test(/^(backups|bounded|by_hand|commands|early_ends|encrypted_wal|failures|hostile|interrupted)::/)
        | test(/^(objects|realistic|recoveries|retention|slots|stores|wal_archive|wire)::/))
    | binary(=agent) & (
        test(/^(access|admission|divergence|failsafe|fencing|in_place|last_copy|blockers)::/)
        | test(/^(old_data|pair|restores|serving|settings|switchover|timelines)::/)
        | test(/^standby::streaming::/))";

#[rustfmt::skip]
fn with_servers() -> Vec<Part> {
    let servers = format!("binary(/^(agent|streams|verification)$/) - {NEED_17}");
    let with_17 = "binary(=streams) & test(/^incremental::/) | binary(=agent) & (
        test(/^lives::what_the_status_shows_/) | test(/^consumers::copies::/) | test(/^upgrades::a_logical_slot_/))";
    // conda-forge builds PostgreSQL 16 without LZ4, which the first line needs, and without ICU, which the others need.
    // Debian's tools can't run it, so the standby of a server has no source.
    let with_16 = format!("{servers} - test(/^wire::/) - test(/^losses::names_are_found_in_compressed_/) - test(/^losses::the_counts_are_/)
        - test(/^catalog::a_database_that_another_/) - test(/^declared_roles::problems::each_problem_/) - test(/^initdb::a_locale_that_/)
        - test(/^catalog::(reindex|running)::/) - test(/^dumped_databases::an_index_that_waits_/) - test(/^restore::an_index_of_another_sort_/)
        - test(/^standby::of_server::/) - test(/^migrations::same_answers::/) - test(/^upgrades::the_next_pod_completes_an_upgrade_that_an_earlier_/)");
    let with_18 = "kind(lib) & test(/::with_postgres::leftovers::on_request_a_key_without_overlaps_/) | binary(=agent) & test(/^warming::/)";
    let slow = "not binary(/^(model|sim|e2e)$/) - test(/::on_(versitygw|garage|seaweedfs|azurite|google|request)(::|_)/)
        - (test(/::with_postgres::/) - test(/::slow_/)) - (binary(=agent) & test(/^causes::/))";
    let (in_libraries, released) = ("kind(lib) & test(/::with_postgres::/) - test(/::(slow|on_request)_/)", "binary(=streams) & test(/^released::/)");
    vec![
        served("with-postgres", &[More, Release], 3, ("--lib", Included), in_libraries).reading_pages(),
        served("servers", &[More, Release], 8, SERVERS, MAIN_MODULES).reading_pages(),
        served("servers-long", &[Release], 25, SERVERS, &format!("({servers}) - ({MAIN_MODULES})")).reading_pages(),
        served("postgres-17", &[Release], 3, SERVERS, with_17).with("postgres-17.sh"),
        served("serving-17", &[Release], 10, ALL_OF_AGENT, "binary(=agent) & test(serving::)").with("postgres-17.sh"),
        // The part `hard-17` migrates the hard databases, and has the time limit that they need.
        served("migrations-17", &[Release], 8, ALL_OF_AGENT, "binary(=agent) & test(/^migrations::/) - test(/::hard::/)").with("agent-postgres.sh 17"),
        served("lives", &[Release], 5, ALL_OF_AGENT, "binary(=agent) & test(/^lives::/)").with("postgres-17.sh").variable("PGHERD_LIVES", "10"),
        served("released", &[Release], 4, ALL_OF_BACKUPS, released).needs("samples").on(Shared)
            .with("released.sh").with("postgres-17.sh"),
        // CI has no time to make samples, so it is skipped unless PGHERD_RELEASED names some.
        served("released-given", &[More], 4, ALL_OF_BACKUPS, released).with("released.sh").with("postgres-17.sh"),
        slow_tests("slow", 25, ("--tests --benches", Only), slow).needs("patroni"),
        slow_tests("causes", 40, ALL_OF_AGENT, "binary(=agent) & test(/^causes::(whole|on_request_pooled)::/)")
            .together(2).with("pgbouncer.sh"),
        hard_databases("hard-17", "agent-postgres.sh 17"),
        hard_databases("hard-19", "agent-postgres.sh 19"),
        slow_tests("large-archive", 10, ("--lib", Included), "kind(lib) & test(/^inventory_cache::tests::on_request_/)"),
        slow_tests("large-backups", 20, ALL_OF_BACKUPS, "binary(=streams) & test(/^(measure|memory)::on_request_/)")
            .together(1).options("--profile slow --success-output immediate"),
        other_store("versitygw", 15, "store.sh versitygw"),
        other_store("garage", 15, "store.sh garage"),
        other_store("seaweedfs", 15, "store.sh seaweedfs"),
        other_store("azurite", 25, "store.sh azurite"),
        other_store("google", 15, "store.sh google"),
        command("store-power-cut", &[Release], 2, "e2e/checks/store-power-cut.sh"),
        command("store-full", &[Release], 1, "e2e/checks/store-full.sh").needs("test-programs"),
        served("postgres-16", &[Release], 30, SERVERS, &with_16).with("conda-postgres.sh 16"),
        served("postgres-18", &[Release], 3, ("--lib --test agent", Included), with_18).with("conda-postgres.sh 18"),
        wal_of_version("wal-15", "version.sh 15"),
        wal_of_version("wal-16", "version.sh 16"),
        wal_of_version("wal-17", "version.sh 17"),
        wal_of_version("wal-18", "version.sh 18"),
        wal_of_version("wal-19", "version.sh 19"),
    ]
}

#[rustfmt::skip]
fn on_kubernetes() -> Vec<Part> {
    let main = "test(/^alone::failover_required::/) | test(/^together::backup_restore::/) | test(/^together::replica_from_backup::/)";
    let manual = "test(/^together::manual::/)";
    // The first needs a feature gate of the API server, the next two the nodes' folders and disks, and the others a way from the pods to the test.
    let embedded = "test(/^together::(job_pods::a_container_beside_|platforms::volumes::a_test_restore_|restore_in_place::a_volume_that_|azure::|google::)/)";
    let others = format!("not ({main} | {manual} | {embedded} | test(/^(gitops|alone::cloudnative_pg|together::version_19)::/) | test(/::on_request_/))");
    let (alone, together) = (format!("test(/^alone::/) & {others}"), format!("not test(/^alone::/) & {others}"));
    let each_version = format!("{main} | test(/^alone::create::/)
        | test(/^together::(restore_in_place|restore_on_create|incremental|verification|scripts)::/) - {embedded}");
    let to_19 = "test(/^together::version_19::/) | test(/^together::extensions::a_vector_/)";
    vec![
        command("charts", &[Main, Release], 1, "make chart-check").needs("cluster-up").on(Shared),
        e2e("e2e-main", &[Main, Release], 6, LOCAL, main),
        fault_part("faults-main", &[Main], 3, "pods-deleted-in-turn-off power-cut-single"),
        e2e("manual", &[Release], 5, LOCAL, manual).needs("load-former load-pgvector").reading_pages(),
        command("crds", &[Release], 2, "make crds-e2e").needs("cluster-up").on(Shared),
        command("foreign", &[Release], 1, "e2e/checks/foreign.sh").needs("cluster-up").with(LOCAL).on(Shared),
        command("store-chart", &[Release], 8, "e2e/checks/store-chart.sh").needs("test-cluster").with(EMBEDDED).on(Shared),
        e2e("e2e", &[Release], 100, LOCAL, &together).needs(ALL_IMAGES),
        // These tests leave a core free, so a part on another cluster can run beside them.
        e2e("e2e-alone", &[Release], 60, LOCAL, &alone).needs(ALL_IMAGES).together(1),
        e2e("e2e-embedded", &[Release], 6, EMBEDDED, embedded).needs("stores"),
        e2e("gitops", &[Release], 15, LOCAL, "test(/^gitops::/)").needs("load-pooler").with("argocd.sh"),
        e2e("cloudnative-pg", &[Release], 8, LOCAL, "test(/^alone::cloudnative_pg::/)").with("cloudnative-pg.sh").on(Own),
        e2e("e2e-15", &[Release], 15, LOCAL, &each_version).variable(VERSION, "15").needs("load-pooler"),
        e2e("e2e-16", &[Release], 5, LOCAL, main).variable(VERSION, "16"),
        e2e("e2e-18", &[Release], 15, LOCAL, &each_version).variable(VERSION, "18").needs("load-pooler"),
        e2e("e2e-19", &[Release], 15, LOCAL, &each_version).variable(VERSION, "19").needs("load-pooler"),
        e2e("e2e-18-to-19", &[Release], 6, LOCAL, to_19).variable(VERSION, "18").needs("load-18-to-19"),
        e2e("ipv6", &[Release], 6, LOCAL, main).variable("PGHERD_IP_FAMILY", "6").variable("PGHERD_ENGINE", "embedded").on(Own),
        // Under emulation, the unoptimised agent misses its Lease when memory is short.
        e2e("cgroup-v2", &[Release], 15, LOCAL, "test(/^alone::runaway::on_request_/)")
            .needs("load-release").variable("PGHERD_E2E_PROFILE", "release").with("cgroup-v2.sh"),
    ]
}

/// The models, other platforms, and other people's programs.
#[rustfmt::skip]
fn elsewhere() -> Vec<Part> {
    // The model is too slow without the optimiser.
    let model = ("--test model --config profile.dev.package.pgherd-core.opt-level=3", Included);
    vec![
        simulation("sim", &[Release], 25, "all()", "11", "50"),
        suite("model", &[Release], 8, model, "binary(=model) - test(/^deep::/)"),
        suite("model-deep", &[Release], 60, model, "binary(=model) & test(/^deep::/)"),
        served("arm64", &[Release], 15, ALL_OF_BACKUPS, "binary(=streams) & test(/^arm64::/)")
            .needs("samples").on(Shared).with("released.sh").with("arm64.sh").with("postgres-17.sh"),
        command("mac", &[Release], 10, "make mac-check"),
        // This is not in `lint`, because go vet first reads all of Kubernetes' client library.
        command("go-lint", &[Release], 6, "e2e/cluster/build.sh --lint"),
        command("scale", &[Release], 1, "make scale-check").needs("test-packages"),
        command("health-checks", &[Release], 2, "make health-checks"),
        command("clients", &[Release], 12, "make e2e-clients").needs("test-cluster").on(Shared),
        command("lost-node", &[Release], 12, "make e2e-lost-node").needs("test-cluster load-pooler").with(EMBEDDED).on(Own),
        command("debezium", &[Release], 10, "make e2e-debezium").needs("test-cluster").with(EMBEDDED).on(Shared),
        command("dashboard", &[Release], 6, "make e2e-dashboard").needs("test-cluster load-pooler").on(Shared),
        command("publish", &[Release], 8, "make e2e-publish").needs("test-cluster release").with(EMBEDDED).on(Own),
    ]
}

#[rustfmt::skip]
fn by_hand() -> Vec<Part> {
    // The exceptions write large amounts of valid data and read it back. They try no damaged input, and many cases would take an hour.
    let fuzz = "(binary(=protocol) | binary(=decisions) & test(/^props_text::/) | binary(=streams) & test(/^(hostile|mutations)::/)
          | kind(lib) & test(/(^|::)(catalog|wal|losses|format|replication|restore|local|postgres::control)::/))
        - test(/(^|::)(copy_data_comes_through|any_input_comes_back|any_run_of_chunks|whatever_the_pieces)/)
        - test(/(^|::)(files_come_back|chunks_put_together|an_archive_comes_back|the_parts_of_a_file)/)";
    vec![
        e2e("e2e-by-name", BY_HAND, 3, LOCAL, "not (test(/^(gitops|alone::cloudnative_pg)::/) | test(/::on_request_/))").needs("load-former load-pgvector load-pooler"),
        suite("fuzz", BY_HAND, 30, ("--tests --test streams", LeftOut), fuzz).options("--profile fuzz"),
    ]
}

const SERVERS: Programs = ("--test agent --test streams --test verification", LeftOut);
const ALL_OF_AGENT: Programs = ("--test agent", Included);
const ALL_OF_BACKUPS: Programs = ("--test streams --test verification", Included);

/// The part also runs on kind.
const LOCAL: &str = "test-cluster.sh local";
/// The part is skipped on kind.
const EMBEDDED: &str = "test-cluster.sh embedded";
const VERSION: &str = "PGHERD_E2E_POSTGRES";
const ALL_IMAGES: &str = "load-former load-pgvector load-pooler load-postgis stores";

fn choose((programs, ignored): Programs, filter: &str) -> Tests {
    Tests { programs, ignored, filter: filter.to_owned() }
}

fn command(name: &'static str, sets: &'static [Set], cost: u64, line: &'static str) -> Part {
    Part::new(name, sets, cost, Work::Command(line))
}

fn suite(name: &'static str, sets: &'static [Set], cost: u64, programs: Programs, filter: &str) -> Part {
    Part::new(name, sets, cost, Work::Suite(choose(programs, filter))).needs("test-packages")
}

/// A suite with PostgreSQL and MinIO.
fn served(name: &'static str, sets: &'static [Set], cost: u64, programs: Programs, filter: &str) -> Part {
    suite(name, sets, cost, programs, filter).needs("first-store")
}

fn slow_tests(name: &'static str, cost: u64, programs: Programs, filter: &str) -> Part {
    let work = Work::EachTest(choose(programs, filter));
    Part::new(name, &[Release], cost, work).needs("test-packages first-store").options("--profile slow")
}

/// The parts `with-postgres` and `slow` load the hard databases on the machine's own PostgreSQL.
fn hard_databases(name: &'static str, wrapper: &'static str) -> Part {
    let filter =
        "kind(lib) & test(/::with_postgres::hard::/) | binary(=agent) & test(/^(hard_databases|migrations::hard)::/)";
    slow_tests(name, 20, ("--lib --test agent", Included), filter).with(wrapper)
}

/// Repeats the tests of backups on another store. A test that needs a certain store has `on_STORE` in its name.
fn other_store(name: &'static str, cost: u64, wrapper: &'static str) -> Part {
    let filter = format!(
        "(binary(=streams) | binary(=verification))
        & (test(/::on_{name}(::|_)/) | not test(/::on_(minio|versitygw|garage|seaweedfs|azurite|google|request)(::|_)/))
        - test(/^memory::/) - test(/^losses::a_million_/)"
    );
    served(name, &[Release], cost, ALL_OF_BACKUPS, &filter).with(wrapper)
}

/// Compares pgherd's readers with the headers of one version of PostgreSQL, and with the WAL that it writes.
fn wal_of_version(name: &'static str, wrapper: &'static str) -> Part {
    let filter = "binary(=streams) & test(/^(headers|crashes|noted_breaks|incremental::compared)::/)";
    served(name, &[Release], 1, ALL_OF_BACKUPS, filter).with(wrapper)
}

fn simulation(
    name: &'static str,
    sets: &'static [Set],
    cost: u64,
    filter: &str,
    first_seed: &'static str,
    seeds: &'static str,
) -> Part {
    suite(name, sets, cost, ("--test sim", Included), &format!("binary(=sim) & ({filter})"))
        .variable("PGHERD_SIM_FIRST", first_seed)
        .variable("PGHERD_SIM_SEEDS", seeds)
        .with("all-processors.sh")
}

fn e2e(name: &'static str, sets: &'static [Set], cost: u64, cluster: &'static str, filter: &str) -> Part {
    let tests = choose(("--test e2e", Included), &format!("binary(=e2e) & ({filter})"));
    Part::new(name, sets, cost, Work::EachTest(tests)).needs("test-cluster").with(cluster).on(Shared).together(3)
}

fn fault_part(name: &'static str, sets: &'static [Set], cost: u64, arguments: &'static str) -> Part {
    let work = Work::Program { name: "faults", arguments };
    Part::new(name, sets, cost, work).needs("test-cluster").with(EMBEDDED).on(Shared)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::part::split;

    #[test]
    fn each_part_has_a_name_of_its_own() {
        let parts = list_parts();
        assert_eq!(parts.iter().map(|part| part.name).collect::<BTreeSet<_>>().len(), parts.len());
    }

    #[test]
    fn each_goal_and_each_wrapper_exists() {
        // cargo runs a test in the folder of its package.
        let makefile = std::fs::read_to_string("../../Makefile").unwrap();
        let goals: Vec<_> = makefile.lines().filter_map(|line| line.strip_prefix(".PHONY:")).flat_map(split).collect();
        for part in list_parts() {
            let command = if let Work::Command(line) = part.work { line.strip_prefix("make ") } else { None };
            for goal in part.needs.iter().copied().chain(command) {
                assert!(goals.iter().any(|known| known == goal), "{}: the Makefile has no goal {goal}", part.name);
            }
            for script in part.wrappers.iter().map(|wrapper| format!("../with/{}", split(wrapper)[0])) {
                assert!(std::fs::exists(&script).unwrap(), "{}: there is no {script}", part.name);
            }
        }
    }

    #[test]
    fn a_misspelt_part_is_refused_with_the_names_that_exist() {
        let parts = list_parts();
        let error = find_parts(&parts.iter().collect::<Vec<_>>(), &["model".into(), "modle".into()]).unwrap_err();
        assert!(matches!(error, Error::UnknownPart { name, known } if name == "modle" && known.contains("model")));
    }
}
