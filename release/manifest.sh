#!/usr/bin/env bash
# manifest.sh FILE [IMAGE] : renders the chart for `kubectl apply`. It writes the whole file or none, and fetches helm if there is none.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

OUT=$1 IMAGE=${2:-localhost/pgherd:dev}
[[ $IMAGE =~ ^([a-z0-9][a-z0-9._:/-]*):([A-Za-z0-9_][A-Za-z0-9._-]*(@sha256:[0-9a-f]{64})?)$ ]] ||
  die "IMAGE=$IMAGE is no image with a tag: write it as registry.example.com/pgherd:$VERSION"
VALUES=image.repository=${BASH_REMATCH[1]},image.tag=${BASH_REMATCH[2]}
need_helm
mkdir -p "$(dirname "$OUT")"
trap 'rm -f "$OUT.tmp"' EXIT
printf 'apiVersion: v1\nkind: Namespace\nmetadata:\n  name: pgherd-system\n' >"$OUT.tmp"
# An older helm would assume a Kubernetes that the chart refuses.
helm template pgherd charts/pgherd --namespace pgherd-system --kube-version 1.33.0 --set-string "$VALUES" >>"$OUT.tmp"
mv "$OUT.tmp" "$OUT"
echo "wrote $OUT, for $IMAGE"
