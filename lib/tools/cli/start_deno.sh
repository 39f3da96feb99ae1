# The end of every launcher: starts the program's modules in $program with $deno, in the place of
# this process. $self is the file that was started.
case $self in
  /*) TRILOG_EXECUTABLE=$self ;;
  *) TRILOG_EXECUTABLE=$PWD/$self ;;
esac
# Deno raises the limit to the hard one, and does not let the program ask the system for it.
TRILOG_OPEN_FILES=$(ulimit -Hn 2>/dev/null)
export TRILOG_OPEN_FILES TRILOG_EXECUTABLE DENO_NO_UPDATE_CHECK=1 DENO_NO_PACKAGE_JSON=1
# Nor may it read the default routes, by which a server recognises clients behind a port mapping.
case ${1:-} in
  server | broker)
    TRILOG_ROUTES=$(for table in route ipv6_route; do
      while read -r first second rest; do
        case $second in 00000000 | 00) echo "$first $second $rest" ;; esac
      done <"/proc/net/$table"
    done 2>/dev/null) || :
    export TRILOG_ROUTES
    ;;
esac
# The right to start this file again (`trilog up`), and nothing else. With a comma in its name that
# cannot be said: it would make a list.
run=--allow-run=$TRILOG_EXECUTABLE
case $TRILOG_EXECUTABLE in
  *,*) run=--allow-run ;;
esac
# A worker runs the user's commands, so does a test of one, and students have programs as well.
case " $* " in
  " work "* | " grade "* | " chaos"*" --app"*) run=--allow-run ;;
esac
exec "$deno" run --quiet --no-prompt --no-config --no-lock --no-remote --no-npm --no-check \
  @OPTIONS@ "$run" "$program/main.js" "$@"
