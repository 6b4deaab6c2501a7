#!/bin/sh
# Creates the store's Secrets, unless they exist. It never reads or replaces a Secret.
#   KEYS_SECRET, TLS_SECRET  the names; an empty one is left out
#   SERVICE, NAMESPACE       the store's address
set -eu
account=/var/run/secrets/kubernetes.io/serviceaccount
cd "$(mktemp -d)"

# create_secret NAME TYPE FILE...
create_secret() {
  name=$1 type=$2 separator=
  shift 2
  {
    printf '{"metadata": {"name": "%s"}, "type": "%s", "data": {' "$name" "$type"
    for file in "$@"; do
      printf '%s"%s": "%s"' "$separator" "$file" "$(openssl base64 -A -in "$file")"
      separator=,
    done
    printf '}}'
  } >secret.json
  printf 'Authorization: Bearer %s' "$(cat $account/token)" >authorization
  status=$(curl --silent --show-error --noproxy '*' --max-time 30 --cacert $account/ca.crt --header @authorization \
    --header 'Content-Type: application/json' --data-binary @secret.json --output answer.json --write-out '%{http_code}' \
    "https://kubernetes.default.svc/api/v1/namespaces/$NAMESPACE/secrets")
  case $status in
    201) echo "The Secret $name was created." ;;
    409) echo "The Secret $name exists, and stays as it is." ;;
    *)
      echo "error: Kubernetes refused the Secret $name with the status $status: $(cat answer.json)" >&2
      exit 1
      ;;
  esac
}

# write_certificate NAME EXTENSIONS SIGNING-FLAG... : writes NAME.key and NAME.crt.
write_certificate() {
  name=$1
  printf '%b\n' "$2" >extensions
  shift 2
  openssl req -new -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=pgherd-store $name" -keyout "$name.key" -out request
  openssl x509 -req -sha256 -days 3650 -in request -extfile extensions -out "$name.crt" "$@"
}

if [ -n "$KEYS_SECRET" ]; then
  access=$(openssl rand -hex 10)
  secret=$(openssl rand -hex 20)
  printf %s "$access" >accessKeyId
  printf %s "$secret" >secretAccessKey
  create_secret "$KEYS_SECRET" Opaque accessKeyId secretAccessKey
fi
if [ -n "$TLS_SECRET" ]; then
  # The CA's key ends with this pod, so nobody can sign another certificate with it.
  write_certificate ca 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign' -signkey ca.key
  write_certificate tls "extendedKeyUsage=serverAuth\nsubjectAltName=DNS:$SERVICE.$NAMESPACE.svc,DNS:localhost" -CA ca.crt -CAkey ca.key -CAcreateserial
  create_secret "$TLS_SECRET" kubernetes.io/tls tls.crt tls.key ca.crt
fi
