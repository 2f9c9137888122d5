#!/usr/bin/env bash
# Installs the packed package for other platforms and runtimes, and runs it there: scripts/try-platforms.sh [PLATFORM...]
# Needs a built package, Linux on x64, and the Debian packages that .ci/nightly installs for the suite `platforms`.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/step.sh

all_platforms=(arm64 musl windows bun deno)
platforms=("${@:-${all_platforms[@]}}")
for platform in "${platforms[@]}"; do
  [[ " ${all_platforms[*]} " == *" $platform "* ]] ||
    { echo "usage: scripts/try-platforms.sh [PLATFORM...], of: ${all_platforms[*]}" >&2 && exit 2; }
done

root=$PWD
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
tarball=$folder/$(npm pack --silent --ignore-scripts --pack-destination "$folder" | tail -n 1)
# The commands leave their code caches here.
export XDG_CACHE_HOME=$folder/cache
main=node_modules/barista/dist/src/bin/main.cjs

# Installs Barista in the current directory, with further arguments for npm.
install() {
  echo '{}' >package.json
  npm install --silent --no-audit --no-fund "$tarball" "$@"
  cp "$root"/scripts/platforms/* .
}

# npm refuses to install a Node.js for another platform.
unpack_node() {
  tar -xzf "$(npm pack --silent "node-$1@$2")"
}

# Runs a command, and compares its output with a file.
prints() {
  timeout 300 "${@:2}" </dev/null | diff "$1" -
}

on_arm64() {
  install --cpu=arm64 --ignore-scripts
  unpack_node linux-arm64 "$(node -p process.versions.node)"
  local node=(qemu-aarch64-static -L /usr/aarch64-linux-gnu package/bin/node)
  "${node[@]}" -p 'process.arch + " " + process.version'
  prints replicas.out "${node[@]}" replicas.mjs data
  # The first run makes a code cache, and the second uses it.
  node "$main" --version >version.out
  for _ in 1 2; do prints version.out "${node[@]}" "$main" --version; done
  # Without binfmt_misc, the kernel cannot start a replica's process for arm64.
  prints partition.out "${node[@]}" "$main" master --world simulated partition.txt
}

# There is no Node.js for musl to install. So musl's loader links the lock's addon, of which only Node's own functions may be missing.
on_musl() {
  install --ignore-scripts
  /lib/ld-musl-x86_64.so.1 --list node_modules/fs-native-extensions/prebuilds/linux-x64/*.node >linked 2>&1 || true
  grep 'libc.so.6 => .*musl' linked
  if grep Error linked | grep -v ': \(napi\|uv\)_\w*: symbol not found'; then return 1; fi
}

on_windows() {
  install --os=win32 --ignore-scripts
  # From Node.js 24, V8 cannot reserve its memory under Wine 8. So this runs 22, for which it lowers the syntax.
  unpack_node win-x64 22
  local name bin=node_modules/barista/dist/src/bin
  "$root/node_modules/.bin/esbuild" "$bin"/*.{js,cjs} --target=node22 --outdir=lowered --log-level=warning
  cp lowered/*.js "$bin"
  for name in main replica; do mv "$bin/$name-code.js" "$bin/$name-code.cjs"; done
  # Node.js 22 calls its SQLite module experimental.
  export WINEPREFIX=$PWD/wine WINEDEBUG=-all NODE_OPTIONS=--disable-warning=ExperimentalWarning
  # Stops only the processes of this prefix.
  trap 'wineserver --kill || true' EXIT
  timeout 300 wine winecfg -v win10
  # Under Wine, Node.js can write to a file but not to a Unix pipe.
  local node='package\bin\node.exe'
  timeout 300 wine cmd /c "$node replicas.mjs <NUL >replicas.printed 2>&1" || true
  diff replicas.out replicas.printed
  timeout 300 wine cmd /c "$node $main master partition.txt <NUL >partition.printed 2>&1" || true
  diff partition.out partition.printed
}

on_bun() {
  install bun
  node_modules/.bin/bun --version
  prints replicas.out node_modules/.bin/bun replicas.mjs data
  prints partition.out node_modules/.bin/bun "$main" master partition.txt
}

on_deno() {
  install deno
  export DENO_DIR=$PWD/cache DENO_NO_UPDATE_CHECK=1
  node_modules/.bin/deno --version
  prints replicas.out node_modules/.bin/deno run --allow-all replicas.mjs data
  node "$main" --version >version.out
  prints version.out node_modules/.bin/deno run --allow-all "$main" --version
}

failed=()
for platform in "${platforms[@]}"; do
  mkdir "$folder/$platform"
  # Bash ignores `set -e` inside a condition, so the platform runs as a job.
  (cd "$folder/$platform" && step "$platform" "on_$platform") &
  wait $! || failed+=("$platform")
done
[ ${#failed[@]} -eq 0 ] || { echo "failed: ${failed[*]}" >&2 && exit 1; }
