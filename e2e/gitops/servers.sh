#!/usr/bin/env bash
# servers.sh FOLDER LOGS : runs Redis, and Argo CD's repo server and controller, until one of them ends. e2e/with/argocd.sh starts this in a
# network of its own, and puts `kubeconfig` and `api.sock` into FOLDER. The file `ready` appears there once the servers answer.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
FOLDER=$1 LOGS=$2

export KUBECONFIG=$FOLDER/kubeconfig HOME=$FOLDER TMPDIR=$FOLDER ARGOCD_FAKE_IN_CLUSTER=true ARGOCD_GPG_ENABLED=false
export ARGOCD_PLUGINSOCKFILEPATH=$FOLDER/empty ARGOCD_TLS_DATA_PATH=$FOLDER/empty ARGOCD_SSH_DATA_PATH=$FOLDER/empty
mkdir "$FOLDER/empty"
ip link set lo up

socat TCP-LISTEN:6443,bind=127.0.0.1,fork,backlog=256 "UNIX-CONNECT:$FOLDER/api.sock" 2>>"$LOGS/socat.log" &
redis-server --bind 127.0.0.1 --save '' >"$LOGS/redis.log" 2>&1 &
ARGOCD_BINARY_NAME=argocd-repo-server argocd --redis 127.0.0.1:6379 --disable-tls >"$LOGS/repo-server.log" 2>&1 &
until_ok 60 "the repo server" curl -fsS http://127.0.0.1:8084/healthz
ARGOCD_BINARY_NAME=argocd-application-controller argocd --namespace argocd --redis 127.0.0.1:6379 --repo-server 127.0.0.1:8081 \
  --repo-server-plaintext --commit-server 127.0.0.1:8086 --app-resync 30 --app-resync-jitter 0 --persist-resource-health \
  >"$LOGS/controller.log" 2>&1 &
until_ok 60 "the controller" curl -fsS http://127.0.0.1:8082/healthz
touch "$FOLDER/ready"
wait -n
die "a server of Argo CD has ended: see $LOGS"
