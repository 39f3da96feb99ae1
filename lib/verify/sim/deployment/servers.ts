/**
 * This module defines the machines that run `trilog manager`, `trilog broker` and `trilog server`
 * in a deployment.
 */

import { limits } from "../../../base/limits.ts";
import { Prng } from "../../../base/prng.ts";
import { Access } from "../../../protocol/access/access.ts";
import type { Broker } from "../../../broker/broker.ts";
import { MetadataMachine } from "../../../manager/metadata/machine.ts";
import type { Node } from "../../../consensus/node/node.ts";
import type { ProcessOptions } from "../../../consensus/multiraft/process.ts";
import { SyncTimes, TimedDisk } from "../../../consensus/storage/disks/timed_disk.ts";
import { startBroker } from "../../../server/broker.ts";
import { ClusterApi, type ClusterApiOptions } from "../../../server/cluster_api.ts";
import { type ManagerSettings, type ManagerSizes, startManager } from "../../../server/manager.ts";
import { type CopySigns, ServerRun } from "../../../server/copies/server_run.ts";
import { type ServerOptions, startServer } from "../../../server/server.ts";
import { subDisk } from "../disk/sub_disk.ts";
import { SimHttpAdapter } from "./http.ts";
import type { NodeInfo } from "../../../consensus/raft/types.ts";
import {
  type DeploymentContext,
  identityFrom,
  Machine,
  METADATA_GROUP,
  type Program,
} from "./machine.ts";
import { DEFAULT_LIMITS } from "../../../base/server_limits.ts";
import type {
  WorkGroupCoordinator,
  WorkGroupCoordinatorOptions,
} from "../../../coordinator/jobs/coordinator.ts";
import { MemoryBudget } from "../../../base/load/memory_budget.ts";
import type { RuntimeMemory } from "../../../broker/memory/process_guard.ts";
import type { MessageSource } from "../../../coordinator/jobs/message_source.ts";
import type { Clock } from "../../../base/time/clock.ts";

export class ManagerMachine extends Machine {
  node: Node | null = null;
  metadata = new MetadataMachine();

  protected override launch(options: ProcessOptions): Program {
    const { peers } = this.world;
    const sizes = managerSizes(this.world);
    const settings = managerSettings(this.world);
    const access = new Access(true);
    // A lone manager has no other member that could recall it.
    const node = { ...options, ...timed(options), peers, bootstrap: true };
    const started = startManager(node, settings, access, sizes);
    this.node = started.node;
    this.metadata = started.machine;
    return { server: started.node.process, stop: started.stop };
  }
}

export class BrokerMachine extends Machine {
  broker: Broker | null = null;
  rack = "";
  /** The value of `--public` for the machine's next process. */
  publicAddress = "";
  /**
   * The generator of request ids. It is independent of all others, so that an additional request
   * changes nothing else in a run.
   */
  private readonly requests = new Prng(Number(this.name.slice(1)));
  /** The memory budget of the machine's next process, and the memory that this process seems to use. */
  budget = new MemoryBudget(
    this.world.options.memory?.budgets[Number(this.name.slice(1)) - 1] ?? Infinity,
    this.world.options.memory?.shares,
  );
  runtimeMemory: RuntimeMemory | undefined;
  maxClientBufferBytes: number | undefined;

  protected override launch(options: ProcessOptions): Program {
    const managers = this.world.peers.map(({ address }) => address);
    const broker = startBroker({
      ...options,
      ...timed(options),
      ...this.brokerSettings(),
      maxClientBufferBytes: this.maxClientBufferBytes,
      managers,
    });
    this.broker = broker;
    const { process, access, topics } = broker;
    const api = this.world.options.hasOtherClients
      ? openApi({ process, access, topics, managers })
      : null;
    return {
      server: process,
      async stop() {
        api?.close();
        await broker.stop();
      },
    };
  }

  protected brokerSettings() {
    const { segmentBytes, journalBytes, retentionEveryMs, diskMarginBytes } = this.world.options;
    return {
      segmentBytes,
      journalBytes,
      diskMarginBytes,
      retentionEveryMs,
      limits: { ...DEFAULT_LIMITS, ...this.world.options.limits },
      memory: { budget: this.budget, runtime: this.runtimeMemory },
      marks: this.world.marks,
      afterRound: (coordinator: WorkGroupCoordinator) =>
        this.world.checkCoordinator(this, coordinator),
      observeRounds: (coordinator: WorkGroupCoordinator, options: WorkGroupCoordinatorOptions) => {
        this.world.observeMessages(options.messages);
        this.world.dispatchers.set(options.machine, coordinator);
        return this.world.observeRounds(this, coordinator, options);
      },
      wrapMessages: (source: MessageSource, clock: Clock) => this.world.wrapMessages(source, clock),
      afterBackupDelay: (delayMs: number) => this.world.afterBackupDelay(this, delayMs),
      rack: this.rack,
      publicAddress: this.publicAddress,
      logDirectory: this.name,
      autoCreatesTopics: false,
      newRequestId: () => identityFrom(this.requests),
    };
  }
}

export class ServerMachine extends BrokerMachine {
  metadata = new MetadataMachine();
  /**
   * The value of `--join`. If it is null, the server joins the servers that exist when it starts.
   */
  join: readonly string[] | null = null;
  /** Whether the server began alone, so that its first command line has no `--join`. */
  private beganAlone = false;
  /** Whether it has lost its disk since its cluster grew, and has not been a member again. */
  isWipedFounder = false;
  /**
   * Whether a wiped founder may bootstrap if no recall reaches it in time. The writes that it then
   * acknowledges are lost, so only a run that expects this may allow it.
   */
  mayFoundAgain = false;
  node: Node | null = null;
  api: ClusterApi | null = null;
  /** Lets the server look for a copy. Its syncs would change the timing of the stored plans. */
  copySigns: CopySigns | null = null;
  /** Lets the server record outages. Its entries would change the timing of the stored plans too. */
  recordsOutages = false;
  protected override readonly roots = ["broker", "manager"];

  protected override launch({ disk, ...options }: ProcessOptions): Program {
    for (const root of this.roots) disk.makeDirectory(root);
    disk.syncDirectory("");
    const [broker, manager] = this.roots
      .map((root) => timed({ disk: subDisk(disk, root), clock: options.clock }));
    const run = this.copySigns === null ? undefined : new ServerRun({
      ...options,
      directory: this.name,
      manager: manager.disk,
      brokers: [broker.disk],
      signs: this.copySigns,
      joinsOthers: this.join?.some((address) => address !== this.address) ?? false,
    });
    const started = startServer({
      ...options,
      run,
      disks: { manager, broker },
      ...this.commandLine(),
      manager: {
        ...managerSettings(this.world),
        recordsHistory: true,
        recordsOutages: this.recordsOutages,
      },
      managerSizes: managerSizes(this.world),
      broker: this.brokerSettings(),
      openHttp: (host) => {
        const api = this.api = openApi(host);
        return { stop: () => Promise.resolve(api.close()) };
      },
    });
    ({ node: this.node, metadata: this.metadata, broker: this.broker } = started);
    return { server: started.broker.process, manager: started.node.process, stop: started.stop };
  }

  override wipe(): void {
    this.beganAlone ||= this.join?.length === 0;
    this.isWipedFounder ||= this.beganAlone && this.hasGrown;
    if (this.isWipedFounder) [this.join, this.node] = [null, null];
    super.wipe();
  }

  override heal(): void {
    super.heal();
    if (this.isWipedFounder && !this.isMember && !this.isListed) this.stop("kill");
  }

  private get hasGrown(): boolean {
    return Object.keys(this.node?.replica?.raft.membership.nodes ?? {}).length > 1;
  }

  private get isMember(): boolean {
    return this.node?.process.directory.isMember() === true;
  }

  /** The members dial a server only while they list it, and only at the listed address. */
  private get isListed(): boolean {
    const lists = ({ name, address }: NodeInfo) => name === this.name && address === this.address;
    const membership = this.world.leader(METADATA_GROUP)?.replica.raft.committedMembership;
    return Object.values(membership?.nodes ?? {}).some(lists);
  }

  private commandLine(): Pick<ServerOptions, "join" | "bootstrap"> {
    this.beganAlone ||= this.join?.length === 0;
    if (this.isMember) this.isWipedFounder = false;
    // A replaced machine starts with its first command line, and must be recalled.
    if (this.isWipedFounder && (this.isListed || this.mayFoundAgain)) {
      return { join: [], bootstrap: this.mayFoundAgain ? undefined : false };
    }
    // Otherwise the operator follows the log's advice, because a corrupt log is only rebuilt with `--join`.
    if (this.join?.length === 0 && this.hasGrown) this.join = null;
    const others = this.world.peers.filter(({ name }) => name !== this.name);
    return { join: this.join ?? others.map(({ address }) => address), bootstrap: true };
  }
}

function timed({ disk, clock }: Pick<ProcessOptions, "disk" | "clock">) {
  const syncTimes = new SyncTimes();
  return { disk: new TimedDisk(disk, clock, syncTimes), syncTimes };
}

function managerSettings({ options, marks }: DeploymentContext): ManagerSettings {
  const { liveness, maintenance, groupRetentionMs = 0, startsClosed = false } = options;
  return {
    liveness,
    maintenance,
    marks,
    maxPartitions: limits.defaultPartitions,
    groupRetentionMs,
    startsClosed,
  };
}

/** Serves the HTTP API on the port of a process. */
function openApi(host: Omit<ClusterApiOptions, "hostNames" | "operations">): ClusterApi {
  const api = new ClusterApi({ ...host, hostNames: [], operations: false });
  host.process.mux.register(new SimHttpAdapter(api.handle.bind(api)));
  return api;
}

function managerSizes({ options }: DeploymentContext): ManagerSizes {
  const { checkpointLogBytes } = { ...DEFAULT_LIMITS, ...options.limits };
  return {
    segmentBytes: options.managerSegmentBytes,
    earlyCheckpoints: { minLogBytes: checkpointLogBytes },
    spareBytes: options.managerSpareBytes,
  };
}
