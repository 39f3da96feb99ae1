/**
 * The dialling side of a handshake. What the other side says before it has proved itself decides
 * nothing but that this connection failed, and its words are not repeated.
 */

import { type ErrorCode, errorFromWire, toTrilogError, TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import { pack, type Packable } from "../../base/msgpack.ts";
import type { ReplicaId } from "../raft/types.ts";
import * as handshake from "./handshake.ts";
import { hmac } from "./keys.ts";
import { LEAST_ITERATIONS } from "./credentials.ts";
import { equalInConstantTime, MOST_ITERATIONS } from "./scram.ts";

/** What came of a handshake. */
export interface Answer {
  /** Null where the other side did not say, or did not prove what it had to. */
  readonly identity: handshake.RemoteIdentity | null;
  readonly refusal: TrilogError | null;
  /** The refusal is the other side's, and that side has proved itself. */
  readonly refusedByPeer: boolean;
}

export class DialHandshake {
  readonly role: handshake.ConnectionRole;
  private readonly said: Uint8Array[] = [];
  /** Whether the other side's signature of a message is right. */
  private check: (message: Uint8Array, proof: Uint8Array) => boolean = () => false;
  private proved = false;
  private refusedPassword = () => false;
  /** What the other side takes part in. */
  private level = FIRST_LEVEL;

  /** `to`: the replica id that is wanted at `address`, null for any. */
  constructor(
    private readonly policy: handshake.HandshakePolicy,
    private readonly address: string,
    private readonly to: ReplicaId | null,
  ) {
    this.role = policy.credential.kind === "peer" ? "peer" : "client";
  }

  /** The first frame of the connection. */
  hello(): Packable {
    const { credential, local } = this.policy;
    const user = credential.kind === "user" ? credential.name : null;
    const role = this.role === "peer" ? 0 : 1;
    const nonce = handshake.nonceOf(this.policy);
    const hello = [handshake.MAGIC, handshake.PROTOCOL_VERSION, role, nonce, local().name, user];
    this.said.push(pack(hello));
    return hello;
  }

  /** Takes the other side's next frame: gives the proof to send, or the outcome. */
  async take(payload: Uint8Array): Promise<{ proof: Packable } | Answer> {
    if (this.proved) return await this.judge(payload);
    const [, , error, nonce, salt, iterations] = handshake.readFirstFrame(payload, 6);
    if (error !== null) return this.refusedUnproven(error);
    if (typeof nonce !== "string") throw handshake.badHandshake("a field is wrong");
    this.level = handshake.levelIn(nonce);
    this.said.push(payload.slice());
    this.proved = true;
    return { proof: this.prove(salt, iterations) };
  }

  /** Whether a new connection may succeed, after this one ended with `error`. */
  isWorthAnother({ code }: TrilogError): boolean {
    return code === "unauthorized" && this.refusedPassword();
  }

  private prove(salt: Packable, iterations: Packable): Packable {
    const { clusterId, replicaId, startCounter } = this.policy.local();
    const signed = pack([clusterId, replicaId, startCounter, this.to]);
    this.said.push(signed);
    const message = handshake.signedMessage(this.role, this.said);
    const { credential } = this.policy;
    if (credential.kind === "anonymous") return [signed, null];
    if (credential.kind !== "user") {
      const { key } = credential;
      this.check = (answer, proof) => equalInConstantTime(hmac(key, answer), proof);
      return [signed, hmac(key, message)];
    }
    // Fewer rounds would give the password away, more would keep this process busy.
    const right = salt instanceof Uint8Array && typeof iterations === "number" &&
      iterations >= LEAST_ITERATIONS && iterations <= MOST_ITERATIONS;
    if (!right) throw handshake.badHandshake("the password's salt is malformed");
    const keys = credential.password.keysFor(salt, iterations);
    this.refusedPassword = () => credential.password.refused(keys);
    this.check = (answer, proof) => keys.isSignature(answer, proof);
    return [signed, keys.proof(message)];
  }

  private async judge(payload: Uint8Array): Promise<Answer> {
    const { signed, proof } = handshake.readSigned(payload);
    const [error, clusterId, replicaId, name, startCounter, ...rest] = handshake.readFields(signed);
    const stated = readAddresses(rest);
    const message = handshake.signedMessage("answer", [...this.said, signed]);
    const proven = proof !== null && this.check(message, proof);
    if (!proven && error !== null) return this.refusedUnproven(error);
    const { credential } = this.policy;
    const needed = credential.kind !== "anonymous" &&
      !(credential.kind === "client" && !credential.demanding);
    if (!proven && needed) {
      return this.refused("unauthorized", "it gives no valid proof of the token or password");
    }
    const fields = { clusterId, replicaId, name, startCounter, level: this.level };
    const identity = { ...handshake.readIdentity(fields, "peer", { kind: "peer" }), ...stated };
    if (error !== null) {
      const refusal = errorFromWire(handshake.readWireError(error));
      return { identity, refusal, refusedByPeer: true };
    }
    return { identity, refusal: await this.refusalOf(identity), refusedByPeer: false };
  }

  /** A refusal of a side that proved nothing: only its code is looked at. */
  private refusedUnproven(error: Packable): Answer {
    const [code] = handshake.readWireError(error);
    const known = Object.hasOwn(UNPROVEN_REFUSALS, code) ? code as ErrorCode : "bad_handshake";
    return this.refused(known, UNPROVEN_REFUSALS[known] ?? "it refuses the handshake");
  }

  private refused(code: ErrorCode, state: string): Answer {
    const message = `Cannot connect to ${this.address}: ${state}`;
    const refusal = new TrilogError(code, message, { answered: true });
    return { identity: null, refusal, refusedByPeer: false };
  }

  /** This side's own judgement. */
  private async refusalOf(identity: handshake.RemoteIdentity): Promise<TrilogError | null> {
    const { policy, role, to } = this;
    try {
      handshake.checkSides(policy.local(), identity, to, identity);
      return role === "peer" ? await policy.admitPeer(identity) : null;
    } catch (thrown) {
      return toTrilogError(thrown);
    }
  }
}

/** The optional last field of the answer; throws `bad_handshake`. */
function readAddresses(rest: readonly Packable[]): Pick<handshake.RemoteIdentity, "addresses"> {
  if (rest.length === 0) return {};
  try {
    const addresses = handshake.statedAddressesCodec.decode(rest[0], "addresses");
    if (rest.length === 1) return { addresses };
  } catch {
    // It is refused below, as a field too many is.
  }
  throw handshake.badHandshake("a field is wrong");
}

/** Refusals that need no proof: each means only that this connection failed. */
const UNPROVEN_REFUSALS: { readonly [Code in ErrorCode]?: string } = {
  unauthorized: "it asks for another token, user or password",
  too_many_attempts: "wrong passwords came from this address, wait some seconds",
  unsupported_version: "it speaks another version of the protocol",
  wrong_cluster: "it belongs to another cluster",
  unavailable: "it does not know the users of its cluster yet",
  overloaded: "it has no room for another connection",
  shutting_down: "it stops",
};
