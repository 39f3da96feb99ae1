/**
 * This program of the shop writes to the topic `debug` as fast as it can, and ignores all errors. It
 * prints how many mebibytes have been acknowledged.
 */

import { openShop } from "./orders.ts";

const MESSAGES_PER_MIB = 256;
const value = new Uint8Array(2 ** 20 / MESSAGES_PER_MIB);
const producer = openShop(Deno.env.toObject()).client.producer();
await producer.prepare("debug");
let stored = 0;
while (true) {
  await producer.ready();
  producer.enqueue("debug", { value }, (error) => {
    if (error === null && ++stored % MESSAGES_PER_MIB === 0) {
      console.log(`${stored / MESSAGES_PER_MIB}`);
    }
  });
}
