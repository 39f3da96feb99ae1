/** `trilog manager`: one of the managers of a queue cluster. */

import { resolve } from "node:path";
import { Access } from "../../lib/queue/access/access.ts";
import { ClusterHttp } from "../../lib/server/cluster_http.ts";
import { startManager } from "../../lib/server/manager.ts";
import { defineCommand } from "../../lib/tools/cli/command.ts";
import { nodeFlags } from "../../lib/tools/cli/common_flags.ts";
import { printError } from "../../lib/tools/cli/terminal.ts";
import {
  httpAddressFlags,
  httpSettings,
  managerFlags,
  managerSettings,
} from "../shared/server_flags.ts";
import { checkOwnPeer, processOptions, sharesWithHttp } from "../shared/server_setup.ts";
import { serve } from "../shared/serving.ts";

export const command = defineCommand({
  name: "manager",
  summary: "run a manager of a queue cluster",
  details: "Managers agree on brokers, topics and placements. Any majority of them is enough.",
  examples: [
    "trilog manager --id m1 --listen 127.0.0.1:9001 --data ./m1 --peers m1=127.0.0.1:9001",
    "trilog manager --id m2 --listen 127.0.0.1:9002 --data ./m2" +
    " --peers m1=127.0.0.1:9001,m2=127.0.0.1:9002,m3=127.0.0.1:9003",
  ],
  interruption: "server",
  flags: {
    id: { type: "name", required: true, help: "name of this manager, such as m1" },
    listen: {
      type: "address",
      required: true,
      help: "address for managers, brokers and clients alike; port 0 picks one",
    },
    peers: { type: "members", required: true, help: "every manager, this one included" },
    data: { type: "path", required: true, help: "directory of this manager's own data" },
    ...httpAddressFlags,
    ...managerFlags,
    ...nodeFlags,
  },
  run({ flags, terminal, signal }) {
    checkOwnPeer("trilog manager", flags);
    const place = { directory: resolve(flags.data), http: flags.http ?? "" };
    const settings = { ...managerSettings("trilog manager", flags), place };
    const shares = sharesWithHttp(flags);
    const options = processOptions(flags, (line) => printError(terminal, line), shares);
    const { peers } = flags;
    return serve(terminal, signal, (onFatal) => {
      const access = new Access(false);
      const { node, ready, stop } = startManager({ ...options, peers, onFatal }, settings, access);
      const http = flags.http === undefined ? null : new ClusterHttp({
        ...httpSettings(flags, shares, options.tls),
        process: node.process,
        access,
        managers: [node.address, ...peers.map(({ address }) => address)],
        ready,
      });
      return {
        address: node.address,
        async stop() {
          await http?.stop();
          await stop();
        },
      };
    });
  },
});
