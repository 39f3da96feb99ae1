/** What the tests of the partition machine share. */

import { utf8 } from "../../../lib/base/bytes.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";
import type { Prng } from "../../../lib/base/prng.ts";
import { BatchBuilder, type FinishOptions } from "../../../lib/queue/batch/batch_writer.ts";
import { PartitionMachine } from "../../../lib/queue/partition/machine.ts";
import {
  dequeueAnswer,
  encodeCommand,
  groupAnswer,
  type PartitionCommand,
  type PositionCommand,
  produceAnswer,
} from "../../../lib/queue/partition/commands.ts";
import { positionIn } from "../../../lib/queue/partition/positions.ts";
import { orCode } from "../../refusals.ts";

/** A batch of `count` small messages. */
export function batchOf(count: number, options: FinishOptions = {}, timestampMs = 1_000) {
  const builder = new BatchBuilder();
  for (let at = 0; at < count; at += 1) builder.add(null, utf8(`m${at}`), timestampMs + at);
  return builder.finish(options);
}

/** The batch of a producer that is recognised when it tries again. */
export function sentBy(producerId: number, baseSequence: number, count = 1, producerEpoch = 0) {
  return batchOf(count, { producerId, producerEpoch, baseSequence });
}

/** A machine with the log position that a replica would keep for it. */
export class Applier {
  index = 0;
  /** The stamp of the next entries; null: 1,000 times the index. */
  timeMs: number | null = null;
  isOfFirstRelease = false;
  level = 1;

  constructor(readonly machine = new PartitionMachine()) {}

  /** Applies an entry's data at the next index. */
  data(data: Uint8Array): Packable {
    this.index += 1;
    const timeMs = this.timeMs ?? this.index * 1_000;
    const { index, level, isOfFirstRelease } = this;
    return this.machine.apply(data, { index, term: 1, timeMs, level, isOfFirstRelease });
  }

  command(command: PartitionCommand): Packable {
    return this.data(encodeCommand(command));
  }

  /** The answer to a batch, or the code of its refusal; so are the next three. */
  produce(batch: Uint8Array) {
    return orCode(() => produceAnswer.decode(this.data(batch)));
  }

  claim(group: string, generation: number, member: string, born = 0) {
    const answer = this.command({ kind: "claim", group, born, generation, member });
    return orCode(() => groupAnswer.decode(answer));
  }

  commit(group: string, generation: number, member: string, offset: number) {
    const answer = this.command({ kind: "commit", group, generation, member, offset });
    return orCode(() => groupAnswer.decode(answer));
  }

  dequeue(consumer: number, requestId: string | null = null, turn: number | null = null) {
    const answer = this.command({ kind: "dequeue", consumer, requestId, turn });
    return orCode(() => dequeueAnswer.decode(answer));
  }

  /** Another replica, which has come to this state by a snapshot. */
  restored(): Applier {
    const machine = new PartitionMachine();
    machine.restore(this.machine.snapshot());
    return Object.assign(new Applier(), this, { machine });
  }

  /** Entries that do not reach the machine: no-ops and memberships. */
  pass(entries: number): void {
    this.index += entries;
  }
}

/** A batch of one message that does not shrink. */
export function batchOfBytes(bytes: number): Uint8Array {
  const builder = new BatchBuilder();
  builder.add(null, new Uint8Array(bytes), 1);
  return builder.finish();
}

/** What a group made in generation `born` has committed, as brokers look it up. */
export function keptBy({ positionsLeft }: PartitionMachine, group: string, born: number) {
  return positionIn(positionsLeft, { group, consumer: null }, born).kept;
}

/** How many messages are left for a consumer of the HTTP API, and its turn. */
export function consumerIn(machine: PartitionMachine, consumer: number) {
  const { next, turn } = positionIn(machine.positionsLeft, { group: null, consumer });
  return { left: machine.messagesFrom(next ?? machine.startOffset), turn };
}

type KeepOffset = PartitionCommand & { kind: "keep_offset" };

/** The command by which a Kafka client keeps an offset. */
export function keeping(
  group: string,
  offset: number | null,
  more: Partial<KeepOffset> = {},
): KeepOffset {
  const claimant = { group, born: 0, generation: 1, member: "m" };
  return { kind: "keep_offset", ...claimant, offset, metadata: null, leaderEpoch: null, ...more };
}

/** Any command about a position, of a few groups and consumers; `end`: of the partition. */
export function randomPosition(random: Prng, end: number): PositionCommand {
  const group = random.pick(["g1", "g2", "g3"]);
  const generation = random.between(1, 4);
  const claimant = { group, generation, member: random.pick(["m1", "m2"]) };
  const offset = random.below(end + 3);
  const consumer = random.below(4);
  const remark = { metadata: "a remark", leaderEpoch: null };
  return random.pick<PositionCommand>([
    { kind: "claim", ...claimant, born: random.below(3) },
    { kind: "commit", ...claimant, offset },
    { kind: "commit", ...claimant, offset },
    { kind: "keep_offset", ...claimant, born: 0, offset, ...remark },
    { kind: "delete_group", group, below: generation },
    { kind: "dequeue", consumer, requestId: `r${random.below(4)}`, turn: null },
    { kind: "dequeue", consumer, requestId: null, turn: random.pick([null, random.below(9)]) },
    { kind: "delete_consumer", consumer },
  ]);
}
