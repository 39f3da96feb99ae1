/**
 * This module runs in the player, and reaches the servers of a Python submission through the
 * standard streams. Their other end is `trilog_guest`, which has started the player.
 */

import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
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

type WireEffect =
  & Pick<Effect, "kind">
  & Partial<Pick<Effect, "number" | "peer" | "term" | "isLeader">>
  & { readonly data: string; readonly snapshot?: string };

interface Reply {
  readonly printed: string;
  readonly error?: { readonly name: string; readonly message: string; readonly frames: Frame[] };
  readonly effects?: readonly WireEffect[];
  readonly sleepMs?: number | null;
  readonly waits?: Wait[];
  readonly mayRead?: boolean;
  readonly processorMs?: number;
}

interface Streams {
  /** Writes a line, and blocks until the answering line has arrived. */
  readonly exchange: (line: string) => string;
  /** The path of the submission's copy. */
  readonly folder: string;
  readonly print: (line: string) => void;
}

export class PythonProcess {
  constructor(private readonly streams: Streams) {}

  /** Passes on what the submission has printed, and throws what it has raised. */
  ask(request: object): Reply {
    const { folder, print } = this.streams;
    const reply = this.exchange(request);
    const { printed, error } = reply;
    if (printed !== "") { for (const line of printed.replace(/\n$/, "").split("\n")) print(line); }
    if (error !== undefined) throw new GuestError(error.name, error.message, error.frames, folder);
    return reply;
  }

  exchange(request: object): Reply {
    return JSON.parse(this.streams.exchange(`@${JSON.stringify(request)}`));
  }
}

export class PythonGuest implements Guest {
  readonly hints = {
    timeUnit: "asyncio counts time in seconds, so 100 ms is 0.1",
    lockedCall: "release the lock before you await a call",
  };
  /** The last answer of `may_read`, which holds until the time or the server changes. */
  private reading: { readonly atMs: number; readonly isAllowed: boolean } | null = null;

  constructor(
    private readonly process: PythonProcess,
    private readonly server: number,
    private readonly random: Random,
    private readonly leaseMs: number,
  ) {}

  step(event: GuestEvent, nowMs: number): Step {
    this.reading = null;
    const { effects = [], sleepMs } = this.ask({
      ...event,
      ...event.kind === "make" && {
        seed: this.random.below(2 ** 30),
        wallOffset: this.random.next(),
        lease: this.leaseMs / 1_000,
      },
      data: (event.data ?? EMPTY_BYTES).toBase64(),
      snapshot: event.snapshot?.toBase64(),
      nowMs,
    });
    return { effects: effects.map(effectOf), sleepMs: sleepMs ?? Infinity };
  }

  waits(): Wait[] {
    return this.ask({ kind: "waits" }).waits!;
  }

  mayRead(nowMs: number): boolean {
    if (this.reading?.atMs !== nowMs) {
      this.reading = { atMs: nowMs, isAllowed: this.ask({ kind: "mayRead", nowMs }).mayRead! };
    }
    return this.reading.isAllowed;
  }

  stop(): void {
    // What the cleanup of a crashed server prints or raises is not part of the run.
    this.process.exchange({ kind: "stop", server: this.server });
  }

  private ask(request: object): Reply {
    return this.process.ask({ ...request, server: this.server });
  }
}

function effectOf({ data, snapshot = "", ...fields }: WireEffect): Effect {
  return {
    ...{ number: 0, peer: 0, term: 0, isLeader: false, ...fields },
    data: Uint8Array.fromBase64(data),
    snapshot: Uint8Array.fromBase64(snapshot),
  };
}
