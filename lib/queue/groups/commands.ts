/**
 * MACHINE. What the log of a home of groups holds: MessagePack arrays `[code, term, ...fields]`. Only
 * the leader makes them, and each is its decision: where the entry got into the log in another term
 * there is another leader by now, and the command changes nothing.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";
import { place, statedOffsets } from "../protocol/homes.ts";
import { decision, ended, producer } from "../protocol/transactions.ts";
import { resetPlace, savedLane, workSettings } from "../protocol/work.ts";

const begunPartition = t.record({
  topic: t.name,
  partition: t.whole,
  /** Of the partition: it has the topic's number, which never returns. */
  groupId: t.token,
  /** Offset of the group's first job. */
  offset: t.whole,
});

const changedLane = t.record({
  /** Number that the group's partition has in this home. */
  lane: t.whole,
  /** See `changes.ts`. */
  changes: t.binary,
});

const shapes = {
  /** Makes a group, or changes its settings. */
  set_group: t.record({ group: t.name, settings: workSettings }),
  /** The group works on these partitions too. One that it has stays as it is. */
  begin: t.record({ group: t.name, partitions: t.list(begunPartition) }),
  /** What became of jobs, of all groups that the leader has heard of in a turn. */
  work: t.record({ lanes: t.list(changedLane) }),
  /** Before the first copy of a lane's dead jobs: how many partitions their topic has. */
  spread_letters: t.record({ lane: t.whole, partitions: t.whole }),
  delete_group: t.record({ group: t.name }),
  /** Topics were deleted: forgets what groups had in these partitions. */
  forget: t.record({ groupIds: t.list(t.token) }),
  /** What a backup has of the group's work in a partition. One that it has stays as it is. */
  restore_lane: t.record({ group: t.name, groupId: t.token, lane: savedLane }),
  /**
   * Members come, go, are expelled, and divide partitions: a command of `metadata/group_commands.ts`. Its
   * answer has the form that it has there.
   */
  members: t.record({ command: t.binary }),
  /** Partitions of topics that groups consume, by name; null: there is no such topic. */
  topics: t.record({
    /** Version of the cluster's metadata: older ones are void. */
    version: t.whole,
    topics: t.list(t.record({ name: t.name, partitions: t.nullable(t.list(t.token)) })),
  }),
  /** Groups that the managers had when their homes took over, in parts; see `metadata/moved_groups.ts`. */
  adopt_groups: t.record({
    isFirst: t.flag,
    isLast: t.flag,
    generation: t.whole,
    groups: t.list(t.binary),
  }),
  /** The home was recovered with loss: it may have given out more generations than it knows. */
  leap: t.record({ epoch: t.whole }),
  /** A group begins anew in partitions, or forgets them. */
  reset: t.record({ group: t.name, places: t.list(resetPlace) }),
  /** What a partition has kept itself of this home's groups and consumers, in parts. */
  adopt: t.record({
    topic: t.name,
    partition: t.whole,
    groupId: t.token,
    /** From 0. */
    part: t.whole,
    isLast: t.flag,
    groups: t.packed,
    consumers: t.packed,
  }),
  /** Groups and consumers go on. Each change counts by itself, and has an answer. */
  move: t.record({
    changes: t.list(t.record({
      groupId: t.token,
      /** See `partition/commands.ts`. */
      command: t.binary,
      offsets: t.nullable(statedOffsets),
    })),
  }),
  /**
   * A program begins to write under a transactional id. `fresh`: its producer id, where it cannot keep the
   * present one. `closed`: entry of the last decision, where all know of it.
   */
  begin_producer: t.record({
    id: t.text,
    user: t.label,
    timeoutMs: t.whole,
    former: t.nullable(t.record(producer)),
    fresh: t.whole,
    closed: t.nullable(t.whole),
  }),
  /** These take part in the id's transaction, which begins with them where none is open. */
  join_transaction: t.record({
    id: t.text,
    ...producer,
    places: t.list(place),
    closed: t.nullable(t.whole),
  }),
  /** Decides. `fresh`: the producer goes on in another epoch, or with this id. */
  end_transaction: t.record({
    id: t.text,
    ...producer,
    commit: t.flag,
    fresh: t.nullable(t.whole),
  }),
  /** All who took part know the decisions that these entries made. */
  closed_transactions: t.record({ closed: t.list(t.record({ id: t.text, index: t.whole })) }),
  /** Offsets of a group that count when a transaction is committed, of this home or another. */
  hold_offsets: t.record({
    ...producer,
    /** The last decision about the producer before its coordinator said that the home takes part. */
    known: t.nullable(decision),
    group: t.name,
    offsets: t.list(t.record({
      /** Of the partition. */
      groupId: t.token,
      /** `claim` of `partition/commands.ts`: where it is refused, the offset is. */
      claim: t.binary,
      offset: t.nullable(t.whole),
      metadata: t.nullable(t.text),
      leaderEpoch: t.nullable(t.whole),
    })),
  }),
  /** What became of transactions in which the home takes part. */
  close_transactions: t.record({ ended: t.list(ended) }),
};

type Kind = keyof typeof shapes;
export type CommandOf<K extends Kind> = { readonly kind: K } & t.Decoded<typeof shapes[K]>;
export type HomeCommand = { [K in Kind]: CommandOf<K> }[Kind];

/** Numbers are in stored logs: never reuse one. */
const codes: { readonly [K in Kind]: number } = {
  set_group: 1,
  begin: 2,
  work: 3,
  delete_group: 4,
  forget: 5,
  adopt: 6,
  move: 7,
  restore_lane: 8,
  members: 9,
  topics: 10,
  adopt_groups: 11,
  leap: 12,
  reset: 13,
  begin_producer: 14,
  join_transaction: 15,
  end_transaction: 16,
  closed_transactions: 17,
  hold_offsets: 18,
  close_transactions: 19,
  spread_letters: 20,
};
const kindOf = new Map(Object.entries(codes).map(([kind, code]) => [code, kind as Kind]));

export function encodeCommand(command: HomeCommand, term: number): Uint8Array {
  const shape = shapes[command.kind] as t.Codec<unknown>;
  return pack([codes[command.kind], term, ...(shape.encode(command) as readonly Packable[])]);
}

/** Throws `malformed` on anything that `encodeCommand` does not make. */
export function decodeCommand(data: Uint8Array): { term: number; command: HomeCommand } {
  const packed = unpack(data);
  const kind = Array.isArray(packed) ? kindOf.get(packed[0]) : undefined;
  if (kind === undefined) {
    throw new TrilogError("malformed", "Cannot decode command of groups: its kind is unknown");
  }
  const [, term, ...fields] = packed as readonly Packable[];
  const command = { kind, ...shapes[kind].decode(fields, kind) } as HomeCommand;
  return { term: t.whole.decode(term, "term"), command };
}
