# Runs the tests that take too long for every change.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ matrix.minutes || 90 }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: sim, run: make sim}
          - {name: sim-mutants, run: make sim-mutants}
          - {name: soak, run: make soak, minutes: 360}
          - {name: stress, run: make stress, minutes: 360}
          - {name: upgrade, run: make upgrade} # from every cluster level
          - {name: fuzz, run: make fuzz}
          - {name: attack, run: make attack}
          - {name: limits, run: make limits}
          - {name: job-queues, run: make interop} # includes TestJobQueues
          - {name: newest-npm, run: make interop NPM_TAG=latest, node: current}
          - {name: govulncheck, run: make vulncheck}
          - {name: dist-check, run: make dist-check}
          - {name: kube-check, run: make kube-check, minutes: 150, apt: busybox-static}
          - {name: powercut, run: make powercut, minutes: 240, apt: qemu-system-x86 busybox linux-image-cloud-amd64}
          - {name: disk-errors, run: make disk-errors SEED=$GITHUB_RUN_NUMBER}
          - {name: endurance, run: make endurance}
          - {name: cross, run: make cross}
          - {name: caddy, run: make caddy}
          - {name: peers, run: go -C cmd/internal/test/peers test -count 1 -timeout 30m ./...}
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
          # Debian has Node.js 18, which is too old for some libraries of "make interop".
          node-version: ${{ matrix.node || 26 }}
      - name: Let tests run programs from /dev/shm, which Docker mounts with noexec
        run: mount -o remount,exec /dev/shm
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Create loop devices, because a container does not see new ones
        run: for i in $(seq 0 63); do [ -e "/dev/loop$i" ] || mknod "/dev/loop$i" b 7 "$i"; done
      - run: .ci/install
      - if: matrix.apt
        run: apt-get update && DEBIAN_FRONTEND=noninteractive apt-get -y --no-install-recommends install ${{ matrix.apt }}
      - if: matrix.name == 'kube-check' || matrix.name == 'dist-check' # both need Helm
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-root-path: /opt/micromamba
          environment-name: kube
          create-args: -c conda-forge etcd kubernetes-server kubernetes-client kubernetes-helm
      - if: matrix.name == 'kube-check' || matrix.name == 'dist-check' # both need Helm
        run: echo /opt/micromamba/envs/kube/bin >>"$GITHUB_PATH"
      - run: ${{ matrix.run }}
      - if: failure() && matrix.name == 'stress'
        uses: actions/upload-artifact@v4
        with:
          name: failed-runs
          path: bin/stress/*.log
