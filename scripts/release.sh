#!/usr/bin/env bash
# scripts/release.sh TAG IMAGE FOLDER LUA_SOURCES
#
# Checks that the source has the version of TAG, such as v1.2.3, and writes the packages of the chart
# and of the client to FOLDER. The chart in the package uses IMAGE, such as ghcr.io/owner/jackdaw.
# Publishes nothing.
#
# Also rebuilds lua.wasm, and fails if it differs from the committed file. LUA_SOURCES is a folder
# with the two archives that src/scripting/lua/build.sh names.
set -euo pipefail
tag=${1:?usage: scripts/release.sh TAG IMAGE FOLDER LUA_SOURCES}
image=${2:?the name of the image is missing}
mkdir -p "${3:?the folder is missing}"
folder=$(realpath "$3")
lua_sources=$(realpath "${4:?the folder with the sources of Lua is missing}")
version=${tag#v}
cd "$(dirname "${BASH_SOURCE[0]}")/.."

expect() {
  grep --quiet --line-regexp --fixed-strings -- "$2" "$1" || { echo "$1 has no line '$2'" >&2 && exit 1; }
}
expect package.json "  \"version\": \"$version\","
expect packages/client/package.json "  \"version\": \"$version\","
expect charts/jackdaw/Chart.yaml "version: $version"
expect charts/jackdaw/Chart.yaml "appVersion: $version"
latest_date=$(grep --max-count=1 --only-matching --extended-regexp '[0-9]{4}-[0-9]{2}-[0-9]{2}$' CHANGELOG.md || echo YYYY-MM-DD)
expect CHANGELOG.md "## $version - $latest_date"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

src/scripting/lua/build.sh "$lua_sources"/lua5.1_*.orig.tar.gz "$lua_sources"/lua-cjson_*.orig.tar.gz "$work/lua.wasm"
cmp "$work/lua.wasm" src/scripting/lua/lua.wasm || { echo "lua.wasm is not what its sources build" >&2 && exit 1; }

# In the source, the chart uses the image that `docker build` makes.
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

PATH=$PWD/node_modules/.bin:$PATH npm pack ./packages/client --pack-destination "$folder"
