name: All tests

on:
  schedule:
    - cron: "17 2 * * 1"
  workflow_dispatch:
  workflow_call:
    inputs:
      pin-packages:
        description: Use the recorded versions of the Swift packages instead of the newest ones
        type: boolean
        default: false

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: List the parts
        id: list
        run: |
          parts=$(Tests/run --list-parts | python3 -c 'import json, sys; print(json.dumps(sys.stdin.read().split()))')
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: swift:6.3-bookworm
      # See ci.yml.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Allow git to read the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install Python
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3
      # A test downloads the sources of the installed libraries, and mirrors have only the current ones.
      - name: Upgrade the libraries
        run: DEBIAN_FRONTEND=noninteractive apt-get upgrade -y -qq
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Select the recorded versions of the Swift packages
        if: inputs.pin-packages
        run: Sources/Packaging/pin-packages
      - name: Run the part
        env:
          PART: ${{ matrix.part }}
        run: Tests/run --all "$PART"
      - name: Upload the logs
        if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.part }}-${{ github.run_attempt }}
          path: .build/test-logs
          include-hidden-files: true
