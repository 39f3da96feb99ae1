/** These tests check the window of sequence numbers in a session. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { SessionMachine } from "../../../lib/consensus/node/sessions.ts";
import { SessionWindow, WINDOW_BYTES } from "../../../lib/consensus/node/session_window.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { answerText } from "../multiraft/answer_text.ts";
import { Echo, serviceOf } from "./echo.ts";
import { rejectsWith } from "../../support/refusals.ts";

Deno.test("sequence numbers are assigned in order while the window has capacity", async () => {
  const window = new SessionWindow(new VirtualClock(), 3);
  assertEquals([
    await window.acquire(10, 1),
    await window.acquire(10, 1),
    await window.acquire(10, 1),
  ], [
    1,
    2,
    3,
  ]);
  assertEquals(window.lowest, 1);
  window.release(2);
  assertEquals(window.lowest, 1, "the window begins at the lowest number in use");
});

Deno.test("commands that do not fit into the window wait in order of arrival", async () => {
  const clock = new VirtualClock();
  const window = new SessionWindow(clock, 2);
  await window.acquire(1_000, 1);
  await window.acquire(1_000, 1);
  const taken: [string, number][] = [];
  for (const name of ["a", "b", "c"]) {
    void window.acquire(2_000, 1).then((sequence) => taken.push([name, sequence]));
  }
  window.release(2);
  await clock.run(0);
  assertEquals(taken, [], "number 1 still holds the window");
  window.release(1);
  await clock.run(0);
  assertEquals(taken, [["a", 3], ["b", 4]]);
  window.release(3);
  await clock.run(0);
  assertEquals(taken.at(-1), ["c", 5]);
  assertEquals(clock.pendingTimers, 0);
});

Deno.test("a command that times out waiting for the window fails for certain and leaves the queue", async () => {
  const clock = new VirtualClock();
  const window = new SessionWindow(clock, 1);
  await window.acquire(1_000, 1);
  const late = () => clock.settle(window.acquire(clock.monotonicMs() + 50, 1));
  assertEquals((await rejectsWith("overloaded", late)).outcomeUnknown, false);
  window.release(1);
  assertEquals(await window.acquire(clock.monotonicMs() + 50, 1), 2);
});

Deno.test("after a pause, the large batch with the most time measures the delay for the others", async () => {
  const clock = new VirtualClock();
  const window = new SessionWindow(clock);
  const endMs = clock.monotonicMs() + 10_000;
  await window.acquire(endMs, WINDOW_BYTES);
  const taken: string[] = [];
  for (const [name, extraMs, bytes] of [["a", 0, 500_000], ["b", 50, 500_000], ["small", 0, 10]]) {
    void window.acquire(endMs + extraMs, bytes).then(() => taken.push(name));
  }
  await clock.run(9_000);
  window.release(1);
  await clock.run(10);
  assertEquals(taken, ["small", "b"]);
  window.release(3);
  await clock.run(0);
  assertEquals(taken, ["small", "b", "a"]);
});

Deno.test("a thousand commands in flight at one node are each executed exactly once", async () => {
  const clock = new VirtualClock();
  const random = new Prng(11);
  const counter = new Echo();
  const machine = new SessionMachine(counter);
  let index = 0;
  /** Commands reach the log in any order, and some responses are lost. */
  const propose = async (command: Uint8Array) => {
    await sleep(clock, random.below(40));
    index += 1;
    const response = machine.apply(command, { index, term: 1, timeMs: index });
    if (random.chance(0.1)) throw new TrilogError("outcome_unknown", "Cannot answer: lost");
    return { response };
  };
  const service = serviceOf(clock, { propose }, { random });
  const texts = Array.from({ length: 1_024 }, (_, at) => `command ${at}`);
  const answers = await clock.settle(
    Promise.all(texts.map((text) => service.command(utf8(text)))),
  );
  assertEquals(answers.map(answerText), texts);
  assertEquals([...counter.times.values()].every((count) => count === 1), true);
  assertEquals(counter.times.size, texts.length);
});
