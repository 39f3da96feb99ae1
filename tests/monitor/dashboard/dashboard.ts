/** The tests send requests to the dashboard of a simulated cluster. */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { ClusterApi } from "../../../lib/server/cluster_api.ts";
import type { VirtualCluster } from "../../support/virtual_cluster.ts";

/** Returns a function that sends a request such as `GET /dashboard/history` to the first manager. */
export function apiOf(cluster: VirtualCluster) {
  const [{ server: process, address }] = cluster.deployment.managers;
  const options = { access: new Access(true), managers: [address], hostNames: [] };
  const api = new ClusterApi({ ...options, process, operations: true });
  return async (route: string, fields?: object) => {
    const [method, path, query = ""] = route.split(/[ ?]/);
    const body = utf8(fields === undefined ? "" : JSON.stringify(fields));
    const { signal } = new AbortController();
    const request = { from: "127.0.0.1:1", method, path, query, headers: {}, body, signal };
    return JSON.parse((await cluster.settle(api.handle(request))).body);
  };
}
