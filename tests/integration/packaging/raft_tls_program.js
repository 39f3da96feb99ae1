/**
 * This program runs one node of `trilog/raft` with TLS and one without, until both have named the
 * cause. Its arguments are the folder of the certificates, and two ports.
 */

import { readFileSync } from "node:fs";
import process from "node:process";
import { startNode } from "trilog/raft";

const [folder, ...ports] = process.argv.slice(2);
const [ca, cert, key] = ["ca.pem", "127.0.0.1.pem", "127.0.0.1.key"]
  .map((file) => readFileSync(`${folder}/${file}`));
const peers = { a: `127.0.0.1:${ports[0]}`, b: `127.0.0.1:${ports[1]}` };
const machine = () => ({ apply() {}, snapshot: () => [], restore() {} });

async function runUntil(hint, name, tls) {
  let log;
  const logged = new Promise((resolve) => log = (line) => line.includes(hint) && resolve());
  const node = await startNode({
    name,
    peers,
    directory: name,
    token: "secret",
    machine,
    tls,
    log,
  });
  await logged;
  return node;
}

const nodes = await Promise.all([
  runUntil("this member needs the option tls too", "a"),
  runUntil("give the option tls to all members", "b", { ca, cert, key }),
]);
await Promise.all(nodes.map((node) => node.stop()));
console.log("done");
