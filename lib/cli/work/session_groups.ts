/**
 * This module finds and kills the process groups of a command's session. A command leads both a
 * group and a session, but programs such as `timeout` and shells with job control move to groups of
 * their own. No system call signals a session, so its groups are read from Linux's /proc. A shell
 * does that, because the runtime denies access to /proc.
 */

/**
 * Shell code that sets `found` to the groups of the sessions in `sessions`, a list with a space
 * before and after each id. It ignores a /proc of another namespace, whose ids would name other
 * processes, and a short line, which a newline in the name of a process causes.
 */
export const FIND_GROUPS_SCRIPT = `found=
if read -r own line < /proc/self/stat && [ "$own" = $$ ]; then
  set +f
  for file in /proc/[0-9]*/stat; do
    read -r line < "$file" || continue
    set -f
    set -- \${line##*") "}
    [ $# -ge 20 ] || continue
    case $sessions in *" $4 "*) found="$found $3" ;; esac
  done
fi`;

/**
 * Shell code that kills the groups of the sessions in `sessions`, except for those of the leaders. A
 * group can start another during a search, so the search is repeated until it finds no new group.
 * The repeats are limited, because a process of another user cannot be killed.
 */
export const KILL_GROUPS_SCRIPT = `killed=$sessions
for search in 1 2 3 4 5 6 7 8; do
  before=$killed
  ${FIND_GROUPS_SCRIPT}
  for group in $found; do
    case $killed in *" $group "*) continue ;; esac
    kill -s KILL -- "-$group"
    killed="$killed$group "
  done
  [ "$killed" != "$before" ] || break
done`;
