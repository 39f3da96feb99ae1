import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { EMPTY_BYTES, utf8 } from "../../../lib/base/bytes.ts";
import { type Clock, sleep } from "../../../lib/base/clock.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { Answering, type Asked } from "../../../lib/consensus/node/answers.ts";

Deno.test("attack: hundreds of short questions in one frame whose answers fill the memory", async () => {
  const machine = new KvMachine();
  for (let at = 1; at <= 5_000; at += 1) {
    const change = { op: "set", key: utf8(`key${at}`), value: utf8("v"), ttlMs: null } as const;
    const command = kvApp.encodeCommand({ ...change, requestId: `r${at}` });
    machine.apply(command, { index: at, term: 1, timeMs: 1 });
  }
  const answering = new Answering(systemClock);
  const answersTo = (count: number, question: Uint8Array) =>
    answering.answer({ questions: Array(count).fill(question), machine, endMs: Infinity });
  const list = kvApp.encodeQuestion({ op: "list", prefix: EMPTY_BYTES, after: EMPTY_BYTES });
  // Together they have no more memory than one of them.
  const batches = await Promise.all([answersTo(500, list), answersTo(500, list)]);
  const refused = batches.flat().filter((outcome) => outcome instanceof TrilogError);
  assert(refused.length > 900, `${refused.length} were refused`);
  assertEquals([refused[0].code, refused[0].retryable], ["overloaded", true]);
  const get = kvApp.encodeQuestion({ op: "get", key: utf8("key1") });
  const values = await answersTo(10_000, get);
  assert(values.every((outcome) => !(outcome instanceof TrilogError)), "short answers all fit");
});

/** A machine that takes a millisecond for each answer, which is the number of answers so far. */
function slowMachine() {
  let answers = 0;
  const turns: (() => void)[] = [];
  const clock: Clock = {
    ...systemClock,
    monotonicMs: () => answers,
    nextTurn: (run) => turns.push(run),
  };
  const answering = new Answering(clock);
  const ask = (count: number, more: Partial<Asked> = {}) =>
    answering.answer({
      questions: Array(count).fill(EMPTY_BYTES),
      machine: { query: () => answers += 1 },
      endMs: Infinity,
      ...more,
    });
  /** Lets the next turn come; returns how many questions were answered in it. */
  const turn = async () => {
    await sleep(systemClock, 0);
    const before = answers;
    for (const run of turns.splice(0)) run();
    await sleep(systemClock, 0);
    return answers - before;
  };
  return { ask, turn };
}

Deno.test("attack: one frame of short questions keeps a node from its other work for minutes", async () => {
  const { ask, turn } = slowMachine();
  const many = ask(1_000);
  const few = ask(2);
  assertEquals([await turn(), await turn()], [10, 10]);
  assertEquals((await few).length, 2, "others do not wait for all of them");
  while (await turn() > 0);
  assertEquals((await many).length, 1_000);
});

Deno.test("questions wait for no turn because of those that earlier turns brought", async () => {
  const { ask, turn } = slowMachine();
  for (let at = 0; at < 4; at += 1) {
    const few = ask(6);
    assertEquals(await turn(), 0, "all were answered at once");
    await few;
  }
});

Deno.test("questions that are late are given up", async () => {
  const { ask, turn } = slowMachine();
  const few = ask(20);
  const late = assertRejects(() => ask(50, { endMs: 25 }), TrilogError, "all the time");
  const gone = assertRejects(() => ask(1_000, { endMs: 15 }), TrilogError, "all the time");
  let answered = 10;
  for (let more = await turn(); more > 0; more = await turn()) answered += more;
  await Promise.all([few, late, gone]);
  assertEquals(answered, 30, "nothing is answered for a client that has gone");
});
