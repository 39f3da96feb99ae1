/**
 * This module connects three network namespaces with wire.c. Many kernels lack netem, and the VDE
 * of ../sites needs six processes, which would compete with the servers for processors.
 */

import { join } from "@std/path";
import { Namespace } from "../../harness/container_network.ts";
import type { Harness, RunningProcess } from "../../harness/harness.ts";
import { outputOf } from "../../harness/programs.ts";
import { hostOf, SITES } from "../sites/sites.ts";

/** The name of a site's host, device and rack. */
export const nameOf = (site: number) => `site${site + 1}`;

export async function compileWire(harness: Harness, sites: number = SITES.length): Promise<string> {
  const program = harness.temporaryPath("wire");
  const source = join(import.meta.dirname!, "wire.c");
  await outputOf(["cc", "-O2", `-DSITES=${sites}`, "-o", program, source]);
  return program;
}

export class Network {
  private constructor(
    readonly sites: readonly Namespace[],
    private readonly wire: RunningProcess,
  ) {}

  /** The links have no delay at first. */
  static async start(harness: Harness, wireProgram: string): Promise<Network> {
    const hosts = SITES.map((site) => `${hostOf(site)} ${nameOf(site)}\n`).join("");
    const sites = SITES.map(() => new Namespace(harness, hosts));
    const pids = await Promise.all(sites.map((site) => site.ready()));
    const network = new Network(sites, sites[0].start(wireProgram));
    await network.setRoundTrip(0);
    for (const site of SITES) {
      const device = nameOf(site);
      await sites[0].runOk(["ip", "link", "set", device, "netns", `${pids[site]}`]);
      await sites[site].runOk(["ip", "address", "add", `${hostOf(site)}/24`, "dev", device]);
      await sites[site].runOk(["ip", "link", "set", device, "mtu", "9000", "up"]);
    }
    for (const warning of network.wire.lines("stderr")) console.error(warning);
    return network;
  }

  async setRoundTrip(ms: number): Promise<void> {
    const from = this.wire.lines("stdout").length;
    await this.wire.write(`${ms}\n`);
    await this.wire.line("stdout", /./, { from });
  }
}
