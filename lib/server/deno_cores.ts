/**
 * The other cores of a server: brokers in processes of their own. Each has a port, a directory, an
 * identity and a journal, and is started again alone. They end with the server, however that ends.
 */

import { join } from "node:path";
import { Backoff } from "../base/backoff.ts";
import { type Clock, sleep } from "../base/clock.ts";
import { toTrilogError, TrilogError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { Random } from "../base/prng.ts";
import { formatAddress, parseAddress } from "../consensus/net/address.ts";
import { GROUPS_DIRECTORY, SET_ASIDE_DIRECTORY } from "../consensus/storage/layout.ts";
import type { Managers } from "../queue/client/managers.ts";
import {
  type BrokerStatus,
  clusterStatusMethod,
  drainBrokerMethod,
  removeBrokerMethod,
} from "../queue/protocol/mod.ts";
import { Child, type ChildSpec } from "../tools/cli/children.ts";
import { exists } from "../tools/cli/deno_text_file.ts";

/** The port of the next core is this much higher. */
const PORTS_APART = 100;
const HIGHEST_PORT = 65_535;
const PAUSES = { firstMs: 500, longestMs: 30_000 };
/** Time to hand leaderships over. */
const STOP_MS = 5_000;
const REQUEST_MS = 5_000;
const LOOK_MS = 1_000;

export interface CoresOptions {
  /** Processes of the server, this one included. */
  readonly count: number;
  /** Directory of the server. */
  readonly data: string;
  /** The server's name. */
  readonly name: string;
  /** Where it listens, and what others dial. */
  readonly listen: string;
  readonly advertise: string;
  /** Its `--public` and `--public-listen`. */
  readonly publicAddress?: string | undefined;
  readonly publicListen?: string | undefined;
  /** Further words for the brokers' command lines. */
  readonly words: readonly string[];
  readonly managers: Managers;
  readonly newRequestId: () => string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Throws `usage` where there are not enough ports. */
export function checkPorts(listen: string, count: number): void {
  if (parseAddress(listen).port + (count - 1) * PORTS_APART <= HIGHEST_PORT) return;
  const state = `the ports of --cores ${count} are ${PORTS_APART} apart, from ${listen} on`;
  throw new TrilogError("usage", `Cannot run trilog server: ${state}: that is too high`);
}

export class Cores {
  /** By number: the server's own broker is the first. */
  private readonly children = new Map<number, Child>();
  private readonly left = new Set<number>();
  private stopping = false;

  constructor(private readonly options: CoresOptions) {}

  /** Starts all of them; of those that an earlier start had more, each is emptied and forgotten. */
  start(): void {
    const { count, data } = this.options;
    for (let number = 2; number <= count; number += 1) {
      void this.run(number);
      if (exists(this.markOf(number))) void this.untilDone(number, () => this.isInUse(number));
    }
    for (const number of storedCores(data).filter((number) => number > count)) {
      Deno.writeTextFileSync(this.markOf(number), "");
      void this.untilDone(number, () => this.hasLeft(number));
    }
  }

  async stop(): Promise<void> {
    this.stopping = true;
    const { clock } = this.options;
    await Promise.all([...this.children.values()].map((child) => child.stop(clock, STOP_MS)));
  }

  /** Has them read their certificates again. */
  reload(): void {
    for (const child of this.children.values()) child.signal("SIGHUP");
  }

  private nameOf(number: number): string {
    return `${this.options.name}-${number}`;
  }

  private directoryOf(number: number): string {
    return join(this.options.data, `broker-${number}`);
  }

  /** There while it is being emptied because there are to be fewer cores. */
  private markOf(number: number): string {
    return `${this.directoryOf(number)}.leaving`;
  }

  private specOf(number: number): ChildSpec {
    const { name, listen, advertise, publicAddress, publicListen, words } = this.options;
    const siblings = [...coreAddresses(this.options)].map((pair) => pair.join("="));
    const id = this.nameOf(number);
    const flags = {
      id,
      server: name,
      listen: addressOf(listen, number),
      advertise: addressOf(advertise, number),
      ...publicAddress && { public: addressOf(publicAddress, number) },
      ...publicListen && { "public-listen": addressOf(publicListen, number) },
      siblings: siblings.join(","),
      managers: advertise,
      data: this.directoryOf(number),
    };
    const own = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    return { id, words: ["broker", ...own, ...words], logFile: null, endsWithUs: true };
  }

  /** Runs one until the server stops, or the broker has left the cluster. */
  private async run(number: number): Promise<void> {
    const { clock, random, logger } = this.options;
    const pauses = new Backoff(random, PAUSES);
    while (!this.stopping && !this.left.has(number)) {
      const child = new Child(this.specOf(number));
      this.children.set(number, child);
      // Its own words say why it does not listen.
      child.listening().then(() => pauses.reset(), () => {});
      const { code, signal } = await child.ended;
      const pauseMs = pauses.next();
      // Ctrl-C ends them all at once, and this process hears of it a moment later.
      await sleep(clock, pauseMs);
      if (this.stopping || this.left.has(number)) return;
      logger.warn("a broker of this server has ended, and is started again", {
        broker: this.nameOf(number),
        reason: signal ?? `status ${code}`,
      });
    }
  }

  /** Tries `step` until it is true; then the mark of a drain that was begun here goes. */
  private async untilDone(number: number, step: () => Promise<boolean>): Promise<void> {
    const { clock, logger } = this.options;
    let reported = "";
    while (!this.stopping) {
      try {
        if (await step()) return Deno.removeSync(this.markOf(number));
      } catch (thrown) {
        const { message: reason } = toTrilogError(thrown);
        const broker = this.nameOf(number);
        if (reason !== reported) logger.warn("a broker cannot be emptied yet", { broker, reason });
        reported = reason;
      }
      await sleep(clock, LOOK_MS);
    }
  }

  /** Ends a drain that was begun when there were to be fewer cores. */
  private async isInUse(number: number): Promise<boolean> {
    const broker = await this.statusOf(number);
    if (broker?.draining === true) await this.drain(number, false);
    return broker !== undefined;
  }

  /** The cluster forgets it as soon as it holds nothing, and then its directory goes. */
  private async hasLeft(number: number): Promise<boolean> {
    const { clock, managers, newRequestId } = this.options;
    const broker = await this.statusOf(number);
    if (broker !== undefined) {
      if (!broker.draining) await this.drain(number, true);
      if (broker.held > 0 || !broker.draining) {
        if (!this.children.has(number)) void this.run(number);
        return false;
      }
      // It has to run until then: the managers wait for it to delete its former replicas.
      const request = { requestId: newRequestId(), broker: broker.id };
      await managers.request(removeBrokerMethod, request, REQUEST_MS);
    }
    this.left.add(number);
    await this.children.get(number)?.stop(clock, STOP_MS);
    this.forget(number);
    return true;
  }

  private async drain(number: number, draining: boolean): Promise<void> {
    const { managers, newRequestId } = this.options;
    const request = { requestId: newRequestId(), broker: this.nameOf(number), draining };
    await managers.request(drainBrokerMethod, request, REQUEST_MS);
  }

  private async statusOf(number: number): Promise<BrokerStatus | undefined> {
    const request = { consistency: "linearizable" } as const;
    const { managers } = this.options;
    const { brokers } = await managers.request(clusterStatusMethod, request, REQUEST_MS);
    return brokers.find(({ id }) => id === this.nameOf(number));
  }

  /** The cluster does not admit its identity any more. What was set aside is kept for people. */
  private forget(number: number): void {
    const { logger, newRequestId } = this.options;
    const directory = this.directoryOf(number);
    const kept = [directory, join(directory, GROUPS_DIRECTORY)].filter(exists)
      .flatMap((path) => [...Deno.readDirSync(path)]).map(({ name }) => name)
      .filter((name) => name.startsWith(SET_ASIDE_DIRECTORY) || /^\d+$/.test(name));
    if (kept.length === 0) Deno.removeSync(directory, { recursive: true });
    else Deno.renameSync(directory, `${directory}.${newRequestId().slice(0, 8)}`);
    logger.info("a broker of this server was emptied, and has left", {
      broker: this.nameOf(number),
    });
  }
}

/** Where each process of a server listens, by its advertised address; also those being emptied. */
export function coreAddresses(
  { count, data, listen, advertise }: Pick<CoresOptions, "count" | "data" | "listen" | "advertise">,
): Map<string, string> {
  const numbers = [...Array.from({ length: count }, (_, at) => at + 1), ...storedCores(data)];
  return new Map(
    numbers.map((number) => [addressOf(advertise, number), addressOf(listen, number)]),
  );
}

/** The numbers of the cores that have a directory. */
function storedCores(data: string): number[] {
  if (!exists(data)) return [];
  return [...Deno.readDirSync(data)].map(({ name }) => /^broker-(\d+)$/.exec(name)?.[1])
    .filter((number) => number !== undefined).map(Number);
}

/** Port 0 picks one for each. */
function addressOf(first: string, number: number): string {
  const { hostname, port } = parseAddress(first);
  return formatAddress({ hostname, port: port === 0 ? 0 : port + (number - 1) * PORTS_APART });
}
