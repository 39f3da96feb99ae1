/** A producer and a consumer that work as fast as they can. */

import { Client } from "../../lib/queue/client/mod.ts";
import type { Harness, Running } from "../e2e/harness.ts";

const IN_FLIGHT = 1_000;

/** Sends messages, so many at a time, until `ended`; resolves with their number. */
export async function load(
  bootstrap: string,
  topic: string,
  bytes: number,
  ended: (sent: number) => boolean,
): Promise<number> {
  const client = await Client.connect({ bootstrap: bootstrap.split(",") });
  const producer = client.producer();
  const value = new Uint8Array(bytes).fill(97);
  let sent = 0;
  const lane = async () => {
    while (!ended(sent)) {
      sent += 1;
      await producer.send(topic, { value });
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, lane));
  client.close();
  return sent;
}

/** Starts `trilog`, and drops what it prints. */
export function silently(harness: Harness, ...words: string[]): Running {
  return harness.startCommand("sh", "-c", 'exec "$0" "$@" > /dev/null', harness.binary, ...words);
}
