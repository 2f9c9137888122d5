# Shared by .ci/run and .ci/nightly, which source it from the root of the repository.

source scripts/step.sh

# With CI set, a test whose tool is missing fails instead of being skipped (tests/support/tools.ts).
export CI=${CI:-true}

# Puts the main version of Node.js first on the PATH, or the major version in BARISTA_CI_NODE. If the machine has another,
# it comes from the npm registry. It is kept, because tests of a later run start the Node.js that made the build.
use_node() {
  local major=${BARISTA_CI_NODE:-$(<.nvmrc)} package
  if [[ $(node --version) != "v$major".* ]]; then
    package=node-$(node -p 'process.platform + "-" + process.arch')
    local folder=$PWD/.scratch/node-$major
    local bin=$folder/node_modules/$package/bin
    [ -x "$bin/node" ] || npm install --no-audit --no-fund --prefix "$folder" "$package@$major" >/dev/null
    export PATH=$bin:$PATH
  fi
  echo "Node.js $(node --version)"
}

# Debian packages that the tests and `npm run gen` need.
test_packages=(postgresql pgbouncer pgbackrest thrift-compiler python3-thrift gcc libc6-dev rsync openssl systemd bsdutils util-linux
  nginx chromium fonts-dejavu-core fonts-liberation prometheus haproxy iproute2 nftables)

# Installs the Debian packages that are missing. Without root or apt-get it names them, and the tests that need them fail.
install_packages() {
  local package missing=()
  for package in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    echo "cannot install: ${missing[*]}"
    return 0
  fi
  export DEBIAN_FRONTEND=noninteractive
  apt-get update -qq
  if [[ " ${missing[*]} " == *' postgresql '* ]]; then
    # The tests start their own servers, so Debian must not create one.
    apt-get install -y -qq --no-install-recommends postgresql-common >/dev/null
    echo 'create_main_cluster = false' >>/etc/postgresql-common/createcluster.conf
  fi
  apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

# Installs what the tests need. The package of pg_cron is named after the installed version of PostgreSQL.
install_test_packages() {
  install_packages "${test_packages[@]}" "$@"
  [ -d /usr/lib/postgresql ] || return 0
  install_packages "postgresql-$(ls /usr/lib/postgresql | sort -n | tail -1)-cron"
}

# Runs two functions concurrently, and prints the output of the first afterwards.
concurrently() {
  local output
  output=$(mktemp)
  # The first runs as its own process group, which is killed if the second fails.
  set -m
  "$1" >"$output" 2>&1 </dev/null &
  local pid=$!
  set +m
  trap "kill -- -$pid 2>/dev/null || true; rm -f $output" EXIT
  "$2"
  local status=0
  wait "$pid" || status=$?
  trap - EXIT
  # A Node.js process that is killed leaves an inherited pipe non-blocking, and `cat` fails when that pipe is full.
  perl -MFcntl -e 'fcntl(STDOUT, F_SETFL, fcntl(STDOUT, F_GETFL, 0) & ~O_NONBLOCK)'
  cat "$output"
  rm -f "$output"
  return "$status"
}
