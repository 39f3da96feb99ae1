/** This module runs a build of trilog with one server at each site, or only at the first. */

import { isSelfExtracting } from "../../harness/forms.ts";
import { eventually, sleep } from "../../harness/harness.ts";
import { outputOf } from "../../harness/programs.ts";
import type { Build } from "../checkouts.ts";
import { addressOf, hostOf, SITES } from "../sites/sites.ts";
import { allocatedBy, WITH_ALLOCATIONS } from "./allocations.ts";
import { nameOf } from "./network.ts";
import { type Secrets, START_TIMEOUT_MS, type System, USER } from "./system.ts";

const POLL_MS = 500;

export const withRack = (title: string) => `${title}, leading rack`;

export async function offersLeadingRack({ program }: Build): Promise<boolean> {
  return (await outputOf([program, "cluster", "--help"])).includes("leader-rack");
}

export function tlsFlags(secrets: Secrets, host: string): string[] {
  const own = ["--tls-cert", secrets.certificateFile(host), "--tls-key", secrets.keyFile(host)];
  return ["--tls-ca", secrets.authorityFile, ...own];
}

export interface Setup {
  /** Whether the application's site leads. */
  readonly hasLeadingRack?: boolean;
  /** Whether the application uses queues without a history. */
  readonly omitsHistory?: boolean;
  /** Whether there is only one server, which is beside the application. */
  readonly isAlone?: boolean;
  /** Whether the application presents the client token instead of logging in as a user. */
  readonly usesToken?: boolean;
  readonly countsAllocations?: boolean;
}

export function trilog({ title, program }: Build, library: string, setup: Setup): System {
  const { hasLeadingRack, omitsHistory = false, isAlone, usesToken, countsAllocations } = setup;
  // Only this form starts an ordinary deno, which is known to read the variables of the count.
  const isCounted = countsAllocations && isSelfExtracting(program);
  const places = isAlone ? [0] : SITES;
  const addresses = places.map(addressOf);
  return {
    title: (hasLeadingRack ? withRack(title) : title) +
      (omitsHistory ? ", queues without a history" : ""),
    async start(harness, sites, secrets) {
      const token = ["--token-file", secrets.tokenFile];
      const servers = places.map((site) =>
        sites[site].start(
          ...isCounted ? WITH_ALLOCATIONS : [],
          ...[program, "server", "--id", `s${site + 1}`, "--rack", nameOf(site)],
          ...["--data", harness.temporaryPath("data"), "--listen", addresses[site]],
          ...isAlone ? [] : ["--join", addresses.join()],
          ...[...token, ...tlsFlags(secrets, hostOf(site))],
        )
      );
      const access = [...token, "--tls-ca", secrets.authorityFile, "--bootstrap", addresses.join()];
      const run = (command: string, input = "") =>
        sites[0].runOk([program, ...command.split(" "), ...access], input);
      // The command waits until any one server may fail, which a lone server never may.
      const untilRedundant = async () => isAlone || await run("cluster status --wait");
      for (const server of servers) {
        await server.line("stderr", /registered/, { timeoutMs: START_TIMEOUT_MS });
      }
      await run("cluster open");
      await untilRedundant();
      if (hasLeadingRack) await run(`cluster leader-rack ${nameOf(0)}`);
      const login: { token?: string } = {};
      if (usesToken) {
        login.token = (await sites[0].runOk([program, "token", "client", ...token])).trim();
      } else {
        await run("user add root --admin", secrets.password);
        await run(`user add ${USER}`, secrets.password);
        await run(`grant ${USER} admin jobs-*`);
      }
      const leadersOf = async () => JSON.parse(await run("cluster leader-rack --json"));
      // Earlier builds have no near racks.
      const follows = !isAlone && !hasLeadingRack && "nearRacks" in await leadersOf();
      const hasFollowed = async () => {
        const { partitions } = JSON.parse(await run("cluster status --json"));
        return partitions.every(({ topic, leader }: { topic: string; leader: string }) =>
          !/^jobs-\d+$/.test(topic) || leader === "s1"
        );
      };
      return {
        ...follows && { hasFollowed },
        pids: servers.map(({ pid }) => pid),
        target: { kind: "trilog", addresses, library, omitsHistory, ...login },
        async settle() {
          await untilRedundant();
          if (!hasLeadingRack) return;
          await eventually("all leaders in the leading rack", async () => {
            await sleep(POLL_MS);
            const { partitions, ledInRack } = await leadersOf();
            return partitions > 0 && ledInRack === partitions;
          }, START_TIMEOUT_MS);
        },
        async allocatedBytes() {
          if (!isCounted) return NaN;
          return (await Promise.all(servers.map(allocatedBy))).reduce((sum, bytes) => sum + bytes);
        },
      };
    },
  };
}
