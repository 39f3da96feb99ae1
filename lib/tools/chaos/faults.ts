/**
 * The faults of real processes. Each begins, lasts, and ends; whether it was felt is measured, not
 * assumed: bytes that a cut link held, syncs that were slow, writes that found no room.
 */

import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { within } from "../../base/retry.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Fleet, Server } from "./fleet.ts";
import type { FaultName } from "./settings.ts";
import type { ShimControl, Word } from "./shim.ts";

/** A fault that lasts. */
export interface Lasting {
  /** What was done to which servers, for the report of a run. */
  readonly what: string;
  /** The servers that no other fault may have meanwhile; a cut link leaves them to others. */
  readonly servers: readonly Server[];
  /** Names of the servers that lost links by it. */
  readonly cutOff?: readonly string[];
  /**
   * A replica may be lost by it and has to be rebuilt from the others: until that is done no
   * second one may be lost.
   */
  readonly costsCopy?: boolean;
  /** Ends it, waits until everything is whole again, and resolves with whether it was felt. */
  end(): Promise<boolean> | boolean;
}

/** Begins a fault; `victim` is a server that no other fault has in hand. */
type Begin = (fleet: Fleet, random: Prng, victim: Server) => Promise<Lasting> | Lasting;

export const FAULTS: Readonly<Record<FaultName, Begin>> = {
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

/** A whole cluster goes down at once this often. */
const KILL_ALL = 0.15;

async function kill(fleet: Fleet, random: Prng, victim: Server): Promise<Lasting> {
  const servers = random.chance(KILL_ALL) ? fleet.idle : [victim];
  await Promise.all(servers.map((server) => fleet.kill(server)));
  return {
    what: `kill -9 of ${namesOf(servers)}`,
    servers,
    async end() {
      for (const server of servers) fleet.restart(server);
      await fleet.listening(servers);
      return true;
    },
  };
}

/** So much longer a sync takes before the power goes: there is always something not synced. */
const SYNC_BEFORE_POWER_LOSS_MS = 300;

/**
 * The disks become slow, and then the power of all servers goes at one moment, with everything that
 * they have not synced.
 */
function power(fleet: Fleet): Lasting {
  const servers = fleet.idle;
  for (const server of servers) shimOf(server).set("syncDelayMs", SYNC_BEFORE_POWER_LOSS_MS);
  return {
    what: `the power of ${namesOf(servers)} is about to go`,
    servers,
    async end() {
      await Promise.all(servers.map((server) => fleet.kill(server)));
      let lost = 0;
      for (const server of servers) {
        const shim = shimOf(server);
        shim.set("syncDelayMs", 0);
        lost += shim.losePower();
        fleet.restart(server);
      }
      await fleet.listening(servers);
      return lost > 0;
    },
  };
}

function pause(_: Fleet, __: Prng, victim: Server): Lasting {
  victim.process.signal("SIGSTOP");
  return {
    what: `SIGSTOP of ${victim.name}`,
    servers: [victim],
    end() {
      victim.process.signal("SIGCONT");
      return true;
    },
  };
}

/** Both ways: one alone, two halves, or halves that share one server (a bridge). */
function partition(fleet: Fleet, random: Prng, victim: Server): Lasting {
  const others = random.shuffled(fleet.names.filter((name) => name !== victim.name));
  const half = Math.floor(others.length / 2);
  const shape = random.pick(["alone", "halves", "bridge"]);
  const one = shape === "alone"
    ? [victim.name]
    : shape === "halves"
    ? [victim.name, ...others.slice(0, half)]
    : others.slice(0, half);
  const other = shape === "alone" ? others : others.slice(half);
  fleet.links.separate(one, other);
  return cutLinks(fleet, `${shape}: ${one} | ${other}`, one.length > other.length ? other : one);
}

/** One way only: no server hears it, it hears none, or some links are deaf at random. */
function oneWay(fleet: Fleet, random: Prng, victim: Server): Lasting {
  const others = fleet.names.filter((name) => name !== victim.name);
  const shape = random.pick(["mute", "deaf", "some"]);
  const cuts = others.map((other) => {
    const isOutgoing = shape === "some" ? random.chance(0.5) : shape === "mute";
    return isOutgoing ? [victim.name, other] : [other, victim.name];
  });
  for (const [from, to] of cuts) fleet.links.cut(from, to);
  return cutLinks(fleet, `${shape}: ${cuts.map(([from, to]) => `${from}>${to}`)}`, [victim.name]);
}

function cutLinks(fleet: Fleet, what: string, cutOff: readonly string[]): Lasting {
  const before = fleet.links.held;
  return {
    what: `cut ${what}`,
    servers: [],
    cutOff,
    end() {
      const felt = fleet.links.held > before;
      fleet.links.heal();
      return felt;
    },
  };
}

function slowDisk(_: Fleet, random: Prng, victim: Server): Lasting {
  const shim = shimOf(victim);
  const delayMs = random.pick([20, 100, 400, 1_500]);
  const slow = countOf(shim, "syncsDelayed");
  shim.set("syncDelayMs", delayMs);
  return {
    what: `each sync of ${victim.name} takes ${delayMs} ms more`,
    servers: [victim],
    end() {
      shim.set("syncDelayMs", 0);
      return slow() > 0;
    },
  };
}

function diskFull(_: Fleet, __: Prng, victim: Server): Lasting {
  const { disk, shim } = victim;
  const refused = shim === null ? null : countOf(shim, "writesWithoutSpace");
  disk!.fill();
  return {
    what: `the disk of ${victim.name} is full`,
    servers: [victim],
    end() {
      disk!.free();
      return refused === null || refused() > 0;
    },
  };
}

/** How long a process may take to end after an error of its disk. */
const END_MS = 15_000;
/** How often the error is one of a read, and how many reads of a start may go well before it. */
const READ_ERROR = 0.34;
const SPARED_READS = 12;
/** More than a fault's time has room for. */
const MANY = 1_000_000;

function ioError(fleet: Fleet, random: Prng, victim: Server): Lasting | Promise<Lasting> {
  const shim = shimOf(victim);
  if (random.chance(READ_ERROR)) return readError(fleet, random, victim);
  const [word, counter, call] = random.chance(0.5)
    ? ["syncsToFail", "syncsFailed", "sync"] as const
    : ["writesToFail", "writesFailed", "write"] as const;
  const failed = countOf(shim, counter);
  // Writes that take only half of their bytes ask for nothing but a loop.
  const halves = random.chance(0.5);
  if (halves) shim.set("writesToShorten", MANY);
  victim.wanted = false;
  shim.set(word, 1);
  const what = `EIO from a ${call} of ${victim.name}${halves ? ", whose writes take half" : ""}`;
  return {
    what,
    servers: [victim],
    async end() {
      shim.set(word, 0);
      shim.set("writesToShorten", 0);
      // The library takes an error first and counts it then.
      await sleep(systemClock, 20);
      // A server that had nothing to write has met no error, and goes on.
      victim.wanted = failed() === 0;
      if (victim.wanted) return false;
      const state = `it still runs ${END_MS / 1_000} s after ${what}`;
      const late = () =>
        new TrilogError("internal", `Cannot see the end of ${victim.name}: ${state}`);
      await within(systemClock, END_MS, victim.process.ended, late);
      fleet.restart(victim);
      await victim.started;
      return true;
    },
  };
}

/** A read of a server's start fails: what cannot be read counts as rot. */
async function readError(fleet: Fleet, random: Prng, victim: Server): Promise<Lasting> {
  const shim = shimOf(victim);
  const failed = countOf(shim, "readsFailed");
  const spared = random.between(0, SPARED_READS);
  await fleet.kill(victim);
  shim.set("readsToSpare", spared);
  shim.set("readsToFail", 1);
  fleet.restart(victim);
  victim.wanted = false;
  return {
    what: `EIO from read ${spared + 1} of ${victim.name} when it starts`,
    servers: [victim],
    costsCopy: true,
    async end() {
      shim.set("readsToFail", 0);
      shim.set("readsToSpare", 0);
      await sleep(systemClock, 20);
      // By what it was about to read it goes on, has ended, or is still ending.
      if (failed() > 0) {
        await fleet.kill(victim);
        fleet.restart(victim);
      }
      victim.wanted = true;
      await victim.started;
      return failed() > 0;
    },
  };
}

/**
 * The time of day jumps, far, either way; the monotonic clock jumps forward, as after a pause that
 * was not noticed. What waits inside the process for a moment of that clock then waits longer by
 * the jump, so it stays short.
 */
function clock(_: Fleet, random: Prng, victim: Server): Lasting {
  const shim = shimOf(victim);
  const moved = countOf(shim, "clockReadingsMoved");
  const wallMs = random.pick([-1, 1]) * random.pick([300, 5_000, 3_600_000, 864_000_000]);
  const monotonicMs = random.pick([0, 0, 200, 1_000]);
  shim.set("wallOffsetMs", wallMs);
  shim.set("monotonicOffsetMs", shim.get("monotonicOffsetMs") + monotonicMs);
  return {
    what: `the clock of ${victim.name} jumps by ${wallMs} ms, the monotonic by ${monotonicMs} ms`,
    servers: [victim],
    end() {
      shim.set("wallOffsetMs", 0);
      return moved() > 0;
    },
  };
}

/** What a counter of the library gained since now. */
function countOf(shim: ShimControl, word: Word): () => number {
  const before = shim.get(word);
  return () => shim.get(word) - before;
}

function shimOf({ name, shim }: Server): ShimControl {
  if (shim === null) throw new Error(`${name} runs without the preloaded library`);
  return shim;
}

function namesOf(servers: readonly Server[]): string {
  return servers.map(({ name }) => name).join(",");
}
