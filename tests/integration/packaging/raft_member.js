/**
 * This program is one member of a replicated map, whose argument is the JSON of its options. Each line
 * of its input is a request, which it answers with a line that has the same `number`.
 */

import process from "node:process";
import { createInterface } from "node:readline";
import { startNode } from "trilog/raft";

class Texts {
  texts = new Map();
  apply({ key, value }) {
    this.texts.set(key, (this.texts.get(key) ?? "") + value);
  }
  snapshot() {
    return this.texts;
  }
  restore(items) {
    this.texts = new Map(items);
  }
}

const options = JSON.parse(process.argv[2]);
const node = await startNode({ ...options, machine: () => new Texts(), log: console.error });

const calls = {
  append: ({ key, value, id, timeoutMs }) => node.propose({ key, value }, { id, timeoutMs }),
  get: ({ key, timeoutMs }) => node.read(({ texts }) => texts.get(key) ?? "", { timeoutMs }),
  status: () => Promise.resolve(node.status()),
};

for await (const line of createInterface({ input: process.stdin })) {
  const { number, f, ...request } = JSON.parse(line);
  const answer = (fields) => console.log(JSON.stringify({ number, ...fields }));
  calls[f](request).then(
    (value) => answer({ value }),
    ({ code, message }) => answer({ code, message }),
  );
}
await node.stop();
