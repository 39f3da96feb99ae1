# This script is the `trilog` command of the Python distribution trilog-server. pip installs it
# beside the binary of the package `deno`, and the program's modules under the same prefix.
set -u
self=$0
# pipx and uv install a link to this file.
while [ -L "$self" ]; do
  link=$(readlink "$self")
  case $link in
    /*) self=$link ;;
    *) self=${self%/*}/$link ;;
  esac
done
directory=$(cd "${self%/*}" && pwd -P) || exit 1
self=$directory/${self##*/}
program=${directory%/*}/share/trilog/program
deno=$directory/deno
# The package `deno` may be in another environment on which this one is based.
[ -x "$deno" ] || deno=$(deno eval 'console.log(Deno.execPath())' 2>/dev/null) || {
  echo "trilog: Cannot find deno: install the Python package deno beside trilog-server" >&2
  exit 1
}
