#!/usr/bin/env bash
# Plays rounds of seeds on all cores, at the lowest priority. A round plays each search below once. Needs a build.
#
#   scripts/fresh-seeds.sh [--first-seed N] [--minutes N] [--while FILE] [SEARCH...]
#
# It always plays one round. It starts further searches until the minutes have passed and the file is gone. A failing
# seed does not stop it, but makes it exit with 1. The simulator's failing scripts stay in .scratch/failing-seeds.
set -euo pipefail
cd "$(dirname "$0")/.."

# Each search with its number of seeds in a round. The first two take about ten minutes each, which bounds the wait at the end.
ROUND=(hours:6 small-limits:16 operator-faults:3 devices:6 small-devices:6 postgres:600
  operators:10 returns:100 membership:10 schedules:500 sessions:100 lives:10 limited:15 newcomer:100)
OPERATOR_FAULTS=retire,retired-return,long-absence,founded-apart,restore,clone,revert,clock-corrected,clocks-wrong,clock-stuck

usage() {
  echo "usage: scripts/fresh-seeds.sh [--first-seed N] [--minutes N] [--while FILE] [SEARCH...], of: ${ROUND[*]%:*}" >&2
  exit 2
}

first_seed=$((1000000 + RANDOM * 32768 + RANDOM))
minutes=0
while_file=
searches=()
while [ $# -gt 0 ]; do
  case $1 in
    --first-seed) first_seed=${2:-} && shift ;;
    --minutes) minutes=${2:-} && shift ;;
    --while) while_file=${2:-} && shift ;;
    *) searches+=("$(printf '%s\n' "${ROUND[@]}" | grep -x -- "$1:[0-9]*")") || usage ;;
  esac
  shift || usage
done
[[ $first_seed =~ ^[1-9][0-9]*$ && $minutes =~ ^(0|[1-9][0-9]*)$ ]] || usage
[ ${#searches[@]} -gt 0 ] || searches=("${ROUND[@]}")

mkdir -p .scratch/failing-seeds
# Inside the repository, where the bundle finds node_modules.
folder=$(mktemp -d .scratch/fresh-seeds.XXXXXX)
trap 'rm -rf "$folder"' EXIT
node_modules/.bin/esbuild tests/search/property/play-seeds.ts --bundle --packages=external --platform=node --format=esm \
  --log-level=warning --outfile="$folder/play-seeds.mjs"
: >"$folder/played"
: >"$folder/failed"

# The searches allocate many short-lived objects, and a larger young generation is collected less often.
low_priority_node=(nice -n 19 node --max-semi-space-size=128)

# play SEARCH FIRST COUNT, on one core
play() {
  local sim=("${low_priority_node[@]}" dist/src/cli/main.js sim --first-seed "$2" --seeds "$3"
    --jobs 1 --shrink-runs 50 --out .scratch/failing-seeds)
  local devices=(--devices 3 --replicas 3 --clients 1 --hours 0.025)
  case $1 in
    hours) "${sim[@]}" --clients 8 ;;
    small-limits) "${sim[@]}" --small-limits --clients 8 --hours 0.2 ;;
    operator-faults) "${sim[@]}" --faults "$OPERATOR_FAULTS" --replicas 3 --clients 4 --think 20000 ;;
    devices) "${sim[@]}" "${devices[@]}" ;;
    small-devices) "${sim[@]}" "${devices[@]}" --small-limits ;;
    postgres) "${low_priority_node[@]}" dist/tests/search/proof/main.js failovers --seed "$2" --seeds "$3" ;;
    *) "${low_priority_node[@]}" "$folder/play-seeds.mjs" "$@" ;;
  esac
}

play_and_record() {
  local name=$1 first=$2 count=$3 output
  if ! output=$(play "$@" 2>&1); then
    printf '%s\n' "$name failed in seeds $first to $((first + count - 1)):" "$output"
    echo "to repeat: scripts/fresh-seeds.sh --first-seed $first $name" >>"$folder/failed"
  fi
  echo "$name $count" >>"$folder/played"
}

has_time() {
  [ "$SECONDS" -lt $((60 * minutes)) ] || [ -e "$while_file" ]
}

echo "fresh seeds from $first_seed"
cores=$(nproc)
for ((job = 0; ; job++)); do
  while [ "$(jobs -pr | wc -l)" -ge "$cores" ]; do wait -n || true; done
  round=$((job / ${#searches[@]}))
  [ "$round" = 0 ] || has_time || break
  search=${searches[job % ${#searches[@]}]}
  count=${search#*:}
  play_and_record "${search%:*}" $((first_seed + round * count)) "$count" &
done
wait

for search in "${searches[@]}"; do
  awk -v name="${search%:*}" '$1 == name { seeds += $2 } END { print name ": " seeds " seeds" }' "$folder/played"
done
if [ "$(wc -l <"$folder/played")" -ne "$job" ]; then
  echo 'a search was killed before it reported its result' >>"$folder/failed"
fi
cat "$folder/failed" >&2
[ ! -s "$folder/failed" ]
