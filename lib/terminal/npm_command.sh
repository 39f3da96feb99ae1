# This script is the `trilog` command of the npm package. The program's modules are in a directory
# next to it, and the npm package `deno` provides the runtime. tools/package_client.ts installs it
# into the package.
set -u
self=$0
# npm installs a link to this file.
while [ -L "$self" ]; do
  link=$(readlink "$self")
  case $link in
    /*) self=$link ;;
    *) self=${self%/*}/$link ;;
  esac
done
directory=$(cd "${self%/*}" && pwd -P) || exit 1
self=$directory/${self##*/}
program=$directory/program

# Prints the path of the deno binary. It is inside the package `deno`, which is the fastest to
# start, or in one of the @deno packages if install scripts were disabled.
find_deno() {
  while [ -n "$directory" ]; do
    package=$(cd "$directory/node_modules/deno" 2>/dev/null && pwd -P) &&
      for found in "$package/deno" "$package"/../@deno/*/deno "$package"/node_modules/@deno/*/deno; do
        [ ! -x "$found" ] || { echo "$found" && return; }
      done
    directory=${directory%/*}
  done
  deno eval 'console.log(Deno.execPath())' 2>/dev/null
}
deno=$(find_deno) || {
  echo "trilog: Cannot find deno: install the npm package deno beside trilog" >&2
  exit 1
}
