/** These tests stop a consumer after its loop was left in the middle of a message. */

import { assertEquals } from "@std/assert";
import { smallScenario } from "../jobs/results/scenario.ts";

/** Returns a program that leaves its loop at the second message or at the first batch. */
const leaving = (leave, inBatches = false) => async (consumer) => {
  for await (const { offset } of inBatches ? consumer.batches() : consumer) {
    if (offset !== 0 && await leave(consumer)) break;
  }
};
const throwing = () => Promise.reject(new Error("failed"));

/** Each case has a program, the options of its stop, and the offset that the next member gets. */
const CASES = [
  [leaving(throwing), {}, 1],
  [leaving(throwing, true), {}, 0],
  [leaving(throwing), { failed: true }, 1],
  [leaving(() => true), {}, 1],
  [leaving(() => true), { failed: false }, 2],
  [leaving((consumer) => consumer.stop().then(throwing)), {}, 1],
  [leaving((consumer) => consumer.commit().then(() => true)), {}, 2],
  [(consumer) => leaving(() => true)(consumer).then(() => consumer.next()), {}, 3],
  [leaving(() => false), {}, 3],
];

Deno.test("a stop commits no message that may have thrown", () =>
  smallScenario(async ({ client, printed }) => {
    await client.createTopic("orders");
    for (const value of ["a", "b", "c"]) await client.enqueue("orders", value);
    for (const [at, [program, options, next]] of CASES.entries()) {
      const consumer = client.consumer(`g${at}`, ["orders"], { until: () => 3 });
      await program(consumer).catch(() => {});
      await consumer.stop(options);
      const successor = client.consumer(`g${at}`, ["orders"], { until: () => 3 });
      assertEquals([at, (await successor.next())?.offset ?? 3], [at, next]);
      await successor.stop();
    }
    assertEquals(printed, []);
  }));

Deno.test("each commits exactly the messages whose handlers have returned", () =>
  smallScenario(async ({ client, printed, wait }) => {
    await client.createTopic("orders");
    for (const value of ["a", "b", "c"]) await client.enqueue("orders", value);
    const stop = (consumer) => consumer.stop();
    const failLater = () => wait(2_000).then(throwing);
    // Each case has the handler of the second message, a call from outside, and the expectations.
    const cases = [
      [() => {}, null, "ended", 3],
      [throwing, null, "failed", 1],
      [stop, null, "ended", 2],
      [(consumer) => consumer.stop({ failed: true }), null, "ended", 1],
      [(consumer) => stop(consumer).then(throwing), null, "failed", 1],
      [() => wait(2_000), stop, "ended", 2],
      [() => wait(8_000), stop, "ended", 1],
      [failLater, stop, "failed", 1],
      [failLater, (consumer) => consumer.commit(), "failed", 1],
    ];
    await Promise.all(cases.map(async ([handle, interfere, ...expected], at) => {
      const join = () => client.consumer(`g${at}`, ["orders"], { until: () => 3 });
      const [consumer, started] = [join(), Promise.withResolvers()];
      started.promise.then(() => interfere?.(consumer));
      const ending = await consumer.each(({ offset }) => {
        if (offset !== 1) return;
        started.resolve();
        return handle(consumer);
      }).then(() => "ended", ({ message }) => message).finally(() => consumer.stop());
      const successor = join();
      assertEquals([at, ending, (await successor.next())?.offset ?? 3], [at, ...expected]);
      await successor.stop();
    }));
    assertEquals(printed, []);
  }));
