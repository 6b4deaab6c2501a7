#!/usr/bin/env bash
# health.sh : what Argo CD makes of objects by the script in examples/argocd/health-checks.yaml. Each file in tests/health is an object as the operator
# leaves it; its name begins with the health that is to come out.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

OUT=$(mktemp -d)
trap 'rm -rf "$OUT"' EXIT

# Argo CD runs Lua 5.1.
if ! command -v lua5.1 >/dev/null; then
  (cd "$OUT" && apt-get download -q -o APT::Sandbox::User=root lua5.1 >/dev/null && dpkg -x lua5.1_*.deb package)
  export PATH="$PATH:$OUT/package/usr/bin"
fi
sed -n '/&health |$/,/^  [^ ]/{/^    /s/^    //p}' ../../examples/argocd/health-checks.yaml >"$OUT/health.lua"
[ -s "$OUT/health.lua" ] || { echo "error: health-checks.yaml has no script" >&2; exit 1; }

# Argo CD lets a script have no libraries beyond these.
cat >"$OUT/run.lua" <<'LUA'
local environment = {ipairs = ipairs, pairs = pairs, obj = assert(loadfile(arg[2]))()}
local health = setfenv(assert(loadfile(arg[1])), environment)()
print(health.status .. ": " .. health.message)
LUA

failed=0
for object in health/*.json; do
  jq -r 'def lua: if type == "object" then "{" + (to_entries | map("[\(.key | tojson)]=\(.value | lua)") | join(",")) + "}"
    elif type == "array" then "{" + (map(lua) | join(",")) + "}" elif . == null then "nil" else tojson end; "return " + lua' \
    "$object" >"$OUT/object.lua"
  said=$(lua5.1 "$OUT/run.lua" "$OUT/health.lua" "$OUT/object.lua")
  expected=$(basename "$object" .json)
  if [ "${said%%:*}" != "${expected%%-*}" ]; then
    echo "FAILED $object: $said" >&2
    failed=$((failed + 1))
  fi
done
echo "health: $(find health -name '*.json' | wc -l) objects, $failed failed"
[ "$failed" = 0 ]
