/** This module connects the terminal of `trilog kv` to the key-value store of a cluster. */

import type { KvBackend } from "../../apps/kv/client.ts";
import { TrilogError } from "../../base/errors.ts";
import { Client } from "../../client/client.ts";
import { ClusterStoreBackend } from "../../client/store/kv_cluster.ts";
import { clientAccess } from "../credentials/caller.ts";
import type { SecretFlags } from "../credentials/secrets.ts";
import type { TlsFlags } from "../credentials/tls_files.ts";

/** A broker that has not answered after this long is assumed to hang, and the leader is looked up. */
const ATTEMPT_MS = 1_500;

/** Returns a transport to a cluster's store. It refuses the commands about a store's own nodes. */
export function openClusterStore(
  flags: SecretFlags & TlsFlags,
  bootstrap: readonly string[],
): KvBackend & { close(): void } {
  const client = Client.unconnected({ bootstrap, ...clientAccess(flags), name: "terminal" });
  const store = new ClusterStoreBackend(client);
  const refuse = () => {
    const message = "the store of a cluster has no nodes of its own; " +
      "use trilog cluster status, trilog explain or trilog cluster move";
    return Promise.reject(new TrilogError("usage", message));
  };
  return {
    get requests() {
      return store.requests;
    },
    command: (command, timeoutMs) => store.command(command, Math.min(timeoutMs, ATTEMPT_MS)),
    query: (query, stale, timeoutMs) => store.query(query, stale, Math.min(timeoutMs, ATTEMPT_MS)),
    watch: (prefix, after, timeoutMs) => store.watch(prefix, after, timeoutMs, false),
    status: refuse,
    statusAt: refuse,
    changeMember: refuse,
    close: () => client.close(),
  };
}
