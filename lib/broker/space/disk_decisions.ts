/**
 * A broker decides about its disk alone, unless its server has several cores. The first broker then
 * asks the others for their shares each second, decides for all of them, and passes that on with its
 * next request. A broker that is not asked keeps the last decision. See "One disk" in DESIGN.md.
 */

import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Clock } from "../../base/time/clock.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import type {
  BrokerUsage,
  DiskDecision,
  shareDiskMethod,
} from "../../protocol/cluster/shared_disk.ts";
import type { RequestOf, ResponseOf } from "../../protocol/method.ts";
import { DiskAccount, type DiskReading } from "./disk_account.ts";
import { LogMeter, type LogSample } from "./log_meter.ts";
import { MarginFile } from "./margin_file.ts";

type ShareRequest = RequestOf<typeof shareDiskMethod>;
type ShareResponse = ResponseOf<typeof shareDiskMethod>;

/** The checks of the disk come every 500 ms, so every second one begins a round. */
const ROUND_INTERVAL_MS = 900;
/** After a start, the brokers of a server wait this long for each other before they decide. */
const START_WAIT_MS = 60_000;
const OWN_SHARE = "";

/** The place of a broker among the cores of its server. */
export interface DiskSharing {
  /** It identifies the file system of the broker's directory on this machine. */
  readonly device: string;
  /** Only the first broker has this. It returns the addresses of the other cores. */
  readonly otherCores?: (() => readonly string[]) | undefined;
}

export interface DiskDecisionsOptions {
  readonly name: string;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The configured margin. By default it follows from the size of the disk. */
  readonly marginBytes: number | undefined;
  readonly logs: () => Iterable<LogSample>;
  /** Whether a replica still waits to be opened, so that some of the stored data is not listed. */
  readonly hasUnopened: () => boolean;
  readonly sharing?: DiskSharing | undefined;
  readonly askCore: (address: string, request: ShareRequest) => Promise<ShareResponse>;
  readonly onFailed: (error: unknown) => void;
}

interface OwnDisk {
  readonly usage: () => BrokerUsage;
  readonly reading: () => DiskReading;
}

export class DiskDecisions {
  current: DiskDecision;
  /** The broker that decides for this one, or null if this one decides. */
  firstBroker: string | null = null;
  private readonly file: MarginFile;
  private readonly account: DiskAccount;
  private readonly meter = new LogMeter();
  private readonly rounds: BackgroundTasks;
  private readonly answeredCores = new Set<string>();
  private waitsUntilMs: number;
  private nextRoundMs = 0;
  private hasDecided = false;
  private isStopped = false;
  private unmeasuredBytes = Infinity;

  constructor(private readonly options: DiskDecisionsOptions, private readonly own: OwnDisk) {
    const { disk, clock, logger, marginBytes, sharing } = options;
    this.file = new MarginFile(disk, marginBytes !== undefined);
    this.account = new DiskAccount(this.file.stored, marginBytes, clock.monotonicMs());
    this.current = this.account.storedDecision;
    this.rounds = new BackgroundTasks(logger, "cannot decide about the shared disk");
    this.waitsUntilMs = sharing === undefined ? -Infinity : clock.monotonicMs() + START_WAIT_MS;
  }

  noteWrite(bytes: number): void {
    this.unmeasuredBytes += bytes;
  }

  /** Makes the next decision measure the logs, however little has been written. */
  expireMeasurement(): void {
    this.unmeasuredBytes = Infinity;
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Call it regularly, and when the broker begins or ceases to refuse writers. */
  update(): void {
    const { clock, sharing } = this.options;
    const nowMs = clock.monotonicMs();
    const otherCores = sharing?.otherCores;
    if (otherCores === undefined) {
      if (this.firstBroker === null && nowMs >= this.waitsUntilMs) this.decide();
    } else if (nowMs >= this.nextRoundMs) {
      this.nextRoundMs = nowMs + ROUND_INTERVAL_MS;
      this.rounds.start(() => this.runRound(sharing!.device, otherCores()), this);
    }
  }

  /** Serves a request of the first broker. */
  share({ firstBroker, device, decision }: ShareRequest): ShareResponse {
    const { sharing } = this.options;
    if (sharing === undefined || sharing.otherCores !== undefined || this.isStopped) {
      return { share: null };
    }
    if (device !== sharing.device) {
      this.waitsUntilMs = -Infinity;
      return { share: null };
    }
    this.firstBroker = firstBroker;
    if (decision !== null) this.adopt(decision);
    return { share: { usage: this.own.usage(), changes: this.measure() } };
  }

  /**
   * The free space is read before the shares, so that they explain all that it has lost. A core may
   * write much while its answer is on the way, and that would otherwise count as other files.
   */
  private async runRound(device: string, addresses: readonly string[]): Promise<void> {
    const { name: firstBroker, clock, askCore } = this.options;
    const request = { firstBroker, device, decision: this.hasDecided ? this.current : null };
    const reading = this.own.reading();
    await Promise.all(addresses.map(async (address) => {
      const response = await askCore(address, request)
        .catch(ignoreBecause("the last share of a broker stays until it answers again", null));
      if (response === null) return;
      this.answeredCores.add(address);
      if (response.share) this.account.note(address, response.share.usage, response.share.changes);
    }));
    // The sum of some shares would lower the margin, which cannot rise again on a nearly full disk.
    const isComplete = addresses.length > 0 &&
      addresses.every((address) => this.answeredCores.has(address));
    if (this.isStopped || (!isComplete && clock.monotonicMs() < this.waitsUntilMs)) return;
    this.expireMeasurement();
    this.decide(reading);
  }

  private decide(reading: DiskReading = this.own.reading()): void {
    const { account, own } = this;
    const isDue = account.needsChanges(reading, this.unmeasuredBytes);
    account.note(OWN_SHARE, own.usage(), isDue ? this.measure() : null);
    this.adopt(account.decide(reading));
  }

  private measure() {
    this.unmeasuredBytes = 0;
    return this.meter.measure(this.options.logs(), this.options.hasUnopened());
  }

  private adopt(decision: DiskDecision): void {
    this.current = decision;
    this.hasDecided = true;
    try {
      this.file.update(decision);
    } catch (thrown) {
      this.options.onFailed(thrown);
    }
  }
}
