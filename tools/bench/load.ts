/** This module runs a producer and a consumer at full speed. */

import { Client } from "../../lib/client/mod.ts";
import type { Harness, RunningProcess } from "../harness/harness.ts";

const IN_FLIGHT = 1_000;

/** Sends messages, with a fixed number in flight, until `ended` returns true. Returns the count. */
export async function load(
  bootstrap: string,
  topic: string,
  bytes: number,
  ended: (sent: number) => boolean,
  library = Client,
): Promise<number> {
  const client = await library.connect({ bootstrap: bootstrap.split(",") });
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

/** Starts `trilog` and discards its standard output. */
export function startWithoutOutput(harness: Harness, ...words: string[]): RunningProcess {
  return harness.startCommand("sh", "-c", 'exec "$0" "$@" > /dev/null', harness.binary, ...words);
}
