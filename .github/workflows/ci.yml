name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container:
      image: swift:6.3-bookworm
      # The tests create network and mount namespaces, TUN devices and loop devices. They also kill
      # servers, whose orphaned processes need an init process to reap them.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling-upgrade test builds the previous release from the history.
          fetch-depth: 0
          persist-credentials: false
      # The checkout belongs to the runner's user, and the container runs as root.
      - name: Allow git to read the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install Python
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3
      # Tests/install gets the tools that Debian lacks from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Run the tests
        run: .ci/run
      - name: Upload the logs
        if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.runner }}-${{ github.run_attempt }}
          path: .build/test-logs
          include-hidden-files: true

  # The README's two commands in the default official image, the oldest system and the newest Swift.
  images:
    strategy:
      fail-fast: false
      matrix:
        image: ["swift:6.3", "swift:6.3-jammy", "swift:latest"]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: ${{ matrix.image }}
      options: --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Allow git to read the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Build the server
        run: Tests/install && swift run -c release martlet --version
      - name: Run the default tier
        run: Tests/run
      - name: Upload the logs
        if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-image-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: .build/test-logs
          include-hidden-files: true

  # Only a debug build has all assertions and the checks of exclusive access.
  debug:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: swift:6.3-bookworm
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the libraries
        run: Tests/install
      - name: Run the quick form of the tests
        run: Tests/run --quick
      - name: Upload the logs
        if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-debug-${{ github.run_attempt }}
          path: .build/test-logs
          include-hidden-files: true

  macos-client:
    runs-on: macos-26
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the libraries
        run: brew install pkgconf protobuf-c libnghttp2 openssl
      - name: Build the client library
        run: swift build --target MartletClient
