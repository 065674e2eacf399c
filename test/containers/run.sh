#!/usr/bin/env bash
# test/containers/run.sh ARCHIVE
#
# Runs the `docker run` commands of the documentation and compose.yaml, and checks that new
# containers have the entries of the old ones. ARCHIVE is the output of `docker save jackdaw:dev`.
# The commands use fixed ports and volumes, so the test starts its own daemon in a network namespace.
# Needs root, dockerd, docker, docker-compose, ip, curl and redis-cli.
set -Eeuo pipefail
archive=$(realpath "${1:?usage: test/containers/run.sh ARCHIVE}")
[ -n "${IN_NAMESPACE:-}" ] || IN_NAMESPACE=1 exec unshare --net --mount "$0" "$archive"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
trap 'echo "FAIL line $LINENO: $BASH_COMMAND"' ERR

work=$(mktemp -d)
export DOCKER_HOST=unix://$work/socket COMPOSE_PROJECT_NAME=test
ip link set lo up
dockerd --host "$DOCKER_HOST" --data-root "$work/data" --exec-root "$work/exec" --pidfile "$work/pid" &>"$work/log" &
trap 'kill $!; wait; rm -rf "$work"' EXIT

# eventually OUTPUT COMMAND...: waits up to a minute until the command prints OUTPUT.
eventually() {
  local deadline=$((SECONDS + 60)) said
  until said=$("${@:2}" 2>&1) && [ "$said" = "$1" ]; do
    [ "$SECONDS" -lt "$deadline" ] || { echo "${*:2} prints '$said', not '$1'" && return 1; }
    sleep 0.5
  done
}

# in_container ARGUMENTS OUTPUT COMMAND...: `eventually` while a new container runs.
in_container() {
  local container arguments
  read -ra arguments <<<"$1"
  container=$(docker run --detach "${arguments[@]}")
  eventually "${@:2}" || { docker logs "$container" && return 1; }
  docker stop "$container" >/dev/null
  docker rm "$container" >/dev/null
}

eventually '' docker ps --quiet || { cat "$work/log" && exit 1; }
docker load --quiet --input "$archive"

commands=$(grep --recursive --no-filename '^docker run ' README.md docs | sort --unique)
while read -r command; do
  in_container "${command#docker run }" OK redis-cli SET key value
  in_container "${command#docker run }" value redis-cli GET key
  docker volume rm jackdaw >/dev/null
  echo "ok    $command"
done <<<"$commands"

compose() { docker-compose --progress quiet "$@"; }
start_members() {
  compose up --detach --no-build
  for port in 8080 8081 8082; do eventually '' curl -sSf -o /dev/null "http://127.0.0.1:$port/ready"; done
}
for image in $(compose config --images); do docker tag jackdaw:dev "$image"; done
start_members
eventually OK redis-cli SET key value
compose down
start_members
for port in 6379 6381 6382; do eventually value redis-cli -p "$port" GET key; done
compose down
echo 'ok    compose.yaml'
