name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # The tests install Debian's servers and kernel, mount, and make namespaces and containers, whose folders cannot be on an overlay.
    container:
      image: rust:1-bookworm
      options: --privileged --init --cgroupns=host --shm-size=4g
      volumes: [/tmp, /var/tmp, "/dev:/dev", "/lib/modules:/lib/modules:ro"]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the previous release
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: ./.github/actions/java
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: micromamba create -y -p /opt/runtimes -c conda-forge python=3.15 nodejs=26 && echo /opt/runtimes/bin >>"$GITHUB_PATH"
      - run: git config --global --add safe.directory '*'
      - run: .ci/run --all
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: results
          path: bin/results
