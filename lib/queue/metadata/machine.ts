/**
 * MACHINE. The managers' state machine. Its commands are in the files named for their subjects;
 * this file dispatches them and keeps the state in snapshots.
 *
 * Snapshot: one byte format version, then a MessagePack list of sections `[name, version, data]`.
 * A subject added later brings commands and a section of its own: a snapshot without that section
 * restores as "none of these yet", one with a section or a version that is not known here was made
 * by a newer trilog and is refused.
 */

import * as t from "../../base/codec.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { concatBytes } from "../../base/bytes.ts";
import { FIRST_LEVEL, levelOf } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { mixOf } from "../../base/mix.ts";
import { pack, type Packable, packListHead, unpack } from "../../base/msgpack.ts";
import type { ApplyContext, StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { declare, initialise, numberNodes, registerBroker, replaceBroker } from "./brokers.ts";
import { type Actor, type AnyCommand, encodeRefusal, encodeSuccess } from "./command.ts";
import { groupCommands } from "./group_commands.ts";
import { GENERATIONS } from "./groups.ts";
import { setFewestCopies } from "./copies.ts";
import { drain, removeBroker } from "./drains.ts";
import { noteMoment } from "./history.ts";
import { forgetGroups } from "./moved_groups.ts";
import { skipVersions } from "./recovery_skip.ts";
import { place, rearrange } from "./moves.ts";
import { recover } from "./recoveries.ts";
import { report } from "./reports.ts";
import { restoreCommands } from "./restores.ts";
import { forget, noteUses, register, retireConsumer } from "./registrations.ts";
import { type Items, sections } from "./sections.ts";
import { keepSilences } from "./silences.ts";
import { HOMES_SINCE } from "../protocol/work.ts";
import { MetadataState, type MetadataView } from "./state.ts";
import { configureTopic, createConfiguredTopic } from "./topic_options.ts";
import { alterTopic, createTopic, deleteTopic } from "./topics.ts";
import { addUser, noteAct, noteActs, removeUser, setGrant, setPassword, USERS } from "./users.ts";

const FORMAT_VERSION = 1;

const commandList: readonly AnyCommand[] = [
  initialise,
  registerBroker,
  replaceBroker,
  declare,
  keepSilences,
  createTopic,
  alterTopic,
  createConfiguredTopic,
  configureTopic,
  deleteTopic,
  ...restoreCommands,
  place,
  report,
  register,
  retireConsumer,
  noteUses,
  forget,
  ...groupCommands,
  forgetGroups,
  drain,
  removeBroker,
  rearrange,
  recover,
  skipVersions,
  numberNodes,
  setFewestCopies,
  addUser,
  setPassword,
  removeUser,
  setGrant,
  noteActs,
  noteMoment,
];
const actorCodec = t.record({ who: t.text, from: t.text });
const commands = new Map(commandList.map((command) => [command.name, command]));
/** From the level that homes of groups came with they change nothing here any more. */
const ofGroups: ReadonlySet<AnyCommand> = new Set(groupCommands);

/** The name and the fields of a stored command, for people; throws where it is none. */
export function readCommand(bytes: Uint8Array): { readonly name: string; readonly fields: object } {
  const [, name, fields] = unpack(bytes) as readonly Packable[];
  const command = commands.get(String(name));
  if (command === undefined) throw malformed("there is no such command");
  return { name: command.name, fields: command.fields.decode(fields, command.name) };
}

export class MetadataMachine implements StateMachine {
  private current = new MetadataState();
  private readonly placementListeners: (() => void)[] = [];
  private readonly groupListeners: (() => void)[] = [];
  private readonly userListeners: (() => void)[] = [];

  /** The present state; replaced as a whole by `restore`, so do not keep it. */
  get state(): MetadataView {
    return this.current;
  }

  /** Calls `listener` whenever there is a new placement version. */
  onPlacement(listener: () => void): void {
    this.placementListeners.push(listener);
  }

  /** Calls `listener` whenever a consumer group has changed. */
  onGroups(listener: () => void): void {
    this.groupListeners.push(listener);
  }

  /** Calls `listener` whenever users or their rights have changed. */
  onUsers(listener: () => void): void {
    this.userListeners.push(listener);
  }

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    const { placementVersion } = this.current;
    const generation = this.current.counters.get(GENERATIONS);
    const users = this.current.counters.get(USERS);
    try {
      const answer = this.run(command, context);
      if (this.current.placementVersion !== placementVersion) notify(this.placementListeners);
      if (this.current.counters.get(GENERATIONS) !== generation) notify(this.groupListeners);
      if (this.current.counters.get(USERS) !== users) notify(this.userListeners);
      return answer;
    } catch (thrown) {
      if (thrown instanceof TrilogError) return encodeRefusal(thrown);
      throw thrown;
    }
  }

  /** The data of the section named by `question` (MessagePack text), answered as by `apply`. */
  query(question: Uint8Array): Uint8Array {
    try {
      const wanted = unpack(question);
      const section = sections.find((section) => section.name === wanted);
      if (section === undefined) throw malformed("there is no such section");
      return encodeSuccess([...section.save(this.current)]);
    } catch (thrown) {
      return encodeRefusal(toTrilogError(thrown));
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
    return joined(packed(saved.filter(({ isOptional, items }) => !isOptional || items.length > 0)));
  }

  /** Of the versions and numbers that changes use up, and of how many records there are. */
  checksum(): number {
    const { version, placementVersion, counters, brokers, topics, groups, users } = this.current;
    const numbers = [...counters.keys()].sort().map((purpose) => counters.get(purpose)!);
    const sizes = [brokers, topics, groups, users].map(({ size }) => size);
    return mixOf(version, placementVersion, ...numbers, ...sizes);
  }

  requireKnown(snapshot: Iterable<Uint8Array>): void {
    for (const _ of sectionsOf(concatBytes([...snapshot])));
  }

  restore(snapshot: Uint8Array): void {
    const state = new MetadataState();
    for (const { section, data, version } of sectionsOf(snapshot)) {
      section.load(state, data, version);
    }
    this.current = state;
    notify(this.placementListeners);
    notify(this.groupListeners);
    notify(this.userListeners);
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
    const { timeMs } = context;
    return this.current.requests.once(requestId, command.name, timeMs, () => {
      if (level >= HOMES_SINCE && ofGroups.has(command)) throw moved();
      const fields = command.fields.decode(packedFields, command.name, level);
      const apply = () => command.apply(this.current, fields, context);
      const act = actor === null ? null : command.audit?.(fields, this.current) ?? null;
      const result = act === null
        ? apply()
        : audited(this.current, act, actorCodec.decode(actor, "actor"), timeMs, apply);
      return encodeSuccess(command.answer.encode(result));
    });
  }
}

/** A snapshot in pieces, each made when it is taken. */
function* packed(
  saved: readonly { readonly head: readonly Uint8Array[]; readonly items: Items }[],
): Generator<Uint8Array, void, void> {
  yield new Uint8Array([FORMAT_VERSION]);
  yield packListHead(saved.length);
  for (const { head, items } of saved) {
    yield* head;
    yield packListHead(items.length);
    for (const item of items) yield pack(item);
  }
}

/** Pieces as parts of about 64 KiB. */
function* joined(pieces: Iterable<Uint8Array>): Generator<Uint8Array, void, void> {
  let some: Uint8Array[] = [];
  let bytes = 0;
  for (const piece of pieces) {
    some.push(piece);
    bytes += piece.length;
    if (bytes < 64 * 1024) continue;
    yield concatBytes(some);
    some = [];
    bytes = 0;
  }
  yield concatBytes(some);
}

/** The sections of a snapshot; throws `unsupported_version` or `malformed`. */
function* sectionsOf(snapshot: Uint8Array) {
  if (snapshot[0] !== FORMAT_VERSION) throw newer(`format version ${snapshot[0]}`);
  const saved = unpack(snapshot.subarray(1));
  if (!Array.isArray(saved)) throw malformed("not a list of sections");
  for (const part of saved as Packable[]) {
    if (!Array.isArray(part) || part.length !== 3) throw malformed("not a section");
    const [name, version, data] = part as [Packable, Packable, Packable];
    const section = sections.find((section) => section.name === name);
    const isKnown = section !== undefined && typeof version === "number" && version >= 1 &&
      version <= section.version;
    if (!isKnown) throw newer(`section ${name} version ${version}`);
    yield { section, version, data };
  }
}

/** Runs an administrative act and notes its outcome. */
function audited<T>(
  state: MetadataState,
  act: string,
  actor: Actor,
  timeMs: number,
  run: () => T,
): T {
  const note = (outcome: string) => noteAct(state, { ...actor, timeMs, act, outcome });
  try {
    const result = run();
    note("done");
    return result;
  } catch (thrown) {
    if (thrown instanceof TrilogError) note(thrown.code);
    throw thrown;
  }
}

function notify(listeners: readonly (() => void)[]): void {
  for (const listener of listeners) listener();
}

/** The sender asks again, and is passed on. */
function moved(): TrilogError {
  return new TrilogError("unavailable", "Cannot change group: its home coordinates it from now on");
}

function malformed(state: string): TrilogError {
  return new TrilogError("malformed", `Cannot apply metadata: ${state}`);
}

function newer(what: string): TrilogError {
  return new TrilogError(
    "unsupported_version",
    `Cannot restore metadata: ${what} is not known here`,
  );
}
