#!/usr/bin/env bash
# look-ups.sh : names each default image and PostgreSQL branch that must be looked up before a release. It needs no network.
# The list comes from the charts' values. A unit test of operator/controllers/src/settings.rs keeps the operator's own default equal to them.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# An image is any value with a registry, a path and a tag. pgherd's own image has no tag there.
IMAGES=$(grep -HoP '^[^#]*?: +"?\K[a-z0-9-]+(\.[a-z0-9-]+)+/[a-z0-9._/-]+:[\w.@:-]+' charts/*/values.yaml) || die "the charts name no image"
RELEASES=$(grep -oP '/postgres:\K\d+\.\d+' <<<"$IMAGES") || die "the charts name no release of PostgreSQL"

echo "Before a release, look up whether these default images have a newer tag (docs/developers/releases.md):"
while IFS=: read -r file image; do printf '  %-48s in %s\n' "$image" "$file"; done <<<"$IMAGES"
echo "Also read what these branches of PostgreSQL have got since the default release:"
while IFS=. read -r major minor; do echo "  REL_${major}_STABLE since REL_${major}_$minor"; done <<<"$RELEASES"
