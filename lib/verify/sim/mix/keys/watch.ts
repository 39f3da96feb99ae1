/**
 * This module watches the rounds of all coordinators, for the groups with `perKey` or `debounce`.
 * These promises concern the order and the times of one leader's decisions, which no client sees.
 */

import type {
  RoundObserver,
  WorkGroupCoordinator,
  WorkGroupCoordinatorOptions,
} from "../../../../coordinator/jobs/coordinator.ts";
import type { MessageSource } from "../../../../coordinator/jobs/message_source.ts";
import type { Deployment } from "../../deployment/deployment.ts";
import type { Machine } from "../../deployment/machine.ts";
import type { Call } from "../history.ts";
import type { Session } from "../session.ts";
import { GroupJudge, type JudgeContext, type KeyCounts, type Leadership } from "./group_judge.ts";
import { GroupView, ReadMessages } from "./group_view.ts";
import { KeyStarts } from "./key_starts.ts";
import type { Clock } from "../../../../base/time/clock.ts";

const CHECK_INTERVAL_MS = 250;
/** A read of chosen messages does not wait for new ones, so it takes longer only under a fault. */
const SLOW_READ_MS = 100;

interface WatchContext extends JudgeContext {
  readonly deployment: Deployment;
  sleep(forMs: number): Promise<void>;
}

interface Watched {
  readonly isOver: () => boolean;
  readonly judges: () => readonly GroupJudge[];
}

export class KeyWatch {
  private readonly groups = new Map<string, KeyStarts>();
  private readonly messages = new ReadMessages();
  /** The addresses of the jobs whose supersession any leader has proposed. */
  private readonly superseded = new Set<string>();
  private readonly slowReads = new WeakMap<MessageSource, Leadership["lastSlowReadMs"]>();
  private leaderships: Watched[] = [];

  constructor(private readonly world: WatchContext) {}

  /** Judges a group from now on. It must be called before the servers start. */
  add(group: string): void {
    const { world } = this;
    this.groups.set(group, new KeyStarts(world, group));
    if (this.groups.size > 1) return;
    world.deployment.wrapMessages = (source, clock) => this.tap(source, clock);
    world.deployment.observeRounds = (...given) => this.observe(...given);
    world.judge.watch(this.checkRegularly());
  }

  /** A job whose address is not known may be any job of its topic. */
  mayBeSuperseded(topic: string, address: string | null): boolean {
    if (address !== null) return this.superseded.has(address);
    return this.superseded.values().some((one) => one.startsWith(`${topic}/`));
  }

  /** Lists the keys of a group, and compares them with its table if that has not changed meanwhile. */
  async listKeys(session: Session, group: string): Promise<Call> {
    const { history, judge } = this.world;
    const before = this.countsOf(group);
    const description = { kind: "list_job_keys", isRead: true, subject: group };
    const call = await session.call(description, () => session.client.jobs(group).keys());
    const after = this.countsOf(group);
    if (call.value === undefined) return call;
    if (!call.value.isComplete || before === null || after?.judge !== before.judge) {
      judge.excuse("moving_state");
      return call;
    }
    const [listed, expected, later] = [call.value, before, after].map(({ keys }) =>
      keys.map(({ key, waiting, running }) => `${key} ${waiting}/${running}`).sort().join()
    );
    const isStill = before.entries === after.entries && expected === later;
    const hasFault = history.periodsBetween(null, call.startMs, call.endMs).length > 0;
    judge.require(
      listed === expected || judge.accepts(isStill ? hasFault && "fault_nearby" : "moving_state"),
      "The list of keys agrees with the jobs",
      () => `${group} lists [${listed}], but has [${expected}]`,
    );
    return call;
  }

  private countsOf(group: string): KeyCounts | null {
    const judges = this.leaderships.filter(({ isOver }) => !isOver())
      .flatMap(({ judges }) => judges()).filter(({ view }) => view.name === group);
    return judges.length === 1 ? judges[0].keyCounts() : null;
  }

  private observe(
    { process }: Machine,
    coordinator: WorkGroupCoordinator,
    options: WorkGroupCoordinatorOptions,
  ): RoundObserver {
    const leadership: Leadership = {
      coordinator,
      options,
      inherited: options.machine.passedRates?.groups ?? [],
      lastSlowReadMs: this.slowReads.get(options.messages)!,
    };
    const byGroup = new Map<string, GroupJudge>();
    const views = [...this.groups.keys()].map((name) =>
      new GroupView(options.machine, this.messages, name)
    );
    const judges = () =>
      views.filter(({ group, name }) => group !== undefined || byGroup.has(name)).map((view) =>
        byGroup.getOrInsertComputed(
          view.name,
          () => new GroupJudge(this.world, leadership, view, this.groups.get(view.name)!),
        )
      );
    this.leaderships.push({ isOver: () => !process.alive || options.isOver(), judges });
    return (round) => {
      for (const { change, job } of views.flatMap((view) => view.changesOf(round))) {
        if (change.kind === "supersede") this.superseded.add(job.address);
      }
      const checks = options.isOver() ? [] : judges().map((judge) => judge.judgeRound(round));
      return () => checks.forEach((check) => check());
    };
  }

  /** Returns a source that records what a coordinator reads, and when its reads are slow. */
  private tap(source: MessageSource, clock: Clock): MessageSource {
    const running = new Set<{ readonly sinceMs: number }>();
    let slowMs = -Infinity;
    const record = async <
      Fetched extends Awaited<ReturnType<MessageSource["read" | "readRanges"]>>,
    >(
      raftGroupId: string,
      reading: Promise<Fetched>,
    ) => {
      const fetched = await reading.catch((thrown) => {
        slowMs = clock.monotonicMs();
        throw thrown;
      });
      for (const message of fetched.records) this.messages.add(raftGroupId, message);
      return fetched;
    };
    const lastSlowReadMs = () => {
      const nowMs = clock.monotonicMs();
      if (running.values().some(({ sinceMs }) => nowMs - sinceMs > SLOW_READ_MS)) slowMs = nowMs;
      return slowMs;
    };
    const tapped: MessageSource = {
      read: (partition, ...rest) => record(partition.raftGroupId, source.read(partition, ...rest)),
      readRanges(partition, ...rest) {
        const call = { sinceMs: clock.monotonicMs() };
        running.add(call);
        return record(partition.raftGroupId, source.readRanges(partition, ...rest)).finally(() => {
          lastSlowReadMs();
          running.delete(call);
        });
      },
      partitions: (...given) => source.partitions(...given),
      refreshPartitions: (...given) => source.refreshPartitions(...given),
      offset: (...given) => source.offset(...given),
      lostRanges: (...given) => source.lostRanges(...given),
      sendDeadLetter: (...given) => source.sendDeadLetter(...given),
      identitiesSince: (...given) => source.identitiesSince(...given),
    };
    this.slowReads.set(tapped, lastSlowReadMs);
    return tapped;
  }

  private async checkRegularly(): Promise<void> {
    for (;; await this.world.sleep(CHECK_INTERVAL_MS)) {
      this.leaderships = this.leaderships.filter(({ isOver }) => !isOver());
      for (const judge of this.leaderships.flatMap(({ judges }) => judges())) {
        judge.judgeWaitingWorkers();
      }
    }
  }
}
