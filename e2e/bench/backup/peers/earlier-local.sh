# shellcheck shell=bash
# The pgherd of the commit FROM, reading the data directory itself.
version() { pgherd-earlier --version; }
backup() { pgherd-earlier backup --location keys/earlier-local.json --local /work/data --host "$PGHOST"; }
restore() { pgherd-earlier restore --location keys/earlier-local.json --target "$RESTORED"; }
