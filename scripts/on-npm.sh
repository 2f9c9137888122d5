#!/usr/bin/env bash
# Runs a command with another version of npm, and leaves nothing of that: scripts/on-npm.sh VERSION COMMAND...
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --silent --no-audit --no-fund --prefix "$folder" "npm@$1" >/dev/null
PATH="$folder/node_modules/.bin:$PATH"
"${@:2}"
