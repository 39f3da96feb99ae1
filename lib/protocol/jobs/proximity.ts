/**
 * PURE. A worker tells its coordinator which brokers are near it, and the coordinator's broker tells
 * the managers how many jobs have gone where. `lib/manager/DESIGN.md` says what they do with that.
 */

import * as t from "../../base/encoding/codec.ts";
import { NEAR_RACKS_LEVEL } from "../../base/levels.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import { method, partitionFields } from "../method.ts";

/** A worker with more equally near brokers than this reports none. */
export const MAX_NEAR_BROKERS = 64;

/** The advertised addresses of the nearest broker, and of those that are not clearly farther away. */
const near = t.list(t.token);

/** It has no effect if the coordinator does not know the worker. */
export const reportProximityMethod = method(
  "groups.report_proximity",
  harmlessBecause("the worker's next report replaces it"),
  { ...partitionFields, group: t.name, worker: t.text, near },
  {},
  { since: NEAR_RACKS_LEVEL, act: "report the nearest servers" },
);

/** The jobs of one group that went to workers with the same user and the same near brokers. */
export const deliveredJobs = t.record({
  group: t.name,
  /** It is null if the workers have not reported, or have not logged in as a user. */
  user: t.nullable(t.text),
  /** It is null if the workers have not reported. */
  near: t.nullable(near),
  jobs: t.whole,
});
export type DeliveredJobs = t.Decoded<typeof deliveredJobs>;
