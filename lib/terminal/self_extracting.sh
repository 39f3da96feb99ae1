# This script is the stub of the self-extracting executable that tools/build writes. It is followed
# in the file by a tar archive of the program's modules, and by deno.
# The first run unpacks both into a cache directory. Each file is moved there atomically and named
# after a hash of its content, so concurrent first runs and crashes are harmless. Cached files are
# used only if they belong to this user or only root could have written them. Every run verifies the
# modules that it may load by checksum, and deno (90 MiB) by size.
set -u
self=$0
stub_size=1@STUB_SIZE@
stub_size=$((stub_size - 10000000000))
temporary=
reasons=
is_new=no

# A shell that is process 1 of a container receives only the signals that it traps.
trap 'exit 130' INT
trap 'exit 143' TERM HUP
trap '[ -z "$temporary" ] || rm -rf "$temporary"' EXIT

# part OFFSET SIZE: prints a range of bytes of this file.
part() { tail -c "+$(($1 + 1))" "$self" 2>/dev/null | head -c "$2"; }

# refuse REASON: records why this cache directory cannot be used, and fails.
refuse() {
  reasons="$reasons${reasons:+, nor }into $cache: $1"
  [ -z "$temporary" ] || rm -rf "$temporary"
  temporary=
  return 1
}

# can_run: checks that the cache is not on a file system mounted with noexec.
can_run() {
  temporary=$cache/probe.$unique.tmp
  { echo '#!/bin/sh' >"$temporary" && chmod 700 "$temporary"; } 2>/dev/null ||
    refuse "no permission" || return
  "$temporary" 2>/dev/null || refuse "programs may not run there (noexec)" || return
  rm -f "$temporary"
  temporary=
}

unpack_program() {
  temporary=$program.$unique.tmp
  mkdir "$temporary" 2>/dev/null || refuse "no permission" || return
  part "$stub_size" @ARCHIVE_SIZE@ | tar -xof - -C "$temporary" 2>/dev/null ||
    refuse "no space" || return
  [ "$(checksum "$temporary")" = "@PROGRAM_SUM@" ] ||
    refuse "the unpacked files have a wrong checksum" || return
  [ ! -L "$program" ] || rm -f "$program"
  { mkdir -p "$program" && mv -f "$temporary"/* "$program"; } || refuse "no permission" || return
  rm -rf "$temporary"
  temporary=
  is_new=yes
}

unpack_deno() {
  temporary=$deno.$unique.tmp
  part "$((stub_size + @ARCHIVE_SIZE@))" @DENO_SIZE@ >"$temporary" || refuse "no space" || return
  chmod 700 "$temporary" || refuse "no permission" || return
  [ "$(cksum <"$temporary")" = "@DENO_SUM@" ] ||
    refuse "the unpacked files have a wrong checksum" || return
  # Sync before the rename, so that a power failure cannot leave an incomplete file under this name.
  sync "$temporary" 2>/dev/null || sync
  mv -f "$temporary" "$deno" || refuse "no permission"
}

# checksum DIRECTORY: prints a checksum of all modules, sorted bytewise regardless of the locale.
checksum() (
  LC_ALL=C
  export LC_ALL
  cd "$1" 2>/dev/null && cksum -- *.js 2>/dev/null | cksum
)

# search PATH ARGUMENT...: runs find, which fails if it cannot return to its working directory. After
# `sudo -u`, that is often a directory which this user may not enter.
search() (
  case $1 in /*) cd / ;; esac
  exec find "$@"
)

# is_private DIRECTORY [CONDITION...]: succeeds if only the owner can write to the directory.
is_private() {
  directory=$1
  shift
  [ -n "$(search "$directory" -prune -type d ! -perm -020 ! -perm -002 ${1+"$@"} 2>/dev/null)" ]
}

# is_own FILE...: succeeds if the files belong to this user and none is a symlink. POSIX has no
# `test -O`.
is_own() { [ -z "$(search "$@" -prune \( -type l -o ! -user "$owner" \) 2>&1)" ]; }

# is_trusted FILE...: succeeds if no other user can have created the files and none is a symlink.
is_trusted() {
  if [ "$installed" = yes ]; then [ -z "$(search "$@" -prune -type l 2>&1)" ]; else is_own "$@"; fi
}
program_is_valid() {
  is_trusted "$program" "$program"/*.js || return 1
  [ "$(checksum "$program")" = "@PROGRAM_SUM@" ]
}
deno_is_valid() {
  is_trusted "$deno" && [ -f "$deno" ] && [ -x "$deno" ] && [ "$(wc -c <"$deno")" -eq @DENO_SIZE@ ]
}

# locate DIRECTORY: names the files of this build in a cache directory.
locate() {
  cache=$1
  deno=$cache/deno-@DENO_HASH@
  program=$cache/trilog-@PROGRAM_HASH@
}

# is_intact COMMAND: succeeds in the usual case of a complete cache that belongs to this user. It
# checks what `use` checks, with fewer programs, and only the modules that a short command can load.
# It fails in a shell without `test -O`.
is_intact() (
  LC_ALL=C
  export LC_ALL
  case $1 in
    @SHORT_COMMANDS@*) modules='*.js' sum='@PROGRAM_SUM@' ;;
  esac
  cd "$program" && [ -f "$deno" ] && [ -x "$deno" ] || exit
  for file in "$cache" "$program" "$deno" $modules; do
    [ -O "$file" ] && [ ! -L "$file" ] || exit
  done
  # Whatever find prints changes the checksum.
  [ "$({
    find "$cache" "$deno" -prune \( -type d \( -perm -020 -o -perm -002 \) \
      -o -type f ! -size @DENO_SIZE@c \) 2>&1
    exec cksum -- $modules
  } | cksum)" = "$sum" ]
) >/dev/null 2>&1

# use DIRECTORY: makes sure that deno and the program are unpacked in the directory. On failure, it
# appends the reason to $reasons.
use() {
  locate "$1"
  installed=no
  [ -d "$cache" ] || (umask 077 && mkdir -p "$cache") 2>/dev/null || refuse "no permission" || return
  if is_own "$cache"; then
    is_private "$cache" || chmod 700 "$cache" 2>/dev/null || refuse "others may write there" || return
  elif is_private "$cache" -user 0 && is_private "$program" -user 0; then
    # Root has unpacked the files for all users, as in a container image.
    installed=yes
  fi
  program_is_valid && deno_is_valid && return
  # Another user could have planted files there for this user to run.
  is_trusted "$cache" && [ "$installed" = no ] || refuse "it belongs to another user" || return
  # Remove the temporary files of earlier runs that were killed.
  search "$cache" -name '*.tmp' -prune -mmin +60 -exec rm -rf {} + 2>/dev/null
  # Containers that share a cache may have the same process id.
  unique=$(head -c 8 /dev/urandom 2>/dev/null | cksum)
  unique=$$-${unique%% *}
  can_run || return
  program_is_valid || unpack_program || return
  deno_is_valid || unpack_deno
}

# use_any: tries only XDG_CACHE_HOME if that is set. Service and container users may have no
# writable home directory, so the fallback is a per-user temporary directory.
use_any() {
  owner=$(id -u 2>/dev/null)
  if [ -n "${XDG_CACHE_HOME:-}" ]; then
    use "$XDG_CACHE_HOME/trilog"
  else
    { [ -n "${HOME:-}" ] && use "$HOME/.cache/trilog"; } || use "${TMPDIR:-/tmp}/trilog-$owner"
  fi
}

locate "${XDG_CACHE_HOME:-${HOME:-}/.cache}/trilog"
is_intact "${1:-}" || use_any || {
  # A missing program makes a step fail as if the cache were at fault.
  for program in id find cksum wc mkdir chmod head tail tar mv rm; do
    command -v "$program" >/dev/null && continue
    echo "trilog: Cannot unpack: the program $program is not on the PATH; add /usr/bin and /bin" >&2
    exit 1
  done
  echo "trilog: Cannot unpack $reasons; set XDG_CACHE_HOME to a directory of your own" >&2
  exit 1
}
export DENO_DIR="$cache/runtime"
# Let Deno analyse and cache the imports now. A server that did this itself would permanently use 40
# MiB more memory.
[ "$is_new" = no ] || DENO_NO_UPDATE_CHECK=1 DENO_NO_PACKAGE_JSON=1 "$deno" cache --quiet \
  --no-config --no-lock --no-remote --no-npm "$program"/*.js </dev/null >/dev/null 2>&1
