/** This module implements `trilog group keys`, which lists the keys of a work group's jobs. */

import { equalBytes, utf8 } from "../../base/encoding/bytes.ts";
import { counted, groupedNumber } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import type { JobKeyCounts } from "../../client/jobs/job_keys.ts";
import { MAX_LISTED_KEYS } from "../../protocol/mod.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { printError, printResults } from "../../terminal/terminal.ts";
import { withGroupClient } from "../job/group_client.ts";

export const keysFlags = {
  limit: {
    type: "integer",
    min: 1,
    max: MAX_LISTED_KEYS,
    default: "100",
    help: "list at most this many keys",
  },
  ...queueFlags,
} as const;

type KeysInvocation = Invocation<FlagValues<typeof keysFlags>, RequiredArgs<"group">>;

export function listKeys({ flags, args: { group }, ...output }: KeysInvocation): Promise<number> {
  return withGroupClient(flags, group, async (client) => {
    const { keys, keyCount, isComplete } = await client.jobs(group).keys({ limit: flags.limit });
    const rows = keys.map(({ key, waiting, running }) => [
      key === null ? "(no key)" : printable(key) || "(empty key)",
      groupedNumber(waiting),
      groupedNumber(running),
    ]);
    const table = tableLines(["KEY", right("WAITING"), right("RUNNING")], rows);
    await printResults(output, keys.map(keyObject), table);
    await output.terminal.flush();
    const omitted = keyCount - keys.length;
    if (omitted > 0) printError(output.terminal, `${counted(omitted, "more key")} not shown`);
    if (!isComplete) printError(output.terminal, "warning: only some of the jobs were counted");
    return 0;
  });
}

/** A key that is not UTF-8 is encoded in base64, as in `trilog job list`. */
function keyObject({ key, keyBytes, waiting, running }: JobKeyCounts): object {
  if (keyBytes === null || equalBytes(keyBytes, utf8(key!))) return { key, waiting, running };
  return { key: keyBytes.toBase64(), waiting, running, encoding: "base64" };
}
