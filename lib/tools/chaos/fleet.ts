/**
 * The servers of one run: real processes behind links that can be cut, each on a disk and under a
 * clock that can be made bad. A server that ends without having been stopped fails the run.
 */

import { join } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { Retry } from "../../base/retry.ts";
import { systemClock } from "../../base/system_clock.ts";
import { Child } from "../cli/children.ts";
import { verifyDirectory } from "../../consensus/storage/inspect.ts";
import { checks, existingDataDirectory, faultLine } from "../inspect/deno_data_directory.ts";
import { Links } from "./links.ts";
import type { FaultName } from "./settings.ts";
import { compileShim, ShimControl } from "./shim.ts";
import { SmallDisk } from "./small_disk.ts";

/** Where a server is to be found, before it runs. */
export interface Place {
  readonly name: string;
  /** Its own address: clients come here, past the links. */
  readonly address: string;
  /** The address that other servers dial: the links. */
  readonly advertised: string;
  readonly data: string;
}

export interface Server extends Place {
  readonly words: readonly string[];
  readonly shim: ShimControl | null;
  readonly disk: SmallDisk | null;
  process: Child;
  /** Resolves when the process listens; rejects when it ends before. */
  started: Promise<unknown>;
  /** Whether it should be running. */
  wanted: boolean;
  /** Whether a fault has it in hand. */
  busy: boolean;
}

/** Size of log segments: small, so that logs are trimmed and replicas that were away get snapshots. */
export const SEGMENT_BYTES = "256KiB";
const SHIM_FAULTS: readonly FaultName[] = ["slow-disk", "io-error", "clock", "power"];
/** How long a server may take to stop in an orderly way. */
const STOP_MS = 30_000;
/** Of the log of a server that ended by itself, this much is shown. */
const SHOWN_CHARACTERS = 4_000;
const POLL_MS = 50;
const HIGHEST_PORT = 65_535;

export class Fleet {
  readonly links = new Links();
  readonly servers: Server[] = [];
  /** Faults that cannot be had on this machine, and why. */
  readonly skipped = new Map<FaultName, string>();
  /** Times that each fault was felt, not only attempted. */
  readonly fired = new Map<FaultName, number>();
  private library: string | null = null;
  private starts = 0;
  private closed = false;

  private constructor(
    /** Holds the data and the logs of all servers. */
    readonly root: string,
    private nextPort: number,
    private readonly faults: readonly FaultName[],
  ) {}

  /** In a new temporary directory with `name` in its name; ports are taken from `port` on. */
  static async prepare(name: string, port: number, faults: readonly FaultName[]): Promise<Fleet> {
    const root = Deno.makeTempDirSync({ prefix: `trilog-chaos-${name}-` });
    const fleet = new Fleet(root, port, faults);
    Deno.mkdirSync(join(root, "logs"));
    const needing = SHIM_FAULTS.filter((fault) => faults.includes(fault));
    if (needing.length + Number(faults.includes("disk-full")) === 0) return fleet;
    const shim = await compileShim(root);
    if ("path" in shim) fleet.library = shim.path;
    else for (const fault of needing) fleet.skipped.set(fault, shim.missing);
    return fleet;
  }

  /** The faults of this run that can be had here. */
  get available(): readonly FaultName[] {
    return this.faults.filter((fault) => !this.skipped.has(fault));
  }

  /** The servers that no fault has in hand. */
  get idle(): Server[] {
    return this.servers.filter(({ busy }) => !busy);
  }

  get names(): string[] {
    return this.servers.map(({ name }) => name);
  }

  /** At a free port that no other place gets: a server that is killed returns at the same one. */
  place(name: string): Place {
    const port = freePort(this.nextPort);
    this.nextPort = port + 1;
    const advertised = this.links.add(name, port);
    return { name, address: `127.0.0.1:${port}`, advertised, data: join(this.root, name, "data") };
  }

  /** Starts a `trilog` server at its place without waiting for it; `words` beside those for that. */
  async launch(place: Place, program: string, more: readonly string[]): Promise<void> {
    const { name, address, advertised, data } = place;
    const own = ["--id", name, "--listen", address, "--advertise", advertised, "--data", data];
    const directory = join(this.root, place.name);
    Deno.mkdirSync(directory);
    const disk = await this.smallDisk(directory);
    Deno.mkdirSync(place.data);
    const shim = this.control(place);
    const words = [program, ...own, ...more];
    const fields = { ...place, words, shim, disk, wanted: true, busy: false };
    this.servers.push({ ...fields, ...this.start(fields) });
  }

  /** Starts the servers of one Raft group, named by the first letter of their program. */
  async launchPeers(program: string, count: number, more: readonly string[]): Promise<Place[]> {
    const places = Array.from({ length: count }, (_, at) => this.place(`${program[0]}${at + 1}`));
    const peers = places.map(({ name, advertised }) => `${name}=${advertised}`).join(",");
    for (const place of places) await this.launch(place, program, ["--peers", peers, ...more]);
    return places;
  }

  async listening(servers: readonly Server[] = this.servers): Promise<void> {
    await Promise.all(servers.map(({ started }) => started));
  }

  async kill(server: Server): Promise<void> {
    server.wanted = false;
    server.process.kill();
    await server.process.ended;
  }

  /** Starts a server that ended, on what its disk kept. */
  restart(server: Server): void {
    Object.assign(server, this.start(server));
    server.wanted = true;
  }

  /** Throws where a server has ended that should run. */
  checkRunning(): void {
    const { lost } = this;
    if (lost === undefined) return;
    const state = `it ended by itself:\n${logOf(lost)}`;
    throw new TrilogError("internal", `Cannot go on without ${lost.name}: ${state}`);
  }

  private get lost(): Server | undefined {
    return this.servers.find(({ wanted, process }) => wanted && !process.runs);
  }

  /**
   * Polls until `obstacle` resolves with null; else it says what is still missing. Rejects with
   * `unavailable` after `patienceMs`, and at once where a server has ended by itself.
   */
  async until(
    what: string,
    patienceMs: number,
    obstacle: () => Promise<string | null>,
  ): Promise<void> {
    const attempt = async () => {
      const state = this.lost === undefined ? await obstacle() : null;
      if (state !== null) throw new TrilogError("unavailable", state);
    };
    const retry = new Retry(systemClock, systemClock.monotonicMs() + patienceMs);
    const ending = await retry.run(attempt, () => POLL_MS);
    if (ending.kind === "answered") return this.checkRunning();
    const state = `not within ${patienceMs / 1_000} s: ${ending.error?.message}`;
    throw new TrilogError("unavailable", `Cannot wait for ${what}: ${state}`);
  }

  /** Stops every server in an orderly way and verifies its files. */
  async stopAndVerify(): Promise<void> {
    await Promise.all(this.servers.map((server) => {
      server.wanted = false;
      return server.process.stop(systemClock, STOP_MS);
    }));
    for (const server of this.servers) {
      const { name, process, data } = server;
      const { code } = await process.ended;
      if (code !== 0) {
        const state = `its status is ${code}:\n${logOf(server)}`;
        throw new TrilogError("internal", `Cannot stop ${name}: ${state}`);
      }
      const faults = verifyDirectory(existingDataDirectory(data), checks)
        .filter(({ harmless }) => !harmless);
      if (faults.length > 0) {
        const state = faults.map(faultLine).join("\n");
        throw new TrilogError("corrupt", `Cannot verify the files of ${name}: ${state}`);
      }
    }
  }

  /** Ends all that is left; the directory stays. */
  async close(): Promise<void> {
    this.closed = true;
    await Promise.all(this.servers.map((server) => this.kill(server)));
    await this.links.close();
    for (const { shim, disk } of this.servers) {
      shim?.close();
      await disk?.unmount();
    }
  }

  /** Each start has a log file of its own. */
  private start({ name, words, shim }: Pick<Server, "name" | "words" | "shim">) {
    if (this.closed) throw new TrilogError("cancelled", `Cannot start ${name}: the run is over`);
    this.starts += 1;
    const logFile = join(this.root, "logs", `${name}.${this.starts}.log`);
    const process = new Child({ id: name, words, logFile, ...(shim && { env: shim.env }) });
    const started = process.listening();
    // A server may be killed before it listens.
    started.catch(() => {});
    return { process, started };
  }

  private control({ name, data }: Place): ShimControl | null {
    if (this.library === null) return null;
    const shadow = this.faults.includes("power") ? join(this.root, `${name}.synced`) : null;
    return new ShimControl(this.library, join(this.root, `${name}.control`), data, shadow);
  }

  private async smallDisk(directory: string): Promise<SmallDisk | null> {
    if (!this.available.includes("disk-full")) return null;
    const disk = await SmallDisk.mount(directory);
    if (typeof disk !== "string") return disk;
    this.skipped.set("disk-full", disk);
    return null;
  }
}

/** The end of what a server logged since its last start. */
function logOf({ process }: Server): string {
  return Deno.readTextFileSync(process.spec.logFile!).slice(-SHOWN_CHARACTERS);
}

/** The first free port of loopback from `first` on. */
function freePort(first: number): number {
  for (let port = first; port <= HIGHEST_PORT; port += 1) {
    try {
      Deno.listen({ hostname: "127.0.0.1", port }).close();
      return port;
    } catch (thrown) {
      if (!(thrown instanceof Deno.errors.AddrInUse)) throw thrown;
    }
  }
  throw new TrilogError("address_in_use", "Cannot find a free port: choose another --base-port");
}
