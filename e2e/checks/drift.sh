#!/usr/bin/env bash
# drift.sh CRDGEN : fails if a generated file is not what its source says, if the status has grown, or if the product names a release that it no longer supports.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

fail() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

"$1" --check crds docs/api.md charts/postgres-cluster/values.schema.json
diff <(cd crds && cat ./*.yaml) <(cd charts/pgherd/files/crds && cat ./*.yaml) >/dev/null ||
  fail "charts/pgherd/files/crds differs from crds: run \`make chart\`"
cmp -s charts/pgherd/values.yaml charts/pgherd/files/defaults.yaml ||
  fail "charts/pgherd/files/defaults.yaml differs from values.yaml: run \`make chart\`"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
for chart in charts/*/Chart.yaml; do
  [ "$(grep -cxE "(version|appVersion): $version" "$chart")" = 2 ] || fail "$chart is not of version $version: run \`make chart\`"
done

# A user has to learn each condition and each word, so a new one takes the place of an old one.
conditions=$(grep -c '^pub const [A-Z_]*: &str' crds/src/v1alpha1/conditions.rs)
[ "$conditions" -le 54 ] || fail "there are $conditions conditions, and at most 54 are allowed: merge some"
words=$(grep -o '<a id=' docs/status-words.md | wc -l)
[ "$words" -le 358 ] || fail "there are $words status words, and at most 358 are allowed: merge some that never need the user"

previous=$(sed -nE 's/^## ([0-9.]+)(,.*)?$/\1/p' CHANGELOG.md | sed -n 2p)
grep -qF "OLDEST_SUPPORTED: [u32; 3] = [${previous//./, }];" operator/core/src/agent_api/version.rs ||
  fail "the previous release in CHANGELOG.md is $previous: set OLDEST_SUPPORTED in operator/core/src/agent_api/version.rs to it"
# These files explain stored data that only the release which wrote it can identify.
readers='crds/src/reasons/table.rs|crds/src/v1alpha1/postgres_cluster/migration.rs|operator/core/src/moving/ssl_mode.rs'
# The tests in a file begin with its first test module, and may name any release.
named=$(find operator crds/src -name '*.rs' -o -name '*.sql' | grep -vE "^($readers)$|/tests?[/.]|_tests\.rs$|/with_postgres" |
  PREVIOUS=$previous xargs perl -ne '
    my (undef, $oldest) = split /\./, $ENV{PREVIOUS};
    print "$ARGV:$.: $_" if grep { $_ < $oldest } /(?<![\w.])0\.([1-9]\d*)\.\d+(?!\.?\d)/g;
    close ARGV if eof || /^\s*mod (tests|with_postgres) \{/')
[ -z "$named" ] || fail "these lines name a release before $previous. Delete the code for it, or describe the stored format instead:
$named"
echo "crds, charts, releases: current"
