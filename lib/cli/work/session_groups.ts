/**
 * This module finds the process groups of a command's session. A command leads both a group and a
 * session, but programs such as `timeout` and shells with job control move to groups of their own.
 * No system call signals a session, so its groups are read from Linux's /proc. A shell does that,
 * because the runtime denies access to /proc.
 */

/**
 * Shell code that sets `found` to the groups of the sessions in `sessions`, a list with a space
 * before and after each id. It ignores a /proc of another namespace, whose ids would name other
 * processes, and a short line, which a newline in the name of a process causes.
 */
export const FIND_GROUPS_SCRIPT = `found=
if read -r own line < /proc/self/stat && [ "$own" = $$ ]; then
  for file in /proc/[0-9]*/stat; do
    read -r line < "$file" || continue
    set -f
    set -- \${line##*") "}
    [ $# -ge 20 ] || continue
    case $sessions in *" $4 "*) found="$found $3" ;; esac
  done
fi`;
