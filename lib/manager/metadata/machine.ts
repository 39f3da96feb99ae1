/**
 * MACHINE. This module implements the managers' state machine. It dispatches the commands, which
 * are defined in one file per subject, and writes and restores snapshots.
 *
 * A snapshot is one byte with the format version, followed by a MessagePack list of sections
 * `[name, version, data]`. A new subject adds its own commands and its own section. A missing
 * section is restored as empty. A snapshot with an unknown section or version was written by a
 * newer release and is refused.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { concatBytes, utf8 } from "../../base/encoding/bytes.ts";
import { levelOf, SERVED_LEVEL } from "../../base/levels.ts";
import { FIRST_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import { pack, type Packable, packListHead, unpack } from "../../base/encoding/msgpack.ts";
import type {
  ApplyContext,
  BackdatedEntries,
  StateMachine,
} from "../../consensus/multiraft/state_machine.ts";
import {
  declareLiveness,
  initialise,
  numberNodes,
  registerBroker,
  replaceBroker,
} from "./brokers.ts";
import {
  type Actor,
  actorCodec,
  type AnyCommand,
  encodeCommand,
  encodeRefusal,
  encodeSuccess,
} from "./command.ts";
import { setMinReplicas } from "./replication_factor.ts";
import { setReplicaCount } from "./replica_count.ts";
import { relaxProbation, setLeaderRack } from "./leader_rack.ts";
import { barOverloadedRack, chooseNearRack } from "./near_racks.ts";
import { setDefaultRetention } from "./default_retention.ts";
import { addAssignedPartitions, createAssignedTopic } from "./replica_assignments.ts";
import { drain, removeBroker } from "./drains.ts";
import { confirmMajority, recordHistorySample } from "./history.ts";
import {
  levelOneGroupCommands,
  nextGroupGeneration,
  refuseFrozenGroupCommand,
} from "./migrations/frozen_groups.ts";
import { renameReservedTopic } from "./migrations/reserved_topic.ts";
import { jumpAfterCopy } from "./copy_jump.ts";
import { skipVersions } from "./recovery_skip.ts";
import { applyPlannedMoves, movePartition } from "./moves.ts";
import { recover } from "./recoveries.ts";
import { report } from "./reports.ts";
import { backupRoutineCommands } from "./backup_routine.ts";
import { restoreCommands } from "./restores.ts";
import { recordUses, register, retireConsumer, unregister } from "./registrations.ts";
import type { SectionItems } from "./section_builders.ts";
import { sections } from "./sections.ts";
import { storeSilences } from "./silences.ts";
import { MetadataState, type MetadataView } from "./state.ts";
import { applyTimeStep } from "./time_steps.ts";
import { configureTopic, createConfiguredTopic } from "./topic_options.ts";
import { alterTopic, createTopic, deleteTopic } from "./topics.ts";
import {
  addUser,
  appendAuditEntry,
  recordAuditEntries,
  removeUser,
  requireUnchangedAccount,
  setGrant,
  setPassword,
  USERS,
} from "./users.ts";

const FORMAT_VERSION = 1;

const commandList: readonly AnyCommand[] = [
  initialise,
  registerBroker,
  replaceBroker,
  declareLiveness,
  storeSilences,
  createTopic,
  alterTopic,
  createConfiguredTopic,
  configureTopic,
  createAssignedTopic,
  addAssignedPartitions,
  deleteTopic,
  ...restoreCommands,
  ...backupRoutineCommands,
  movePartition,
  report,
  register,
  retireConsumer,
  recordUses,
  unregister,
  ...levelOneGroupCommands,
  drain,
  removeBroker,
  applyPlannedMoves,
  recover,
  skipVersions,
  jumpAfterCopy,
  numberNodes,
  setMinReplicas,
  setReplicaCount,
  setLeaderRack,
  relaxProbation,
  chooseNearRack,
  barOverloadedRack,
  setDefaultRetention,
  addUser,
  setPassword,
  removeUser,
  setGrant,
  recordAuditEntries,
  recordHistorySample,
  confirmMajority,
  applyTimeStep,
];
const commands = new Map(commandList.map((command) => [command.name, command]));

/**
 * Decodes the name and the fields of a stored command for display. Throws if the bytes are not a
 * known command.
 */
export function readCommand(bytes: Uint8Array): { readonly name: string; readonly fields: object } {
  const [, name, fields] = unpack(bytes) as readonly Packable[];
  const command = commands.get(String(name));
  if (command === undefined) throw malformed("there is no such command");
  return { name: command.name, fields: command.fields.decode(fields, command.name) };
}

export class MetadataMachine implements StateMachine {
  /** Counts the applied commands and restored snapshots. It is not part of the replicated state. */
  revision = 0;
  private current = new MetadataState();
  private readonly placementListeners: (() => void)[] = [];
  private readonly groupListeners: (() => void)[] = [];
  private readonly moveListeners: (() => void)[] = [];
  private readonly userListeners: (() => void)[] = [];

  /**
   * The current state. Do not keep a reference to this object, because `restore` replaces the
   * object.
   */
  get state(): MetadataView {
    return this.current;
  }

  /**
   * Calls `listener` whenever there is a new placement version, which marks a change that brokers
   * must act on.
   */
  onPlacement(listener: () => void): void {
    this.placementListeners.push(listener);
  }

  /** Calls `listener` whenever an operator may have moved a partition. */
  onOperatorMove(listener: () => void): void {
    this.moveListeners.push(listener);
  }

  /** Calls `listener` whenever a consumer group has changed. */
  onGroups(listener: () => void): void {
    this.groupListeners.push(listener);
  }

  /** Calls `listener` whenever users or their permissions have changed. */
  onUsers(listener: () => void): void {
    this.userListeners.push(listener);
  }

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    this.revision += 1;
    const { placementVersion } = this.current;
    const generation = nextGroupGeneration(this.current);
    const users = this.current.counters.get(USERS);
    try {
      const result = this.run(command, context);
      if (this.current.placementVersion !== placementVersion) notify(this.placementListeners);
      if (nextGroupGeneration(this.current) !== generation) notify(this.groupListeners);
      if (this.current.counters.get(USERS) !== users) notify(this.userListeners);
      return result;
    } catch (thrown) {
      if (thrown instanceof TrilogError) return encodeRefusal(thrown, levelOf(context));
      throw thrown;
    }
  }

  migrate(from: number): void {
    if (!renameReservedTopic(this.current, from)) return;
    this.revision += 1;
    notify(this.placementListeners);
    notify(this.userListeners);
  }

  /**
   * Returns the data of one snapshot section. `query` is the section's name as a MessagePack
   * string. The result is encoded like that of `apply`.
   */
  query(query: Uint8Array): Uint8Array {
    try {
      const sectionName = unpack(query);
      const section = sections.find((section) => section.name === sectionName);
      if (section === undefined) throw malformed("there is no such section");
      return encodeSuccess([...section.save(this.current)]);
    } catch (thrown) {
      return encodeRefusal(toTrilogError(thrown), SERVED_LEVEL);
    }
  }

  snapshot(): Uint8Array {
    return concatBytes([...this.freeze()]);
  }

  freeze(): Iterable<Uint8Array> {
    const saved = sections.map(({ name, version, save, isOptional = false }) => ({
      head: [packListHead(3), pack(name), pack(version)],
      items: save(this.current),
      isOptional,
    }));
    return inChunks(
      snapshotPieces(saved.filter(({ isOptional, items }) => !isOptional || items.length > 0)),
    );
  }

  /** Returns a checksum of the versions, the counters and the numbers of records. */
  checksum(): number {
    const { version, placementVersion, counters, brokers, topics, groups, users } = this.current;
    const numbers = [...counters.keys()].sort().map((purpose) => counters.get(purpose)!);
    const sizes = [brokers, topics, groups, users].map(({ size }) => size);
    const { backupRoutine, topicOrigins, offsetRange, firstOffsets } = this.current;
    if (topicOrigins.size > 0) sizes.push(topicOrigins.size);
    if (offsetRange > 0) sizes.push(offsetRange, firstOffsets.size);
    if (this.current.hasReplacedCluster) sizes.push(2);
    if (this.current.isClosed) sizes.push(1);
    if (this.current.chosenReplicas !== null) sizes.push(this.current.chosenReplicas);
    if (this.current.refusals.size > 0) sizes.push(this.current.refusals.size);
    const { leaderRack, probations } = this.current;
    if (leaderRack !== null) sizes.push(crc32c(utf8(leaderRack)), probations.size);
    const { isFollowingOff, nearRacks, overloads } = this.current;
    if (isFollowingOff) sizes.push(3);
    if (nearRacks.size + overloads.size > 0) sizes.push(nearRacks.size, overloads.size);
    const routine = backupRoutine ? [backupRoutine.everyMs, backupRoutine.storedAtMs ?? 0] : [];
    return mixOf(version, placementVersion, ...numbers, ...sizes, ...routine);
  }

  requireKnown(snapshot: Iterable<Uint8Array>): void {
    for (const _ of sectionsOf(concatBytes([...snapshot])));
  }

  restore(snapshot: Uint8Array): void {
    const state = new MetadataState();
    for (const { section, data, version } of sectionsOf(snapshot)) {
      section.load(state, data, version);
    }
    state.topicChanges.forgetThrough(state.version);
    this.current = state;
    this.revision += 1;
    notify(this.moveListeners);
    notify(this.placementListeners);
    notify(this.groupListeners);
    notify(this.userListeners);
  }

  timeStepCommand(stepMs: number, backdated?: BackdatedEntries): Uint8Array | null {
    if (backdated === undefined) return null;
    return encodeCommand(applyTimeStep, { fromMs: backdated.fromMs, stepMs });
  }

  private run(bytes: Uint8Array, context: ApplyContext): Uint8Array {
    const parts = unpack(bytes);
    if (!Array.isArray(parts) || parts.length < 3 || parts.length > 4) {
      throw malformed("not a command");
    }
    const [requestId, name, packedFields, actor = null] = parts as Packable[];
    if (typeof requestId !== "string" || requestId.length > limits.nameCharacters) {
      throw malformed("its request id is not a short text");
    }
    const level = levelOf(context);
    const command = typeof name === "string" ? commands.get(name) : undefined;
    if (command === undefined || (command.since ?? FIRST_LEVEL) > level) {
      throw malformed("there is no such command");
    }
    this.current.refusals.refuseCopy(requestId, command.name);
    return this.current.requests.once(requestId, command.name, context, () => {
      refuseFrozenGroupCommand(command, level);
      const fields = command.fields.decode(packedFields, command.name, level);
      const run = () => command.apply(this.current, fields, context);
      const apply = () => this.current.refusals.watch(requestId, command, level, run);
      const action = actor === null ? null : command.audit?.(fields, this.current) ?? null;
      const result = action === null
        ? apply()
        : audited(this.current, action, actorCodec.decode(actor, "actor", level), context, apply);
      if (command === movePartition) notify(this.moveListeners);
      return encodeSuccess(command.answer.encode(result));
    });
  }
}

/** Yields a snapshot in pieces, each of which is encoded on demand. */
function* snapshotPieces(
  saved: readonly { readonly head: readonly Uint8Array[]; readonly items: SectionItems }[],
): Generator<Uint8Array, void, void> {
  yield new Uint8Array([FORMAT_VERSION]);
  yield packListHead(saved.length);
  for (const { head, items } of saved) {
    yield* head;
    yield packListHead(items.length);
    for (const item of items) yield pack(item);
  }
}

/** Concatenates pieces into chunks of about 64 KiB. */
function* inChunks(pieces: Iterable<Uint8Array>): Generator<Uint8Array, void, void> {
  let pending: Uint8Array[] = [];
  let bytes = 0;
  for (const piece of pieces) {
    pending.push(piece);
    bytes += piece.length;
    if (bytes < 64 * 1024) continue;
    yield concatBytes(pending);
    pending = [];
    bytes = 0;
  }
  yield concatBytes(pending);
}

/** Yields the sections of a snapshot. Throws `unsupported_version` or `malformed`. */
function* sectionsOf(snapshot: Uint8Array) {
  if (snapshot[0] !== FORMAT_VERSION) throw unsupportedSnapshot(`format version ${snapshot[0]}`);
  const saved = unpack(snapshot.subarray(1));
  if (!Array.isArray(saved)) throw malformed("not a list of sections");
  for (const part of saved as Packable[]) {
    if (!Array.isArray(part) || part.length !== 3) throw malformed("not a section");
    const [name, version, data] = part as [Packable, Packable, Packable];
    const section = sections.find((section) => section.name === name);
    const isKnown = section !== undefined && typeof version === "number" && version >= 1 &&
      version <= section.version;
    if (!isKnown) throw unsupportedSnapshot(`section ${name} version ${version}`);
    yield { section, version, data };
  }
}

/** Runs an administrative operation and records its outcome in the audit log. */
function audited<T>(
  state: MetadataState,
  action: string,
  { account, ...actor }: Actor,
  { timeMs, level }: ApplyContext,
  run: () => T,
): T {
  if (account !== null) requireUnchangedAccount(state, actor.who, account);
  const recordOutcome = (outcome: string) =>
    appendAuditEntry(state, { ...actor, timeMs, act: action, outcome }, level);
  try {
    const result = run();
    recordOutcome("done");
    return result;
  } catch (thrown) {
    if (thrown instanceof TrilogError) recordOutcome(thrown.code);
    throw thrown;
  }
}

function notify(listeners: readonly (() => void)[]): void {
  for (const listener of listeners) listener();
}

function malformed(state: string): TrilogError {
  return new TrilogError("malformed", `Cannot apply metadata: ${state}`);
}

function unsupportedSnapshot(what: string): TrilogError {
  return new TrilogError(
    "unsupported_version",
    `Cannot restore metadata: ${what} is not known here`,
  );
}
