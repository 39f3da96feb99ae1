/** These tests check that a server's log never waits for its reader, and loses nothing silently. */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { serverLog } from "../../lib/cli/server/server_log.ts";
import { logUnrecorded } from "../../lib/protocol/access/unrecorded_audit.ts";
import { LogQueue } from "../../lib/terminal/log_queue.ts";

const LARGE = "x".repeat(limits.logQueueBytes / 8);
const RECORD = { who: "ann", from: "test:1", act: "delete topic t", outcome: "done" };

function logTo(output: (bytes: Uint8Array) => Promise<void> | void) {
  const queue = new LogQueue(output);
  const write = (line: string) => queue.write(`${line}\n`);
  const log = serverLog(
    { level: "error", format: "json", clock: { wallMs: () => 0 }, write },
    queue,
  );
  return { ...log, queue, dropped: () => log.metrics()[0].samples.map(({ value }) => value) };
}

Deno.test("while the reader stalls, lines are dropped and counted, and audit records are the last", async () => {
  const resumed = Promise.withResolvers<void>();
  let text = "";
  const { logger, queue, dropped } = logTo((bytes) =>
    resumed.promise.then(() => void (text += new TextDecoder().decode(bytes)))
  );
  for (let at = 0; at < 20; at += 1) logger.error(LARGE, { at });
  logUnrecorded(logger, RECORD, new Error("no majority"));
  assertEquals(dropped(), [12, 0]);
  for (let at = 0; at < 10; at += 1) logUnrecorded(logger, RECORD, new Error(LARGE));
  assertEquals(dropped(), [12, 2]);
  resumed.resolve();
  await queue.drained();
  const lines = text.trimEnd().split("\n").map((line) => JSON.parse(line));
  assertEquals(lines.slice(0, 8).map(({ at }) => at), [0, 1, 2, 3, 4, 5, 6, 7]);
  assertEquals(lines.filter(({ who }) => who === "ann").length, 9);
  assertEquals([lines.length, lines[17].lines, lines[17].auditRecords], [18, 14, 2]);
});

Deno.test("lines that a full disk refuses are counted, and reported once it has room", () => {
  let isFull = true;
  let text = "";
  const { logger, dropped } = logTo((bytes) => {
    if (isFull) throw new Error("No space left on device");
    text += new TextDecoder().decode(bytes);
  });
  logger.error("first");
  logUnrecorded(logger, RECORD, new Error("no majority"));
  isFull = false;
  logger.error("third");
  assertEquals(dropped(), [1, 1]);
  assert(text.includes('"lines":2,"auditRecords":1'), text);
});
