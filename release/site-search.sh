#!/usr/bin/env bash
# site-search.sh : searches the site that site.sh has built for common terms, in a real browser.
# The page with the answer must be among the first three results.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

START=$(realpath -m "$TARGET/site/index.html")
[ -f "$START" ] || die "the site is not built: run release/site.sh"
BROWSER=$(type -P google-chrome || type -P chromium) || die "a browser is missing: install Chrome, or the package chromium"
PROFILE=$(mktemp -d)
trap 'rm -rf "$PROFILE"' EXIT

# Virtual time stands still while the index loads, so a slow machine gets the same results.
FLAGS=(--headless --disable-gpu --no-first-run --disable-background-networking --disable-component-update --disable-sync
  --user-data-dir="$PROFILE" --virtual-time-budget=10000 --dump-dom)
# Chromium refuses to start its sandbox as root.
[ "$EUID" != 0 ] || FLAGS+=(--no-sandbox)

failures=0
# expect_result TERM PAGE : PAGE is the name of a file in docs, without its ending.
expect_result() {
  local page results
  page=$("$BROWSER" "${FLAGS[@]}" "file://$START?search=${1// /%20}" 2>"$PROFILE/log") || die "the browser failed: $(tail -n 5 "$PROFILE/log")"
  results=$(sed 's/<a /\n/g' <<<"$page" | sed -n 's/^href="\([^"?]*\)?highlight=.*/\1/p' | sed -n 1,3p | xargs)
  if [[ " $results " = *" docs/$2.html "* ]]; then
    echo "ok      $1: $results"
  else
    echo "FAILED  $1: docs/$2.html is not among these: $results"
    failures=$((failures + 1))
  fi
}

expect_result "RPO" high-availability
expect_result "RTO" high-availability
expect_result "high availability" high-availability
expect_result "split brain" high-availability
expect_result "switchover" operate
expect_result "change bucket" operate
expect_result "encryption at rest" volumes
expect_result "PITR" restore
expect_result "CloudNativePG" cloudnative-pg
expect_result "backup" backup
expect_result "upgrade" upgrade
expect_result "pgbouncer" pooler
expect_result "storageClassName" api
expect_result "maxReplicaLag" api
expect_result "IRSA" object-stores
expect_result "air-gapped" install
[ "$failures" = 0 ] || die "$failures searches miss their page. Use each term in the heading or the text that answers it"
