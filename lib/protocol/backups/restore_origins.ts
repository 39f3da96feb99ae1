/**
 * PURE. This module declares the methods with which a restored cluster records its origin, and tells
 * the clients of the lost cluster which of their jobs it has.
 */

import * as t from "../../base/encoding/codec.ts";
import { changed, method, readMethod } from "../method.ts";
import { fencedBy } from "../../base/requests/effects.ts";

export const topicOrigin = t.record({
  topic: t.name,
  /** The cluster whose backup held the topic. */
  clusterId: t.token,
  /**
   * For each partition, its Raft group id in that cluster and its end offset in the backup. An
   * offset below that end names the same message in both clusters, and any other offset does not.
   */
  partitions: t.list(t.record({ raftGroupId: t.token, endOffset: t.whole })),
});
export type TopicOrigin = t.Decoded<typeof topicOrigin>;

/** Records the origin of a closed topic. It is idempotent. */
export const recordOriginMethod = method(
  "manager.record_origin",
  fencedBy("the id of the restore"),
  { restoreId: t.token, origin: topicOrigin },
  changed,
);

/** Returns the origin of the cluster, and that of a topic. The read is linearizable. */
export const originMethod = readMethod("manager.origin", { topic: t.nullable(t.name) }, {
  clusterId: t.token,
  /** The cluster whose backup was restored last, or null if clients may not follow that restore. */
  restoredFrom: t.nullable(t.token),
  /** It is null unless a restore of such a backup has created the topic. */
  topic: t.nullable(topicOrigin),
});
