//! The command line means what the help says.

use clap::CommandFactory;

use super::*;

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(line.split(' '))
}

#[test]
fn flags_stand_before_or_behind_the_verb() {
    let cli = parse("pgherd -n prod status shop --as ann --timeout 1m30s --request-timeout 5").unwrap();
    assert_eq!(cli.connection.to_arguments(), ["-n", "prod", "--as", "ann"]);
    assert_eq!(cli.timeout, Some(Duration::from_secs(90)));
    assert_eq!(cli.connection.request_timeout, Some(Duration::from_secs(5)));
}

#[test]
fn names_may_have_their_kind_and_the_verbs_of_other_plugins_are_understood() {
    for line in
        ["move pgc/shop pod/shop-1", "promote postgrescluster.pgherd.dev/shop shop-1", "switchover shop po/shop-1"]
    {
        let Some(Verb::Switchover { change, pod, .. }) = parse(&format!("pgherd {line}")).unwrap().verb else {
            panic!("{line}")
        };
        assert_eq!((change.name.as_str(), pod.as_deref()), ("shop", Some("shop-1")));
    }
    assert!(parse("pgherd status pod/shop-1").is_err() && parse("pgherd status pgc/../x").is_err());
    assert!(matches!(parse("pgherd list -A").unwrap().verb, Some(Verb::List { all_namespaces: true })));
}

#[test]
fn wrong_calls_exit_with_2() {
    for line in [
        "status",
        "status ../secrets",
        "move shop --force",
        "check",
        "check shop -f shop.yaml",
        "restore shop",
        "look shop --take-back 1:0/8",
        "undo shop 1:0/8 --take-back --dry-run",
        "restore shop --to 10:21 --database app --in-place",
        "restore shop --to 10:21 --database app --into copy",
        "restore shop --to 10:21 --database app --let-postgres-try",
        "take-over shop --reached 10:21 --from-context south",
        "take-over shop --handover pgherd1-A --from-namespace south",
        "take-over shop --strict",
        "take-over shop --sync-context hub",
        "move-in shop --max-pause 0",
        "--timeout=-1s",
        "-o xml",
        "restore shop --to latest --timeline 00000010",
        "restore shop --to latest --timeline +0",
    ] {
        assert_eq!(parse(&format!("pgherd {line}")).unwrap_err().exit_code(), 2, "{line}");
    }
}

/// What the line asks for. An undo is a kind of look.
fn read_request(line: &str) -> String {
    match parse(&format!("pgherd {line}")).unwrap().verb.unwrap() {
        Verb::Undo(call) => format!("{:?}", Verb::Look(call.to_look().unwrap())),
        verb => format!("{verb:?}"),
    }
}

#[test]
fn each_other_spelling_asks_for_the_same() {
    for (old, new) in [
        ("move shop --yes", "switchover shop --yes"),
        ("promote shop shop-1 --force --confirm shop", "switchover shop shop-1 --force --confirm shop"),
        ("get -A", "list -A"),
        ("ls", "list"),
        ("look shop --since 7d", "undo shop --since 7d"),
        ("look shop --undo last --dry-run", "undo shop last --dry-run"),
        (
            "look shop --undo 1:0/8..1:0/10 --merge --neighbours all --min-rows 5 -y",
            "undo shop 1:0/8..1:0/10 --merge --neighbours all --min-rows 5 -y",
        ),
    ] {
        assert_eq!(read_request(old), read_request(new));
    }
}

#[test]
fn the_help_of_each_verb_has_an_example_that_can_be_typed() {
    for verb in Cli::command().get_subcommands().filter(|verb| !verb.is_hide_set()) {
        let help = verb.get_after_help().unwrap_or_else(|| panic!("{verb} has no example")).to_string();
        assert!(help.contains(&format!("kubectl pgherd {verb}")), "{help}");
        for example in help.lines().skip(1) {
            parse(example.trim_start_matches("  kubectl ")).unwrap();
        }
    }
}

#[test]
fn the_verb_of_another_tool_gets_a_hint_for_the_cluster_that_was_named() {
    let hint = |line: &str| find_hint(&parse(line).unwrap_err(), line.split(' ').map(String::from));
    for (line, words) in [
        ("pgherd logs cluster shop", "pgherd.dev/cluster=shop -c postgres"),
        ("pgherd -n prod log pgc/shop -f", "pgherd.dev/cluster=shop -c postgres --prefix -n prod"),
        ("pgherd hibernate on -n prod shop", "kubectl scale pgc shop --replicas=0 -n prod"),
        ("pgherd fencing off shop", "starts the instances again: kubectl scale pgc shop --replicas=NUMBER"),
        ("pgherd reinit", "kubectl pgherd rebuild CLUSTER POD"),
    ] {
        assert!(hint(line).unwrap().contains(words), "{line}: {:?}", hint(line));
    }
    assert_eq!(hint("pgherd staus shop"), None, "clap suggests the similar verb");
}

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");

#[test]
fn the_manual_teaches_no_verb_or_flag_that_the_help_hides() {
    let (cli, commands) = (Cli::command(), regex::Regex::new(r"kubectl pgherd ([a-z-]+)([^`|\n]*)").unwrap());
    let pages = walkdir::WalkDir::new(DOCS).into_iter().map(|entry| entry.unwrap().into_path());
    for page in pages.filter(|path| path.extension().is_some_and(|ending| ending == "md")) {
        for found in commands.captures_iter(&std::fs::read_to_string(&page).unwrap()) {
            let (line, [name, rest]) = found.extract();
            let Some(verb) = cli.find_subcommand(name) else { continue };
            let mut hidden = verb.get_arguments().filter(|flag| flag.is_hide_set()).filter_map(clap::Arg::get_long);
            let has_hidden_flag = hidden.any(|flag| rest.split(' ').any(|word| word.strip_prefix("--") == Some(flag)));
            assert!(verb.get_name() == name && !verb.is_hide_set() && !has_hidden_flag, "{}: {line}", page.display());
        }
    }
}

#[test]
fn the_reference_of_the_commands_is_their_help() {
    let mut page =
        "<!-- Generated from the plugin's help by `make commands`. Do not edit. -->\n# Command reference\n\n\
        This is the help of [the kubectl plugin](plugin.md). The options of the first section apply to every command.\n"
            .to_owned();
    let cli = Cli::command();
    let verbs = cli.get_subcommands().filter(|verb| !verb.is_hide_set());
    let verbs = verbs.map(|verb| {
        (verb.get_name(), verb.clone().bin_name(format!("kubectl pgherd {}", verb.get_name())).disable_help_flag(true))
    });
    for (heading, mut command) in [("All commands", cli.clone())].into_iter().chain(verbs) {
        let help = command.render_help().to_string();
        let lines: Vec<&str> = help.trim().lines().map(str::trim_end).collect();
        page.push_str(&format!("\n## {heading}\n\n```text\n{}\n```\n", lines.join("\n")));
    }
    let path = std::path::Path::new(DOCS).join("commands.md");
    if std::env::var_os("PGHERD_WRITE_COMMANDS").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == page, "the help has changed: run make commands");
}
