/** Members of the library run here on the simulator's clocks, sockets and disks, so a seed repeats a run. */

import { callsOf } from "../../../lib/apps/library/calls.ts";
import { Member } from "../../../lib/apps/library/member.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { Links } from "../../../lib/verify/sim/network/links.ts";
import { SimStreams } from "../../../lib/verify/sim/network/streams.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { virtualOptions } from "./virtual_options.ts";

const MICROTASK_ROUNDS = 60;

export class VirtualMembers extends VirtualTime {
  readonly random: Prng;
  readonly links: Links;
  /** Each running member has `node`, `member`, `process`, `disk`, `backups` and perhaps `failure`. */
  readonly running = {};
  readonly lines = [];
  private readonly streams: SimStreams;
  private readonly disks = {};
  private identityCount = 0;

  /** `machineOf` receives the member's name and its process, which a machine can block. */
  constructor(seed, readonly names, private readonly machineOf, private readonly options = {}) {
    super(300_000, new Scheduler(MICROTASK_ROUNDS));
    this.random = new Prng(seed);
    this.links = new Links(this.random.fork());
    this.streams = new SimStreams(this.links, this.random.fork());
  }

  readonly newIdentity = () => `${this.identityCount += 1}`.padStart(16, "0");

  /** Returns a member's disk, which outlasts its processes. */
  diskOf(name): SimDisk {
    return this.disks[name] ??= this.newDisk();
  }

  /** Returns a disk whose process never blocks or dies. */
  newDisk(): SimDisk {
    return new SimDisk(new SimProcess(this.scheduler, "operator"), this.random.fork());
  }

  wipe(name): void {
    delete this.disks[name];
  }

  async start(name, options = {}) {
    const process = new SimProcess(this.scheduler, name);
    const [disk, backups] = [this.diskOf(name), this.newDisk()];
    disk.attach(process);
    const write = (line) => this.lines.push(line);
    const common = virtualOptions(name, this.names, process, write);
    const member = await this.settle(Member.start({
      node: {
        ...common,
        disk,
        sockets: this.streams.socketsOf(process),
        random: this.random.fork(),
        newIdentity: this.newIdentity,
        segmentBytes: 16_384,
        ...this.options,
        ...options,
      },
      machine: () => this.machineOf(name, process),
      release: () => Promise.resolve(),
    }));
    const node = callsOf(member, (file, write) => write(backups, file));
    const running = this.running[name] = { name, node, member, process, disk, backups };
    node.closed.catch((failure) => running.failure = failure);
    return node;
  }

  async startAll(options = {}): Promise<void> {
    for (const name of this.names) await this.start(name, options);
    for (const { node } of this.all) await this.settle(node.read(() => {}));
  }

  get all() {
    return Object.values(this.running);
  }

  withRole(role) {
    return this.all.find(({ node }) => node.status().role === role);
  }

  async stop(name): Promise<void> {
    try {
      await this.settle(this.running[name].node.stop());
    } finally {
      this.kill(name);
    }
  }

  kill(name, how = "kill"): void {
    const { process, disk } = this.running[name];
    delete this.running[name];
    process.kill();
    disk.crash(how);
  }

  /** Lets each member propose until `stop` is called, and records the times of the acknowledgements. */
  startLoad(commandOf, gapMs = 50) {
    const load = { timesMs: [], commands: [], isOver: false, stop: () => load.isOver = true };
    const propose = async ({ node, process }) => {
      while (!load.isOver) {
        const command = commandOf();
        await node.propose(command, { timeoutMs: 60_000 }).then(() => {
          load.timesMs.push(this.nowMs);
          load.commands.push(command);
        }, () => {});
        await new Promise((resolve) => process.after(gapMs, "load", resolve));
      }
    };
    for (const running of this.all) void propose(running);
    return load;
  }
}
