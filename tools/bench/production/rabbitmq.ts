/** This module runs a node of RabbitMQ at each site, with TLS for clients and between the nodes. */

import { dirname, join } from "@std/path";
import { eventually } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { findControl, installedVersion, nodeFiles } from "../peers/rabbitmq.ts";
import { hostOf, SITES } from "../sites/sites.ts";
import { nameOf } from "./network.ts";
import { type Secrets, START_TIMEOUT_MS, type System, USER } from "./system.ts";

const PORT = 5671;

const nodeOf = (site: number) => `rabbit@${nameOf(site)}`;

/** Writes the files of a node, and returns the words that run a program with its variables. */
function configure(directory: string, site: number, secrets: Secrets): string[] {
  const [certificate, key] = [secrets.certificateFile(hostOf(site)), secrets.keyFile(hostOf(site))];
  const linkOptions = join(directory, `${site}.tls`);
  Deno.writeTextFileSync(
    linkOptions,
    `[{server, [{certfile, "${certificate}"}, {keyfile, "${key}"}]},
      {client, [{verify, verify_none}]}].\n`,
  );
  const erlangFlags = `-proto_dist inet_tls -ssl_dist_optfile ${linkOptions}`;
  const variables = {
    HOME: directory,
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: erlangFlags,
    RABBITMQ_CTL_ERL_ARGS: erlangFlags,
    ...nodeFiles(directory, site, SITES.map(nodeOf), [
      "listeners.tcp = none",
      `listeners.ssl.1 = ${hostOf(site)}:${PORT}`,
      `ssl_options.certfile = ${certificate}`,
      `ssl_options.keyfile = ${key}`,
      `default_user = ${USER}`,
      `default_pass = ${secrets.password}`,
    ]),
  };
  return ["env", ...Object.entries(variables).map(([name, value]) => `${name}=${value}`)];
}

/** Returns null if RabbitMQ or its client is not installed. */
export function rabbitmq(): System | null {
  const version = installedVersion();
  const node = findProgram("node with amqplib", ["node"], ["-e", 'require("amqplib")']);
  return version === null || node === null ? null : {
    title: `RabbitMQ ${version}`,
    async start(harness, sites, secrets) {
      const [directory, control] = [harness.temporaryDirectory(), findControl()!];
      Deno.writeTextFileSync(join(directory, ".erlang.cookie"), secrets.password, { mode: 0o600 });
      const prefixes = SITES.map((site) => configure(directory, site, secrets));
      const servers = await Promise.all(sites.map(async (site, at) => {
        // Otherwise the node would start an `epmd` that outlives it.
        site.start("epmd");
        await eventually("epmd", async () => (await site.run(["epmd", "-names"])).code === 0);
        const server = site.start(...prefixes[at], join(dirname(control), "rabbitmq-server"));
        await server.line("stdout", /completed with/, { timeoutMs: START_TIMEOUT_MS });
        return server;
      }));
      // A queue that is declared earlier would have fewer than three replicas.
      await sites[0].runOk([...prefixes[0], control, "await_online_nodes", `${SITES.length}`]);
      return {
        pids: servers.map(({ pid }) => pid),
        target: { kind: "rabbitmq", addresses: [`${hostOf(0)}:${PORT}`] },
      };
    },
  };
}
