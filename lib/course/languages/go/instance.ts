/**
 * This module runs one Go server as a WebAssembly instance. It implements the part of the system
 * interface (WASI) that Go's runtime needs, with simulated time and randomness. There are no
 * files, and what a server writes to one counts as printed.
 */

import { EMPTY_BYTES, textOf } from "../../../base/encoding/bytes.ts";
import type { Random } from "../../../base/prng.ts";
import {
  type Effect,
  type Frame,
  type Guest,
  GuestError,
  type GuestEvent,
  type Step,
  type Wait,
} from "../guest.ts";
import { crashIn, runningFrames, waitsIn } from "./traces.ts";

/** The name of the compiled module in the copy of a submission. */
export const MODULE_FILE = "server.wasm";

/** The kinds in the order of their numbers in `module/guest/host.go`. */
const EVENTS = ["make", "tick", "request", "response", "loss", "start", "snapshot"];
const EFFECTS = [
  "request",
  "response",
  "save",
  "command",
  "snapshot",
  "started",
  "state",
  "warning",
  "stall",
] as const;

const ERRNO = {
  success: 0,
  again: 6,
  badFile: 8,
  invalid: 28,
  notFound: 44,
  unsupported: 52,
} as const;
const WALL_CLOCK = 0;
const CREATE_FLAG = 1;
const LOG_FILE = 3;
const NON_BLOCKING = 4;
const SUBSCRIPTION = { bytes: 48, typeAt: 8, timeoutAt: 24, clockType: 0 } as const;
const POLL_EVENT = { bytes: 32, typeAt: 10, readType: 1 } as const;

const EPOCH_NS = 1_700_000_000_000_000_000n;
/** No event needs this many, so a goroutine is waiting for the time to change. */
const MAX_CLOCK_READS = 500_000;
/** The report of a fatal error lists every goroutine, and its beginning must not be lost. */
const MAX_OUTPUT_CHARACTERS = 1_000_000;

interface Exports {
  readonly memory: WebAssembly.Memory;
  _initialize(): void;
  step(kind: number, number: number, servers: number, data: number, snapshot: number): void;
  report_stacks(): void;
}

type Functions = Record<string, (...args: number[]) => number | void>;

export interface GoProgram {
  readonly module: WebAssembly.Module;
  /** The path of the submission's copy. */
  readonly folder: string;
  readonly print: (line: string) => void;
}

export class GoInstance implements Guest {
  readonly hints = {
    timeUnit: "a time.Duration counts nanoseconds, so multiply a number by time.Millisecond",
    lockedCall: "release the lock before Call",
  };
  private readonly exports: Exports;
  private memoryView: DataView = new DataView(new ArrayBuffer(0));
  /** Differs between servers, because programs seed their generators with the time. */
  private readonly originNs: bigint;
  private nowNs = 0n;
  private clockReads = 0;
  private isPollingClock = false;
  private event: GuestEvent = { kind: "tick" };
  private effects: Effect[] = [];
  private isIdle = false;
  private sleepMs = Infinity;
  /** The output of the current step, and the part of it that does not yet form a line. */
  private output = "";
  private partialLine = "";
  private stacks = "";

  constructor(private readonly program: GoProgram, private readonly random: Random) {
    this.originNs = EPOCH_NS + BigInt(random.below(2 ** 30));
    const system = this.systemFunctions();
    const imports = {
      wasi_snapshot_preview1: new Proxy(system, {
        get: (_, name: string) => system[name] ?? (() => ERRNO.unsupported),
      }),
      trilog: this.guestFunctions(),
    };
    this.exports = new WebAssembly.Instance(program.module, imports).exports as unknown as Exports;
  }

  step(event: GuestEvent, nowMs: number): Step {
    const { kind, number = 0, servers = 0, data = EMPTY_BYTES, snapshot = EMPTY_BYTES } = event;
    const nowNs = this.originNs + BigInt(Math.round(nowMs * 1e6));
    if (nowNs > this.nowNs) this.nowNs = nowNs;
    this.event = event;
    this.effects = [];
    this.output = "";
    this.clockReads = 0;
    try {
      if (kind === "make") this.exports._initialize();
      this.exports.step(EVENTS.indexOf(kind), number, servers, data.length, snapshot.length);
    } catch (thrown) {
      throw this.crashError(thrown);
    }
    return { effects: this.effects, sleepMs: this.sleepMs };
  }

  waits(): Wait[] {
    this.exports.report_stacks();
    return waitsIn(this.stacks);
  }

  private crashError(thrown: unknown): GuestError {
    if (thrown instanceof GuestError) return thrown;
    const crash = crashIn(this.output);
    if (this.isPollingClock) {
      const message =
        "a loop polls the clock or a timer and never sleeps, so simulated time cannot pass";
      return this.error("busy loop", message, crash?.frames);
    }
    if (crash !== null) return this.error(crash.name, crash.message, crash.frames);
    if (thrown instanceof RangeError) {
      const name = /\bstudent_\w+?\.[\w.]*?([A-Za-z]\w*) \(wasm/.exec(thrown.stack ?? "")?.[1];
      return this.error("fatal error", `stack overflow${name === undefined ? "" : ` in ${name}`}`);
    }
    return this.error("fatal error", String(thrown));
  }

  private error(name: string, message: string, frames: readonly Frame[] = []): GuestError {
    return new GuestError(name, message, frames, this.program.folder);
  }

  /** The memory's buffer is replaced whenever the memory grows. */
  private get view(): DataView {
    if (this.memoryView.buffer.byteLength === 0) {
      this.memoryView = new DataView(this.exports.memory.buffer);
    }
    return this.memoryView;
  }

  private bytes(at: number, length: number): Uint8Array {
    return length === 0 ? EMPTY_BYTES : new Uint8Array(this.view.buffer, at, length);
  }

  private guestFunctions(): Functions {
    const copy = (at: number, length: number) =>
      length === 0 ? EMPTY_BYTES : this.bytes(at, length).slice();
    return {
      read_event: (dataAt, snapshotAt) => {
        const { data = EMPTY_BYTES, snapshot = EMPTY_BYTES } = this.event;
        this.bytes(dataAt, data.length).set(data);
        this.bytes(snapshotAt, snapshot.length).set(snapshot);
      },
      write_effect: (kind, number, peer, term, leads, dataAt, length, snapshotAt, size) => {
        const [data, snapshot] = [copy(dataAt, length), copy(snapshotAt, size)];
        const isLeader = leads !== 0;
        this.effects.push({ kind: EFFECTS[kind], number, peer, term, isLeader, data, snapshot });
      },
      write_stacks: (at, length) => void (this.stacks = textOf(this.bytes(at, length))),
    };
  }

  private systemFunctions(): Functions {
    const reportNone = (countAt: number, sizeAt: number) => {
      this.view.setUint32(countAt, 0, true);
      this.view.setUint32(sizeAt, 0, true);
    };
    return {
      args_sizes_get: reportNone,
      environ_sizes_get: reportNone,
      clock_time_get: (clock, _precision, at) => this.readClock(clock, at),
      random_get: (at, length) => {
        this.bytes(at, length).set(Array.from({ length }, () => this.random.below(256)));
      },
      sched_yield: () => {},
      fd_prestat_get: () => ERRNO.badFile,
      fd_fdstat_set_flags: () => {},
      fd_fdstat_get: (file, at) => {
        this.bytes(at, 24).fill(0);
        this.view.setUint16(at + 2, file === 0 ? NON_BLOCKING : 0, true);
      },
      fd_read: (file, _list, _count, lengthAt) => {
        if (file !== 0) return ERRNO.badFile;
        if (!this.isIdle) return ERRNO.again;
        this.isIdle = false;
        this.view.setUint32(lengthAt, 1, true);
        return ERRNO.success;
      },
      fd_write: (_file, list, _count, lengthAt) => {
        const length = this.view.getUint32(list + 4, true);
        this.write(new TextDecoder().decode(this.bytes(this.view.getUint32(list, true), length)));
        this.view.setUint32(lengthAt, length, true);
      },
      path_open: (_folder, _lookup, _path, _length, flags, _rights, _inherited, _mode, fileAt) => {
        if ((flags & CREATE_FLAG) === 0) return ERRNO.notFound;
        this.view.setUint32(fileAt, LOG_FILE, true);
        return ERRNO.success;
      },
      path_filestat_get: () => ERRNO.notFound,
      path_unlink_file: () => {},
      path_create_directory: () => {},
      fd_sync: () => {},
      fd_close: () => {},
      poll_oneoff: (list, resultAt, count, countAt) => {
        this.view.setUint32(countAt, this.poll(list, count, resultAt), true);
      },
      proc_exit: (status) => this.exit(status),
    };
  }

  /**
   * A failed reading makes the runtime print all stacks, which shows the loop. A reading of the wall
   * clock is preferred, because it comes from the submission and not from Go's scheduler.
   */
  private readClock(clock: number, at: number): number {
    const limit = clock === WALL_CLOCK ? MAX_CLOCK_READS : 2 * MAX_CLOCK_READS;
    if (++this.clockReads > limit && !this.isPollingClock) {
      this.isPollingClock = true;
      return ERRNO.invalid;
    }
    this.view.setBigUint64(at, this.nowNs, true);
    return ERRNO.success;
  }

  /**
   * The runtime asks to sleep only when every goroutine is blocked, and says for how long. The
   * standard input then becomes readable, which ends the step. Returns the number of events.
   */
  private poll(list: number, count: number, resultAt: number): number {
    const { view } = this;
    let timeoutNs = Infinity;
    let readerAt = null;
    for (let at = list; at < list + SUBSCRIPTION.bytes * count; at += SUBSCRIPTION.bytes) {
      if (view.getUint8(at + SUBSCRIPTION.typeAt) !== SUBSCRIPTION.clockType) readerAt = at;
      else timeoutNs = Number(view.getBigUint64(at + SUBSCRIPTION.timeoutAt, true));
    }
    if (timeoutNs === 0) return 0;
    if (readerAt === null) {
      // The runtime itself sleeps briefly, for example before it reports a panic.
      this.nowNs += BigInt(timeoutNs);
      return 0;
    }
    this.isIdle = true;
    this.sleepMs = Math.ceil(timeoutNs / 1_000) / 1_000;
    this.bytes(resultAt, POLL_EVENT.bytes).fill(0);
    view.setBigUint64(resultAt, view.getBigUint64(readerAt, true), true);
    view.setUint8(resultAt + POLL_EVENT.typeAt, POLL_EVENT.readType);
    return 1;
  }

  private write(text: string): void {
    this.output += text;
    if (this.output.length > 2 * MAX_OUTPUT_CHARACTERS) {
      this.output = this.output.slice(-MAX_OUTPUT_CHARACTERS);
    }
    const lines = (this.partialLine + text).split("\n");
    this.partialLine = lines.pop()!.slice(0, 1_000);
    for (const line of lines) this.program.print(line);
  }

  private exit(status: number): never {
    if (crashIn(this.output) !== null) throw new Error("the runtime has reported a crash");
    const lastLine = this.output.trimEnd().split("\n").at(-1)?.trim();
    const message = `the server exited with status ${status}${lastLine ? `: ${lastLine}` : ""}`;
    this.exports.report_stacks();
    throw this.error("exit", message, runningFrames(this.stacks));
  }
}
