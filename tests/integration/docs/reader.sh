# These functions play the reader of a page. script.ts generates the calls. Names that start with an
# underscore are internal; the others may be used in a page's hidden steps. $_logs is a directory for
# the output of commands, and $_patience is the number of seconds to wait for anything.
set -o pipefail
exec {_report}>&1
_count=0
_commands=() _pids=() _inputs=() _lines=() _outputs=() _patterns=()

# _at LINE COMMAND [OUTPUT PATTERN]: selects the step that the next function performs.
_at() {
  _line=$1 _command=$2 _output=${3-} _pattern=${4-}
  _log=$_logs/$((_count += 1))
  printf 'line %s: %s\n' "$_line" "$_command" >"$_logs/step"
  ln -sf "$_log" "$_logs/printed"
}

# _fail REASON: ends the run with a report on the current step.
_fail() {
  {
    printf 'line %s: %s\n$ %s\n' "$_line" "$1" "$_command"
    [ -z "$_output" ] || printf -- '--- the page shows\n%s\n' "$_output"
    printf -- '--- it printed\n%s\n' "$(tail -n 40 "$_log")"
    for _n in "${!_pids[@]}"; do
      printf -- '--- terminal: %s\n%s\n' "${_commands[_n]}" "$(tail -n 5 "$_logs/terminal$_n")"
    done
  } >&"$_report"
  exit 1
}

# _matches PATTERN: tests standard input, to which a missing final newline is added.
_matches() { printf '%s\n' "$(cat)" | grep -Pzq -- "$1"; }

# _attempt STATUS: runs the command in this shell, so that its variables and directory persist.
_attempt() {
  eval "$_command" >"$_log" 2>&1 </dev/null
  _status=$?
  [[ $_command != "kill -9 "* ]] || _killed_status=137
  _reason="the command exited with $_status"
  # Status 141 means that a later command of a pipeline, such as head, had read enough.
  [[ $1 == any || $_status == "$1" || ($_status == 141 && $1 == 0) ]] || return 1
  _reason="the output differs"
  [ -z "$_pattern" ] || _matches "\\A\\n*$_pattern\\n?\\z" <"$_log"
}

_expect() { _attempt "$1" || _fail "$_reason"; }
_repeat() { eventually _attempt "$1" || _fail "$_reason"; }

# A hidden step fails as soon as any of its commands fails.
_hidden() {
  eval "trap '_fail \"a hidden step failed\"' ERR
    $_command
    trap - ERR" >"$_log" 2>&1 </dev/null || _fail "a hidden step failed"
}

# eventually COMMAND...: repeats the command until it succeeds. One argument may hold a pipeline.
eventually() {
  local _deadline=$((SECONDS + _patience)) _slow=$((SECONDS + 3))
  until if [ $# = 1 ]; then eval "$1"; else "$@"; fi; do
    [ $SECONDS -lt $_deadline ] || return 1
    # An attempt may start a process, which costs as much processor time as the short pause lasts.
    if [ $SECONDS -lt $_slow ]; then sleep 0.2; else sleep 1; fi
  done
}

# terminal COMMAND: starts the command in its own process group, with an input that stays open. If
# it is a server, the function returns once it is ready.
terminal() {
  local _n=${#_commands[@]} _input
  local _file=$_logs/terminal$_n
  mkfifo "$_file.input"
  : >"$_file"
  exec {_input}<>"$_file.input"
  set -m
  (
    trap - ERR
    trap : INT TERM
    eval "$1"
    echo $? >"$_file.status"
  ) <"$_file.input" >>"$_file" 2>&1 &
  _pids[_n]=$!
  disown
  set +m
  _commands[_n]=$1 _inputs[_n]=$_input _lines[_n]=$_line
  [[ $1 =~ trilog\ (server|up|manager|broker|(atm|kv).*--id)( |$) ]] || return 0
  local _ready='listening on '
  [ "${BASH_REMATCH[1]}" != up ] || _ready='^ready\|"bootstrap"'
  eventually '[ -e "$_file.status" ] || grep -q "$_ready" "$_file"' && [ ! -e "$_file.status" ] ||
    _fail "the server did not start"
}

_in_terminal() {
  _outputs[${#_commands[@]}]=$_output _patterns[${#_commands[@]}]=$_pattern
  : >"$_log"
  terminal "$_command"
}

_is_running() { kill -0 -- "-${_pids[$1]}" 2>/dev/null; }

# _find TEXT: sets $_found to the newest running terminal whose command contains the text.
_find() {
  for ((_found = ${#_commands[@]} - 1; _found >= 0; _found--)); do
    [[ "${_commands[_found]} " == *"$1"* ]] && _is_running $_found && return
  done
  _fail "no terminal runs a command that contains: $1"
}

_signal() {
  _find "$2"
  touch "$_logs/terminal$_found.signalled"
  kill "-$1" -- "-${_pids[_found]}"
  eventually '! _is_running $_found' || _fail "the command did not end: ${_commands[_found]}"
}

# stop TEXT: presses Ctrl-C in a terminal. crash TEXT: kills its processes with SIGKILL.
stop() { _signal INT "$*"; }
crash() { _signal KILL "$*"; }

# printed TEXT: prints the output so far of the terminal whose command contains the text.
printed() { _find "$*" && cat "$_logs/terminal$_found"; }

# in_browser FILE: runs a script of this folder that follows a page's instructions in Chromium.
in_browser() { (cd "$REPOSITORY" && deno run -A --no-check "tests/integration/docs/$1"); }

# practice_cluster FLAG...: starts the practice cluster of docs/operations/changing-a-cluster.md, and
# gives it its messages.
practice_cluster() {
  local _id _join=127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003
  for _id in 1 2 3; do
    terminal "trilog server --id s$_id --listen 127.0.0.1:900$_id --data s$_id --join $_join $*" ||
      return
  done
  trilog cluster status --wait && trilog topic create orders &&
    seq 1000 | trilog produce orders --receipts sent.jsonl
}

# _type_at ID: types the command at the prompt of the node with this id.
_type_at() {
  _find "--id $1 "
  local _file=$_logs/terminal$_found
  local _from=$(($(wc -c <"$_file") + 1))
  printf '%s\n' "$_command" >&"${_inputs[_found]}"
  eventually 'tail -c "+$_from" "$_file" >"$_log"; _matches "(?m)^$_pattern" <"$_log"' ||
    _fail "the output differs"
}

# type_at ID COMMAND PATTERN: does the same in a hidden step, which chooses the node.
type_at() {
  local _command=$2 _pattern=$3
  _type_at "$1"
}

# Checks that each terminal has printed what the page shows, and that none has failed by itself.
_finish() {
  local _n
  for _n in "${!_pids[@]}"; do
    _at "${_lines[_n]}" "${_commands[_n]}" "${_outputs[_n]-}" "${_patterns[_n]-}"
    _log=$_logs/terminal$_n
    eventually '_matches "(?m)^$_pattern" <"$_log"' || _fail "the output differs"
    [[ -e $_log.signalled || ! -s $_log.status || $(<"$_log.status") == 0 ]] ||
      [[ $(<"$_log.status") == "${_killed_status-}" ]] ||
      [[ $_output == *"Cannot "* || $_command == *"exits with"* ]] ||
      _fail "the command exited with $(<"$_log.status")"
  done
  touch "$_logs/finished"
}
