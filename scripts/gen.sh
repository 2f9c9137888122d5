#!/bin/sh
# Generates what other files say already. With --check changes nothing, and fails if what is committed differs.
set -eu
cd "$(dirname "$0")"
node gen-errors.mjs "$@"
node ../dist/bench/document.js "$@"
sh gen-thrift.sh "$@"
