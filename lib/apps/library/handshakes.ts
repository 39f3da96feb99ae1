/**
 * This module tells callers about members with which no handshake succeeds, as when only one side has
 * TLS. Such a member would otherwise look like one that is not running.
 */

import { sentenceOf, TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import type { Node } from "../../consensus/node/node.ts";

export function withFailedHandshake(thrown: unknown, { replica, process }: Node): unknown {
  if (!(thrown instanceof TrilogError) || thrown.code !== "unavailable") return thrown;
  const failure = Object.keys(replica?.raft.membership.nodes ?? {})
    .map((id) => process.peers.dialFailureOf(id))
    .find((error) => error?.code === "bad_handshake");
  if (!failure) return thrown;
  const message = sentence`${sentenceOf(thrown)}. ${sentenceOf(failure)}`;
  return new TrilogError(thrown.code, message, { cause: thrown });
}
