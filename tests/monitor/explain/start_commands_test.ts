/** These tests follow the flags of a server from its metrics to the command that restarts it. */

import { assert, assertEquals } from "@std/assert";
import { resolve } from "@std/path";
import { limits } from "../../../lib/base/limits.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { LOCAL_SHELL } from "../../../lib/base/platform/shells.ts";
import { shellWord } from "../../../lib/base/text/shell_words.ts";
import { flagsMetric } from "../../../lib/cli/server/reported_flags.ts";
import { serverCommandFlags } from "../../../lib/cli/server/server.ts";
import { Recorder } from "../../../lib/monitor/dashboard/recorder.ts";
import {
  joinServerCommand,
  startBrokerCommand,
  startManagerCommand,
} from "../../../lib/monitor/explain/remedies/commands.ts";
import { readRecentHistory } from "../../../lib/monitor/explain/reports/recent_history.ts";
import { broker, cluster } from "../../manager/status_fixture.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { clientOf } from "../dashboard/managers.ts";

const server = broker("m2", { address: "m2:9001" });
const status = cluster({ brokers: [server, broker("m2-2"), broker("m2-3")] });
const SERVER = "--join m1:9001,m2:9001 --data DIR";
const SUCCESSOR = "--join m1:9001,HOST:PORT --data DIR";

/** Returns a flag with the absolute form of a path, which has a drive on Windows. */
function pathFlag(flag: string, path: string): string {
  return `${flag} ${shellWord(resolve(path), LOCAL_SHELL)}`;
}

/** Returns the history that two successive leaders record, of which the second gets no metrics. */
async function historyOf(
  rawFlags: Record<string, string>,
  values = {},
  { busyMs = 0, termMs = 200_000 } = {},
) {
  const clock = new VirtualClock();
  let [term, families] = [1 as number | null, [flagsMetric(serverCommandFlags, values, rawFlags)]];
  const readyMs = clock.monotonicMs() + busyMs;
  const client = clientOf(() => status, (address) => {
    if (address === server.address && clock.monotonicMs() < readyMs) throw new Error("too busy");
    return families;
  });
  const moments: { timeMs: number; seen: string }[] = [];
  for (term of [1, 2]) {
    const recorder = new Recorder({
      ...{ clock, logger: silentLogger, client, term: () => term },
      confirmMajority: () => Promise.resolve(),
      endsWithOutage: () => false,
      status: () => Promise.resolve(status),
      store: (_, seen) => Promise.resolve(moments.push({ timeMs: 0, seen })),
    });
    await clock.run(termMs);
    recorder.stop();
    families = [];
  }
  client.close();
  assert(moments.every(({ seen }) => seen.length <= limits.momentCharacters));
  return await readRecentHistory(() => Promise.resolve({ moments }) as never, 0);
}

Deno.test("the command that restarts a server has the flags with which it ran", async () => {
  const rawFlags = {
    ...{ listen: "0.0.0.0:9001", advertise: "m2:9001", join: "gone:9001", cores: "3" },
    ...{ tlsCert: "my cert.pem", tlsCa: "system", insecure: "1", json: "true" },
  };
  const history = await historyOf(rawFlags, { insecure: true, tokenFile: "/etc/token" });
  assertEquals(
    startBrokerCommand(server, { status, ...history }),
    `trilog server --id m2 --listen 0.0.0.0:9001 ${SERVER} --cores 3 --advertise m2:9001 ` +
      `${pathFlag("--token-file", "/etc/token")} --tls-ca system ` +
      `${pathFlag("--tls-cert", "my cert.pem")} --insecure`,
  );
});

Deno.test("the command that adds a server has the cluster's token and CA, but not its certificate", async () => {
  const rawFlags = { advertise: "m2:9001", tlsCa: "/ca", tlsCert: "/m2.pem", tlsKey: "/m2.key" };
  const history = await historyOf(rawFlags, { tokenFile: "/token" });
  assertEquals(
    joinServerCommand({ status, ...history }, "m2"),
    `trilog server --listen HOST:PORT ${SUCCESSOR} ${pathFlag("--token-file", "/token")} ` +
      `${pathFlag("--tls-ca", "/ca")} --tls-cert FILE --tls-key FILE`,
  );
});

Deno.test("the command that replaces a server keeps its zone", () => {
  const zoned = cluster({ brokers: [{ ...server, rack: "east" }] });
  assertEquals(
    joinServerCommand({ status: zoned }, "m2"),
    `trilog server --listen HOST:PORT ${SUCCESSOR} --rack east`,
  );
});

Deno.test("the flags of a server that misses its first poll are recorded within seconds", async () => {
  const { flags } = await historyOf({ cores: "3" }, {}, { busyMs: 3_000, termMs: 15_000 });
  assertEquals(flags.get("m2"), { cores: "3" });
});

Deno.test("flags that do not fit into one sample of the history are recorded in later ones", async () => {
  const { flags } = await historyOf({ tlsKey: `/${"k".repeat(6_000)}` });
  assertEquals([...flags.keys()].sort(), ["m1", "m2", "m2-2", "m2-3"]);
});

Deno.test("the number of cores is inferred for a server whose flags are not known", () => {
  assertEquals(
    startManagerCommand(server, { status }),
    `trilog server --id m2 --listen m2:9001 ${SERVER} --cores 3`,
  );
});

Deno.test("the command of a server on Windows is quoted for its shells", () => {
  const directories = new Map([["m2", "C:\\Ann Lee\\first\\broker"]]);
  const flags = new Map([["m2", { "token-file": "C:\\token" }]]);
  assertEquals(
    startBrokerCommand(server, { status, directories, flags }).split(" --data ")[1],
    `"C:\\Ann Lee\\first" --token-file C:\\token`,
  );
});
