/**
 * This program is one member of a library's cluster. Its arguments are the URL of `trilog/raft` and the
 * JSON of its options. It answers each line of its input with a line that has the same `number`.
 */

import process from "node:process";
import { createInterface } from "node:readline";

/** Release 0.9.0 drops an undefined owner from its snapshots, which changes the order of the keys. */
class Tasks {
  tasks = new Map();
  apply({ id, owner }) {
    const task = this.tasks.get(id) ?? { id, owner, changes: 0 };
    this.tasks.set(id, Object.assign(task, { owner, changes: task.changes + 1 }));
    return task;
  }
  snapshot() {
    return this.tasks;
  }
  restore(items) {
    this.tasks = new Map(items);
  }
}

const { startNode } = await import(process.argv[2]);
const options = JSON.parse(process.argv[3]);
const node = await startNode({ ...options, machine: () => new Tasks(), log: console.error });

const calls = {
  propose: ({ command, id }) => node.propose(command, { id }),
  tasks: () => node.read(({ tasks }) => [...tasks.values()]),
  status: () => Promise.resolve(node.status()),
  snapshot: () => node.snapshot(),
  upgrade: () => node.upgrade(),
};

for await (const line of createInterface({ input: process.stdin })) {
  const { number, call, ...request } = JSON.parse(line);
  const answer = (fields) => console.log(JSON.stringify({ number, ...fields }));
  calls[call](request).then((value) => answer({ value }), ({ message }) => answer({ message }));
}
await node.stop();
