#!/bin/sh
# Shows that five servers have the same rows, even after one is killed and restarted: sh demo.sh PROGRAM
# PROGRAM is a client, such as ./go/client or "/usr/bin/python3 python/client.py". BARISTA overrides the barista command.
set -eu

program=${1:?"say which program carries out the statements, as ./go/client"}
barista=${BARISTA:-barista}
port=${PORT:-9001}
data=$(mktemp -d)
trap 'kill $(cat "$data"/*.pid) 2>/dev/null || true; wait; rm -rf "$data"' EXIT
trap 'exit 1' INT TERM

# Server N accepts statements on port PORT + N - 1, and replicates on that port plus 100.
start() {
  # The loop below could otherwise read the output of the server's previous run.
  rm -f "$data/$1.out"
  $barista server --id "$1" --group demo --data-dir "$data/$1" --port $((port + 99 + $1)) \
    --postgres --barista-sql $((port + $1 - 1)) --log-level off >"$data/$1.out" &
  echo $! >"$data/$1.pid"
  until grep -qs listening "$data/$1.out"; do
    kill -0 "$(cat "$data/$1.pid")" || exit 1
    sleep 0.1
  done
}

sql() {
  $program "127.0.0.1:$((port + $1 - 1))" "$2"
}

print_all() {
  for n in 1 2 3 4 5; do
    echo "Machine: barista-$n (127.0.0.1:$((port + n - 1)))"
    sql $n 'select * from courses' 2>&1 || true
    echo
  done
}

members=
for n in 1 2 3 4 5; do
  start $n
  members="$members --at 127.0.0.1:$((port + 99 + n))"
done
# shellcheck disable=SC2086 # Word splitting passes each member as a separate option.
$barista group init $members >&2

sql 2 'create table courses (id text, name text)' >/dev/null
sql 3 "insert into courses values ('6.824', 'Distributed Systems')" >/dev/null
sql 4 "insert into courses values ('6.830', 'Database Systems')" >/dev/null
sql 5 "insert into courses values ('6.828', 'Operating System Engineering')" >/dev/null
print_all

echo 'Server 1 is killed.'
kill -9 "$(cat "$data/1.pid")"
sql 2 "insert into courses values ('6.033', 'Computer System Engineering')" >/dev/null
print_all

echo 'Server 1 comes back.'
start 1
print_all
