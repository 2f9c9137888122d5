name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: First seed of the run to repeat. Leave it empty for new seeds.
        type: string

permissions:
  contents: read

jobs:
  suite:
    strategy:
      fail-fast: false
      matrix:
        # The same list as `all_suites` in .ci/nightly.
        suite: [searches, processes, postgres, mongodb, versions, platforms, expo, languages, mutants, seeds]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      # The same container as in ci.yml.
      image: node:26-bookworm
      options: --init --cap-add SYS_ADMIN --cap-add NET_ADMIN --security-opt apparmor=unconfined
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The versions suite installs from this repository, and git refuses one that another user owns.
      - run: chown -R "$(id -u):$(id -g)" .
      - if: matrix.suite == 'postgres' || matrix.suite == 'mongodb'
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/nightly ${{ matrix.suite }}
        env:
          BARISTA_FIRST_SEED: ${{ inputs.seed }}

  # The next two jobs have not run yet. They were written without access to macOS or Windows.
  macos:
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version-file: .nvmrc
      - run: npm ci
      - run: node scripts/platforms/replicas.mjs "$RUNNER_TEMP/replicas"
      # Without CI, a test whose tool is missing is skipped, as on a developer's machine.
      - run: env -u CI npx vitest run --mode portable

  windows:
    runs-on: windows-latest
    timeout-minutes: 45
    defaults:
      run:
        shell: bash
    steps:
      # Tests compare files byte for byte.
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version-file: .nvmrc
      - run: npm ci
      - run: node scripts/platforms/replicas.mjs "$RUNNER_TEMP/replicas"
      - run: node dist/src/bin/main.cjs master scripts/platforms/partition.txt | diff scripts/platforms/partition.out -
      # The cores, which do no I/O. Most other tests need a Unix shell, signals or file modes.
      - run: npx vitest run tests/base tests/kv/core tests/kv/machine tests/group/raft tests/group/machine
