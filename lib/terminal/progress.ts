/**
 * This module shows progress on stderr, either as a message count followed by a summary, or as the
 * current stage of an operation that a command is waiting for.
 */

import { unlessAborted } from "../base/async/abort.ts";
import { type Clock, sleep, type Timer } from "../base/time/clock.ts";
import { toTrilogError } from "../base/errors.ts";
import { errorReason } from "../base/async/failures.ts";
import { systemClock } from "../base/time/system_clock.ts";
import type { OutputContext } from "./command.ts";
import { printError, type Terminal } from "./terminal.ts";
import { counted, groupedNumber, roundedDuration, roundedSize } from "../base/text/units.ts";
import { clipped } from "./width.ts";

const REDRAW_MS = 200;
const POLL_MS = 300;
/** A wait outlasts an election or a stall of the servers, but ends if they stay unavailable. */
const MAX_OUTAGE_MS = 60_000;
const ERASE_LINE = "\r\x1b[K";

export interface ProgressOptions {
  readonly terminal: Terminal;
  readonly clock: Clock;
  /** The verb that describes the counted messages, such as `sent`. */
  readonly verb: string;
  /** Whether to show nothing at all, for example because of `--json`. */
  readonly silent?: boolean;
  /** Whether to show only the summary, because the user is typing in the same terminal. */
  readonly summaryOnly?: boolean;
  /** Returns the reason that progress is currently stalled, or null if it is not. */
  readonly stallReason?: () => string | null;
  /** The text to show if nothing is wrong but no message has been counted for a while. */
  readonly idle?: string;
}

/** A stall is reported once it has lasted this long. */
const STALL_REPORT_MS = 2_000;
/**
 * If the progress line is not drawn, for example because stderr is a file, each stall reason is
 * printed once. The same reason is printed again only after it has been absent for this long.
 */
const STALL_REPEAT_MS = 60_000;

/**
 * A progress line. Counting messages is cheap, because it only updates two totals. The line is
 * redrawn five times per second, and only on a terminal.
 */
export class Progress {
  /** The number of messages counted so far. */
  count = 0;
  private sizeBytes = 0;
  private readonly startedMs: number;
  private timer: Timer | null = null;
  private countAtLastDraw = 0;
  private lastDrawMs: number;
  private drawn = false;
  private readonly isRedrawn: boolean;
  private hidden = false;
  /** The most recent value of `count`, and the time at which `count` changed to that value. */
  private lastActivity = { count: 0, atMs: 0 };
  private stallReason: { readonly text: string; readonly sinceMs: number } | null = null;
  /**
   * The last time at which each stall reason was observed, for the reasons that have already been
   * printed.
   */
  private readonly reportedStalls = new Map<string, number>();
  /** The text appended to the summary. */
  private summarySuffix = "";

  constructor(private readonly options: ProgressOptions) {
    this.startedMs = options.clock.monotonicMs();
    this.lastDrawMs = this.startedMs;
    this.lastActivity.atMs = this.startedMs;
    const { terminal, silent, summaryOnly, stallReason } = options;
    // Nothing is drawn if stdout is a pipe, because its reader may write to the same terminal.
    this.isRedrawn = terminal.stderrIsTerminal && !terminal.stdoutIsPipe && !silent && !summaryOnly;
    if (this.isRedrawn || (stallReason !== undefined && !silent)) this.scheduleRedraw();
  }

  add(count: number, sizeBytes: number): void {
    this.count += count;
    this.sizeBytes += sizeBytes;
  }

  /**
   * Hides the progress line until {@link show} is called, so that other output can use the
   * terminal.
   */
  hide(): void {
    this.hidden = true;
    this.erase();
  }

  /** Erases the progress line and prints a separate line. */
  printLine(line: string): void {
    this.erase();
    printError(this.options.terminal, line);
  }

  /** Allows the progress line to be drawn again. */
  show(): void {
    this.hidden = false;
  }

  /** Sets the text that is appended to the summary. */
  setSummarySuffix(text: string): void {
    this.summarySuffix = text;
  }

  /**
   * Runs `work` and then prints the summary. The summary is omitted if `work` fails before any
   * message was counted.
   */
  async during<T>(work: () => Promise<T>): Promise<T> {
    const result = await work().catch((thrown) => {
      if (this.count === 0) this.stop();
      else this.finish();
      throw thrown;
    });
    this.finish();
    return result;
  }

  /** Stops drawing and prints the summary line. */
  finish(): void {
    this.stop();
    const { terminal, clock, verb, silent } = this.options;
    if (silent) return;
    const elapsedMs = clock.monotonicMs() - this.startedMs;
    const rate = elapsedMs > 0 ? this.count / (elapsedMs / 1_000) : 0;
    const tail = this.summarySuffix === "" ? "" : `, ${this.summarySuffix}`;
    printError(
      terminal,
      `${counted(this.count, "message")} ${verb} (${roundedSize(this.sizeBytes)}) in ` +
        `${roundedDuration(elapsedMs)}, ${groupedNumber(rate)}/s${tail}`,
    );
  }

  private stop(): void {
    this.timer?.cancel();
    this.erase();
  }

  private erase(): void {
    if (this.drawn) this.options.terminal.writeError(ERASE_LINE);
    this.drawn = false;
  }

  private scheduleRedraw(): void {
    this.timer = this.options.clock.after(REDRAW_MS, () => {
      if (this.isRedrawn) this.draw();
      else this.printStall();
      this.scheduleRedraw();
    });
  }

  /**
   * Prints why no progress is being made, if the stall has lasted long enough. A stall that comes
   * and goes is printed only once. In scripts and logs, this output replaces the progress line.
   */
  private printStall(): void {
    const { terminal, clock } = this.options;
    const nowMs = clock.monotonicMs();
    const text = this.currentStallReason(nowMs);
    if (text === null) {
      this.stallReason = null;
      return;
    }
    if (this.stallReason?.text !== text) this.stallReason = { text, sinceMs: nowMs };
    const wasReported = nowMs - (this.reportedStalls.get(text) ?? -Infinity) < STALL_REPEAT_MS;
    if (!wasReported && nowMs - this.stallReason.sinceMs < STALL_REPORT_MS) return;
    this.reportedStalls.set(text, nowMs);
    if (!wasReported) printError(terminal, `waiting: ${text}`);
  }

  private currentStallReason(nowMs: number): string | null {
    const { stallReason, idle = null } = this.options;
    if (this.lastActivity.count !== this.count) {
      this.lastActivity = { count: this.count, atMs: nowMs };
    }
    return stallReason?.() ?? (nowMs - this.lastActivity.atMs < STALL_REPORT_MS ? null : idle);
  }

  private draw(): void {
    if (this.hidden) return;
    const { terminal, clock, verb } = this.options;
    const nowMs = clock.monotonicMs();
    const stallReason = this.currentStallReason(nowMs);
    const rate = (this.count - this.countAtLastDraw) /
      Math.max(0.001, (nowMs - this.lastDrawMs) / 1_000);
    this.countAtLastDraw = this.count;
    this.lastDrawMs = nowMs;
    const line = `${counted(this.count, "message")} ${verb}, ${groupedNumber(rate)}/s, ` +
      roundedSize(this.sizeBytes) + (stallReason === null ? "" : `; ${stallReason}`);
    terminal.writeError(ERASE_LINE + clipped(line, terminal.columns() - 1));
    this.drawn = true;
  }
}

/**
 * Polls `poll` until it reports `done`, and shows its `text` whenever that changes. A terminal
 * shows the text on a single redrawn line. Returns false if the signal aborted the wait. Once a poll
 * has succeeded, retryable errors are shown in the same way, until they have lasted for a minute.
 */
export async function waitUntilDone(
  { terminal, signal }: OutputContext,
  poll: () => Promise<{ readonly text: string; readonly done: boolean }>,
  clock: Clock = systemClock,
): Promise<boolean> {
  let displayedText = "";
  let answeredAtMs = -Infinity;
  const pollThroughOutage = async () => {
    try {
      const state = await poll();
      answeredAtMs = clock.monotonicMs();
      return state;
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (!error.retryable || clock.monotonicMs() - answeredAtMs > MAX_OUTAGE_MS) throw thrown;
      return { text: `waiting: ${errorReason(error)}`, done: false };
    }
  };
  const erase = () => {
    if (terminal.stderrIsTerminal && displayedText !== "") terminal.writeError(ERASE_LINE);
  };
  try {
    while (!signal.aborted) {
      const { text, done } = await pollThroughOutage();
      if (done) return true;
      if (text !== displayedText) {
        erase();
        if (!terminal.stderrIsTerminal) printError(terminal, text);
        else terminal.writeError(clipped(text, terminal.columns() - 1));
        displayedText = text;
      }
      await unlessAborted(sleep(clock, POLL_MS), signal);
    }
    return false;
  } finally {
    erase();
  }
}
