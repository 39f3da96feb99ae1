/** Progress on stderr: a count of messages with its summary, or the stage of what is waited for. */

import { unlessAborted } from "../../base/abort.ts";
import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Telling } from "./command.ts";
import { printError, type Terminal } from "./terminal.ts";
import { counted, groupedNumber, roundedDuration, roundedSize } from "./units.ts";
import { clipped } from "./width.ts";

const REDRAW_MS = 200;
const POLL_MS = 300;
const ERASE_LINE = "\r\x1b[K";

export interface ProgressOptions {
  readonly terminal: Terminal;
  readonly clock: Clock;
  /** What is done to the messages, such as `sent`. */
  readonly verb: string;
  /** `--json`, or no wish for it: nothing is shown at all. */
  readonly silent?: boolean;
  /** Only the summary: a person types on the same terminal. */
  readonly summaryOnly?: boolean;
  /** Why it does not go on just now; null where it does. */
  readonly trouble?: () => string | null;
  /** The same where nothing is wrong and nothing has come for a while. */
  readonly idle?: string;
}

/** What lasts this long is said. */
const TROUBLE_MS = 2_000;
/** Where no line is redrawn it is said again when it was gone for so long. */
const REPEAT_MS = 60_000;

/** Counting costs two additions; drawing happens five times a second, on terminals only. */
export class Progress {
  /** Messages so far. */
  count = 0;
  private sizeBytes = 0;
  private readonly startedMs: number;
  private timer: Timer | null = null;
  private shownCount = 0;
  private shownMs: number;
  private drawn = false;
  private readonly draws: boolean;
  private hidden = false;
  /** When something was counted last, and how much there was then. */
  private busy = { count: 0, atMs: 0 };
  private trouble: { readonly text: string; readonly sinceMs: number } | null = null;
  /** When the troubles that were printed were last there. */
  private readonly printed = new Map<string, number>();
  /** Ends the summary. */
  private remarked = "";

  constructor(private readonly options: ProgressOptions) {
    this.startedMs = options.clock.monotonicMs();
    this.shownMs = this.startedMs;
    this.busy.atMs = this.startedMs;
    const { terminal, silent, summaryOnly, trouble } = options;
    // The reader of a pipe may write to the same terminal.
    this.draws = terminal.stderrIsTerminal && !terminal.stdoutIsPipe && !silent && !summaryOnly;
    if (this.draws || (trouble !== undefined && !silent)) this.plan();
  }

  add(count: number, sizeBytes: number): void {
    this.count += count;
    this.sizeBytes += sizeBytes;
  }

  /** Takes the line away, for output that goes to the same terminal, until {@link show}. */
  hide(): void {
    this.hidden = true;
    this.erase();
  }

  /** Prints a line of its own in between. */
  note(line: string): void {
    this.erase();
    printError(this.options.terminal, line);
  }

  /** The line may be drawn again. */
  show(): void {
    this.hidden = false;
  }

  /** The summary will end with this text. */
  remark(text: string): void {
    this.remarked = text;
  }

  /**
   * Does the work, then prints the summary. Where the work fails before anything was counted there
   * is none: its error says all.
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
    const tail = this.remarked === "" ? "" : `, ${this.remarked}`;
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

  private plan(): void {
    this.timer = this.options.clock.after(REDRAW_MS, () => {
      if (this.draws) this.draw();
      else this.printTrouble();
      this.plan();
    });
  }

  /** Scripts and logs get one line for a trouble that lasts, also where it comes and goes. */
  private printTrouble(): void {
    const { terminal, clock } = this.options;
    const nowMs = clock.monotonicMs();
    const text = this.troubleNow(nowMs);
    if (text === null) {
      this.trouble = null;
      return;
    }
    if (this.trouble?.text !== text) this.trouble = { text, sinceMs: nowMs };
    const isKnown = nowMs - (this.printed.get(text) ?? -Infinity) < REPEAT_MS;
    if (!isKnown && nowMs - this.trouble.sinceMs < TROUBLE_MS) return;
    this.printed.set(text, nowMs);
    if (!isKnown) printError(terminal, `waiting: ${text}`);
  }

  private troubleNow(nowMs: number): string | null {
    const { trouble, idle = null } = this.options;
    if (this.busy.count !== this.count) this.busy = { count: this.count, atMs: nowMs };
    return trouble?.() ?? (nowMs - this.busy.atMs < TROUBLE_MS ? null : idle);
  }

  private draw(): void {
    if (this.hidden) return;
    const { terminal, clock, verb } = this.options;
    const nowMs = clock.monotonicMs();
    const trouble = this.troubleNow(nowMs);
    const rate = (this.count - this.shownCount) / Math.max(0.001, (nowMs - this.shownMs) / 1_000);
    this.shownCount = this.count;
    this.shownMs = nowMs;
    const line = `${counted(this.count, "message")} ${verb}, ${groupedNumber(rate)}/s, ` +
      roundedSize(this.sizeBytes) + (trouble === null ? "" : `; ${trouble}`);
    terminal.writeError(ERASE_LINE + clipped(line, terminal.columns() - 1));
    this.drawn = true;
  }
}

/**
 * Looks until it is done, and shows each new `text`: on one line of a terminal, else line by line.
 * Resolves with false where the signal ended the waiting.
 */
export async function waitUntilDone(
  { terminal, signal }: Telling,
  look: () => Promise<{ readonly text: string; readonly done: boolean }>,
): Promise<boolean> {
  let shown = "";
  const erase = () => {
    if (terminal.stderrIsTerminal && shown !== "") terminal.writeError(ERASE_LINE);
  };
  try {
    while (!signal.aborted) {
      const { text, done } = await look();
      if (done) return true;
      if (text !== shown) {
        erase();
        if (!terminal.stderrIsTerminal) printError(terminal, text);
        else terminal.writeError(clipped(text, terminal.columns() - 1));
        shown = text;
      }
      await unlessAborted(sleep(systemClock, POLL_MS), signal);
    }
    return false;
  } finally {
    erase();
  }
}
