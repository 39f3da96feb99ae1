/** A simulated lone server runs workflows that send messages, and is started on copies of its disk. */

import { assert, assertEquals } from "@std/assert";
import type { Prng } from "../../../lib/base/prng.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { type Disk, withFile } from "../../../lib/consensus/storage/disks/disk.ts";
import { DiskLayer, FileLayer } from "../../../lib/consensus/storage/disks/disk_layer.ts";
import { recoverLoneServer } from "../../../lib/server/copies/copy_recovery.ts";
import { ClientProcess, readAll } from "../../../lib/verify/sim/deployment/clients.ts";
import type { DeploymentOptions } from "../../../lib/verify/sim/deployment/options.ts";
import type { ServerMachine } from "../../../lib/verify/sim/deployment/servers.ts";
import { subDisk } from "../../../lib/verify/sim/disk/sub_disk.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { serversOptions } from "../virtual_servers.ts";

const RUN = "manager/run";
export const NEW_JOBS = 30;

/** The contents of all files at one moment, by path. */
export type Moment = ReadonlyMap<string, Uint8Array>;

export class CopiedServer {
  /** The errors with which the server has refused to start, or has exited. */
  readonly exits: Error[] = [];
  isReliable = true;
  machine!: ServerMachine;
  cluster!: VirtualCluster;
  private readonly births = new WeakMap<object, number>();
  /** The queues that the load has created between the moments, which only a part of a copy may know. */
  private readonly oldQueues: string[] = [];
  private counter = 0;

  static async start(seed: number, overrides: Partial<DeploymentOptions> = {}) {
    const server = new CopiedServer();
    const options = { ...serversOptions(1), hasOracles: false, segmentBytes: 16_384, ...overrides };
    server.cluster = await VirtualCluster.start(seed, options, undefined, ({ deployment }) => {
      server.machine = deployment.brokers[0] as ServerMachine;
      server.machine.copySigns = {
        fileIdentityOf: (name) => server.fileIdentity(`manager/${name}`),
        hasCopiedJournal: () => false,
      };
      deployment.handleExit = (machine, error) => {
        machine.stop("kill");
        server.exits.push(error as Error);
      };
    });
    return server;
  }

  private fileIdentity(path = RUN) {
    const inode = this.machine.disk.inodeOf(path)!;
    if (!this.births.has(inode)) this.births.set(inode, ++this.counter);
    return { bornAtMs: this.births.get(inode)!, inode: "1", isReliable: this.isReliable };
  }

  get offsetRange(): number {
    return this.machine.metadata.state.offsetRange;
  }

  newProgram(): ClientProcess {
    const { deployment, random } = this.cluster;
    return new ClientProcess(deployment, `program-${++this.counter}`, random.fork());
  }

  moment(): Moment {
    const { disk } = this.machine;
    const paths = disk.durableFiles().map(({ path }) => path).filter((path) => disk.exists(path));
    return new Map(paths.map((path) => [path, disk.contentOf(path).cached.slice()]));
  }

  /** Replaces the disk of the stopped server with new files. */
  unpack(files: Moment): void {
    const { disk } = this.machine;
    disk.wipe();
    for (const [path, bytes] of files) {
      disk.makeDirectory(path.slice(0, path.lastIndexOf("/")));
      withFile(disk, path, "create", (file) => file.writeAt(0, bytes));
    }
    disk.flush();
  }

  /** Returns a function that takes the disk back to this moment, as the snapshot of a volume does. */
  snapshot(): () => void {
    const [files, { bornAtMs }] = [this.moment(), this.fileIdentity()];
    return () => {
      this.unpack(files);
      this.births.set(this.machine.disk.inodeOf(RUN)!, bornAtMs);
    };
  }

  recover(): Promise<unknown> {
    return recoverLoneServer(new BlockingDisk(subDisk(this.machine.disk, "manager")));
  }

  /** Starts the server, and applies the remedy if it refuses. Returns whether it has needed that. */
  async startWithRemedy(): Promise<boolean> {
    this.machine.start();
    if (this.machine.running) return false;
    const { message } = this.exits.pop()!;
    assert(message.includes("manager/groups"), message);
    await this.recover();
    this.machine.start();
    return true;
  }

  async untilReady(): Promise<void> {
    const { machine, exits, cluster } = this;
    await cluster.until("the server is ready", () => {
      assertEquals(exits, []);
      return machine.running && machine.broker!.registering === null;
    });
  }

  /**
   * Adds jobs and changes topics, and returns the disk at `count` moments. `between` follows each
   * moment. The load's program ends.
   */
  async momentsUnderLoad(count: number, between = async (_: number) => {}): Promise<Moment[]> {
    const { cluster } = this;
    const program = this.newProgram();
    const invoices = startWorker(program, new Set());
    void (async () => {
      for (;; await sleep(program.clock, 50)) void invoices.add("old").catch(() => {});
    })();
    const moments = [];
    await cluster.run(1_000);
    for (let number = 0; number < count; number += 1) {
      moments.push(this.moment());
      await cluster.settle(runJob(program, `old-${number}`));
      await between(number);
      this.oldQueues.push(`old-${number}`);
      await cluster.settle(program.client.kv.set("key", String(number)));
      await cluster.run(cluster.random.between(200, 1_200));
    }
    program.process.kill();
    return moments;
  }

  /** Checks that new jobs run, that their messages arrive once, and that new topics are empty. */
  async assertWorks(): Promise<void> {
    const { cluster } = this;
    const program = this.newProgram();
    const ran = new Set<string>();
    const invoices = startWorker(program, ran);
    const round = `new-${++this.counter}`;
    const names = Array.from({ length: NEW_JOBS }, (_, number) => `${round}-${number}`).sort();
    const jobs = await cluster.settle(Promise.all(names.map((name) => invoices.add(name))));
    await cluster.settle(Promise.all(jobs.map((job) => job.result())), 300_000);
    assertEquals([...ran].filter((name) => name.startsWith(round)).sort(), names);
    await cluster.run(3_000);
    const { values } = await cluster.settle(readAll(program, "ledger", 0));
    const sent = [...values.values()].map((value) => JSON.parse(value));
    assertEquals(sent.filter((name) => name.startsWith(round)).sort(), names);
    for (const name of names.slice(0, 3)) {
      await cluster.settle(cluster.createTopic(name));
      const end = await cluster.settle(program.client.offset(name, 0, "latest"));
      assertEquals(end, this.offsetRange * 1e12, name);
    }
    for (const name of this.oldQueues) await cluster.settle(runJob(program, name), 300_000);
    await cluster.settle(program.client.kv.set("key", round));
    const { brokers, topics } = this.machine.metadata.state;
    const partitions = [...topics.values()].flatMap((topic) => topic.partitions);
    // The last worker may have just created the topics of its history.
    const served = () => this.machine.broker!.hosting.served().toArray().length;
    await cluster.until("all partitions are served", () => served() === partitions.length, 5_000);
    assertEquals([brokers.size, this.exits], [1, []]);
    program.process.kill();
  }
}

/** Runs one job, which is ordered behind the earlier ones of its queue. */
async function runJob({ client, name }: ClientProcess, queueName: string): Promise<void> {
  const queue = client.queue<string, string>(queueName, { ordered: true });
  queue.process(({ data }) => data, { onError() {} });
  assertEquals(await (await queue.add(name, { key: "key" })).result(), name);
}

function startWorker({ client }: ClientProcess, ran: Set<string>) {
  const ledger = client.queue<string>("ledger");
  const invoices = client.workflow<string, void>("invoices", { version: 1 });
  invoices.process(async (job) => {
    await job.step("book", ({ send }) => send(ledger, job.data));
    ran.add(job.data);
  }, { concurrency: 10, onError() {} });
  return invoices;
}

/**
 * Returns a copy that was made as `tar` makes it. Each directory is listed at some moment, and each of
 * its entries is read at that or a later one, unless it has vanished by then.
 */
export function tornCopy(moments: readonly Moment[], random: Prng): Moment {
  const copy = new Map<string, Uint8Array>();
  const later = (at: number) => random.chance(0.5) ? at : at + random.below(moments.length - at);
  const visit = (path: string, at: number) => {
    const bytes = moments[at].get(path);
    if (bytes !== undefined) return void copy.set(path, bytes);
    const below = moments[at].keys().filter((other) => other.startsWith(`${path}/`));
    const names = new Set(below.map((other) => other.slice(path.length + 1).split("/")[0]));
    for (const name of names) visit(`${path}/${name}`, later(at));
  };
  for (const root of ["manager", "broker"]) visit(root, later(0));
  return copy;
}

/** A simulated disk completes a background sync only for a running process. */
class BlockingDisk extends DiskLayer {
  override open(...parameters: Parameters<Disk["open"]>) {
    const file = new FileLayer(super.open(...parameters));
    file.sync = () => Promise.resolve(file.syncNow());
    return file;
  }
}
