#!/usr/bin/env bash
# Proof beyond the tests: what failed before, every run of small worlds, simulated hours with all faults, some of them over small limits,
# every planted bug.
# Needs a build. With --minutes N the simulated hours end after so long, or after one minute if N is less.
# BARISTA_FIRST_SEED is the first seed of the simulated hours. The scripts of failing seeds stay in .scratch/failing-seeds.
set -euo pipefail
cd "$(dirname "$0")/.."

minutes=
seeds=500
first=${BARISTA_FIRST_SEED:-1}
while [ $# -gt 0 ]; do
  case $1 in
    --minutes) minutes=$2 ;;
    --seeds) seeds=$2 ;;
    *) echo 'usage: proof.sh [--minutes N] [--seeds N]' >&2 && exit 2 ;;
  esac
  shift 2
done

source scripts/step.sh

barista() {
  node dist/src/cli/main.js "$@"
}

search() {
  node dist/tests/search/proof/main.js "$@"
}

past_failures() {
  local script
  for script in tests/lab/sim/seeds/*.txt; do
    echo "$script"
    barista master --world simulated "$script"
  done
}

small_world() {
  search store "$@" | tee "$made/world"
  grep -q ', complete$' "$made/world"
}

small_worlds() {
  small_world --program 'put k, put k' --program 'put k' --fault-count 0
  small_world --program 'put k, put k' --fault-count 1 --fault-kinds cut,crash,lose
}

simulated_hours() {
  barista sim --first-seed "$first" --seeds "$seeds" ${minutes:+--minutes $((minutes > 1 ? minutes : 1))} --clients 8 --shrink-runs 50 --out "$failing"
}

devices() {
  local limits
  for limits in '' --small-limits; do
    barista sim --devices 3 $limits --first-seed "$first" --seeds "$seeds" ${minutes:+--minutes 1} --replicas 3 --clients 1 --hours 0.025 --shrink-runs 50 --out "$failing"
  done
}

# What happens from the thousandth write on, from the third: hardly any hour comes so far.
small_limits() {
  npm run -s small -- --seeds 16 --hours 0.2 --minutes 0.5 --first-seed $((first + 999)) --clients 8 --shrink-runs 50 --out "$failing"
}

failing=.scratch/failing-seeds
mkdir -p "$failing"
made=$(mktemp -d)
trap 'rm -rf "$made"' EXIT
step 'past failing seeds' past_failures
step 'exhaustive small worlds' small_worlds
step "$seeds seeds of one simulated hour, all faults" simulated_hours
step 'the same with small limits' small_limits
step 'devices under all faults' devices
step 'PostgreSQL failovers' search failovers --seed "$first" --seeds $((100 * seeds))
step 'planted bugs, each to be caught on a short budget' env -u BARISTA_FIRST_SEED npm run -s mutants
