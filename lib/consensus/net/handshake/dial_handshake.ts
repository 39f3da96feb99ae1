/**
 * This module implements the dialling side of the handshake. Until the other side has proved its
 * identity, its messages can only make this connection fail, and their text is never shown.
 */

import { type ErrorCode, errorFromWire, toTrilogError, TrilogError } from "../../../base/errors.ts";
import { SERVED_LEVEL, SERVER_TOO_OLD } from "../../../base/levels.ts";
import { pack, type Packable } from "../../../base/encoding/msgpack.ts";
import { hmacSha256 } from "../../../base/encoding/sha256.ts";
import { equalBytes } from "../../../base/encoding/bytes.ts";
import type { ReplicaId } from "../../raft/types.ts";
import * as handshake from "./handshake.ts";
import { MIN_ITERATIONS } from "./credentials.ts";
import { MAX_ITERATIONS } from "./scram.ts";

/** The result of a handshake. */
export interface HandshakeResult {
  /**
   * The other side's identity. It is null if the other side did not state it or failed to prove it.
   */
  readonly identity: handshake.RemoteIdentity | null;
  readonly refusal: TrilogError | null;
  /** Whether the refusal came from the other side after it had proved its identity. */
  readonly refusedByPeer: boolean;
}

export class DialHandshake {
  readonly role: handshake.ConnectionRole;
  private readonly transcript: Uint8Array[] = [];
  /** Verifies the other side's signature of a message. */
  private verifySignature: (message: Uint8Array, proof: Uint8Array) => boolean = () => false;
  private hasSentProof = false;
  /**
   * Switches to the next way of normalizing the password (see `passwordForms`). Returns whether
   * that way has not been tried yet.
   */
  private tryNextPasswordForm = () => false;
  /** The highest feature level that the other side supports. */
  private level: number = SERVED_LEVEL;

  /** `to` is the replica id expected at `address`, or null to accept any. */
  constructor(
    private readonly policy: handshake.HandshakePolicy,
    private readonly address: string,
    private readonly to: ReplicaId | null,
  ) {
    this.role = policy.credential.kind === "peer" ? "peer" : "client";
  }

  /** Returns the first frame of the connection. */
  hello(): Packable {
    const { credential, local } = this.policy;
    const user = credential.kind === "user" ? credential.name : null;
    const role = this.role === "peer" ? 0 : 1;
    const nonce = handshake.nonceOf(this.policy);
    const hello = [handshake.MAGIC, handshake.PROTOCOL_VERSION, role, nonce, local().name, user];
    this.transcript.push(pack(hello));
    return hello;
  }

  /**
   * Handles the other side's next frame. Returns the proof to send, or the result of the handshake.
   */
  async receive(payload: Uint8Array): Promise<{ proof: Packable } | HandshakeResult> {
    if (this.hasSentProof) return await this.handleResponse(payload);
    const [, , error, nonce, salt, iterations] = handshake.readFirstFrame(payload, 6);
    if (error !== null) return this.refusedUnproven(error);
    if (typeof nonce !== "string") throw handshake.badHandshake("a field is invalid");
    this.level = handshake.levelIn(nonce);
    if (this.level < SERVED_LEVEL) return this.refused("unsupported_version", SERVER_TOO_OLD);
    this.transcript.push(payload.slice());
    this.hasSentProof = true;
    return { proof: this.prove(salt, iterations) };
  }

  /** Whether a new connection may succeed, after this one ended with `error`. */
  shouldRetry({ code }: TrilogError): boolean {
    return code === "unauthorized" && this.tryNextPasswordForm();
  }

  private prove(salt: Packable, iterations: Packable): Packable {
    const { clusterId, replicaId, startCounter } = this.policy.local();
    const signed = pack([clusterId, replicaId, startCounter, this.to]);
    this.transcript.push(signed);
    const message = handshake.signedMessage(this.role, this.transcript);
    const { credential } = this.policy;
    if (credential.kind === "anonymous") return [signed, null];
    if (credential.kind !== "user") {
      const { key } = credential;
      // The time of this comparison reveals nothing of use, because a proof covers a fresh nonce.
      this.verifySignature = (response, proof) => equalBytes(hmacSha256(key, response), proof);
      return [signed, hmacSha256(key, message)];
    }
    // Too few iterations would expose the password to guessing, and too many would keep this
    // process busy.
    const isValid = salt instanceof Uint8Array && typeof iterations === "number" &&
      iterations >= MIN_ITERATIONS && iterations <= MAX_ITERATIONS;
    if (!isValid) throw handshake.badHandshake("the password's salt is malformed");
    const keys = credential.password.keysFor(salt, iterations);
    this.tryNextPasswordForm = () => credential.password.onRefused(keys);
    this.verifySignature = (response, proof) => keys.isSignature(response, proof);
    return [signed, keys.proof(message)];
  }

  private async handleResponse(payload: Uint8Array): Promise<HandshakeResult> {
    const { signed, proof } = handshake.readSigned(payload);
    const [error, clusterId, replicaId, name, startCounter, ...extraFields] = handshake.readFields(
      signed,
    );
    const addressFields = readAddresses(extraFields);
    const message = handshake.signedMessage("answer", [...this.transcript, signed]);
    const isProofValid = proof !== null && this.verifySignature(message, proof);
    if (!isProofValid && error !== null) return this.refusedUnproven(error);
    const { credential } = this.policy;
    const requiresProof = credential.kind !== "anonymous" &&
      !(credential.kind === "client" && !credential.requiresServerProof);
    if (!isProofValid && requiresProof) {
      return this.refused(
        "unauthorized",
        "the server did not prove that it knows the token or password",
      );
    }
    const fields = { clusterId, replicaId, name, startCounter, level: this.level };
    const identity = {
      ...handshake.readIdentity(fields, "peer", { kind: "peer" }),
      ...addressFields,
    };
    if (error !== null) {
      const refusal = errorFromWire(handshake.readWireError(error));
      return { identity, refusal, refusedByPeer: true };
    }
    return { identity, refusal: await this.refusalOf(identity), refusedByPeer: false };
  }

  /** Handles an unauthenticated refusal. Only its error code is used. */
  private refusedUnproven(error: Packable): HandshakeResult {
    const [code] = handshake.readWireError(error);
    const knownCode = Object.hasOwn(UNPROVEN_REFUSALS, code) ? code as ErrorCode : "bad_handshake";
    return this.refused(knownCode, UNPROVEN_REFUSALS[knownCode] ?? "it refuses the handshake");
  }

  private refused(code: ErrorCode, reason: string): HandshakeResult {
    const message = `Cannot connect to ${this.address}: ${reason}`;
    const refusal = new TrilogError(code, message, { answered: true });
    return { identity: null, refusal, refusedByPeer: false };
  }

  /** Validates the other side's identity. Returns this side's refusal, or null. */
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

/** Reads the optional last field of the response. Throws `bad_handshake`. */
function readAddresses(
  extraFields: readonly Packable[],
): Pick<handshake.RemoteIdentity, "addresses"> {
  if (extraFields.length === 0) return {};
  try {
    const addresses = handshake.reportedAddressesCodec.decode(extraFields[0], "addresses");
    if (extraFields.length === 1) return { addresses };
  } catch {
    // An invalid field is refused below, like a surplus field.
  }
  throw handshake.badHandshake("a field is invalid");
}

/** The refusals that are accepted without a proof. Each means only that this connection failed. */
const UNPROVEN_REFUSALS: { readonly [Code in ErrorCode]?: string } = {
  unauthorized: "it requires a different token, user or password",
  too_many_attempts: "too many wrong passwords came from this address; wait a few seconds",
  unsupported_version: "it runs a release that this one cannot talk to " +
    "(see docs/operations/changing-a-cluster.md#upgrade)",
  wrong_cluster: "it belongs to another cluster",
  unavailable: "it has not received its cluster's users yet, or the handshake took too long. " +
    "A cluster that has lost all its data has no users until it is restored " +
    "(see docs/operations/backup-and-restore.md#restore)",
  overloaded: "it has reached its connection limit",
  shutting_down: "it is shutting down",
};
