#!/usr/bin/env bash
# Runs a command on another version of Node.js, from the npm registry, and leaves nothing of that: scripts/on-node.sh VERSION COMMAND...
set -euo pipefail
[[ $(node --version) != "v$1".* ]] || exec "${@:2}"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --silent --no-audit --no-fund --prefix "$folder" "node@$1" >/dev/null
PATH="$folder/node_modules/node/bin:$PATH"
printf 'Node.js %s\n' "$(node --version)"
"${@:2}"
