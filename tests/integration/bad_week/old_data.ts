/** This module gives the cluster its past, which is one partition with many small, uneven batches. */

import { assert } from "@std/assert";
import { join } from "@std/path";
import { generate, type OffsetRange } from "../../../tools/bench/age/generate.ts";
import { checkRange, createOldTopic } from "../../../tools/bench/age/old_topic.ts";
import { formatInteger } from "../../../tools/bench/figures.ts";
import { MIB } from "../restic/site.ts";
import type { Machine } from "./machines.ts";
import { AS_USER } from "./operator.ts";

const BYTES_PER_BATCH = 128;
const REPLICAS = 3;
/** A backup omits about one message in a hundred, which belongs to an aborted transaction. */
const COMMITTED_SHARE = 0.98;

export const mebibytesOf = (batches: number) => Math.ceil(batches * BYTES_PER_BATCH / MIB);

export class OldData {
  /** Whether the cluster has been restored from a backup. */
  isRestored = false;
  /** The number of messages at the first count. */
  private messages: number | undefined;

  private constructor(
    private readonly week,
    private readonly batches: number,
    private readonly range: OffsetRange,
  ) {}

  /** Stops all servers, appends the same batches to each replica, and starts them again. */
  static async store(week, batches: number): Promise<OldData> {
    const { site, machines, shop } = week;
    const client = shop.newRootClient();
    await createOldTopic(client).finally(() => client.close());
    await site.run("trilog cluster status --wait", AS_USER);
    await Promise.all(machines.map((machine) => machine.stop()));
    const range = generate(machines.map(brokerOf), batches);
    await Promise.all(machines.map((machine) => machine.start(machine.bootCommand)));
    await site.run("trilog cluster status --wait", AS_USER);
    const oldData = new OldData(week, batches, range);
    await oldData.check("sample");
    return oldData;
  }

  /** Reads the messages at 200 places, or all of them, and returns their number. */
  async check(extent: "sample" | "all"): Promise<string> {
    const client = this.week.shop.newRootClient();
    return formatInteger(
      await checkRange(client, this.range, extent).finally(() => client.close()),
    );
  }

  /** Reads the files of each replica in another process, because the shop must keep running. */
  async countBatches(machines: Machine[]): Promise<string> {
    const script = join(import.meta.dirname!, "count_batches.ts");
    const words = [Deno.execPath(), "run", "-qA", "--no-check", script, ...machines.map(brokerOf)];
    const counts = JSON.parse(await this.week.site.run(words));
    const replicas = machines.map(({ id }, at) => ({ id, count: counts[at] }))
      .filter(({ count }) => count !== null);
    const text = `The files of the old partition hold ${
      replicas.map(({ id, count: { batches, messages } }) =>
        `${formatInteger(messages)} messages in ${formatInteger(batches)} batches on ${id}`
      ).join(", ")
    }.`;
    // A backup merges small batches, so only the number of messages outlasts a restore.
    this.messages ??= replicas[0].count.messages;
    const isWhole = ({ count }) =>
      this.isRestored
        ? count.messages >= this.messages * COMMITTED_SHARE
        : count.batches >= this.batches;
    assert(replicas.filter(isWhole).length >= REPLICAS, text);
    return text;
  }
}

const brokerOf = ({ dataDirectory }: Machine) => join(dataDirectory, "broker");
