#!/bin/sh
# Makes dist/trilog, one file that needs nothing else: by `deno compile` where its runtime base can
# be had, else a self-extracting file (shell stub, modules, deno). Says which one it made.
#
#   deno task compile [--target aarch64-unknown-linux-gnu]
#   sh compile.sh --modules DIRECTORY        only the program's modules, which deno runs
#
# A build for another system is dist/trilog-TARGET, and one for Windows ends in .exe. Runs in any
# POSIX shell.
#
# DENO            the deno to build with and, in a self-extracting file, to ship
# DENORT_BIN      a runtime base for `deno compile`, instead of the download
# DENO_BIN_TARGET the target's deno for a self-extracting cross build
set -eu
cd "$(dirname "$0")"

fail() {
  echo "compile: $1" >&2
  exit 1
}

target=
modules=
while [ $# -gt 0 ]; do
  case $1 in
    --target=*) target=${1#*=} ;;
    --target | --modules)
      [ $# -gt 1 ] || fail "$1 needs a value"
      [ "$1" = --target ] && target=$2 || modules=$2
      shift
      ;;
    *) echo "compile: unknown argument $1; did you mean --target?" >&2; exit 2 ;;
  esac
  shift
done

find_deno() {
  if [ -n "${DENO:-}" ]; then
    echo "$DENO"
  elif command -v deno >/dev/null; then
    deno eval 'console.log(Deno.execPath())'
  else
    npx -y deno@2.9.6 eval 'console.log(Deno.execPath())'
  fi
}
export DENO_NO_UPDATE_CHECK=1 NO_COLOR=1
deno=$(find_deno)
version=$("$deno" eval 'console.log(Deno.version.deno)')
host=$("$deno" eval 'console.log(Deno.build.target)')
target=${target:-$host}
# `deno compile` appends .exe to the name of a Windows program that lacks it.
case $target in
  *-windows-*) suffix=.exe ;;
  *) suffix= ;;
esac
output=dist/trilog$suffix
[ "$target" = "$host" ] || output=dist/trilog-$target$suffix

# The least that works: files anywhere (data directories, tokens), the network, our own variables,
# what the system says of itself (free space, users, its name and authorities), and starting ourselves
# again (`trilog up`).
# V8 begins with 1 MiB for young objects, which costs a busy broker a tenth of its time.
# Each in quotes, for a shell.
options=$(sed "s/.*/'&'/" lib/tools/cli/deno_options.txt | tr '\n' ' ')

mkdir -p dist
work=$(mktemp -d "$PWD/dist/build.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP

# Runs a command for 120 seconds at most. Not every system has timeout(1).
briefly() {
  "$deno" eval 'const [command, ...args] = Deno.args;
    const signal = AbortSignal.timeout(120_000);
    const { code } = await new Deno.Command(command, { args, signal, stdin: "null" }).spawn().status;
    if (signal.aborted) console.error("no end within 120 s");
    Deno.exit(code);' "$@"
}

# Returns 0 when the file was made, 1 when the base cannot be had. That outcome is remembered for
# a day with its reason, so that only the first build waits for a download that fails.
compile_with_base() {
  remembered=dist/.no-base-$version-$target
  if [ -z "${DENORT_BIN:-}" ] && [ -n "$(find "$remembered" -mmin -1440 2>/dev/null)" ]; then
    return 1
  fi
  eval "set -- $options"
  if briefly "$deno" compile --quiet --no-check --no-prompt --target "$target" --allow-run \
    "$@" --output "$work/trilog$suffix" "$program/main.js" 2>"$work/log"; then
    rm -f "$remembered"
    return 0
  fi
  if [ -n "${DENORT_BIN:-}" ]; then
    cat "$work/log" >&2
    fail "Cannot compile trilog with DENORT_BIN=$DENORT_BIN: see above"
  fi
  # The modules are bundled by now: what fails is the base.
  sed -n -e '/<unknown>/d' -e 's/^ *1: //p' -e '/^no end/p' -e 's/^error: //p' "$work/log" | tail -n 1 >"$remembered"
  return 1
}

# Prints the path of the deno that runs on the target.
target_deno() {
  if [ -n "${DENO_BIN_TARGET:-}" ]; then
    echo "$DENO_BIN_TARGET"
    return
  fi
  if [ "$target" = "$host" ]; then
    echo "$deno"
    return
  fi
  case $target in
    x86_64-unknown-linux-gnu) package=linux-x64-glibc ;;
    aarch64-unknown-linux-gnu) package=linux-arm64-glibc ;;
    x86_64-apple-darwin) package=darwin-x64 ;;
    aarch64-apple-darwin) package=darwin-arm64 ;;
    *) fail "Cannot build for $target: the runtime base cannot be downloaded, and npm has no deno for it; name one in DENO_BIN_TARGET" ;;
  esac
  (cd "$work" && npm pack --silent "@deno/$package@$version" >/dev/null 2>&1 &&
    tar -xzf ./*.tgz package/deno) ||
    fail "Cannot build for $target: neither the runtime base nor npm's @deno/$package@$version can be had; name a deno for it in DENO_BIN_TARGET"
  echo "$work/package/deno"
}

size_of() { wc -c <"$1" | tr -d ' '; }
sum_of() { cksum <"$1"; }
hash_of() { "$deno" eval 'const h = await crypto.subtle.digest("SHA-256", Deno.readFileSync(Deno.args[0])); console.log(new Uint8Array(h).toHex().slice(0, 16));' "$1"; }

build_self_extracting() {
  [ -z "$suffix" ] ||
    fail "Cannot build for $target: the runtime base cannot be downloaded ($(cat "$remembered")), and a self-extracting file needs a Unix shell; name a downloaded denort.exe in DENORT_BIN"
  stub=$work/stub
  mark=@STUB_SIZE@
  runtime=$(target_deno)
  [ -f "$runtime" ] || fail "Cannot build for $target: there is no file $runtime"
  import_late
  # As the stub adds them up.
  (cd "$program" && LC_ALL=C sh -c 'cksum -- *.js') >"$work/sums"
  tar -cf "$work/archive" -C "$program" .
  sed -e "s|@PROGRAM_HASH@|$(hash_of "$work/sums")|" -e "s|@PROGRAM_SUM@|$(sum_of "$work/sums")|" \
    -e "s|@ARCHIVE_SIZE@|$(size_of "$work/archive")|" -e "s|@DENO_HASH@|$(hash_of "$runtime")|" \
    -e "s|@DENO_SIZE@|$(size_of "$runtime")|" -e "s|@DENO_SUM@|$(sum_of "$runtime")|" \
    -e "s|@OPTIONS@|$options|" lib/tools/cli/self_extracting.sh lib/tools/cli/start_deno.sh >"$stub.sized"
  # The stub says its own size in ten digits, whose number does not change the size.
  size=$(($(size_of "$stub.sized") - ${#mark} + 10))
  sed -e "s|$mark|$(printf '%010d' "$size")|" "$stub.sized" >"$stub"
  cat "$stub" "$work/archive" "$runtime" >"$work/trilog"
  chmod 755 "$work/trilog"
}

# Deno reads at once all modules that it can see a program import. These it sees when they are needed.
import_late() {
  sed -i.old 's|import("\./\([^"]*\)")|import(new URL("\1", import.meta.url).href)|g' "$program"/*.js
  rm "$program"/*.old
}

# Modules of several commands are files of their own: a start reads only what its command needs.
program=${modules:-$work/program}
"$deno" bundle --quiet --platform deno --code-splitting --outdir "$program" main.ts
build=$(git describe --always --dirty 2>/dev/null || echo "unknown build")
sed -i.old "s|@TRILOG_BUILD@|$build|" "$program"/*.js
rm "$program"/*.old
# The page of `trilog lab` is a bundle of its own, for browsers.
for part in @LAB_PAGE@ @COURSE@; do
  "$deno" run --quiet --no-check --allow-all lib/tools/grade/deno_embed.ts $part "$(grep -lF $part "$program"/*.js)"
done
if [ -n "$modules" ]; then
  import_late
  exit
fi
if compile_with_base; then
  kind="compiled with deno's runtime base"
else
  build_self_extracting
  kind="self-extracting (the runtime base of deno $version for $target cannot be had: $(cat "$remembered"))"
fi
mv -f "$work/trilog$suffix" "$output"
echo "$output: $target, $kind, $(size_of "$output") bytes"
