/**
 * Scrubbing reads the files of all logs in the background, so that corruption is found while an
 * intact copy still exists: on another replica, in the journal, or as the state in memory. See
 * "Corruption found while a replica runs" in ../DESIGN.md.
 *
 * The scrubber reads one range of one group at a time, at a low rate, and pauses while the
 * process's timers are late. The operating system may serve reads from its page cache, which hides
 * corruption on the disk until the pages are read from it again.
 */

import type { Replica } from "../replica.ts";
import type { ReplicaContext } from "../replica_context.ts";
import { LogScrub, type Steps, WHOLE_STEP } from "./log_scrub.ts";

export interface ScrubOptions {
  /** The maximum number of entry bytes that are read per second. */
  readonly bytesPerSecond: number;
  /** The time from the end of one pass over all groups to the start of the next. */
  readonly intervalMs: number;
}

/**
 * The default settings. At this rate half a tebibyte takes three days. Checksumming a mebibyte
 * takes less than a millisecond.
 */
export const DEFAULT_SCRUB_OPTIONS: ScrubOptions = {
  bytesPerSecond: 2 * 1024 * 1024,
  intervalMs: 6 * 60 * 60 * 1_000,
};

/** The pass over the newest segments may meet a busy server every minute, so its steps are shorter. */
const NEWEST_SEGMENTS: ScrubOptions = { bytesPerSecond: 512 * 1024, intervalMs: 60_000 };

const STEP_MS = 125;
/** A timer that fires later than this shows that the process is busy. */
const LATE_MS = 25;
/** A stuck repair or checkpoint must not end all scrubbing. */
const MAX_WAIT_MS = 30_000;

export class Scrubber {
  constructor(
    private readonly context: ReplicaContext<Replica>,
    private readonly groups: ReadonlyMap<string, Replica>,
    private readonly options: ScrubOptions,
    private readonly stopped: () => boolean,
  ) {}

  start(): void {
    this.repeat(() => this.allFiles(), this.options, STEP_MS);
    this.repeat(() => this.newestSegments(), NEWEST_SEGMENTS, NEWEST_SEGMENTS.intervalMs);
  }

  private *allFiles(): Steps {
    for (const replica of [...this.groups.values()]) {
      yield* this.whileOpen(replica, (scrub) => scrub.allFiles());
      yield WHOLE_STEP;
    }
  }

  /** The logs that hold only a state are few and short, and their whole content is in memory. */
  private *newestSegments(): Steps {
    const replicas = this.groups.values()
      .filter(({ checkpoints, repair }) => checkpoints.holdsOnlyState && repair.isOnlyReplica);
    for (const replica of replicas.toArray()) {
      yield* this.whileOpen(replica, (scrub) => scrub.newestSegment());
    }
  }

  private *whileOpen(replica: Replica, stepsOf: (scrub: LogScrub) => Steps): Steps {
    const isOpen = () => this.groups.get(replica.group) === replica;
    if (!isOpen()) return;
    const rangeBytes = bytesPerStep(this.options);
    const maxWaitSteps = MAX_WAIT_MS / STEP_MS;
    for (const cost of stepsOf(new LogScrub(replica, this.context, { rangeBytes, maxWaitSteps }))) {
      yield cost;
      if (!isOpen()) return;
    }
  }

  private repeat(newPass: () => Steps, pace: ScrubOptions, firstDelayMs: number): void {
    const { clock, fatal } = this.context;
    let pass = newPass();
    const schedule = (delayMs: number) => {
      const dueMs = clock.monotonicMs() + delayMs;
      clock.after(delayMs, () => {
        if (this.stopped()) return;
        try {
          const passEnds = clock.monotonicMs() - dueMs <= LATE_MS && !step(pass, pace);
          if (passEnds) pass = newPass();
          schedule(passEnds ? pace.intervalMs : STEP_MS);
        } catch (thrown) {
          fatal(thrown);
        }
      });
    };
    schedule(firstDelayMs);
  }
}

/** Does the work of one step. Returns false at the end of the pass. */
function step(pass: Steps, pace: ScrubOptions): boolean {
  for (let leftBytes = bytesPerStep(pace); leftBytes > 0;) {
    const { done, value } = pass.next();
    if (done) return false;
    leftBytes -= value;
  }
  return true;
}

function bytesPerStep({ bytesPerSecond }: ScrubOptions): number {
  return bytesPerSecond * STEP_MS / 1_000;
}
