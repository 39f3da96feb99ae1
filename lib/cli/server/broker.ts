/** This module implements `trilog broker`, which runs a broker until it is stopped. */

import { TrilogError } from "../../base/errors.ts";
import { parseAddress } from "../../consensus/net/addresses/address.ts";
import { prepareBroker, startBroker } from "../../server/broker.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { parentExited } from "../../terminal/children.ts";
import type { Context } from "../../terminal/command.ts";
import { nodeFlags } from "../../terminal/common_flags.ts";
import { printError } from "../../terminal/terminal.ts";
import { exitStatus } from "../../terminal/program.ts";
import { withDirectoryAdvice } from "./default_checks.ts";
import { prepareStart } from "./deno_default_start.ts";
import { planNode } from "./node_defaults.ts";
import { deviceOf } from "../../consensus/storage/disks/deno_disk.ts";
import { descriptorBudget, processOptions, restrictBroker } from "./deno_server_setup.ts";
import { flagsMetric } from "./reported_flags.ts";
import {
  brokerFlags,
  brokerSettings,
  httpAddressFlags,
  httpSettings,
  publicFlags,
  publicSettings,
  rackFlag,
} from "./server_flags.ts";
import { serve } from "./serving.ts";
import { processMemory } from "./deno_memory.ts";

const PARENT_EXITED = "Cannot continue: the server that started this broker has exited";

export const brokerCommandFlags = {
  id: { type: "name", help: "name of this broker; b1 to b90 need no other flag" },
  listen: {
    type: "address",
    help: "address to listen on for brokers and clients; port 0 picks a free port (default: " +
      "127.0.0.1:9101 for b1 and so on, if the managers are on this machine)",
  },
  managers: {
    type: "addresses",
    help: "addresses of one or more of the cluster's managers (default: 127.0.0.1:9001 to 9003)",
  },
  data: { type: "path", help: "directory for this broker's data (default: trilog-NAME)" },
  rack: rackFlag,
  server: {
    type: "name",
    help: "name of another broker or server on this machine; the two never hold replicas " +
      "of the same partition",
  },
  siblings: {
    type: "string",
    help: "address pairs ADVERTISED=LISTEN,... of other trilog processes on this machine; this " +
      "broker connects to LISTEN instead of ADVERTISED",
  },
  ...publicFlags,
  ...httpAddressFlags,
  ...brokerFlags,
  ...nodeFlags,
} as const;

export async function runBroker(context: Context<typeof brokerCommandFlags>): Promise<number> {
  const { rawFlags, terminal, signal } = context;
  const plan = planNode("broker", context.flags);
  const { id, listen, data } = plan;
  const flags = { ...context.flags, id, listen, data };
  if (await prepareStart(plan, flags.http, context) === null) return exitStatus.done;
  const addresses = {
    ...publicSettings("trilog broker", flags),
    siblings: parseSiblings(flags.siblings),
  };
  const descriptorShares = descriptorBudget(flags);
  const options = processOptions(flags, (line) => printError(terminal, line), descriptorShares, [
    flagsMetric(brokerCommandFlags, flags, rawFlags),
  ]);
  const { makeRoomForBody, ...memory } = processMemory(flags.memory, 1, options.logger);
  restrictBroker({ startsBrokers: false });
  const { rack = "" } = flags;
  const managers = plan.peers.map(({ address }) => address);
  return await serve(terminal, signal, async (fail) => {
    const onFatal = (error: unknown) => fail(withDirectoryAdvice(plan, error));
    const server = flags.server ?? "";
    const isCore = server !== "" && addresses.siblings.size > 0;
    const diskSharing = isCore ? { device: deviceOf(data) } : undefined;
    const settings = { ...brokerSettings(flags, data), ...memory, diskSharing };
    const startOptions = { ...options, ...settings, ...addresses, onFatal, managers, rack, server };
    await prepareBroker(startOptions);
    const broker = startBroker(startOptions);
    const http = flags.http === undefined ? null : new ClusterHttp({
      ...httpSettings(flags, descriptorShares, options.tls),
      makeRoomForBody,
      process: broker.process,
      access: broker.access,
      topics: broker.topics,
      witness: broker,
      managers,
      isRegistered: () => broker.registering === null,
    });
    parentExited(terminal).then(() => onFatal(new TrilogError("cancelled", PARENT_EXITED)));
    return {
      address: broker.address,
      loopDelay: broker.process.loopDelay,
      async stop() {
        await http?.stop();
        await broker.stop();
      },
    };
  });
}

/** Parses `--siblings`. Throws `usage` or `invalid_argument`. */
function parseSiblings(text: string | undefined): Map<string, string> {
  return new Map((text?.split(",") ?? []).map((pair) => {
    const addresses = pair.split("=");
    if (addresses.length !== 2) {
      const reason = `${
        JSON.stringify(pair)
      } in --siblings does not have the form ADVERTISED=LISTEN`;
      throw new TrilogError("usage", `Cannot run trilog broker: ${reason}`);
    }
    addresses.forEach(parseAddress);
    return [addresses[0], addresses[1]];
  }));
}
