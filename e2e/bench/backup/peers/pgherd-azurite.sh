# shellcheck shell=bash
# pgherd, with its defaults, and with Azurite as its store.
version() { pgherd --version; }
backup() { pgherd backup --location keys/pgherd-azurite.json --host "$PGHOST" --tls-ca "$PGSSLROOTCERT"; }
restore() { pgherd restore --location keys/pgherd-azurite.json --target "$RESTORED"; }
