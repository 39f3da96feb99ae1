/**
 * This module defines one machine of a simulated deployment. The machine's disk, clocks and address
 * outlive its successive processes. Each process runs production code: a complete `Node` with the
 * manager role, a complete `Broker`, or both.
 */

import { SERVED_LEVEL } from "../../../base/levels.ts";
import { createLogger, type Logger, silentLogger } from "../../../base/logging/logger.ts";
import { hexOf } from "../../../base/encoding/bytes.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import { Host, type HostOptions } from "../../../consensus/multiraft/host.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { type GroupDirectory, listGroups } from "../../../consensus/storage/directory/groups.ts";
import { joinPath, SPARE_FILE } from "../../../consensus/storage/directory/layout.ts";
import type { NodeInfo } from "../../../consensus/raft/types.ts";
import type { ProcessOptions, ServerProcess } from "../../../consensus/multiraft/process.ts";
import type { CrashKind } from "../disk/disk.ts";
import { describeDataLostByWrite } from "../disk/journal_audit.ts";
import type { Links } from "../network/links.ts";
import { frameText } from "../network/frame_text.ts";
import { type AttemptHook, type OperationHook, processDisk } from "../disk/process_disk.ts";
import { type MachineWorld, SimMachine } from "../sim_machine.ts";
import type { SimStreams } from "../network/streams.ts";
import { subDisk } from "../disk/sub_disk.ts";
import type { DeploymentOptions } from "./options.ts";
import { type Oracles, WatchedHost } from "./watched_host.ts";
import type { GroupMachine } from "../../../coordinator/machine.ts";
import type { Marks } from "../../../base/marks.ts";
import type {
  RoundObserver,
  WorkGroupCoordinator,
  WorkGroupCoordinatorOptions,
} from "../../../coordinator/jobs/coordinator.ts";
import type { MessageSource } from "../../../coordinator/jobs/message_source.ts";
import type { Clock } from "../../../base/time/clock.ts";

/** The name of the managers' Raft group. */
export const METADATA_GROUP = "metadata";

/** The parts of the simulation that a machine uses. */
export interface DeploymentContext extends MachineWorld<Machine> {
  readonly streams: SimStreams;
  readonly links: Links;
  readonly options: DeploymentOptions;
  readonly oracles: Oracles;
  readonly marks: Marks;
  afterBackupDelay(machine: Machine, delayMs: number): void;
  readonly dispatchers: WeakMap<GroupMachine, WorkGroupCoordinator>;
  /** Called after each dispatch round of a machine. */
  checkCoordinator(machine: Machine, coordinator: WorkGroupCoordinator): void;
  /** Called with each new coordinator of a machine. */
  observeRounds(
    machine: Machine,
    coordinator: WorkGroupCoordinator,
    options: WorkGroupCoordinatorOptions,
  ): RoundObserver | undefined;
  /** Called with the source through which each new coordinator reads and sends messages. */
  observeMessages(source: MessageSource): void;
  /** Returns the source that a new coordinator uses in place of its own. */
  wrapMessages(source: MessageSource, clock: Clock): MessageSource;
  leader(group: string): { readonly replica: Replica } | null;
  /** The current managers, as an operator would list them on a command line. */
  readonly peers: readonly NodeInfo[];
  /**
   * Returns the name of the machine whose disk has the given identity, or the identity itself if
   * there is none.
   */
  nameOf(replicaId: string): string;
}

/** The server program that is running on a machine. */
export interface Program {
  readonly server: ServerProcess;
  /**
   * The manager of a process that runs both a manager and a broker. In such a process, `server` is
   * the broker.
   */
  readonly manager?: ServerProcess;
  /** Shuts down as on SIGTERM. */
  stop(): Promise<void>;
}

export abstract class Machine extends SimMachine {
  private program: Program | null = null;
  private staysDown = false;
  /** The groups that a fault may have damaged. `*` stands for the whole disk. */
  readonly damaged = new Set<string>();
  /** The damaged groups whose files still exist but are corrupt. */
  readonly corrupted = new Set<string>();
  /**
   * For each group that was ever opened on this machine, the number of times that its replica
   * started empty.
   */
  readonly incarnations = new Map<string, number>();
  /** The identity that the disk had when a process last ran on it. */
  lastReplicaId: string | null = null;
  /** The last identity of the manager, if the machine runs one next to its broker. */
  private lastManagerId: string | null = null;
  /** The data directories on the disk. The first one belongs to `server`. */
  protected readonly roots: readonly string[] = [""];
  /**
   * The machine's state in the cluster. A `spare` has not joined yet, a `leaving` machine may be
   * removed, and a `gone` machine has been removed.
   */
  lifecycle: "spare" | "member" | "leaving" | "gone" = "member";
  /** The number of consecutive starts that failed because of the disk's contents. */
  failedStarts = 0;
  /** Called after each disk operation of the machine's processes. It may kill the process. */
  onOperation: OperationHook | null = null;
  /** Called before each disk operation. It may make the operation fail. */
  beforeOperation: AttemptHook | null = null;
  /** The highest feature level that the machine's next process supports. */
  maxLevel: number;
  /**
   * Called after `onOperation` for the current process only. It kills the process at a chosen disk
   * operation.
   */
  crashPoint: OperationHook | null = null;

  constructor(
    name: string,
    /** The address on which the machine's next process listens. */
    public address: string,
    protected readonly world: DeploymentContext,
    random: Prng,
  ) {
    super(name, world, world.options, random);
    this.maxLevel = world.options.isUpgraded ? SERVED_LEVEL : world.options.newLevel;
    if (world.options.hasOracles) {
      this.disk.onWrite = (path, position) => this.auditJournal(path, position);
    }
  }

  /**
   * Starts the production program with the given resources. Throws if the program refuses to start.
   */
  protected abstract launch(options: ProcessOptions): Program;

  override get running(): boolean {
    return this.program !== null && this.process.alive;
  }

  /** The server of the current process, or null while the machine is down. */
  get server(): ServerProcess | null {
    return this.running ? this.program!.server : null;
  }

  get host(): Host | null {
    return this.server?.host ?? null;
  }

  /** The identity of the current disk contents, or null while the machine is down. */
  get replicaId(): string | null {
    return this.server?.directory.replicaId ?? null;
  }

  /** Returns the running manager or broker that is responsible for the replica of a group. */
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

  /** Returns the identity that the machine had in a group when a process last ran. */
  lastIdIn(group: string): string | null {
    return (group === METADATA_GROUP ? this.lastManagerId : null) ?? this.lastReplicaId;
  }

  /** Returns the groups on the disk, with paths relative to the disk's root. */
  storedGroups(): GroupDirectory[] {
    return this.roots.flatMap((root) =>
      listGroups(subDisk(this.disk, root))
        .map((group) => ({ ...group, directory: joinPath(root, group.directory) }))
    );
  }

  /** Lists `path` in every data directory. The returned paths are relative to the disk's root. */
  listAll(path: string): string[] {
    return this.roots.map((root) => joinPath(root, path))
      .flatMap((directory) => this.disk.list(directory).map((name) => joinPath(directory, name)));
  }

  /** Whether its broker stores enough to have reserved space for cleanup. */
  get hasSpareFile(): boolean {
    return this.roots.some((root) => this.disk.exists(joinPath(root, SPARE_FILE)));
  }

  /** Lets the spare file survive power losses, as one does that is older than half a minute. */
  ageSpareFile(): void {
    for (const root of this.roots) this.disk.writtenBack.add(joinPath(root, SPARE_FILE));
  }

  /** Stops the machine until {@link bringBack}, even if an earlier fault has scheduled a start. */
  keepDown(kind: CrashKind): void {
    this.staysDown = true;
    this.stop(kind);
  }

  bringBack(): void {
    this.staysDown = false;
    this.start();
  }

  start(): void {
    if (this.staysDown) return;
    if (this.process.alive || this.lifecycle === "spare" || this.lifecycle === "gone") return;
    const { links, streams, options: { heartbeatMs, electionTimeoutMs } } = this.world;
    this.crashPoint = null;
    const process = this.newProcess();
    links.setPowered(this.name, true);
    const sockets = streams.socketsOf(process);
    const afterOperation: OperationHook = (operation, path) => {
      this.onOperation?.(operation, path);
      this.crashPoint?.(operation, path);
    };
    try {
      const options: ProcessOptions = {
        heartbeatMs,
        electionTimeoutMs,
        name: this.name,
        listen: this.address,
        token: this.world.options.token ?? "",
        openToClients: true,
        maxLevel: this.maxLevel,
        disk: processDisk(
          this.disk,
          process,
          afterOperation,
          (...attempt) => this.beforeOperation?.(...attempt),
        ),
        clock: this.clock,
        random: this.random.fork(),
        logger: this.logger(),
        newIdentity: () => identityFrom(this.random),
        sockets,
        onFatal: (error) => this.exit(error, process),
        newHost: (options) => this.newHost(options),
      };
      this.program = this.disk.duringStart(() => this.launch(options));
      this.lastReplicaId = this.program.server.directory.replicaId;
      this.lastManagerId = this.program.manager?.directory.replicaId ?? null;
      this.failedStarts = 0;
    } catch (thrown) {
      this.failedStarts += 1;
      // A process that was killed during startup unwinds with the error that its disk threw.
      this.exit(thrown, process);
    }
  }

  private newHost(options: HostOptions): Host {
    if (!this.world.options.hasOracles) return new Host(options);
    return new WatchedHost(options, {
      oracles: this.world.oracles,
      clock: this.clock,
      onPromiseSent: () => this.triggerPromiseFault(),
      onSend: (to, group, body) => this.traceFrame(to, group, body),
      mayBeCorrupt: (group) => this.corrupted.has("*") || this.corrupted.has(group),
      incarnations: this.incarnations,
    });
  }

  override stop(kind: CrashKind): void {
    if (kind !== "kill") this.world.links.setPowered(this.name, false);
    super.stop(kind);
  }

  override wipe(): void {
    this.disk.wipe();
    this.lastReplicaId = this.lastManagerId = null;
    this.damaged.clear();
    this.corrupted.clear();
  }

  /** Makes the next process listen on another port. */
  changeAddress(): void {
    const at = this.address.lastIndexOf(":") + 1;
    this.address = `${this.address.slice(0, at)}${Number(this.address.slice(at)) + 1}`;
  }

  /** Shuts down as on SIGTERM. The process has exited when the promise resolves. */
  async stopGracefully(): Promise<void> {
    const { process, program } = this;
    if (program === null || !process.alive) return;
    await program.stop();
    if (process.alive) this.stop("kill");
  }

  /** Ends all faults of the machine, and also upgrades a server that runs an earlier build. */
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
    const lost = describeDataLostByWrite(this.disk, owner, path, position, this.roots[0]);
    if (lost !== null) this.world.oracles.of(`journal of ${this.name}`).recordViolation(lost);
  }

  protected override unload(): void {
    this.program = null;
  }

  /** Adds an outgoing frame to the trace, if the run is traced. */
  private traceFrame(to: string, group: string, body: Packable): void {
    const { scheduler } = this.world;
    if (!scheduler.isTraced) return;
    scheduler.addTraceLine(`send ${this.name}>${this.world.nameOf(to)} ${frameText(group, body)}`);
  }

  /**
   * Returns a logger that writes to the trace if the run is traced, and discards its output
   * otherwise.
   */
  private logger(): Logger {
    const { scheduler } = this.world;
    if (!scheduler.isTraced) return silentLogger;
    return createLogger({
      level: "debug",
      format: "text",
      clock: this.clock,
      write: (line) =>
        scheduler.addTraceLine(`log ${this.name} ${line.slice(LOG_TIME_CHARACTERS)}`),
    });
  }
}

/** The length of the timestamp at the beginning of a log line. */
const LOG_TIME_CHARACTERS = "2024-01-01T00:00:00.000Z ".length;

/** Returns 16 hexadecimal digits, in the format of `randomIdentity`. */
export function identityFrom(random: Prng): string {
  return hexOf(Uint8Array.from({ length: 8 }, () => random.below(256)));
}
