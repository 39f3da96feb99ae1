/**
 * This module searches the queue of the workload `history` page by page, while its jobs go on, and
 * compares the pages with all jobs that were added.
 */

import { displayText } from "../../../../../base/encoding/bytes.ts";
import type { Prng } from "../../../../../base/prng.ts";
import type {
  FoundJob,
  JobSearchFilter,
  JobSearchOmission,
  JobSearchOptions,
  JobSearchPage,
} from "../../../../../client/mod.ts";
import { partialEntries } from "../../../../../client/search/omissions.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { Message } from "../../messages.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import type { Ending } from "./replicas.ts";
import { HISTORY, type OrderPlan, QUEUE, type Settings } from "./settings.ts";
import type { Judge } from "../../judge.ts";

const COMPLETE = "A search lists every matching job, or says what it has left out";
const ONCE = "A search lists each job once";
const MATCHING = "A search lists only matching jobs";
const ATTEMPTS_PER_PAGE = 3;
/** Only the first pages are followed by a pause, so that a long search ends with the run. */
const PAUSED_PAGES = 6;
/** The allowance for the difference between the log time of an ending and the date of its gap. */
const TOLERANCE_MS = 2_000;

export interface SearchPlan {
  readonly by: "nothing" | "id" | "key" | "text" | "address" | "done";
  /** Selects the job from which the condition is taken, counted from the newest. */
  readonly number: number;
  readonly limit: number;
  readonly pauseMs: number;
  readonly isEverywhere: boolean;
}

export function drawSearch(random: Prng): SearchPlan {
  return {
    by: random.pick(["nothing", "nothing", "nothing", "id", "key", "text", "address", "done"]),
    number: random.below(random.pick([1, 6, 100])),
    limit: random.pick([1, 2, 5, 100]),
    pauseMs: random.pick([0, 100, 700]),
    isEverywhere: random.chance(0.25),
  };
}

function addressOf({ address }: Message): string {
  return `${QUEUE}/${address!.partition}/${address!.offset}`;
}

export class JudgedSearch {
  private readonly startMs: number;
  /** The jobs that were acknowledged when the search began. */
  private readonly added: readonly Message[];
  private readonly filter: JobSearchFilter;
  private readonly jobs: FoundJob[] = [];
  private readonly omissions: JobSearchOmission[] = [];

  constructor(
    private readonly world: MixWorld,
    private readonly settings: Settings,
    private readonly endings: ReadonlyMap<string, Ending>,
    private readonly plan: SearchPlan,
  ) {
    this.startMs = world.nowMs;
    this.added = world.messages.sentTo(QUEUE).filter(({ address }) => address !== null);
    const job = this.added.at(-1 - plan.number % this.added.length);
    this.filter = job === undefined ? {} : {
      nothing: {},
      id: { idPrefix: job.id.slice(0, 2) },
      key: { key: job.key ?? "a" },
      text: { text: `"${job.id.toUpperCase()}"` },
      address: { address: addressOf(job) },
      done: { state: "done" } as const,
    }[plan.by];
  }

  /** A search of all queues does not name those that its user may not see, so the operator runs it. */
  run(user: Session): Promise<Call> {
    const session = this.plan.isEverywhere ? this.world.operator : user;
    return session.call({ kind: "search_orders", isRead: true, subject: QUEUE }, async () => {
      await this.readPages(session);
      this.world.operations.add("found_jobs", this.jobs.length);
      this.judgeListed();
      for (const message of this.added) this.judgeAdded(message);
    });
  }

  private async readPages(session: Session): Promise<void> {
    const { limit, pauseMs, isEverywhere } = this.plan;
    const { client } = session;
    let after: string | null = null;
    for (let [pages, failures] = [0, 0]; pages === 0 || after !== null;) {
      const options: JobSearchOptions = { ...this.filter, limit, after };
      try {
        const page: JobSearchPage =
          await (isEverywhere ? client.searchJobs(options) : client.jobs(QUEUE).search(options));
        this.jobs.push(...page.jobs.filter(({ queue }) => queue === QUEUE));
        this.omissions.push(...page.omissions.filter(({ queue }) => (queue ?? QUEUE) === QUEUE));
        [after, failures] = [page.next, 0];
        if (++pages <= PAUSED_PAGES && after !== null) await session.sleep(pauseMs);
      } catch (thrown) {
        if (++failures === ATTEMPTS_PER_PAGE) throw thrown;
      }
    }
  }

  private judgeListed(): void {
    const { judge, messages } = this.world;
    const { idPrefix, key, text, address, state } = this.filter;
    const seen = new Set<string>();
    for (const job of this.jobs) {
      const evidence = () => {
        const copies = this.jobs.filter((one) => one.address === job.address);
        const states = copies.map(({ state, timeMs }) => `as ${state} at ${timeMs}`);
        return `${this.label} has listed ${job.address} ${states.join(" and ")}`;
      };
      if (seen.has(job.address)) judge.requireExcuse(this.excuse, ONCE, evidence);
      seen.add(job.address);
      const id = messages.identify(job.value)?.id ?? job.result;
      const isMatch = (idPrefix === undefined || job.id?.startsWith(idPrefix) === true) &&
        (key === undefined || (job.key && displayText(job.key)) === key) &&
        (text === undefined || `"${id}"` === text.toLowerCase()) &&
        job.address === (address ?? job.address) && job.state === (state ?? job.state);
      judge.require(isMatch, MATCHING, evidence);
    }
  }

  private judgeAdded(message: Message): void {
    const { judge, messages } = this.world;
    const { partition, offset } = message.address!;
    const ending = this.endings.values().find((one) =>
      one.partition === partition && one.result.offset <= offset &&
      offset < one.result.offset + one.result.count
    );
    const isListed = this.jobs.some(({ address, count }) => {
      const [, listedPartition, first] = address.split("/").map(Number);
      return listedPartition === partition && first <= offset && offset < first + count;
    });
    if (isListed || !this.mustMatch(message, ending)) return;
    if (this.omissions.some((omission) => mayConcern(omission, ending, this.world.judge))) {
      return this.world.operations.add("search_omissions");
    }
    const evidence = () => `${this.label} lacks ${message.id} at ${addressOf(message)}`;
    judge.requireExcuse(this.excuse ?? messages.excuseForLoss(message), COMPLETE, evidence);
  }

  private mustMatch(message: Message, ending: Ending | undefined): boolean {
    const { idPrefix, key, text, address, state } = this.filter;
    const { outcome, attempts = 1, count = 1 } = ending?.result ?? {};
    // The entry of a job that has never run has nothing of its message.
    const hasMessage = attempts > 0 && count === 1;
    if (idPrefix !== undefined) {
      return hasMessage && (message.data as OrderPlan).hasId && message.id.startsWith(idPrefix);
    }
    if (key !== undefined) return hasMessage && message.key === key;
    if (text !== undefined) {
      const isKept = outcome === "done" || (hasMessage && this.settings.inputs);
      return isKept && `"${message.id}"` === text.toLowerCase();
    }
    if (state !== undefined) return outcome === state && ending!.seenMs < this.startMs;
    return addressOf(message) === (address ?? addressOf(message));
  }

  /** A loss may remove jobs, let them end again, or give their addresses to others. */
  private get excuse(): ExcuseName | null {
    return this.world.history.excuseForState([QUEUE, HISTORY]);
  }

  private get label(): string {
    return `the search for ${JSON.stringify(this.filter)} that began at ${
      Math.round(this.startMs)
    }`;
  }
}

/** An omission with a period explains only the jobs that have ended in it. */
function mayConcern(
  omission: JobSearchOmission,
  ending: Ending | undefined,
  judge: Judge,
): boolean {
  // `mustMatch` knows exactly which entries lack their inputs.
  if (omission.message === partialEntries(QUEUE).message) return false;
  const { fromMs, toMs } = omission;
  const endedAtMs = ending?.result.endedAtMs;
  return endedAtMs === undefined ||
    judge.tolerates(
      Math.max((fromMs ?? 0) - endedAtMs, endedAtMs - (toMs ?? Infinity)),
      TOLERANCE_MS,
    );
}
