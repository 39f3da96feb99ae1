/** This module finds out who sent an SQS request. An access key is the name of a user. */

import type { Clock } from "../../base/time/clock.ts";
import { RecentMap } from "../../base/collections/lru.ts";
import { awaitsFirstUsers, type UserVerifiers } from "../../consensus/net/handshake/credentials.ts";
import type { Access, Principal } from "../../protocol/access/access.ts";
import { secretKeyOf, TOKEN_ACCESS_KEY } from "../../protocol/access/secret_keys.ts";
import { usersNotLoadedError } from "../http/server/admission.ts";
import { type HttpRequest } from "../http/message.ts";
import { SqsError } from "./errors.ts";
import { checkScope, isSignedWith, type Signature, signingKey } from "./signature.ts";

export interface AuthenticationOptions {
  readonly access: Access;
  readonly clock: Clock;
  /** The client token, or "" if clients need no token. */
  readonly clientToken: string;
  /** Returns the servers' key, from which the secret keys of users are derived. */
  readonly peerKey: () => Uint8Array;
}

interface CachedKey {
  readonly key: Uint8Array;
  /** The verifiers from which the key was derived, or null for the client token. */
  readonly verifiers: UserVerifiers | null;
}

const CACHED_KEYS = 1_024;
const NO_BYTES = new Uint8Array(32);
const NO_VERIFIER = { salt: NO_BYTES, iterations: 0, storedKey: NO_BYTES, serverKey: NO_BYTES };
/** Stands in for an unknown user, so that the refusal takes as long as that of a wrong secret. */
const NO_USER: UserVerifiers = { "sha-256": NO_VERIFIER, "sha-512": NO_VERIFIER };

export class Authentication {
  /** The signing keys of valid requests, by credential. Deriving one takes five HMACs. */
  private readonly keys = new RecentMap<string, CachedKey>(CACHED_KEYS);

  constructor(private readonly options: AuthenticationOptions) {}

  /**
   * Returns the sender of a request. A cluster that has neither a client token nor users accepts
   * any request.
   */
  principalOf(request: HttpRequest, signature: Signature | null): Principal {
    const { access, clock, clientToken } = this.options;
    if (clientToken === "" && !access.required) return { kind: "anonymous" };
    const isToken = clientToken !== "" && signature?.accessKey === TOKEN_ACCESS_KEY;
    if (!isToken && !access.ready) throw usersNotLoadedError();
    if (signature === null) {
      const message = "Cannot serve request: it must be signed with Signature Version 4";
      throw new SqsError("MissingAuthenticationToken", message);
    }
    checkScope(request, signature, clock.wallMs());
    if (!isToken && awaitsFirstUsers(access)) throw usersNotLoadedError();
    if (this.verify(request, signature, isToken)) {
      return isToken ? { kind: "client" } : { kind: "user", name: signature.accessKey };
    }
    if (!isToken && !access.current) throw usersNotLoadedError();
    // The message is the same for an unknown user, so that it does not reveal which users exist.
    const reason = "wrong access key or secret key; `trilog user key NAME` prints a user's keys";
    throw new SqsError("SignatureDoesNotMatch", `Cannot accept signature: ${reason}`);
  }

  private verify(request: HttpRequest, signature: Signature, isToken: boolean): boolean {
    const { access, clientToken, peerKey } = this.options;
    const { accessKey, credential } = signature;
    const verifiers = isToken ? null : access.find(accessKey) ?? NO_USER;
    const cached = this.keys.get(credential);
    if (cached?.verifiers === verifiers) return isSignedWith(cached.key, request, signature);
    const secret = verifiers === null ? clientToken : secretKeyOf(peerKey(), accessKey, verifiers);
    const key = signingKey(secret, signature);
    if (!isSignedWith(key, request, signature) || verifiers === NO_USER) return false;
    this.keys.set(credential, { key, verifiers });
    return true;
  }
}
