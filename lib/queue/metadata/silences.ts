/**
 * MACHINE. How long brokers have been silent so far, over changes of the leading manager. A leader
 * counts silence in memory; were nothing stored, leaderships that are shorter than the time to dead
 * would keep a dead broker alive for good. Stored only while a broker is silent.
 */

import * as t from "../../base/codec.ts";
import { decidedChange } from "./command.ts";

const silenceCodec = t.record({
  replicaId: t.token,
  /** Milliseconds that leaders have counted; 0: it was heard again. */
  silentMs: t.whole,
});
export type Silence = t.Decoded<typeof silenceCodec>;

/** The leader's count; clients see nothing of it. */
export const keepSilences = decidedChange({
  name: "brokers.silent",
  fields: t.record({ silences: t.list(silenceCodec) }),
  apply(state, { silences }) {
    for (const { replicaId, silentMs } of silences) {
      const counts = silentMs > 0 && state.brokerOf(replicaId)?.alive === true;
      if (counts) state.silences.set(replicaId, silentMs);
      else state.silences.delete(replicaId);
    }
  },
});
