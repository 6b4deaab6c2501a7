#!/usr/bin/env bash
# lint.sh : runs each language's linter and type checker on the client programs. They need the client libraries, so `make lint` leaves them out.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

"$CLIENTS/install.sh"
need_packages rubocop
export PATH=$CACHE/go-$GO_VERSION/bin:$INSTALLED/venv/bin:$PATH
cd "$INSTALLED/sources"

(cd python && ruff check --quiet && ruff format --check --quiet && mypy .)
(cd node && npx --no -- oxlint --deny-warnings ./*.js && npx --no -- tsc --project .)
rubocop --lint --format quiet ruby
javac -Xlint:all -Werror -cp "$INSTALLED/java/postgresql-$PGJDBC_VERSION.jar" -d "$INSTALLED/java/classes" java/*.java
UNFORMATTED=$("$(go env GOROOT)/bin/gofmt" -l go)
[ -z "$UNFORMATTED" ] || die "run gofmt -w on: $UNFORMATTED"
go vet -C go ./...
cargo clippy --quiet --manifest-path rust/Cargo.toml --target-dir "$INSTALLED/target" -- -D warnings
