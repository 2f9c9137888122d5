#!/usr/bin/env bash
# Runs scripts of tests/scripts/ over real processes that keep their data, on the Node.js of this shell. Needs no Vitest, which
# the oldest versions that Barista runs on cannot run.
set -euo pipefail
cd "$(dirname "$0")/../tests/scripts"
node ../../dist/src/cli/main.js test --durable restart.txt operations.txt merges.txt
