/**
 * The accepting side of a handshake. It proves itself only to a side that has done so, and
 * whatever it says afterwards, refusals included, is signed.
 *
 * Clients of the first release exchange one frame each way, `[magic, 1, cluster, replica, name, role,
 * starts, token, wanted replica]` and `[magic, 1, error, cluster, replica, name, starts]`. They send
 * the cluster's token as it is. Servers of that release are refused.
 */

import { errorToWire, type TrilogError } from "../../base/errors.ts";
import { utf8 } from "../../base/bytes.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { isValidName } from "../../base/limits.ts";
import { pack, type Packable } from "../../base/msgpack.ts";
import { isPresent, type Principal, type Verifier } from "./credentials.ts";
import {
  badHandshake,
  checkSides,
  type ConnectionRole,
  type HandshakePolicy,
  isIdentityOrNull,
  levelIn,
  MAGIC,
  nonceOf,
  notAdmitted,
  PROTOCOL_VERSION,
  readFields,
  readFirstFrame,
  readIdentity,
  readSigned,
  type RemoteIdentity,
  signedMessage,
  type StatedAddresses,
  statedAddressesCodec,
} from "./handshake.ts";
import { type Admission, clusterKeys, hmac } from "./keys.ts";
import { equalInConstantTime, inventedChallenge, isClientProof, serverSignature } from "./scram.ts";

const FIRST_VERSION = 1;

/** What the hello asked for. */
interface Claim {
  readonly role: ConnectionRole;
  readonly name: string;
  readonly level: number;
  /** Null: by the cluster's key, or without a proof. */
  readonly user: { readonly name: string; readonly verifier: Verifier | null } | null;
}

export class AcceptHandshake {
  /** The payloads of both sides so far. */
  private readonly said: Uint8Array[] = [];
  private claim: Claim | null = null;
  /** Signs the answer to a side that has proved itself. */
  private signer: ((message: Uint8Array) => Uint8Array) | null = null;
  /** The other side is a client of the first release. */
  private isFirst = false;

  /** `from`: address of the other side. `others`: of more identities behind the same port. */
  constructor(
    private policy: HandshakePolicy,
    private readonly admission: Admission,
    private readonly from: string,
    others: readonly HandshakePolicy[] = [],
  ) {
    this.addressed = [policy, ...others];
  }

  /** Those that the other side wants to reach: one by name, or whoever is there. */
  addressed: readonly HandshakePolicy[];

  /**
   * Takes the other side's next frame. Gives what to answer to its hello; or, after its proof, its
   * identity, to be followed by {@link answer}. Throws what it is refused with: `bad_handshake`,
   * `unsupported_version`, `unauthorized`, `wrong_cluster`, `wrong_replica`, or what the policy says.
   */
  async take(payload: Uint8Array): Promise<{ challenge: Packable } | { identity: RemoteIdentity }> {
    if (this.claim !== null) return { identity: await this.judge(payload, this.claim) };
    const fields = readFields(payload);
    const [magic, version, , , , role] = fields;
    this.isFirst = magic === MAGIC && version === FIRST_VERSION && fields.length === 9 &&
      role === 1;
    return this.isFirst
      ? { identity: this.judgeFirst(fields) }
      : { challenge: this.challenge(payload) };
  }

  /** The last frame: admits the other side, or refuses it. */
  answer(refusal: TrilogError | null, addresses?: () => StatedAddresses): Packable {
    const error = refusal === null ? null : errorToWire(refusal);
    const { clusterId, replicaId, name, startCounter } = this.policy.local();
    if (this.isFirst) {
      // Only a client that is let in, or looks for another server, learns which one this is.
      const isTold = refusal === null || refusal.code === "wrong_replica";
      const identity = isTold ? [clusterId, replicaId, name, startCounter] : [null, null, "", 0];
      return [MAGIC, FIRST_VERSION, error, ...identity];
    }
    if (this.claim === null) return [MAGIC, PROTOCOL_VERSION, error, "", null, 0];
    // Clients of earlier releases refuse an answer with more fields.
    const readsAddresses = this.claim.role === "client" && this.claim.level >= THIRD_LEVEL;
    const stated = readsAddresses && addresses ? [statedAddressesCodec.encode(addresses())] : [];
    const signed = pack([error, clusterId, replicaId, name, startCounter, ...stated]);
    if (this.signer !== null) {
      return [signed, this.signer(signedMessage("answer", [...this.said, signed]))];
    }
    // A side that has proved nothing gets as little information as possible.
    return [refusal === null ? signed : pack([error]), null];
  }

  private turnTo(replica: Packable): void {
    const named = this.addressed.find((policy) => policy.local().replicaId === replica);
    if (replica === null || named === undefined) return;
    this.policy = named;
    this.addressed = [named];
  }

  private challenge(payload: Uint8Array): Packable {
    const [, , roleCode, nonce, name, user] = readFirstFrame(payload, 6);
    if (roleCode !== 0 && roleCode !== 1) throw badHandshake("its role is unknown");
    const right = typeof nonce === "string" && (user === null || typeof user === "string") &&
      (roleCode === 1 || user === null);
    if (!right) throw badHandshake("a field is wrong");
    if (!isValidName(name)) throw badHandshake("the node name is malformed");
    const verifier = user === null ? null : this.admission.users.find(user)?.["sha-256"] ?? null;
    const { salt, iterations } = verifier ?? this.inventedSalt(user);
    const challenge = [MAGIC, PROTOCOL_VERSION, null, nonceOf(this.policy), salt, iterations];
    this.said.push(payload.slice(), pack(challenge));
    this.claim = {
      role: roleCode === 0 ? "peer" : "client",
      name,
      level: levelIn(nonce),
      user: user === null ? null : { name: user, verifier },
    };
    return challenge;
  }

  /** An unknown user gets a salt that stays the same, so that a stranger cannot test for names. */
  private inventedSalt(user: string | null): Pick<Verifier, "salt" | "iterations"> {
    if (user === null) return { salt: new Uint8Array(0), iterations: 0 };
    const { keys, users } = this.admission;
    return inventedChallenge(hmac(keys.peer, utf8(`salt ${user}`)), users);
  }

  private async judge(payload: Uint8Array, claim: Claim): Promise<RemoteIdentity> {
    const { signed, proof } = readSigned(payload);
    this.said.push(signed.slice());
    const principal = this.verify(claim, proof);
    const [clusterId, replicaId, startCounter, to, ...rest] = readFields(signed);
    if (rest.length > 0 || !isIdentityOrNull(to)) throw badHandshake("a field is wrong");
    this.turnTo(to);
    const fields = { clusterId, replicaId, name: claim.name, startCounter, level: claim.level };
    const identity = readIdentity(fields, claim.role, principal);
    checkSides(this.policy.local(), identity, to);
    if (claim.role === "client") return identity;
    for (const policy of this.addressed) {
      const refusal = await policy.admitPeer(identity);
      if (refusal !== null) throw refusal;
    }
    return identity;
  }

  private judgeFirst(fields: readonly Packable[]): RemoteIdentity {
    const [, , clusterId, replicaId, name, , startCounter, token, to] = fields;
    this.turnTo(to);
    if (typeof token !== "string" || !isIdentityOrNull(to)) throw badHandshake("a field is wrong");
    const { keys, anonymous, users } = this.admission;
    const hasToken = token !== "" && equalInConstantTime(clusterKeys(token).client, keys.client);
    const isOpen = anonymous && users.ready && !users.required;
    if (!hasToken && !isOpen) throw unauthorized("its token is not ours");
    const unread = { clusterId, replicaId, name, startCounter, level: 1 };
    const client = readIdentity(unread, "client", { kind: hasToken ? "client" : "anonymous" });
    checkSides(this.policy.local(), client, to);
    return { ...client, isOfFirstRelease: true };
  }

  /** What the proof shows; throws `unauthorized`. */
  private verify({ role, user }: Claim, proof: Uint8Array | null): Principal {
    const { keys, anonymous, users, attempts } = this.admission;
    const message = signedMessage(role, this.said);
    if (user !== null) {
      const { name, verifier } = user;
      if (!users.ready) throw unready();
      const isRight = () =>
        verifier !== null && proof !== null && isPresent(users, name, "sha-256", verifier) &&
        isClientProof("sha-256", verifier, message, proof);
      if (!attempts.from(this.from)(name, isRight) || verifier === null) {
        throw users.current === false ? unready() : unauthorized("the user or password is wrong");
      }
      this.signer = (answer) => serverSignature("sha-256", verifier, answer);
      return { kind: "user", name };
    }
    const key = role === "peer" ? keys.peer : keys.client;
    if (proof !== null && equalInConstantTime(hmac(key, message), proof)) {
      this.signer = (answer) => hmac(key, answer);
      return { kind: role };
    }
    if (role === "client" && anonymous) {
      if (!users.ready) throw unready();
      if (!users.required) return { kind: "anonymous" };
    }
    throw unauthorized("it gives no valid proof of the cluster's token");
  }
}

/** A server that has just joined or is cut off: the client may be welcome later, or elsewhere. */
function unready(): TrilogError {
  return notAdmitted("unavailable", "this server has not heard yet which users there are");
}

function unauthorized(state: string): TrilogError {
  return notAdmitted("unauthorized", state);
}
