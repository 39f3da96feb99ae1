/** The status of a cluster, once or again and again, and a partition on its way. */

import { unlessAborted } from "../../base/abort.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { printable } from "../../base/visible.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  hasItsVoters,
  movePartitionMethod,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Telling, Words } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { waitUntilDone } from "../cli/progress_line.ts";
import { printResult, type Terminal } from "../cli/terminal.ts";
import { roundedDuration } from "../cli/units.ts";
import { wrapped } from "../cli/width.ts";
import { CLUSTER_STATES, clusterState, partitionRows } from "../explain/cluster_state.ts";
import { evidenceOf } from "../explain/evidence.ts";
import { outageOf } from "../explain/outage.ts";
import { readContacts, readStatus } from "../explain/reading.ts";
import { type Ask, newRequestId, serverAsker } from "../operations/managers_client.ts";
import { parsePartition, shownWidth, statusLines, statusObject } from "./cluster_view.ts";

/** `--watch` shows a look that takes longer than this as silence. */
const PATIENCE_MS = 1_000;
const CLEAR_SCREEN = "\x1b[H\x1b[2J";

interface StatusFlags {
  readonly watch: boolean;
  readonly every: number;
}

export async function showStatus(
  { flags, json, terminal, signal }: Invocation<StatusFlags>,
  ask: Ask,
  caller: Caller,
): Promise<number> {
  if (flags.watch) return await watchStatus(ask, caller, { json, terminal, signal }, flags.every);
  const [answer, stale, outage] = await readEffect(ask, caller);
  const text = json
    ? JSON.stringify(statusObject(answer, stale, outage))
    : statusLines(answer, stale, shownWidth(terminal), outage).join("\n");
  await terminal.print(text);
  return CLUSTER_STATES[outage === null ? clusterState(answer, stale) : "trouble"];
}

interface MovePartitionFlags {
  readonly to: readonly string[];
}

export async function movePartition(
  { flags, args, signal, ...output }: Invocation<MovePartitionFlags, Words<"partition">>,
  ask: Ask,
): Promise<void> {
  const { topic, partition } = parsePartition(args.partition);
  const requestId = newRequestId();
  await ask(movePartitionMethod, { requestId, topic, partition, brokers: flags.to });
  const look = async () => {
    const { row, brokers } = await readPartition(ask, topic, partition);
    const { state, voters } = row;
    const dead = flags.to.filter((id) =>
      brokers.find((broker) => broker.id === id)?.alive === false
    );
    const waits = dead.length === 0 ? "" : `; it waits for ${dead.join(", ")}: dead`;
    const text = `${args.partition} is ${state}: on ${voters.join(", ") || "no broker"}${waits}`;
    const done = hasItsVoters({ replicas: flags.to, voters });
    return { text, done };
  };
  if (!await waitUntilDone(output.terminal, signal, look)) return;
  const { row } = await readPartition(ask, topic, partition);
  await printResult(output, row, `${args.partition} is on ${flags.to.join(", ")}`);
}

async function readPartition(ask: Ask, topic: string, partition: number) {
  const answer = await ask(clusterStatusMethod, { consistency: "linearizable" });
  const row = partitionRows(answer, topic).find((row) => row.partition === partition);
  if (row !== undefined) return { row, brokers: answer.brokers };
  throw new TrilogError("no_such_topic", `Cannot watch ${topic}/${partition}: it was deleted`);
}

/** The status, and in words which partitions take no writes; null: all do, or it is not known. */
async function readEffect(
  ask: Ask,
  caller: Caller,
): Promise<[status: ClusterStatus, stale: boolean, outage: string | null]> {
  const [status, stale] = await readStatus(ask);
  if (stale) return [status, stale, null];
  const contacts = await readContacts(status, serverAsker(caller));
  const outage = outageOf(evidenceOf(status, { contacts }));
  return [status, stale, outage?.text ?? null];
}

/** What a look at the cluster brought, for people and as an object. */
interface Seen {
  readonly lines: readonly string[];
  readonly object: unknown;
  readonly answered: boolean;
}

/** Shows the status again and again until the signal, also while no manager answers. */
async function watchStatus(
  ask: Ask,
  caller: Caller,
  { json, terminal, signal }: Telling,
  everyMs: number,
): Promise<number> {
  let answeredMs = systemClock.monotonicMs();
  let known: readonly string[] = [];
  const silence = () =>
    `TROUBLE: no manager has answered for ` +
    roundedDuration(systemClock.monotonicMs() - answeredMs);
  const show = async (text: string) => {
    await terminal.print(text);
    await terminal.flush();
  };
  while (!signal.aborted) {
    const look = lookAt(ask, caller, shownWidth(terminal));
    let seen = await within(PATIENCE_MS, look, signal);
    while (seen === null && !signal.aborted) {
      const lines = known.length === 0
        ? [silence()]
        : [`${silence()}; the state before that:`, "", ...known];
      if (terminal.stdoutIsTerminal && !json) await show(screen(lines, terminal));
      seen = await within(PATIENCE_MS, look, signal);
    }
    if (seen === null) break;
    if (seen.answered) {
      answeredMs = systemClock.monotonicMs();
      known = seen.lines;
    }
    const lines = seen.answered ? seen.lines : [silence(), "", ...seen.lines];
    await show(json ? JSON.stringify(seen.object) : screen(lines, terminal));
    await unlessAborted(sleep(systemClock, everyMs), signal);
  }
  return exitStatus.done;
}

/** What `work` comes to; null after `limitMs` or when the signal comes first. */
async function within<T>(limitMs: number, work: Promise<T>, signal: AbortSignal) {
  const limit = sleep(systemClock, limitMs).then(() => null);
  return await unlessAborted(Promise.race([work, limit]), signal);
}

/** Never rejects. */
async function lookAt(ask: Ask, caller: Caller, width: number): Promise<Seen> {
  try {
    const [answer, stale, outage] = await readEffect(ask, caller);
    const lines = statusLines(answer, stale, width, outage);
    return { lines, object: statusObject(answer, stale, outage), answered: true };
  } catch (thrown) {
    const { code, message } = toTrilogError(thrown);
    return {
      lines: [printable(message)],
      object: { state: "no_quorum", code, message },
      answered: false,
    };
  }
}

/** Lines that fit the screen, with what clears it; all of them where there is none. */
function screen(lines: readonly string[], terminal: Terminal): string {
  if (!terminal.stdoutIsTerminal) return lines.join("\n");
  // The newline after the last line takes a row of its own.
  const room = Math.max(2, terminal.rows() - 1);
  const rows = lines.flatMap((line) => wrapped(line, terminal.columns()));
  const fitting = rows.length <= room ? rows : [
    ...rows.slice(0, room - 1),
    `... ${rows.length - room + 1} more lines`,
  ];
  return CLEAR_SCREEN + fitting.join("\n");
}
