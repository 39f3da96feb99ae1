# This fragment is appended to every launcher script. It replaces the shell with $deno, running the
# modules in $program. $self is the path of the launcher.
# Some shells treat an empty "$@" as an unset variable.
set +u
case $self in
  /*) TRILOG_EXECUTABLE=$self ;;
  *) TRILOG_EXECUTABLE=$PWD/$self ;;
esac
# Deno raises the open-file limit to the hard limit, but does not let the program query it.
TRILOG_OPEN_FILES=$(ulimit -Hn 2>/dev/null)
export TRILOG_OPEN_FILES TRILOG_EXECUTABLE DENO_NO_UPDATE_CHECK=1 DENO_NO_PACKAGE_JSON=1
# Deno also blocks reading the default routes, which a server uses to recognise clients that connect
# through a port mapping, and the memory limits of its cgroup and of the parents of that cgroup.
case ${1:-} in
  server | broker)
    # The /bin/sh of macOS would end the substitution at a pattern's unmatched parenthesis.
    TRILOG_ROUTES=$(for table in route ipv6_route; do
      while read -r first second rest; do
        case $second in (00000000 | 00) echo "$first $second $rest" ;; esac
      done <"/proc/net/$table"
    done 2>/dev/null) || :
    TRILOG_CGROUP_LIMITS=$(while IFS=: read -r first controllers cgroup; do
      case ,$controllers, in
        (,,) hierarchy=/sys/fs/cgroup limit_files='memory.max memory.high' ;;
        (*,memory,*) hierarchy=/sys/fs/cgroup/memory limit_files=memory.limit_in_bytes ;;
        (*) continue ;;
      esac
      while :; do
        for limit_file in $limit_files; do
          if read -r first <"$hierarchy$cgroup/$limit_file"; then echo "$first"; fi
        done
        case $cgroup in (*/*) cgroup=${cgroup%/*} ;; (*) break ;; esac
      done
    done 2>/dev/null </proc/self/cgroup) || :
    export TRILOG_ROUTES TRILOG_CGROUP_LIMITS
    ;;
esac
# Grant permission to run only this file (for `trilog up`). Deno would split a path that contains a
# comma into a list, so in that case the permission is unrestricted.
run=--allow-run=$TRILOG_EXECUTABLE
case $TRILOG_EXECUTABLE in
  *,*) run=--allow-run ;;
esac
# `work`, `lock`, `grade` and `chaos --app` run programs that the user supplies.
case " $* " in
  " work "* | " lock "* | " grade "* | " chaos"*" --app"*) run=--allow-run ;;
esac
case ${1:-} in
  # These also restore the user's environment, and call the C library to reap orphans.
  work | lock) set -- "--allow-env=$TRILOG_LAUNCHER_VARIABLES" --allow-ffi "$program/main.js" "$@" ;;
  # Servers load the C library to set a socket option and to release free memory. They revoke the
  # permission before they listen.
  server | broker | manager | atm | kv) set -- --allow-ffi "$program/main.js" "$@" ;;
  *) set -- "$program/main.js" "$@" ;;
esac
exec "$deno" run --quiet --no-prompt --no-config --no-lock --no-remote --no-npm --no-check \
  @OPTIONS@ "$run" "$@"
