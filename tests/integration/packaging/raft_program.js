/**
 * This program runs three nodes of `trilog/raft`, and checks what they do to their host. It must end
 * by itself. Its arguments are the package, `import` or `require`, and three ports.
 */

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import process from "node:process";

const [name, how, ...ports] = process.argv.slice(2);
const load = how === "import" ? (path) => import(path) : createRequire(import.meta.url);

globalThis.addEventListener = (type) => assert.fail(`a handler of ${type} was installed`);
const hostState = () => ({
  globals: Object.getOwnPropertyNames(globalThis).sort(),
  handlers: process.eventNames().map((event) => [event, process.listenerCount(event)]),
  stackTraceLimit: Error.stackTraceLimit,
});
const before = hostState();
const { startNode } = await load(`${name}/raft`);

class Sum {
  total = 0;
  apply(amount) {
    return this.total += amount;
  }
  snapshot() {
    return [this.total];
  }
  restore([total]) {
    this.total = total;
  }
}

const peers = Object.fromEntries(ports.map((port, at) => ["abc"[at], `127.0.0.1:${port}`]));
const shared = {
  peers,
  token: "a secret for this test",
  electionTimeoutMs: 300,
  machine: () => new Sum(),
};
const start = (name, more) => startNode({ ...shared, name, directory: `data/${name}`, ...more });
const patiently = { timeoutMs: 3_600_000 };

const [a, b, c] = await Promise.all(["a", "b", "c"].map((name) => start(name)));
assert.equal(await a.propose(40, patiently), 40);
assert.equal(await c.propose(2, patiently), 42);
await assert.rejects(start("a", { directory: "other" }), { code: "address_in_use" });
await c.stop();
await assert.rejects(start("a", { listen: peers.c }), { code: "data_directory_locked" });
const restarted = await start("c");
assert.equal(await restarted.read(({ total }) => total, patiently), 42);
await Promise.all([b.stop(), restarted.stop()]);
const [error] = await Promise.all([a.propose(1, patiently).catch((thrown) => thrown), a.stop()]);
assert.match(error.code, /^(shutting_down|outcome_unknown)$/);
const { simulate } = await load(`${name}/raft/testing`);
await simulate(shared.machine, { command: (random) => random.below(10) });
assert.deepEqual(hostState(), before);
assert(error instanceof (await load(name)).TrilogError);
console.log("done");
