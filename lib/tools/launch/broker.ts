/** Runs `trilog broker` until it is to stop. */

import { TrilogError } from "../../base/errors.ts";
import { parseAddress } from "../../consensus/net/address.ts";
import { prepareBroker, startBroker } from "../../server/broker.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { starterEnded } from "../cli/children.ts";
import type { Context } from "../cli/command.ts";
import { nodeFlags } from "../cli/common_flags.ts";
import { printError } from "../cli/terminal.ts";
import { refuseOtherKind } from "./deno_directory_kind.ts";
import { processOptions, sharesWithHttp } from "./deno_server_setup.ts";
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
  siblings: {
    type: "string",
    help: "ADVERTISED=LISTEN,... of this machine's other processes, which are dialled at LISTEN",
  },
  ...publicFlags,
  ...httpAddressFlags,
  ...brokerFlags,
  ...nodeFlags,
} as const;

export function runBroker(
  { flags, terminal, signal }: Context<typeof brokerCommandFlags>,
): Promise<number> {
  refuseOtherKind("broker", flags.data);
  const addresses = {
    ...publicSettings("trilog broker", flags),
    siblings: parseSiblings(flags.siblings),
  };
  const shares = sharesWithHttp(flags);
  const options = processOptions(flags, (line) => printError(terminal, line), shares);
  const { managers, rack = "", data } = flags;
  return serve(terminal, signal, async (onFatal) => {
    const settings = brokerSettings(flags, data);
    const server = flags.server ?? "";
    const starting = { ...options, ...settings, ...addresses, onFatal, managers, rack, server };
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

/** Reads `--siblings`; throws `usage` or `invalid_argument`. */
function parseSiblings(text: string | undefined): Map<string, string> {
  return new Map((text?.split(",") ?? []).map((pair) => {
    const addresses = pair.split("=");
    if (addresses.length !== 2) {
      const state = `${JSON.stringify(pair)} in --siblings is not ADVERTISED=LISTEN`;
      throw new TrilogError("usage", `Cannot run trilog broker: ${state}`);
    }
    addresses.forEach(parseAddress);
    return [addresses[0], addresses[1]];
  }));
}
