#!/usr/bin/env bash
# lint-workflows.sh : checks the files in .github/workflows with actionlint, which also runs shellcheck on their commands.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# Debian has no package of actionlint, and `make test` must work without conda.
if [ -z "$CONDA" ] && ! command -v actionlint >/dev/null; then
  echo "skipped: checking the workflows needs actionlint, or micromamba to download it"
  exit 0
fi
need_tool actionlint 1.7.12 "go install github.com/rhysd/actionlint/cmd/actionlint@latest"
actionlint .github/workflows/*.yaml
