/** These tests check at which level the failures of repeated background work are logged. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { logFailure } from "../../lib/base/logging/failure_log.ts";
import { createLogger } from "../../lib/base/logging/logger.ts";

function levelsOfThreeAttempts(thrown: unknown, severity?: "warn"): string[] {
  const levels: string[] = [];
  const write = (line: string) => levels.push(JSON.parse(line).level);
  const logger = createLogger({
    level: "debug",
    format: "json",
    clock: { wallMs: () => 0 },
    write,
  });
  for (const partition of [0, 0, 1]) logFailure(logger, "cannot", { partition }, severity)(thrown);
  return levels;
}

Deno.test("a failure that passes by itself is logged at debug level, unless the caller raises it", () => {
  const error = new TrilogError("not_leader", "Cannot write: this replica is a follower");
  assertEquals(levelsOfThreeAttempts(error), ["debug", "debug", "debug"]);
  assertEquals(levelsOfThreeAttempts(error, "warn"), ["warn", "debug", "warn"]);
});

Deno.test("corruption and bugs are shown once for each subject", () => {
  const corruption = new TrilogError("corrupt", "Cannot read: a checksum is wrong");
  assertEquals(levelsOfThreeAttempts(corruption), ["error", "debug", "error"]);
  assertEquals(levelsOfThreeAttempts(new TypeError("a bug")), ["warn", "debug", "warn"]);
});
