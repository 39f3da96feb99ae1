/** `trilog check`: is a recorded history linearizable? */

import { checkFile } from "../lib/tools/check/check_file.ts";
import { MODEL_NAMES } from "../lib/tools/check/models/models.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";

export const command = defineCommand({
  name: "check",
  summary: "say whether a recorded history is linearizable",
  details: [
    'Reads JSON lines, {"process","type":"invoke|ok|fail|info","f","key","value","time"},',
    "as --record of kv, atm, bench kv and bench atm writes them, and Jepsen's history.edn,",
    "history.txt and jepsen.log, with independent keys; the order of the lines is that of time.",
    "",
    "register: read, write, cas [old, new]",
    "kv:       get, put (or set), append, delete, cas [old, new]",
    "queue:    append MESSAGE answers its offset, read OFFSET, end",
    "bank:     deposit, withdraw, balance (the key is the account),",
    "          transfer {from, to, amount}, accounts",
    "",
    "Exits with 0 if it is linearizable, 1 if not, 3 if the budget ended before that was",
    "known, and 2 if the history cannot be read.",
  ].join("\n"),
  examples: [
    "trilog check history.jsonl --model kv",
    "trilog check etcd_001.log --model register --html picture.html",
    "gunzip < history.jsonl.gz | trilog check - --model kv",
  ],
  positionals: {
    history: { help: "file that the history is in; - is standard input", completion: "file" },
  },
  flags: {
    model: { type: "choice", choices: MODEL_NAMES, required: true, help: "what the object is" },
    html: { type: "path", placeholder: "FILE", help: "write a picture of the history there" },
    budget: { type: "duration", default: "1m", help: "how long it may take" },
    memory: { type: "size", default: "512MiB", help: "how much the search may remember" },
  },
  run: checkFile,
});
