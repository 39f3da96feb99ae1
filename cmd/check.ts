/**
 * This module declares `trilog check`, which checks whether a history is linearizable. A history is
 * a record of the operations that clients performed, with their results.
 */

import { checkFile } from "../lib/verify/check/check_file.ts";
import { MODEL_NAMES } from "../lib/verify/check/models/models.ts";
import { defineCommand } from "../lib/terminal/command.ts";

export const command = defineCommand({
  name: "check",
  summary: "check whether a recorded history of operations is linearizable",
  details: [
    "Reads a history with one JSON event per line, in chronological order:\n" +
    `  {"process","type":"invoke|ok|fail|info","f","key","value","time"}`,
    "The --record flag of kv, atm, bench kv and bench atm writes this format. Jepsen's",
    "history.edn, history.txt and jepsen.log are also accepted, including independent keys.",
    "",
    "Models and their operations:",
    "  register: read, write, cas [old, new]",
    "  kv:       get, put (or set), append, delete, cas [old, new]",
    "  queue:    append MESSAGE (returns its offset), read OFFSET, end",
    "  bank:     deposit, withdraw, balance (the key is the account),",
    "            transfer {from, to, amount}, accounts",
    "  store:    get (returns {value, revision} or null), delete {ifRevision?},",
    "            set {value, ifRevision?} (returns its revision)",
    "",
    "The exit status is 0 if the history is linearizable, 1 if it is not, 2 if it cannot be",
    "read, and 3 if the search ran out of time or memory before reaching a result.",
  ].join("\n"),
  examples: [
    "trilog check history.jsonl --model kv",
    "trilog check etcd_001.log --model register --html picture.html",
    "gunzip < history.jsonl.gz | trilog check - --model kv",
  ],
  positionals: {
    history: {
      help: "file that contains the history, or - for standard input",
      completion: "file",
    },
  },
  flags: {
    model: {
      type: "choice",
      choices: MODEL_NAMES,
      required: true,
      help: "kind of object that the history describes",
    },
    html: {
      type: "path",
      placeholder: "FILE",
      help: "write a visualisation of the history to this file",
    },
    budget: { type: "duration", default: "1m", help: "time limit for the search" },
    memory: { type: "size", default: "512MiB", help: "memory limit for the search" },
  },
  run: checkFile,
});
