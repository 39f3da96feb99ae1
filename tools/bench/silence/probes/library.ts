/**
 * This program has the probes of the TypeScript library (see ../trial.ts), and the other side of
 * Python's. Each probe has its own client, so that none learns of a new leader from another.
 */

import { EventEmitter, once } from "node:events";
import { stdin } from "node:process";
import { createInterface } from "node:readline";
import { newClient } from "./clients.ts";

type Operation = (tick: number, server: number) => Promise<unknown>;

/** The handshakes of a new client cost CPU time that the other probes need. */
const NEW_CLIENT_INTERVAL = 5;

const ticks = new EventEmitter().setMaxListeners(0);
const feeder = newClient();

function note(probe: string, id: unknown, event: unknown): void {
  console.log(JSON.stringify([probe, String(id), String(event), Date.now()]));
}

/** Begins an operation every `interval` ticks, whose end another client notes. */
function feed(probe: string, operation: Operation, interval = 1): void {
  ticks.on("tick", (tick: number, server: number) => {
    if (tick % interval !== 0) return;
    note(probe, tick, "begin");
    operation(tick, server).catch((error) => note(probe, tick, error));
  });
}

function time(probe: string, operation: Operation): void {
  feed(probe, (tick, server) => operation(tick, server).then(() => note(probe, tick, "end")));
}

/** Returns the names of a probe and its queue, and those of each program of library.py. */
function withPython(probe: string, queue: string): string[][] {
  const others = ["Python", "balanced"].map((name) => [`${name} ${probe}`, `${name}-${queue}`]);
  return [[probe, queue], ...others];
}

async function probeAdds(): Promise<void> {
  const adds = newClient().workflow("adds", { version: 1 });
  await adds.add(0);
  time("add", (tick) => adds.add(tick));
  feed("new", async (tick, server) => {
    const client = newClient(server);
    try {
      await client.workflow("adds", { version: 1 }).add(tick, { timeoutMs: 2_000 });
      note("new", tick, "end");
    } finally {
      await client.close();
    }
  }, NEW_CLIENT_INTERVAL);
}

async function probeWorkers(): Promise<void> {
  await newClient().workflow("jobs", { version: 1 }).process((job) =>
    note("worker", job.data, "end")
  ).ready;
  for (const [probe, name] of withPython("worker", "jobs")) {
    const queue = feeder.workflow(name, { version: 1 });
    await queue.add(0);
    feed(probe, (tick) => queue.add(tick));
  }
}

/** A caller is already waiting at the fault. Its wait counts from the return of the handler. */
async function probeResults(): Promise<void> {
  for (const [probe, name] of withPython("result", "calls")) {
    await newClient().workflow(name, { version: 1 }).process(async (job) => {
      await once(ticks, "tick");
      note(probe, job.data, "begin");
    }).ready;
  }
  const calls = newClient().workflow("calls", { version: 1 });
  ticks.once("tick", async () => {
    for (let id = 0;; id += 1) {
      const result = calls.add(id).then((job) => job.result());
      note("result", id, await result.then(() => "end", String));
    }
  });
}

async function probeStore(): Promise<void> {
  const reader = newClient();
  await feeder.kv.set("key", 0);
  const after = await feeder.kv.revision();
  time("read", () => reader.kv.get("key"));
  feed("watch", (tick) => feeder.kv.set("key", tick));
  ticks.once("tick", async () => {
    for await (const change of newClient().kv.watch("key", { after })) {
      note("watch", change.text(), "end");
    }
  });
  ticks.once("tick", async () => {
    const { signal } = await newClient().lock("lock", { ttlMs: 10_000 });
    note("lock", 0, "begin");
    signal.addEventListener("abort", () => note("lock", 0, "lost"));
  });
}

for (const prepare of [probeAdds, probeWorkers, probeResults, probeStore]) await prepare();
console.log("ready");
for await (const line of createInterface({ input: stdin })) {
  ticks.emit("tick", ...line.split(" ").map(Number));
}
Deno.exit();
