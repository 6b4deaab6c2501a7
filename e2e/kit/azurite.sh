#!/usr/bin/env bash
# azurite.sh : installs Azurite, Microsoft's emulator of Azure Blob Storage, into pgherd's cache. package-lock.json pins every
# package. It starts nothing: each test starts its own server on loopback.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

SOURCE=$CHECKOUT/e2e/kit
# Root runs some tests as the user postgres, which can't enter root's home.
if [ "$EUID" = 0 ]; then FOLDER=/var/cache/pgherd/azurite; else FOLDER=$CACHE/azurite; fi

mkdir -p "$CACHE/log" "${FOLDER%/*}"
exec 9>"$CACHE/azurite.lock"
flock 9
command -v npm >/dev/null || need_packages nodejs npm
if cmp -s "$SOURCE/package-lock.json" "$FOLDER/package-lock.json"; then exit 0; fi
rm -rf "$FOLDER" "$FOLDER.tmp"
mkdir "$FOLDER.tmp"
cp "$SOURCE"/package{,-lock}.json "$FOLDER.tmp"
with_heartbeat "Azurite from npm" "$CACHE/log/azurite.log" npm ci --prefix "$FOLDER.tmp" --ignore-scripts --no-audit --no-fund
mv "$FOLDER.tmp" "$FOLDER"
