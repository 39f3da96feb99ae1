/**
 * One machine of a simulated deployment: disk, clocks and address outlive the processes that run
 * on it one after the other. What runs is what production runs: a whole `Node` with the manager
 * role on it, a whole `Broker`, or both.
 */

import { createLogger, type Logger, silentLogger } from "../../../base/logger.ts";
import { hexOf } from "../../../base/bytes.ts";
import type { Packable } from "../../../base/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Host } from "../../../consensus/multiraft/host.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { type GroupDirectory, listGroups } from "../../../consensus/storage/groups.ts";
import { joinPath } from "../../../consensus/storage/layout.ts";
import type { NodeInfo } from "../../../consensus/raft/types.ts";
import type { ProcessOptions, ServerProcess } from "../../../consensus/multiraft/process.ts";
import type { CrashKind } from "../disk.ts";
import { lostByWrite } from "../journal_audit.ts";
import type { Links } from "../links.ts";
import { frameText } from "../frame_text.ts";
import { type AttemptHook, type OperationHook, processDisk } from "../process_disk.ts";
import { type MachineWorld, SimMachine } from "../sim_machine.ts";
import type { SimStreams } from "../streams.ts";
import { subDisk } from "../sub_disk.ts";
import type { DeploymentOptions } from "./options.ts";
import { type Oracles, WatchedHost } from "./watched_host.ts";

/** Raft group of the managers. */
export const METADATA_GROUP = "metadata";

/** What a machine shares with the rest of the simulation. */
export interface Surroundings extends MachineWorld<Machine> {
  readonly streams: SimStreams;
  readonly links: Links;
  readonly options: DeploymentOptions;
  readonly oracles: Oracles;
  /** The managers as an operator writes them into a command line at present. */
  readonly peers: readonly NodeInfo[];
  /** The machine whose disk has an identity, by its name; else the identity itself. */
  nameOf(replicaId: string): string;
}

/** A running server: what a machine's program is made of. */
export interface Program {
  readonly server: ServerProcess;
  /** The manager beside a broker, which is the `server` then. */
  readonly manager?: ServerProcess;
  /** Ends as on SIGTERM. */
  stop(): Promise<void>;
}

export abstract class Machine extends SimMachine {
  private program: Program | null = null;
  /** Groups that a fault may have damaged, and `*` for everything on the disk. */
  readonly damaged = new Set<string>();
  /** Those of them whose files are there, with other bytes than were written. */
  readonly rotted = new Set<string>();
  /** How often a replica of each group that was ever open here began blank. */
  readonly lives = new Map<string, number>();
  /** Identity of the disk content when a process last ran on it. */
  lastReplicaId: string | null = null;
  /** The same of a manager beside its broker. */
  private lastManagerId: string | null = null;
  /** Its data directories on the disk: that of the `server` first. */
  protected readonly roots: readonly string[] = [""];
  /** `spare`: it has not joined yet. `leaving`: its broker may be removed. `gone`: it was. */
  part: "spare" | "member" | "leaving" | "gone" = "member";
  /** Starts that failed, one after the other, because of what the disk holds. */
  failedStarts = 0;
  /** Called with each disk operation of its processes; it may end the process. */
  onOperation: OperationHook | null = null;
  /** Called before each of them; it may have the operation fail. */
  beforeOperation: AttemptHook | null = null;
  /** The highest level that its next process knows. */
  maxLevel: number;
  /** Called after `onOperation`, until the process ends: it ends the process at one of them. */
  crashPoint: OperationHook | null = null;

  constructor(
    name: string,
    /** Where the machine's next process listens. */
    public address: string,
    protected readonly world: Surroundings,
    random: Prng,
  ) {
    super(name, world, world.options, random);
    this.maxLevel = world.options.isUpgraded ? world.options.oldLevel : world.options.newLevel;
    this.disk.onWrite = (path, position) => this.auditJournal(path, position);
  }

  /** Starts the production program on what the process has; throws where it refuses to start. */
  protected abstract launch(options: ProcessOptions): Program;

  override get running(): boolean {
    return this.program !== null && this.process.alive;
  }

  /** The process's server; null while it is down. */
  get server(): ServerProcess | null {
    return this.running ? this.program!.server : null;
  }

  get host(): Host | null {
    return this.server?.host ?? null;
  }

  /** Identity of the present disk content; null while the process is down. */
  get replicaId(): string | null {
    return this.server?.directory.replicaId ?? null;
  }

  /** The running part that has the replica of a group, or would have it. */
  serverOf(group: string): ServerProcess | null {
    if (!this.running) return null;
    const { server, manager = server } = this.program!;
    return group === METADATA_GROUP ? manager : server;
  }

  replica(group: string): Replica | undefined {
    return this.serverOf(group)?.host.replica(group);
  }

  replicas(): Replica[] {
    if (!this.running) return [];
    const { server, manager } = this.program!;
    return [...server.host.replicas(), ...manager?.host.replicas() ?? []];
  }

  /** Its identity in a group when a process last ran. */
  lastIdIn(group: string): string | null {
    return (group === METADATA_GROUP ? this.lastManagerId : null) ?? this.lastReplicaId;
  }

  /** The groups on its disk, with paths from the disk's root. */
  storedGroups(): GroupDirectory[] {
    return this.roots.flatMap((root) =>
      listGroups(subDisk(this.disk, root))
        .map((group) => ({ ...group, directory: joinPath(root, group.directory) }))
    );
  }

  /** What the data directories have in `path`, with paths from the disk's root. */
  listAll(path: string): string[] {
    return this.roots.map((root) => joinPath(root, path))
      .flatMap((directory) => this.disk.list(directory).map((name) => joinPath(directory, name)));
  }

  start(): void {
    if (this.process.alive || this.part === "spare" || this.part === "gone") return;
    const { links, streams, options: { heartbeatMs, electionTimeoutMs } } = this.world;
    this.crashPoint = null;
    const process = this.newProcess();
    links.setUp(this.name, true);
    const sockets = streams.socketsOf(process);
    const done: OperationHook = (operation, path) => {
      this.onOperation?.(operation, path);
      this.crashPoint?.(operation, path);
    };
    try {
      this.program = this.launch({
        heartbeatMs,
        electionTimeoutMs,
        name: this.name,
        listen: this.address,
        token: "",
        maxLevel: this.maxLevel,
        disk: processDisk(
          this.disk,
          process,
          done,
          (...attempt) => this.beforeOperation?.(...attempt),
        ),
        clock: this.clock,
        random: this.random.fork(),
        logger: this.logger(),
        newIdentity: () => identityFrom(this.random),
        sockets,
        onFatal: (error) => this.exit(error, process),
        newHost: (options) =>
          new WatchedHost(options, {
            oracles: this.world.oracles,
            clock: this.clock,
            promised: () => this.promised(),
            sending: (to, group, body) => this.noteFrame(to, group, body),
            mayHaveRotted: (group) => this.rotted.has("*") || this.rotted.has(group),
            lives: this.lives,
          }),
      });
      this.lastReplicaId = this.program.server.directory.replicaId;
      this.lastManagerId = this.program.manager?.directory.replicaId ?? null;
      this.failedStarts = 0;
    } catch (thrown) {
      this.failedStarts += 1;
      // A process that was made to die while it started unwinds with whatever its disk said.
      this.exit(thrown, process);
    }
  }

  override stop(kind: CrashKind): void {
    if (kind !== "kill") this.world.links.setUp(this.name, false);
    super.stop(kind);
  }

  override wipe(): void {
    this.disk.wipe();
    this.lastReplicaId = this.lastManagerId = null;
    this.damaged.clear();
    this.rotted.clear();
  }

  /** The next process listens at another port. */
  changeAddress(): void {
    const at = this.address.lastIndexOf(":") + 1;
    this.address = `${this.address.slice(0, at)}${Number(this.address.slice(at)) + 1}`;
  }

  /** Ends as on SIGTERM; the process is gone when that is over. */
  async stopGracefully(): Promise<void> {
    const { process, program } = this;
    if (program === null || !process.alive) return;
    await program.stop();
    if (process.alive) this.stop("kill");
  }

  /** A server of an earlier build is replaced, too. */
  override heal(): void {
    this.onPromise = this.crashPoint = null;
    super.heal();
    if (this.maxLevel >= this.world.options.newLevel) return;
    this.maxLevel = this.world.options.newLevel;
    this.stop("kill");
  }

  private auditJournal(path: string, position: number): void {
    const owner = this.program?.server.directory;
    if (owner === undefined || this.damaged.size > 0) return;
    const lost = lostByWrite(this.disk, owner, path, position, this.roots[0]);
    if (lost !== null) this.world.oracles.of(`journal of ${this.name}`).breaks(lost);
  }

  protected override unload(): void {
    this.program = null;
  }

  /** Where a run is traced, every frame that leaves is part of the trace. */
  private noteFrame(to: string, group: string, body: Packable): void {
    const { scheduler } = this.world;
    if (!scheduler.traced) return;
    scheduler.note(`send ${this.name}>${this.world.nameOf(to)} ${frameText(group, body)}`);
  }

  /** Where a run is traced, what the processes log is part of the trace. */
  private logger(): Logger {
    const { scheduler } = this.world;
    if (!scheduler.traced) return silentLogger;
    return createLogger({
      level: "debug",
      format: "text",
      clock: this.clock,
      write: (line) => scheduler.note(`log ${this.name} ${line.slice(LOG_TIME_CHARACTERS)}`),
    });
  }
}

/** The date that begins a log line. */
const LOG_TIME_CHARACTERS = "2024-01-01T00:00:00.000Z ".length;

/** 16 hexadecimal digits, as `randomIdentity` gives them. */
export function identityFrom(random: Prng): string {
  return hexOf(Uint8Array.from({ length: 8 }, () => random.below(256)));
}
