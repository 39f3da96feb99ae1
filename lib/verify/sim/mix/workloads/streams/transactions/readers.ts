/** This module implements the readers of committed messages, which follow the end of the output. */

import { toTrilogError } from "../../../../../../base/errors.ts";
import type { Session } from "../../../session.ts";
import type { MixWorld } from "../../../world.ts";
import { KafkaFetcher } from "../kafka/fetcher.ts";
import type { TransactionLedger } from "./ledger.ts";
import { OUTPUT, PARTITIONS } from "./settings.ts";

/** Returns the next offset that a reader will read in a partition. */
export type Position = (partition: number) => number;

export function readWithLibrary(
  world: MixWorld,
  ledger: TransactionLedger,
  session: Session,
): Position {
  const options = { onBehind: "earliest", onReplaced: "restart", maxWaitMs: 2_000 } as const;
  const readers = PARTITIONS.map((at) =>
    session.client.reader(OUTPUT, at, { from: 0, ...options })
  );
  const follow = async (partition: number) => {
    for (;;) {
      try {
        const { records } = await readers[partition].next();
        for (const { offset, value } of records) ledger.recordRead(partition, offset, value);
      } catch (thrown) {
        if (toTrilogError(thrown).code === "internal") throw thrown;
        await session.sleep(300);
      }
    }
  };
  for (const partition of PARTITIONS) world.judge.watch(follow(partition));
  return (partition) => readers[partition].offset;
}

/** With `rereads`, it often returns to the start, because compaction may have rewritten that. */
export function readWithKafka(
  world: MixWorld,
  ledger: TransactionLedger,
  session: Session,
  rereads: boolean,
): Position {
  const fetcher = new KafkaFetcher(
    world,
    session,
    OUTPUT,
    (partition, { offset, value }) => ledger.recordRead(partition, offset, value),
  );
  const rewind = () => PARTITIONS.forEach((partition) => fetcher.seek(partition, 0));
  const follow = async () => {
    for (rewind();; await fetcher.poll()) {
      if (rereads && !world.isHealed && session.random.chance(0.1)) rewind();
    }
  };
  world.judge.watch(follow());
  return (partition) => fetcher.positions.get(partition)!;
}
