/**
 * PURE. A new cluster with a token is *closed*: it refuses applications until a restore or an
 * operator opens it.
 */

import { TrilogError } from "../../base/errors.ts";
import { changed, method } from "../method.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";

/** A closed cluster tells its topics only to clients with this name. It grants no permission. */
export const RESTORE_CLIENT_NAME = "trilog-restore";

/** Opens a closed cluster. It is idempotent. */
export const openClusterMethod = method(
  "manager.open_cluster",
  harmlessBecause("the change cannot be reversed"),
  {},
  changed,
);

export const CLOSED_CLUSTER_ADVICE = "Restore a backup with `trilog cluster restore`, or start " +
  "without one with `trilog cluster open`";

/** Throws `unavailable`, so that applications wait as they do in any outage. */
export function requireOpenCluster(
  { isClosed }: { readonly isClosed?: boolean },
  action: Text,
): void {
  if (!isClosed) return;
  const reason = `the cluster is new and still closed. ${CLOSED_CLUSTER_ADVICE}`;
  throw new TrilogError("unavailable", sentence`Cannot ${action}: ${reason}`, {
    subcode: "cluster_closed",
  });
}
