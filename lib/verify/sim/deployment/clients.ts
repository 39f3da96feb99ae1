/**
 * This module simulates user programs. They run the unmodified client library on simulated clocks
 * and sockets.
 */

import { textOf } from "../../../base/encoding/bytes.ts";
import { sleep } from "../../../base/time/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Sockets } from "../../../consensus/net/socket.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { Client } from "../../../client/client.ts";
import type { ClientOptions } from "../../../client/client_options.ts";
import { SimClock } from "../clock.ts";
import { SimProcess } from "../process.ts";
import type { Deployment } from "./deployment.ts";
import { identityFrom } from "./machine.ts";

/** A simulated process with a client that connects to the simulated managers and brokers. */
export class ClientProcess {
  readonly process: SimProcess;
  readonly clock: SimClock;
  readonly sockets: Sockets;
  readonly client: Client;

  constructor(
    readonly deployment: Deployment,
    readonly name: string,
    readonly random: Prng,
    options: Pick<ClientOptions, "user" | "password" | "token" | "warn" | "name"> = {},
  ) {
    const { scheduler, streams, options: { turnMs } } = deployment;
    this.process = new SimProcess(scheduler, name);
    this.clock = new SimClock(this.process, { rate: 1, wallOffsetMs: 0, turnMs });
    this.sockets = streams.socketsOf(this.process);
    this.client = Client.unconnected({
      bootstrap: random.shuffled(deployment.peers.map(({ address }) => address)),
      name,
      clock: this.clock,
      random: random.fork(),
      newRequestId: () => identityFrom(random),
      sockets: this.sockets,
      ...options,
    });
  }
}

export interface PartitionContent<Value = string> {
  readonly startOffset: number;
  /** The value at each offset. */
  readonly values: ReadonlyMap<number, Value>;
}

/**
 * Reads a whole partition with the client library. `text` converts each record to the value that is
 * kept.
 */
export async function readAll<Value = string>(
  { client, clock }: ClientProcess,
  topic: string,
  partition: number,
  text: (record: BatchRecord) => Value = ({ value }) => textOf(value!) as Value,
): Promise<PartitionContent<Value>> {
  for (;;) {
    try {
      const startOffset = await client.offset(topic, partition, "earliest");
      const end = await client.offset(topic, partition, "latest");
      const reader = client.reader(topic, partition, { from: startOffset });
      const values = new Map<number, Value>();
      while (reader.offset < end) {
        const { records } = await reader.next();
        for (const record of records) values.set(record.offset, text(record));
      }
      return { startOffset, values };
    } catch (thrown) {
      const { code, retryable } = toTrilogError(thrown);
      if (!retryable && code !== "offset_out_of_range") throw thrown;
      await sleep(clock, 50);
    }
  }
}
