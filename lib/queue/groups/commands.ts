/**
 * MACHINE. What the log of a home of groups holds: MessagePack arrays `[code, term, ...fields]`. Each
 * is a decision of the leader of `term`: appended in another term, it changes nothing.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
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

/** The ticket that a Kafka client's request presents; null for other requests. */
const ticket = t.since(THIRD_LEVEL, t.nullable(t.text), null);

/** `code` is in stored logs: never reuse one. */
function shape<T extends object>(code: number, fields: t.Fields<T>) {
  return { code, codec: t.record(fields) };
}

const shapes = {
  /** Makes a group, or changes its settings. */
  set_group: shape(1, { group: t.name, settings: workSettings }),
  /** The group works on these partitions too. One that it has stays as it is. */
  begin: shape(2, { group: t.name, partitions: t.list(begunPartition) }),
  /** Changes of jobs of all groups in one turn. */
  work: shape(3, { lanes: t.list(changedLane) }),
  /** Before the first copy of a lane's dead jobs: how many partitions their topic has. */
  spread_letters: shape(20, { lane: t.whole, partitions: t.whole }),
  /** No running job of the group has a lease longer than `leaseMs` any more. Since level 3. */
  lower_longest_lease: shape(55, { group: t.name, leaseMs: t.whole }),
  delete_group: shape(4, { group: t.name }),
  /** Topics were deleted: forgets what groups had in these partitions. */
  forget: shape(5, { groupIds: t.list(t.token) }),
  /** What a backup has of the group's work in a partition. One that it has stays as it is. */
  restore_lane: shape(8, { group: t.name, groupId: t.token, lane: savedLane }),
  /** Feature level 3: one page of such work. It applies only where the previous page ended. */
  restore_jobs: shape(40, { group: t.name, groupId: t.token, page: savedLane }),
  /** A command of `metadata/group_commands.ts`, with the answer that it has there. */
  members: shape(9, { command: t.binary }),
  /** Partitions of topics that groups consume, by name; null: there is no such topic. */
  topics: shape(10, {
    /** Version of the cluster's metadata: older ones are void. */
    version: t.whole,
    topics: t.list(t.record({ name: t.name, partitions: t.nullable(t.list(t.token)) })),
  }),
  /** Groups that the managers had when their homes took over, in parts; see `metadata/moved_groups.ts`. */
  adopt_groups: shape(11, {
    isFirst: t.flag,
    isLast: t.flag,
    generation: t.whole,
    groups: t.list(t.binary),
  }),
  /** The home was recovered with loss: it may have given out more generations than it knows. */
  leap: shape(12, { epoch: t.whole }),
  /** A group begins anew in partitions, or forgets them. */
  reset: shape(13, { group: t.name, places: t.list(resetPlace) }),
  /** What a partition has kept itself of this home's groups and consumers, in parts. */
  adopt: shape(6, {
    topic: t.name,
    partition: t.whole,
    groupId: t.token,
    /** From 0. */
    part: t.whole,
    isLast: t.flag,
    groups: t.packed,
    consumers: t.packed,
  }),
  /** Changes of positions; each is applied and answered separately. */
  move: shape(7, {
    changes: t.list(t.record({
      groupId: t.token,
      /** See `partition/commands.ts`. */
      command: t.binary,
      offsets: t.nullable(statedOffsets),
    })),
  }),
  /**
   * A program begins to write under a transactional id. `fresh`: its producer id, where it cannot keep the
   * present one. `closed`: entry of the last decision, where all participants have it.
   */
  begin_producer: shape(14, {
    id: t.text,
    user: t.label,
    timeoutMs: t.whole,
    former: t.nullable(t.record(producer)),
    fresh: t.whole,
    closed: t.nullable(t.whole),
  }),
  /** From level 3 on: the id gets another owner, if `previous` still owns it. */
  transfer_transactional_id: shape(70, { id: t.text, previous: t.label, user: t.label }),
  /** These take part in the id's transaction, which begins with them where none is open. */
  join_transaction: shape(15, {
    id: t.text,
    ...producer,
    places: t.list(place),
    closed: t.nullable(t.whole),
    ticket,
  }),
  /** Decides. `fresh`: the producer goes on in another epoch, or with this id. */
  end_transaction: shape(16, {
    id: t.text,
    ...producer,
    commit: t.flag,
    fresh: t.nullable(t.whole),
    ticket,
  }),
  /** All participants have the decisions that these entries made. */
  closed_transactions: shape(17, { closed: t.list(t.record({ id: t.text, index: t.whole })) }),
  /** Offsets of a group that count when a transaction is committed, of this home or another. */
  hold_offsets: shape(18, {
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
    ticket,
    /** The member that a Kafka client names, which must still belong to a classic group. */
    memberId: t.since(THIRD_LEVEL, t.nullable(t.text), null),
  }),
  /** What became of transactions in which the home takes part. */
  close_transactions: shape(19, { ended: t.list(ended) }),
};

type Kind = keyof typeof shapes;
export type CommandOf<K extends Kind> = { readonly kind: K } & t.Decoded<typeof shapes[K]["codec"]>;
export type HomeCommand = { [K in Kind]: CommandOf<K> }[Kind];

const kindOf = new Map(Object.entries(shapes).map(([kind, { code }]) => [code, kind as Kind]));

export function encodeCommand(command: HomeCommand, term: number): Uint8Array {
  const { code, codec } = shapes[command.kind] as { code: number; codec: t.Codec<unknown> };
  return pack([code, term, ...(codec.encode(command) as readonly Packable[])]);
}

/** Throws `malformed` on anything that `encodeCommand` does not make. */
export function decodeCommand(
  data: Uint8Array,
  level?: number,
): { term: number; command: HomeCommand } {
  const packed = unpack(data);
  const kind = Array.isArray(packed) ? kindOf.get(packed[0]) : undefined;
  if (kind === undefined) {
    throw new TrilogError("malformed", "Cannot decode command of groups: its kind is unknown");
  }
  const [, term, ...fields] = packed as readonly Packable[];
  const command = { kind, ...shapes[kind].codec.decode(fields, kind, level) } as HomeCommand;
  return { term: t.whole.decode(term, "term"), command };
}
