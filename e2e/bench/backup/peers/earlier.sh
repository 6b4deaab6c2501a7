# shellcheck shell=bash
# The pgherd of the commit FROM, with its defaults.
version() { pgherd-earlier --version; }
backup() { pgherd-earlier backup --location keys/earlier.json --host "$PGHOST" --tls-ca "$PGSSLROOTCERT"; }
restore() { pgherd-earlier restore --location keys/earlier.json --target "$RESTORED"; }
