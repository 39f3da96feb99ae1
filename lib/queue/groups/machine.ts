/**
 * MACHINE. A home of groups: the state of every work group whose name leads here, the members of consumer
 * groups, their positions and those of HTTP consumers, and the transactions of producers. It
 * knows offsets, not messages, and reads no clock.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf, SECOND_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import { mixOf } from "../../base/mix.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";
import type { ApplyContext, StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { decodeChanges } from "./changes.ts";
import { type WorkSettings, workSettings } from "../protocol/work.ts";
import { answered } from "../partition/commands.ts";
import { type CommandOf, decodeCommand, type HomeCommand } from "./commands.ts";
import { heldAnswer, HeldOffsets } from "./held_offsets.ts";
import { HomeMembers } from "./members.ts";
import { HomePositions, isBeside } from "./positions.ts";
import { identityAnswer, TransactionTable } from "./transactions.ts";
import { STATES, WorkTable } from "./work_table.ts";

const SNAPSHOT_VERSION = 1;
/** The version, and the state. */
const SNAPSHOT_FIELDS = 2;
/** A work group remembers this many names of deleted topics, and forgets the oldest first. */
const MAX_DELETED_TOPICS = 1_000;

/** A group's work in one partition. */
export interface Lane {
  readonly number: number;
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  /** Of the partition. */
  readonly groupId: string;
  readonly table: WorkTable;
}

export interface WorkGroup {
  readonly name: string;
  readonly createdAtMs: number;
  readonly settings: WorkSettings;
  /**
   * A lease length that the group had before its lease was shortened, and that running jobs may still
   * have; 0 if there is none. A new coordinator does not know what each worker was told.
   */
  readonly formerLeaseMs: number;
  /** Topics that were deleted while the group consumed them; null if there are none. */
  readonly deletedTopics: readonly string[] | null;
  /** By the partition's group id. */
  readonly lanes: ReadonlyMap<string, Lane>;
}

/** The longest lease that a running job of the group may have. */
export function longestLeaseMs({ settings, formerLeaseMs }: WorkGroup): number {
  return Math.max(settings.leaseMs, formerLeaseMs);
}

export class GroupMachine implements StateMachine {
  private groups = new Map<string, WorkGroup>();
  private lanes = new Map<number, Lane>();
  private nextLane = 1;
  positions = new HomePositions();
  members = new HomeMembers();
  transactions = new TransactionTable();
  heldOffsets = new HeldOffsets();
  /** Called whenever members of a group have changed. */
  onMembers: () => void = () => {};

  group(name: string): WorkGroup | undefined {
    return this.groups.get(name);
  }

  /** Whether there is a work group. */
  get hasWork(): boolean {
    return this.groups.size > 0;
  }

  /** None where there is no such group. */
  lanesOf(group: string): Lane[] {
    return [...this.groups.get(group)?.lanes.values() ?? []];
  }

  hasLane(number: number): boolean {
    return this.lanes.has(number);
  }

  /** Sorted by name. */
  list(): WorkGroup[] {
    return [...this.groups.keys()].sort().map((name) => this.groups.get(name)!);
  }

  /**
   * The offset before which all readers of the topic have finished a partition's messages. Readers are
   * groups, also those that have only joined, and consumers of the HTTP API. Null: there are none.
   */
  finishedIn(groupId: string): number | null {
    const { groups, consumers } = this.positions.readersOfTopic(groupId);
    const isOfTopic = isBeside(groupId);
    const work = this.list().filter(({ lanes }) => [...lanes.keys()].some(isOfTopic));
    const known = this.positions.get(groupId);
    const joined = this.members.consumersOf(groupId);
    const committed = (group: string) => known?.groups.committed(group, 0) ?? 0;
    const offsets = [
      ...[...new Set([...groups, ...joined])].map(committed),
      ...consumers.map((consumer) => known?.consumers.next(consumer) ?? 0),
      ...work.map(({ lanes }) => lanes.get(groupId)?.table.first ?? 0),
    ];
    return offsets.length === 0 ? null : Math.min(...offsets);
  }

  /**
   * True where the command was carried out, or its answers; false where its leader had been deposed, or
   * it is none.
   */
  apply(bytes: Uint8Array, context: ApplyContext): Packable {
    try {
      // A new home's log has the first level for a moment, although homes came with the second.
      const { term, command } = decodeCommand(bytes, Math.max(levelOf(context), SECOND_LEVEL));
      if (term !== context.term) return false;
      const answer = this.answer(command, context);
      if (answer !== null) return answer;
      this.change(command, context);
      return true;
    } catch (thrown) {
      if (thrown instanceof TrilogError) return false;
      throw thrown;
    }
  }

  /** There are no queries: the leader reads the tables directly. */
  query(): Packable {
    return null;
  }

  /** Canonical: equal machines give equal bytes. */
  snapshot(): Uint8Array {
    const groups = this.list().map(({ lanes, ...group }) => ({
      ...group,
      lanes: [...lanes.values()].sort((left, right) => left.number - right.number)
        .map(({ table, ...lane }) => ({ ...lane, table: table.store() })),
    }));
    const positions = this.positions.store();
    const members = this.members.store();
    const transactions = [this.transactions.store(), this.heldOffsets.store()];
    const state = { nextLane: this.nextLane, groups, positions, members, transactions };
    return pack([SNAPSHOT_VERSION, storedState.encode(state)]);
  }

  /** Whether a snapshot is that of a home, by its first byte: no other machine has as few fields. */
  static wrote(snapshot: Uint8Array): boolean {
    return (snapshot[0] & 0x0f) === SNAPSHOT_FIELDS;
  }

  requireKnown(snapshot: Iterable<Uint8Array>): void {
    for (const [, version] of snapshot) {
      if (version === SNAPSHOT_VERSION) return;
      const state = `a newer trilog has written version ${version}`;
      throw new TrilogError("unsupported_version", `Cannot restore groups: ${state}`);
    }
  }

  restore(snapshot: Uint8Array): void {
    this.requireKnown([snapshot]);
    const [, packed] = unpack(snapshot) as readonly Packable[];
    const stored = storedState.decode(packed, "groups");
    const { nextLane, groups, positions, members, transactions } = stored;
    const [ids, held] = (transactions ?? []) as readonly Packable[];
    this.transactions = ids === undefined ? new TransactionTable() : TransactionTable.restore(ids);
    this.heldOffsets = held === undefined ? new HeldOffsets() : HeldOffsets.restore(held);
    this.positions = HomePositions.restore(positions);
    this.members = HomeMembers.restore(members);
    this.onMembers();
    this.groups = new Map();
    this.lanes = new Map();
    this.nextLane = nextLane;
    for (const { lanes, ...group } of groups) {
      this.groups.set(group.name, { ...group, lanes: new Map() });
      for (const { table, ...lane } of lanes) {
        this.addLane({ ...lane, group: group.name, table: WorkTable.restore(table) });
      }
    }
  }

  /** Of what every change of jobs moves, in whichever order the lanes came. */
  checksum(): number {
    const { positions, members, transactions, heldOffsets } = this;
    let sum = mixOf(this.groups.size, this.nextLane, positions.checksum(), members.checksum());
    sum = (sum + transactions.checksum() + heldOffsets.checksum()) >>> 0;
    for (const { number, table } of this.lanes.values()) {
      const counts = STATES.map((state) => table.count(state));
      sum = (sum + mixOf(number, table.first, table.next, ...counts)) >>> 0;
    }
    return sum;
  }

  /** Applies a command that has an answer, which is never null; null for the others. */
  private answer(command: HomeCommand, context: ApplyContext): Packable {
    const { transactions, positions, members } = this;
    const { timeMs } = context;
    switch (command.kind) {
      case "move":
        return command.changes.map((change) =>
          positions.change(change, members, levelOf(context), recordedIndex(context))
        );
      case "members": {
        const { latest } = members;
        const answer = members.run(command.command, context);
        if (members.latest !== latest) this.onMembers();
        return answer;
      }
      case "begin_producer":
        return answered(() => identityAnswer.encode(transactions.begin(command, timeMs)));
      case "join_transaction":
        return answered(() => identityAnswer.encode(transactions.join(command, timeMs)));
      case "end_transaction":
        return answered(() => identityAnswer.encode(transactions.end(command, context)));
      case "transfer_transactional_id":
        // Earlier builds do not know the command and answer false.
        if (levelOf(context) < THIRD_LEVEL) return false;
        transactions.transfer(command);
        return true;
      case "hold_offsets":
        return answered(() => this.hold(command, context));
      default:
        return null;
    }
  }

  /** One answer for each offset, as to its claim. */
  private hold(command: CommandOf<"hold_offsets">, context: ApplyContext) {
    const { known, group, offsets, ticket, memberId, ...producer } = command;
    const index = recordedIndex(context);
    this.heldOffsets.requireOpen(producer, known);
    if (ticket !== null) this.heldOffsets.requireTicket(producer, ticket);
    if (memberId !== null) this.members.requireClassicMember(group, memberId);
    return heldAnswer.encode(offsets.map(({ groupId, claim, ...kept }) => {
      const change = { groupId, command: claim, offsets: null };
      const answer = this.positions.change(change, this.members, levelOf(context), index);
      const isClaimed = Array.isArray(answer) && answer[0] === 0;
      if (isClaimed) this.heldOffsets.hold(producer, { groupId, group, ...kept, index });
      return answer;
    }));
  }

  /** Applies a command without an answer. */
  private change(command: HomeCommand, context: ApplyContext): void {
    const { timeMs } = context;
    switch (command.kind) {
      case "set_group":
        return this.setGroup(command, context);
      case "lower_longest_lease":
        return this.lowerLongestLease(command, context);
      case "begin":
        for (const { offset, ...place } of command.partitions) {
          this.newLane({ ...place, group: command.group, table: WorkTable.beginAt(offset) });
        }
        return;
      case "restore_lane": {
        const { group, groupId, lane } = command;
        if (this.groups.get(group)?.lanes.has(groupId) !== false) return;
        const { topic, partition } = lane;
        return this.newLane({ topic, partition, groupId, group, table: WorkTable.of(lane) });
      }
      case "restore_jobs":
        return this.restoreJobs(command, levelOf(context));
      case "reset":
        for (const { offset, ...place } of command.places) {
          const known = this.groups.get(command.group)?.lanes.get(place.groupId);
          if (known !== undefined) this.removeLane(known);
          if (offset === null) continue;
          this.newLane({ ...place, group: command.group, table: WorkTable.beginAt(offset) });
        }
        return;
      case "work":
        for (const { lane, changes } of command.lanes) {
          const table = this.lanes.get(lane)?.table;
          for (const change of decodeChanges(changes)) table?.apply(change, context);
        }
        return;
      case "spread_letters":
        return this.lanes.get(command.lane)?.table.noteLetterPartitions(command.partitions);
      case "delete_group":
        for (const { number } of this.lanesOf(command.group)) this.lanes.delete(number);
        this.groups.delete(command.group);
        return;
      case "forget": {
        const gone = new Set(command.groupIds);
        for (const lane of [...this.lanes.values()]) {
          if (!gone.has(lane.groupId)) continue;
          this.removeLane(lane);
          if (levelOf(context) >= THIRD_LEVEL) this.rememberDeletedTopic(lane);
        }
        return this.positions.forget(command.groupIds);
      }
      case "adopt":
        return this.positions.adopt(command);
      case "topics":
        return this.members.learn(command, levelOf(context));
      case "adopt_groups":
        this.members.adopt(command);
        return this.onMembers();
      case "leap":
        this.members.leap(command);
        return this.transactions.leap();
      case "closed_transactions":
        return this.transactions.close(command, timeMs);
      case "close_transactions":
        return this.closeTransactions(command, context);
    }
  }

  private closeTransactions({ ended }: CommandOf<"close_transactions">, context: ApplyContext) {
    const committed = this.heldOffsets.close(ended, context.timeMs, recordedIndex(context));
    for (const { groupId, group, ...kept } of committed) {
      this.positions.get(groupId)?.groups.settle(group, kept);
    }
  }

  private setGroup({ group: name, settings }: CommandOf<"set_group">, context: ApplyContext): void {
    const before = this.groups.get(name);
    const { createdAtMs = context.timeMs, lanes = new Map(), deletedTopics = null } = before ?? {};
    const isKept = before !== undefined && levelOf(context) >= THIRD_LEVEL;
    const longestMs = isKept ? longestLeaseMs(before) : 0;
    const formerLeaseMs = longestMs > settings.leaseMs ? longestMs : 0;
    this.groups.set(name, { name, createdAtMs, settings, formerLeaseMs, deletedTopics, lanes });
  }

  private lowerLongestLease(
    { group: name, leaseMs }: CommandOf<"lower_longest_lease">,
    context: ApplyContext,
  ): void {
    if (levelOf(context) < THIRD_LEVEL) {
      throw new TrilogError("malformed", "Cannot decode command of groups: its kind is unknown");
    }
    const group = this.groups.get(name);
    if (group === undefined || leaseMs >= group.formerLeaseMs) return;
    const formerLeaseMs = leaseMs > group.settings.leaseMs ? leaseMs : 0;
    this.groups.set(name, { ...group, formerLeaseMs });
  }

  private rememberDeletedTopic({ group: name, topic }: Lane): void {
    const group = this.groups.get(name)!;
    const known = group.deletedTopics ?? [];
    // The group may already consume a new topic of that name.
    if (known.includes(topic) || group.lanes.values().some((lane) => lane.topic === topic)) return;
    this.groups.set(name, {
      ...group,
      deletedTopics: [...known, topic].slice(-MAX_DELETED_TOPICS),
    });
  }

  private restoreJobs({ group, groupId, page }: CommandOf<"restore_jobs">, level: number): void {
    if (level < THIRD_LEVEL) {
      throw new TrilogError("malformed", "Cannot decode command of groups: its kind is unknown");
    }
    const { topic, partition } = page;
    const known = this.groups.get(group)?.lanes.get(groupId);
    if (known !== undefined && (known.table.next !== page.first || page.jobs.length === 0)) return;
    known?.table.extend(page.jobs);
    // Under a new number, the leader discards what it has cached of the shorter table.
    if (known !== undefined) this.removeLane(known);
    this.newLane({ topic, partition, groupId, group, table: known?.table ?? WorkTable.of(page) });
  }

  /** Does nothing where there is no such group, or where it has the partition. */
  private newLane(lane: Omit<Lane, "number">): void {
    if (this.groups.get(lane.group)?.lanes.has(lane.groupId) !== false) return;
    this.addLane({ ...lane, number: this.nextLane });
    this.nextLane += 1;
    const group = this.groups.get(lane.group)!;
    if (!group.deletedTopics?.includes(lane.topic)) return;
    const others = group.deletedTopics.filter((topic) => topic !== lane.topic);
    this.groups.set(group.name, { ...group, deletedTopics: others.length > 0 ? others : null });
  }

  private addLane(lane: Lane): void {
    this.lanes.set(lane.number, lane);
    (this.groups.get(lane.group)!.lanes as Map<string, Lane>).set(lane.groupId, lane);
  }

  private removeLane({ number, group, groupId }: Lane): void {
    this.lanes.delete(number);
    (this.groups.get(group)!.lanes as Map<string, Lane>).delete(groupId);
  }
}

/** The log index that offsets and tickets record. It is 0 below level 3, which stores none. */
function recordedIndex(context: ApplyContext): number {
  return levelOf(context) >= THIRD_LEVEL ? context.index : 0;
}

const state = t.record({
  nextLane: t.whole,
  groups: t.list(t.record({
    name: t.name,
    createdAtMs: t.whole,
    settings: workSettings,
    lanes: t.list(t.record({
      number: t.whole,
      topic: t.name,
      partition: t.whole,
      groupId: t.token,
      table: t.packed,
    })),
    formerLeaseMs: t.since(THIRD_LEVEL, t.whole, 0),
    deletedTopics: t.since(THIRD_LEVEL, t.nullable(t.list(t.name)), null),
  })),
  positions: t.packed,
  members: t.packed,
  /** Null in snapshots of homes that had none. */
  transactions: t.packed,
});
const storedState = t.grown(state, { fields: 4, added: [null] });
