/** Members of the library run here on virtual time, with the simulator's sockets and disks. */

import { callsOf } from "../../../lib/apps/library/calls.ts";
import { Member } from "../../../lib/apps/library/member.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { Links } from "../../../lib/verify/sim/network/links.ts";
import { SimStreams } from "../../../lib/verify/sim/network/streams.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { ELECTION_TIMEOUT_MS, virtualOptions } from "./virtual_options.ts";
import { Bank } from "./machines.ts";

export class VirtualCluster extends VirtualTime {
  /** The latest run of each member, with its `node`, `process`, `disk`, `lines` and `changes`. */
  runs = {};
  /** The bytes that each connection carries in a millisecond. */
  bytesPerMs = Infinity;
  sentBytes = 0;

  constructor(seed, names = "abc") {
    super(60_000, new Scheduler(100));
    this.names = [...names];
    this.random = new Prng(seed);
    this.links = new Links(new Prng(seed + 1));
    this.streams = new SimStreams(this.links, new Prng(seed + 2));
  }

  /** Returns a cluster whose members have all applied a first command. */
  static async started(seed, machine = undefined) {
    const cluster = new VirtualCluster(seed);
    for (const name of cluster.names) await cluster.start(name, machine);
    for (const name of cluster.names) {
      await cluster.call(name, (node) => node.propose({ account: "ann", cents: 1 }));
    }
    await cluster.run(ELECTION_TIMEOUT_MS);
    return cluster;
  }

  async start(name, machine = (_name) => new Bank(), peers = this.names) {
    const process = new SimProcess(this.scheduler, name);
    const random = new Prng(this.random.nextUint32());
    const disk = this.runs[name]?.disk ?? new SimDisk(process, new Prng(random.nextUint32()));
    disk.attach(process);
    this.links.setPowered(name, true);
    const run = this.runs[name] = { process, disk, lines: [], changes: [], node: null };
    const write = (line) => run.lines.push(line);
    const common = virtualOptions(name, peers, process, write);
    const sockets = this.streams.socketsOf(process);
    const connect = async (address) => this.throttled(await sockets.connect(address), common.clock);
    const options = {
      node: {
        ...common,
        disk,
        sockets: { ...sockets, connect },
        random,
        newIdentity: () => `${random.nextUint32()}`.padStart(16, "0"),
        segmentBytes: 16 * 1024 * 1024,
      },
      machine: () => machine(name),
      onLeader: ({ leader }) => run.changes.push(run.node === null ? "before the start" : leader),
      release: () => Promise.resolve(),
    };
    run.node = await this.call(name, async () => callsOf(await Member.start(options)));
    run.node.closed.catch(() => {});
    return run.node;
  }

  throttled(socket, clock) {
    const write = socket.write.bind(socket);
    socket.write = async (bytes) => {
      const isLimited = this.bytesPerMs < Infinity;
      const part = isLimited ? bytes.subarray(0, 64 * 1024) : bytes;
      if (isLimited) await sleep(clock, part.length / this.bytesPerMs);
      const count = await write(part);
      this.sentBytes += count;
      return count;
    };
    return socket;
  }

  /** Runs `use` inside a member's process, and advances the time until its result is known. */
  call(name, use) {
    const run = this.runs[name];
    const result = Promise.withResolvers();
    run.process.after(0, "call", () => result.resolve((async () => await use(run.node))()));
    return this.settle(result.promise);
  }

  crash(name, kind) {
    if (kind !== "kill") this.links.setPowered(name, false);
    this.runs[name].process.kill();
    this.runs[name].disk.crash(kind);
  }

  status(name) {
    return this.runs[name].node.status();
  }

  /** Returns the leader's name, followed by the others. */
  byRole() {
    const leads = (name) => Number(this.status(name).role === "leader");
    return this.names.toSorted((left, right) => leads(right) - leads(left));
  }
}
