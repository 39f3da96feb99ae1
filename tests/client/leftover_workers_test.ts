/** These tests check the warning about workers that a development server has left running. */

import { assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

function environmentWith(variables: Record<string, string>): Disposable {
  const earlier = Object.keys(variables).map((name) => [name, Deno.env.get(name)] as const);
  for (const [name, value] of Object.entries(variables)) Deno.env.set(name, value);
  return {
    [Symbol.dispose]() {
      for (const [name, value] of earlier) {
        value ? Deno.env.set(name, value) : Deno.env.delete(name);
      }
    },
  };
}

const SHARED_HANDLER = () => {};
const PROGRAMS = {
  "is reloaded twice, with three workers": [1, async (start, pause) => {
    for (let load = 0; load < 3; load += 1) {
      start(), start(), start();
      await pause();
    }
  }],
  "starts one worker after the other": [0, async (start) => {
    for (let count = 0; count < 20; count += 1) await start().ready;
  }],
  "stops the earlier worker": [0, async (start, pause) => {
    const earlier = start();
    await pause();
    start();
    await earlier.stop();
  }],
  "adds a worker with the same handler": [0, async (start, pause) => {
    start({}, SHARED_HANDLER);
    await pause();
    start({}, SHARED_HANDLER);
  }],
  "adds a worker for another topic of a group": [0, async (start, pause, client) => {
    for (const topic of ["letters", "parcels"]) {
      await client.createTopic(topic);
      start({ group: "post" }, undefined, topic);
      await pause();
    }
  }],
  "adds a worker with another name": [0, async (start, pause) => {
    start();
    await pause();
    start({ name: "second" });
  }],
};

const [direct, evaluated] = [(run) => run(), new Function("run", "return run()")];
const HOSTS = [
  ["next dev", { NODE_ENV: "development", NEXT_RUNTIME: "nodejs" }, direct, true],
  ["Vite", { NODE_ENV: "development" }, evaluated, true],
  ["next start", { NODE_ENV: "production", NEXT_RUNTIME: "nodejs" }, evaluated, false],
  ["plain Node.js", { NODE_ENV: "development" }, direct, false],
];

for (const [host, variables, call, reloads] of HOSTS) {
  Deno.test(`under ${host}, ${reloads ? "only a reload" : "nothing"} is said to leave workers`, async () => {
    using _environment = environmentWith(variables);
    const cluster = await VirtualCluster.start(1, { managers: 1 });
    const { client } = cluster.program;
    const pause = () => sleep(client.clock, 3_000);
    for (const [program, [expected, run]] of Object.entries(PROGRAMS)) {
      const [warnings, workers] = [[], []];
      Object.assign(client, { warn: (line) => warnings.push(line) });
      const start = (options = {}, handler = () => {}, topic) => {
        workers.push(
          call(() =>
            topic
              ? client.process(topic, options, handler)
              : client.queue("mail").process(handler, options)
          ),
        );
        return workers.at(-1);
      };
      await cluster.settle(run(start, pause, client).then(pause));
      await cluster.settle(Promise.all(workers.map((worker) => worker.stop())));
      const starts = warnings.map((line) => line.split(" still ")[0]);
      assertEquals(
        starts,
        Array(reloads ? expected : 0).fill("An earlier worker of mail"),
        program,
      );
    }
    assertEquals(typeof new Error().stack, "string");
  });
}
