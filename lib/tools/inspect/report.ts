/** What a data directory holds, as text and as JSON: for `trilog inspect`. */

import { TrilogError } from "../../base/errors.ts";
import { printable } from "../../base/visible.ts";
import { readNotes } from "../../queue/broker/hosting_notes.ts";
import { parsePosition } from "../operations/log_position.ts";
import { compare } from "./difference.ts";
import { replay } from "./replay.ts";
import { arePositionsKnown, partsOf } from "./state.ts";
import type { Telling } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { right, tableLines } from "../cli/table.ts";
import { printLines } from "../cli/terminal.ts";
import { roundedSize } from "../cli/units.ts";
import { EntryKind, type Membership } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import {
  type DirectoryInspection,
  type GroupInspection,
  inspectDirectory,
  recordsOf,
} from "../../consensus/storage/inspect.ts";
import { inspectJournal } from "../../consensus/storage/journal_view.ts";
import { countOf, RecordKind, type StoredRecord } from "../../consensus/storage/record.ts";
import { hardStateIn } from "../../consensus/storage/segment.ts";
import { checks, existingDataDirectory, faultLine } from "./deno_data_directory.ts";
import { describeEntry } from "../../server/stored_commands.ts";

export interface InspectOptions {
  /** Of one node. */
  readonly directory: string;
  /** The one to compare with, for `diff`. */
  readonly other?: string | undefined;
  readonly diff: boolean;
  /** List every record of every segment. */
  readonly records: boolean;
  /** Only this group, or `TOPIC/PARTITION`. */
  readonly group?: string | undefined;
  /** A log entry or a time: the state as of then. */
  readonly at?: string | undefined;
}

type Shown = Pick<Telling, "json" | "terminal">;

/** Resolves with the exit status. */
export async function inspect(options: InspectOptions, shown: Shown): Promise<number> {
  const { directory, other, diff, at } = options;
  const disk = existingDataDirectory(directory);
  const found = inspectDirectory(disk, checks);
  const groups = found.groups.filter((group) => isWanted(disk, group, options.group));
  if (diff !== (other !== undefined)) {
    throw usage("--diff needs two directories, and nothing else does");
  }
  if (other !== undefined) return await printDifferences(shown, disk, groups, other);
  const lines = at !== undefined
    ? stateLines(disk, groups, at, shown.json)
    : (shown.json ? jsonLines : textLines)(disk, { ...found, groups }, options.records);
  await printLines(shown.terminal, lines);
  return exitStatus.done;
}

/** By the group's own name, or as `TOPIC/PARTITION`. */
function isWanted(disk: Disk, group: GroupInspection, wanted: string | undefined): boolean {
  return wanted === undefined || group.identity?.group === wanted || nameOf(disk, group) === wanted;
}

function usage(state: string): TrilogError {
  return new TrilogError("usage", `Cannot inspect: ${state}`);
}

/** The states of all groups as of an entry or a time. */
function* stateLines(disk: Disk, groups: readonly GroupInspection[], at: string, json: boolean) {
  const position = parsePosition(at);
  if (position === null || !("offset" in position || "timeMs" in position)) {
    throw usage("--at takes the number of an entry, or a time such as 2030-01-31T12:00:00Z");
  }
  const moment = "offset" in position ? { index: position.offset } : position;
  for (const group of groups) {
    const { machine, meta: { last: { index, term }, timeMs } } = replay(disk, group, moment);
    const name = nameOf(disk, group);
    const time = timeMs === 0 ? null : new Date(timeMs).toISOString();
    if (json) {
      const state = Object.fromEntries(partsOf(machine).map(({ name, value }) => [name, value]));
      yield JSON.stringify({ group: name, index, term, time, state });
      continue;
    }
    yield `${name} after entry ${index} of term ${term}, ${time ?? "before any"}`;
    for (const { name, value } of partsOf(machine)) yield printable(`  ${name}: ${value}`);
    if (!arePositionsKnown(machine)) yield "  (positions: not stored any more for this entry)";
    const more = group.log!.last.index - group.log!.hardState.commit;
    const text = more === 1 ? "1 more entry is" : `${more} more entries are`;
    if (more !== 0) yield `  (${text} stored, not known here to be committed)`;
  }
}

/** Compares each group that both directories have. */
async function printDifferences(
  { terminal, json }: Shown,
  disk: Disk,
  groups: readonly GroupInspection[],
  otherDirectory: string,
): Promise<number> {
  const otherDisk = existingDataDirectory(otherDirectory);
  const others = inspectDirectory(otherDisk, checks).groups;
  let shared = 0;
  let isEqual = true;
  for (const group of groups) {
    const other = others.find(({ identity }) =>
      identity !== null && identity.group === group.identity?.group
    );
    if (other === undefined) continue;
    shared += 1;
    const found = compare({ disk, group }, { disk: otherDisk, group: other });
    const { entries, index, difference } = found;
    const name = nameOf(disk, group);
    isEqual &&= difference === null;
    const counted = entries === 1 ? "1 entry" : `${entries} entries`;
    const text = difference === null
      ? `${name}: equal up to entry ${index} (${counted} and the state after them)`
      : [`${name}: ${difference.what} differs`, `  ${difference.left}`, `  ${difference.right}`]
        .map((line) => printable(line)).join("\n");
    await terminal.print(json ? JSON.stringify({ group: name, ...found }) : text);
  }
  if (shared === 0) throw usage("the two directories have no group in common");
  return isEqual ? exitStatus.done : exitStatus.failed;
}

/** The group's name; `TOPIC/PARTITION` for a partition. */
function nameOf(disk: Disk, { directory, identity }: GroupInspection): string {
  const notes = readNotes(disk, directory);
  return notes === null ? identity?.group ?? directory : `${notes.topic}/${notes.partition}`;
}

/** One object for the directory, one for each group, and one for each record that was asked for. */
function* jsonLines(
  disk: Disk,
  { identity, faults, groups }: DirectoryInspection,
  records: boolean,
) {
  yield JSON.stringify({ kind: "directory", identity, journal: journalSummary(disk), faults });
  for (const group of groups) {
    yield JSON.stringify({ kind: "group", ...group });
    for (const segment of records ? group.segments : []) {
      for (const { payload, kind, ...fields } of recordsOf(disk, group.directory, segment)) {
        const described = kind === RecordKind.entry
          ? describeEntry(group.identity?.group ?? "", fields.entryKind, payload)
          : "";
        const shown = { ...fields, payloadBytes: payload.length, described };
        yield JSON.stringify({
          kind: "record",
          file: segment.file,
          record: kindName(kind),
          ...shown,
        });
      }
    }
  }
}

function* textLines(
  disk: Disk,
  { identity, faults, groups }: DirectoryInspection,
  records: boolean,
) {
  if (identity !== null) {
    const row = [
      identity.name,
      identity.replicaId,
      identity.cluster ?? "none",
      identity.startCounter,
    ];
    yield* tableLines(["NODE", "REPLICA", "CLUSTER", "STARTS"], [row]);
  }
  const { batches, bytes, segments } = journalSummary(disk);
  if (segments > 0) {
    const content = `${roundedSize(bytes)} in ${batches} batches, for ${segments} segments`;
    yield `journal: ${content} that have not synced it themselves`;
  }
  for (const fault of faults) yield `FAULT ${faultLine(fault)}`;
  for (const group of groups) {
    yield "";
    yield* groupLines(group);
    for (const segment of records ? group.segments : []) {
      yield `  ${fileName(segment.file)}`;
      for (const record of recordsOf(disk, group.directory, segment)) {
        const text = recordText(record, group.identity?.group ?? "");
        yield printable(`    ${String(record.position).padStart(10)}  ${text}`);
      }
    }
  }
}

/** What the next start will take from the journal. */
function journalSummary(disk: Disk) {
  const journal = inspectJournal(disk);
  if (journal === null) return { batches: 0, bytes: 0, segments: 0 };
  const { batches, bytes, segments } = journal;
  return { batches, bytes, segments: segments.size };
}

function* groupLines(group: GroupInspection): Generator<string> {
  const { identity, directory, log, segments, snapshots, unsyncedBytes, faults } = group;
  yield `group ${identity?.group ?? "unknown"} in ${directory}`;
  if (log !== null) {
    const { term, vote, commit } = log.hardState;
    yield `  term ${term}, vote ${voteText(vote, log.membership)}, commit ${commit}`;
    yield `  entries ${log.firstIndex} to ${log.last.index}, the last of term ${log.last.term}`;
    yield `  members ${membersText(log.membership)}`;
  }
  if (unsyncedBytes > 0) yield `  ${unsyncedBytes} bytes at the end were never synced`;
  for (const fault of faults) {
    yield `  ${fault.harmless ? "harmless:" : "FAULT"} ${faultLine(fault)}`;
  }
  const columns = ["SEGMENT", right("FIRST"), right("ENTRIES"), right("SIZE"), right("SYNCED")];
  const rows = segments.map(({ file, first, entries, sizeBytes, syncedBytes }) => {
    return [fileName(file), first, entries, roundedSize(sizeBytes), syncedBytes];
  });
  if (rows.length > 0) yield* tableLines(columns, rows).map((line) => `  ${line}`);
  for (const { file, meta: { last }, stateBytes } of snapshots) {
    const end = `up to entry ${last.index} of term ${last.term}`;
    yield `  snapshot ${fileName(file)}: ${end}, ${roundedSize(stateBytes)}`;
  }
}

/** The node's vote in its term: the candidate's name where that is a member. */
function voteText(vote: string | null, { nodes }: Membership): string {
  if (vote === null) return "none";
  return nodes[vote] === undefined ? vote : `${nodes[vote].name} (${vote})`;
}

function membersText({ voters, outgoing, learners, nodes }: Membership): string {
  const named = (ids: readonly string[]) =>
    ids.map((id) => `${nodes[id]?.name ?? "?"} (${id})`).join(", ");
  const parts = [named(voters) || "none"];
  if (outgoing.length > 0) parts.push(`leaving ${named(outgoing)}`);
  if (learners.length > 0) parts.push(`learning ${named(learners)}`);
  return parts.join("; ");
}

function recordText(record: StoredRecord, group: string): string {
  const { kind, entryKind, index, term, timeMs, payload, synced } = record;
  if (kind === RecordKind.hardState) {
    const { vote, commit } = hardStateIn(record);
    return `hard state: term ${term}, vote ${vote ?? "none"}, commit ${commit}`;
  }
  if (kind === RecordKind.marker) return `marker: synced to ${synced}`;
  if (kind === RecordKind.emptied) {
    return `entries ${index} to ${index + countOf(record) - 1}, term ${term}, emptied`;
  }
  if (kind !== RecordKind.entry) return `${kindName(kind)}, ${payload.length} bytes`;
  const what = Object.entries(EntryKind).find(([, value]) => value === entryKind)?.[0];
  // No-ops repeat the stamp before them, and before the first command there is none.
  const time = timeMs === 0 ? "" : `, ${new Date(timeMs).toISOString()}`;
  const words = describeEntry(group, entryKind, payload);
  return `entry ${index}, term ${term}${time}, ${what}, ${payload.length} bytes` +
    (words === "" ? "" : `: ${words}`);
}

function kindName(kind: RecordKind): string {
  return Object.entries(RecordKind).find(([, value]) => value === kind)![0];
}

function fileName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
