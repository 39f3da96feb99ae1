/**
 * Identities of both sides of a connection, what a process remembers of them, and the frames of the
 * handshake as values. `dial_handshake.ts` and `accept_handshake.ts` are its two sides. Its frames:
 *
 *     hello      ["trilog", 4, role, nonce, name, user|null]; role: 0 peer, 1 client
 *     challenge  ["trilog", 4, error|null, nonce, salt|null, rounds]
 *     proof      [signed, proof|null]; signed: [clusterId|null, replicaId|null, startCounter, to|null]
 *     answer     [signed, proof|null]; signed: [error|null, clusterId|null, replicaId, name, startCounter]
 *                for a client of level 3 or higher, `signed` ends with [advertised, kafka|null, isOutside]
 *     error      [code, message, retryable, leader|null]
 */

import { type Codec, flag, nullable, record, token } from "../../base/codec.ts";
import { type ErrorCode, TrilogError, type WireError } from "../../base/errors.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { FIRST_LEVEL, HIGHEST_LEVEL, type Levelled } from "../../base/levels.ts";
import { isValidName } from "../../base/limits.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";
import type { ReplicaId } from "../raft/types.ts";
import type { Principal } from "./credentials.ts";
import { type Credential, tokenCredential } from "./keys.ts";

export const MAGIC = "trilog";
/** Raised whenever frames change so that an older process would misread them. */
export const PROTOCOL_VERSION = 4;

/** `peer`: a process with a replica of its own, allowed larger frames and Raft's channel. */
export type ConnectionRole = "peer" | "client";

/** The identity of this process. */
export interface LocalIdentity {
  /** Null: blank, it belongs to no cluster yet (or is a client that does not mind which). */
  readonly clusterId: string | null;
  /** Null for clients. */
  readonly replicaId: ReplicaId | null;
  /** Node name such as `a1`, for people. */
  readonly name: string;
  /** How often the data directory was started: a lower one than before was rolled back. */
  readonly startCounter: number;
}

/** What the other side says it is, and what it has proved. */
export interface RemoteIdentity extends LocalIdentity, Levelled {
  readonly role: ConnectionRole;
  readonly principal: Principal;
  /** A client that knows only the forms of the first release. */
  readonly isOfFirstRelease?: true;
  /** What a server tells a client; servers of earlier releases tell nothing. */
  readonly addresses?: StatedAddresses;
}

/** What a server tells a client of its addresses. */
export interface StatedAddresses {
  /** The address by which metadata and redirects name this server. */
  readonly advertised: string;
  /** What it would announce to a Kafka client on this connection; null where it serves none. */
  readonly kafka: string | null;
  /** It takes the connection for one from outside its network. */
  readonly isOutside: boolean;
}

export const statedAddressesCodec: Codec<StatedAddresses> = record({
  advertised: token,
  kafka: nullable(token),
  isOutside: flag,
});

/** What a process says of itself and proves, and which peers it talks to. */
export interface HandshakePolicy {
  /** Asked again for each handshake and frame: a blank node gets its cluster id while it runs. */
  local(): LocalIdentity;
  /** What it proves where it dials. */
  readonly credential: Credential;
  /** An unpredictable text, another one at each call. */
  readonly newNonce: () => string;
  /** The highest level that this process takes part in; default: that of this build. */
  readonly level?: number;
  /**
   * Judges a peer that has proved itself and whose cluster id (where both have one) was right, on
   * accepting and on dialling: null to let it in, `superseded`, `rolled_back` or, for a blank one
   * that has no business here, `wrong_cluster` to refuse it. May wait for a disk.
   */
  admitPeer(peer: RemoteIdentity): TrilogError | null | Promise<TrilogError | null>;
}

/**
 * A client's policy: it takes every server whose cluster fits. `newIdentity` makes an unpredictable
 * text of 16 hexadecimal digits; `clusterId` gives the only cluster whose servers it takes, or null
 * for any.
 */
export function clientPolicy(
  name: string,
  credential: Credential = tokenCredential(""),
  newIdentity: () => string = randomIdentity,
  clusterId: () => string | null = () => null,
): HandshakePolicy {
  return {
    local: () => ({ clusterId: clusterId(), replicaId: null, name, startCounter: 0 }),
    credential,
    newNonce: () => newIdentity() + newIdentity(),
    admitPeer: () => null,
  };
}

/** What is remembered about one replica id. */
export interface PeerRecord {
  /** It was removed from the membership, or another identity took its place. */
  readonly superseded: boolean;
  /** Highest start counter ever seen from it; 0 if none was. */
  readonly highestStartCounter: number;
}

/**
 * The usual judgement of a peer by what is remembered of it. `whyFormer`: why it was superseded,
 * where that is known.
 */
export function judgeByRecord(
  peer: RemoteIdentity,
  record: PeerRecord,
  whyFormer: string = "it was removed, or another identity took its place",
): TrilogError | null {
  const who = `${peer.name} (${peer.replicaId})`;
  if (record.superseded) return new TrilogError("superseded", `Cannot admit ${who}: ${whyFormer}`);
  if (peer.startCounter >= record.highestStartCounter) return null;
  const state = `its data directory was rolled back to start ${peer.startCounter}, ` +
    `start ${record.highestStartCounter} was seen`;
  return new TrilogError("rolled_back", `Cannot admit ${who}: ${state}`);
}

/** The fields of either side's first frame; throws `bad_handshake` or `unsupported_version`. */
export function readFirstFrame(payload: Uint8Array, fieldCount: number): readonly Packable[] {
  const fields = readFields(payload);
  if (fields[0] !== MAGIC) throw badHandshake("the magic is wrong");
  if (fields[1] !== PROTOCOL_VERSION) {
    const state = `this side speaks protocol version ${PROTOCOL_VERSION} only`;
    throw notAdmitted("unsupported_version", state);
  }
  if (fields.length !== fieldCount) throw badHandshake("fields are missing or left over");
  return fields;
}

/** A frame of the handshake that is `[signed part, proof or null]`. */
export function readSigned(payload: Uint8Array): { signed: Uint8Array; proof: Uint8Array | null } {
  const [signed, proof, ...rest] = readFields(payload);
  const right = signed instanceof Uint8Array && rest.length === 0 &&
    (proof === null || proof instanceof Uint8Array);
  if (!right) throw badHandshake("a proof is malformed");
  return { signed, proof };
}

/** Any payload as an array; throws `bad_handshake`. */
export function readFields(payload: Uint8Array): readonly Packable[] {
  let fields: Packable;
  try {
    fields = unpack(payload, HANDSHAKE_VALUES);
  } catch {
    throw badHandshake("a frame is not valid MessagePack");
  }
  if (!Array.isArray(fields)) throw badHandshake("a frame is not an array");
  return fields;
}

const HANDSHAKE_VALUES = 64;

/**
 * Each side says which level it knows at the end of its nonce, the one free text of the handshake:
 * builds that know no other level than the first take any, and have no mark. What both sides said is
 * signed.
 */
export function nonceOf({ newNonce, level = HIGHEST_LEVEL }: HandshakePolicy): string {
  return level === FIRST_LEVEL ? newNonce() : `${newNonce()}.level${level}`;
}

/** The highest level that the sender of a nonce takes part in. */
export function levelIn(nonce: string): number {
  return Number(/\.level([1-9][0-9]{0,5})$/.exec(nonce)?.[1] ?? FIRST_LEVEL);
}

/** An identity as it came, not yet checked, and the level that its nonce names. */
export type UnreadIdentity =
  & { readonly [Field in keyof LocalIdentity]: Packable | undefined }
  & Required<Levelled>;

/** Checks an identity; throws `bad_handshake`. */
export function readIdentity(
  fields: UnreadIdentity,
  role: ConnectionRole,
  principal: Principal,
): RemoteIdentity {
  const { clusterId, replicaId, name, startCounter, level } = fields;
  if (!isIdentityOrNull(clusterId) || !isIdentityOrNull(replicaId)) {
    throw badHandshake("an identity is malformed");
  }
  if (!isValidName(name)) throw badHandshake("the node name is malformed");
  if (!Number.isSafeInteger(startCounter) || (startCounter as number) < 0) {
    throw badHandshake("the start counter is malformed");
  }
  if (role === "peer" && replicaId === null) throw badHandshake("a peer names no replica");
  if (role === "client" && replicaId !== null) throw badHandshake("a client names a replica");
  const identity = { clusterId, replicaId, name, startCounter: startCounter as number };
  return { ...identity, level, role, principal };
}

const IDENTITY = /^[a-zA-Z0-9._-]{1,64}$/;

export function isIdentityOrNull(value: Packable | undefined): value is string | null {
  return value === null || (typeof value === "string" && IDENTITY.test(value));
}

/**
 * What a side signs: everything that both have said so far, under a label of its own for each
 * direction and role, so that no proof fits another place.
 */
export function signedMessage(label: string, said: readonly Uint8Array[]): Uint8Array {
  return pack([MAGIC, PROTOCOL_VERSION, label, ...said]);
}

/** Checks the form of an error that came in a frame. */
export function readWireError(value: Packable): WireError {
  if (!Array.isArray(value) || value.length !== 4) throw badHandshake("an error is malformed");
  const [code, message, retryable, leader] = value;
  const right = typeof code === "string" && typeof message === "string" &&
    typeof retryable === "boolean" && (leader === null || typeof leader === "string");
  if (!right) throw badHandshake("an error is malformed");
  return [code, message, retryable, leader];
}

/**
 * Throws `wrong_cluster` where both sides belong to clusters, and to different ones; `wrong_replica`
 * where the `acceptor`, which is one of the two, is not the `wanted` replica.
 */
export function checkSides(
  local: LocalIdentity,
  peer: RemoteIdentity,
  wanted: ReplicaId | null,
  acceptor: LocalIdentity = local,
): void {
  if (local.clusterId !== null && peer.clusterId !== null && local.clusterId !== peer.clusterId) {
    const message =
      `Cannot connect ${peer.name} and ${local.name}: they belong to different clusters`;
    throw new TrilogError("wrong_cluster", message);
  }
  if (wanted === null || wanted === acceptor.replicaId) return;
  const state = `${acceptor.replicaId ?? "no server"} answers at its address`;
  throw new TrilogError("wrong_replica", `Cannot connect to replica ${wanted}: ${state}`);
}

export function notAdmitted(code: ErrorCode, state: string): TrilogError {
  return new TrilogError(code, `Cannot admit connection: ${state}`);
}

export function badHandshake(state: string): TrilogError {
  return notAdmitted("bad_handshake", state);
}
