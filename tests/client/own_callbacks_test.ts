/** These tests stop workers, consumers and relays from their own callbacks, on virtual time. */

import { assertEquals, assertRejects } from "@std/assert";
import { PermanentError } from "../../lib/client/mod.ts";
import { smallScenario } from "../coordinator/jobs/results/scenario.ts";

/** This is less than any time for which a stop waits for a callback. */
const PROMPT_MS = 2_000;

async function stopsPromptly({ clock }, stoppable) {
  const startMs = clock.monotonicMs();
  await stoppable.stop();
  return clock.monotonicMs() - startMs < PROMPT_MS;
}

Deno.test("a handler or a step that stops its worker finishes its job, as does its neighbour", () =>
  smallScenario(async ({ client, wait }) => {
    const inHandler = (_job, stop) => stop();
    const inStep = (job, stop) => job.step("stop", stop);
    const inAll = (_job, stop) => Promise.all([stop(), wait(1)]);
    const inRace = (_job, stop) => Promise.race([stop(), new Promise(() => {})]);
    const nested = async (job, stop, depth = 30) =>
      await (depth ? nested(job, stop, depth - 1) : stop());
    const later = async (_job, stop) => {
      const stopped = stop();
      await wait(1_000);
      await stopped;
    };
    for (const [at, call] of [inHandler, inAll, inRace, nested, later, inStep].entries()) {
      const queue = client.queue(`q${at}`);
      const jobs = [await queue.add("slow"), await queue.add("stop")];
      const worker = queue.process(async (job) => {
        await wait(job.data === "slow" ? 500 : 100);
        if (job.data === "stop") await call(job, () => worker.stop());
      }, { concurrency: 2, stopOnSignal: false });
      await worker.finished;
      for (const job of jobs) assertEquals([at, (await job.status()).state], [at, "done"]);
    }
  }));

Deno.test("a stop that a handler begins without awaiting it resolves only after the job", () =>
  smallScenario(async ({ client, wait }) => {
    const [queue, result] = [client.queue("q"), Promise.withResolvers()];
    const job = await queue.add(null);
    const shutDown = async () => {
      await worker.stop();
      result.resolve((await job.status()).state);
    };
    const worker = queue.process(async () => {
      void shutDown();
      await wait(5_000);
    }, { stopOnSignal: false });
    assertEquals(await result.promise, "done");
  }));

Deno.test("onError and onDead can stop their worker", () =>
  smallScenario(async ({ client, wait }) => {
    for (const name of ["onError", "onDead"]) {
      const queue = client.queue(name);
      await queue.add(null);
      const isPrompt = Promise.withResolvers();
      const worker = queue.process(() => Promise.reject(new PermanentError("failed")), {
        async [name]() {
          await wait(10);
          isPrompt.resolve(await stopsPromptly(client, worker));
        },
      });
      assertEquals([name, await isPrompt.promise], [name, true]);
      await worker.finished;
    }
  }));

Deno.test("a stop still waits if an ended handler or that of another worker calls it", () =>
  smallScenario(async ({ client, wait }) => {
    for (const caller of ["ended", "other"]) {
      const [queue, other] = [client.queue(caller), client.queue(`${caller}-controls`)];
      const [started, result] = [Promise.withResolvers(), Promise.withResolvers()];
      let hasEnded = false;
      const stop = () => started.promise.then(() => worker.stop()).then(() => hasEnded);
      const worker = queue.process(async ({ data }) => {
        if (data === "leave a task") return void result.resolve(stop());
        started.resolve();
        await wait(1_000);
        hasEnded = true;
      });
      const controller = other.process(async () => result.resolve(await stop()));
      await (await (caller === "ended" ? queue : other).add("leave a task")).status();
      await wait(5_000);
      await queue.add("slow");
      assertEquals([caller, await result.promise], [caller, true]);
      await controller.stop();
    }
  }));

Deno.test("a rebalance listener can stop its consumer, which still commits", () =>
  smallScenario(async ({ client, wait }) => {
    await client.createTopic("orders");
    await client.enqueue("orders", "a");
    for (const [name, committed] of [["onAssigned", 0], ["onRevoked", 1]]) {
      for (const form of ["each", "loop"]) {
        const join = (options) => client.consumer(name + form, ["orders"], options);
        let isPrompt = null;
        const consumer = join({
          until: () => 1,
          async [name]() {
            await wait(10);
            isPrompt = await stopsPromptly(client, consumer);
          },
        });
        if (form === "each") await consumer.each(() => {});
        else await Array.fromAsync(consumer);
        await consumer.stop();
        const successor = join({ until: () => 1 });
        const next = (await successor.next())?.offset ?? 1;
        assertEquals([name, form, isPrompt, next], [name, form, true, committed]);
        await successor.stop();
      }
    }
  }));

Deno.test("a relay's query and its onError can stop it", () =>
  smallScenario(async ({ client, wait }) => {
    for (const name of ["query", "onError"]) {
      const isPrompt = Promise.withResolvers();
      const relay = client.relay({
        queues: [client.queue("mail")],
        dialect: "sqlite",
        query: () => Promise.reject(new Error("closed")),
        async [name]() {
          await wait(10);
          isPrompt.resolve(await stopsPromptly(client, relay));
          return [];
        },
      });
      assertEquals([name, await isPrompt.promise], [name, true]);
      await relay.stop();
    }
  }));

Deno.test("handlers that share one shutdown, which also closes the client, finish their jobs", () =>
  smallScenario(async ({ client, wait }) => {
    const own = client.duplicate(null);
    const jobs = [await client.queue("q").add(100), await client.queue("q").add(110)];
    const shutDown = async () => {
      await worker.stop();
      own.close();
    };
    let shutdown = null;
    const worker = own.queue("q").process(async ({ data }) => {
      await wait(data);
      await (shutdown ??= shutDown());
      await wait(1_000);
    }, { concurrency: 2, stopOnSignal: false });
    await worker.finished;
    for (const job of jobs) assertEquals([(await job.status()).state], ["done"]);
    assertEquals(own.isClosed, true);
  }));

Deno.test("a client that is closed while its worker is not stopping names the job that may run again", () =>
  smallScenario(async ({ client, printed, wait }) => {
    for (const stops of [true, false]) {
      for (const remainingMs of [0, 10, 20_000]) {
        const [own, name] = [client.duplicate(null), `q-${stops}-${remainingMs}`];
        await client.queue(name).add(null);
        const worker = own.queue(name).process(async () => {
          if (stops) void worker.stop();
          own.close();
          if (remainingMs > 0) await wait(remainingMs);
        }, { stopOnSignal: false });
        await worker.finished;
        await wait(100);
        const named = printed.splice(0).map((line) =>
          /outcome of job (\S+): its client/.exec(line)?.[1]
        );
        assertEquals(named, stops ? [] : [`${name}/0/0`]);
      }
    }
  }));

Deno.test("a consumer's handler that stops it and closes the client still commits", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("orders");
    for (const value of ["a", "b"]) await client.enqueue("orders", value);
    const own = client.duplicate(null);
    const consumer = own.consumer("billing", ["orders"]);
    await consumer.each(async () => {
      await consumer.stop();
      own.close();
    });
    const successor = client.consumer("billing", ["orders"]);
    assertEquals([(await successor.next()).offset, own.isClosed], [1, true]);
    await successor.stop();
  }));

Deno.test("a commit in onRevoked does not commit the message that has failed", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("orders");
    for (const value of "abc") await client.enqueue("orders", value);
    for (const form of ["each", "loop"]) {
      const options = { autoCommit: false, onRevoked: () => consumer.commit() };
      const consumer = client.consumer(form, ["orders"], options);
      const handle = ({ offset }) => assertEquals(offset, 0);
      const loop = async () => {
        for await (const message of consumer) handle(message);
      };
      await assertRejects(() => form === "each" ? consumer.each(handle) : loop());
      await consumer.stop({ failed: true });
      const successor = client.consumer(form, ["orders"]);
      assertEquals([form, (await successor.next()).offset], [form, 1]);
      await successor.stop();
    }
  }));
