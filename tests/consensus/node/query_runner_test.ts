/** These tests check the limits on the memory and time that queries may take. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { EMPTY_BYTES, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { type Clock, sleep } from "../../../lib/base/time/clock.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { type QueryBatch, QueryRunner } from "../../../lib/consensus/node/query_runner.ts";

Deno.test("attack: the responses to hundreds of short queries in one frame fill the memory", async () => {
  const machine = new KvMachine();
  for (let at = 1; at <= 5_000; at += 1) {
    const change = { op: "set", key: utf8(`key${at}`), value: utf8("v"), ttlMs: null } as const;
    const command = kvApp.encodeCommand({ ...change, requestId: `r${at}` });
    machine.apply(command, { index: at, term: 1, timeMs: 1 });
  }
  const answering = new QueryRunner(systemClock);
  const answersTo = (count: number, question: Uint8Array) =>
    answering.run({ queries: Array(count).fill(question), machine, endMs: Infinity });
  const list = kvApp.encodeQuery({ op: "list", prefix: EMPTY_BYTES, after: EMPTY_BYTES });
  // Two batches together get no more memory than one.
  const batches = await Promise.all([answersTo(500, list), answersTo(500, list)]);
  const refused = batches.flat().filter((outcome) => outcome instanceof TrilogError);
  assert(refused.length > 900, `${refused.length} were refused`);
  assertEquals([refused[0].code, refused[0].retryable], ["overloaded", true]);
  const get = kvApp.encodeQuery({ op: "get", key: utf8("key1") });
  const values = await answersTo(10_000, get);
  assert(values.every((outcome) => !(outcome instanceof TrilogError)), "short answers all fit");
});

/**
 * Returns a state machine that takes a millisecond per query and responds with the number of
 * queries so far.
 */
function slowMachine() {
  let answers = 0;
  const turns: (() => void)[] = [];
  const clock: Clock = {
    ...systemClock,
    monotonicMs: () => answers,
    nextTurn: (run) => turns.push(run),
  };
  const answering = new QueryRunner(clock);
  const ask = (count: number, more: Partial<QueryBatch> = {}) =>
    answering.run({
      queries: Array(count).fill(EMPTY_BYTES),
      machine: { query: () => answers += 1 },
      endMs: Infinity,
      ...more,
    });
  /** Runs the next event-loop turn and returns how many queries it answered. */
  const turn = async () => {
    await sleep(systemClock, 0);
    const before = answers;
    for (const run of turns.splice(0)) run();
    await sleep(systemClock, 0);
    return answers - before;
  };
  return { ask, turn };
}

Deno.test("attack: one frame of short queries keeps a node from its other work for minutes", async () => {
  const { ask, turn } = slowMachine();
  const many = ask(1_000);
  const few = ask(2);
  assertEquals([await turn(), await turn()], [10, 10]);
  assertEquals((await few).length, 2, "others do not wait for all of them");
  while (await turn() > 0);
  assertEquals((await many).length, 1_000);
});

Deno.test("queries are not delayed by those of earlier event-loop turns", async () => {
  const { ask, turn } = slowMachine();
  for (let at = 0; at < 4; at += 1) {
    const few = ask(6);
    assertEquals(await turn(), 0, "all were answered at once");
    await few;
  }
});

Deno.test("queries are abandoned after their deadline", async () => {
  const { ask, turn } = slowMachine();
  const few = ask(20);
  const late = assertRejects(() => ask(50, { endMs: 25 }), TrilogError, "waited for other queries");
  const gone = assertRejects(
    () => ask(1_000, { endMs: 15 }),
    TrilogError,
    "waited for other queries",
  );
  let answered = 10;
  for (let more = await turn(); more > 0; more = await turn()) answered += more;
  await Promise.all([few, late, gone]);
  assertEquals(answered, 30, "nothing is answered for a client that has gone");
});
