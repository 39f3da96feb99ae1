/**
 * This module manages the servers of one run, called the fleet. They are real processes whose
 * network links, disks and clocks can be made faulty. The run fails if a server exits without
 * having been stopped.
 */

import { join } from "@std/path";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { privateFiles } from "../../base/platform/deno_private_files.ts";
import { Retry } from "../../base/async/retry.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { Child } from "../../terminal/children.ts";
import { verifyDirectory } from "../../consensus/storage/recovery/inspect.ts";
import {
  checks,
  existingDataDirectory,
  faultLine,
  SERVER_SUBDIRECTORIES,
} from "../../cli/inspect/deno_data_directory.ts";
import { Links } from "./links.ts";
import { ServerExit } from "./outcome.ts";
import type { FaultName } from "./settings.ts";
import { compileShim, ShimControl } from "./shim.ts";
import { SmallDisk } from "./small_disk.ts";

/** The name, addresses and data directory of a server, which are assigned before it starts. */
export interface ServerLocation {
  readonly name: string;
  /**
   * The address on which the server listens. Clients connect to it directly and bypass the proxies.
   */
  readonly address: string;
  /** The address that other servers dial. It belongs to the proxy that can cut the links. */
  readonly advertised: string;
  readonly data: string;
}

export interface Server extends ServerLocation {
  readonly args: readonly string[];
  readonly shim: ShimControl | null;
  readonly disk: SmallDisk | null;
  process: Child;
  /** Resolves when the process listens, and rejects if the process exits first. */
  started: Promise<unknown>;
  /** Whether the server should be running. */
  shouldRun: boolean;
  /** Whether an active fault has reserved the server. */
  isReserved: boolean;
}

/**
 * The size of log segments. It is small, so that logs are trimmed and lagging replicas receive
 * snapshots.
 */
export const SEGMENT_BYTES = "256KiB";
const SMALL_DISK_FAULTS: readonly FaultName[] = ["disk-full", "disk-low"];
const SHIM_FAULTS: readonly FaultName[] = ["slow-disk", "io-error", "clock", "power"];
/** The time that a server may take to shut down cleanly. */
const STOP_TIMEOUT_MS = 30_000;
/** The number of log characters that are shown for a server that exited unexpectedly. */
const MAX_LOG_CHARACTERS = 4_000;
const POLL_MS = 50;
const HIGHEST_PORT = 65_535;

export class Fleet {
  readonly links = new Links();
  readonly servers: Server[] = [];
  /** The faults that are not available on this machine, each with the reason. */
  readonly skipped = new Map<FaultName, string>();
  /** The number of times that each fault had an effect. */
  readonly effectiveFaults = new Map<FaultName, number>();
  private library: string | null = null;
  private starts = 0;
  private closed = false;

  private constructor(
    /** The directory that holds the data and the logs of all servers. */
    readonly root: string,
    private nextPort: number,
    private readonly faults: readonly FaultName[],
  ) {}

  /**
   * Creates a fleet in a new temporary directory whose name contains `name`. Ports are allocated
   * from `port` upwards.
   */
  static async prepare(name: string, port: number, faults: readonly FaultName[]): Promise<Fleet> {
    const root = Deno.makeTempDirSync({ prefix: `trilog-chaos-${name}-` });
    const fleet = new Fleet(root, port, faults);
    Deno.mkdirSync(join(root, "logs"));
    const shimFaults = SHIM_FAULTS.filter((fault) => faults.includes(fault));
    if (shimFaults.length + Number(faults.includes("disk-full")) === 0) return fleet;
    const shim = await compileShim(root);
    if ("path" in shim) fleet.library = shim.path;
    else for (const fault of shimFaults) fleet.skipped.set(fault, shim.unavailableReason);
    return fleet;
  }

  /** The requested faults that are available on this machine. */
  get available(): readonly FaultName[] {
    return this.faults.filter((fault) => !this.skipped.has(fault));
  }

  /** The servers that no fault has reserved. */
  get unreserved(): Server[] {
    return this.servers.filter(({ isReserved }) => !isReserved);
  }

  get names(): string[] {
    return this.servers.map(({ name }) => name);
  }

  /**
   * Allocates a server's name, data directory and a free port. No other server gets that port, so a
   * killed server can restart on it.
   */
  allocate(name: string): ServerLocation {
    const port = freePort(this.nextPort);
    this.nextPort = port + 1;
    const advertised = this.links.add(name, port);
    return { name, address: `127.0.0.1:${port}`, advertised, data: join(this.root, name, "data") };
  }

  /**
   * Starts a `trilog` server at the given location without waiting for it. `extraArgs` holds additional
   * command-line arguments.
   */
  async launch(
    location: ServerLocation,
    program: string,
    extraArgs: readonly string[],
  ): Promise<void> {
    const { name, address, advertised, data } = location;
    const locationArgs = [
      "--id",
      name,
      "--listen",
      address,
      "--advertise",
      advertised,
      "--data",
      data,
    ];
    const directory = join(this.root, location.name);
    Deno.mkdirSync(directory);
    const disk = await this.smallDisk(directory);
    privateFiles().createDirectory(location.data);
    const shim = this.control(location);
    const args = [program, ...locationArgs, ...extraArgs];
    const fields = { ...location, args, shim, disk, shouldRun: true, isReserved: false };
    this.servers.push({ ...fields, ...this.start(fields) });
  }

  /** Starts the servers of one Raft group. Their names begin with the first letter of `program`. */
  async launchPeers(
    program: string,
    count: number,
    extraArgs: readonly string[],
  ): Promise<ServerLocation[]> {
    const locations = Array.from(
      { length: count },
      (_, at) => this.allocate(`${program[0]}${at + 1}`),
    );
    const peers = locations.map(({ name, advertised }) => `${name}=${advertised}`).join(",");
    for (const location of locations) {
      await this.launch(location, program, ["--peers", peers, ...extraArgs]);
    }
    return locations;
  }

  async listening(servers: readonly Server[] = this.servers): Promise<void> {
    await Promise.all(servers.map(({ started }) => started));
  }

  async kill(server: Server): Promise<void> {
    server.shouldRun = false;
    server.process.kill();
    await server.process.ended;
  }

  /** Restarts a server that has exited, with the data that is left on its disk. */
  restart(server: Server): void {
    Object.assign(server, this.start(server));
    server.shouldRun = true;
  }

  /** Throws if a server that should be running has exited. */
  checkRunning(): void {
    const { exitedServer } = this;
    if (exitedServer === undefined) return;
    const state = "it exited unexpectedly:\n" + `${logOf(exitedServer)}`;
    throw new ServerExit(
      exitedServer.process,
      `Cannot continue without ${exitedServer.name}: ${state}`,
    );
  }

  private get exitedServer(): Server | undefined {
    return this.servers.find(({ shouldRun, process }) => shouldRun && !process.isRunning);
  }

  /**
   * Polls until `unmetCondition` resolves with null. Any other result describes the condition that is not
   * yet met. Rejects with `unavailable` after `timeoutMs`, and rejects immediately if a server has
   * exited unexpectedly.
   */
  async waitUntil(
    description: string,
    timeoutMs: number,
    unmetCondition: () => Promise<string | null>,
  ): Promise<void> {
    const attempt = async () => {
      const state = this.exitedServer === undefined ? await unmetCondition() : null;
      if (state !== null) throw new TrilogError("unavailable", state);
    };
    const retry = new Retry(systemClock, systemClock.monotonicMs() + timeoutMs);
    const outcome = await retry.run(attempt, () => POLL_MS);
    if (outcome.kind === "answered") return this.checkRunning();
    const state = `timed out after ${timeoutMs / 1_000} s: ${outcome.error?.message}`;
    throw new TrilogError("unavailable", `Cannot wait for ${description}: ${state}`);
  }

  /** Shuts down every server cleanly and verifies its files. */
  async stopAndVerify(): Promise<void> {
    await Promise.all(this.servers.map((server) => {
      server.shouldRun = false;
      return server.process.stop(systemClock, STOP_TIMEOUT_MS);
    }));
    for (const server of this.servers) {
      const { name, process, data, args: [program] } = server;
      const { code } = await process.ended;
      if (code !== 0) {
        const state = `the server exited with code ${code} instead of 0:\n${logOf(server)}`;
        throw new ServerExit(process, `Cannot stop ${name}: ${state}`);
      }
      const parts = program === "server" ? SERVER_SUBDIRECTORIES : [""];
      const faults = parts
        .flatMap((part) => verifyDirectory(existingDataDirectory(join(data, part)), checks))
        .filter(({ harmless }) => !harmless);
      if (faults.length > 0) {
        const state = faults.map(faultLine).join("\n");
        throw new TrilogError("corrupt", `Cannot verify the files of ${name}: ${state}`);
      }
    }
  }

  /** Kills the remaining servers and releases all resources. The directory is kept. */
  async close(): Promise<void> {
    this.closed = true;
    await Promise.all(this.servers.map((server) => this.kill(server)));
    await this.links.close();
    for (const { shim, disk } of this.servers) {
      shim?.close();
      await disk?.unmount();
    }
  }

  /** Starts the process of a server. Each start gets its own log file. */
  private start({ name, args, shim }: Pick<Server, "name" | "args" | "shim">) {
    if (this.closed) throw new TrilogError("cancelled", `Cannot start ${name}: the run is over`);
    this.starts += 1;
    const logFile = join(this.root, "logs", `${name}.${this.starts}.log`);
    const process = new Child({ id: name, words: args, logFile, ...(shim && { env: shim.env }) });
    const started = process.listening();
    started.catch(ignoreBecause("a server may be killed before it listens"));
    return { process, started };
  }

  private control({ name, data }: ServerLocation): ShimControl | null {
    if (this.library === null) return null;
    const shadow = this.faults.includes("power") ? join(this.root, `${name}.synced`) : null;
    return new ShimControl(this.library, join(this.root, `${name}.control`), data, shadow);
  }

  private async smallDisk(directory: string): Promise<SmallDisk | null> {
    const faults = this.available.filter((fault) => SMALL_DISK_FAULTS.includes(fault));
    if (faults.length === 0) return null;
    const disk = await SmallDisk.mount(directory);
    if (typeof disk !== "string") return disk;
    for (const fault of faults) this.skipped.set(fault, disk);
    return null;
  }
}

/** Returns the end of the log that a server has written since its last start. */
function logOf({ process }: Server): string {
  return Deno.readTextFileSync(process.spec.logFile!).slice(-MAX_LOG_CHARACTERS);
}

/** Returns the first free loopback port at or above `first`. */
function freePort(first: number): number {
  for (let port = first; port <= HIGHEST_PORT; port += 1) {
    try {
      Deno.listen({ hostname: "127.0.0.1", port }).close();
      return port;
    } catch (thrown) {
      // Windows denies the ranges of ports that it reserves for virtual machines.
      const { AddrInUse, PermissionDenied } = Deno.errors;
      if (!(thrown instanceof AddrInUse || thrown instanceof PermissionDenied)) throw thrown;
    }
  }
  throw new TrilogError("address_in_use", "Cannot find a free port: choose another --base-port");
}
