/** Runs `trilog broker` until it is to stop. */

import { TrilogError } from "../../base/errors.ts";
import { prepareBroker, startBroker } from "../../server/broker.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { starterEnded } from "../cli/children.ts";
import type { Invocation } from "../cli/command.ts";
import type { FlagValues } from "../cli/flags.ts";
import { printError } from "../cli/terminal.ts";
import { processOptions, type ServerFlags, sharesWithHttp } from "./deno_server_setup.ts";
import {
  type brokerFlags,
  brokerSettings,
  type httpAddressFlags,
  httpSettings,
} from "./server_flags.ts";
import { serve } from "./serving.ts";

const STARTER_GONE = "Cannot go on: the server that started this broker has ended";

interface OwnBrokerFlags
  extends ServerFlags, FlagValues<typeof brokerFlags & typeof httpAddressFlags> {
  readonly managers: readonly string[];
  readonly rack: string | undefined;
  readonly server: string | undefined;
}

export function runBroker(
  { flags, terminal, signal }: Invocation<OwnBrokerFlags>,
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
