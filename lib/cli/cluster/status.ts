/**
 * This module implements `trilog cluster status`, with `--watch` and `--wait`, and `trilog cluster
 * move`.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { utf8 } from "../../base/encoding/bytes.ts";
import { printable } from "../../base/text/visible.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { hasDesiredVoters, movePartitionMethod } from "../../protocol/mod.ts";
import type { Invocation, OutputContext, RequiredArgs } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { waitUntilDone } from "../../terminal/progress.ts";
import { printError, printResult, type Terminal } from "../../terminal/terminal.ts";
import { roundedDuration } from "../../base/text/units.ts";
import { wrapped } from "../../terminal/width.ts";
import { CLUSTER_STATES, partitionRows } from "../../monitor/explain/cluster_state.ts";
import { type Evidence, evidenceOf } from "../../monitor/explain/evidence.ts";
import { outageOf } from "../../monitor/explain/findings/outage.ts";
import { readContacts, readStatus } from "../../monitor/explain/collect_evidence.ts";
import { parsePartition } from "../shared/log_position.ts";
import {
  type ManagerCall,
  newRequestId,
  readCurrentStatus,
  serverCaller,
} from "../shared/managers_client.ts";
import { outputWidth, statusLines, statusObject } from "../shared/cluster_view.ts";
import { waitForFaultTolerance } from "./status_wait.ts";

/** `--watch` reports the managers as unresponsive if a poll takes longer than this. */
const UNRESPONSIVE_AFTER_MS = 1_000;
const CLEAR_SCREEN = utf8("\x1b[H\x1b[2J");
/**
 * The timeout for each server's metrics. It is long because a server that is overloaded or has many
 * partitions is slow to produce them, and would otherwise pass as healthy.
 */
const REPORT_TIMEOUT_MS = 3_000;

interface StatusFlags {
  readonly watch: boolean;
  readonly every: number;
  readonly wait: boolean;
  readonly timeout: number | undefined;
}

export async function showStatus(
  { flags, ...output }: Invocation<StatusFlags>,
  callManager: ManagerCall,
  caller: Caller,
): Promise<number> {
  const usage = (state: string) =>
    new TrilogError("usage", `Cannot run trilog cluster status: ${state}`);
  if (flags.wait && flags.watch) throw usage("--wait and --watch cannot be used together");
  if (!flags.wait && flags.timeout !== undefined) throw usage("--timeout needs --wait");
  if (flags.wait) return await waitAndShow(output, flags.timeout, callManager, caller);
  // A watch would take a long wait for metrics for the silence of the managers.
  const timeouts = flags.watch ? {} : { metricsMs: REPORT_TIMEOUT_MS };
  const poll = async () =>
    viewOf(await readEvidence(callManager, caller, timeouts), outputWidth(output.terminal));
  if (flags.watch) return await watchStatus(poll, output, flags.every);
  const { object, lines } = await poll();
  await printResult(output, object, lines);
  return CLUSTER_STATES[object.state];
}

/**
 * Implements `--wait`. The exit status depends only on whether the cluster can survive the failure
 * of any one server.
 */
async function waitAndShow(
  output: OutputContext,
  timeoutMs: number | undefined,
  callManager: ManagerCall,
  caller: Caller,
): Promise<number> {
  const { terminal, signal } = output;
  const result = await waitForFaultTolerance({
    clock: systemClock,
    read: () => readEvidence(callManager, caller, { serverMs: REPORT_TIMEOUT_MS }),
    report: (reason) => printError(terminal, `waiting: ${reason}`),
    advise: (advice) => printError(terminal, advice),
    timeoutMs,
    signal,
  });
  if (result.kind === "interrupted") return exitStatus.failed;
  if (result.evidence !== null) {
    const { object, lines } = viewOf(result.evidence, outputWidth(terminal));
    await printResult(output, object, lines);
  }
  if (result.kind === "tolerant") return exitStatus.done;
  printError(terminal, result.message);
  return result.evidence?.stale === false ? exitStatus.failed : exitStatus.noResponse;
}

export async function movePartition(
  { flags, args, ...output }: Invocation<
    { readonly to: readonly string[] },
    RequiredArgs<"partition">
  >,
  callManager: ManagerCall,
): Promise<void> {
  const { topic, partition } = parsePartition(args.partition);
  const requestId = newRequestId();
  await callManager(movePartitionMethod, { requestId, topic, partition, brokers: flags.to });
  const poll = async () => {
    const { row, brokers } = await readPartition(callManager, topic, partition);
    const { state, voters, replicas } = row;
    if (!flags.to.every((id) => replicas.includes(id))) {
      const reason =
        `it is now assigned to ${replicas.join(", ")}. Another command has moved it, ` +
        "or a broker has failed or lacks disk space. Run `trilog explain`";
      throw new TrilogError("superseded", `Cannot move partition ${args.partition}: ${reason}`);
    }
    const dead = flags.to.filter((id) =>
      brokers.some((broker) => broker.id === id && !broker.alive)
    );
    const waitingText = dead.length === 0 ? "" : `; waiting for ${dead.join(", ")} (dead)`;
    const text = `${args.partition} is ${state}: on ${
      voters.join(", ") || "no broker"
    }${waitingText}`;
    return { text, done: hasDesiredVoters({ replicas: flags.to, voters }) };
  };
  if (!await waitUntilDone(output, poll)) return;
  const { row } = await readPartition(callManager, topic, partition);
  await printResult(output, row, `${args.partition} is on ${flags.to.join(", ")}`);
}

async function readPartition(callManager: ManagerCall, topic: string, partition: number) {
  const response = await readCurrentStatus(callManager);
  const row = partitionRows(response, topic).find((row) => row.partition === partition);
  if (row !== undefined) return { row, brokers: response.brokers };
  throw new TrilogError("no_such_topic", `Cannot watch ${topic}/${partition}: it was deleted`);
}

/**
 * Queries the managers and then each server, and returns their responses as `Evidence`, which is
 * the input for assessing the cluster's health. The timeouts apply to each server.
 */
async function readEvidence(
  callManager: ManagerCall,
  caller: Caller,
  { serverMs, metricsMs }: { readonly serverMs?: number; readonly metricsMs?: number },
): Promise<Evidence> {
  const [status, stale] = await readStatus(callManager);
  if (stale) return evidenceOf(status, { stale });
  return evidenceOf(status, {
    contacts: await readContacts(status, serverCaller(caller), serverMs, metricsMs),
  });
}

/**
 * Returns the status as text and as an object. The text begins with the partitions that accept no
 * writes.
 */
function viewOf(evidence: Evidence, width: number) {
  const { status, stale, contacts } = evidence;
  const outage = stale ? null : outageOf(evidence)?.text ?? null;
  const lines = statusLines(status, stale, width, outage, contacts);
  return { lines, object: statusObject(status, stale, outage, contacts), answered: true };
}

/** Returns the view to show if no manager responded. */
function failureView(thrown: unknown) {
  const { code, message } = toTrilogError(thrown);
  const object = { state: "no_quorum", code, message };
  return { lines: [printable(message)], object, answered: false };
}

/** Refreshes the status until the signal aborts, even while no manager responds. */
async function watchStatus(
  startPoll: () => Promise<ReturnType<typeof viewOf>>,
  { json, terminal, signal }: OutputContext,
  intervalMs: number,
): Promise<number> {
  let lastResponseMs = systemClock.monotonicMs();
  let lastLines: readonly string[] = [];
  const unresponsiveText = () =>
    `TROUBLE: no manager has answered for ` +
    roundedDuration(systemClock.monotonicMs() - lastResponseMs);
  const show = async (text: string) => {
    if (terminal.stdoutIsTerminal && !json) await terminal.write(CLEAR_SCREEN);
    await terminal.print(text);
    await terminal.flush();
  };
  while (!signal.aborted) {
    const poll = startPoll().catch(failureView);
    let view = await withTimeout(UNRESPONSIVE_AFTER_MS, poll, signal);
    while (view === null && !signal.aborted) {
      const lines = lastLines.length === 0
        ? [unresponsiveText()]
        : [`${unresponsiveText()}; the state before that:`, "", ...lastLines];
      if (terminal.stdoutIsTerminal && !json) await show(screenText(lines, terminal));
      view = await withTimeout(UNRESPONSIVE_AFTER_MS, poll, signal);
    }
    if (view === null) break;
    if (view.answered) {
      lastResponseMs = systemClock.monotonicMs();
      lastLines = view.lines;
    }
    const lines = view.answered ? view.lines : [unresponsiveText(), "", ...view.lines];
    await show(json ? JSON.stringify(view.object) : screenText(lines, terminal));
    await unlessAborted(sleep(systemClock, intervalMs), signal);
  }
  return exitStatus.done;
}

/** Returns the result of `work`, or null if `limitMs` passes or the signal aborts first. */
async function withTimeout<T>(limitMs: number, work: Promise<T>, signal: AbortSignal) {
  const limit = sleep(systemClock, limitMs).then(() => null);
  return await unlessAborted(Promise.race([work, limit]), signal);
}

/** Returns as many lines as fit on the screen, or all lines if stdout is not a terminal. */
function screenText(lines: readonly string[], terminal: Terminal): string {
  if (!terminal.stdoutIsTerminal) return lines.join("\n");
  // The newline after the last line takes a row of its own.
  const availableRows = Math.max(2, terminal.rows() - 1);
  const rows = lines.flatMap((line) => wrapped(line, terminal.columns()));
  const visibleRows = rows.length <= availableRows ? rows : [
    ...rows.slice(0, availableRows - 1),
    `... ${rows.length - availableRows + 1} more lines`,
  ];
  return visibleRows.join("\n");
}
