/** Shows what leaves a process that it cannot take back. */

import type { PeerTransport } from "../../consensus/net/transport.ts";
import { messageFromWire } from "../../consensus/raft/message.ts";
import { FrameKind, partsOf } from "../../consensus/multiraft/frames.ts";
import { promiseIn } from "../../consensus/multiraft/acknowledged.ts";
import type { GroupOracle } from "./oracle.ts";

/** `promised` gives the oracle of a vote or an acknowledgement; `sending` gets every frame. */
export function watchedTransport(
  inner: PeerTransport,
  promised: (group: string) => GroupOracle,
  sending: PeerTransport["send"] = () => {},
): PeerTransport {
  return {
    self: inner.self,
    setHandler: (handler) => inner.setHandler(handler),
    setAddress: (peer, address, others) => inner.setAddress(peer, address, others),
    forget: (peer) => inner.forget(peer),
    queuedBytes: (to) => inner.queuedBytes(to),
    send(to, group, body) {
      const [kind, content] = partsOf(body);
      if (kind === FrameKind.raft) {
        const message = messageFromWire(inner.self, to, content);
        const answers = message.kind === "append_response" || message.kind === "vote_response";
        if (answers && promiseIn(message) !== null) promised(group).promised(message);
      }
      sending(to, group, body);
      inner.send(to, group, body);
    },
  };
}
