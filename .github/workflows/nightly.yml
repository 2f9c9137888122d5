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
        suite: [searches, processes, postgres, versions, languages, proof]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      # The same container as in ci.yml.
      image: node:20-bookworm
      options: --init --cap-add SYS_ADMIN --security-opt apparmor=unconfined
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The versions suite installs from this repository, and git refuses one that another user owns.
      - run: chown -R "$(id -u):$(id -g)" .
      - if: matrix.suite == 'postgres'
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/nightly ${{ matrix.suite }}
        env:
          BARISTA_FIRST_SEED: ${{ inputs.seed }}
