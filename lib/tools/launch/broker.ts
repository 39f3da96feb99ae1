/** Runs `trilog broker` until it is to stop. */

import { TrilogError } from "../../base/errors.ts";
import { prepareBroker, startBroker } from "../../server/broker.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { starterEnded } from "../cli/children.ts";
import type { Context } from "../cli/command.ts";
import { nodeFlags } from "../cli/common_flags.ts";
import { printError } from "../cli/terminal.ts";
import { processOptions, sharesWithHttp } from "./deno_server_setup.ts";
import {
  brokerFlags,
  brokerSettings,
  httpAddressFlags,
  httpSettings,
  rackFlag,
} from "./server_flags.ts";
import { serve } from "./serving.ts";

const STARTER_GONE = "Cannot go on: the server that started this broker has ended";

export const brokerCommandFlags = {
  id: { type: "name", required: true, help: "name of this broker, such as b1" },
  listen: {
    type: "address",
    required: true,
    help: "address for brokers and clients alike; port 0 picks one",
  },
  managers: { type: "addresses", required: true, help: "some managers of the cluster" },
  data: { type: "path", required: true, help: "directory of this broker's own data" },
  rack: rackFlag,
  server: {
    type: "name",
    help: "another broker or server of this machine: no partition has a copy on both",
  },
  ...httpAddressFlags,
  ...brokerFlags,
  ...nodeFlags,
} as const;

export function runBroker(
  { flags, terminal, signal }: Context<typeof brokerCommandFlags>,
): Promise<number> {
  const shares = sharesWithHttp(flags);
  const options = processOptions(flags, (line) => printError(terminal, line), shares);
  const { managers, rack = "", data } = flags;
  return serve(terminal, signal, async (onFatal) => {
    const settings = brokerSettings(flags, data);
    const server = flags.server ?? "";
    const starting = { ...options, ...settings, onFatal, managers, rack, server };
    await prepareBroker(starting);
    const broker = startBroker(starting);
    const http = flags.http === undefined ? null : new ClusterHttp({
      ...httpSettings(flags, shares, options.tls),
      process: broker.process,
      access: broker.access,
      managers,
      isRegistered: () => broker.registering === null,
    });
    starterEnded(terminal).then(() => onFatal(new TrilogError("cancelled", STARTER_GONE)));
    return {
      address: broker.address,
      async stop() {
        await http?.stop();
        await broker.stop();
      },
    };
  });
}
