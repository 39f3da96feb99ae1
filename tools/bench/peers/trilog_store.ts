/** This module measures the two key-value stores of trilog through the library. */

import { join } from "@std/path";
import { measure } from "../../../lib/cli/bench/measurement.ts";
import { type KeyValueStore, StoreClient } from "../../../lib/client/mod.ts";
import { freeAddress } from "../../harness/harness.ts";
import { type Figures, type Peer, versionOf } from "./peer.ts";

/** The load has as many keys as that on etcd, and values of the same size. */
const KEYS = Array.from({ length: 1_000 }, (_, number) => String(number));
const VALUE = new Uint8Array(100).fill(97);
/** A stall of a busy machine lowers the figures, but must not end the run. */
const PATIENT = { timeoutMs: 60_000 };

/** Sets and then gets keys. Each of the two loads takes about 1.5 seconds. */
export async function measureStore(kv: KeyValueStore, inFlight: number): Promise<Figures> {
  await kv.revision(PATIENT);
  const { signal } = new AbortController();
  const key = (number: number) => KEYS[number % KEYS.length];
  const load = (messages: number) => ({ messages: inFlight > 1 ? messages : 1_500, inFlight });
  const sets = await measure(load(60_000), signal, async (number) => {
    await kv.set(key(number), VALUE, PATIENT);
  });
  const gets = await measure(load(150_000), signal, async (number) => {
    if (await kv.get(key(number), PATIENT) === null) {
      throw new Error(`the key ${key(number)} is missing`);
    }
  });
  return { setPerSecond: sets.perSecond, setP50Ms: sets.p50Ms, getPerSecond: gets.perSecond };
}

/** The store that has three nodes of its own. */
export function trilogKv(binary: string): Peer {
  return {
    name: "trilog kv",
    confirms: "synced",
    isOurs: true,
    version: () => versionOf(binary, "--version"),

    start(harness) {
      const directory = harness.temporaryDirectory();
      const nodes = [0, 1, 2].map(() => freeAddress());
      const peers = nodes.map((address, at) => `n${at}=${address}`).join(",");
      const pids = nodes.map((address, at) => {
        const place = ["--listen", address, "--data", join(directory, String(at))];
        return harness.start("kv", "--id", `n${at}`, ...place, "--peers", peers).pid;
      });
      const client = StoreClient.unconnected({ nodes });
      harness.defer(() => client.close());
      return Promise.resolve({
        pids: () => pids,
        store: (inFlight) => measureStore(client.kv, inFlight),
      });
    },
  };
}
