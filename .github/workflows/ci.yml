name: ci

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      level:
        description: The level of .ci/run
        type: choice
        options: [full, nightly, gate]

permissions:
  contents: read

jobs:
  checks:
    strategy:
      fail-fast: false
      matrix:
        # A job on a hosted runner ends after six hours, so the nightly level runs in three parts.
        part: ${{ fromJSON((github.event_name == 'schedule' || inputs.level == 'nightly') && '["1/3", "2/3", "3/3"]' || '["1/1"]') }}
    env:
      CI_LEVEL: ${{ github.event_name == 'schedule' && 'nightly' || inputs.level || 'gate' }}
      CI_PART: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    # Debian, as root and privileged: the tests install packages, and create namespaces and mounts.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    timeout-minutes: ${{ matrix.part == '1/1' && 180 || 360 }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests of upgrades build earlier releases
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/cache@v4
        if: env.CI_LEVEL == 'gate'
        with:
          path: |
            ~/.cache/go-build
            ~/.cache/forgeyard-releases
            /go/pkg/mod
          key: go-${{ hashFiles('**/go.sum') }}-${{ github.sha }}
          restore-keys: go-${{ hashFiles('**/go.sum') }}-
      - uses: mamba-org/setup-micromamba@v2 # for the real clients
        if: env.CI_LEVEL != 'gate'
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: .ci/run
