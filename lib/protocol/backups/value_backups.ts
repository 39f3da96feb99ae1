/**
 * PURE. These methods back up and restore the large values of steps. They need `admin` for the
 * cluster. `lib/cli/backup/DESIGN.md` describes the protocol.
 */

import * as t from "../../base/encoding/codec.ts";
import { fencedBy, harmlessBecause } from "../../base/requests/effects.ts";
import { namedLargeValue } from "../jobs/large_values.ts";
import { method, partitionFields, readMethod, withConclusive } from "../method.ts";
import { fetchRangesMethod } from "../topics/partitions.ts";

export const savedJob = t.record({
  group: t.name,
  topic: t.name,
  partition: t.whole,
  offset: t.whole,
});
export type SavedJob = t.Decoded<typeof savedJob>;

/** Pins a value partition for `pinMs`, or releases it if that is 0. A renewal revives no pin. */
export const pinValuesMethod = withConclusive(
  "all",
  method(
    "broker.pin_values",
    harmlessBecause("the backup's lease ends by itself"),
    { ...partitionFields, backupId: t.token, pinMs: t.whole, isRenewal: t.flag },
    {},
  ),
);

/** Reads chunks like {@link fetchRangesMethod}. It fails unless the backup still has its pin. */
export const backupChunksMethod = readMethod(
  "broker.backup_chunks",
  {
    ...partitionFields,
    backupId: t.token,
    ranges: t.list(t.record({ from: t.whole, to: t.whole })),
  },
  fetchRangesMethod.answer,
);

/** Sends a piece of a value whose record has been restored, while the job's topic is closed. */
export const restoreValueMethod = method(
  "groups.restore_value",
  fencedBy("the opening of its topic"),
  { ...partitionFields, job: savedJob, value: namedLargeValue, from: t.whole, piece: t.binary },
  {
    /**
     * The position of the next piece, which is 0 again after a change of the coordinator. It is null
     * once the record refers to the stored value, or if the job does not need the value.
     */
    next: t.nullable(t.whole),
  },
);
