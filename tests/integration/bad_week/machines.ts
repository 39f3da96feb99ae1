/** This module gives each server a machine, whose disk can stall, shrink and lose its data. */

import { assert } from "@std/assert";
import { join } from "@std/path";
import { KEPT_MARGIN } from "../../../lib/protocol/cluster/disk_writers.ts";
import { compileShim, ShimControl } from "../../../lib/verify/chaos/shim.ts";
import { SmallDisk } from "../../../lib/verify/chaos/small_disk.ts";
import { eventually, type Harness, sleep } from "../../../tools/harness/harness.ts";
import { MIB, type Site } from "../restic/site.ts";
import { AS_USER } from "./operator.ts";

export const MEMORY_MIB = 512;
export const PORT = "9001";
const ZONES = ["east", "west", "north"];
/** `explain` reports a disk with less than 1 GiB of free space. */
const FREE_MIB = 2_048;
const MARGIN = { share: 0.05, leastMib: 32 };

export class Machine {
  /** The first command that started its server, which the machine runs again when it boots. */
  bootCommand: string | undefined;
  server;
  /** The name of its server, which chooses one itself if its first command has no `--id`. */
  id: string | undefined;
  private peakMib = 0;

  constructor(
    private readonly harness: Harness,
    private readonly site: Site,
    readonly name: string,
    readonly host: string,
    public zone: string,
    readonly disk: ShimControl,
    private readonly usualFreeMib: number,
  ) {}

  async start(command: string): Promise<void> {
    this.bootCommand ??= command;
    const { cwd } = this.site;
    const env = Object.entries({ ...this.disk.env, PATH: `${cwd}/bin:${Deno.env.get("PATH")}` });
    const words = [...env.map((pair) => pair.join("=")), "bash", "-c", `exec ${command}`];
    this.server = this.harness.startCommand("env", "-C", cwd, ...words);
    await this.server.line("stderr", /^listening on /);
    this.id ??= /--id (\S+)/.exec(command)?.[1] ?? await this.chosenId();
  }

  private chosenId(): Promise<string> {
    return eventually(`the server of ${this.name} to join`, async () => {
      await sleep(1_000);
      const { stdout } = await this.site.execute(
        ["trilog", "cluster", "status", "--json"],
        AS_USER,
      );
      return JSON.parse(stdout).brokers.find(({ address }) => address === `${this.host}:${PORT}`)
        ?.id;
    });
  }

  freeze(): void {
    this.server.signal("SIGSTOP");
  }

  async stop(): Promise<void> {
    this.peakMemoryMib();
    await this.server.terminate();
  }

  kill(): Promise<void> {
    this.peakMemoryMib();
    return this.server.kill();
  }

  /** A cgroup would also count the disk, which is in memory, so the drill checks the peak instead. */
  peakMemoryMib(): number {
    assert(!this.server.exited, `the server of ${this.name} has ended by itself`);
    const status = Deno.readTextFileSync(`/proc/${this.server.pid}/status`);
    this.peakMib = Math.max(this.peakMib, Number(/VmHWM:\s*(\d+)/.exec(status)![1]) / 1_024);
    assert(this.peakMib <= MEMORY_MIB, `the server of ${this.name} has used ${this.peakMib} MiB`);
    return this.peakMib;
  }

  get dataDirectory(): string {
    return join(this.site.cwd, this.name);
  }

  /** Leaves this much to streams, beside the margin that a disk of the resulting size has. */
  async setRoomForStreams(mebibytes: number): Promise<void> {
    const sizeMib = await this.usedBytes() / MIB + mebibytes;
    const marginMib = Math.max(MARGIN.leastMib, sizeMib * MARGIN.share / (1 - MARGIN.share));
    await this.setFreeSpace(Math.ceil(mebibytes + marginMib * KEPT_MARGIN.streams));
  }

  async setFreeSpace(mebibytes = this.usualFreeMib): Promise<void> {
    const options = `remount,size=${await this.usedBytes() + mebibytes * MIB}`;
    await this.site.run(`mount --options-mode ignore -o ${options} ${this.name}`);
  }

  async erase(): Promise<void> {
    await this.site.run(`find ${this.name} -mindepth 1 -delete`);
  }

  private async usedBytes(): Promise<number> {
    return Number(await this.site.run(`df -B1 --output=used ${this.name} | tail -1`));
  }
}

/**
 * The machines have the names, directories and addresses of the production page. Their disks have
 * room for `storedMib` of old data besides.
 */
export async function rentMachines(harness: Harness, site: Site, count: number, storedMib: number) {
  const shim = await compileShim(harness.temporaryDirectory());
  if (!("path" in shim)) throw new Error(`Cannot delay syncs: ${shim.unavailableReason}`);
  const machines: Machine[] = [];
  const freeMib = FREE_MIB + storedMib;
  for (let number = 1; number <= count; number += 1) {
    const data = join(site.cwd, `s${number}`);
    Deno.mkdirSync(data);
    const disk = await SmallDisk.mount(data, `${freeMib}m`);
    if (typeof disk === "string") throw new Error(`Cannot create a disk: ${disk}`);
    harness.defer(() => disk.unmount());
    Deno.chmodSync(data, 0o700);
    const control = new ShimControl(shim.path, harness.temporaryPath("control"), data);
    harness.defer(() => control.close());
    const zone = ZONES[(number - 1) % ZONES.length];
    const [name, host] = [`s${number}`, `127.0.0.${number}`];
    machines.push(new Machine(harness, site, name, host, zone, control, freeMib));
  }
  return machines;
}
