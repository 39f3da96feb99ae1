/**
 * This module serves the requests about job ids that are sent to a partition's leader, and removes
 * expired ids from partitions that have become idle.
 */

import { BackgroundTasks } from "../../base/background_tasks.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import type { Logger } from "../../base/logger.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { type BatchHeader, producerOf } from "../batch/batch_header.ts";
import {
  type CommandOf,
  encodeCommand,
  produceResponse,
  type ProduceResult,
} from "../partition/commands.ts";
import { requireIdHash } from "../partition/id_table.ts";
import { entriesOfLarge } from "../partition/pieces.ts";
import {
  type appendTickMethod,
  type appendUniqueMethod,
  type findIdMethod,
  type forgetIdsMethod,
  type RequestOf,
  type ResponseOf,
  validDelayMs,
} from "../protocol/mod.ts";
import { requireClusterLevel } from "../replica/cluster_level.ts";
import { type CoordinatorPreparation, requireLevel } from "./feature_level.ts";
import { checkBatch, checkUnlessLarge } from "./producing.ts";
import { proposeBoundsCommand, type ServedPartition } from "./served_partition.ts";

/**
 * Appending a job with an id also removes expired ids. If an id is still stored this long after it
 * expired, the leader appends an entry only to remove it.
 */
const IDLE_REMOVAL_MS = 60_000;
const ACTION = "use job ids in";

export class JobIds {
  private readonly removals: BackgroundTasks;

  /** `clusterLevel` returns the cluster's feature level, or null if it is not known yet. */
  constructor(
    private readonly coordinators: CoordinatorPreparation,
    private readonly clusterLevel: () => number | null,
    logger: Logger,
  ) {
    this.removals = new BackgroundTasks(logger, "cannot remove expired job ids");
  }

  async append(
    partition: ServedPartition,
    { batch, idHash, dueAtMs, uniqueForMs }: RequestOf<typeof appendUniqueMethod>,
    call: Pick<Call, "caller" | "from" | "signal">,
  ): Promise<ResponseOf<typeof appendUniqueMethod>> {
    const header = checkUnlessLarge(partition, batch);
    requireIdHash(idHash);
    validDelayMs("the lifetime of the job id", uniqueForMs);
    await this.requireLevel(partition);
    const { machine, replica, trace } = partition;
    trace.recordSender(producerOf(batch), call.caller.name, call.from);
    const command = { kind: "append_unique", batch, idHash, dueAtMs, uniqueForMs } as const;
    const append = async (validated: BatchHeader) => {
      machine.requireCapacityForId(validated, idHash, replica.logTimeMs());
      if (header !== null) return await propose(partition, command);
      const { response } = await replica.proposeTogether(entriesOfLarge(command));
      return produceResponse.decode(response);
    };
    const { baseOffset, duplicate } = header === null
      ? await partition.largeBatches.admit(batch, "trilog", call.signal, append)
      : await append(header);
    return { offset: baseOffset, duplicate };
  }

  async appendTick(
    partition: ServedPartition,
    { batch, idHash, tickMs }: RequestOf<typeof appendTickMethod>,
  ): Promise<ResponseOf<typeof appendTickMethod>> {
    checkBatch(partition, batch);
    await this.requireLevel(partition);
    const { duplicate } = await propose(partition, { kind: "append_tick", batch, idHash, tickMs });
    return { duplicate };
  }

  async find(
    partition: ServedPartition,
    { idHash }: RequestOf<typeof findIdMethod>,
  ): Promise<ResponseOf<typeof findIdMethod>> {
    const { machine, replica } = partition;
    partition.requireLeader(ACTION);
    requireClusterLevel(partition, this.clusterLevel(), THIRD_LEVEL, "use job ids");
    await replica.readBarrier();
    return { found: machine.ids.find(idHash, replica.logTimeMs()), ids: machine.ids.size };
  }

  async forget(
    partition: ServedPartition,
    { idHash, beforeOffset }: RequestOf<typeof forgetIdsMethod>,
  ): Promise<ResponseOf<typeof forgetIdsMethod>> {
    partition.requireLeader(ACTION);
    partition.requireOpen(ACTION);
    if (idHash !== null) requireIdHash(idHash);
    await this.requireLevel(partition);
    await proposeBoundsCommand(partition, { kind: "forget_ids", idHash, beforeOffset });
    return {};
  }

  /** Frees the memory of expired ids. Call it every few seconds for each partition. */
  maintain(partition: ServedPartition): void {
    const { machine: { ids }, replica } = partition;
    if (ids.size === 0 || !replica.isLeader) return;
    if (!ids.hasExpired(replica.logTimeMs() - IDLE_REMOVAL_MS)) return;
    this.removals.start(() => proposeBoundsCommand(partition, { kind: "stamp" }), partition);
  }

  private async requireLevel(partition: ServedPartition): Promise<void> {
    requireClusterLevel(partition, this.clusterLevel(), THIRD_LEVEL, "use job ids");
    await requireLevel(partition, THIRD_LEVEL, this.coordinators, ACTION);
  }
}

async function propose(
  { replica }: ServedPartition,
  command: CommandOf<"append_unique"> | CommandOf<"append_tick">,
): Promise<ProduceResult> {
  return produceResponse.decode((await replica.propose(encodeCommand(command))).response);
}
