#!/bin/sh
# trilog as one file: this stub, the program's modules as a tar archive, and deno. The first start
# unpacks both into the cache; each file appears there only whole, under a name of its content, so
# that many first starts at once, or a crash in the middle, do no harm. What lies in the cache is
# this user's or only root can have put it there, and is checked at each start: the modules by their
# checksum, deno (90 MiB) by its size. Made by compile.sh.
set -u
self=$0
stub_size=1@STUB_SIZE@
stub_size=$((stub_size - 10000000000))
temporary=
reasons=
is_new=no

# As the first process of a container, a shell gets no signal that it does not wait for.
trap 'exit 130' INT
trap 'exit 143' TERM HUP
trap '[ -z "$temporary" ] || rm -rf "$temporary"' EXIT

# part OFFSET SIZE: bytes of this file.
part() { tail -c "+$(($1 + 1))" "$self" 2>/dev/null | head -c "$2"; }

# refuse REASON: nothing can be unpacked into this cache.
refuse() {
  reasons="$reasons${reasons:+, nor }into $cache: $1"
  [ -z "$temporary" ] || rm -rf "$temporary"
  temporary=
  return 1
}

# can_run: a file system may be mounted so that no program on it runs.
can_run() {
  temporary=$cache/probe.$$.tmp
  { echo '#!/bin/sh' >"$temporary" && chmod 700 "$temporary"; } 2>/dev/null ||
    refuse "no permission" || return
  "$temporary" 2>/dev/null || refuse "programs may not run there (noexec)" || return
  rm -f "$temporary"
  temporary=
}

unpack_program() {
  temporary=$program.$$.tmp
  mkdir "$temporary" 2>/dev/null || refuse "no permission" || return
  part "$stub_size" @ARCHIVE_SIZE@ | tar -xof - -C "$temporary" 2>/dev/null ||
    refuse "no space" || return
  [ "$(checksum "$temporary")" = "@PROGRAM_SUM@" ] ||
    refuse "the bytes on disk are not those written" || return
  [ ! -L "$program" ] || rm -f "$program"
  { mkdir -p "$program" && mv -f "$temporary"/* "$program"; } || refuse "no permission" || return
  rm -rf "$temporary"
  temporary=
  is_new=yes
}

unpack_deno() {
  temporary=$deno.$$.tmp
  part "$((stub_size + @ARCHIVE_SIZE@))" @DENO_SIZE@ >"$temporary" || refuse "no space" || return
  chmod 700 "$temporary" || refuse "no permission" || return
  [ "$(cksum <"$temporary")" = "@DENO_SUM@" ] ||
    refuse "the bytes on disk are not those written" || return
  # A name that survives a power failure must not be left with a file that does not.
  sync "$temporary" 2>/dev/null || sync
  mv -f "$temporary" "$deno" || refuse "no permission"
}

# checksum DIRECTORY: of all modules of the program, in the order of bytes whatever the language.
checksum() (
  LC_ALL=C
  export LC_ALL
  cd "$1" 2>/dev/null && cksum -- *.js 2>/dev/null | cksum
)

# closed DIRECTORY [CONDITION...]: only its owner may write there.
closed() {
  directory=$1
  shift
  [ -n "$(find "$directory" -prune -type d ! -perm -020 ! -perm -002 "$@" 2>/dev/null)" ]
}

# own FILE: others cannot have made it, and it is no link to elsewhere.
own() { { [ -O "$1" ] || [ "$installed" = yes ]; } && [ ! -L "$1" ]; }
program_is_right() {
  own "$program" || return 1
  for module in "$program"/*.js; do own "$module" || return 1; done
  [ "$(checksum "$program")" = "@PROGRAM_SUM@" ]
}
deno_is_right() {
  own "$deno" && [ -f "$deno" ] && [ -x "$deno" ] && [ "$(wc -c <"$deno")" -eq @DENO_SIZE@ ]
}

# use DIRECTORY: has deno and the program there; fails, with a reason more, where that cannot be.
use() {
  cache=$1
  deno=$cache/deno-@DENO_HASH@
  program=$cache/trilog-@PROGRAM_HASH@
  installed=no
  [ -d "$cache" ] || (umask 077 && mkdir -p "$cache") 2>/dev/null || refuse "no permission" || return
  if [ -O "$cache" ] && [ ! -L "$cache" ]; then
    closed "$cache" || chmod 700 "$cache" 2>/dev/null || refuse "others may write there" || return
  elif closed "$cache" -user 0 && closed "$program" -user 0; then
    # The image of a container has it for all of its users.
    installed=yes
  fi
  program_is_right && deno_is_right && return
  # Others could have put files there that this user is to run.
  own "$cache" && [ "$installed" = no ] || refuse "it belongs to another user" || return
  # What starts that were killed have left behind.
  find "$cache" -name '*.tmp' -prune -mmin +60 -exec rm -rf {} + 2>/dev/null
  can_run || return
  program_is_right || unpack_program || return
  deno_is_right || unpack_deno
}

# XDG_CACHE_HOME is what somebody chose. Users of services and containers may have no home that can
# be written to: then it is a directory of their own among the temporary ones.
if [ -n "${XDG_CACHE_HOME:-}" ]; then
  use "$XDG_CACHE_HOME/trilog"
else
  { [ -n "${HOME:-}" ] && use "$HOME/.cache/trilog"; } || use "${TMPDIR:-/tmp}/trilog-$(id -u)"
fi || {
  echo "trilog: Cannot unpack $reasons; set XDG_CACHE_HOME to a directory of your own" >&2
  exit 1
}
export DENO_DIR="$cache/runtime"
# Deno notes once what each module imports. A server that did it itself would keep 40 MiB for good.
[ "$is_new" = no ] || DENO_NO_UPDATE_CHECK=1 DENO_NO_PACKAGE_JSON=1 "$deno" cache --quiet \
  --no-config --no-lock --no-remote --no-npm "$program"/*.js </dev/null >/dev/null 2>&1
