#!/usr/bin/env bash
# scripts/release.sh TAG IMAGE FOLDER
#
# Checks that the source has the version of TAG, such as v1.2.3, and writes the packages of the chart
# and of the client to FOLDER. The chart in the package uses IMAGE, such as ghcr.io/owner/jackdaw.
# Publishes nothing.
set -euo pipefail
tag=${1:?usage: scripts/release.sh TAG IMAGE FOLDER}
image=${2:?the name of the image is missing}
mkdir -p "${3:?the folder is missing}"
folder=$(realpath "$3")
version=${tag#v}
cd "$(dirname "${BASH_SOURCE[0]}")/.."

expect() {
  grep --quiet --line-regexp --fixed-strings -- "$2" "$1" || { echo "$1 has no line '$2'" >&2 && exit 1; }
}
expect package.json "  \"version\": \"$version\","
expect src/client/package.json "  \"version\": \"$version\","
expect charts/jackdaw/Chart.yaml "version: $version"
expect charts/jackdaw/Chart.yaml "appVersion: $version"
latest_date=$(grep --max-count=1 --only-matching --extended-regexp '[0-9]{4}-[0-9]{2}-[0-9]{2}$' CHANGELOG.md || echo YYYY-MM-DD)
expect CHANGELOG.md "## $version - $latest_date"

# In the source, the chart uses the image that `docker build` makes.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r charts/jackdaw "$work/"
sed -i -e "/^image:/,/^[a-z]/ {
  s|^  registry: .*|  registry: ${image%%/*}|
  s|^  repository: .*|  repository: ${image#*/}|
  s|^  tag: .*|  tag: $version|
}" "$work/jackdaw/values.yaml"
sed -i "s|image: jackdaw:dev|image: $image:$version|" "$work/jackdaw/Chart.yaml"
helm template "$work/jackdaw" >"$work/manifest"
grep --quiet --fixed-strings "$image:$version" "$work/manifest" || { echo "the chart does not use $image:$version" >&2 && exit 1; }
helm package "$work/jackdaw" --destination "$folder"

PATH=$PWD/node_modules/.bin:$PATH npm pack ./src/client --pack-destination "$folder"
