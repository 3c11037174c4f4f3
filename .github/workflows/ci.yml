# Runs the targets of .ci/run for every change. Each job has a machine of its own, so that the race detector does not
# take CPU time from tests with real timeouts.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: test, run: make test}
          - {name: test-skipped, run: make test test-skipped} # "make test" lists the tests that it skips
          - {name: race, run: make race}
          - {name: lint, run: make lint}
          - {name: upgrade, run: "make upgrade FROM=first,last"}
          - {name: interop, run: make interop INTEROP_SKIP=TestJobQueues}
          - {name: docs-check, run: make docs-check}
    # The runner is neither root nor Debian. The tests need Debian's versions of Redis and other programs, and they
    # create namespaces and mount file systems.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --shm-size 8g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the earlier releases
      - uses: actions/setup-go@v5
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-node@v4
        with:
          node-version: 26 # Debian has Node.js 18, which is too old for some libraries of "make interop"
      - name: Let tests run programs from /dev/shm, which Docker mounts with noexec
        run: mount -o remount,exec /dev/shm
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Create loop devices, because a container does not see new ones
        run: for i in $(seq 0 63); do [ -e "/dev/loop$i" ] || mknod "/dev/loop$i" b 7 "$i"; done
      - run: .ci/install
      - if: matrix.name == 'interop' # oauth2-proxy comes from conda-forge
        uses: mamba-org/setup-micromamba@v2
      - run: ${{ matrix.run }}
