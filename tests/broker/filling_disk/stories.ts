/**
 * A story fills a disk in a few random ways, one after the other, and checks the advice throughout:
 *
 * - One disk has one margin and at most one finding of each kind.
 * - No printed command deletes from a topic that has not grown.
 * - On the full disk, a command deletes exactly if a runaway topic came last, and then from that one.
 * - A forecast names what takes the space, and there is none for copies.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import type { Finding } from "../../../lib/monitor/explain/evidence.ts";
import { explainServerMetrics } from "../../../lib/monitor/explain/findings/diagnoses.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { FillingServer, type Log, MIB } from "./server.ts";

const DAY_MS = 86_400_000;
/** Three whole periods of the forecast lie within this time. */
const FORECAST_AFTER_MS = 22 * 60_000;

interface Filler {
  readonly take: (bytes: number) => void;
  /** The topic that grows. */
  readonly culprit?: string;
  /** What a forecast must name. Without it, there must be none. */
  readonly forecast?: RegExp;
}

const FILLERS: Readonly<Record<string, (story: Story) => Filler>> = {
  "a new topic runs away": (story) => story.runaway(story.newLogs()),
  "an old topic runs away": (story) => story.runaway([story.random.pick(story.idle)]),
  "replicas are rebuilt": (story) => story.copy(story.newLogs(), DAY_MS),
  "a backup is restored": (story) => story.copy(story.newLogs(), null),
  "a restarted broker catches up"(story) {
    const log = story.random.pick(story.idle);
    story.server.start(log.core === 0 ? undefined : log.core);
    const stoppedAtMs = story.server.nowMs - 1_000;
    return { take: (bytes) => story.server.write(log, bytes, story.server.nowMs - stoppedAtMs) };
  },
  "a follower catches up after a broken link"(story) {
    story.server.nowMs += 60_000;
    return story.copy([story.random.pick(story.idle)], 60_000);
  },
  "an idle topic is compacted for the first time"(story) {
    const [log] = story.newLogs();
    const forecast = new RegExp(`topic ${log.topic}$`);
    return { take: (bytes) => story.server.rewrite(log, bytes), forecast };
  },
  "a compacted topic rises between two rounds": ({ server, compacted }) => ({
    take: (bytes) => server.write(compacted, bytes, 0),
    forecast: /topic compacted/,
  }),
  "the internal logs grow": ({ server, internal }) => ({
    take: (bytes) => server.write(internal, bytes, 0),
    forecast: /the internal logs/,
  }),
  "other files grow": ({ server }) => ({
    take: (bytes) => void (server.otherBytes += bytes),
    forecast: /files other than topics/,
  }),
};

export class Story {
  readonly random: Prng;
  readonly server: FillingServer;
  readonly idle: Log[] = [];
  readonly internal: Log;
  /** Its cycle is larger than the disk, so it never counts as growing. */
  readonly compacted: Log;
  /** What has happened, for the message of a failure. */
  readonly events: string[] = [];
  /** These topics are written all the time, and retention keeps them at their limits. */
  private readonly limited: { readonly log: Log; readonly limitBytes: number }[] = [];
  private readonly grown = new Set<string>();
  private readonly isSlow: boolean;

  constructor(seed: number) {
    const random = this.random = new Prng(seed);
    const diskBytes = random.pick([2, 8, 30]) * 1024 * MIB;
    const server = this.server = new FillingServer(diskBytes, random.pick([1, 1, 2, 3]));
    const stored = (topic: string, share: number, segmentShare = 0) => {
      const log = server.add(topic, random.below(server.cores), this.bytesOf(segmentShare));
      return Object.assign(log, { bytes: this.bytesOf(share) });
    };
    this.isSlow = random.chance(0.3);
    if (!this.isSlow) server.delay = () => random.pick([null, "request", "response"]);
    this.internal = stored(COORDINATOR_TOPIC, 0.001);
    this.compacted = Object.assign(stored("compacted", 0.01, 0.001), { compactedBytes: diskBytes });
    for (let at = random.below(3); at >= 0; at -= 1) {
      this.idle.push(stored(`old${at}`, 0.01 + 0.14 * random.next()));
    }
    if (this.isSlow || random.chance(0.4)) return;
    const segmentShare = 0.002 + 0.012 * random.next();
    const log = stored("limited", 8 * segmentShare, segmentShare);
    this.limited.push({ log, limitBytes: log.bytes + log.segmentBytes });
  }

  async run(): Promise<void> {
    const { random, server } = this;
    server.start();
    await server.settle();
    for (let earlier = random.below(3); earlier > 0; earlier -= 1) {
      await this.fill(this.bytesOf(0.03 + 0.05 * random.next()));
    }
    const culprit = random.chance(0.1) ? await this.fillWhileStopped() : await this.fill(Infinity);
    await this.checkFullDisk(culprit);
    if (random.chance(0.5)) return;
    this.events.push("jobs use the margin, and the server restarts");
    server.write(server.add("jobs", 0), Math.floor(server.freeBytes / 3), 0);
    await server.settle();
    server.start();
    await this.checkFullDisk(culprit);
  }

  newLogs(): Log[] {
    const { random, server, events } = this;
    const length = 1 + random.below(3);
    return Array.from(
      { length },
      () => server.add(`t${events.length}`, random.below(server.cores)),
    );
  }

  runaway(logs: readonly Log[]): Filler {
    const [{ topic }] = logs;
    this.grown.add(topic);
    return { ...this.copy(logs, 0), culprit: topic, forecast: new RegExp(`topic ${topic}$`) };
  }

  /** Each log comes with an index, which is one of the other files. */
  copy(logs: readonly Log[], ageMs: number | null): Filler {
    return {
      take: (bytes) => {
        this.server.otherBytes += Math.floor(bytes / 100);
        for (const log of logs) this.server.write(log, Math.floor(bytes / logs.length), ageMs);
      },
    };
  }

  private bytesOf(share: number): number {
    return Math.floor(share * this.server.diskBytes);
  }

  /** Takes `totalBytes`, or all space beside the margin. Returns the topic that has grown. */
  private async fill(totalBytes: number): Promise<string | undefined> {
    const { random, server, isSlow } = this;
    const name = random.pick(Object.keys(FILLERS));
    this.events.push(name);
    const { take, culprit, forecast } = FILLERS[name](this);
    await server.settle();
    const tickBytes = this.bytesOf(isSlow ? 0.005 : random.pick([0.002, 0.005, 0.015]));
    const startMs = server.nowMs;
    for (let ticks = 1; ticks * tickBytes <= totalBytes && !server.isShort; ticks += 1) {
      take(tickBytes);
      this.writeLimited(tickBytes);
      await server.tick(isSlow ? 60_000 : 500);
      // The default margin shrinks as other files grow, which may end the first refusal.
      if (server.isShort) await server.settle();
      if (ticks % 8 !== 0) continue;
      const filling = this.checkedFindings().find(({ code }) => code === "disk_filling");
      if (server.isShort || server.nowMs - startMs < FORECAST_AFTER_MS) continue;
      assertMatch(filling?.text ?? "no forecast", forecast ?? /no forecast/);
    }
    return culprit;
  }

  private writeLimited(tickBytes: number): void {
    for (const { log, limitBytes } of this.limited) {
      this.server.write(log, this.random.below(Math.min(tickBytes, log.segmentBytes / 2)), 0);
      if (log.bytes > limitBytes) this.server.delete(log, log.segmentBytes);
    }
  }

  private async fillWhileStopped(): Promise<undefined> {
    this.events.push("other files fill the disk while the server is stopped");
    await this.server.settle();
    this.server.otherBytes += this.server.freeBytes - 30 * MIB;
    this.server.start();
  }

  private async checkFullDisk(culprit: string | undefined): Promise<void> {
    const { server } = this;
    await server.settle();
    const margins = server.spaces.map(({ decisions }) => decisions.current.marginBytes);
    assertEquals(new Set(margins).size, 1, `the margins are ${margins}`);
    assert(margins[0] > 0, "there is a margin");
    const findings = this.checkedFindings();
    const full = findings.find(({ code }) => code === "disk_refuses_data");
    assert(full !== undefined, "the disk is reported as full");
    assertEquals(deletedTopics(findings), culprit === undefined ? [] : [culprit], full.fact);
  }

  private checkedFindings(): Finding[] {
    const findings = explainServerMetrics(this.server.evidence());
    const codes = findings.map(({ code }) => code);
    assertEquals(codes, [...new Set(codes)], "one disk has one finding of each kind");
    assertEquals(deletedTopics(findings).filter((topic) => !this.grown.has(topic)), []);
    return findings;
  }
}

/** Every printed command counts as deleting unless it is known to be harmless. */
function deletedTopics(findings: readonly Finding[]): string[] {
  const text = findings.map(({ advice, command }) => `${advice} ${command}`).join(" ");
  const commands = [...text.matchAll(/trilog (?!topic describe|explain)\w+ \w+ (\S+)/g)];
  return [...new Set(commands.map(([, topic]) => topic))];
}
