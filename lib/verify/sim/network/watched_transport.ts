/**
 * This module wraps a transport to report the votes and acknowledgements that leave a process,
 * which are binding once they are sent.
 */

import type { PeerTransport } from "../../../consensus/net/transport.ts";
import { messageFromWire } from "../../../consensus/raft/message.ts";
import { FrameKind, splitFrame } from "../../../consensus/multiraft/frames.ts";
import { promiseIn } from "../../../consensus/multiraft/repair/acknowledged.ts";
import type { GroupOracle } from "../groups/oracle.ts";

/**
 * Returns the wrapped transport. For each vote or acknowledgement, it calls `oracleForPromise` to
 * get the Raft group's oracle (its invariant checker), and reports the message to that oracle. It
 * calls `onSend` for every frame.
 */
export function watchedTransport(
  inner: PeerTransport,
  oracleForPromise: (group: string) => GroupOracle,
  onSend: PeerTransport["send"] = () => {},
): PeerTransport {
  return {
    self: inner.self,
    setHandler: (handler) => inner.setHandler(handler),
    setAddress: (peer, address, others) => inner.setAddress(peer, address, others),
    forget: (peer) => inner.forget(peer),
    queuedBytes: (to) => inner.queuedBytes(to),
    send(to, group, body) {
      const [kind, content] = splitFrame(body);
      if (kind === FrameKind.raft) {
        const message = messageFromWire(inner.self, to, content);
        const isResponse = message.kind === "append_response" || message.kind === "vote_response";
        if (isResponse && promiseIn(message) !== null) {
          oracleForPromise(group).recordPromise(message);
        }
      }
      onSend(to, group, body);
      inner.send(to, group, body);
    },
  };
}
