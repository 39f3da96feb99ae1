/**
 * This module implements `trilog inspect`, which prints the contents of a data directory as text or
 * JSON. In this module, a *group* is a Raft group, and a *record* is one item in a segment file,
 * such as a log entry or a hard state.
 */

import { TrilogError } from "../../base/errors.ts";
import { printable } from "../../base/text/visible.ts";
import { readReplicaManifest } from "../../broker/replicas/replica_manifest.ts";
import { parsePosition } from "../shared/log_position.ts";
import { compare } from "./difference.ts";
import { hasKnownMachine, replay } from "./replay.ts";
import { areOffsetsExact, partsOf } from "./state.ts";
import type { OutputContext } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { printLines } from "../../terminal/terminal.ts";
import { roundedSize } from "../../base/text/units.ts";
import { EntryKind, type Membership } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import {
  type DirectoryInspection,
  type GroupInspection,
  inspectDirectory,
  recordsOf,
} from "../../consensus/storage/recovery/inspect.ts";
import { inspectJournal } from "../../consensus/storage/journal/journal_view.ts";
import { countOf, RecordKind, type StoredRecord } from "../../consensus/storage/record.ts";
import { hardStateIn } from "../../consensus/storage/segment.ts";
import { checks, existingDataDirectory, faultLine } from "./deno_data_directory.ts";
import { describeEntry } from "../../server/stored_commands.ts";

export interface InspectOptions {
  /** The data directory of one node. */
  readonly directory: string;
  /** The directory to compare with, if `diff` is set. */
  readonly other?: string | undefined;
  readonly diff: boolean;
  /** Whether to list every record of every segment. */
  readonly records: boolean;
  /** The only group to show, as a Raft group name or `TOPIC/PARTITION`. */
  readonly group?: string | undefined;
  /** The log index or time at which to show the state. */
  readonly at?: string | undefined;
}

type Output = Pick<OutputContext, "json" | "terminal">;

/** Runs the command and returns the exit status. */
export async function inspect(options: InspectOptions, output: Output): Promise<number> {
  const { directory, other, diff, at } = options;
  const disk = existingDataDirectory(directory);
  const found = inspectDirectory(disk, checks);
  const groups = found.groups.filter((group) => matchesFilter(disk, group, options.group));
  if (diff !== (other !== undefined)) {
    throw usage("--diff needs two directories, and a second directory needs --diff");
  }
  if (other !== undefined) return await printDifferences(output, disk, groups, other);
  const lines = at !== undefined
    ? stateLines(disk, groups, at, output.json)
    : (output.json ? jsonLines : textLines)(disk, { ...found, groups }, options.records);
  await printLines(output.terminal, lines);
  return exitStatus.done;
}

/**
 * Returns whether the group matches `--group`, either by its Raft group name or as
 * `TOPIC/PARTITION`.
 */
function matchesFilter(disk: Disk, group: GroupInspection, filter: string | undefined): boolean {
  return filter === undefined || group.identity?.group === filter || nameOf(disk, group) === filter;
}

function usage(state: string): TrilogError {
  return new TrilogError("usage", `Cannot inspect: ${state}`);
}

/** Yields the state of each group as of a log index or a time. */
function* stateLines(disk: Disk, groups: readonly GroupInspection[], at: string, json: boolean) {
  const position = parsePosition(at);
  if (position === null || !("offset" in position || "timeMs" in position)) {
    throw usage("--at must be a log index, or a time such as 2030-01-31T12:00:00Z");
  }
  const target = "offset" in position ? { index: position.offset } : position;
  for (const group of groups) {
    const { machine, meta: { last: { index, term }, timeMs } } = replay(disk, group, target);
    const name = nameOf(disk, group);
    const time = timeMs === 0 ? null : new Date(timeMs).toISOString();
    if (json) {
      const state = Object.fromEntries(partsOf(machine).map(({ name, value }) => [name, value]));
      yield JSON.stringify({ group: name, index, term, time, state });
      continue;
    }
    yield `${name} after entry ${index} of term ${term}, ${time ?? "before any"}`;
    for (const { name, value } of partsOf(machine)) yield printable(`  ${name}: ${value}`);
    if (!areOffsetsExact(machine)) yield "  (committed offsets: no longer stored for this entry)";
    const uncommittedCount = group.log!.last.index - group.log!.hardState.commit;
    const text = uncommittedCount === 1
      ? "1 more entry is"
      : `${uncommittedCount} more entries are`;
    if (uncommittedCount !== 0) {
      yield `  (${text} stored, but not known to this node to be committed)`;
    }
  }
}

/** Compares each group that exists in both directories. */
async function printDifferences(
  { terminal, json }: Output,
  disk: Disk,
  groups: readonly GroupInspection[],
  otherDirectory: string,
): Promise<number> {
  const otherDisk = existingDataDirectory(otherDirectory);
  const others = inspectDirectory(otherDisk, checks).groups;
  let sharedGroupCount = 0;
  let isEqual = true;
  for (const group of groups) {
    const other = others.find(({ identity }) =>
      identity !== null && identity.group === group.identity?.group
    );
    if (other === undefined) continue;
    sharedGroupCount += 1;
    const found = compare({ disk, group }, { disk: otherDisk, group: other });
    const { entries, index, difference } = found;
    const name = nameOf(disk, group);
    isEqual &&= difference === null;
    const entriesText = entries === 1 ? "1 entry" : `${entries} entries`;
    const stateText = hasKnownMachine(group)
      ? " and the state after them"
      : "; the state was not compared";
    const text = difference === null
      ? `${name}: equal up to entry ${index} (${entriesText}${stateText})`
      : [`${name}: ${difference.what} differs`, `  ${difference.left}`, `  ${difference.right}`]
        .map((line) => printable(line)).join("\n");
    await terminal.print(json ? JSON.stringify({ group: name, ...found }) : text);
  }
  if (sharedGroupCount === 0) throw usage("the two directories have no group in common");
  return isEqual ? exitStatus.done : exitStatus.failed;
}

/** Returns the group's name, which is `TOPIC/PARTITION` for a partition. */
function nameOf(disk: Disk, { directory, identity }: GroupInspection): string {
  const replicaMetadata = readReplicaManifest(disk, directory);
  return replicaMetadata === null
    ? identity?.group ?? directory
    : `${replicaMetadata.topic}/${replicaMetadata.partition}`;
}

/** Yields one object for the directory, one per group, and one per record if `records` is set. */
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
        const output = { ...fields, payloadBytes: payload.length, described };
        yield JSON.stringify({
          kind: "record",
          file: segment.file,
          record: kindName(kind),
          ...output,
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
    yield `journal: ${content} that have not been synced yet`;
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

/**
 * Summarises the data that the server will recover at its next start from the journal, which is the
 * write-ahead file that the Raft groups share.
 */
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

/**
 * Formats the node's vote in its current term. The candidate's name is included if the candidate is
 * a member of the group.
 */
function voteText(vote: string | null, { nodes }: Membership): string {
  if (vote === null) return "none";
  return nodes[vote] === undefined ? vote : `${nodes[vote].name} (${vote})`;
}

function membersText({ voters, outgoing, learners, nodes }: Membership): string {
  const formatNodes = (ids: readonly string[]) =>
    ids.map((id) => `${nodes[id]?.name ?? "?"} (${id})`).join(", ");
  const parts = [formatNodes(voters) || "none"];
  if (outgoing.length > 0) parts.push(`leaving ${formatNodes(outgoing)}`);
  if (learners.length > 0) parts.push(`learners ${formatNodes(learners)}`);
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
  const entryKindName = Object.entries(EntryKind).find(([, value]) => value === entryKind)?.[0];
  // A no-op entry copies the timestamp of the previous entry, so its timestamp is 0 if no command
  // precedes it.
  const time = timeMs === 0 ? "" : `, ${new Date(timeMs).toISOString()}`;
  const description = describeEntry(group, entryKind, payload);
  return `entry ${index}, term ${term}${time}, ${entryKindName}, ${payload.length} bytes` +
    (description === "" ? "" : `: ${description}`);
}

function kindName(kind: RecordKind): string {
  return Object.entries(RecordKind).find(([, value]) => value === kind)![0];
}

function fileName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
