/**
 * PURE. Workers upload and read large values in pieces, so that no frame delays the renewal of a lease.
 */

import * as t from "../../base/encoding/codec.ts";
import { fencedBy } from "../../base/requests/effects.ts";
import { method, partitionFields, readMethod, type RequestOf, type ResponseOf } from "../method.ts";
import { pinnedAddress } from "./job_results.ts";
import { namedLargeValue } from "./large_values.ts";

const runningJob = t.record({ sharePartition: t.whole, offset: t.whole, delivery: t.whole });

/**
 * Sends a piece of the value of a step. The step's own request follows the last piece, and names the
 * value in `upload`. A piece that does not begin where the coordinator expects it is ignored.
 */
export const uploadValueMethod = method(
  "groups.upload_value",
  fencedBy("the delivery id"),
  {
    ...partitionFields,
    group: t.name,
    job: runningJob,
    /** The worker chooses the id. */
    value: namedLargeValue,
    /** The position of the piece in the value. */
    from: t.whole,
    piece: t.binary,
  },
  {
    /**
     * The position of the next piece, which is 0 again after a change of the coordinator. It is null
     * if the value is not needed or not allowed. The step's own request then tells why.
     */
    next: t.nullable(t.whole),
  },
);
export type ValueUpload = Omit<RequestOf<typeof uploadValueMethod>, keyof typeof partitionFields>;

/** Reads a piece of the concatenation of some large values of one job. */
export const readValuesMethod = readMethod("groups.read_values", {
  ...partitionFields,
  group: t.name,
  /** A worker names its delivery, whose timeout then begins again. Others give an address. */
  job: t.nullable(runningJob),
  address: t.nullable(pinnedAddress),
  values: t.list(namedLargeValue),
  /** The position of the piece in the first value. */
  from: t.whole,
  maxBytes: t.whole,
}, {
  /**
   * - `read` means that the piece has at least one byte.
   * - `unknown` means that the job does not have the first value, because it has ended or restarted.
   * - `lost` means that the job still needs the first value, but that the servers no longer have it.
   */
  status: t.word("read", "unknown", "lost"),
  piece: t.binary,
});
export type ValuePiece = ResponseOf<typeof readValuesMethod>;
