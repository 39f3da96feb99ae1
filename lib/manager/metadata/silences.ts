/**
 * MACHINE. This module stores the silence of each broker, which is the time for which it has sent
 * no heartbeat, so that the count survives a change of the managers' leader. Otherwise a dead
 * broker would never be declared dead if every leadership were shorter than the timeout. A silence
 * is stored only while the broker is missing heartbeats.
 */

import * as t from "../../base/encoding/codec.ts";
import { leaderChange } from "./command.ts";

const missedHeartbeatsCodec = t.record({
  replicaId: t.token,
  /**
   * The milliseconds without a heartbeat that leaders have counted. 0 means that heartbeats have
   * resumed.
   */
  unresponsiveMs: t.whole,
});
export type Silence = t.Decoded<typeof missedHeartbeatsCodec>;

/** Stores the leader's counts. It does not change the metadata version. */
export const storeSilences = leaderChange({
  name: "brokers.silent",
  fields: t.record({ silences: t.list(missedHeartbeatsCodec) }),
  apply(state, { silences }) {
    for (const { replicaId, unresponsiveMs } of silences) {
      const shouldStore = unresponsiveMs > 0 && state.brokerOf(replicaId)?.alive === true;
      if (shouldStore) state.silences.set(replicaId, unresponsiveMs);
      else state.silences.delete(replicaId);
    }
  },
});
