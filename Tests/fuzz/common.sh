# shellcheck shell=bash
# The common part of the fuzzers' `run` scripts, which source this file.
#
# usage: Tests/fuzz/NAME/run [seconds] [work folder]
#
# The corpus stays in the work folder (default /tmp/martlet-fuzz-NAME) and grows from run to run. A crash leaves its
# input there, and `./fuzzer FILE` in that folder repeats it.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
top=$(cd "$here/../../.." && pwd)
seconds=${1:-120}
work=${2:-/tmp/martlet-fuzz-$(basename "$here")}
products=$(realpath -m "${MARTLET_BIN_DIR:-$top/.build/release}")
python=${PYTHON:-$("$top/Tests/install" --python)}
mkdir -p "$work/corpus"
cd "$work"

# build_swift ARGUMENT...: compiles the fuzzer's own files and the given ones, with instrumentation, as one module. Their
# declarations hide those of the same name in the imported modules, which come from the release build. Files that need
# the rest of their own module get it with `-Xfrontend -import-module -Xfrontend MODULE`.
build_swift() {
  "$python" "$top/Tests/fuzz/release_options.py" "$products" > options
  swiftc -O -wmo -gline-tables-only -sanitize=fuzzer,address -parse-as-library -module-name Fuzzer -use-ld=lld \
    @options "$top/Tests/fuzz/Support.swift" "$here"/*.swift "$@" -o fuzzer
}

# seed TEXT...: adds each text to the corpus, with the escapes of `printf %b`.
seed() {
  local text
  for text in "$@"; do printf %b "$text" > "corpus/$(sha1sum <<< "$text" | cut -c -40)"; done
}

# words WORD...: writes the dictionary, whose words the fuzzer inserts into its inputs. \xNN is a byte.
words() {
  printf '"%s"\n' "${@//\"/\\\"}" > dictionary
}

# fuzz OPTION...: runs the fuzzer, with these further options of libFuzzer.
fuzz() {
  if [[ -e dictionary ]]; then set -- -dict=dictionary "$@"; fi
  # Swift's crash handler reads the stack in a way that Address Sanitizer reports.
  SWIFT_BACKTRACE=enable=no exec ./fuzzer -max_total_time="$seconds" -timeout=60 -rss_limit_mb=2048 -print_final_stats=1 "$@" corpus
}
