/** This program runs as many clients as its second argument says, each with one idle worker. */

import { newClient } from "./clients.ts";

/** With this many queues, every server coordinates some. */
const QUEUES = 10;

await Promise.all(Array.from({ length: QUEUES }, async (_, queue) => {
  for (let at = queue; at < Number(Deno.args[1]); at += QUEUES) {
    await newClient(at).workflow(`q${queue}`, { version: 1 }).process(() => {}).ready;
  }
}));
console.log("ready");
