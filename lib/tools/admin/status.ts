/** The status of a cluster, once or again and again, and a partition on its way. */

import { unlessAborted } from "../../base/abort.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { printable } from "../../base/visible.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { hasItsVoters, movePartitionMethod } from "../../queue/protocol/mod.ts";
import type { Invocation, Telling, Words } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { waitUntilDone } from "../cli/progress.ts";
import { printError, printResult, type Terminal } from "../cli/terminal.ts";
import { roundedDuration } from "../cli/units.ts";
import { wrapped } from "../cli/width.ts";
import { CLUSTER_STATES, partitionRows } from "../explain/cluster_state.ts";
import { type Evidence, evidenceOf } from "../explain/evidence.ts";
import { outageOf } from "../explain/outage.ts";
import { readContacts, readStatus } from "../explain/reading.ts";
import { parsePartition } from "../operations/log_position.ts";
import {
  type Ask,
  newRequestId,
  presentStatus,
  serverAsker,
} from "../operations/managers_client.ts";
import { shownWidth, statusLines, statusObject } from "./cluster_view.ts";
import { waitForFaultTolerance } from "./status_wait.ts";

/** `--watch` shows a look that takes longer than this as silence. */
const PATIENCE_MS = 1_000;
const CLEAR_SCREEN = "\x1b[H\x1b[2J";
/** `--wait` needs every server's report on its followers, which takes long among many partitions. */
const WAIT_CONTACT_MS = 3_000;

interface StatusFlags {
  readonly watch: boolean;
  readonly every: number;
  readonly wait: boolean;
  readonly timeout: number | undefined;
}

export async function showStatus(
  { flags, ...output }: Invocation<StatusFlags>,
  ask: Ask,
  caller: Caller,
): Promise<number> {
  const usage = (state: string) =>
    new TrilogError("usage", `Cannot run trilog cluster status: ${state}`);
  if (flags.wait && flags.watch) throw usage("--wait and --watch exclude each other");
  if (!flags.wait && flags.timeout !== undefined) throw usage("--timeout needs --wait");
  if (flags.wait) return await waitAndShow(output, flags.timeout, ask, caller);
  const look = () => lookAt(ask, caller, shownWidth(output.terminal));
  if (flags.watch) return await watchStatus(look, output, flags.every);
  const { object, lines } = await look();
  await printResult(output, object, lines);
  return CLUSTER_STATES[object.state];
}

/** The exit status says whether any one server may fail, whatever else the status shows. */
async function waitAndShow(
  output: Telling,
  timeoutMs: number | undefined,
  ask: Ask,
  caller: Caller,
): Promise<number> {
  const { terminal, signal } = output;
  const result = await waitForFaultTolerance({
    clock: systemClock,
    read: () => readEvidence(ask, caller, WAIT_CONTACT_MS),
    report: (reason) => printError(terminal, `waiting: ${reason}`),
    timeoutMs,
    signal,
  });
  if (result.kind === "interrupted") return exitStatus.failed;
  if (result.evidence !== null) {
    const { object, lines } = viewOf(result.evidence, shownWidth(terminal));
    await printResult(output, object, lines);
  }
  if (result.kind === "tolerant") return exitStatus.done;
  printError(terminal, result.message);
  return result.evidence?.stale === false ? exitStatus.failed : exitStatus.noAnswer;
}

export async function movePartition(
  { flags, args, ...output }: Invocation<{ readonly to: readonly string[] }, Words<"partition">>,
  ask: Ask,
): Promise<void> {
  const { topic, partition } = parsePartition(args.partition);
  const requestId = newRequestId();
  await ask(movePartitionMethod, { requestId, topic, partition, brokers: flags.to });
  const look = async () => {
    const { row, brokers } = await readPartition(ask, topic, partition);
    const { state, voters } = row;
    const dead = flags.to.filter((id) => brokers.some((one) => one.id === id && !one.alive));
    const waits = dead.length === 0 ? "" : `; it waits for ${dead.join(", ")}: dead`;
    const text = `${args.partition} is ${state}: on ${voters.join(", ") || "no broker"}${waits}`;
    return { text, done: hasItsVoters({ replicas: flags.to, voters }) };
  };
  if (!await waitUntilDone(output, look)) return;
  const { row } = await readPartition(ask, topic, partition);
  await printResult(output, row, `${args.partition} is on ${flags.to.join(", ")}`);
}

async function readPartition(ask: Ask, topic: string, partition: number) {
  const answer = await presentStatus(ask);
  const row = partitionRows(answer, topic).find((row) => row.partition === partition);
  if (row !== undefined) return { row, brokers: answer.brokers };
  throw new TrilogError("no_such_topic", `Cannot watch ${topic}/${partition}: it was deleted`);
}

async function lookAt(ask: Ask, caller: Caller, width: number) {
  return viewOf(await readEvidence(ask, caller), width);
}

/** Asks the managers, and then each server. `contactMs`: how long a server may take to answer. */
async function readEvidence(ask: Ask, caller: Caller, contactMs?: number): Promise<Evidence> {
  const [status, stale] = await readStatus(ask);
  if (stale) return evidenceOf(status, { stale });
  return evidenceOf(status, {
    contacts: await readContacts(status, serverAsker(caller), contactMs),
  });
}

/** The status for people and as an object; it says first which partitions take no writes. */
function viewOf(evidence: Evidence, width: number) {
  const { status, stale, contacts } = evidence;
  const outage = stale ? null : outageOf(evidence)?.text ?? null;
  const lines = statusLines(status, stale, width, outage);
  return { lines, object: statusObject(status, stale, outage, contacts), answered: true };
}

/** The same where no manager has answered. */
function failedLook(thrown: unknown) {
  const { code, message } = toTrilogError(thrown);
  const object = { state: "no_quorum", code, message };
  return { lines: [printable(message)], object, answered: false };
}

/** Shows the status again and again until the signal, also while no manager answers. */
async function watchStatus(
  newLook: () => ReturnType<typeof lookAt>,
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
    const look = newLook().catch(failedLook);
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
