/**
 * This module injects faults into real server processes. Each fault begins, stays active for a
 * while, and ends. The module measures whether each fault had an effect, for example by counting
 * the bytes that a cut link held back, the delayed syncs, or the writes that failed on a full disk.
 */

import { SUSPENSION_NAME } from "../../base/platform/deno_suspension.ts";
import { sleep } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { withTimeout } from "../../base/async/retry.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Fleet, Server } from "./fleet.ts";
import type { ClusterFaultName, FaultName } from "./settings.ts";
import type { ControlField, ShimControl } from "./shim.ts";

/** A fault that has begun and not yet ended. */
export interface ActiveFault {
  /** A description of the fault and the affected servers, for the report. */
  readonly description: string;
  /**
   * The servers that this fault reserves. No other fault may target them while this one is active.
   * A fault that cuts links reserves no servers.
   */
  readonly servers: readonly Server[];
  /** The names of the servers whose links the fault has cut. */
  readonly cutOff?: readonly string[];
  /**
   * Whether the fault may destroy a replica, which must then be rebuilt from the others. No second
   * replica may be lost until the rebuild has finished.
   */
  readonly mayLoseReplica?: boolean;
  /**
   * Ends the fault, waits for the servers to recover, and resolves with whether the fault had an
   * effect.
   */
  end(): Promise<boolean> | boolean;
}

/** Begins a fault. `victim` is a server that no other fault has reserved. */
type BeginFault = (
  fleet: Fleet,
  random: Prng,
  victim: Server,
) => Promise<ActiveFault> | ActiveFault;

export const FAULTS: Readonly<Record<Exclude<FaultName, ClusterFaultName>, BeginFault>> = {
  kill,
  power,
  pause,
  partition,
  "one-way": oneWay,
  "slow-disk": slowDisk,
  "disk-full": diskFull,
  "io-error": ioError,
  clock,
};

/** The probability that a kill hits the whole cluster at once. */
const KILL_ALL_PROBABILITY = 0.15;

async function kill(fleet: Fleet, random: Prng, victim: Server): Promise<ActiveFault> {
  const servers = random.chance(KILL_ALL_PROBABILITY) ? fleet.unreserved : [victim];
  await Promise.all(servers.map((server) => fleet.kill(server)));
  return {
    description: `kill -9 of ${namesOf(servers)}`,
    servers,
    async end() {
      for (const server of servers) fleet.restart(server);
      await fleet.listening(servers);
      return true;
    },
  };
}

/**
 * The delay that is added to each sync before a power loss, so that some data is always unsynced.
 */
const SYNC_BEFORE_POWER_LOSS_MS = 300;

/**
 * Slows down the disks. When the fault ends, all servers lose power at the same moment, and lose
 * all data that they have not synced.
 */
function power(fleet: Fleet): ActiveFault {
  const servers = fleet.unreserved;
  for (const server of servers) shimOf(server).set("syncDelayMs", SYNC_BEFORE_POWER_LOSS_MS);
  return {
    description: `${namesOf(servers)} will lose power`,
    servers,
    async end() {
      await Promise.all(servers.map((server) => fleet.kill(server)));
      let lostBytes = 0;
      for (const server of servers) {
        const shim = shimOf(server);
        shim.set("syncDelayMs", 0);
        lostBytes += shim.losePower();
        fleet.restart(server);
      }
      await fleet.listening(servers);
      return lostBytes > 0;
    },
  };
}

function pause(fleet: Fleet, _: Prng, victim: Server): ActiveFault {
  const setSuspended = (isSuspended: boolean) => {
    if (victim.process.setSuspended(isSuspended)) return true;
    fleet.checkRunning();
    const action = `${isSuspended ? "pause" : "resume"} ${victim.name}`;
    throw new TrilogError("unavailable", `Cannot ${action}: the system has refused it`);
  };
  setSuspended(true);
  return {
    description: `${SUSPENSION_NAME} of ${victim.name}`,
    servers: [victim],
    end: () => setSuspended(false),
  };
}

/**
 * Cuts links in both directions. The partition isolates one server, forms two halves, or forms two
 * halves that share one server (a bridge).
 */
function partition(fleet: Fleet, random: Prng, victim: Server): ActiveFault {
  const others = random.shuffled(fleet.names.filter((name) => name !== victim.name));
  const half = Math.floor(others.length / 2);
  const shape = random.pick(["alone", "halves", "bridge"]);
  const firstSide = shape === "alone"
    ? [victim.name]
    : shape === "halves"
    ? [victim.name, ...others.slice(0, half)]
    : others.slice(0, half);
  const other = shape === "alone" ? others : others.slice(half);
  fleet.links.separate(firstSide, other);
  return cutLinks(
    fleet,
    `${shape}: ${firstSide} | ${other}`,
    firstSide.length > other.length ? other : firstSide,
  );
}

/**
 * Cuts links in one direction only. The shape `mute` cuts all outgoing links of the victim, `deaf`
 * cuts all its incoming links, and `some` cuts a random direction of each of its links.
 */
function oneWay(fleet: Fleet, random: Prng, victim: Server): ActiveFault {
  const others = fleet.names.filter((name) => name !== victim.name);
  const shape = random.pick(["mute", "deaf", "some"]);
  const cuts = others.map((other) => {
    const isOutgoing = shape === "some" ? random.chance(0.5) : shape === "mute";
    return isOutgoing ? [victim.name, other] : [other, victim.name];
  });
  for (const [from, to] of cuts) fleet.links.cut(from, to);
  return cutLinks(fleet, `${shape}: ${cuts.map(([from, to]) => `${from}>${to}`)}`, [victim.name]);
}

function cutLinks(fleet: Fleet, description: string, cutOff: readonly string[]): ActiveFault {
  const before = fleet.links.blockedCount;
  return {
    description: `cut ${description}`,
    servers: [],
    cutOff,
    end() {
      const hadEffect = fleet.links.blockedCount > before;
      fleet.links.heal();
      return hadEffect;
    },
  };
}

function slowDisk(_: Fleet, random: Prng, victim: Server): ActiveFault {
  const shim = shimOf(victim);
  const delayMs = random.pick([20, 100, 400, 1_500]);
  const delayedSyncs = counterSinceNow(shim, "syncsDelayed");
  shim.set("syncDelayMs", delayMs);
  return {
    description: `each sync of ${victim.name} takes ${delayMs} ms longer`,
    servers: [victim],
    end() {
      shim.set("syncDelayMs", 0);
      return delayedSyncs() > 0;
    },
  };
}

function diskFull(_: Fleet, __: Prng, victim: Server): ActiveFault {
  const { disk, shim } = victim;
  const refusedWrites = shim === null ? null : counterSinceNow(shim, "writesWithoutSpace");
  disk!.fill();
  return {
    description: `the disk of ${victim.name} is full`,
    servers: [victim],
    end() {
      disk!.free();
      return refusedWrites === null || refusedWrites() > 0;
    },
  };
}

/** The time within which a process must exit after a disk error. */
const EXIT_TIMEOUT_MS = 15_000;
/**
 * The probability that the error hits a read. `MAX_SUCCESSFUL_READS` is the maximum number of reads at
 * startup that succeed before a read fails.
 */
const READ_ERROR_PROBABILITY = 0.34;
const MAX_SUCCESSFUL_READS = 12;
/** A count that is larger than the number of writes during any fault. */
const MANY_WRITES = 1_000_000;

function ioError(fleet: Fleet, random: Prng, victim: Server): ActiveFault | Promise<ActiveFault> {
  const shim = shimOf(victim);
  if (random.chance(READ_ERROR_PROBABILITY)) return readError(fleet, random, victim);
  const [field, counter, call] = random.chance(0.5)
    ? ["syncsToFail", "syncsFailed", "sync"] as const
    : ["writesToFail", "writesFailed", "write"] as const;
  const failed = counterSinceNow(shim, counter);
  // A short write accepts only half of its bytes. That is not an error, and the server must write
  // the remaining bytes.
  const shortWrites = random.chance(0.5);
  if (shortWrites) shim.set("writesToShorten", MANY_WRITES);
  victim.shouldRun = false;
  shim.set(field, 1);
  const description = `EIO from a ${call} of ${victim.name}${
    shortWrites ? ", with short writes" : ""
  }`;
  return {
    description,
    servers: [victim],
    async end() {
      shim.set(field, 0);
      shim.set("writesToShorten", 0);
      // The preloaded library (`shim.c`) counts an error only after injecting it, so the counter
      // can lag.
      await sleep(systemClock, 20);
      // A server that had nothing to write has not hit the error and keeps running.
      victim.shouldRun = failed() === 0;
      if (victim.shouldRun) return false;
      const state = `it is still running ${EXIT_TIMEOUT_MS / 1_000} s after ${description}`;
      const timeoutError = () =>
        new TrilogError("unavailable", `Cannot confirm that ${victim.name} exited: ${state}`);
      await withTimeout(systemClock, EXIT_TIMEOUT_MS, victim.process.ended, timeoutError);
      fleet.restart(victim);
      await victim.started;
      return true;
    },
  };
}

/** Makes a read fail while the server starts. The server treats unreadable data as corrupt. */
async function readError(fleet: Fleet, random: Prng, victim: Server): Promise<ActiveFault> {
  const shim = shimOf(victim);
  const failed = counterSinceNow(shim, "readsFailed");
  const successfulReads = random.between(0, MAX_SUCCESSFUL_READS);
  await fleet.kill(victim);
  shim.set("readsToSpare", successfulReads);
  shim.set("readsToFail", 1);
  fleet.restart(victim);
  victim.shouldRun = false;
  return {
    description: `EIO from read ${successfulReads + 1} of ${victim.name} when it starts`,
    servers: [victim],
    mayLoseReplica: true,
    async end() {
      shim.set("readsToFail", 0);
      shim.set("readsToSpare", 0);
      await sleep(systemClock, 20);
      // Depending on which read failed, the server keeps running, has exited, or is still exiting.
      if (failed() > 0) {
        await fleet.kill(victim);
        fleet.restart(victim);
      }
      victim.shouldRun = true;
      await victim.started;
      return failed() > 0;
    },
  };
}

/**
 * Makes the wall clock jump far in either direction. It also makes the monotonic clock jump
 * forward, as it would after a pause. The kernel's clock does not jump, so each wait for an
 * absolute deadline in the process becomes longer by the size of the monotonic jump. That jump is
 * therefore kept small.
 */
function clock(_: Fleet, random: Prng, victim: Server): ActiveFault {
  const shim = shimOf(victim);
  const shiftedReadings = counterSinceNow(shim, "clockReadingsMoved");
  const wallMs = random.pick([-1, 1]) * random.pick([300, 5_000, 3_600_000, 864_000_000]);
  const monotonicMs = random.pick([0, 0, 200, 1_000]);
  shim.set("wallOffsetMs", wallMs);
  shim.set("monotonicOffsetMs", shim.get("monotonicOffsetMs") + monotonicMs);
  return {
    description:
      `the wall clock of ${victim.name} jumps by ${wallMs} ms, and its monotonic clock by ` +
      `${monotonicMs} ms`,
    servers: [victim],
    end() {
      shim.set("wallOffsetMs", 0);
      return shiftedReadings() > 0;
    },
  };
}

/**
 * Returns a function that reports how much a counter of the preloaded library has grown since this
 * call.
 */
function counterSinceNow(shim: ShimControl, field: ControlField): () => number {
  const before = shim.get(field);
  return () => shim.get(field) - before;
}

function shimOf({ name, shim }: Server): ShimControl {
  if (shim === null) throw new Error(`${name} runs without the preloaded library`);
  return shim;
}

export function namesOf(servers: readonly Server[]): string {
  return servers.map(({ name }) => name).join(",");
}
