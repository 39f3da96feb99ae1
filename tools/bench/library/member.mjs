/**
 * This program is one member of `trilog/raft`. Its arguments are its directory, its number and all
 * addresses. It answers a line `IN_FLIGHT MILLISECONDS` with its rate, or with null if it does not lead.
 */

import process from "node:process";
import { createInterface } from "node:readline";
import { startNode } from "trilog/raft";

/** With its quotes, it has 100 bytes of JSON. */
const COMMAND = "x".repeat(98);

class Counter {
  total = 0;
  apply(command) {
    return this.total += command.length;
  }
  snapshot() {
    return [this.total];
  }
  restore([total]) {
    this.total = total;
  }
}

const [directory, number, ...addresses] = process.argv.slice(2);
const node = await startNode({
  name: `n${number}`,
  peers: Object.fromEntries(addresses.map((address, at) => [`n${at}`, address])),
  directory,
  token: "a secret for this benchmark",
  machine: () => new Counter(),
});

async function measure(inFlight, durationMs) {
  const startMs = performance.now();
  let [count, isOver] = [0, false];
  setTimeout(() => isOver = true, durationMs);
  await Promise.all(Array.from({ length: inFlight }, async () => {
    for (; !isOver; count += 1) await node.propose(COMMAND);
  }));
  return 1_000 * count / (performance.now() - startMs);
}

for await (const line of createInterface({ input: process.stdin })) {
  const isLeader = node.status().role === "leader";
  console.log(JSON.stringify(isLeader ? await measure(...line.split(" ").map(Number)) : null));
}
await node.stop();
