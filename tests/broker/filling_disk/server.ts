/**
 * A server whose logs are only sizes, so that gibibytes cost nothing. Its brokers have the real
 * `DiskSpace`, exchange their shares in the real encoding, and are diagnosed from their metrics.
 */

import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { metric } from "../../../lib/base/metric_catalog.ts";
import { ServedPartition } from "../../../lib/broker/served_partition.ts";
import { DiskSpace } from "../../../lib/broker/space/disk_space.ts";
import { logSamplesOf } from "../../../lib/broker/space/log_samples.ts";
import { reportsIn } from "../../../lib/monitor/explain/collect_evidence.ts";
import { type Evidence, evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { NewMessages } from "../../../lib/partition/new_messages.ts";
import { shareDiskMethod } from "../../../lib/protocol/cluster/shared_disk.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { broker, cluster, partition } from "../../manager/status_fixture.ts";

export const MIB = 2 ** 20;
const EPOCH_MS = 1e12;
/** Only the margin file has contents, and they fit into this. */
const KEPT_FILE_BYTES = 512;

export interface Log {
  readonly topic: string;
  core: number;
  bytes: number;
  /** Retention deletes a segment of this size at a time. It is 0 if the topic has no limit. */
  segmentBytes: number;
  /** The size of what compaction has kept. */
  compactedBytes?: number;
  newMessages?: NewMessages;
  served?: object;
}

interface StoredFile {
  size: number;
  readonly start: Uint8Array;
}

export class FillingServer {
  logs: Log[] = [];
  otherBytes = 0;
  spaces: DiskSpace[] = [];
  /** The cores that do not answer the first broker. */
  readonly silentCores = new Set<number>();
  /** Whether a core is busy, so that it reads a request, or its answer arrives, one tick later. */
  delay: () => "request" | "response" | null = () => null;
  nowMs = 0;
  private delayed: (() => void)[] = [];
  private turns: (() => void)[] = [];
  private readonly files: Map<string, StoredFile>[];
  private readonly clock = {
    monotonicMs: () => this.nowMs,
    wallMs: () => EPOCH_MS + this.nowMs,
    nextTurn: (run: () => void) => void this.turns.push(run),
  };

  constructor(
    readonly diskBytes: number,
    readonly cores: number,
    private readonly deviceOf = (_core: number) => "one",
  ) {
    this.files = Array.from({ length: cores }, () => new Map());
  }

  get freeBytes(): number {
    const files = this.files.flatMap((byPath) => [...byPath.values()].map(({ size }) => size));
    const used = [this.otherBytes, ...files, ...this.logs.map(({ bytes }) => bytes)];
    return Math.max(0, used.reduce((free, bytes) => free - bytes, this.diskBytes));
  }

  get isShort(): boolean {
    return this.spaces.some((space) => space.isShort);
  }

  /** Starts or restarts one core, or all. Each replays its logs. */
  start(only?: number): void {
    for (let core = 0; core < this.cores; core += 1) {
      if (core !== (only ?? core)) continue;
      this.spaces[core]?.stop();
      for (const log of this.logsOn(core)) {
        this.open(log);
        log.newMessages!.note(this.clock.wallMs() - 2_000, log.bytes);
      }
      this.spaces[core] = this.newSpace(core);
    }
    for (const [core, space] of this.spaces.entries()) if (core === (only ?? core)) space.start();
  }

  add(topic: string, core: number, segmentBytes = 0): Log {
    const log = { topic, core, bytes: 0, segmentBytes };
    this.logs.push(log);
    this.open(log);
    return log;
  }

  /** Appends messages of this age. A restore has none, because it appends with its own command. */
  write(log: Log, bytes: number, ageMs: number | null): void {
    log.bytes += bytes;
    if (ageMs !== null) log.newMessages!.note(this.clock.wallMs() - ageMs, bytes);
    this.spaces[log.core].disk.withRoom("segment", bytes, () => {});
  }

  /** Appends the copies that compaction makes before it deletes anything. */
  rewrite(log: Log, bytes: number): void {
    log.newMessages!.noteRewrite(this.clock.wallMs(), bytes);
    this.write(log, bytes, null);
  }

  delete(log: Log, bytes: number): void {
    log.bytes -= bytes;
    if (log.bytes === 0) this.logs = this.logs.filter((other) => other !== log);
    this.spaces[log.core].disk.remove("segment");
  }

  /** Lets time pass, and runs one periodic check of each broker. */
  async tick(durationMs: number): Promise<void> {
    this.nowMs += durationMs;
    for (const resume of this.delayed.splice(0)) resume();
    await finishRound();
    for (const space of this.spaces) space.check();
    while (this.turns.length > 0) for (const run of this.turns.splice(0)) run();
    await finishRound();
  }

  async settle(): Promise<void> {
    for (let round = 0; round < 5; round += 1) await this.tick(1_000);
  }

  evidence(missingMetric?: string): Evidence {
    const contacts = new Map(this.spaces.map((space, core) => {
      const families = [
        ...space.metricFamilies().filter(({ name }) => name !== missingMetric),
        metric("trilog_disk_free_bytes", this.freeBytes),
      ];
      return [nameOf(core), { failure: null, ageMs: 0, ...reportsIn(nameOf(core), families) }];
    }));
    const partitions = this.logs.map(({ topic, core, bytes: sizeBytes }, number) => {
      const leader = `r-${nameOf(core)}`;
      return partition({ topic, partition: number, sizeBytes, leader, voters: [leader] });
    });
    const status = cluster({ brokers: [...contacts.keys()].map((id) => broker(id)), partitions });
    return evidenceOf(status, { contacts, jobs: allJobReports(contacts.values()) });
  }

  private logsOn(core: number): Log[] {
    return this.logs.filter((log) => log.core === core);
  }

  private open(log: Log): void {
    const store = {
      bytes: () => log.bytes,
      firstIndex: () => log.segmentBytes > 0 ? 1_000 : 1,
      segmentStarts: () => [{ bytes: log.segmentBytes }],
    };
    const newMessages = log.newMessages = new NewMessages(this.clock);
    const kind = log.topic === COORDINATOR_TOPIC ? Object : ServedPartition;
    log.served = Object.assign(Object.create(kind.prototype), {
      topic: log.topic,
      replica: { store, checkpoints: { newestBytes: 0 } },
      machine: { newMessages, compactedBatches: { sizeBytes: log.compactedBytes ?? 0 } },
    });
  }

  private newSpace(core: number): DiskSpace {
    const { request, answer } = shareDiskMethod;
    const otherCores = () => Array.from({ length: this.cores - 1 }, (_, at) => String(at + 1));
    const sharing = { device: this.deviceOf(core), ...core === 0 && { otherCores } };
    return new DiskSpace({
      name: nameOf(core),
      disk: this.diskOf(core),
      clock: this.clock,
      logger: silentLogger,
      // Without segments the spare file has its smallest size, which is cheap to write.
      replicas: () =>
        this.logsOn(core).map(({ bytes }) => ({
          store: { bytes: () => bytes, segmentStarts: () => [] },
          checkpoints: { newestBytes: 0 },
        })),
      logs: () => logSamplesOf(this.logsOn(core).map(({ served }) => served)),
      hasUnopened: () => false,
      marginBytes: undefined,
      needsMargin: () => true,
      sharing: this.cores > 1 ? sharing : undefined,
      askCore: async (address, sent) => {
        if (this.silentCores.has(Number(address))) throw new Error("refused");
        const [delay, nextTick] = [this.delay(), new Promise<void>((go) => this.delayed.push(go))];
        const received = request.decode(request.encode(sent), "request");
        if (delay === "request") await nextTick;
        const response = this.spaces[Number(address)].decisions.share(received);
        if (delay === "response") await nextTick;
        return answer.decode(answer.encode(response), "response");
      },
      onChange() {},
      onFailed(error) {
        throw error;
      },
    });
  }

  private diskOf(core: number) {
    const files = this.files[core];
    return {
      exists: (path: string) => files.has(path),
      remove() {},
      freeBytes: () => this.freeBytes,
      open(path: string) {
        const file = files.get(path) ?? { size: 0, start: new Uint8Array(KEPT_FILE_BYTES) };
        files.set(path, file);
        return {
          size: () => file.size,
          truncate: (size: number) => void (file.size = size),
          readAt: (_: number, into: Uint8Array) => into.set(file.start.subarray(0, into.length)),
          writeAt(position: number, bytes: Uint8Array) {
            if (position === 0) file.start.set(bytes.subarray(0, KEPT_FILE_BYTES));
            file.size = Math.max(file.size, position + bytes.length);
          },
          close() {},
        };
      },
    };
  }
}

/** A round consists of nothing but resolved promises. */
async function finishRound(): Promise<void> {
  for (let turn = 0; turn < 16; turn += 1) await null;
}

export function nameOf(core: number): string {
  return core === 0 ? "s1" : `s1-${core + 1}`;
}
