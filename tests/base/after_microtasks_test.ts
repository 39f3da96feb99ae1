/** These tests check when `systemClock.afterMicrotasks` runs, and that it cannot starve input. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";

const afterMicrotasks = systemClock.afterMicrotasks!;
const nextTurn = () => new Promise<void>((resolve) => systemClock.nextTurn(resolve));

Deno.test("a call runs after long chains of promises, and before the next turn of the event loop", async () => {
  // More events than the longest chain show that each event starts a new chain.
  for (let event = 0; event < 10; event += 1) {
    const order: string[] = [];
    const turn = nextTurn().then(() => order.push("turn"));
    afterMicrotasks(() => {
      order.push("first");
      queueMicrotask(() => order.push("flush"));
      afterMicrotasks(() => order.push("second"));
    });
    for (let round = 0; round < 100; round += 1) await undefined;
    order.push("promises");
    await turn;
    assertEquals(order, ["promises", "first", "flush", "second", "turn"]);
  }
});

Deno.test("calls that cause each other for ever let timers run and input arrive", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  using client = await Deno.connect({ hostname: "127.0.0.1", port: listener.addr.port });
  using server = await listener.accept();
  let hasArrived = false;
  const reading = server.read(new Uint8Array(1)).then(() => hasArrived = true);
  const writing = sleep(systemClock, 1).then(() => client.write(new Uint8Array(1)));
  for (let calls = 0; !hasArrived; calls += 1) {
    assert(calls < 200_000, "the event loop is starved");
    await new Promise<void>((resolve) => afterMicrotasks(resolve));
  }
  await Promise.all([reading, writing]);
});

Deno.test("at most three calls that cause each other run between two turns", async () => {
  await nextTurn();
  let calls = 0;
  const callsBeforeTurn = nextTurn().then(() => calls);
  while (calls < 10) {
    await new Promise<void>((resolve) => afterMicrotasks(resolve));
    calls += 1;
  }
  assertEquals(await callsBeforeTurn, 3);
});
