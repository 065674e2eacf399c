#!/bin/sh
# Builds lua.wasm from this folder and the sources of Lua 5.1.5 and lua-cjson 2.1.0. The same sources
# and compiler give the same file.
#
#   apt-get source --download-only lua5.1 lua-cjson      # Debian's source packages have both
#   ./build.sh lua5.1_5.1.5.orig.tar.gz lua-cjson_2.1.0+dfsg.orig.tar.gz
#
# A third argument names another output file. scripts/release.sh compares that with lua.wasm.
#
# Needs Emscripten 4.0.9 (`emcc`) and Binaryen 117 (`wasm-dis`, `wasm-as`), for example from
# conda-forge.
set -eu
folder=$(cd "$(dirname "$0")" && pwd)
output=$(realpath "${3:-$folder/lua.wasm}")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
sha256sum --check --quiet <<SUMS
2640fc56a795f29d28ef15e13c34a47e223960b0240e8cb0a82d9b0738695333  $1
94f1fce36742cf00e99c5071b309b9f71e6e7daf60a7151f7bf4ac0a97259ac4  $2
SUMS
mkdir "$work/lua" "$work/cjson"
tar --extract --file "$1" --directory "$work/lua" --strip-components 2 --wildcards '*/src'
tar --extract --file "$2" --directory "$work/cjson" --strip-components 1
patch --directory "$work" --strip 1 --quiet < "$folder/sources.patch"
cp "$folder"/*.c "$folder"/*.h "$work"
cd "$work"
rm lua/lua.c lua/luac.c lua/print.c lua/linit.c lua/liolib.c lua/loslib.c lua/loadlib.c lua/ldblib.c
longjmp='-sSUPPORT_LONGJMP=wasm -sWASM_LEGACY_EXCEPTIONS=0'
flags="-O3 -flto $longjmp -std=gnu11 -DNDEBUG -DLUA_USELONGLONG -DUSE_INTERNAL_FPCONV -I lua -I cjson -I ."
for source in ./*.c lua/*.c cjson/lua_cjson.c cjson/strbuf.c; do
  # shellcheck disable=SC2086
  emcc $flags -w -c "$source" -o "$source.o"
done
# shellcheck disable=SC2086
emcc -O1 -flto $longjmp -Wl,--lto-O3 -Wl,--strip-all --no-entry ./*.o lua/*.o cjson/*.o -o plain.wasm \
  -sSTANDALONE_WASM -sIMPORTED_MEMORY -sALLOW_MEMORY_GROWTH -sINITIAL_MEMORY=2MB -sSTACK_SIZE=1MB
# Adds meter.wat, and a step to each loop.
features='--enable-exception-handling --enable-reference-types --enable-multivalue --enable-bulk-memory
  --enable-sign-ext --enable-nontrapping-float-to-int --enable-mutable-globals'
step='(global.set $steps (i32.sub (global.get $steps) (i32.const 1)))'
step="$step"' (if (i32.lt_s (global.get $steps) (i32.const 0)) (then (call $check)))'
grep -E '^\((import|global)' "$folder/meter.wat" > declarations.wat
# shellcheck disable=SC2086
wasm-dis $features plain.wasm -o plain.wat
{
  sed -e "s/^ *(loop.*/& $step/" -e 's/(memory\.\(copy\|fill\)/(call $\1/' \
    -e '/(import "env" "memory"/r declarations.wat' -e '/^)$/d' plain.wat
  grep -E --invert-match '^\((import|global)' "$folder/meter.wat"
  echo ')'
} > metered.wat
# shellcheck disable=SC2086
wasm-as $features metered.wat -o "$output"
chmod 644 "$output"
